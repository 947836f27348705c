//! Stores of the kinds that release 0.2.0 added. `states_2.rs` writes directories with them, and the tests read
//! those directories. Their types and formats must not change.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::{
    BoxError, Capture, Command, Context, Durable, DurableStore, Mark, Snapshot, StateMachine,
};
use serde::{Deserialize, Serialize};

/// The `Config::program_version` of the program that runs a [`Registry`].
pub(crate) const PROGRAM: u32 = 2;
/// A backup holds the commands below this number.
pub(crate) const BACKED_UP: usize = 20;

/// The key of a command. Every second one has the greatest length that release 0.2.0 allows.
pub(crate) fn key(n: usize) -> String {
    if n.is_multiple_of(2) { format!("{n:>1024}") } else { n.to_string() }
}

/// A typed state. Addresses have one encoding for binary formats and another for text, so they show if a later codec
/// reads format 1 in the wrong mode.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Registry {
    pub(crate) hosts: Vec<Host>,
    pub(crate) by_addr: BTreeMap<IpAddr, usize>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Host {
    name: String,
    addr: SocketAddr,
    lease: Option<Duration>,
    load: (f64, i64, u128, char),
    secret: Vec<u8>,
    role: Role,
    state: State,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Role {
    Spare,
    Proxy(IpAddr),
    Worker { slots: u16 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "state")]
enum State {
    Up { since: u64 },
    Down,
}

impl Host {
    /// The command with this number.
    pub(crate) fn new(n: usize) -> Self {
        let (byte, even) = (n as u8, n.is_multiple_of(2));
        let ip = if even { IpAddr::from([10, 0, 0, byte]) } else { IpAddr::from([byte; 16]) };
        Self {
            name: format!("hôte {n}"),
            addr: SocketAddr::new(ip, 8000),
            lease: even.then(|| Duration::new(n as u64, 5)),
            load: (n as f64 / 4.0, -(n as i64), u128::MAX - n as u128, 'é'),
            secret: vec![byte, 0xc1, 0],
            role: match n % 3 {
                0 => Role::Spare,
                1 => Role::Proxy(ip),
                _ => Role::Worker { slots: byte.into() },
            },
            state: if even { State::Up { since: n as u64 } } else { State::Down },
        }
    }
}

impl StateMachine for Registry {
    type Command = Host;
    type Reply = IpAddr;

    fn apply(&mut self, host: Host, _: &Context) -> IpAddr {
        let ip = host.addr.ip();
        self.by_addr.insert(ip, self.hosts.len());
        self.hosts.push(host);
        ip
    }
}

/// Keeps every command, like `Lines`, in a file that it writes only when it syncs. A command that has a key is
/// applied only if it is not there yet.
#[derive(Debug)]
pub(crate) struct Synced {
    file: PathBuf,
    mark: Option<Mark>,
    text: String,
}

impl Synced {
    /// Opens the file in a data directory.
    pub(crate) fn open(dir: &Path) -> Result<Durable<Self>, BoxError> {
        std::fs::create_dir_all(dir.join("store"))?;
        let file = dir.join("store/lines");
        let (mark, text) = match std::fs::read(&file) {
            Ok(bytes) => {
                let (mark, text) = bytes.split_at_checked(Mark::SIZE).ok_or("no mark")?;
                (Some(Mark::from_bytes(mark)?), String::from_utf8(text.to_vec())?)
            }
            Err(e) if e.kind() == ErrorKind::NotFound => (None, String::new()),
            Err(e) => return Err(e.into()),
        };
        Ok(Durable::new(Self { file, mark, text })?)
    }
}

impl DurableStore for Synced {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        for command in batch {
            let line = std::str::from_utf8(command.data)?;
            if command.key.is_none() || self.text.lines().all(|kept| kept != line) {
                self.text.extend([line, "\n"]);
            }
        }
        self.mark = Some(mark);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _query: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.text.clone().into())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(self.text.clone().into_bytes().into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.text.clear();
        snapshot.read_to_string(&mut self.text)?;
        self.sync_through(mark).map(drop)
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        self.mark = Some(mark);
        let part = self.file.with_extension("part");
        let mut file = std::fs::File::create(&part)?;
        file.write_all(&[&mark.to_bytes(), self.text.as_bytes()].concat())?;
        file.sync_all()?;
        std::fs::rename(part, &self.file)?;
        Ok(true)
    }

    fn remembers_answers(&self) -> bool {
        true
    }
}

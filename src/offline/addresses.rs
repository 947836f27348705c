//! The file `addresses` of a data directory: overrides for the addresses of members, which an
//! operator set while no node was running.
//!
//! Each line names a member: its node id, the address that the membership records, and the address
//! where the member really is. Like an address that a peer announces, an override is only a hint.
//! It never changes the replicated membership. Invariants:
//! - A line applies only while the membership of the directory has the address in the second column
//!   for that member. Otherwise the cluster has recorded a newer address.
//! - A line that cannot be read stops the start with an error that names it. If it were skipped
//!   silently, the members might not find each other.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{member, refuse, replace_file};
use crate::error::{Error, Result, StorageError};
use crate::storage::log::wal::{Wal, WalOptions, examine};
use crate::storage::vfs::{OpenMode, Vfs, read_full};
use crate::types::{self, MAX_ADDR, Membership, NodeId};

const FILE: &str = "addresses";
const TEMP: &str = "addresses.tmp";
/// The size limit of the address override file, in bytes. It is enough for thousands of members.
const MAX_BYTES: u64 = 4 << 20;
const HEAD: &str = "# Where members of this raftline cluster are reached, until it has recorded it \
                    itself.\n# node id, address as recorded, address as it is now\n";

/// A member that is not at the address that the membership records.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moved {
    /// The node id of the member.
    pub node_id: NodeId,
    /// The address that the membership records.
    pub recorded: String,
    /// The address where the member is.
    pub current: String,
}

impl fmt::Display for Moved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let recorded = self.recorded.escape_debug();
        let current = self.current.escape_debug();
        write!(f, "node {} is recorded at {recorded} and reached at {current}", self.node_id)
    }
}

/// All overrides in a directory, including obsolete ones.
pub(super) fn read(vfs: &dyn Vfs, dir: &Path) -> Result<Vec<Moved>, StorageError> {
    let path = dir.join(FILE);
    let file = match vfs.open(&path, OpenMode::Read) {
        Ok(file) => file,
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(StorageError::io("open", &path)(e)),
    };

    let length = file.len().map_err(StorageError::io("read", &path))?;
    if length > MAX_BYTES {
        let reason = format!("it has {length} bytes, more than the limit of {MAX_BYTES}");
        return Err(unreadable(path, reason));
    }
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(0)];
    let n = read_full(&*file, &mut bytes, 0).map_err(StorageError::io("read", &path))?;
    bytes.truncate(n);

    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed {
        return Err(unreadable(path, "it is not valid UTF-8".to_owned()));
    }
    parse(&text).map_err(|reason| unreadable(path, reason))
}

fn unreadable(path: PathBuf, reason: String) -> StorageError {
    let reason = format!(
        "{reason}; rewrite it with raftline::offline::set_addresses or raftctl addresses, or \
             remove it if the addresses in the membership are correct"
    );
    StorageError::Foreign { path, reason }
}

fn parse(text: &str) -> Result<Vec<Moved>, String> {
    let mut all = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let &[id, recorded, current] = words.as_slice() else {
            return Err(format!("line {number} is not a node id and two addresses"));
        };
        let node_id = id.parse().map_err(|_| format!("line {number}: {id:?} is not a node id"))?;
        check_host_and_port(current).map_err(|reason| format!("line {number}: {reason}"))?;
        all.push(Moved { node_id, recorded: recorded.to_owned(), current: current.to_owned() });
    }
    Ok(all)
}

/// Checks an address that is about to be written, as a running node does.
pub(super) fn check_addr(addr: &str) -> Result<(), String> {
    types::check_addr(addr)?;
    if addr.contains(',') {
        return Err(format!("{addr:?} is a list: give one host:port address"));
    }
    check_host_and_port(addr)
}

/// Checks only that an address has the form host:port. Stored overrides get this weaker check, so
/// that an address that an earlier release accepted does not keep the node from starting.
fn check_host_and_port(addr: &str) -> Result<(), String> {
    let port = addr.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port);
    let fits = port.is_some_and(|port| port.parse::<u16>().is_ok_and(|port| port != 0));
    if !fits || addr.len() > MAX_ADDR || addr.contains(char::is_whitespace) {
        return Err(format!("{addr:?} is not a host:port address"));
    }
    if addr.parse::<std::net::SocketAddr>().is_ok_and(|a| a.ip().is_unspecified()) {
        return Err(format!("{addr} cannot be reached by peers; use a specific address"));
    }
    Ok(())
}

/// Checks that the file `addresses` can be parsed. Changes nothing.
///
/// # Errors
/// The same as for [`live`].
pub(crate) fn check(vfs: &dyn Vfs, dir: &Path) -> Result<(), StorageError> {
    read(vfs, dir).map(drop)
}

/// The overrides that still apply. If there are none, the file is removed. The caller must hold the
/// lock of the directory.
///
/// # Errors
/// `Foreign` if the contents of the file are not valid, `Io`.
pub(crate) fn live(
    vfs: &dyn Vfs,
    dir: &Path,
    membership: Option<&Membership>,
) -> Result<Vec<Moved>, StorageError> {
    let mut all = read(vfs, dir)?;
    // Without a membership, no address is recorded yet.
    let Some(membership) = membership.filter(|_| !all.is_empty()) else { return Ok(Vec::new()) };
    all.retain(|m| membership.by_node(m.node_id).is_some_and(|known| known.addr == m.recorded));
    if all.is_empty() {
        // Errors are ignored: a file without valid overrides has no effect.
        let _ = vfs.remove(&dir.join(FILE));
    }
    Ok(all)
}

/// Records new addresses of members in a data directory. See [`super::set_addresses`].
pub(super) fn set(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    addresses: &[(NodeId, String)],
) -> Result<Vec<Moved>> {
    // This comes before the lock, which would create a directory if the path is mistyped.
    if examine::identity(&**vfs, dir)?.is_none() {
        return Err(refuse(dir, "it has no identity file; check the path"));
    }

    // The log is opened only for its lock. It is not loaded, so only the file `addresses` is
    // written.
    let _wal = Wal::open(vfs.clone(), dir, WalOptions::default())?;
    let record = examine::examine(&**vfs, dir)?.and_then(|found| found.recovered.membership);
    let missing = "it holds no membership yet; start the node with an address of a member";
    let record = record.ok_or_else(|| refuse(dir, missing))?;
    let membership = Membership::decode(record).map_err(|reason| refuse(dir, reason))?;

    let moved = moved(dir, &membership, addresses)?;
    write(&**vfs, dir, &moved)?;
    Ok(moved)
}

/// Validates the new addresses, and returns those that differ from the membership.
fn moved(
    dir: &Path,
    membership: &Membership,
    addresses: &[(NodeId, String)],
) -> Result<Vec<Moved>> {
    let mut all: Vec<Moved> = Vec::new();
    for (node_id, current) in addresses {
        let member = member(dir, membership, *node_id)?;
        check_addr(current).map_err(|reason| refuse(dir, reason))?;
        if all.iter().any(|m| m.node_id == *node_id) {
            return Err(refuse(dir, format!("node {node_id} is named twice; name it once")));
        }
        if let Some(other) = all.iter().find(|m| m.current == *current) {
            let other = other.node_id;
            let reason = format!("nodes {other} and {node_id} cannot both be at {current}");
            return Err(refuse(dir, reason));
        }

        let recorded = member.addr.clone();
        all.push(Moved { node_id: *node_id, recorded, current: current.clone() });
    }
    all.retain(|m| m.recorded != m.current);
    Ok(all)
}

/// Replaces the file: writes and syncs a temporary file, renames it, and syncs the directory.
fn write(vfs: &dyn Vfs, dir: &Path, moved: &[Moved]) -> Result<(), Error> {
    remove(vfs, &dir.join(TEMP))?;
    if moved.is_empty() {
        remove(vfs, &dir.join(FILE))?;
        return Ok(vfs.sync_dir(dir).map_err(StorageError::io("sync directory", dir))?);
    }
    let mut text = HEAD.to_owned();
    for m in moved {
        text.push_str(&format!("{} {} {}\n", m.node_id, m.recorded, m.current));
    }
    Ok(replace_file(vfs, dir, FILE, text.as_bytes())?)
}

fn remove(vfs: &dyn Vfs, path: &Path) -> Result<(), StorageError> {
    match vfs.remove(path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(StorageError::io("remove", path)(e)),
        _ => Ok(()),
    }
}

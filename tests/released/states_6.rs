//! The states that need release 0.6.0. README.md describes each.

use std::fs;
use std::path::Path;
use std::time::Duration;

use raftline::testing::advance_wall_clock;
use raftline::{Config, Raft, ServeOptions};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::books::{Book, Ledger, Order, Sql, Tables, Task, logger};
use crate::generator::{COMMANDS, Failure, READY};
use crate::pins::stores::in_format_2;
use crate::posts;
use crate::states_3::{config, save};
use crate::states_5::stop;
use crate::stores::BACKED_UP;
use crate::wire::cluster_client::ClusterClient;
use crate::wire::{DescribeRequest, ProposeRequest};

/// Each ends with the name that `books::lead` has for its Store.
pub(crate) const SHORT_KEYS: [&str; 3] =
    ["short-keys-format-2", "short-keys-sqlite", "short-keys-redb"];

/// The only command whose key is not short-lived.
const LONG_LIVED: usize = 1;

/// A node, and a connection to its port for clients. A `Client` chooses its keys at random.
struct Served {
    task: Task,
    book: Box<dyn Book>,
    client: ClusterClient<Channel>,
}

impl Served {
    async fn start(kind: &str, root: &Path) -> Result<Self, Failure> {
        let config = Config { data_dir: Some(root.join("1")), own_thread: false, ..config() };
        macro_rules! serve {
            ($constructor:ident, $machine:expr) => {{
                let (raft, handle) = Raft::$constructor("127.0.0.1:0", $machine, logger(), config)?;
                let addr = handle.serve_clients("127.0.0.1:0", ServeOptions::default())?;
                let task = Task(raft.mailbox(), tokio::spawn(raft.lead(1)));
                (task, Box::new(handle) as Box<dyn Book>, addr)
            }};
        }
        let (task, book, addr) = match kind {
            "sqlite" => serve!(sqlite, Sql::<2>),
            "redb" => serve!(redb, Tables),
            _ => serve!(typed, Ledger::default()),
        };
        book.rows().await?;
        let channel = Endpoint::from_shared(format!("http://{addr}"))?.connect().await?;
        Ok(Self { task, book, client: ClusterClient::new(channel) })
    }

    /// Proposes a command under a key of the generated form that depends only on its number.
    async fn attempt(&mut self, n: usize) -> Result<(), Status> {
        let described = self.client.describe(DescribeRequest::default()).await?.into_inner();
        assert!(described.takes_short_keys && described.index > 0);
        let request = ProposeRequest {
            command: in_format_2(&Order::write(n)).into(),
            key: [&[0xff, 0xc1, 0][..], &(n as u128).to_be_bytes()].concat().into(),
            since: described.index | u64::from(n != LONG_LIVED) << 63,
            ..ProposeRequest::default()
        };
        self.client.propose(request).await.map(drop)
    }

    /// Repeats an attempt that the key horizon has overtaken, as a `Client` does.
    async fn write(&mut self, commands: &[usize]) -> Result<(), Failure> {
        for &n in commands {
            while let Err(status) = self.attempt(n).await {
                if status.code() != Code::Aborted {
                    return Err(status.into());
                }
            }
        }
        Ok(())
    }
}

async fn short_keys(kind: &str, root: &Path) -> Result<(), Failure> {
    let mut node = Served::start(kind, root).await?;
    node.write(&[0, LONG_LIVED]).await?;
    node.task.0.snapshot_now().await?;
    drop((node.client, node.book));
    stop(node.task).await?;
    let lose_commits = save(root.join("1").join(kind))?;

    let mut node = Served::start(kind, root).await?;
    node.write(&[2]).await?;
    advance_wall_clock(Duration::from_secs(14 * 60));
    node.write(&[3, 0, LONG_LIVED, 2]).await?;
    advance_wall_clock(Duration::from_secs(2 * 60));
    node.write(&[4, 0, LONG_LIVED, 2, 3]).await?;
    let rows = node.book.rows().await?;
    let applied = Vec::from_iter(rows.iter().filter_map(|row| row.split(' ').next()));
    assert_eq!(applied, ["0", "1", "2", "3", "4", "0", "2"], "{kind}");
    fs::write(root.join(format!("rows-{kind}")), rows.join("\n"))?;
    drop((node.client, node.book));
    node.task.crash().await?;
    Ok(lose_commits()?)
}

async fn rebuilt(root: &Path) -> Result<(), Failure> {
    let (task, handle) = posts::lead::<1>(root, config())?;
    for n in 0..BACKED_UP / 2 {
        handle.propose(n).await?;
        println!("{n}");
    }
    drop(handle);
    stop(task).await?;
    let lose_commits = save(root.join("1/sqlite"))?;

    // The log must hold commands of both versions.
    let whole_log = || Config { snapshot_trailing_entries: 2 * COMMANDS as u64, ..config() };
    let (task, handle) = posts::lead::<1>(root, whole_log())?;
    for n in BACKED_UP / 2..BACKED_UP {
        handle.propose(n).await?;
        println!("{n}");
    }
    drop(handle);
    stop(task).await?;

    let (task, handle) = posts::lead::<2>(root, whole_log())?;
    for n in BACKED_UP..COMMANDS {
        handle.propose(n).await?;
        println!("{n}");
    }
    let rows = handle.query(()).await?;
    assert_eq!(rows.len(), COMMANDS);
    fs::write(root.join("rows-rebuilt"), rows.join("\n"))?;
    drop(handle);
    task.crash().await?;
    Ok(lose_commits()?)
}

pub(crate) async fn reach(state: &str, root: &Path) -> Result<(), Failure> {
    fs::create_dir_all(root)?;
    match state.strip_prefix("short-keys-") {
        // The clock advances only for the nodes on the thread that advances it.
        Some(kind) => tokio::task::block_in_place(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(short_keys(kind, root))
        })?,
        None if state == posts::STATE => rebuilt(root).await?,
        None => return crate::states_5::reach(state, root).await,
    }
    println!("{READY}");
    std::future::pending().await
}

//! The implementations under comparison, each behind the `Peer` trait.

pub mod etcd;
#[cfg(feature = "ezraft")]
mod ezraft;
#[cfg(feature = "hiqlite")]
mod hiqlite;
#[cfg(feature = "omnipaxos")]
mod omnipaxos;
mod raftline;
#[cfg(feature = "rmqtt")]
mod rmqtt;
#[cfg(feature = "sorock")]
mod sorock;

use std::fmt;
use std::path::PathBuf;

use clap::ValueEnum;
use peers::Result;

use crate::cluster::Caller;
use crate::node::{OUTSIDE, Setup, serve};

/// An implementation and its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Variant {
    /// Every write synced on a majority before it is answered.
    RaftlineDurable,
    /// The log in memory.
    RaftlineMemory,
    /// The log in memory, and the node in the caller's runtime.
    RaftlineShared,
    /// A typed `StateMachine`; every write synced on a majority.
    RaftlineTyped,
    /// `raftline-typed`, called on a follower.
    RaftlineFollower,
    /// `raftline-typed` with values in a plain `Vec<u8>`.
    RaftlineVec,
    /// `raftline-typed`, from a `Client` in a process beside the nodes.
    RaftlineClient,
    /// A table in SQLite; every write synced on a majority.
    RaftlineSqlite,
    /// ezraft with a log that syncs each batch before it acknowledges.
    Ezraft,
    /// ezraft as shipped: a file for each entry, which is never synced.
    EzraftDefault,
    /// ezraft with a log in memory.
    EzraftMemory,
    /// hiqlite, set to sync its log before it acknowledges.
    Hiqlite,
    /// hiqlite as shipped: it acknowledges first, and syncs its log every 200 ms.
    HiqliteDefault,
    /// `hiqlite-default` with rare snapshots and larger appends.
    HiqliteTuned,
    /// rmqtt-raft; its log is always in memory.
    Rmqtt,
    /// openraft with a log in memory, over bare TCP.
    Openraft,
    /// omnipaxos with its memory storage, over bare TCP.
    Omnipaxos,
    /// sorock with its log in redb's in-memory backend.
    Sorock,
    /// Three etcd servers, from a client process beside them.
    Etcd,
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RaftlineDurable => "raftline-durable",
            Self::RaftlineMemory => "raftline-memory",
            Self::RaftlineShared => "raftline-shared",
            Self::RaftlineTyped => "raftline-typed",
            Self::RaftlineFollower => "raftline-follower",
            Self::RaftlineVec => "raftline-vec",
            Self::RaftlineClient => "raftline-client",
            Self::RaftlineSqlite => "raftline-sqlite",
            Self::Ezraft => "ezraft",
            Self::EzraftDefault => "ezraft-default",
            Self::EzraftMemory => "ezraft-memory",
            Self::Hiqlite => "hiqlite",
            Self::HiqliteDefault => "hiqlite-default",
            Self::HiqliteTuned => "hiqlite-tuned",
            Self::Rmqtt => "rmqtt",
            Self::Openraft => "openraft",
            Self::Omnipaxos => "omnipaxos",
            Self::Sorock => "sorock",
            Self::Etcd => "etcd",
        })
    }
}

/// The version of a package in this workspace's lock file.
fn locked(package: &str) -> &'static str {
    version_in(include_str!("../../Cargo.lock"), package)
}

/// The version that `peers-openraft` runs. ezraft and hiqlite bring older ones.
fn openraft_version() -> &'static str {
    version_in(include_str!("../../openraft/Cargo.lock"), "openraft")
}

fn version_in(lock: &'static str, package: &str) -> &'static str {
    let named = format!("name = \"{package}\"\nversion = \"");
    let rest = lock.rsplit_once(&named).map_or("", |(_, rest)| rest);
    rest.split_once('"').map_or("?", |(version, _)| version)
}

impl Variant {
    /// The cargo feature that it needs, and whether this program was built with it.
    fn feature(self) -> Option<(&'static str, bool)> {
        Some(match self {
            Self::Ezraft | Self::EzraftDefault | Self::EzraftMemory => {
                ("ezraft", cfg!(feature = "ezraft"))
            }
            Self::Hiqlite | Self::HiqliteDefault | Self::HiqliteTuned => {
                ("hiqlite", cfg!(feature = "hiqlite"))
            }
            Self::Rmqtt => ("rmqtt", cfg!(feature = "rmqtt")),
            Self::Omnipaxos => ("omnipaxos", cfg!(feature = "omnipaxos")),
            Self::Sorock => ("sorock", cfg!(feature = "sorock")),
            Self::RaftlineDurable
            | Self::RaftlineMemory
            | Self::RaftlineShared
            | Self::RaftlineTyped
            | Self::RaftlineFollower
            | Self::RaftlineVec
            | Self::RaftlineClient
            | Self::RaftlineSqlite
            | Self::Openraft
            | Self::Etcd => return None,
        })
    }

    /// The program that runs its nodes and clients. An error if that has not been built.
    pub fn program(self) -> Result<PathBuf> {
        let own = std::env::current_exe()?;
        if self != Self::Openraft {
            return Ok(own);
        }
        let beside = own.with_file_name("peers-openraft");
        if !beside.exists() {
            return Err(
                "run `cargo build --release --manifest-path openraft/Cargo.toml` first".into()
            );
        }
        Ok(beside)
    }

    /// Name, version and kind, for the table. An error if the variant is not available.
    pub fn title(self) -> Result<String> {
        if let Some((feature, false)) = self.feature() {
            return Err(format!("build with `--features {feature}` to measure it").into());
        }
        self.program()?;
        Ok(match self {
            Self::RaftlineDurable => format!("raftline {}, fdatasync", locked("raftline")),
            Self::RaftlineMemory => format!("raftline {}, RAM", locked("raftline")),
            Self::RaftlineShared => {
                format!("raftline {}, RAM, caller's runtime", locked("raftline"))
            }
            Self::RaftlineTyped => {
                format!("raftline {}, StateMachine, fdatasync", locked("raftline"))
            }
            Self::RaftlineFollower => format!("raftline {}, on a follower", locked("raftline")),
            Self::RaftlineVec => format!("raftline {}, Vec<u8>, fdatasync", locked("raftline")),
            Self::RaftlineClient => format!("raftline {}, Client, fdatasync", locked("raftline")),
            Self::RaftlineSqlite => format!("raftline {}, SQLite, fdatasync", locked("raftline")),
            Self::Ezraft => format!("ezraft {}, fdatasync", locked("ezraft")),
            Self::EzraftDefault => format!("ezraft {}, FileStorage, no sync", locked("ezraft")),
            Self::EzraftMemory => format!("ezraft {}, RAM", locked("ezraft")),
            Self::Hiqlite => format!("hiqlite {}, sync before the answer", locked("hiqlite")),
            Self::HiqliteDefault => format!("hiqlite {}, sync every 200 ms", locked("hiqlite")),
            Self::HiqliteTuned => {
                format!("hiqlite {}, sync every 200 ms, tuned", locked("hiqlite"))
            }
            Self::Rmqtt => format!("rmqtt-raft {}, RAM", locked("rmqtt-raft")),
            Self::Openraft => format!("openraft {}, RAM, bare TCP", openraft_version()),
            Self::Omnipaxos => format!("omnipaxos {}, RAM, bare TCP", locked("omnipaxos")),
            Self::Sorock => format!("sorock {}, redb in RAM", locked("sorock")),
            Self::Etcd => format!("etcd {}, fdatasync", etcd::version()?),
        })
    }

    /// Whether it has linearizable reads that are measured.
    pub fn reads(self) -> bool {
        match self {
            Self::RaftlineDurable
            | Self::RaftlineMemory
            | Self::RaftlineShared
            | Self::RaftlineTyped
            | Self::RaftlineFollower
            | Self::RaftlineVec
            | Self::RaftlineClient
            | Self::RaftlineSqlite
            | Self::Ezraft
            | Self::EzraftDefault
            | Self::EzraftMemory
            | Self::Hiqlite
            | Self::HiqliteDefault
            | Self::HiqliteTuned
            | Self::Openraft
            | Self::Etcd => true,
            Self::Rmqtt | Self::Omnipaxos | Self::Sorock => false,
        }
    }

    /// Whether its state is the table of [`crate::table`], whose rows are verified.
    pub fn has_table(self) -> bool {
        matches!(
            self,
            Self::RaftlineSqlite | Self::Hiqlite | Self::HiqliteDefault | Self::HiqliteTuned
        )
    }

    /// Whether a node that was killed resumes from its directory. hiqlite would need its feature
    /// `auto-heal`.
    pub fn resumes(self) -> bool {
        matches!(
            self,
            Self::RaftlineDurable
                | Self::RaftlineTyped
                | Self::RaftlineClient
                | Self::RaftlineSqlite
                | Self::Etcd
        )
    }

    /// Where its clients run.
    pub fn caller(self) -> Caller {
        match self {
            Self::RaftlineFollower => Caller::Follower,
            Self::RaftlineClient | Self::Etcd => Caller::ClientOfLeader,
            _ => Caller::Leader,
        }
    }

    /// Whether its nodes reach each other at [`Setup::links`].
    pub fn uses_links(self) -> bool {
        self.feature().is_none() && self != Self::Openraft
    }

    /// Whether its nodes must join one at a time.
    pub fn one_by_one(self) -> bool {
        matches!(self, Self::Ezraft | Self::EzraftDefault | Self::EzraftMemory | Self::Rmqtt)
    }
}

/// Starts a node of the selected variant, and serves commands.
pub async fn run(setup: Setup) -> Result<()> {
    match setup.variant {
        Variant::RaftlineDurable | Variant::RaftlineMemory | Variant::RaftlineShared => {
            serve(raftline::start(&setup)?).await
        }
        Variant::RaftlineClient if setup.id == OUTSIDE => {
            serve(raftline::client::start(&setup)?).await
        }
        Variant::RaftlineTyped | Variant::RaftlineFollower | Variant::RaftlineClient => {
            serve(raftline::typed::start::<String>(&setup)?).await
        }
        Variant::RaftlineVec => serve(raftline::typed::start::<Vec<u8>>(&setup)?).await,
        Variant::RaftlineSqlite if setup.id == OUTSIDE => {
            serve(raftline::sqlite::client(&setup)?).await
        }
        Variant::RaftlineSqlite => serve(raftline::sqlite::start(&setup)?).await,
        #[cfg(feature = "ezraft")]
        Variant::Ezraft | Variant::EzraftDefault | Variant::EzraftMemory => {
            serve(ezraft::start(&setup).await?).await
        }
        #[cfg(feature = "hiqlite")]
        Variant::Hiqlite | Variant::HiqliteDefault | Variant::HiqliteTuned => {
            serve(hiqlite::start(&setup).await?).await
        }
        #[cfg(feature = "rmqtt")]
        Variant::Rmqtt => serve(rmqtt::start(&setup)?).await,
        Variant::Openraft => Err("the nodes of openraft run in peers-openraft".into()),
        #[cfg(feature = "omnipaxos")]
        Variant::Omnipaxos => serve(omnipaxos::start(&setup).await?).await,
        #[cfg(feature = "sorock")]
        Variant::Sorock => serve(sorock::start(&setup).await?).await,
        Variant::Etcd => serve(etcd::start(&setup).await?).await,
        #[allow(unreachable_patterns, reason = "it is reached only if a feature is off")]
        other => Err(format!("this program was built without the feature for {other}").into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_openraft_is_the_one_in_the_manifest() {
        let pinned = format!("openraft = {{ version = \"={}\"", openraft_version());
        assert!(include_str!("../../openraft/Cargo.toml").contains(&pinned), "{pinned}");
    }

    #[test]
    fn openraft_runs_on_the_same_tokio_as_the_other_libraries() {
        assert_eq!(version_in(include_str!("../../openraft/Cargo.lock"), "tokio"), locked("tokio"));
    }
}

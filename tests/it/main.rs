//! The whole node, through its public interface.
#![expect(clippy::unwrap_used, reason = "tests")]

mod backup;
mod basics;
mod bootstrap;
mod calls;
mod certificates;
mod common_name;
mod durable;
mod election;
mod ends;
mod full_disk;
mod grpc;
mod host;
mod jobs;
mod limits;
mod load;
mod membership;
mod monitoring;
mod offline;
mod own_transport;
mod parts;
mod ported;
mod raftctl;
mod reach;
mod rejoin;
mod released;
mod restart;
mod restore;
mod resume;
mod slow_store;
mod status;
mod strangers;
mod support;
mod synced;
mod tls;
mod typed;

//! A node of many groups with the counter, and every kind of call through each handle of a group.

use std::path::Path;

use futures::future::LocalBoxFuture;
use raftline::groups::Raw;
use raftline::{Client, ClientKind, Consistency, Groups, Kind};

use super::sorts::{Handles, Launch, PATIENCE, Total, call_mailbox, cell};
use super::{launch, table};
use crate::archive::unfinished::Notes;
use crate::support::{ANY_PORT, Calls as _, DEADLINE, Running, logger, trusting, until};

pub(super) struct Host<const FACTOR: u32> {
    pub(super) running: Running,
    pub(super) totals: Kind<Total<FACTOR>>,
    remote: ClientKind<Total<FACTOR>>,
    /// Groups that a restore reaches after the counters, and the gate at which it can fail.
    pub(super) notes: Kind<Raw>,
    pub(super) gate: Notes,
}

impl<const FACTOR: u32> Host<FACTOR> {
    pub(super) fn start(Launch { id, listen, peers, config, checks, .. }: Launch) -> Self {
        let mut node = Groups::new(listen.as_str(), logger(), config).unwrap().with_checks(checks);
        let totals = node.typed("total", |_| Total::<FACTOR>::default());
        let gate = Notes::default();
        let notes = node.stores("unlucky", gate.clone());

        let served = node.serve_clients(ANY_PORT, ["total"], trusting()).unwrap().to_string();
        let client = Client::<Groups>::new([served], None).unwrap().with_timeout(DEADLINE);
        let remote = client.kind("total");

        let addr = node.listen_addr().unwrap().to_owned();
        let mailbox = node.mailbox();
        mailbox.keep_changes();
        let running = Running { id, addr, mailbox, task: tokio::spawn(node.start(id, peers)) };
        Self { running, totals, remote, notes, gate }
    }

    pub(super) async fn add(&self, name: &str, amount: u32) -> u32 {
        self.totals.open(name).await.unwrap().propose(amount).await.unwrap()
    }

    /// Opens a group, and waits for its replica on this node.
    pub(super) async fn handles(&self, name: &str) -> Handles {
        let group = self.totals.open(name).await.unwrap();
        until(|| group.mailbox().is_ok()).await;
        let replica = group.mailbox().unwrap();
        let group = group.with_timeout(PATIENCE);
        let client = self.remote.open(name).await.unwrap().with_timeout(PATIENCE);

        let call_all = move || -> LocalBoxFuture<'static, _> {
            let group = group.clone();
            let client = client.clone();
            Box::pin(async move {
                let local = group.local().unwrap();
                let (mut cells, own, routed, remote) = tokio::join!(
                    call_mailbox(local.mailbox()),
                    async {
                        let stale = local.query_with((), Consistency::Stale);
                        tokio::join!(local.propose(0), local.query(()), stale)
                    },
                    async {
                        let stale = group.query_with((), Consistency::Stale);
                        tokio::join!(group.propose(0), group.query(()), stale)
                    },
                    async {
                        let stale = client.query_with((), Consistency::Stale);
                        tokio::join!(client.propose(0), client.query(()), stale)
                    },
                );
                cells.extend([
                    cell("Handle", "write", own.0),
                    cell("Handle", "read", own.1),
                    cell("Handle", "stale", own.2),
                    cell("Handle", "`peek`", local.peek(|_| ())),
                    cell("Group", "write", routed.0),
                    cell("Group", "read", routed.1),
                    cell("Group", "stale", routed.2),
                    cell("Client", "write", remote.0),
                    cell("Client", "read", remote.1),
                    cell("Client", "stale", remote.2),
                ]);
                cells
            })
        };
        Handles::new(replica, Box::new(call_all))
    }

    /// As [`Host::handles`], with the readiness and the health of the whole node.
    pub(super) async fn handles_of_node(&self, name: &str) -> Handles {
        Handles { probed: self.running.mailbox.clone(), ..self.handles(name).await }
    }

    /// Asserts that the node is ready, and that its replica of this group serves.
    pub(super) async fn assert_serves(&self, name: &str) {
        let handles = self.handles_of_node(name).await;
        until(|| handles.replica.ready().is_ok()).await;
        table::assert_serves("group", &handles).await;
    }
}

/// Three voters, each with a replica of these groups that has applied a command. `adapt` changes
/// the start of the third.
pub(super) async fn trio(root: &Path, names: &[&str], adapt: fn(Launch) -> Launch) -> [Host<1>; 3] {
    let first = Host::<1>::start(launch(root, 1, &[]));
    first.running.voters(1).await;
    let joining = |id| Launch { peers: vec![first.running.addr.clone()], ..launch(root, id, &[]) };
    let second = Host::<1>::start(joining(2));
    let third = Host::<1>::start(adapt(joining(3)));

    let hosts = [first, second, third];
    for host in &hosts {
        host.running.voters(3).await;
    }
    for name in names {
        hosts[0].add(name, 0).await;
        for host in &hosts {
            let replica = host.handles(name).await.replica;
            replica.voters(3).await;
            replica.read_index().await.unwrap();
        }
    }
    hosts
}

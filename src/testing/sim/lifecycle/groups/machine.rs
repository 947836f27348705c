//! One machine: its disk, and the node that runs on it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::AbortHandle;
use slog::Logger;
use tokio::sync::oneshot;

use super::super::network::Network;
use super::flawed::lab::{KIND, Lab};
use super::journal::Journal;
use super::tenants::account::{Program, Release};
use crate::base::tasks;
use crate::config::{Checks, Config};
use crate::error::Result;
use crate::groups::{Cluster, Groups, Kind, Raw};
use crate::mailbox::Mailbox;
use crate::runtime::driver::multi_raft_io::Hub;
use crate::status::{Role, Status};
use crate::storage::log::shared::GroupId;
use crate::testing::vfs::{CrashStyle, Fault, FaultyVfs};
use crate::types::{Membership, NodeId, RaftId};

pub(super) fn addr_of(id: NodeId) -> String {
    format!("m{id}:1")
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) disk: FaultyVfs,
    pub(super) process: Option<Process>,
    /// The number of the disk call that fails since the last start.
    pub(super) disk_fault: Option<u64>,
    /// Only in the simulation of tenants.
    pub(super) release: Option<Release>,
}

pub(super) struct Process {
    pub(super) root: Mailbox,
    pub(super) hub: Arc<Hub>,
    pub(super) journals: Kind<Journal>,
    /// Only with [`Setup::lab`].
    pub(super) samples: Option<Kind<Raw>>,
    /// That of [`Machine::release`].
    pub(super) program: Program,
    pub(super) cluster: Cluster,
    pub(super) result: oneshot::Receiver<Result<()>>,
    /// Whether a shutdown was requested.
    pub(super) is_stopping: bool,
    task: AbortHandle,
}

/// What all machines of a run have in common.
pub(super) struct Setup {
    pub(super) network: Network,
    pub(super) config: Config,
    pub(super) replicas: usize,
    /// The nodes take turns in this many zones.
    pub(super) zones: u64,
    pub(super) repair_after: Duration,
    pub(super) checks: Checks,
    #[cfg(feature = "archive")]
    pub(super) archive: Option<crate::archive::Archive>,
    /// Controls the Stores of a second kind, which can go wrong.
    pub(super) lab: Option<Lab>,
    /// The addresses of the initial members.
    pub(super) founders: Vec<String>,
}

impl Machine {
    pub(super) fn start(&mut self, id: NodeId, setup: &Setup, logger: Logger) {
        let (addr, mut config) = (addr_of(id), setup.config.clone());
        if let Some(Release { version, protocol, .. }) = self.release {
            (config.program_version, config.max_protocol) = (version, Some(protocol));
        }
        let node = Groups::with_transport(setup.network.endpoint(&addr), addr, logger, config);
        let node = node.expect("a valid configuration").on_disk(Arc::new(self.disk.clone()));
        let node = node.replicas(setup.replicas).repair_after(setup.repair_after);
        let mut node = node.zone(&format!("z{}", id % setup.zones)).with_checks(setup.checks);
        // Every other node verifies its files and erases its log often enough for a run to see it.
        if id.is_multiple_of(2) {
            let period = Duration::from_secs(5);
            node = node.erase_within(period).with_checks(setup.checks.scrub_every(period));
        }
        #[cfg(feature = "archive")]
        if let Some(archive) = setup.archive.clone() {
            node = node.with_archive(archive);
        }
        let samples = setup.lab.as_ref().map(|lab| node.stores(KIND, lab.factory(id)));
        let program = self.release.map(|release| release.register(&mut node)).unwrap_or_default();
        let cluster = node.cluster();
        let (journals, root) = (node.typed("journal", Journal::new), node.mailbox());
        let hub = Hub::of(&root.replica).expect("a node of Groups has a hub");
        let (task, result) = tasks::with_result(node.start(id, setup.founders.clone()));
        let task = tasks::spawn(task);
        self.process = Some(Process {
            root,
            hub,
            journals,
            samples,
            program,
            cluster,
            result,
            is_stopping: false,
            task,
        });
    }

    /// Ends the node without a clean shutdown, and waits until its address is free. With `power`,
    /// unsynced data may be lost.
    pub(super) async fn kill(&mut self, power: Option<CrashStyle>) {
        self.disk.fail_at(1, Fault::PowerOff);
        if let Some(Process { root, task, .. }) = self.process.take() {
            task.abort();
            drop(root.watch().wait_for(|status| status.role == Role::Stopped).await);
        }
        self.disk = power.map_or_else(|| self.disk.duplicate(), |style| self.disk.crash(style));
        self.disk_fault = None;
    }

    pub(super) fn has_failed_disk(&self) -> bool {
        self.disk_fault.is_some_and(|call| self.disk.calls() >= call)
    }

    /// The status of group 0. The default if the node does not run.
    pub(super) fn status(&self) -> Status {
        self.process.as_ref().map(|p| p.root.watch().borrow().clone()).unwrap_or_default()
    }

    /// The membership that the replica of this group has durably applied, if one runs here.
    pub(super) fn members(&self, group: GroupId) -> Option<(RaftId, Membership)> {
        let hosted = self.process.as_ref()?.hub.hosted(group)?;
        Some((hosted.raft_id, hosted.replica.view().membership.clone()?))
    }

    /// The status of the replica of this group, if one runs here. Asking wakes nothing.
    pub(super) fn replica(&self, group: GroupId) -> Option<Status> {
        let hosted = self.process.as_ref()?.hub.hosted(group)?;
        Some(hosted.replica.status.borrow().clone())
    }
}

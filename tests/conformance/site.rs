//! A running cluster with three replicas of the model, and one way to reach them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::{Archive, Config, Consistency, Error, Mailbox, NodeId};
use slog::{Drain, KV, Logger, Never, OwnedKVList, Record};

use crate::calls::{Calls, NAME};
use crate::cases::Scope;
use crate::model::Command;
use crate::nodes::{Addrs, KIND, Nodes, Plan};
use crate::{State, Way};

pub(crate) const MAX_ENTRY: usize = 16 << 10;
pub(crate) const MAX_PENDING: u32 = 24;
/// The timeout of a call that cannot succeed.
pub(crate) const BRIEF: Duration = Duration::from_millis(500);
/// The lowest rates that a node allows, in bytes per second. A `StateMachine` has the default ones.
pub(crate) const COMPARE_RATE: u64 = 64 << 10;
pub(crate) const CAPTURE_RATE: u64 = 1 << 20;
const HEARTBEAT: Duration = Duration::from_millis(40);

pub(crate) struct Site {
    pub(crate) state: State,
    pub(crate) way: Way,
    pub(crate) nodes: Box<dyn Nodes>,
    /// The nodes with a replica.
    pub(crate) replicas: Vec<NodeId>,
    /// The node that `calls` belongs to, unless that is a client. It did not lead at the start.
    pub(crate) home: NodeId,
    pub(crate) calls: Box<dyn Calls>,
    pub(crate) log: Log,
    /// Gives the groups in SQLite a second migration, on each node that starts from now on.
    pub(crate) migrates: Arc<AtomicBool>,
    addrs: Addrs,
    _destination: tempfile::TempDir,
}

impl Site {
    pub(crate) async fn start(state: State, way: Way, scope: Scope, is_simulated: bool) -> Self {
        let mut config = Config {
            heartbeat: HEARTBEAT,
            election_tick: 20,
            request_timeout: Duration::from_secs(30),
            max_entry_size: MAX_ENTRY as u64,
            max_pending_requests: MAX_PENDING.into(),
            log_segment_size: 1 << 20,
            disk_reserve: 0,
            program_version: 1,
            ..Config::default()
        };
        let (addrs, log) = (Addrs::default(), Log::default());
        let logger = Logger::root(log.clone(), slog::o!());
        let mut checks = scope.checks();
        if state != State::Machine && !matches!(scope, Scope::Files | Scope::Archive) {
            checks = checks.compare_rate(COMPARE_RATE);
            config.capture_rate = CAPTURE_RATE;
        }
        let _destination = tempfile::tempdir().unwrap();
        let archive = Archive::new(_destination.path().to_str().unwrap(), Duration::MAX).unwrap();
        let archive = (scope == Scope::Archive).then(|| archive.interval(3 * HEARTBEAT));
        let migrates = Arc::<AtomicBool>::default();
        let mut nodes = Plan {
            archive,
            state,
            way,
            is_simulated,
            config,
            checks,
            logger,
            addrs: addrs.clone(),
            migrates: migrates.clone(),
        }
        .build();
        nodes.start(if way == Way::Routed { 4 } else { 3 }).await;
        let calls = nodes.node(1).calls().await.unwrap();
        let mut replicas = nodes.running();
        if let Some(host) = nodes.host(1) {
            let group = host.cluster.group(&format!("{KIND}/{NAME}")).await.unwrap();
            replicas = group.replicas.iter().map(|replica| replica.node).collect();
        }
        assert_eq!(replicas.len(), 3, "the first group of a cluster gets all its replicas");
        let leader = nodes.leader().await;
        let fits = |id: &NodeId| *id != leader && replicas.contains(id) != (way == Way::Routed);
        let home = nodes.running().into_iter().find(fits).unwrap();
        let mut site =
            Self { state, way, nodes, replicas, home, calls, log, migrates, addrs, _destination };
        site.settle().await;
        site.reconnect().await;
        site
    }

    /// Replaces `calls`, after `home` has changed or restarted.
    pub(crate) async fn reconnect(&mut self) {
        let node = self.nodes.node(self.home);
        let addrs = || self.nodes.running().into_iter().map(|id| self.addrs.of(id)).collect();
        let calls = if self.way.has_client() { node.connect(addrs()) } else { node.calls() };
        self.calls = calls.await.unwrap();
    }

    pub(crate) async fn replica(&self, id: NodeId) -> Mailbox {
        until(async || match self.nodes.node(id).replica().await {
            Err(Error::NotHere { .. }) => None,
            mailbox => Some(mailbox.unwrap()),
        })
        .await
    }

    /// Waits until all replicas have caught up.
    pub(crate) async fn settle(&self) {
        for id in &self.replicas {
            self.replica(*id).await.read_index().await.unwrap();
        }
    }

    /// The items of one replica, once it has caught up.
    pub(crate) async fn items_of(&self, id: NodeId) -> Vec<u32> {
        let index = self.replica(id).await.read_index().await.unwrap();
        let calls = self.nodes.node(id).calls().await.unwrap();
        calls.query_with(Consistency::AtLeast(index)).await.unwrap().0
    }

    pub(crate) async fn items(&self) -> Vec<u32> {
        self.calls.query().await.unwrap()
    }

    /// Applies a command once, also while the leader changes.
    pub(crate) async fn write(&self, command: Command) {
        let key = unique().to_string();
        until(async || match self.calls.propose_once(&key, command.clone()).await {
            Err(error) if error.is_retryable() || error.outcome_unknown() => None,
            reply => Some(reply.unwrap()),
        })
        .await;
    }

    /// Cuts each replica off from the other two.
    pub(crate) fn split(&self) {
        self.nodes.partition(&self.replicas.chunks(1).collect::<Vec<_>>());
    }

    pub(crate) async fn end(mut self) {
        for id in self.nodes.running() {
            self.nodes.crash(id).await;
        }
    }
}

/// A number that no other call in this process returns.
pub(crate) fn unique() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Polls for a condition that has no notification. The limit of the cell detects a hang.
pub(crate) async fn until<T>(mut probe: impl AsyncFnMut() -> Option<T>) -> T {
    let mut ticks = tokio::time::interval(HEARTBEAT);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if let Some(found) = probe().await {
            return found;
        }
    }
}

/// Counts the messages that each node logs. With `RAFTLINE_LOG`, it also prints them.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<BTreeMap<(String, String), usize>>>);

impl Log {
    /// How many messages of this node begin with `start`.
    pub(crate) fn count(&self, id: NodeId, start: &str) -> usize {
        let (counts, id) = (self.0.lock().unwrap(), id.to_string());
        let found =
            counts.iter().filter(|((node, text), _)| *node == id && text.starts_with(start));
        found.map(|(_, count)| count).sum()
    }
}

impl Drain for Log {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        if !record.level().is_at_least(slog::Level::Info) {
            return Ok(());
        }
        let mut fields = Fields::default();
        values.serialize(record, &mut fields).unwrap();
        let node = fields.0.get("node").cloned().unwrap_or_default();
        if std::env::var_os("RAFTLINE_LOG").is_some() {
            record.kv().serialize(record, &mut fields).unwrap();
            eprintln!("{} {:?}", record.msg(), fields.0);
        }
        *self.0.lock().unwrap().entry((node, record.msg().to_string())).or_default() += 1;
        Ok(())
    }
}

#[derive(Default)]
struct Fields(BTreeMap<String, String>);

impl slog::Serializer for Fields {
    fn emit_arguments(&mut self, key: slog::Key, value: &fmt::Arguments<'_>) -> slog::Result {
        self.0.insert(key.to_string(), value.to_string());
        Ok(())
    }
}

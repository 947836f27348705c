//! Every limit and timer, with meaning, unit, default and trade-off.

pub(crate) mod ascii;
mod checks;
#[cfg(any(feature = "archive", feature = "service"))]
pub(crate) mod paths;
mod secret;
mod tls;
pub(crate) mod units;
mod validate;

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::base::protocol;
use crate::base::system;
use crate::types::Index;
pub use checks::Checks;
#[cfg(feature = "tls")]
pub(crate) use secret::Credential;
pub use secret::Secret;
pub use tls::Tls;
use units::{duration, maybe_duration, size};
pub(crate) use validate::LONGEST_TIMEOUT;

const MIB: u64 = 1 << 20;
/// Bytes allowed for the fields of a message other than its payload.
const ENVELOPE: u64 = 64 << 10;
/// Every node accepts messages up to this size, even if its own limits are lower: each member must
/// receive each committed entry. It is no higher, because an unauthenticated client could make a
/// node allocate that much memory.
const ALWAYS_ACCEPTED: u64 = MAX_APPEND + ENVELOPE;
/// The largest `max_size_per_msg` that is used as given.
const MAX_APPEND: u64 = 256 * MIB;
/// The limit used when `max_size_per_msg` is above [`MAX_APPEND`]. raft-rs does not count the
/// framing of each entry, so this stays well below the size that every node accepts.
const UNLIMITED_APPEND: u64 = 64 * MIB;
/// raft-rs allocates a buffer of `max_inflight_msgs` slots for each peer.
const MAX_INFLIGHT: usize = 1 << 16;

/// Whether an acknowledged write survives the loss of power of every node at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// Every entry and vote is synced to disk before it is acknowledged. The default.
    #[default]
    Fsync,
    /// Nothing is written to disk. A restarted node is empty. While a quorum of the others is
    /// running, it takes its old place automatically and gets the state from them. If a quorum is
    /// down at the same time, the state is lost: restart the remaining nodes too. For caches,
    /// for state that describes live connections, and for tests.
    Volatile,
}

/// The settings of a node. With `Config::default()`, writes are durable and every queue is bounded.
///
/// Most applications set only the data directory, the address and [`Config::tls`]. The manual helps
/// to [choose timeouts](crate::manual::planning#tuning-timeouts).
///
/// # Examples
/// ```
/// use raftline::Config;
///
/// let config = Config {
///     data_dir: Some("/var/lib/counter".into()),
///     advertise_addr: Some("node-1.example:5000".into()),
///     election_tick: 20, // for nodes in distant regions
///     ..Config::default()
/// };
/// assert_eq!(config.election_timeout().as_secs(), 2);
/// ```
///
/// You can also read the settings with serde. Durations need a unit, and sizes may have one:
///
/// ```
/// let file = r#"{ "request_timeout": "10s", "max_entry_size": "16 MiB" }"#;
/// let config: raftline::Config = serde_json::from_str(file)?;
/// assert_eq!(config.max_entry_size, 16 << 20);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Where this node keeps its log, snapshots and identity. Default: `raftline-<id>` in the
    /// working directory. A node on a network must set it, best to an absolute path.
    pub data_dir: Option<PathBuf>,
    /// The address that peers reach this node at, `host:port`. Default: the listening address;
    /// required when that is a wildcard such as `0.0.0.0`, except with `join`, which takes it as an
    /// argument.
    pub advertise_addr: Option<String>,
    /// Additional addresses at which a node looks for its cluster, and which `lead` and `start` ask
    /// before they bootstrap one. Default: none.
    #[doc(alias = "seeds")]
    pub peers: Vec<String>,
    /// How many nodes bootstrap the cluster together, in [`Raft::start`](crate::Raft::start) or in
    /// a [`Raft::lead`](crate::Raft::lead) that knows the address of a peer.
    /// Default: one for each address given to `start`, and all of those are initial members. If it is
    /// set, the addresses are seeds, and some may be down: any group of this size that includes
    /// most of the seeds can bootstrap. If the only seed is a name that resolves to all nodes, the
    /// initial members are the nodes with the ids from 1 to this number. Must be the same on every
    /// node. With 1, `lead` does not wait for a silent peer, and a node on a network needs no peers.
    pub bootstrap_expect: Option<usize>,
    /// The first election needs at least this many members, so that a program that only needs a
    /// leader does not get one too early. Default 0: no minimum.
    ///
    /// It applies to the *first* election only, and so to the initial members. With a minimum above
    /// 1, `lead` acts as `start`. Both refuse a shorter list, or a lower `bootstrap_expect`.
    /// Joining an existing cluster is not affected. A cluster that has ever had a leader keeps
    /// electing, however few members remain, also after all have restarted. Use the same value on
    /// every node.
    pub min_members: usize,
    /// Whether entries are synced before they are acknowledged. Default: they are.
    pub durability: Durability,
    /// Whether the event loop and the sockets get a thread of their own. Default true. False: they
    /// run in the runtime that awaits `start`, which lowers latency. But if your code blocks that
    /// runtime, heartbeats stop: the node warns, and may lose leadership. It never loses data. If
    /// you call `find_leader_info`, call it in the same runtime, because the node stays where it
    /// first served peers.
    pub own_thread: bool,
    /// The length of a tick, between a millisecond and an hour. Default 100 ms. A shorter tick
    /// detects failures sooner, and uses more CPU when idle.
    #[serde(deserialize_with = "duration")]
    pub heartbeat: Duration,
    /// Ticks without a leader before a follower campaigns (raft-rs `election_tick`); the actual
    /// timeout is drawn from one to two times as many. It must be above `heartbeat_tick`.
    /// Default 10: one to two seconds.
    pub election_tick: usize,
    /// Ticks between heartbeats of a leader (raft-rs `heartbeat_tick`). Default 1: 100 ms.
    pub heartbeat_tick: usize,
    /// Bytes of entries in one append message (raft-rs `max_size_per_msg`). 0 means one entry per
    /// message. A value above 256 MiB, such as `u64::MAX`, sets no limit of its own: messages then
    /// hold up to 64 MiB, or what `grpc_message_size` allows. Default 1 MiB.
    #[serde(deserialize_with = "size")]
    pub max_size_per_msg: u64,
    /// Append messages in flight to one peer (raft-rs `max_inflight_msgs`). Values above 65,536
    /// count as 65,536. Default 256.
    pub max_inflight_msgs: usize,
    /// Bytes of proposals that may be pending on one node; above it proposals are refused as
    /// `Overloaded`. 0 admits one proposal at a time, and `u64::MAX` is no limit. Default 64 MiB.
    #[serde(deserialize_with = "size")]
    pub max_uncommitted_size: u64,
    /// Requests that may be pending on one node. Above it, proposals and reads fail with
    /// `Overloaded`; `members` counts as a read. Status requests, membership changes and leadership
    /// transfers have 1,024 additional slots. Reads may use one of those for every 128 of the limit,
    /// and at most half. Default 65,536.
    pub max_pending_requests: u64,
    /// The largest command in bytes that this node accepts as a proposal; 1 GiB at most. Up to 256
    /// MiB the nodes may have different limits: each stores what the leader has accepted. Above 256
    /// MiB, set the same limit on every node. Default 8 MiB.
    #[serde(deserialize_with = "size")]
    pub max_entry_size: u64,
    /// Bytes of committed entries given to the Store at a time (raft-rs
    /// `max_committed_size_per_ready`). 0 means one entry, and `u64::MAX` no limit. Default 4 MiB.
    #[serde(deserialize_with = "size")]
    pub max_committed_size_per_ready: u64,
    /// Backpressure: how many bytes of log the Store may lag behind. At this limit a leader answers
    /// `Overloaded`, and a follower ignores appends. A follower also ignores them while this many
    /// bytes wait for its disk. It must be above `max_entry_size`. Default 256 MiB.
    #[serde(deserialize_with = "size")]
    pub max_apply_lag: u64,
    /// Entries of the log after which a snapshot is taken. Each member lowers this limit and the
    /// next by a different amount, less than a fifth, so that members take their snapshots at
    /// different times. Default 100,000.
    pub snapshot_entries: u64,
    /// A snapshot is taken once the log has grown by this many bytes, or by the size of the state
    /// if that is larger. A Store that implements `sync_through` is synced instead, after a quarter
    /// of this many bytes. Default 64 MiB.
    #[serde(deserialize_with = "size")]
    pub snapshot_bytes: u64,
    /// Entries that compaction keeps below a snapshot, for followers that lag a little. Default
    /// 10,000.
    pub snapshot_trailing_entries: u64,
    /// The maximum size in bytes of the log that `snapshot_trailing_entries` keeps. Default 16 MiB.
    #[serde(deserialize_with = "size")]
    pub snapshot_trailing_bytes: u64,
    /// Bytes of snapshots that this node sends per second, to all receivers together; at least 1
    /// KiB. Keep it well above the rate at which the log grows, or a receiver never catches up.
    /// Default 0: no limit.
    #[serde(deserialize_with = "size")]
    pub snapshot_rate: u64,
    /// Limits how fast this node writes snapshot files, of all groups together, in bytes per second;
    /// at least 1 MiB. Keep it well above the rate at which the log grows. Default 0: no limit.
    #[serde(deserialize_with = "size")]
    pub capture_rate: u64,
    /// How long a call of the `Mailbox` waits, 30 days at most. Default 5 s.
    #[serde(deserialize_with = "duration")]
    pub request_timeout: Duration,
    /// An apply that takes longer than this is logged as a warning. Default 1 s.
    #[serde(deserialize_with = "duration")]
    pub slow_apply: Duration,
    /// Whether this node is promoted to a voter automatically once it has joined and caught up.
    /// Default true. If false, it stays a learner, such as a read replica, until
    /// `Mailbox::promote`. The choice is replicated at the join: a later start with another value
    /// changes nothing. Such a node leaves the bootstrap to the peers that it lists, unless all of
    /// them have this setting, too.
    pub auto_promote: bool,
    /// The leader removes a voter from which it has not heard for this long, if a quorum of the
    /// others is reachable. If that node comes back, it has to join with an empty directory. Use
    /// the same value on every node, of at least ten election timeouts. Default: never.
    #[serde(deserialize_with = "maybe_duration")]
    #[doc(alias = "eviction")]
    pub remove_dead_after: Option<Duration>,
    /// Whether a node that was removed from its cluster joins it again at its next start, as a new
    /// member. It deletes its old log once the cluster has admitted it. To remove such a node
    /// permanently, stop it first. Not with [`Raft::with_log`](crate::Raft::with_log). Default
    /// false: the start ends with `Error::Removed`.
    pub rejoin: bool,
    /// Whether `raftctl` may change the cluster and fetch backups although this node does not
    /// require TLS itself. Default false: then it can only read the status.
    pub admin_without_tls: bool,
    /// Whether the node may serve other machines without [`Config::tls`]. **Anyone who reaches its
    /// port can then read and change all data**, unless a service mesh or a firewall admits only the
    /// nodes. It does not imply `admin_without_tls`. Default false.
    pub insecure: bool,
    /// TLS on every connection between nodes. A node that is not on loopback needs it, or
    /// `insecure`. Needs the feature `tls`, which is on by default. Default: none.
    pub tls: Option<Tls>,
    /// Sets `SO_REUSEADDR` on the listener, so that a restarted node need not wait for old
    /// connections. Ignored on Windows. Default true.
    pub reuseaddr: bool,
    /// Sets `SO_REUSEPORT`. Ignored on Windows. Default false. It hides a busy port: two nodes with
    /// the same address would silently share it.
    pub reuseport: bool,
    /// This node fills gRPC messages up to this many bytes. It accepts larger ones, and sends a
    /// larger one if a single entry needs it. Default 0: as large as `max_entry_size` and
    /// `max_size_per_msg` need. Another value must hold both and 64 KiB, and is at most 2 GiB.
    #[serde(deserialize_with = "size")]
    pub grpc_message_size: u64,
    /// Connections that the listener serves at a time; more wait to be accepted. At most
    /// 1,048,576. Default 512.
    pub max_connections: usize,
    /// Bytes of one segment of the durable log, from 64 KiB to 1 GiB. Default 16 MiB.
    #[serde(deserialize_with = "size")]
    pub log_segment_size: u64,
    /// Bytes that the log keeps free on its disk for votes, membership changes and a restart. When
    /// less is left, a leader refuses proposals with [`Error::DiskFull`](crate::Error::DiskFull)
    /// until space is freed. When less than half of it is left, a follower stores no more commands.
    /// So a disk must be larger than this. Default 8 MiB; 0: the log keeps nothing free. For a
    /// Store that is durable by itself, it also applies to the free space on the Store's disk.
    #[serde(deserialize_with = "size")]
    #[doc(alias = "free_space")]
    pub disk_reserve: u64,
    /// Log indices at which the Store fails on every node, and whose failing commands are skipped:
    /// the last resort if you cannot fix the Store. A skipped command is rejected, and so is a retry
    /// with its key. The other commands of the entry are applied.
    ///
    /// Use the same value on every node. A node skips a command once a quorum of the voters has
    /// failed at its entry, and then at every later start, also without this setting. It stops with
    /// [`Error::Config`](crate::Error::Config) if it or another member has applied the entry.
    /// The manual has [the procedure](crate::manual::recovery#skip-the-command). Default: none.
    pub skip_apply: Vec<Index>,
    /// The highest protocol version that this node allows its cluster to use. While one member
    /// holds the version back, every member can be downgraded to the release that reads it. It is at
    /// least 8. Default: the newest that this release supports. [`manual::upgrading`](crate::manual::upgrading) lists the versions.
    pub max_protocol: Option<u32>,
    /// The version of your program. To change a rule, raise it above
    /// [`Status::program_version`](crate::Status::program_version), and put the rule behind
    /// [`Context::program_version`](crate::Context::program_version), which rises once every member
    /// runs the new program. [`StateMachine::needs`](crate::StateMachine::needs) holds new kinds of
    /// commands back until then. A program with a lower version than that of the cluster is
    /// refused. Default 0.
    pub program_version: u32,
    /// The highest program version that this node lets its cluster use. While one member holds the
    /// version back, all nodes can run the new program under the old rules, and the old program can
    /// still come back. Migrations with a higher number wait too, except for the first one of a
    /// database. A value below the version of the cluster only keeps that version from rising. The manual has
    /// [the procedure](crate::manual::changing#complete-a-rollout-yourself). Default: no limit.
    pub max_program_version: Option<u32>,
    /// Seed of the election timeouts, to repeat a run. Default: random.
    pub seed: Option<u64>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: None,
            advertise_addr: None,
            peers: Vec::new(),
            bootstrap_expect: None,
            min_members: 0,
            durability: Durability::Fsync,
            own_thread: true,
            heartbeat: Duration::from_millis(100),
            election_tick: 10,
            heartbeat_tick: 1,
            max_size_per_msg: MIB,
            max_inflight_msgs: 256,
            max_uncommitted_size: 64 * MIB,
            max_pending_requests: 65_536,
            max_entry_size: 8 * MIB,
            max_committed_size_per_ready: 4 * MIB,
            max_apply_lag: 256 * MIB,
            snapshot_entries: 100_000,
            snapshot_bytes: 64 * MIB,
            snapshot_trailing_entries: 10_000,
            snapshot_trailing_bytes: 16 * MIB,
            snapshot_rate: 0,
            capture_rate: 0,
            request_timeout: Duration::from_secs(5),
            slow_apply: Duration::from_secs(1),
            auto_promote: true,
            remove_dead_after: None,
            rejoin: false,
            admin_without_tls: false,
            insecure: false,
            tls: None,
            reuseaddr: true,
            reuseport: false,
            grpc_message_size: 0,
            max_connections: 512,
            log_segment_size: 16 * MIB,
            disk_reserve: 8 * MIB,
            skip_apply: Vec::new(),
            max_protocol: None,
            program_version: 0,
            max_program_version: None,
            seed: None,
        }
    }
}

impl Config {
    /// Replaces the special values that raft-rs allows, such as 0 and `u64::MAX`, by actual limits.
    pub(crate) fn effective(self) -> Self {
        Self {
            // A message always holds at least one entry, so a limit of 1 byte acts like one of 0.
            max_size_per_msg: self.append_size().max(1),
            max_inflight_msgs: self.max_inflight_msgs.min(MAX_INFLIGHT),
            own_thread: self.own_thread && !system::is_simulated(),
            ..self
        }
    }

    /// `max_size_per_msg`, within the limits of the transport.
    fn append_size(&self) -> u64 {
        // A message needs room for the batch of entries, for one more entry of the largest size,
        // and for the envelope (see `needed_message_size`). If `max_size_per_msg` is above
        // `MAX_APPEND`, the batch gets what `grpc_message_size` leaves, up to `UNLIMITED_APPEND`.
        // For example, 50 MiB with entries of up to 8 MiB leave 42 MiB less 64 KiB. A
        // `grpc_message_size` of 0 is automatic, and leaves the batch all of `UNLIMITED_APPEND`.
        let beside_entries = self.max_entry_size.saturating_add(ENVELOPE);
        match (self.max_size_per_msg, self.grpc_message_size) {
            (size @ ..=MAX_APPEND, _) => size,
            (_, 0) => UNLIMITED_APPEND,
            (_, message) => message.saturating_sub(beside_entries).min(UNLIMITED_APPEND),
        }
    }

    /// The smallest `grpc_message_size` that holds a full batch of entries, one more entry of the
    /// largest size, and the other fields of a message.
    fn needed_message_size(&self) -> u64 {
        self.append_size().saturating_add(self.max_entry_size).saturating_add(ENVELOPE)
    }

    /// The size up to which this node fills gRPC messages: `grpc_message_size`, or if that is 0, a
    /// size computed from the entry and append limits.
    pub fn message_size(&self) -> u64 {
        self.grpc_message_size.max(self.needed_message_size())
    }

    /// The largest message in bytes that this node accepts or sends.
    pub(crate) fn largest_message(&self) -> u64 {
        self.message_size().max(ALWAYS_ACCEPTED)
    }

    /// The program version that this node offers to a cluster that has reached `agreed`.
    #[cfg(any(feature = "groups", feature = "sqlite"))]
    pub(crate) fn offered_version(&self, agreed: u32) -> u32 {
        self.program_version.min(self.max_program_version.map_or(u32::MAX, |cap| cap.max(agreed)))
    }

    /// The highest protocol version that this node allows its cluster to use.
    pub(crate) fn newest_protocol(&self) -> u32 {
        self.max_protocol.map_or(protocol::NEWEST, |most| most.min(protocol::NEWEST))
    }

    /// Converts a duration to ticks, rounding up.
    pub(crate) fn ticks(&self, time: Duration) -> u64 {
        let tick = self.heartbeat.as_nanos().max(1);
        u64::try_from(time.as_nanos().div_ceil(tick)).unwrap_or(u64::MAX)
    }

    /// Whether raftctl may change the cluster through this node.
    pub(crate) fn admits_raftctl(&self) -> bool {
        self.admin_without_tls || self.tls.as_ref().is_some_and(|tls| !tls.allow_plain)
    }

    /// What an error adds to its advice to run raftctl, if this node would refuse that.
    pub(crate) fn raftctl_hint(&self) -> &'static str {
        if self.admits_raftctl() {
            return "";
        }
        " (without TLS, raftctl needs Config::admin_without_tls)"
    }

    /// The shortest election timeout.
    pub fn election_timeout(&self) -> Duration {
        self.heartbeat.saturating_mul(u32::try_from(self.election_tick).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::error::Error;

    #[test]
    fn default_config_is_valid() {
        Config::default().validate().unwrap();
    }

    #[test]
    fn each_bad_value_is_refused_by_name() {
        let refuses = |name: &str, spoil: fn(&mut Config)| {
            let mut config = Config::default();
            spoil(&mut config);
            let result = config.validate();
            assert!(matches!(result, Err(Error::Config { field, .. }) if field == name), "{name}");
        };
        refuses("heartbeat", |c| c.heartbeat = Duration::ZERO);
        refuses("heartbeat", |c| c.heartbeat = Duration::from_micros(999));
        refuses("heartbeat", |c| c.heartbeat = Duration::MAX);
        refuses("request_timeout", |c| c.request_timeout = Duration::MAX);
        refuses("bootstrap_expect", |c| c.bootstrap_expect = Some(0));
        refuses("min_members", |c| (c.bootstrap_expect, c.min_members) = (Some(2), 3));
        refuses("max_protocol", |c| c.max_protocol = Some(7));
        refuses("election_tick", |c| c.election_tick = 1);
        refuses("max_entry_size", |c| c.max_entry_size = 0);
        refuses("max_apply_lag", |c| c.max_apply_lag = 5);
        refuses("max_inflight_msgs", |c| c.max_inflight_msgs = 0);
        refuses("max_connections", |c| c.max_connections = usize::MAX);
        refuses("grpc_message_size", |c| c.grpc_message_size = u64::MAX);
        refuses("grpc_message_size", |c| c.grpc_message_size = 100);
        refuses("capture_rate", |c| c.capture_rate = 100);
        refuses("snapshot_rate", |c| c.snapshot_rate = 100);
        refuses("log_segment_size", |c| c.log_segment_size = 1);
        refuses("remove_dead_after", |c| c.remove_dead_after = Some(Duration::from_secs(9)));
    }

    #[test]
    fn special_values_of_raft_rs_stay_within_the_limits_of_the_transport() {
        for (given, grpc_message_size, used) in [
            (0, 0, 1),
            (256 * MIB, 0, 256 * MIB),
            (u64::MAX, 0, 64 * MIB),
            (u64::MAX, 50 * MIB, 42 * MIB - ENVELOPE),
        ] {
            let sizes = Config { max_size_per_msg: given, grpc_message_size, ..Config::default() };
            let config = Config { max_inflight_msgs: usize::MAX, ..sizes };
            config.validate().unwrap();
            let config = config.effective();
            assert_eq!((config.max_size_per_msg, config.max_inflight_msgs), (used, 65_536));
        }
    }

    #[test]
    fn a_number_that_is_no_duration_or_size_is_refused_with_what_would_be() {
        let whole: Config = serde_json::from_str(r#"{"disk_reserve": 1500.0}"#).unwrap();
        assert_eq!(whole.disk_reserve, 1500);
        for value in ["0.5", "-1", "null", "true", "[1]", "1e30"] {
            for (field, words) in [("heartbeat", "with a unit"), ("disk_reserve", "of bytes")] {
                let error = serde_json::from_str::<Config>(&format!(r#"{{"{field}": {value}}}"#));
                let error = error.unwrap_err().to_string();
                assert!(error.contains(words), "{error}");
            }
        }
    }

    #[test]
    fn node_ids_may_be_text_where_they_are_keys() {
        #[derive(Debug, Deserialize)]
        struct Program {
            #[serde(flatten)]
            raft: Config,
        }
        let read = |id: &str| {
            serde_json::from_str::<Program>(&format!(r#"{{"tls": {{"names": {{"{id}": "a"}}}}}}"#))
        };
        assert_eq!(read("1").unwrap().raft.tls.unwrap().names, [(1, "a".to_owned())].into());
        assert!(read("kv-1").unwrap_err().to_string().contains("a node id"));
    }

    #[test]
    fn reads_human_durations_and_sizes() {
        let c: Config = serde_json::from_str(
            r#"{"heartbeat": "20ms", "request_timeout": "1.5s", "max_entry_size": "1.5 MiB",
                "durability": "volatile", "data_dir": "d", "remove_dead_after": "1h",
                "slow_apply": "100ms", "snapshot_bytes": "4096"}"#,
        )
        .unwrap();
        assert_eq!(c.heartbeat, Duration::from_millis(20));
        assert_eq!(c.request_timeout, Duration::from_millis(1500));
        assert_eq!(c.max_entry_size, 3 << 19);
        assert_eq!((c.slow_apply, c.snapshot_bytes), (Duration::from_millis(100), 4096));
        assert_eq!(c.durability, Durability::Volatile);
        assert_eq!(c.remove_dead_after, Some(Duration::from_secs(3600)));
        let error = serde_json::from_str::<Config>(r#"{"heartbeat": "soon"}"#).unwrap_err();
        assert!(error.to_string().contains("invalid duration"), "{error}");
        let error = serde_json::from_str::<Config>(r#"{"snapshot_bytes": "16MB"}"#).unwrap_err();
        assert!(error.to_string().contains("one of B, KiB, MiB"), "{error}");
    }
}

//! Decides when the files of this node are verified, and repairs the damaged ones (R36).
//!
//! A pass reads every file that a restart or a peer could need. The repair depends on the file:
//! - The newest snapshot is replaced by a new one, and an older one is deleted.
//! - The snapshot of the initial state is deleted after the first regular one, which is then urgent.
//! - A later snapshot that the log does not name is deleted once a new one covers it, which is urgent.
//! - The log repairs its own files. For a segment it needs a compaction, which the snapshot policy
//!   then treats as urgent.
//! - A staged backup is deleted when its entry is compacted, which is urgent anyway (R27).
//!
//! The driver reads the files, and reports each damaged one, which becomes a *finding* here.
//! *Urgent* means that `snapshots::policy` takes a snapshot without waiting for the log to grow.
//!
//! A hosted group has no schedule: the pass of group 0 reads its files, and only damage wakes it.
//!
//! Invariants:
//! - At most one pass runs at a time, and at most one repair for each file.
//! - A finding raises an alarm until its file is replaced or gone.

use std::time::Duration;

use crate::config::Durability;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::scrub_io::{FileId, Pass, Report, ScrubOrder};
use crate::consensus::node::snapshots::{self, Snapshots};
use crate::status::alarm::{Alarm, Kind};
use crate::storage::log::Repair;
use crate::types::{BackupId, Index, Position};

/// The first pass begins at most this long after the start, so that a node that restarts more often
/// than the period is verified too.
const FIRST_WITHIN: Duration = Duration::from_secs(300);
/// A pass that could not read every file is repeated after at most this long.
const REPEAT_WITHIN: Duration = Duration::from_secs(3600);

/// The first entry after the bootstrap, and so the lowest index of a regular snapshot.
const FIRST_ENTRY: Index = 2;

const REPLACED: &str = "a damaged file was replaced";

/// A damaged file, and how far its repair is.
#[derive(Debug)]
struct Finding {
    file: FileId,
    what: String,
    /// `Snapshots::generation` when the damage was found. It changes with each new snapshot, even
    /// at the same position.
    generation: u64,
    /// The last report about the repair.
    state: Option<Repair>,
    /// The tick of the next attempt to repair the file. None while an attempt is running.
    retry: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Schedule {
    #[default]
    First,
    /// `generation` is that of the newest snapshot when the pass began.
    Running { generation: u64 },
    /// The next pass begins at this tick.
    Next(u64),
}

/// The schedule of the passes, and the damaged files that are not repaired yet.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Scrub {
    schedule: Schedule,
    findings: Vec<Finding>,
    /// How many damaged files were found since the start.
    found: u64,
}

impl Scrub {
    pub(in crate::consensus::node) fn found(&self) -> u64 {
        self.found
    }

    pub(in crate::consensus::node) fn alarm(&self, core: &Core) -> Option<Alarm> {
        let (first, others) = self.findings.split_first()?;
        let mut detail = match &first.state {
            Some(Repair::CompactThrough(index)) => {
                format!("{}; it is needed until a snapshot covers index {index}", first.what)
            }
            Some(Repair::Blocked(reason)) => {
                format!("{}; it cannot be replaced yet: {reason}", first.what)
            }
            Some(Repair::Done) | None => first.what.clone(),
        };
        if !others.is_empty() {
            detail += &format!("; other damaged files: {}", others.len());
        }
        Some(Alarm { kind: Kind::FileDamaged, node: core.identity.node_id, detail })
    }

    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core, snapshots: &mut Snapshots) {
        if core.stopping {
            return;
        }
        self.repair(core, snapshots);
        if self.is_due(core) {
            let pass = self.begin(core, snapshots);
            core.out.push(Effect::Scrub(ScrubOrder::Verify(pass)));
        }
    }

    /// Whether no repair waits for a tick.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn is_idle(&self) -> bool {
        self.findings.is_empty()
    }

    fn begin(&mut self, core: &Core, snapshots: &Snapshots) -> Pass {
        self.schedule = Schedule::Running { generation: snapshots.generation() };
        Pass {
            newest: snapshots::readable(core).map(|meta| meta.position),
            backups: core.replacements.entries.values().copied().collect(),
            damaged: self.findings.iter().map(|finding| finding.file).collect(),
        }
    }

    fn is_due(&self, core: &Core) -> bool {
        let has_files = core.config.durability != Durability::Volatile;
        let Some(period) = core.checks.scrub_every.filter(|_| has_files) else { return false };
        match self.schedule {
            Schedule::First => {
                // Members that have started together begin one after the other: with three members
                // and a long period, after 100, 200 and 300 seconds.
                let members = core.members();
                let rank = members.iter().position(|m| m.raft_id == core.raft_id()).unwrap_or(0);
                let latest = core.config.ticks(period.min(FIRST_WITHIN));
                core.tick >= latest * (rank as u64 + 1) / members.len().max(1) as u64
            }
            Schedule::Running { .. } => false,
            Schedule::Next(tick) => core.tick >= tick,
        }
    }

    pub(in crate::consensus::node) fn on_report(
        &mut self,
        core: &mut Core,
        snapshots: &Snapshots,
        report: Report,
    ) {
        match report {
            #[cfg(feature = "groups")]
            Report::Reached(reply) => reply.send(Ok(self.begin(core, snapshots))),
            Report::Damaged { file, missing, what } => {
                if missing && !self.must_exist(core, snapshots, file) {
                    return;
                }

                slog::error!(core.logger, "a file is damaged; replacing it. Do not restart this \
                    node until it is replaced, and check the disk"; "damage" => &what);
                let generation = snapshots.generation();
                let retry = Some(core.tick);
                self.findings.push(Finding { file, what, generation, state: None, retry });
                self.found += 1;
                self.withhold(core);
                core.status_changed = true;
            }
            Report::Finished { complete } => {
                let period = core.checks.scrub_every.unwrap_or(Duration::MAX);
                let pause = if complete { period } else { period.min(REPEAT_WITHIN) };
                self.schedule = Schedule::Next(core.tick.saturating_add(core.config.ticks(pause)));
            }
            Report::Repair { file, state } => {
                let Some(finding) = self.findings.iter_mut().find(|f| f.file == file) else {
                    return;
                };
                finding.state = Some(state);
                finding.retry = Some(core.after_timeouts(1));
                core.status_changed = true;
            }
        }
    }

    /// Marks the newest snapshot as unreadable if it is damaged, so that no caller gets it, and its
    /// fallback is not deleted.
    pub(in crate::consensus::node) fn withhold(&self, core: &mut Core) {
        let is_damaged = |f: &Finding| matches!(f.file, FileId::Snapshot(p) if is_newest(core, p));
        if self.findings.iter().any(is_damaged) {
            core.raw.mut_store().lose_snapshot();
        }
    }

    /// Whether a file that a pass has not found was needed throughout that pass.
    fn must_exist(&self, core: &Core, snapshots: &Snapshots, file: FileId) -> bool {
        match (file, self.schedule) {
            (FileId::Log(_), _) => true,
            (FileId::Backup(backup), _) => is_named(core, backup),
            (FileId::Snapshot(position), Schedule::Running { generation }) => {
                generation == snapshots.generation() && is_newest(core, position)
            }
            (FileId::Snapshot(_), Schedule::First | Schedule::Next(_)) => false,
        }
    }

    /// Takes the next step of each repair, and forgets the findings that are repaired.
    fn repair(&mut self, core: &mut Core, snapshots: &mut Snapshots) {
        let repaired = self.findings.extract_if(.., |f| f.is_repaired(core, snapshots));
        for finding in repaired.collect::<Vec<_>>() {
            // The operator waits for this line, and a hosted group logs its info as debug.
            if core.hosting.is_hosted() {
                slog::warn!(core.logger, "{}", REPLACED; "damage" => &finding.what);
            } else {
                slog::info!(core.logger, "{}", REPLACED; "damage" => &finding.what);
            }
            core.status_changed = true;
        }

        // `damaged_through` asks the snapshot policy for a snapshot and a compaction through that
        // index. A damaged snapshot needs one if it holds the initial state, or lies above the
        // newest snapshot. A damaged segment needs one through the index that the log has named.
        let has_snapshot = snapshots.newest() > 0;
        let is_initial = |f: &Finding| matches!(f.file, FileId::Snapshot(_)) && !has_snapshot;
        let coverable = snapshots.newest() + 1..=core.store.emitted;
        let needs = |f: &Finding| match f.file {
            _ if is_initial(f) => FIRST_ENTRY,
            FileId::Snapshot(p) if coverable.contains(&p.index) => p.index,
            _ => f.needs(),
        };
        core.disk.damaged_through = self.findings.iter().map(needs).max().unwrap_or(0);

        let is_old =
            |f: &Finding| matches!(f.file, FileId::Snapshot(p) if p.index < snapshots.newest());
        snapshots.drop_spare(self.findings.iter().any(is_old));

        for finding in self.findings.iter_mut().filter(|f| !is_initial(f)) {
            finding.advance(core, snapshots);
        }
    }
}

impl Finding {
    /// The index through which the log must be compacted for this repair; 0: none.
    fn needs(&self) -> Index {
        if let Some(Repair::CompactThrough(index)) = self.state { index } else { 0 }
    }

    fn is_repaired(&self, core: &Core, snapshots: &Snapshots) -> bool {
        match self.file {
            _ if self.state == Some(Repair::Done) => true,
            FileId::Log(_) => false,
            // The new snapshot has the name of the damaged one.
            FileId::Snapshot(position) => {
                is_newest(core, position) && self.generation != snapshots.generation()
            }
            FileId::Backup(backup) => !is_named(core, backup),
        }
    }

    /// Takes the next step of this repair, if one is due.
    fn advance(&mut self, core: &mut Core, snapshots: &mut Snapshots) {
        let is_compacted = (1..=core.compacted()).contains(&self.needs());
        let is_due = self.retry.is_some_and(|tick| tick <= core.tick || is_compacted);
        let order = match self.file {
            // This is repeated on each tick, because a failed snapshot offers the old one again.
            FileId::Snapshot(position) if is_newest(core, position) => {
                return core.raw.mut_store().lose_snapshot();
            }
            FileId::Snapshot(position) if is_due => {
                snapshots.delete_again(core);
                ScrubOrder::ConfirmDeleted(position)
            }
            // The log is asked again even while it waits for a compaction, because a leader may
            // replace the entries that it waits for.
            FileId::Log(file) if is_due => ScrubOrder::RepairLog(file),
            FileId::Snapshot(_) | FileId::Log(_) | FileId::Backup(_) => return,
        };
        self.retry = None;
        core.out.push(Effect::Scrub(order));
    }
}

fn is_newest(core: &Core, position: Position) -> bool {
    core.cache().snapshot_meta().is_some_and(|meta| meta.position == position)
}

/// Whether an entry of the log restores this backup.
fn is_named(core: &Core, backup: BackupId) -> bool {
    core.replacements.entries.values().any(|named| *named == backup)
}

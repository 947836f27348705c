//! A recovery that is interrupted at any point leaves the old cluster or the new one, and can be
//! repeated.

use super::*;
use crate::base::rng::sized;
use crate::config::Config;
use crate::consensus::node::Node;
use crate::consensus::node::effect::Effect;
use crate::runtime::driver::data_dir::{Opened, Storage};

/// Opens a data directory as a start does.
fn opened(disk: &FaultyVfs, id: NodeId) -> Result<Opened> {
    let wal = Wal::open(shared(disk), &dir(id), WAL).unwrap();
    let snapshots = SnapshotDir::open(shared(disk), dir(id).join(SnapshotDir::NAME)).unwrap();
    Opened::open(Storage { log: Box::new(wal), snapshots, dir: dir(id) }, id)
}

/// Starts a node up to a running engine. Returns its raft id, its membership and its log.
fn start(disk: &FaultyVfs, id: NodeId) -> (u64, Membership, crate::storage::log::Recovered) {
    let opened = opened(disk, id).unwrap();
    let (cluster, raft_id) = opened.identity.cluster.unwrap();
    let membership = opened.membership().unwrap().unwrap();
    assert_eq!(membership.cluster_id, cluster, "log and identity name different clusters");
    let own = membership.by_raft(raft_id).unwrap();
    assert_eq!((own.node_id, own.incarnation), (id, opened.identity.incarnation));
    assert_eq!(own.metadata, "rack 7");
    let log = opened.recovered.clone();
    let (boot, _storage) = opened.into_boot(None).unwrap();
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut node = Node::new(&Config::default(), boot, 1, &logger).unwrap();
    let mut effects = Vec::new();
    node.poll(&mut effects);
    // The members after everything that is committed was applied.
    let told = effects.into_iter().filter_map(|e| match e {
        Effect::Publish(status) => Some(status.facts.members),
        _ => None,
    });
    let counted = told.last().unwrap().into_iter().map(|m| (m.id, m.voter));
    assert!(counted.eq(membership.members.iter().map(|m| (m.node_id, true))));
    (raft_id, membership, log)
}

/// Returns true if the directory belongs to the new cluster.
fn check(disk: &FaultyVfs, what: &str) -> bool {
    let (raft_id, members, found) = start(&disk.duplicate(), 1);
    let Membership { cluster_id, conf_state: ConfState { voters, .. }, next_raft_id, .. } = members;
    assert!(found.entries.iter().map(|e| e.index).eq(6..=15), "{what}");
    assert_eq!(found.entries[9], change(15, 2), "{what}");
    let new = cluster_id != OLD;
    if new {
        assert_eq!((raft_id, voters, next_raft_id), (8, vec![8], 9), "{what}");
        assert_eq!((found.hard_state.vote, found.hard_state.commit), (0, 15), "{what}");
        assert!(found.hard_state.term > 1 << 20, "{what}");
    } else {
        assert_eq!((raft_id, voters), (1, vec![1, 2, 3]), "{what}");
        assert_eq!(found.hard_state, HardState { term: 2, vote: 1, commit: 12 }, "{what}");
    }
    // In either case, `recover` completes the work.
    match recover_alone(disk, 1) {
        Ok(done) => assert!(!new || done.plan.unfinished && done.cluster == cluster_id, "{what}"),
        Err(e) => {
            assert!(new && e.to_string().contains("node 1 can elect a leader"), "{what}: {e}")
        }
    }
    let after = report_of(disk, 1);
    assert!(after.is_sound() && after.unfinished().is_none(), "{what}: {after}");
    let place = after.place().unwrap();
    assert!(place.0 != OLD && (!new || place.0 == cluster_id) && place.1 == 8, "{what}");
    new
}

#[test]
fn a_recovery_that_ends_at_any_call_leaves_the_old_cluster_or_the_new_one() {
    FaultyVfs::SYSTEMS.into_iter().for_each(|empty| interrupt_recovery(empty()));
}

fn interrupt_recovery(disk: FaultyVfs) {
    make(&disk, 1, &membership(&[1, 2, 3], 4), at(15, 2));
    let whole = disk.duplicate();
    recover_alone(&whole, 1).unwrap();
    let total = whole.calls();
    let (mut old, mut new, mut failed) = (0, 0, 0);
    for call in 1..=total {
        let errors = [Fault::Io, Fault::Full, Fault::Short].into_iter().cycle();
        let errors = errors.skip(call as usize % 3).take(sized(1, 3));
        for fault in [Fault::PowerOff].into_iter().chain(errors) {
            let tried = disk.duplicate();
            tried.fail_at(call, fault);
            failed += usize::from(recover_alone(&tried, 1).is_err());
            // Either the power fails, or the process ends by itself after the failed call.
            let seeds = if fault == Fault::PowerOff { 0..sized(1, 3) } else { 0..0 };
            let seeded = seeds.map(|i| CrashStyle::Seeded(call * 10 + i));
            for style in [CrashStyle::KeepAll, CrashStyle::LoseAll].into_iter().chain(seeded) {
                let what = format!("{fault:?} at call {call} of {total}, {style:?}");
                if check(&tried.crash(style), &what) { new += 1 } else { old += 1 }
            }
        }
    }
    let least = sized(12, 50);
    assert!(
        old > 2 * least && new > least && failed > 2 * least,
        "{old} old, {new} new, {failed} failed"
    );
}

#[test]
fn a_node_that_starts_after_an_interrupted_recovery_is_in_the_new_cluster() {
    let disk = FaultyVfs::new();
    make(&disk, 1, &membership(&[1, 2, 3], 4), at(15, 2));
    let interrupted = (1..).find_map(|call| {
        let tried = disk.duplicate();
        tried.fail_at(call, Fault::PowerOff);
        recover_alone(&tried, 1).unwrap_err();
        let after = tried.crash(CrashStyle::KeepAll);
        report_of(&after, 1).unfinished().map(|place| (after, place))
    });
    let (disk, place) = interrupted.unwrap();
    has(report_of(&disk, 1), &["A recovery was interrupted: the next start"]);
    let (raft_id, membership, _) = start(&disk, 1);
    assert_eq!((membership.cluster_id, raft_id), place);
    assert_eq!(report_of(&disk, 1).identity.unwrap().cluster, Some(place));
}

#[test]
fn log_and_identity_of_two_clusters_start_nobody() {
    let disk = cluster();
    let foreign = Membership { cluster_id: ClusterId::from_u128(5), ..membership(&[2, 3], 16) };
    record_membership(&disk, 1, foreign.encode());
    has(opened(&disk, 1).unwrap_err(), &["files of two directories are mixed"]);
    has(recover_alone(&disk, 1).unwrap_err(), &["files of two directories are mixed"]);
}

/// A permanent learner becomes the only voter of the new cluster. It must not stay marked as a
/// permanent learner, because a later replacement of its directory would inherit that.
#[test]
fn a_directory_that_was_a_lasting_learner_votes_like_any_other() {
    let disk = FaultyVfs::new();
    let mut members = membership(&[1, 2, 3], 4);
    members.members[0].learner_only = true;
    make(&disk, 1, &members, at(15, 2));
    recover_alone(&disk, 1).unwrap();
    let founded = report_of(&disk, 1).membership.unwrap();
    assert!(!founded.members[0].learner_only, "{founded:?}");
}

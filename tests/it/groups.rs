//! Many groups in one process, over real sockets and files. `prove groups` covers faults and sleep.

mod changes;
mod failed_deletes;
mod files;
pub(crate) mod identity;
mod initial;
mod large_packets;
mod leading;
mod nodes;
mod operators;
mod power_cuts;
mod readiness;
mod restore;
mod rollouts;
mod soundness;
mod tokens;
mod ways;

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raftline::groups::{Group, Raw};
use raftline::{Config, Error, Groups, Level, Raft};
use tempfile::TempDir;
use tokio::sync::Semaphore;

use crate::support::{
    ANY_PORT, Faulty, Journal, Spawn, assert_contains, assert_err, assert_fails, logger, number,
    on_disk, sized, volatile, within_limit,
};
use nodes::{Node, SEGMENT, Site, stop};

/// Appends once, even if a busy machine causes an election meanwhile. Returns the new length.
async fn append(group: &Group<Raw>, key: &str, command: impl Into<Vec<u8>>) -> u64 {
    number(&group.propose_once(key, command).await.unwrap())
}

async fn length(node: &Node, name: &str) -> u64 {
    number(&node.journals.open(name).await.unwrap().query("").await.unwrap())
}

#[simulated]
async fn every_node_serves_every_group_also_after_all_have_crashed() {
    let (site, nodes) = Site::start(4, 3).await;
    let names: Vec<String> = (0..sized(4, 8)).map(|n| format!("shop {n}")).collect();
    let mut without_replica = 0;
    for (written, node) in (1..).zip(&nodes) {
        for name in &names {
            let group = node.journals.open(name).await.unwrap();
            assert_eq!(append(&group, &written.to_string(), "x").await, written);
            without_replica += usize::from(matches!(group.mailbox(), Err(Error::NotHere { .. })));
        }
    }
    assert!(without_replica >= names.len());
    for node in nodes {
        node.running.crash().await;
    }

    let nodes: Vec<Node> = (1..=4).map(|id| site.restart(id)).collect();
    for node in &nodes {
        assert_eq!(node.journals.list().await.unwrap(), names);
        let lengths = join_all(names.iter().map(|name| length(node, name))).await;
        assert_eq!(lengths, vec![4; names.len()]);
        let group = node.journals.open(&names[0]).await.unwrap();
        assert_eq!(append(&group, "2", "x").await, 2, "the key is remembered");
    }
    stop(nodes).await;
}

#[simulated]
async fn a_small_typed_group_needs_no_file_also_when_it_replays_its_log() {
    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Count(u64);

    impl raftline::StateMachine for Count {
        type Command = ();
        type Reply = u64;
        fn apply(&mut self, (): (), _: &raftline::Context) -> u64 {
            self.0 += 1;
            self.0
        }
    }

    impl raftline::Queries for Count {
        type Query = ();
        type Answer = ();
        fn query(&self, (): ()) {}
    }

    let dir = TempDir::new().unwrap();
    for start in 1..=2 {
        let mut node = Groups::new(ANY_PORT, logger(), on_disk(dir.path())).unwrap();
        let counts = node.typed("count", |_| Count::default());
        let count = async { counts.open("a").await?.propose(()).await };
        assert_eq!(node.start_with(1, [""; 0], count).await.unwrap(), start);
    }
    // Only a graceful stop leaves a file, and only for a bounded number of groups.
    let entries = |dir| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut paths = vec![dir.path().join("groups")];
    while let Some(path) = paths.pop() {
        match path.is_dir() {
            true => paths.extend(entries(path)),
            false => assert!(path.ends_with("stopped-state"), "{}", path.display()),
        }
    }
}

#[simulated]
async fn a_wiped_node_is_healthy_only_once_it_has_its_small_and_large_replicas_back() {
    let (site, mut nodes) = Site::start(3, 3).await;
    let sizes = [("small", 10), ("large", 300_000)];
    for (name, size) in sizes {
        append(&nodes[0].journals.open(name).await.unwrap(), "k", vec![7; size]).await;
    }
    nodes.pop().unwrap().running.stop().await;
    fs::remove_dir_all(site.dir(3)).unwrap();

    let wiped = site.restart(3);
    wiped.until_health(Level::Healthy).await;
    for (name, size) in sizes {
        let replica = wiped.journals.open(name).await.unwrap().mailbox().unwrap();
        let status = replica.watch().borrow().clone();
        assert!(status.members.iter().any(|m| m.id == 3 && m.voter), "{status:?}");
        assert_eq!(replica.query(b"0".to_vec()).await.unwrap(), vec![7; size]);
    }
    stop(nodes.into_iter().chain([wiped])).await;
}

#[simulated]
async fn a_restarted_node_becomes_healthy_although_reads_keep_its_group_awake() {
    let (site, mut nodes) = Site::start(3, 3).await;
    let group = nodes[0].journals.open("read").await.unwrap();
    append(&group, "k", "x").await;
    let leader = group.mailbox().unwrap().status().await.unwrap().leader_id;
    let follower = nodes.remove(if leader == 3 { 1 } else { 2 });
    assert_eq!(length(&follower, "read").await, 1);
    let id = follower.running.id;
    follower.running.stop().await;

    let restarted = site.restart(id);
    let reads = async {
        loop {
            group.query("").await.unwrap();
        }
    };
    tokio::select! {
        () = reads => {}
        _ = restarted.until_health(Level::Healthy) => {}
    }
    stop(nodes.into_iter().chain([restarted])).await;
}

#[simulated]
async fn an_empty_directory_does_not_replace_the_only_replica_of_a_group() {
    let (site, mut nodes) = Site::start(3, 1).await;
    for name in ["a", "b", "c"] {
        append(&nodes[0].journals.open(name).await.unwrap(), "k", "x").await;
    }
    let holds = join_all(["a", "b", "c"].map(|name| nodes[2].journals.open(name))).await;
    assert!(holds.into_iter().any(|group| group.unwrap().mailbox().is_ok()));
    nodes.pop().unwrap().running.stop().await;
    let unmounted = site.dir(99);
    fs::rename(site.dir(3), &unmounted).unwrap();

    let refusal = site.restart(3).running.error().await;
    assert_contains(refusal, &["would have no quorum", "start the node with that directory"]);
    fs::remove_dir_all(site.dir(3)).unwrap();
    fs::rename(unmounted, site.dir(3)).unwrap();
    nodes.push(site.restart(3));
    assert_eq!(join_all(["a", "b", "c"].map(|name| length(&nodes[0], name))).await, [1; 3]);
    stop(nodes).await;
}

#[simulated]
async fn a_store_that_hangs_or_panics_harms_only_its_own_callers() {
    let (site, nodes) = Site::start(1, 1).await;
    let node = &nodes[0];
    let [hanging, poisoned] = ["hanging", "poisoned"].map(|name| node.faulty.open(name));
    let (hanging, poisoned) = (hanging.await.unwrap(), poisoned.await.unwrap());
    let impatient = hanging.with_timeout(Duration::from_millis(100));
    assert!(impatient.propose("hang").await.is_err());
    assert!(poisoned.propose("panic").await.is_err());

    let other = node.journals.open("other").await.unwrap();
    for written in 1..=20 {
        assert_eq!(append(&other, &written.to_string(), "x").await, written);
    }
    let mut status = node.running.watch();
    let names_it = status.wait_for(|s| s.health.contains("a poison command"));
    let health = within_limit(names_it).await.unwrap().health.clone();
    assert_contains(health, &["unavailable", "faulty/poisoned"]);

    site.release.add_permits(1);
    hanging.propose("goes on").await.unwrap();
    node.faulty.delete("poisoned").await.unwrap();
    node.until_health(Level::Healthy).await;
    stop(nodes).await;
}

#[simulated]
async fn hanging_stores_share_the_apply_lag_of_their_node_and_leave_room_for_others() {
    const COMMAND: usize = 64 << 10;
    const COMMANDS: usize = 16;
    let (dir, release) = (TempDir::new().unwrap(), Arc::new(Semaphore::new(0)));
    let (max_entry_size, max_apply_lag) = (2 * COMMAND as u64, (COMMANDS * COMMAND) as u64);
    let config = Config { max_entry_size, max_apply_lag, ..on_disk(&dir) };
    let mut node = Groups::new(ANY_PORT, logger(), config).unwrap();
    let kind = node.stores("kind", nodes::copies(Faulty(release.clone())));
    let program = async {
        let mut taken = 0;
        for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
            let group = kind.open(name).await?;
            group.propose("has a leader").await?;
            let impatient = group.with_timeout(Duration::from_millis(50));
            while !impatient.propose("hang").await.is_err_and(|e| e.outcome_unknown()) {}
            loop {
                match impatient.propose(vec![0; COMMAND]).await.unwrap_err() {
                    Error::Overloaded { .. } => break,
                    error => taken += usize::from(error.outcome_unknown()),
                }
            }
        }
        let other = kind.open("other").await?;
        let client = |_| {
            let other = other.clone();
            tokio::spawn(async move {
                for _ in 0..100 {
                    other.propose("small").await.unwrap();
                }
            })
        };
        join_all((0..8).map(client)).await.into_iter().for_each(Result::unwrap);
        release.add_permits(1);
        Ok(taken)
    };
    let taken = within_limit(node.start_with(1, [""; 0], program)).await.unwrap();
    assert!((COMMANDS / 2..2 * COMMANDS).contains(&taken), "{taken}");
}

#[simulated]
async fn a_deleted_group_refuses_calls_and_its_name_begins_anew() {
    let (site, mut nodes) = Site::start(3, 3).await;
    let old = nodes[0].journals.open("shop").await.unwrap();
    append(&old, "k", "x").await;
    assert_eq!(length(&nodes[2], "shop").await, 1);
    nodes.pop().unwrap().running.stop().await;

    nodes[0].journals.delete("shop").await.unwrap();
    assert_contains(assert_err!(old.propose("y").await, Error::NoSuchGroup { .. }), &["shop"]);
    assert_err!(nodes[0].journals.delete("shop").await, Error::NoSuchGroup { .. });
    assert!(nodes[0].journals.get("shop").await.unwrap().is_none());
    let new = nodes[0].journals.open("shop").await.unwrap();
    assert_ne!(new.id(), old.id());
    assert_eq!(number(&new.query("").await.unwrap()), 0);

    nodes.push(site.restart(3));
    for node in &mut nodes {
        let deleted = within_limit(node.deleted.wait_for(|dirs| !dirs.is_empty())).await;
        assert!(deleted.unwrap()[0].starts_with(site.dir(node.running.id)));
    }
    assert_err!(old.query("").await, Error::NoSuchGroup { .. });
    stop(nodes).await;
}

#[simulated]
async fn a_damaged_record_of_a_quiet_group_does_not_keep_the_log_from_shrinking() {
    const MARKER: &[u8] = b"the only command of the quiet group";
    let (site, mut nodes) = Site::start(1, 1).await;
    append(&nodes[0].journals.open("quiet").await.unwrap(), "k", MARKER).await;
    let damaged = fs::read_dir(site.dir(1)).unwrap().find_map(|file| {
        let path = file.unwrap().path();
        let at = fs::read(&path).ok()?.windows(MARKER.len()).position(|bytes| bytes == MARKER)?;
        Some((path, at as u64))
    });
    let (segment, at) = damaged.unwrap();
    let mut file = fs::OpenOptions::new().write(true).open(&segment).unwrap();
    std::io::Seek::seek(&mut file, std::io::SeekFrom::Start(at)).unwrap();
    std::io::Write::write_all(&mut file, b"THE").unwrap();

    let busy = nodes[0].faulty.open("busy").await.unwrap();
    let flood = async {
        while segment.exists() {
            busy.propose(vec![0; SEGMENT as usize / 16]).await.unwrap();
            assert!(nodes[0].stats.log_bytes() < 1_000 * SEGMENT, "the log only grows");
        }
    };
    within_limit(flood).await;
    nodes.pop().unwrap().running.stop().await;
    let node = site.restart(1);
    assert_eq!(node.journals.open("quiet").await.unwrap().query("0").await.unwrap(), MARKER);
    stop([node]).await;
}

#[simulated]
async fn mistakes_get_an_error_that_says_what_to_do() {
    let (_site, nodes) = Site::start(1, 1).await;
    let Node { journals, running, .. } = &nodes[0];
    for name in ["", "#0", "two\nlines", &"n".repeat(257)] {
        assert_err!(journals.open(name).await, Error::Invalid(_));
    }
    let group = journals.open("../ünï cödé/..").await.unwrap();
    assert_fails(group.propose("invalid").await, "invalid as asked");
    assert_fails(group.mailbox().unwrap().remove(2).await, "chosen by the catalogue");
    assert_fails(running.propose(vec![0x18, 0x01]).await, "open a group");
    assert_fails(running.leave().await, "too few nodes");

    let shard = journals.shards(4).of("key").await.unwrap();
    assert_eq!(journals.shards(4).of("key").await.unwrap().id(), shard.id());
    assert_fails(journals.shards(5).of("key").await, "pass 4 to Kind::shards");
    assert_fails(journals.shards(0).of("key").await, "at least one shard");
    assert_fails(journals.shards(4).shard(4).await, "no shard 4");
    assert_fails(journals.delete(shard.name()).await, "cannot be deleted");
    assert_fails(Groups::new(ANY_PORT, logger(), volatile()), "durability");
    stop(nodes).await;
}

#[simulated]
async fn a_node_refuses_more_replicas_than_its_limit_and_a_kind_that_is_registered_twice() {
    let dir = TempDir::new().unwrap();
    let new = || Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap().max_replicas(2);
    let mut node = new();
    let kind = node.stores("kind", nodes::copies(Journal::default()));
    let program = async {
        for name in ["a", "b"] {
            kind.open(name).await?;
        }
        assert_fails(kind.open("c").await, "raise Groups::max_replicas");
        kind.delete("a").await?;
        kind.open("c").await.map(drop)
    };
    node.start_with(1, [""; 0], program).await.unwrap();

    let mut node = new();
    let _twice = [(); 2].map(|()| node.stores("kind", nodes::copies(Journal::default())));
    assert_fails(node.start(1, [""; 0]).await, "registered twice");
}

#[simulated]
async fn a_raft_and_groups_share_neither_a_directory_nor_a_cluster() {
    let (site, mut nodes) = Site::start(1, 1).await;
    let dir = TempDir::new().unwrap();
    let raft = |config: Config| Raft::new(ANY_PORT, Journal::default(), logger(), config).unwrap();
    let joining = raft(on_disk(dir.path().join("new"))).spawn_join(2, &nodes[0].running.addr);
    assert_contains(joining.error().await, &["Groups"]);
    nodes.pop().unwrap().running.stop().await;
    assert_contains(raft(on_disk(site.dir(1))).spawn_lead(1).error().await, &["Groups"]);

    let single = raft(on_disk(dir.path().join("old"))).spawn_lead(1);
    single.propose("x").await.unwrap();
    single.stop().await;
    let groups = Groups::new(ANY_PORT, logger(), on_disk(dir.path().join("old"))).unwrap();
    assert_fails(within_limit(groups.start(1, [""; 0])).await, "Raft");
}

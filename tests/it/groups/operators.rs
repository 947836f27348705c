//! What an operator does with `raftctl` to a cluster with many groups, and each disaster of the manual.

use std::fs;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join_all;
use raftline::groups::cluster::{GroupStatus, ReplicaState, Selection};
use raftline::transport::Transport;
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::{Error, Level, Mailbox, StatusPage, pb};
use serde_json::Value;

use super::nodes::{Node, Site, stop};
use super::{append, length};
use crate::raftctl::{program, raftctl};
use crate::support::{Calls, assert_contains, assert_err, assert_fails, sized, within_limit};

pub(super) async fn ctl(site: &Site, node: &Node, line: &str, code: i32) -> Value {
    raftctl(site.root(), &node.running.addr, line, code).await
}

/// Waits until the health has this advice for a lost quorum, in place of that for a `Raft`.
async fn assert_advice(mailbox: &Mailbox, advice: &str) {
    let health = mailbox.reports(advice).await.health;
    assert!(!health.contains("offline::recover") && !health.contains("at node-"), "{health}");
}

/// Creates the journals `g0`, `g1` and so on, each with one write.
async fn fill(node: &Node, count: usize) -> Vec<String> {
    let names: Vec<String> = (0..count).map(|n| format!("g{n}")).collect();
    let write =
        async |name: &String| append(&node.journals.open(name).await.unwrap(), "1", "x").await;
    join_all(names.iter().map(write)).await;
    names
}

/// Returns the groups once they are as wanted. Each question takes a round trip to all nodes.
pub(super) async fn until(
    node: &Node,
    wanted: impl Fn(&[GroupStatus]) -> bool,
) -> Vec<GroupStatus> {
    let (mut status, mut last) = (node.running.watch(), Vec::new());
    let asking = async {
        loop {
            last = node.cluster.groups(Selection::All, "", 1000).await;
            if wanted(&last) {
                return;
            }
            // Group 0 publishes its status at least once in an election timeout.
            drop(tokio::time::timeout(Duration::from_secs(1), status.changed()).await);
        }
    };
    let ended = tokio::time::timeout(Duration::from_secs(120), asking).await;
    assert!(ended.is_ok(), "{last:#?}\n{:#?}", node.cluster.plan().await);
    last
}

/// Whether every group is healthy, and has this many voters and no other replica. An empty list
/// does not count, because the catalogue of the node that is asked may be behind.
pub(super) fn have(count: usize) -> impl Fn(&[GroupStatus]) -> bool {
    move |groups| {
        let votes = |g: &GroupStatus| g.replicas.iter().all(|r| r.state == ReplicaState::Voter);
        let is_well = |g: &GroupStatus| g.level == Level::Healthy && g.leader.is_some();
        let is_as_wanted = |g: &GroupStatus| is_well(g) && votes(g) && g.replicas.len() == count;
        !groups.is_empty() && groups.iter().all(is_as_wanted)
    }
}

pub(super) fn has_applied_all(group: &GroupStatus) -> bool {
    let last = group.replicas.iter().map(|replica| replica.last_index).max();
    group.replicas.iter().all(|replica| Some(replica.applied) == last)
}

fn holders(group: &GroupStatus) -> Vec<u64> {
    group.replicas.iter().map(|replica| replica.node).collect()
}

fn held_by(groups: &[GroupStatus], node: u64) -> usize {
    groups.iter().filter(|group| holders(group).contains(&node)).count()
}

#[real(processes, multi_thread)]
async fn a_new_node_gets_its_share_and_a_removed_one_leaves_no_data() {
    let (site, mut nodes) = Site::start(3, 3).await;
    let (count, share) = sized((4, 3), (8, 6));
    let names = fill(&nodes[0], count).await;
    assert_contains(&ctl(&site, &nodes[0], "drain 3", 1).await["error"], &["too few nodes"]);
    nodes.push(site.join(4));
    until(&nodes[0], |all| have(3)(all) && (1..=4).all(|node| held_by(all, node) == share)).await;

    ctl(&site, &nodes[0], "drain 2", 0).await;
    within_limit(nodes[1].deleted.clone().wait_for(|deleted| deleted.len() == count))
        .await
        .unwrap();
    assert_eq!(length(&nodes[1], &names[0]).await, 1, "a drained node still serves calls");
    assert_fails(nodes[0].running.change_membership(&[1, 2, 3], &[]).await, "not drained");
    ctl(&site, &nodes[0], "undrain 2", 0).await;
    until(&nodes[0], |all| have(3)(all) && held_by(all, 2) == share).await;

    ctl(&site, &nodes[0], "remove 3 --yes --force", 1).await;
    ctl(&site, &nodes[0], "remove 3 --yes", 0).await;
    assert_err!(within_limit(nodes.remove(2).running.task).await.unwrap(), Error::Removed { .. });
    until(&nodes[0], |all| have(3)(all) && held_by(all, 3) == 0).await;
    assert_eq!(join_all(names.iter().map(|name| length(&nodes[2], name))).await, vec![1; count]);
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn groups_are_moved_and_resized_by_hand_and_listed() {
    let (site, nodes) = Site::start(3, 1).await;
    let node = &nodes[0];
    fill(node, 3).await;
    let from = holders(&until(node, have(1)).await[0])[0];
    let line = format!("move {from} {} --group journal/g0", from % 3 + 1);
    for _ in 0..2 {
        ctl(&site, node, &line, 0).await;
    }
    let shown = ctl(&site, node, "members --group journal/g0", 0).await;
    assert_eq!(
        (&shown["replicas"][0]["node"], &shown["is_pinned"]),
        (&(from % 3 + 1).into(), &true.into())
    );

    for count in [3, 2] {
        ctl(&site, node, &format!("replicas journal {count}"), 0).await;
        until(node, have(count)).await;
    }
    for (line, code) in
        [("replicas journal 10", 1), ("replicas other 3", 1), ("status --group g0", 1)]
    {
        ctl(&site, node, line, code).await;
    }
    for line in
        ["move 1 2", "plan --group journal/g0", "demote 1 --group journal/g0", "retry --skip 5"]
    {
        ctl(&site, node, line, 2).await;
    }
    let other = holders(&node.cluster.group("journal/g1").await.unwrap())[1];
    ctl(&site, node, &format!("transfer {other} --group journal/g1"), 0).await;
    until(node, |all| all[1].leader == Some(other)).await;
    let compared = ctl(&site, node, "compare --group journal/g1", 4).await;
    assert_eq!(compared["left_out"][1]["reason"], "no-digest");

    let page = ctl(&site, node, "groups --after journal/g0 --limit 1", 0).await;
    assert_eq!((&page["groups"][0]["name"], &page["further"]), (&"journal/g1".into(), &1.into()));
    let page = StatusPage::new(node.running.mailbox.clone()).respond("json").await.1;
    assert_eq!(serde_json::from_str::<Value>(&page).unwrap()["groups"]["groups"], 3);
    ctl(&site, node, "delete --group journal/g2", 3).await;
    ctl(&site, node, "delete --group journal/g2 --yes", 0).await;
    assert_eq!(node.journals.list().await.unwrap(), ["g0", "g1"]);
    stop(nodes).await;
}

/// Runs `compare` with these flags until it has a verdict: a busy machine may leave a member out.
async fn verdict(site: &Site, node: &Node, flags: &str, code: i32) -> Value {
    within_limit(async {
        loop {
            let mut compare = program(site.root(), &node.running.addr, &format!("compare{flags}"));
            let output = compare.output().await.unwrap();
            if output.status.code() != Some(4) {
                assert_eq!(output.status.code(), Some(code), "{output:?}");
                break serde_json::from_slice::<Value>(&output.stdout).unwrap();
            }
        }
    })
    .await
}

/// What a command for all groups reports about this one.
fn problem<'a>(summary: &'a Value, group: &str) -> &'a Value {
    let mut problems = summary["problems"].as_array().unwrap().iter();
    problems.find(|problem| problem["group"] == group).unwrap_or_else(|| panic!("{summary}"))
}

#[real(processes, multi_thread)]
async fn a_group_that_differs_is_found_among_all_and_repaired_by_its_name() {
    let (site, nodes) = Site::start(4, 3).await;
    for name in ["a", "b"] {
        nodes[0].counters.open(name).await.unwrap().propose_once("1", "x").await.unwrap();
    }
    let all = until(&nodes[0], |all| have(3)(all) && all.iter().all(has_applied_all)).await;
    let holders = holders(&all[1]);
    let outsider = nodes.iter().find(|node| !holders.contains(&node.running.id)).unwrap();
    let equal = verdict(&site, outsider, "", 0).await;
    assert!(equal["covered"] == 3 && equal["succeeded"] == 3 && equal["index"].is_u64(), "{equal}");

    let (odd, source) = (holders[0], holders[1]);
    let count = nodes[odd as usize - 1].counts.of("b").0;
    count.store(77, Relaxed);
    let found = verdict(&site, outsider, "", 3).await;
    let resync = format!("resync {odd} --group counter/b");
    assert!(found["result"] == "differ" && problem(&found, "counter/b")["result"] == "differ");
    assert_contains(&found["text"], &[&format!("`raftctl {resync}`")]);
    verdict(&site, outsider, " --group catalogue", 0).await;

    let refused = ctl(&site, outsider, &format!("resync {odd} --yes"), 2).await;
    assert_contains(refused, &["--group KIND/NAME", "--group catalogue"]);
    assert_contains(ctl(&site, outsider, &resync, 3).await, &["in counter/b of cluster"]);
    ctl(&site, outsider, &format!("resync {odd} --group catalogue --yes"), 0).await;
    assert_eq!(count.load(Relaxed), 77);
    let done = ctl(&site, outsider, &format!("{resync} --from {source} --yes"), 0).await;
    assert_eq!((done["source"].as_u64(), count.load(Relaxed)), (Some(source), 1));
    verdict(&site, outsider, "", 0).await;
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn a_command_about_the_state_covers_every_group_or_names_those_that_it_missed() {
    let (site, mut nodes) = Site::start(3, 1).await;
    let names = fill(&nodes[0], 3).await;
    let all = until(&nodes[0], |all| have(1)(all) && all.iter().all(has_applied_all)).await;
    assert_eq!(ctl(&site, &nodes[0], "snapshot", 0).await["succeeded"], 4);
    for (name, status) in names.iter().zip(&all) {
        let replica = &status.replicas[0];
        let group = nodes[replica.node as usize - 1].journals.open(name).await.unwrap();
        assert!(group.mailbox().unwrap().status().await.unwrap().snapshot >= replica.applied);
    }
    assert_eq!(ctl(&site, &nodes[0], "reset-time", 0).await["succeeded"], 4);
    for line in ["reset-time --group journal/g0", "snapshot --group catalogue"] {
        assert_eq!(ctl(&site, &nodes[0], line, 0).await["covered"], Value::Null);
    }
    // What release 0.3.0 sends would compare the catalogue alone.
    let request = pb::Request { order: "within 5 compare".into(), ..pb::Request::default() };
    let transport = GrpcTransport::mounted(GrpcOptions::default());
    let answer = transport.call(&nodes[0].running.addr, request, Duration::from_secs(60)).await;
    assert_contains(format!("{answer:?}"), &["Refused", "only the catalogue"]);
    // A journal has no digest.
    let compared = ctl(&site, &nodes[0], "compare", 4).await;
    assert_eq!(problem(&compared, "journal/g2")["result"], "incomplete");

    nodes.remove(holders(&all[0])[0] as usize - 1).running.crash().await;
    until(&nodes[0], |all| all[0].level == Level::Unavailable).await;
    for line in ["snapshot", "reset-time"] {
        let missed = ctl(&site, &nodes[0], line, 1).await;
        assert!(missed["done"] == false && problem(&missed, "journal/g0")["error"].is_string());
    }
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn a_poisoned_group_is_repaired_without_a_restart() {
    let (site, nodes) = Site::start(3, 3).await;
    let group = nodes[0].faulty.open("poisoned").await.unwrap();
    group.propose("before").await.unwrap();
    let poison = tokio::spawn({
        let group = group.clone();
        async move { group.propose("panic").await }
    });
    let has_failed = |all: &[GroupStatus]| {
        all[0].replicas.iter().filter(|replica| replica.state == ReplicaState::Failed).count() >= 2
    };
    until(&nodes[0], has_failed).await;
    poison.abort();
    ctl(&site, &nodes[0], "groups --unhealthy", 3).await;

    // A retry may only narrow the failure down, and the last replica may reach the command later.
    let (mut skip, has_ended) =
        (String::new(), |all: &[GroupStatus]| all[0].cause.contains("stopped"));
    let is_repaired = |all: &[GroupStatus]| have(3)(all) && has_applied_all(&all[0]);
    loop {
        let all = until(&nodes[0], |all| is_repaired(all) || has_ended(all)).await;
        if is_repaired(&all) {
            break;
        }
        if let Some((_, index)) = all[0].cause.split_once("--skip ") {
            skip = format!(" --skip {}", index.trim_end_matches('`'));
        }
        ctl(&site, &nodes[0], &format!("retry --group faulty/poisoned{skip}"), 0).await;
    }
    group.propose("after").await.unwrap();
    stop(nodes).await;

    let nodes: Vec<Node> = (1..=3).map(|id| site.restart(id)).collect();
    nodes[2].faulty.open("poisoned").await.unwrap().query("").await.unwrap();
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn a_group_that_has_lost_its_majority_is_recovered_from_the_survivor() {
    let (site, mut nodes) = Site::start(5, 3).await;
    let names = fill(&nodes[0], sized(3, 5)).await;
    // Pinned, so that the planner begins no move before the nodes are lost.
    let pin = async || {
        let preferred = until(&nodes[0], have(3)).await[0].preferred;
        nodes[0].cluster.prefer_leader("journal/g0", preferred).await
    };
    within_limit(async { while pin().await.is_err() {} }).await;
    let before = until(&nodes[0], |all| have(3)(all) && all.iter().all(has_applied_all)).await;
    let lost = holders(&before[0])[1..].to_vec();
    for id in lost.iter().rev() {
        nodes.remove(*id as usize - 1).running.crash().await;
    }
    until(&nodes[0], |all| all[0].level == Level::Unavailable && all[0].leader.is_none()).await;
    nodes[0].running.read_index().await.unwrap();
    assert_fails(nodes[0].cluster.recover("journal/g0").await, "--force");
    let is_survivor = |node: &&Node| node.running.watch().borrow().id == holders(&before[0])[0];
    let survivor = nodes.iter().find(is_survivor).unwrap();
    let group = survivor.journals.open("g0").await.unwrap();
    assert_advice(&group.mailbox().unwrap(), "raftctl recover-groups").await;

    for id in lost {
        ctl(&site, &nodes[0], &format!("remove {id} --force"), 3).await;
        ctl(&site, &nodes[0], &format!("remove {id} --force --yes"), 0).await;
    }
    let is_loaded = |g: &GroupStatus| !g.cause.contains("starting");
    until(&nodes[0], |all| all.iter().all(is_loaded)).await;
    let plan = ctl(&site, &nodes[0], "recover-groups --group journal/g0", 3).await;
    assert_eq!(plan["groups"][0]["survivor"], holders(&before[0])[0], "{plan}");
    for name in &names {
        ctl(&site, &nodes[0], &format!("recover-groups --group journal/{name} --yes"), 0).await;
    }
    until(&nodes[0], have(3)).await;
    assert_eq!(ctl(&site, &nodes[0], "recover-groups --yes", 0).await["groups"][0], Value::Null);
    for name in &names {
        let group = nodes[1].journals.open(name).await.unwrap();
        assert_eq!([append(&group, "1", "x").await, append(&group, "2", "x").await], [1, 2]);
    }
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn all_groups_are_backed_up_and_restored_also_after_most_nodes_are_lost() {
    let (old, mut nodes) = Site::start(3, 3).await;
    let mut names = fill(&nodes[0], 4).await;
    names.push("a name/with ünï cödé".to_owned());
    append(&nodes[0].journals.open(&names[4]).await.unwrap(), "1", vec![7; 600_000]).await;
    append(&nodes[0].journals.shards(4).of("key").await.unwrap(), "1", "x").await;
    until(&nodes[0], have(3)).await;
    assert_eq!(ctl(&old, &nodes[1], "backup whole", 0).await["groups"], 6);
    ctl(&old, &nodes[1], "backup whole", 2).await;
    assert_eq!(ctl(&old, &nodes[1], "verify whole", 0).await["groups"], 6);
    ctl(&old, &nodes[1], "backup cut", 0).await;
    let mut files = fs::read_dir(old.root().join("cut")).unwrap().map(|f| f.unwrap().path());
    fs::write(files.find(|file| !file.ends_with("groups.jsonl")).unwrap(), "").unwrap();
    assert_eq!(ctl(&old, &nodes[1], "verify cut", 3).await["groups"], 5);
    ctl(&old, &nodes[1], "backup one --group journal/g0", 0).await;
    assert_contains(ctl(&old, &nodes[1], "restore one --group journal/g1", 1).await, &["exists"]);
    ctl(&old, &nodes[1], "restore one --group journal/copy", 0).await;
    assert_eq!(length(&nodes[2], "copy").await, 1);

    until(&nodes[0], |all| all.iter().all(has_applied_all)).await;
    for node in nodes.split_off(1) {
        node.running.crash().await;
    }
    until(&nodes[0], |all| all.iter().all(|group| group.leader.is_none())).await;
    assert_contains(ctl(&old, &nodes[0], "backup rest --timeout 1", 1).await, &["--survivors"]);
    assert_advice(&nodes[0].running, "DIR --survivors").await;
    let advice = ctl(&old, &nodes[0], "status", 3).await.to_string();
    assert!(advice.contains("DIR --survivors") && !advice.contains("raftctl recover,"), "{advice}");
    let salvaged = ctl(&old, &nodes[0], "backup rest --survivors --whole-logs", 0).await;
    assert_eq!((&salvaged["groups"], &salvaged["unconfirmed"]), (&7.into(), &7.into()));
    nodes.remove(0).running.crash().await;

    for dir in ["whole", "rest"] {
        let (_new, nodes) = Site::start(3, 3).await;
        let line = format!("restore {dir}");
        for _ in 0..2 {
            ctl(&old, &nodes[0], &line, 0).await;
        }
        assert_eq!(join_all(names.iter().map(|name| length(&nodes[1], name))).await, [1; 5]);
        assert_eq!(
            append(&nodes[2].journals.shards(4).of("key").await.unwrap(), "2", "x").await,
            2
        );
        assert_fails(nodes[2].journals.shards(5).of("key").await, "another number of shards");
        let index = old.root().join(dir).join("groups.jsonl");
        let whole = fs::read_to_string(&index).unwrap();
        let cut = whole.trim_end().rsplit_once('\n').unwrap().0.to_owned();
        for damaged in [cut, String::new(), whole.replace(r#""file":""#, r#""file":"../"#)] {
            fs::write(&index, damaged).unwrap();
            assert_contains(ctl(&old, &nodes[0], &line, 1).await, &["is damaged"]);
        }
        stop(nodes).await;
    }
}

#[real(processes, multi_thread)]
async fn a_backup_without_a_quorum_names_the_entries_that_it_lacks_and_can_include_them() {
    let (site, mut nodes) = Site::start(2, 2).await;
    let group = nodes[0].journals.open("g").await.unwrap();
    append(&group, "1", "x").await;
    // The leader must still lead when it gets the command, which a busy machine may prevent.
    let survivor = loop {
        let is_calm = |g: &GroupStatus| g.leader == Some(g.preferred) && has_applied_all(g);
        let leader = until(&nodes[0], |all| have(2)(all) && is_calm(&all[0])).await[0].preferred;
        let (survivor, lost) = (nodes.remove(leader as usize - 1), nodes.remove(0));
        let group =
            survivor.journals.open("g").await.unwrap().with_timeout(Duration::from_millis(500));
        lost.running.crash().await;
        let is_appended = group.propose_once("2", "x").await.unwrap_err().outcome_unknown();
        let left = until(&survivor, |all| all[0].leader.is_none()).await;
        if is_appended
            && left[0].replicas.iter().any(|replica| replica.last_index > replica.applied)
        {
            break survivor;
        }
        nodes = vec![survivor, site.restart(3 - leader)];
        nodes.sort_by_key(|node| node.running.id);
    };
    let short = ctl(&site, &survivor, "backup short --survivors", 3).await;
    assert_eq!(short["unapplied"][0], "journal/g");
    ctl(&site, &survivor, "backup whole --survivors --whole-logs", 0).await;
    survivor.running.crash().await;
    for (dir, writes) in [("short", 1), ("whole", 2)] {
        let (_new, nodes) = Site::start(1, 1).await;
        let restored = ctl(&site, &nodes[0], &format!("restore {dir}"), 0).await;
        assert_eq!(restored["unapplied"][0] == "journal/g", dir == "short");
        assert_eq!(length(&nodes[0], "g").await, writes);
        stop(nodes).await;
    }
}

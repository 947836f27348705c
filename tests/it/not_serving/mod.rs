//! Brings nodes into the states of docs/not-serving.md, and compares every call with its row in that
//! page (R92). Each state ends by the command that its error prints.

mod differences;
mod groups;
mod hosts;
mod sorts;
mod table;
mod waits;

use std::fmt::Display;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use raftline::archive::Archive;
use raftline::{Cause, Checks, Config, Consistency, Error, Groups};

use crate::raftctl::{config_of, raftctl};
use crate::support::{ANY_PORT, Calls as _, Running, assert_contains, logger, within_limit};
use sorts::{Launch, Node, PATIENCE, SORTS, Sort, Total, cell};
use table::{
    FORK, FORMER_HISTORY, HELD, ISOLATED, assert_cells, assert_serves, assert_state, await_refusal,
    refusal,
};

/// The addresses of these nodes, as raftctl takes them.
fn addresses(nodes: &[&Running]) -> String {
    let addrs: Vec<_> = nodes.iter().map(|node| node.addr.as_str()).collect();
    addrs.join(",")
}

/// Runs the command with this word that an error or a report prints, with the addresses of all nodes.
async fn follow(
    root: &Path,
    advice: &dyn Display,
    word: &str,
    nodes: &[&Running],
) -> serde_json::Value {
    let text = advice.to_string();
    let mut commands = text.split('`').filter_map(|part| part.strip_prefix("raftctl "));
    let command = commands.find(|command| command.contains(word));
    let command = command.unwrap_or_else(|| panic!("no command with {word}: {text}"));
    let line = format!("{} --yes", command.trim_end_matches(" --yes"));
    raftctl(root, &addresses(nodes), &line, 0).await
}

fn launch(root: &Path, id: u64, peers: &[&Node]) -> Launch {
    Launch {
        id,
        listen: ANY_PORT.to_owned(),
        peers: peers.iter().map(|peer| peer.running.addr.clone()).collect(),
        config: Config { program_version: 1, ..config_of(id, root, true) },
        database: root.join(format!("{id}/database")),
        doubles: false,
        archive: None,
        checks: Checks::default(),
        stall: None,
    }
}

/// Three voters, of which the first leads.
async fn trio(root: &Path, start: Sort) -> [Node; 3] {
    let first = start(launch(root, 1, &[]));
    first.add(0).await;
    let second = start(launch(root, 2, &[&first]));
    let third = start(launch(root, 3, &[&first]));
    third.running.voters(3).await;
    [first, second, third]
}

/// Lets a node add 5, and stops it. Returns the next start of its program, which replays that command.
async fn stop_before_replay(root: &Path, start: Sort, node: Node, peers: &[&Node]) -> Launch {
    let id = node.running.id;
    let listen = node.running.stop().await;

    // A database replays only the commits that it has lost, so it gets an earlier copy back.
    let again = Launch { listen, ..launch(root, id, peers) };
    let earlier = root.join("earlier");
    if again.database.exists() {
        copy_directory(&again.database, &earlier);
    }

    let node = start(again);
    node.add(5).await;
    node.running.read_index().await.unwrap();
    let listen = node.running.stop().await;
    Launch { listen, database: earlier, ..launch(root, id, peers) }
}

/// The same start with the next version of the program.
fn upgraded(mut launch: Launch) -> Launch {
    launch.config.program_version += 1;
    launch
}

async fn for_each(sorts: &[(&'static str, Sort)], test: impl AsyncFn(&'static str, Sort, &Path)) {
    let run = async |(sort, start)| test(sort, start, tempfile::tempdir().unwrap().path()).await;
    join_all(sorts.iter().copied().map(run)).await;
}

async fn for_each_sort(test: impl AsyncFn(&'static str, Sort, &Path)) {
    for_each(&SORTS, test).await;
}

async fn for_each_database(test: impl AsyncFn(&'static str, Sort, &Path)) {
    for_each(&SORTS[1..], test).await;
}

#[real(processes, multi_thread)]
async fn r92_a_held_node_follows_its_row_and_accepts_through_any_address() {
    for_each_sort(async |sort, start, root| {
        let [first, second, third] = trio(root, start).await;
        let next = stop_before_replay(root, start, third, &[&first]).await;
        let third = start(Launch { doubles: true, ..upgraded(next) });
        let error = refusal(assert_state(sort, &[HELD], &third.handles).await, "read");
        assert_serves(sort, &second.handles).await;

        let all = [&first.running, &second.running, &third.running];
        let said = follow(root, &error, "accept-replay", &all).await;
        assert_eq!(said["accepted"], serde_json::json!([3]), "{sort}");
        third.running.until(|status| !status.health.contains("[held")).await;
    })
    .await;
}

#[real(processes, multi_thread)]
async fn r92_a_held_leader_refuses_writes_and_serves_once_its_replay_is_accepted() {
    for_each_sort(async |sort, start, root| {
        let node = start(launch(root, 1, &[]));
        node.add(0).await;
        let next = stop_before_replay(root, start, node, &[]).await;
        let node = start(Launch { doubles: true, ..upgraded(next) });
        let error = refusal(assert_state(sort, &[HELD], &node.handles).await, "write");

        follow(root, &error, "accept-replay", &[&node.running]).await;
        assert_serves(sort, &node.handles).await;
        assert_eq!(node.add(0).await, 10, "{sort}");
    })
    .await;
}

#[real(processes, multi_thread)]
async fn r92_an_isolated_replica_follows_its_row_until_its_resync() {
    for_each_sort(async |sort, start, root| {
        let [first, second, third] = trio(root, start).await;
        third.add(0).await;
        (third.spoil)();
        first.add(5).await;
        first.running.compare().await.unwrap();
        let error = refusal(assert_state(sort, &[ISOLATED], &third.handles).await, "read");
        assert_serves(sort, &second.handles).await;

        follow(root, &error, "resync", &[&first.running, &second.running, &third.running]).await;
        assert_serves(sort, &third.handles).await;
        assert_eq!(third.add(0).await, 5, "{sort}");
    })
    .await;
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() { copy_directory(&from, &to) } else { _ = fs::copy(from, to).unwrap() }
    }
}

#[real(sockets, multi_thread)]
async fn r92_a_fork_follows_its_row_until_it_restarts_without_its_directory() {
    for_each_sort(async |sort, start, root| {
        let mut addrs = Vec::new();
        for node in trio(root, start).await {
            addrs.push(node.running.stop().await);
        }
        let again = |id: u64, disk: &str| {
            let (listen, peers) = (addrs[id as usize - 1].clone(), addrs.clone());
            start(Launch { listen, peers, ..launch(&root.join(disk), id, &[]) })
        };

        // The third node has lost its disk, starts first, and does not wait for its peers.
        let mut hasty = launch(&root.join("second disk"), 3, &[]);
        hasty.config = Config { peers: addrs.clone(), bootstrap_expect: Some(1), ..hasty.config };
        let fork = start(Launch { listen: addrs[2].clone(), ..hasty });
        fork.add(5).await;
        assert_serves(sort, &fork.handles).await;
        let others = [1, 2].map(|id| again(id, ""));
        let error = refusal(assert_state(sort, &[FORK], &fork.handles).await, "read");
        assert_serves(sort, &others[1].handles).await;

        assert_contains(&error, &["restart this node", "move its data directory"]);
        fork.running.stop().await;
        let third = again(3, "third disk");
        assert_eq!(third.add(0).await, 0, "{sort}");
        assert_serves(sort, &third.handles).await;
    })
    .await;
}

#[real(processes, multi_thread)]
async fn r92_a_new_cluster_beside_a_former_history_follows_its_row_until_the_restore() {
    for_each_sort(async |sort, start, root| {
        let on = |disk: &str| {
            let archive =
                Archive::new(root.join("archive").to_str().unwrap(), Duration::from_secs(3600));
            start(Launch { archive: Some(archive.unwrap()), ..launch(&root.join(disk), 1, &[]) })
        };
        let lost = on("lost");
        lost.add(5).await;
        lost.running.history().flush().await.unwrap();
        lost.running.stop().await;

        let node = on("new");
        let error = refusal(assert_state(sort, &[FORMER_HISTORY], &node.handles).await, "read");
        follow(root, &error, "--foreign", &[&node.running]).await;
        assert_serves(sort, &node.handles).await;
        assert_eq!(node.add(0).await, 5, "{sort}");
    })
    .await;
}

#[real(processes, multi_thread)]
async fn r92_a_held_group_follows_its_row() {
    let dir = tempfile::tempdir().unwrap();
    let config = |program_version| Config { program_version, ..config_of(1, dir.path(), true) };
    let mut node = Groups::new(ANY_PORT, logger(), config(1)).unwrap();
    let kind = node.typed("total", |_| Total::<1>::default());
    let addr = node.listen_addr().unwrap().to_owned();
    node.start_with(1, [""; 0], async { kind.open("a").await?.propose(5).await }).await.unwrap();

    let mut node = Groups::new(addr.as_str(), logger(), config(2)).unwrap();
    let kind = node.typed("total", |_| Total::<2>::default());
    let program = async {
        let group = kind.open("a").await?;
        group.query(()).await.unwrap_err();
        await_refusal(&group.mailbox()?, HELD).await;
        let brief = group.with_timeout(PATIENCE);
        let stale = brief.query_with((), Consistency::Stale);
        // A write is tried until its deadline, which may come while an attempt is on its way.
        let write = async {
            loop {
                match brief.propose(0).await {
                    Err(Error::Unknown { .. }) => {}
                    decided => return decided,
                }
            }
        };
        let (write, read, stale) = tokio::join!(within_limit(write), brief.query(()), stale);
        let cells = vec![
            cell("Group", "write", write),
            cell("Group", "read", read),
            cell("Group", "stale", stale),
            cell("Group", "`peek`", brief.local().and_then(|local| local.peek(|_| ()))),
        ];
        assert_cells(HELD, &cells);
        let error = refusal(cells, "read");
        assert_contains(&error, &["`raftctl accept-replay --yes`"]);
        raftctl(dir.path(), &addr, "accept-replay --yes", 0).await;
        group.query(()).await
    };
    assert_eq!(node.start_with(1, [""; 0], program).await.unwrap(), 10);
}

#[real(sockets, multi_thread)]
async fn r92_a_sole_node_that_refuses_raftctl_ends_with_the_error_of_its_program() {
    async fn run<const FACTOR: u32>(root: &Path) -> raftline::Result<u32> {
        let config = Config { program_version: FACTOR, ..config_of(1, root, false) };
        let (raft, total) =
            raftline::Raft::typed(ANY_PORT, Total::<FACTOR>::default(), logger(), config)?;
        within_limit(raft.start_with(1, [""; 0], total.propose(5))).await
    }
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run::<1>(dir.path()).await.unwrap(), 5);
    let error = run::<2>(dir.path()).await.unwrap_err();
    assert!(matches!(error, Error::NotReady { cause: Some(Cause::Held), .. }), "{error}");
}

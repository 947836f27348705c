//! Brings nodes into the states of docs/not-serving.md, and compares every call with its row in that
//! page (R92). Each state ends by the command that its error prints.

mod sorts;

use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use raftline::archive::Archive;
use raftline::{Cause, Config, Consistency, Error, Groups, Level, Mailbox};

use crate::raftctl::{config_of, raftctl};
use crate::support::{ANY_PORT, Calls as _, assert_contains, logger, until, within_limit};
use sorts::{Cell, Launch, Node, PATIENCE, SORTS, Sort, Total, cell, is_fed};

const PAGE: &str = include_str!("../../../docs/not-serving.md");

/// The cell of the page in this column, in the row that has this text.
fn documented(row: &str, column: &str) -> &'static str {
    let cells = |text: &str| {
        let line = PAGE.lines().find(|line| line.starts_with('|') && line.contains(text));
        line.unwrap().split('|').map(str::trim)
    };
    cells("| state |").zip(cells(row)).find(|(name, _)| *name == column).unwrap().1
}

/// Compares the results of calls with a row, and returns the refusal of a read.
#[track_caller]
fn assert_row(sort: &str, row: &str, cause: Cause, has_peers: bool, cells: Vec<Cell>) -> Error {
    let mut refusal = None;
    for (handle, column, result) in cells {
        let is_served = match documented(row, column) {
            "yes" => true,
            "forwards" => has_peers,
            // A client finds the other members.
            _ => has_peers && handle == "Client",
        };
        let call = format!("{sort}, {handle}, {column}: {result:?}");
        match result {
            Err(error @ Error::NotReady { cause: found, needs_operator: true, .. }) => {
                assert!(!is_served && found == Some(cause), "{call}");
                refusal = refusal.or((column == "read").then_some(error));
            }
            other => assert!(is_served && other.is_ok(), "{call}"),
        }
    }
    refusal.unwrap()
}

/// Waits until only an operator can end the state, and checks all calls of the node.
async fn assert_state(sort: &str, row: &str, cause: Cause, node: &Node) -> Error {
    let mailbox = &node.running.mailbox;
    await_refusal(mailbox, cause).await;
    let status = mailbox.status().await.unwrap();
    let health = status.health();
    assert!(health.problems.iter().any(|problem| problem.cause == cause), "{sort}: {health}");
    if cause != Cause::Isolated {
        assert_eq!(mailbox.health().level, Level::Unavailable, "{sort}: {health}");
    }
    // A cluster that has never served has no changes.
    if cause != Cause::AwaitsRestore {
        assert_eq!(is_fed(mailbox).await, documented(row, "feed") == "yes", "{sort}: the feed");
    }
    assert_row(sort, row, cause, status.members.len() > 1, (node.call_all)().await)
}

async fn await_refusal(mailbox: &Mailbox, wanted: Cause) {
    let is_final = |ready| matches!(ready, Err(Error::NotReady { cause, needs_operator: true, .. }) if cause == Some(wanted));
    until(|| is_final(mailbox.ready())).await;
}

async fn assert_serves(sort: &str, node: &Node) {
    until(|| node.running.ready().is_ok()).await;
    for (handle, column, result) in (node.call_all)().await {
        assert!(result.is_ok(), "{sort}, {handle}, {column}: {result:?}");
    }
    assert!(is_fed(&node.running).await, "{sort}: the feed");
}

/// Runs the command with this word that an error prints, with the addresses of all nodes.
async fn follow(root: &Path, error: &Error, word: &str, nodes: &[&Node]) -> serde_json::Value {
    let text = error.to_string();
    let mut commands = text.split('`').filter_map(|part| part.strip_prefix("raftctl "));
    let command = commands.find(|command| command.contains(word));
    let command = command.unwrap_or_else(|| panic!("no command with {word}: {text}"));
    let at: Vec<_> = nodes.iter().map(|node| node.running.addr.as_str()).collect();
    raftctl(root, &at.join(","), &format!("{} --yes", command.trim_end_matches(" --yes")), 0).await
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

async fn for_each_sort(test: impl AsyncFn(&'static str, Sort, &Path)) {
    let run = async |(sort, start)| test(sort, start, tempfile::tempdir().unwrap().path()).await;
    join_all(SORTS.map(run)).await;
}

#[real(processes, multi_thread)]
async fn r92_a_held_node_follows_its_row_and_accepts_through_any_address() {
    for_each_sort(async |sort, start, root| {
        let [first, second, third] = trio(root, start).await;
        // A database replays only the commits that it has lost, so it gets an earlier copy back.
        let listen = third.running.stop().await;
        if root.join("3/database").exists() {
            copy_directory(&root.join("3/database"), &root.join("earlier"));
        }
        let third = start(Launch { listen, ..launch(root, 3, &[&first]) });
        third.add(5).await;
        third.running.read_index().await.unwrap();
        let listen = third.running.stop().await;

        let mut next = launch(root, 3, &[&first]);
        next.config.program_version = 2;
        let third = start(Launch { listen, doubles: true, database: root.join("earlier"), ..next });
        let error = assert_state(sort, "The node is held", Cause::Held, &third).await;
        assert_serves(sort, &second).await;

        let said = follow(root, &error, "accept-replay", &[&first, &second, &third]).await;
        assert_eq!(said["accepted"], serde_json::json!([3]), "{sort}");
        third.running.until(|status| !status.health.contains("[held")).await;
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
        let error = assert_state(sort, "The replica is isolated", Cause::Isolated, &third).await;
        assert_serves(sort, &second).await;

        follow(root, &error, "resync", &[&first, &second, &third]).await;
        assert_serves(sort, &third).await;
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
        assert_serves(sort, &fork).await;
        let others = [1, 2].map(|id| again(id, ""));
        let error = assert_state(sort, "The node is a fork", Cause::MemberElsewhere, &fork).await;
        assert_serves(sort, &others[1]).await;

        assert_contains(&error, &["restart this node", "move its data directory"]);
        fork.running.stop().await;
        let third = again(3, "third disk");
        assert_eq!(third.add(0).await, 0, "{sort}");
        assert_serves(sort, &third).await;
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
        let error = assert_state(sort, "has a former history", Cause::AwaitsRestore, &node).await;
        follow(root, &error, "--foreign", &[&node]).await;
        assert_serves(sort, &node).await;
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
    let fill = async {
        let group = kind.open("a").await?;
        group.propose(5).await?;
        // A reply can reach its caller before the node has its digest.
        group.query(()).await
    };
    node.start_with(1, [""; 0], fill).await.unwrap();

    // A new address would be announced during the calls, and could leave one of them in doubt.
    let mut node = Groups::new(addr.as_str(), logger(), config(2)).unwrap();
    let kind = node.typed("total", |_| Total::<2>::default());
    let program = async {
        let group = kind.open("a").await?;
        group.query(()).await.unwrap_err();
        await_refusal(&group.mailbox()?, Cause::Held).await;
        let brief = group.with_timeout(PATIENCE);
        let stale = brief.query_with((), Consistency::Stale);
        let (write, read, stale) = tokio::join!(brief.propose(0), brief.query(()), stale);
        let cells = vec![
            cell("Group", "write", write),
            cell("Group", "read", read),
            cell("Group", "read", stale),
            cell("Group", "`peek`", brief.local().and_then(|local| local.peek(|_| ()))),
        ];
        let error = assert_row("typed", "The node is held", Cause::Held, false, cells);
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

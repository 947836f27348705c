//! An empty cluster serves no call beside the history of a former one (R86).

use std::fmt::Display;
use std::time::SystemTime;

use raftline::{Cause, Client, Consistency, Error, Level, ServeOptions};

use super::*;

const SHORT: Duration = Duration::from_millis(500);

/// The arguments of the raftctl command in this text that has this flag.
pub(super) fn advised(text: impl Display, flag: &str) -> String {
    let text = text.to_string();
    let mut commands = text.split('`').filter_map(|part| part.strip_prefix("raftctl "));
    let command = commands.find(|command| command.contains(flag));
    let command = command.unwrap_or_else(|| panic!("no command with {flag}: {text}"));
    format!("{} --yes", command.trim_end_matches(" --yes"))
}

#[track_caller]
fn assert_held<T: std::fmt::Debug>(result: Result<T>) -> Error {
    let error = assert_err!(result, Error::NotReady { .. });
    assert_contains(&error, &["begun empty", "restore --foreign", "restore --abandon"]);
    error
}

/// Leaves the history of a cluster with one word in the archive.
async fn lose_a_cluster(site: &Site) {
    let (node, words) = site.words("lost").await;
    add(&words, "kept").await;
    node.stop().await;
}

#[real(processes, multi_thread)]
async fn r86_an_empty_cluster_refuses_every_call_until_a_command_of_its_error_has_run() {
    for (flag, expected) in [("--foreign", "kept new"), ("--abandon", "new")] {
        let site = Site::new();
        lose_a_cluster(&site).await;
        // A cluster that has itself awaited the restore is not the one to restore.
        site.words("lost again").await.0.stop().await;
        site.words("1").await.0.stop().await;

        let (node, words) = site.words("1").await;
        let status = node.reports("awaits-restore").await;
        assert_eq!(status.health().level, Level::Unavailable);
        assert_eq!(status.health().problems[0].cause, Cause::AwaitsRestore);
        assert_held(node.ready());
        assert_held(node.read_index().await);
        assert_held(words.query_with((), Consistency::Stale).await);
        assert_held(words.peek(|_| ()));
        assert_held(words.propose_once("key", "early".into()).await);
        assert_held(words.propose_many(["early".into()]).await.remove(0));
        let refusal = assert_held(words.propose("early".into()).await);
        assert!(!refusal.to_string().contains("admin_without_tls"), "{refusal}");
        site.ctl(&node, "backup empty.backup", 0).await;

        site.ctl(&node, &advised(refusal, flag), 0).await;
        node.stop().await;
        let (node, words) = site.words("1").await;
        words.propose("new".into()).await.unwrap();
        assert_eq!(words.query(()).await.unwrap(), expected);
        until(|| node.ready().is_ok()).await;
        assert_contains(site.ctl(&node, "restore --abandon --yes", 1).await, &["no restore"]);
    }
}

#[real(sockets, multi_thread)]
async fn r86_without_raftctl_a_client_learns_the_setting_and_a_restart_is_a_way_out() {
    let site = Site::new();
    lose_a_cluster(&site).await;
    let config = Config { admin_without_tls: false, ..site.config("1") };
    let (node, words) = start::<false>(config.clone(), site.archive(DAY)).await;
    node.reports("awaits-restore").await;
    let served = words.serve_clients(ANY_PORT, ServeOptions::default()).unwrap().to_string();
    let client = Client::<Words>::new([served], None).unwrap().with_timeout(SHORT);
    for refusal in
        [client.query(()).await.unwrap_err(), client.propose("x".into()).await.unwrap_err()]
    {
        assert_contains(refusal, &["admin_without_tls", "a destination of its own"]);
    }
    node.stop().await;

    let own = Archive::new(site.path("own").to_str().unwrap(), DAY).unwrap();
    let (_node, words) = start::<false>(config, own).await;
    assert_eq!(words.query(()).await.unwrap(), "");
}

#[real(processes, multi_thread)]
async fn r86_a_program_that_fails_at_its_first_call_lives_until_its_restore_has_ended() {
    let site = Site::new();
    lose_a_cluster(&site).await;
    let config = Config { request_timeout: Duration::from_secs(2), ..steady(site.config("1")) };
    let (raft, words) = Raft::typed(ANY_PORT, Words::default(), logger(), config).unwrap();
    let raft = raft.with_archive(site.archive(DAY), |_| Ok(Machine::new(<Words>::default())));
    let addr = raft.listen_addr().unwrap().to_owned();

    let (failed, refusal) = tokio::sync::oneshot::channel();
    let program = async {
        let read = words.with_timeout(DEADLINE).query(()).await;
        failed.send(read.as_ref().unwrap_err().to_string()).unwrap();
        read
    };
    let operator = async {
        let line = advised(refusal.await.unwrap(), "--foreign");
        raftctl(site.0.path(), &addr, &line, 0).await;
    };
    let (ended, ()) = tokio::join!(raft.start_with(1, [""; 0], program), operator);
    assert_held(ended);
    assert_eq!(site.words("1").await.1.query(()).await.unwrap(), "kept");
}

#[simulated]
async fn r86_one_call_on_a_follower_lets_all_members_serve() {
    let site = Site::new();
    lose_a_cluster(&site).await;
    let mut nodes = vec![site.counter(1, &Counter::default(), None)];
    for id in 2..=3 {
        nodes.push(site.counter(id, &Counter::default(), nodes.first()));
    }
    one_cluster(&nodes, 3).await;
    for node in &nodes {
        node.reports("awaits-restore").await;
        assert_held(node.propose("").await);
    }

    let follower = nodes.iter().find(|node| !node.watch().borrow().is_leader()).unwrap();
    follower.history().abandon().await.unwrap();
    for node in &nodes {
        until(|| node.ready().is_ok()).await;
        assert_eq!(node.count().await, 0);
    }
}

/// Its timer is due at once.
#[derive(Default, Serialize, Deserialize)]
struct Alarm(bool);

impl StateMachine for Alarm {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}

    fn next_wake(&self) -> Option<SystemTime> {
        (!self.0).then_some(SystemTime::UNIX_EPOCH)
    }

    fn wake(&mut self, _: &Context) -> Option<()> {
        self.0 = true;
        None
    }
}

#[simulated(multi_thread)]
async fn r86_neither_a_timer_nor_a_migration_ends_the_wait() {
    let site = Site::new();
    lose_a_cluster(&site).await;
    let (raft, alarm) = Raft::typed(ANY_PORT, Alarm(false), logger(), site.config("1")).unwrap();
    let timed =
        raft.with_archive(site.archive(DAY), |_| Ok(Machine::new(Alarm(false)))).spawn_lead(1);
    let (migrated, seats) = Seats::<1>(0).start(&site, "2").await;
    assert_held(seats.propose(1).await);

    tokio::time::sleep(config().election_timeout() * 10).await;
    assert_held(seats.query(()).await);
    assert_held(alarm.read(|_| ()).await);
    for node in [&timed, &migrated] {
        node.history().abandon().await.unwrap();
    }
    seats.propose(1).await.unwrap();
    until(|| alarm.peek(|alarm| alarm.0).unwrap()).await;
}

#[cfg(unix)]
#[simulated]
async fn r86_only_the_first_start_waits_for_the_destination() {
    let site = Site::new();
    site.mount("/dev/null");
    let node = site.counter(1, &Counter::default(), None);
    node.reports("Not a directory").await;
    node.reports("awaits-restore").await;
    let impatient = node.with_timeout(SHORT);
    for refusal in [impatient.propose("").await, impatient.query(Vec::new()).await] {
        let refusal = assert_err!(refusal, Error::NotReady { .. });
        assert_contains(refusal, &["Not a directory", "restore --abandon"]);
    }

    fs::create_dir(site.path("mount")).unwrap();
    let (count, ()) = tokio::join!(biased; node.count(), async { site.mount("mount") });
    assert_eq!(count, 0);
    let last = node.status().await.unwrap().commit;
    node.until(|status| status.commit > last).await;
    node.stop().await;

    site.mount("/dev/null");
    let node = site.counter(1, &Counter::default(), None);
    node.propose("").await.unwrap();
    until(|| node.ready().is_ok()).await;
}

#[simulated]
async fn r86_an_empty_cluster_of_groups_serves_only_the_groups_that_were_restored_alone() {
    for abandons in [false, true] {
        let site = Site::new();
        let (lost, kind) = site.groups("lost");
        for name in ["a", "b"] {
            kind.open(name).await.unwrap().propose("kept".into()).await.unwrap();
        }
        flush(&lost).await;
        lost.shutdown().await.unwrap();

        let (node, kind) = site.groups("1");
        assert_held(kind.open("a").await);
        node.history().foreign().group("words/a").restore(Point::Latest).await.unwrap();
        node.shutdown().await.unwrap();

        let (node, kind) = site.groups("1");
        assert_eq!(kind.open("a").await.unwrap().query(()).await.unwrap(), "kept");
        assert_held(kind.open("b").await);
        assert_held(kind.get("b").await);
        assert_held(kind.list().await);
        assert_held(kind.create_with("b", Words::default(), &Default::default()).await);
        assert_held(node.ready());

        match abandons {
            true => node.history().abandon().await.unwrap(),
            false => drop(node.history().foreign().restore(Point::Latest).await.unwrap()),
        }
        node.shutdown().await.unwrap();
        let (node, kind) = site.groups("1");
        let words = kind.open("b").await.unwrap().query(()).await.unwrap();
        assert_eq!(words, if abandons { "" } else { "kept" });
        until(|| node.ready().is_ok()).await;
    }
}

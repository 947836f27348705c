//! The archive in a directory: raftctl, lost disks, retention, and changed programs.

mod checked;
mod damage;
mod empty_start;
mod missing;
mod places;
mod rehearsal;
mod replicas;
mod rules;
mod undo;
pub(crate) mod unfinished;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::archive::Point;
use raftline::sqlite::{self, Sqlite, Transaction};
use raftline::typed::Machine;
use raftline::{
    Archive, Config, Context, Groups, Handle, Kind, Mailbox, Queries, Raft, Result, StateMachine,
    Token,
};
use serde::{Deserialize, Serialize};

use crate::raftctl::raftctl;
use crate::raftctl::replicas::Counter;
use crate::support::*;

const DAY: Duration = Duration::from_secs(86_400);

/// A list of words. With `STRICT`, it fails at the word `poison`.
#[derive(Default, Serialize, Deserialize)]
struct Words<const STRICT: bool = false>(Vec<String>);

impl<const STRICT: bool> StateMachine for Words<STRICT> {
    type Command = String;
    type Reply = Token;

    fn apply(&mut self, word: String, context: &Context) -> Token {
        assert!(!STRICT || word != "poison", "as asked");
        self.0.push(word);
        context.token()
    }
}

impl<const STRICT: bool> Queries for Words<STRICT> {
    type Query = ();
    type Answer = String;

    fn query(&self, (): ()) -> String {
        self.0.join(" ")
    }
}

struct Site(tempfile::TempDir);

impl Site {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn archive(&self, keep: Duration) -> Archive {
        let archive = Archive::new(self.path("archive").to_str().unwrap(), keep);
        archive.unwrap().interval(Duration::from_millis(20))
    }

    fn config(&self, disk: &str) -> Config {
        Config { admin_without_tls: true, request_timeout: DEADLINE, ..on_disk(self.path(disk)) }
    }

    async fn words(&self, disk: &str) -> (Running, Handle<Words>) {
        start(self.config(disk), self.archive(DAY)).await
    }

    fn counter(&self, id: u64, store: &Counter, via: Option<&Running>) -> Running {
        let config = steady(self.config(&id.to_string()));
        let raft = Raft::new(ANY_PORT, store.clone(), logger(), config).unwrap();
        raft.with_archive(self.archive(DAY), |_| Ok(Counter::default())).spawn_via(id, via)
    }

    fn groups(&self, disk: &str) -> (Mailbox, Kind<Words>) {
        let node = Groups::new(ANY_PORT, logger(), self.config(disk)).unwrap();
        let mut node = node.with_archive(self.archive(DAY));
        let handles = (node.mailbox(), node.typed("words", |_| Words::default()));
        tokio::spawn(node.start(1, [""; 0]));
        handles
    }

    async fn ctl(&self, node: &Running, line: &str, code: i32) -> serde_json::Value {
        raftctl(self.0.path(), &node.addr, line, code).await
    }

    #[cfg(unix)]
    fn mount(&self, target: &str) {
        std::os::unix::fs::symlink(target, self.path("link")).unwrap();
        fs::rename(self.path("link"), self.path("archive")).unwrap();
    }

    /// The objects in the folders of this name.
    fn folder(&self, name: &str) -> Vec<PathBuf> {
        let is_in = |file: &PathBuf| file.parent().unwrap().ends_with(name);
        files(&self.path("archive")).into_iter().filter(is_in).collect()
    }

    /// The objects that hold this text.
    fn holding(&self, text: &str) -> Vec<PathBuf> {
        let holds = |file: &PathBuf| {
            String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(text)
        };
        let is_history = |file: &PathBuf| !file.parent().unwrap().ends_with("reserve");
        files(&self.path("archive")).into_iter().filter(is_history).filter(holds).collect()
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

async fn start<const STRICT: bool>(
    config: Config,
    archive: Archive,
) -> (Running, Handle<Words<STRICT>>) {
    let (raft, words) = Raft::typed(ANY_PORT, Words::default(), logger(), config).unwrap();
    let node = raft.with_archive(archive, |_| Ok(Machine::new(Words::default()))).spawn_lead(1);
    flush(&node).await;
    (node, words)
}

async fn flush(node: &Mailbox) -> Point {
    Point::Time(node.history().flush().await.unwrap())
}

async fn add(words: &Handle<Words>, word: &str) -> Point {
    words.propose(word.into()).await.unwrap();
    flush(words.mailbox()).await
}

#[real(processes, multi_thread)]
async fn raftctl_finds_a_mistake_goes_back_and_undoes_that() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    let good = add(&words, "good").await;
    let token = words.propose("mistake".into()).await.unwrap();
    let around =
        &site.ctl(&node, &format!("history --around {good} --count 1"), 0).await["commands"];
    assert_contains(&around[0], &["good", r#""is_after":false"#]);
    assert_contains(&around[1], &["mistake", r#""is_after":true"#]);
    let all = site.ctl(&node, "history --around 1hago", 0).await;
    assert_contains(&all["commands"][0], &["good", r#""is_after":true"#]);
    for (point, reason) in [
        ("2999-01-01T00:00:00Z", "future"),
        ("1d2hago", "outside"),
        ("999", "outside"),
        ("undo@2020-01-01T00:00:00Z", "no restore"),
    ] {
        assert_contains(
            site.ctl(&node, &format!("restore --to {point} --yes"), 1).await,
            &[reason],
        );
    }
    site.ctl(&node, &format!("restore --to {good}"), 3).await;
    assert_eq!(words.query(()).await.unwrap(), "good mistake");
    let restored = site.ctl(&node, &format!("restore --to {good} --yes"), 0).await;
    assert_eq!(words.query(()).await.unwrap(), "good");
    assert!(words.propose("later".into()).await.unwrap() > token);
    let history = site.ctl(&node, "history", 0).await;
    assert!(history["gaps"].is_array(), "{history}");
    let range = &history["ranges"][0];
    assert!(range["end"] == "restore" && range["undo"] == restored["undo"], "{range}");
    site.ctl(&node, &format!("restore --to {} --yes", restored["undo"].as_str().unwrap()), 0).await;
    assert_eq!(words.query(()).await.unwrap(), "good mistake");
    site.ctl(&node, "verify", 0).await;
    assert!(node.health().restorable_until_ms.is_some());
}

#[real(processes, multi_thread)]
async fn a_new_cluster_takes_the_history_of_a_lost_one_up_to_its_shutdown() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    let (first, token) =
        (node.status().await.unwrap().cluster_id, words.propose("last".into()).await.unwrap());
    node.stop().await;
    let (node, words) = site.words("2").await;
    site.ctl(&node, "restore --foreign --to latest --yes", 0).await;
    assert!(words.propose("second".into()).await.unwrap() > token);
    assert_eq!(words.query(()).await.unwrap(), "last second");
    node.crash().await;
    let (node, words) = site.words("3").await;
    assert_contains(
        site.ctl(&node, "restore --foreign --to latest --yes", 1).await,
        &["--cluster", &first],
    );
    site.ctl(&node, &format!("restore --foreign --cluster {first} --to latest --yes"), 0).await;
    assert_eq!(words.query(()).await.unwrap(), "last");
}

#[cfg(unix)]
#[simulated]
async fn r55_a_failing_destination_costs_a_recorded_gap_and_no_write() {
    use crate::monitoring::{names, sum};
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let (exporter, _installed) =
        (recorder.handle(), metrics::set_default_local_recorder(&recorder));
    let site = Site::new();
    fs::create_dir(site.path("mount")).unwrap();
    site.mount("mount");
    let config = Config { own_thread: false, ..site.config("1") };
    let (node, words) = start(config, site.archive(DAY).max_backlog(2000)).await;
    let before = add(&words, "before").await;
    site.mount("/dev/null");
    words.propose("stuck".into()).await.unwrap();
    node.reports("Not a directory").await;
    let figures = || ["archive_fails", "archive_losses_total"].map(|name| sum(&exporter, name, ""));
    assert!(names(include_str!("../../docs/archive.md")).is_subset(&names(&exporter.render())));
    assert_eq!(figures(), [1.0, 0.0]);
    let (_, lost) = words.propose_indexed("lost".into()).await.unwrap();
    for _ in 0..30 {
        words.propose("more".into()).await.unwrap();
    }
    site.mount("mount");
    let (after, history) = (add(&words, "after").await, node.history());
    assert_eq!(history.ranges().await.unwrap()[0].end, raftline::archive::RangeEnd::Gap);
    assert_fails(history.restore(Point::Index(lost)).await, "gap");
    for (point, count) in [(before, 1), (after, 34)] {
        assert_eq!(history.open::<Words>(point).await.unwrap().peek(|w| w.0.len()).unwrap(), count);
    }
    node.until(|status| !status.health.contains("archive")).await;
    assert!(matches!(figures(), [0.0, losses] if losses > 0.0));
}

#[cfg(unix)]
#[simulated]
async fn r55_a_start_before_the_mount_replaces_no_history() {
    let site = Site::new();
    for dir in ["mount", "bare"] {
        fs::create_dir(site.path(dir)).unwrap();
    }
    site.mount("mount");
    let (node, words) = site.words("1").await;
    let old = add(&words, "old").await;
    node.stop().await;
    site.mount("bare");
    let (node, words) = site.words("1").await;
    site.mount("mount");
    for (point, text) in [(old, "old"), (add(&words, "new").await, "old new")] {
        let past = node.history().open::<Words>(point).await.unwrap();
        assert_eq!(past.query(()).await.unwrap(), text);
    }
}

#[simulated]
async fn r55_retention_deletes_only_its_own_expired_objects_and_replaces_lost_ones() {
    let site = Site::new();
    let config = Config { own_thread: false, ..site.config("1") };
    let (node, words) = start(config, site.archive(Duration::from_secs(8))).await;
    let early = add(&words, "kept").await;
    add(&words, "secret").await;
    let theirs = Vec::from_iter(site.holding("RAFT").iter().map(|file| file.with_extension("bak")));
    theirs.iter().for_each(|file| fs::write(file, "").unwrap());
    node.history().restore(early).await.unwrap();
    until(|| {
        raftline::testing::advance_wall_clock(Duration::from_secs(1));
        site.holding("secret").is_empty() && site.holding("kept").len() == 1
    })
    .await;
    assert!(theirs.iter().all(|file| file.exists()));
    assert_fails(node.history().restore(early).await, "outside");
    fs::remove_file(&site.holding("kept")[0]).unwrap();
    until(|| !site.holding("kept").is_empty()).await;
    let past = node.history().open::<Words>(flush(&node).await).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "kept");
}

#[simulated(multi_thread)]
async fn more_groups_than_a_node_can_rebuild_at_a_time_come_back() {
    let site = Site::new();
    let word = |number: usize| number.to_string().repeat(if number == 3 { 600_000 } else { 1 });
    let (old, kind) = site.groups("1");
    for number in 0..40 {
        kind.open(&number.to_string()).await.unwrap().propose(word(number)).await.unwrap();
    }
    flush(&old).await;
    old.shutdown().await.unwrap();
    let (new, kind) = site.groups("2");
    new.history().foreign().restore(Point::Latest).await.unwrap();
    for number in 0..40 {
        let found = kind.open(&number.to_string()).await.unwrap().query(()).await.unwrap();
        assert!(found == word(number), "group {number}");
    }
}

#[simulated]
async fn nodes_that_do_not_share_the_directory_say_so() {
    let (one, other) = (Site::new(), Site::new());
    let (leader, _) = one.words("1").await;
    let (raft, _) = Raft::typed(ANY_PORT, <Words>::default(), logger(), other.config("2")).unwrap();
    let raft = raft.with_archive(other.archive(DAY), |_| Ok(Machine::new(Words::default())));
    raft.spawn_join(2, &leader.addr).reports("a directory that they share").await;
}

#[simulated]
async fn a_panic_in_a_replay_ends_only_the_call_and_a_skip_is_replayed() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    add(&words, "poison").await;
    node.stop().await;
    let (node, words) = start::<true>(site.config("2"), site.archive(DAY)).await;
    assert_fails(node.history().foreign().restore(Point::Latest).await, "as asked");
    node.history().abandon().await.unwrap();
    let (_, index) = words.propose_indexed("a".into()).await.unwrap();
    words.propose("poison".into()).await.unwrap_err();
    node.error().await;
    let config = Config { skip_apply: vec![index + 1], ..site.config("2") };
    let (node, words) = start::<true>(config, site.archive(DAY)).await;
    words.propose("b".into()).await.unwrap();
    let past = node.history().open::<Words<true>>(flush(&node).await).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "a b");
    assert!(node.history().commands(Point::Latest, 2).await.unwrap()[0].is_skipped);
}

/// A program with this many migrations, which refuses this number.
#[derive(Clone, Copy)]
struct Seats<const VERSION: usize>(u32);

impl<const VERSION: usize> sqlite::StateMachine for Seats<VERSION> {
    type Command = u32;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] =
        [(1, "CREATE TABLE seats(n INTEGER PRIMARY KEY)"), (2, "UPDATE seats SET n = n + 100")]
            .split_at(VERSION)
            .0;

    fn apply(&self, tx: &Transaction<'_>, seat: u32, _: &Context) -> Result<()> {
        tx.execute("INSERT INTO seats VALUES(?)", [seat])?;
        if seat == self.0 { Err(raftline::Error::reject("not for sale")) } else { Ok(()) }
    }

    fn needs(_: &u32) -> u32 {
        VERSION as u32
    }
}

impl<const VERSION: usize> sqlite::Queries for Seats<VERSION> {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &Transaction<'_>, (): ()) -> Result<u32> {
        Ok(tx.query_row("SELECT sum(n) FROM seats", [], |row| row.get(0))?)
    }
}

impl<const VERSION: usize> Seats<VERSION> {
    async fn start(self, site: &Site, disk: &str) -> (Running, Handle<Sqlite<Self>>) {
        let (raft, seats) = Raft::sqlite(ANY_PORT, self, logger(), site.config(disk)).unwrap();
        let node =
            raft.with_archive(site.archive(DAY), move |dir| sqlite::open(dir, self)).spawn_lead(1);
        flush(&node).await;
        (node, seats)
    }
}

#[simulated(multi_thread)]
async fn a_history_crosses_a_migration_and_refuses_a_program_that_does_not_fit() {
    let site = Site::new();
    let (node, seats) = Seats::<1>(0).start(&site, "1").await;
    seats.propose(1).await.unwrap();
    let (_, old) = seats.propose_indexed(2).await.unwrap();
    seats.propose(4).await.unwrap();
    node.stop().await;
    let (node, seats) = Seats::<2>(0).start(&site, "1").await;
    let (_, new) = seats.propose_indexed(8).await.unwrap();
    for (index, sum) in [(old, 3), (new, 315)] {
        let past = node.history().open::<Sqlite<Seats<2>>>(Point::Index(index)).await.unwrap();
        assert_eq!(past.query(()).await.unwrap(), sum);
    }
    node.history().restore(Point::Index(old)).await.unwrap();
    seats.propose(16).await.unwrap();
    assert_eq!(seats.query(()).await.unwrap(), 219, "the migration runs again");
    node.stop().await;
    let (node, _) = Seats::<1>(0).start(&site, "2").await;
    assert_fails(
        node.history().foreign().restore(Point::Latest).await,
        "this history needs version 2",
    );
}

#[simulated(multi_thread)]
async fn r55_a_replay_with_other_replies_needs_consent() {
    let site = Site::new();
    let config = || Config { program_version: 1, ..site.config("1") };
    let (raft, seats) = Raft::sqlite(ANY_PORT, Seats::<1>(0), logger(), config()).unwrap();
    let node =
        raft.with_archive(site.archive(DAY), |dir| sqlite::open(dir, Seats(2))).spawn_lead(1);
    seats.propose(1).await.unwrap();
    // The base after a restore has the version of the program, so no further one is due.
    node.history().restore(flush(&node).await).await.unwrap();
    seats.propose(2).await.unwrap();
    assert_fails(node.history().restore(Point::Latest).await, "other replies");
    node.history().force().restore(Point::Latest).await.unwrap();
    assert_eq!(seats.query(()).await.unwrap(), 1);
}

//! What the cluster finds out by itself about its archive, and what it does about it.

use raftline::{Checks, Store};

use super::*;

/// A Store that takes no backup.
struct Rigid;

#[raftline::async_trait]
impl Store for Rigid {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }

    fn restores_at_any_index(&self) -> bool {
        false
    }
}

#[simulated]
async fn r59_a_store_that_would_refuse_a_restore_is_reported_before_any_write() {
    let site = Site::new();
    let raft = isolated(Rigid, site.config("1"));
    let node = raft.with_archive(site.archive(DAY), |_| Ok(Rigid)).spawn_lead(1);
    node.reports("restores_at_any_index").await;
    let problems = node.history().verify().await.unwrap().problems;
    assert_contains(problems.concat(), &["restores_at_any_index"]);
}

#[simulated]
async fn r59_damage_gets_a_new_base_without_any_call() {
    let cut = |file: &Path| fs::write(file, fs::read(file).unwrap().split_last().unwrap().1);
    let make_unreadable = |file: &Path| fs::remove_file(file).and_then(|()| fs::create_dir(file));
    for (text, is_cut) in [("RAFTSNAP", true), ("word", true), ("RAFTSNAP", false)] {
        let site = Site::new();
        let (node, words) = site.words("1").await;
        add(&words, "word").await;
        node.stop().await;
        let file = site.holding(text).remove(0);
        if is_cut { cut(&file) } else { make_unreadable(&file) }.unwrap();

        let raft = Raft::typed(ANY_PORT, <Words>::default(), logger(), site.config("1")).unwrap().0;
        let node = raft
            .with_checks(Checks::default().scrub_every(Duration::from_millis(50)))
            .with_archive(site.archive(DAY), |_| Ok(Machine::new(Words::default())))
            .spawn_lead(1);
        until(|| site.folder("bases").iter().any(|base| site.holding("word").contains(base))).await;
        let past = node.history().open::<Words>(flush(&node).await).await.unwrap();
        assert_eq!(past.query(()).await.unwrap(), "word");
    }
}

#[cfg(unix)]
#[simulated]
async fn r59_each_time_of_a_group_in_an_outage_is_restorable_or_in_a_gap() {
    let site = Site::new();
    fs::create_dir(site.path("mount")).unwrap();
    site.mount("mount");
    let (node, kind) = site.groups("1");
    let write = async |name: &str| kind.open(name).await?.propose(name.into()).await;
    write("old").await.unwrap();
    flush(&node).await;
    site.mount("/dev/null");
    for name in ["old", "new", "brief"] {
        write(name).await.unwrap();
    }
    node.reports("Not a directory").await;
    let time = raftline::testing::wall_clock();
    write("new").await.unwrap();
    tokio::try_join!(kind.delete("old"), kind.delete("brief")).unwrap();
    site.mount("mount");
    let after = flush(&node).await;

    let past = node.history().group("words/old").open::<Words>(Point::Time(time)).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "old old");
    let mut gaps = node.history().gaps().await.unwrap();
    gaps.retain(|gap| (gap.from..=gap.to).contains(&time));
    let verified = node.history().verify().await.unwrap();
    assert!(gaps.iter().all(|gap| verified.all_gaps.contains(gap)), "{verified:?}");
    let names = Vec::from_iter(gaps.into_iter().filter_map(|gap| gap.group));
    assert_eq!(names, ["words/brief", "words/new"]);
    assert_eq!(node.history().restore(after).await.unwrap().left_out, [""; 0]);
    assert_eq!(kind.list().await.unwrap(), ["new"]);
}

#[cfg(unix)]
#[simulated]
async fn r59_a_full_destination_gives_up_its_reserve_and_never_its_newest_state() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    add(&words, "word").await;
    until(|| site.folder("reserve").len() > 1).await;
    node.crash().await;
    let segment = site.holding("word").remove(0);
    // The next archiver first writes into this folder.
    let contents = site.folder("bases")[0].parent().unwrap().with_file_name("contents");
    std::os::unix::fs::symlink("nowhere", &contents).unwrap();
    raftline::testing::advance_wall_clock(DAY);

    let config = Config { own_thread: false, ..site.config("1") };
    let lines = Lines::default();
    let (raft, _) = Raft::typed(ANY_PORT, <Words>::default(), lines.logger(), config).unwrap();
    let node = raft
        .with_archive(site.archive(Duration::from_secs(4)), |_| Ok(Machine::new(Words::default())))
        .spawn_lead(1);
    until(|| site.folder("reserve").is_empty()).await;
    assert!(segment.exists());
    fs::remove_file(contents).unwrap();
    lines.until(slog::Level::Warning, "a part of the history cannot be restored").await;
    until(|| !segment.exists() && !site.folder("reserve").is_empty()).await;
    let past = node.history().open::<Words>(Point::Latest).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "word");
}

#[simulated]
async fn an_original_says_that_a_copy_has_taken_over_its_history() {
    let site = Site::new();
    let first = site.counter(1, &Counter::default(), None);
    flush(&first).await;
    first.stop().await;
    copy_disk(&site);
    // With this run the copy gets ahead in its term, and forgets the address of its original.
    let copy = || Raft::new(ANY_PORT, Counter::default(), logger(), site.config("copy")).unwrap();
    let early = copy().spawn_lead(1);
    early.propose("").await.unwrap();
    early.stop().await;

    let raft = Raft::new(ANY_PORT, Counter::default(), logger(), site.config("1")).unwrap();
    let original = raft.with_archive(site.archive(DAY), |_| Ok(Counter::default())).spawn_lead(1);
    flush(&original).await;
    let ledgers = site.folder("ledgers");
    let saved =
        Vec::from_iter(ledgers.iter().filter_map(|file| Some((file, fs::read(file).ok()?))));
    let _copy = copy().with_archive(site.archive(DAY), |_| Ok(Counter::default())).spawn_lead(1);
    until(|| !ledgers.iter().any(|ledger| ledger.exists())).await;
    // As in a destination that refuses deletes.
    for (file, bytes) in saved {
        fs::write(file, bytes).unwrap();
    }
    original.propose("").await.unwrap();
    let history = original.history();
    tokio::select! {
        Ok(time) = history.flush() => panic!("{time:?} is called restorable"),
        _ = original.reports("has taken over its history") => {}
    }
}

#[simulated]
async fn r59_a_new_leader_waits_for_a_segment_that_it_cannot_read() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    let point = add(&words, "word").await;
    node.crash().await;
    let segment = site.holding("word").remove(0);
    fs::rename(&segment, site.path("aside")).unwrap();
    fs::create_dir(&segment).unwrap();

    let start = || {
        let raft = Raft::typed(ANY_PORT, <Words>::default(), logger(), site.config("1")).unwrap().0;
        raft.with_archive(site.archive(DAY), |_| Ok(Machine::new(Words::default()))).spawn_lead(1)
    };
    let node = start();
    node.reports("Let this node read it").await;
    node.stop().await;

    fs::remove_dir(&segment).unwrap();
    fs::rename(site.path("aside"), &segment).unwrap();
    let node = start();
    let past = node.history().open::<Words>(point).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "word");
}

fn copy_disk(site: &Site) {
    for file in files(&site.path("1")) {
        let to = site.path("copy").join(file.strip_prefix(site.path("1")).unwrap());
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(file, to).unwrap();
    }
}

#[simulated(multi_thread)]
async fn r59_a_copy_that_is_behind_the_archive_is_refused_in_a_higher_term() {
    for has_groups in [false, true] {
        let site = Site::new();
        // Starts a node, and adds to the log of its group 0.
        let run = async |disk: &str, writes: u32| {
            if has_groups {
                let (node, kind) = site.groups(disk);
                for number in 0..writes {
                    kind.open(&number.to_string()).await.unwrap();
                }
                node.read_index().await.unwrap();
                return node;
            }
            let raft = Raft::new(ANY_PORT, Counter::default(), logger(), site.config(disk));
            let raft = raft.unwrap().with_archive(site.archive(DAY), |_| Ok(Counter::default()));
            let node = raft.spawn_lead(1).mailbox;
            for _ in 0..writes {
                node.propose("").await.unwrap();
            }
            node
        };
        run("1", 1).await.shutdown().await.unwrap();
        copy_disk(&site);
        let original = run("1", 12).await;
        flush(&original).await;
        original.shutdown().await.unwrap();
        // The first run only reaches the term of the original.
        run("copy", 1).await.shutdown().await.unwrap();
        let copy = run("copy", 1).await;
        copy.reports("begins here at index").await;
        flush(&run("1", 1).await).await;
    }
}

//! Objects of the archive that are missing or damaged.

use super::*;

#[real(processes, multi_thread)]
async fn r55_a_missing_or_damaged_object_is_named_before_any_group_is_replaced() {
    let site = Site::new();
    let (old, kind) = site.groups("1");
    for name in ["a", "b", "c", "d", "e", "f", "gone"] {
        kind.open(name).await.unwrap();
        flush(&old).await;
        kind.open(name).await.unwrap().propose(format!("word-{name}")).await.unwrap();
    }
    kind.delete("gone").await.unwrap();
    flush(&old).await;
    old.shutdown().await.unwrap();
    let (new, kind) = site.groups("2");
    let history = new.history().foreign();
    let base =
        site.holding("RAFTSNAP").into_iter().find(|file| site.holding("words/f").contains(file));
    for file in [base.unwrap(), site.holding("word-f").remove(0)] {
        let (bytes, name) = (fs::read(&file).unwrap(), file.file_name().unwrap().to_str().unwrap());
        for damaged in [Some(&bytes[..bytes.len() - 1]), None] {
            damaged
                .map_or_else(|| fs::remove_file(&file), |bytes| fs::write(&file, bytes))
                .unwrap();
            assert_fails(history.restore(Point::Latest).await, name);
            assert_contains(raftctl(site.0.path(), "", "verify archive", 1).await, &[name]);
            assert_fails(kind.list().await, "begun empty");
        }
        fs::write(&file, bytes).unwrap();
    }
    fs::remove_file(
        site.holding("words/e")
            .into_iter()
            .find(|file| site.holding("RAFTSNAP").contains(file))
            .unwrap(),
    )
    .unwrap();
    let restored = history.clone().force().restore(Point::Latest).await.unwrap();
    assert_eq!((restored.states.len(), restored.left_out), (5, vec!["words/e".to_owned()]));
    history.group("words/gone").restore(Point::Latest).await.unwrap();
    for name in ["a", "f", "gone"] {
        assert_eq!(kind.open(name).await.unwrap().query(()).await.unwrap(), format!("word-{name}"));
    }
}

#[simulated]
async fn r55_damage_that_a_check_or_a_restore_finds_leads_to_a_new_base() {
    for (text, verifies) in
        [("RAFTSNAP", true), ("word", true), ("RAFTSNAP", false), ("word", false)]
    {
        let site = Site::new();
        let (node, words) = site.words("1").await;
        add(&words, "word").await;
        let file = site.holding(text).remove(0);
        fs::write(&file, fs::read(&file).unwrap().split_last().unwrap().1).unwrap();
        match verifies {
            true => assert_ne!(node.history().verify().await.unwrap().problems, [""; 0]),
            false => assert_fails(node.history().restore(Point::Latest).await, "cannot be used"),
        }
        assert!(node.history().ranges().await.unwrap()[0].is_suspect);
        let past = node.history().open::<Words>(flush(&node).await).await.unwrap();
        assert_eq!(past.query(()).await.unwrap(), "word");
    }
}

#[real(processes)]
async fn r55_bases_without_their_segments_are_not_intact() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    add(&words, "word").await;
    node.stop().await;
    // A shutdown does not wait for a write to the archive, so one may still arrive at the old path.
    fs::rename(site.path("archive"), site.path("stopped")).unwrap();
    let mut ledgers = files(&site.path("stopped"));
    ledgers.retain(|file| file.parent().unwrap().ends_with("ledgers"));
    fs::remove_dir_all(ledgers[0].parent().unwrap().with_file_name("segments")).unwrap();
    // Unlike a crash, a shutdown may write a further ledger, which records the base.
    for later in ledgers.iter().filter(|file| !file.to_string_lossy().contains("-n1-")) {
        fs::remove_file(later).unwrap();
    }
    let found = raftctl(site.0.path(), "", "verify stopped", 1).await;
    assert_contains(found, &["nothing can be restored"]);
}

#[simulated]
async fn r55_lost_ledgers_cost_no_base_and_the_history_goes_on() {
    let site = Site::new();
    let (node, words) = site.words("1").await;
    add(&words, "old").await;
    let (base, ledgers) = (site.folder("bases").remove(0), site.folder("ledgers").remove(0));
    // A sweep removes this after the bases.
    let stray = base.parent().unwrap().with_file_name("contents").join("t0-n0-0");
    fs::rename(ledgers.parent().unwrap(), site.path("lost")).unwrap();
    fs::create_dir_all(stray.parent().unwrap()).unwrap();
    fs::write(&stray, "").unwrap();
    add(&words, "new").await;
    until(|| !stray.exists()).await;
    assert!(base.exists());
    assert!(!format!("{:?}", site.folder("ledgers")).contains("-n1-"), "a number is used again");
    let past = node.history().open::<Words>(Point::Latest).await.unwrap();
    assert_eq!(past.query(()).await.unwrap(), "old new");
}

#[simulated]
async fn r55_lost_contents_cost_only_the_groups_with_commands_in_them() {
    let (site, mut lost) = (Site::new(), Vec::new());
    for name in ["early", "late"] {
        let (node, kind) = site.groups("1");
        tokio::try_join!(kind.open("early"), kind.open("late")).unwrap();
        flush(&node).await;
        lost = site.folder("contents");
        kind.open(name).await.unwrap().propose(name.into()).await.unwrap();
        flush(&node).await;
        node.shutdown().await.unwrap();
    }
    lost.iter().for_each(|file| fs::remove_file(file).unwrap());
    let (node, kind) = site.groups("2");
    assert_fails(node.history().foreign().restore(Point::Latest).await, "contents/");
    let restored = node.history().foreign().force().restore(Point::Latest).await.unwrap();
    assert_eq!(restored.left_out, ["words/early"]);
    assert_eq!(kind.open("late").await.unwrap().query(()).await.unwrap(), "late");
}

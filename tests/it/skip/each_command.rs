//! A database that commits each command with a mark of its own.

use raftline::testing::store_suite::{self, Law};

use super::*;

fn database() -> Words {
    Words { commits_each: true, forbids_splits: true, ..Words::default() }
}

fn site(size: u64) -> Site {
    let databases = Some((1..=size).map(|id| (id, database())).collect());
    Site { databases, ..Site::new(size, true) }
}

#[simulated(multi_thread)]
async fn r35_a_node_that_ends_before_any_command_of_an_entry_resumes_with_it() {
    for at in 0..4 {
        let mut site = site(1);
        let nodes = site.bootstrap().await;
        let mut entry = ["a", "b", "c", "d"];
        entry[at] = "boom";
        let mailbox = nodes[0].mailbox.clone();
        tokio::spawn(async move { mailbox.propose_many(entry).await });
        let (_, error) = first_failure(nodes).await;
        assert!(!error.contains("Do not skip"), "{error}");
        assert_eq!(site.databases.as_ref().unwrap()[&1].words(), entry[..at].concat().as_bytes());
        site.fixed = vec![1];
        let node = site.start(1);
        assert_eq!(node.propose("e").await.unwrap(), (entry.concat() + "e").as_bytes());
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn r35_the_first_failure_names_the_command_and_every_replica_skips_only_that() {
    let mut site = site(3);
    let (index, error) = poison(site.bootstrap().await).await;
    assert_contains(error, &["command 2 of 3 in the entry"]);
    site.skip_apply = vec![index];
    let mut nodes = [1, 2, 3].map(|id| site.start(id));
    site.supervise(&mut nodes, "0ac").await;
    crash_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r35_a_partly_applied_entry_that_is_skipped_whole_stops_the_node() {
    let mut site = Site { databases: site(1).databases, ..Site::of_version_2() };
    let (index, error) = site.fail_in_replay().await;
    assert_contains(error, &["Do not skip"]);
    site.skip_apply = vec![index];
    let node = site.start(1);
    let error = node.propose("d").await.unwrap_err();
    assert!(!matches!(error, Error::Rejected(_)), "{error}");
    assert_contains(end_of(node).await, &["now skipped whole"]);
}

#[test]
fn the_suite_accepts_it_unless_it_omits_a_mark_inside_an_entry() {
    for omits_marks in [false, true] {
        let mut disks = BTreeMap::new();
        let open = move |number| {
            let disk = disks.entry(number).or_insert_with(database).clone();
            Durable::new(Words { omits_marks, refuses_keys: true, ..disk }).unwrap()
        };
        let found =
            store_suite::find_durable(open, |rng| vec![rng.below(9) as u8], |_| vec![], 0..5);
        assert_eq!(found.err().map(|broken| broken.law), omits_marks.then_some(Law::CrashRecovers));
    }
}

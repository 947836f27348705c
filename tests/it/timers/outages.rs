//! Leases across outages, with the state machine of `examples/locks`.

#[path = "../../../examples/locks/machine.rs"]
mod machine;

use std::time::{Duration, UNIX_EPOCH};

use raftline::typed::{Codec, MessagePack};
use raftline::{Command, Context, Store, sqlite};

/// Alice takes a lock of 20 s at second 0, and Bob asks for it in the only further entries, which
/// have these times. Returns when he gets it.
async fn taken_over(protocol: u32, seconds: impl IntoIterator<Item = u64>) -> Option<u64> {
    let dir = tempfile::tempdir().unwrap();
    let mut store = sqlite::open_migrated(dir.path(), machine::Locks).unwrap();
    for (index, second) in (1..).zip([0].into_iter().chain(seconds)) {
        let owner = if second == 0 { "alice" } else { "bob" }.to_owned();
        let acquire = machine::Command::Acquire { name: "printer".to_owned(), owner, seconds: 20 };
        let data = MessagePack::encode(&acquire).unwrap();
        let time = UNIX_EPOCH + Duration::from_secs(1_800_000_000 + second);
        let command = Command::new(&data, Context::new(index, time).with_protocol(protocol));
        if store.apply_commands(&[command]).await[0].is_ok() && second > 0 {
            return Some(second);
        }
    }
    None
}

#[simulated]
async fn r38_a_lease_gets_back_an_outage_and_nothing_else() {
    assert_eq!(taken_over(4, 1..99).await, Some(21));
    // The first probe is due after 5 of the 21 seconds.
    assert_eq!(taken_over(4, 1000..1099).await, Some(1016));
}

#[simulated]
async fn r38_a_lease_ends_although_an_outage_precedes_every_entry() {
    assert_eq!(taken_over(4, (1..99).map(|n| n * 100)).await, Some(1100));
}

#[simulated]
async fn r38_a_log_of_protocol_3_gives_no_time_back() {
    assert_eq!(taken_over(3, 1000..1099).await, Some(1000));
}

#[test]
fn the_times_of_probes_and_outages_never_change() {
    let at = |millis| UNIX_EPOCH + Duration::from_millis(millis);
    let context = Context::new(1, at(5000));
    for (end, probe) in [(0, 0), (5500, 5500), (7000, 6000), (45_000, 15_000)] {
        assert_eq!(context.next_probe(at(end)), Some(at(probe)));
    }
    for (probe, outage) in [(9000, 0), (4001, 0), (4000, 1000)] {
        assert_eq!(context.outage_since(at(probe)), Duration::from_millis(outage));
    }
}

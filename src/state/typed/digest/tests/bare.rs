//! The digests ignore what no caller can see, from protocol version 9 on.

use std::net::Ipv4Addr;
use std::time::Duration;

use super::*;
use crate::state::typed::shape::Shape;

types! {
    struct Job { id: u32, stage: Stage, place: Place, tries: Vec<i16>, host: Option<Ipv4Addr> }
    enum Stage { Queued, Taken(u8), Shared(u8, u8), Done { code: i8 } }
    struct Place(u8, u16);

    struct Task { id: Id, stage: Phase, place: (u64, i128), tries: Vec<i64>, host: Option<Ipv4Addr> }
    enum Phase { Queued, Taken(u64), Shared(i32, u128), Done { code: i64 } }
    struct Id(u64);

    struct Timed { value: u8, after: Duration, owner: Id }
}

fn digests<T: Clone + Serialize + DeserializeOwned>(value: T) -> [u64; 2] {
    [reply(value.clone()), state(value).value]
}

fn pairs() -> impl Iterator<Item = (Job, Task)> {
    let stages = [
        (Stage::Queued, Phase::Queued),
        (Stage::Taken(1), Phase::Taken(1)),
        (Stage::Shared(0, 255), Phase::Shared(0, 255)),
        (Stage::Done { code: -3 }, Phase::Done { code: -3 }),
    ];
    // An address takes the path with the check of a round trip.
    let hosts = [None, Some(Ipv4Addr::LOCALHOST)];
    stages.into_iter().flat_map(move |(stage, phase)| {
        hosts.map(|host| {
            let job =
                Job { id: 7, stage: stage.clone(), place: Place(1, 2), tries: vec![-1, 9], host };
            let task =
                Task { id: Id(7), stage: phase.clone(), place: (1, 2), tries: vec![-1, 9], host };
            (job, task)
        })
    })
}

#[test]
fn r33_the_names_of_types_and_the_widths_of_integers_do_not_count() {
    let mut seen = HashSet::new();
    for (job, task) in pairs() {
        let digests = [digests(job), digests(task)];
        assert_eq!(digests[0], digests[1]);
        assert!(seen.insert(digests[0][0]), "another value has the same digest");
    }
    assert_eq!(reply(vec![7_u8; 100]), reply(vec![7_u32; 100]));
}

#[test]
fn r33_other_integers_have_other_digests() {
    let all = [
        reply(0_i8),
        reply(255_u8),
        reply(-1_i8),
        reply(u64::MAX),
        reply(u128::MAX),
        reply(i128::MIN),
        reply(1_u128 << 127),
        reply(1_u128 << 64),
    ];
    assert_eq!(HashSet::from(all).len(), all.len());
}

#[test]
fn r33_a_new_field_whose_parts_are_all_blank_does_not_count() {
    let timed = |after| Timed { value: 1, after, owner: Id(0) };
    assert_eq!(digests(timed(Duration::ZERO)), digests(Field { value: 1 }));
    assert_ne!(digests(timed(Duration::from_nanos(1))), digests(Field { value: 1 }));
}

#[test]
fn r57_the_reply_to_an_entry_of_version_8_keeps_its_digest_and_its_bytes() {
    for (job, task) in pairs() {
        let [old, new] = [8, 9].map(|version| encode_reply::<_, MessagePack>(&job, version));
        assert_eq!(old.0, new.0);
        assert_eq!(old.1, Shape::of(&job, 9).unwrap().digest);
        assert_ne!(old.1, encode_reply::<_, MessagePack>(&task, 8).1);
    }
}

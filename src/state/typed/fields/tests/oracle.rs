//! An old program applies exactly the values that survive their way through its type.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::pairs::{self, OTHERS, Pair, USUAL, new, old};
use super::{listed, lost_in};
use crate::base::rng::seed_count;
use crate::state::typed::codec::{Subject, strict};
use crate::state::typed::fields::unknown::Search;
use crate::state::typed::{Codec as _, MessagePack};

/// Returns the pairs whose values all had the same verdict.
fn judge<Old, New>(pairs: &[Pair]) -> Vec<&'static str>
where
    Old: Serialize + DeserializeOwned,
    New: Serialize + DeserializeOwned + PartialEq + Debug + Sync,
{
    let mut verdicts = BTreeMap::<_, BTreeSet<bool>>::new();
    for seed in 0..seed_count(2) {
        let values = pairs::values::<New>(pairs, 24, seed);
        let truths = Vec::from_iter(values.iter().map(|(_, it)| pairs::survives::<Old, New>(it)));
        let cases = Vec::from_iter(values.iter().map(|(_, value)| value).zip(&truths));
        let check = |cases: &[(&New, &bool)]| {
            for (value, survives) in cases {
                let bytes = listed(*value);
                let passes = strict::decode_whole::<Old, MessagePack>(&bytes).is_ok();
                assert_eq!(passes, **survives, "seed {seed}: {value:?}");
                assert_eq!(lost_in::<New>(&bytes), "", "seed {seed}: {value:?}");
            }
        };

        // What a thread has learned from earlier values must not matter.
        check(&cases);
        for few in cases.chunks(6).step_by(3) {
            std::thread::scope(|scope| scope.spawn(|| check(few)).join().unwrap());
        }
        for ((name, _), survives) in values.iter().zip(truths) {
            verdicts.entry(*name).or_default().insert(survives);
        }
    }
    verdicts.into_iter().filter(|(_, seen)| seen.len() == 1).map(|(name, _)| name).collect()
}

#[test]
fn r77_an_old_type_takes_exactly_the_values_that_survive_it() {
    assert_eq!(judge::<old::Usual, new::Usual>(USUAL), [""; 0]);
    assert_eq!(judge::<old::Other, new::Other>(OTHERS), ["FlatKeepsAll", "Required", "Unchanged"]);
}

#[test]
fn r77_an_entry_of_protocol_8_keeps_its_verdict_under_an_alias() {
    let values = pairs::values::<new::Usual>(USUAL, 24, 0);
    let lossy = values.iter().filter(|(_, value)| !pairs::survives::<old::Usual, _>(value));
    let passes = |value| {
        let (subject, bytes) = (Subject::Stored, listed(value));
        strict::decode::<old::Usual, MessagePack>(subject, &bytes, Search::Lost)
            .unwrap()
            .1
            .is_none()
    };
    let missed = lossy.filter(|(_, value)| passes(value)).map(|(name, _)| *name);
    assert_eq!(BTreeSet::from_iter(missed), ["UnderAlias"].into());
}

#[test]
fn r77_a_text_that_looks_like_a_tag_keeps_its_default_beyond_the_bound_on_tags() {
    let lost = |name: &str, mode: &str| {
        let bytes = MessagePack::encode(&BTreeMap::from([("name", name), ("mode", mode)])).unwrap();
        let value = MessagePack::decode::<new::ByHand<false>>(&bytes).unwrap();
        lost_in::<old::ByHand<false>>(&listed(&value))
    };
    for name in 0..300 {
        assert_eq!(lost(&name.to_string(), "slow"), "ByHand.mode");
    }
    assert_eq!(lost("another", "fast"), "");
}

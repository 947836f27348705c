//! Which digests are partial.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use super::*;
use crate::store::Context;
use crate::store::cursor::Cursor;

/// Whether the digest of `value` is partial, which must not depend on its place.
#[track_caller]
fn is_partial<T: Serialize + Clone>(value: T) -> bool {
    let places: Vec<_> = placed(value).iter().map(|digest| digest.is_partial).collect();
    assert!(places.iter().all(|is_partial| *is_partial == places[0]), "{places:?}");
    places[0]
}

fn texts<C: FromIterator<String>>() -> C {
    ["one", "two"].map(str::to_owned).into_iter().collect()
}

#[derive(Clone, Serialize)]
#[serde(transparent)]
struct Transparent<T>(T);

/// A map that keeps the order of insertion.
#[derive(Clone)]
struct Pairs(Vec<(u8, u8)>);

impl Serialize for Pairs {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.0.iter().copied())
    }
}

#[test]
fn an_ordinary_state_is_not_partial() {
    assert!(!is_partial((texts::<Vec<_>>(), texts::<VecDeque<_>>(), texts::<Box<[_]>>())));
    assert!(!is_partial((texts::<HashSet<_>>(), texts::<BTreeSet<_>>(), texts::<BinaryHeap<_>>())));
    let entries = || texts::<Vec<_>>().into_iter().map(|key| (key.clone(), Some(key)));
    assert!(!is_partial((entries().collect::<HashMap<_, _>>(), BTreeMap::from_iter(entries()))));
    assert!(!is_partial((SystemTime::now(), Duration::from_millis(1234), PathBuf::from("a/b"))));
    assert!(!is_partial(IpAddr::from([10, 0, 0, 1])));
    assert!(!is_partial(json!({ "list": [1, "two", { "three": 3.0 }], "text": "four" })));
    assert!(!is_partial(Untagged::One(Field { value: texts::<Vec<_>>() })));
}

#[test]
fn tokens_and_cursors_are_not_partial() {
    let token = Context::new(19, SystemTime::UNIX_EPOCH).token();
    assert!(!is_partial((token, Cursor::from(19_u64))));
}

#[test]
fn an_order_that_cannot_be_judged_is_partial() {
    assert!(is_partial(Transparent("19".to_owned())));
    assert!(is_partial(Transparent(vec![1, 9])));
    assert!(is_partial(Pairs(vec![(1, 0), (9, 0)])));
    assert!(is_partial(Flat { rest: HashMap::from([("19".to_owned(), 0)]) }));
    assert!(is_partial(Flat { rest: HashMap::from([(1, 0), (9, 0)]) }));
    assert!(is_partial(Tagged::One { value: 0 }));
    assert!(is_partial(Converted(set())) && is_partial(With(set())));
    assert!(state(Field { value: Mutex::new(vec![1, 9]) }).is_partial);
    for way in 0..Built::WAYS {
        assert!(is_partial(Built(way, set())), "{way}");
    }
}

#[test]
fn an_order_that_cannot_matter_is_not_partial() {
    assert!(!is_partial(["", "1", "111"].map(|text| Transparent(text.to_owned()))));
    assert!(!is_partial([vec![], vec![1], vec![1, 1]].map(Transparent)));
    assert!(!is_partial(Transparent(set())));
    assert!(!is_partial(Pairs(vec![(1, 0)])));
}

#[test]
fn one_partial_value_makes_the_digest_of_a_view_partial() {
    let digest = |texts: [&'static str; 2]| {
        let feed = move |hasher: &mut StateHasher<'_>| {
            texts.iter().try_for_each(|text| hasher.serialize(&Transparent(text)))
        };
        DigestView::new(feed).compute_paced(StateFormat::Blocks, &|_| Ok(())).unwrap()
    };
    assert!(digest(["19", "1"]).is_partial);
    assert!(!digest(["1", "1"]).is_partial);
}

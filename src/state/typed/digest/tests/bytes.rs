//! Long lists of bytes, in both formats.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::*;

fn noise(length: usize) -> Vec<u8> {
    (0..length).map(|n| (n * 167 / 3) as u8).collect()
}

fn in_items<T: Serialize>(value: T) -> StateDigest {
    state_digest(&value, StateFormat::Items, &|_| Ok(())).unwrap()
}

/// It has the digest of its byte, but a list of them is walked item by item.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
struct Item(u8);

/// Stored digests have this format.
#[test]
fn the_first_format_has_the_digests_of_a_walk_item_by_item() {
    for list in [63, 64, 1024, 1025, 5000].map(noise).into_iter().chain([vec![0; 99], vec![7; 99]])
    {
        let items = || Vec::from_iter(list.iter().copied().map(Item));
        assert_eq!(in_items(&list), in_items(items()));
        assert_eq!(
            reply(list.clone()),
            crate::state::typed::shape::reply_digest(
                &items(),
                crate::state::typed::shape::Naming::Bare
            )
        );

        // Where the order does not count, both formats agree.
        let (locked, set) = (Mutex::new(list.clone()), BTreeSet::from_iter(list.clone()));
        assert_eq!([in_items(&locked), state(&locked)], [in_items(Mutex::new(items())); 2]);
        assert_eq!([in_items(&set), state(&set)], [in_items(BTreeSet::from_iter(items())); 2]);
    }
}

#[test]
fn blocks_show_each_byte_its_place_and_the_length() {
    let list = noise(2100);
    assert_ne!(state(&list), in_items(&list));
    for at in [0, 1022, 1023, 1024, 2098] {
        let (mut changed, mut swapped) = (list.clone(), list.clone());
        changed[at] ^= 1;
        swapped.swap(at, at + 1);
        assert!(differ(list.clone(), changed) && differ(list.clone(), swapped), "{at}");
    }
    assert!(differ(vec![0_u8; 1024], vec![0; 1025]));
}

#[test]
fn blocks_do_not_depend_on_where_a_ring_begins() {
    let list = noise(2100);
    let mut ring = VecDeque::with_capacity(list.len());
    ring.extend(&list[700..]);
    list[..700].iter().rev().for_each(|byte| ring.push_front(*byte));
    assert!(!ring.as_slices().1.is_empty());
    assert_eq!(state::<VecDeque<u8>>(ring), state(list));
}

#[test]
fn a_list_of_bytes_is_paced_and_can_be_cancelled() {
    let (list, paced) = (noise(200_000), Cell::new(0));
    let count = |bytes| {
        paced.set(paced.get() + bytes);
        Ok(())
    };
    state_digest(&list, StateFormat::Blocks, &count).unwrap();
    assert!((190_000..=200_004).contains(&paced.get()), "{paced:?}");
    let cancel = |_| Err(io::Error::other("cancelled"));
    assert!(state_digest(&list, StateFormat::Blocks, &cancel).is_err());
}

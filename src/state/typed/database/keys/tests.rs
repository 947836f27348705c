use std::collections::BTreeMap;

use super::*;
use crate::store::Context;

#[derive(Default)]
struct Memory(BTreeMap<Vec<u8>, Vec<u8>>);

impl Records for Memory {
    fn record(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key).cloned())
    }

    fn set_record(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.0.insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    fn remove_record(&mut self, key: &[u8]) -> Result<()> {
        self.0.remove(key);
        Ok(())
    }
}

fn keyed(key: &str) -> Command<'_> {
    Command::new(&[], Context::new(1, SystemTime::UNIX_EPOCH)).with_key(key.as_bytes())
}

impl Memory {
    fn remember(&mut self, key: &str, size: usize) {
        let mut keys = Keys::default();
        keys.remember(self, &keyed(key), &Ok(vec![0; size])).unwrap();
        keys.save(self).unwrap();
    }

    /// The size of the stored reply.
    fn recall(&mut self, key: &str) -> Option<Result<usize, String>> {
        let outcome = Keys::default().recall(self, &keyed(key)).unwrap();
        outcome.map(|outcome| outcome.map(|reply| reply.len()))
    }
}

#[test]
fn the_oldest_large_replies_are_evicted_and_their_keys_stay() {
    let (mut records, half) = (Memory::default(), MAX_REPLY_BYTES as usize / 2);
    for (key, size) in [("small", SMALL_BYTES), ("a", SMALL_BYTES + 1), ("b", half), ("c", half)] {
        records.remember(key, size);
    }
    let expected = [Ok(SMALL_BYTES), Err(ANSWER_DROPPED.to_owned()), Ok(half)].map(Some);
    assert_eq!(["small", "a", "b"].map(|key| records.recall(key)), expected);
}

#[test]
fn the_oldest_key_is_evicted_when_there_are_too_many() {
    let mut records = Memory::default();
    records.remember("a", 1);
    records.remember("b", 2);
    let head = Head { next: MAX_KEYS as u64, ..Head::load(&mut records).unwrap() };
    Keys { head: Some(head) }.save(&mut records).unwrap();
    records.remember("c", 3);
    assert_eq!(["a", "b", "c"].map(|key| records.recall(key)), [None, Some(Ok(2)), Some(Ok(3))]);
}

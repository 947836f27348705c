use std::collections::BTreeMap;

use super::*;
use crate::base::protocol::KEY_TTL;
use crate::base::rng::Rng;
use crate::store::Context;
use crate::store::digest::DigestView;
use crate::store::idempotency::lifetimes::{self, Step, Verdict};
use crate::types::generated_key::{SHORT_LIVED, chained, key_at};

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
    let mut head = Head::load(&mut records).unwrap();
    head.queues[PROGRAM].next = MAX_KEYS as u64;
    Keys { head: Some(head), hasher: None }.save(&mut records).unwrap();
    records.remember("c", 3);
    assert_eq!(["a", "b", "c"].map(|key| records.recall(key)), [None, Some(Ok(2)), Some(Ok(3))]);
}

#[test]
fn only_a_full_queue_reports_its_oldest_key() {
    let mut records = Memory::default();
    let mut keys = Keys::default();
    let command = Command::new(&[], Context::at(1, 1, 7000)).with_key(b"a");
    keys.remember(&mut records, &command, &Ok(Vec::new())).unwrap();
    for (count, expected) in [(MAX_KEYS - 1, None), (MAX_KEYS, Some(7000))] {
        keys.head(&mut records).unwrap().queues[PROGRAM].next = count as u64;
        assert_eq!(keys.oldest_if_full(&mut records).unwrap(), expected);
    }
}

/// A command with the key of all others, and the program that applies it.
#[derive(Clone, Copy, Debug)]
struct Use {
    /// The first byte is its value. A value of 0 cannot be compared.
    data: &'static [u8],
    protocol: u32,
    version: u32,
    /// The type of the commands. None: the program does not compare them.
    schema: Option<u64>,
    /// The hash of its client's name, or 0.
    name: u32,
}

const FIVE: Use =
    Use { data: &[5], protocol: DATABASE_DIGESTS, version: 1, schema: Some(1), name: 0 };
const SEVENTY: Use = Use { data: &[70], ..FIVE };

impl Use {
    fn apply(self, records: &mut Memory) -> Option<Outcome> {
        let digest = |data: &[u8]| (data[0] > 0).then_some(data[0].into());
        let mut keys = Keys::new(self.schema.map(|schema| CommandHasher { schema, digest }));
        let context = Context { protocol: self.protocol, ..Context::at(1, 1, 0) };
        let context = context.with_program_version(self.version);
        let command = Command::new(self.data, context).with_key(b"key");
        let command = Command { name: NonZeroU32::new(self.name), ..command };
        let known = keys.recall(records, &command).unwrap();
        if known.is_none() {
            keys.remember(records, &command, &Ok(self.data.to_vec())).unwrap();
        }
        keys.save(records).unwrap();
        known
    }

    fn stored(self) -> Memory {
        let mut records = Memory::default();
        assert_eq!(self.apply(&mut records), None);
        records
    }
}

#[test]
fn another_value_under_a_key_is_refused_and_changes_nothing() {
    let mut records = FIVE.stored();
    assert_eq!(SEVENTY.apply(&mut records), Some(Err(KEY_REUSED.to_owned())));
    assert_eq!(records.0, FIVE.stored().0);
    assert_eq!(FIVE.apply(&mut records), Some(Ok(vec![5])));
}

#[test]
fn a_command_that_may_be_a_retry_gets_the_first_reply() {
    let before = DATABASE_DIGESTS - 1;
    for (first, second) in [
        (FIVE, Use { data: &[5, 1], ..FIVE }),
        (FIVE, Use { data: &[0], ..FIVE }),
        (Use { data: &[0], ..FIVE }, SEVENTY),
        (Use { protocol: before, ..FIVE }, SEVENTY),
        (FIVE, Use { protocol: before, ..SEVENTY }),
        (FIVE, Use { version: 2, data: &[5, 1], ..FIVE }),
        (FIVE, Use { name: 7, ..FIVE }),
        (Use { name: 7, ..FIVE }, FIVE),
        (Use { name: 7, ..FIVE }, Use { name: 7, ..FIVE }),
        (FIVE, Use { schema: None, ..SEVENTY }),
        (Use { schema: None, ..FIVE }, SEVENTY),
    ] {
        let answer = second.apply(&mut first.stored());
        assert_eq!(answer, Some(Ok(first.data.to_vec())), "{first:?}, then {second:?}");
    }
}

#[test]
fn another_value_of_another_program_or_another_name_gets_no_reply() {
    for (first, second) in [
        (FIVE, Use { version: 2, ..SEVENTY }),
        (FIVE, Use { schema: Some(2), ..SEVENTY }),
        (Use { name: 7, ..FIVE }, Use { name: 8, ..FIVE }),
        (Use { name: 7, schema: None, ..FIVE }, Use { name: 8, ..FIVE }),
    ] {
        let answer = second.apply(&mut first.stored());
        assert_eq!(answer, Some(Err(KEY_DISPUTED.to_owned())), "{first:?}, then {second:?}");
    }
}

#[test]
fn an_entry_of_version_7_stores_no_digest() {
    let old = Use { protocol: 7, ..FIVE }.stored();
    assert_eq!(old.0, Use { schema: None, ..FIVE }.stored().0);
    assert_eq!(old.0[&by_key(b"key")].len(), 16);
}

#[test]
fn replicas_with_different_programs_have_the_same_digest_of_their_keys() {
    let digest = |first: Use| {
        let records = first.stored().0;
        let view = DigestView::new(move |hasher| {
            Ok(records.iter().try_for_each(|(key, value)| hash_record(hasher, key, value))?)
        });
        view.compute().unwrap()
    };
    assert_eq!(digest(FIVE), digest(Use { schema: Some(2), ..FIVE }));
    assert_eq!(digest(FIVE), digest(Use { schema: None, ..FIVE }));
    assert_ne!(digest(FIVE), digest(SEVENTY));
}

/// An attempt in entry 5, of a call that began after entry 4.
fn attempt(key: &[u8], protocol: u32) -> Command<'_> {
    let context = Context { protocol, ..Context::at(5, 1, 0) };
    Command { since: 4, ..Command::new(&[], context).with_key(key) }
}

/// Applies one transaction, and returns what was recalled for each command.
fn apply(records: &mut Memory, batch: &[Command<'_>]) -> Vec<Option<Outcome>> {
    let mut keys = Keys::default();
    let mut recalled = Vec::new();
    for command in batch {
        let known = keys.recall(records, command).unwrap();
        if known.is_none() {
            keys.remember(records, command, &Ok(Vec::new())).unwrap();
        }
        recalled.push(known);
    }
    keys.save(records).unwrap();
    recalled
}

#[test]
fn r65_generated_keys_evict_only_each_other() {
    let mut records = Memory::default();
    let [old, a, b, c] = [0, 1, 2, 3].map(|millis| key_at(millis, [0; 12]));
    apply(&mut records, &[attempt(b"order", 4), attempt(&old, 4)]);
    assert_eq!(records.0[&vec![HEAD]].len(), 64, "the head has one queue");
    apply(&mut records, &[attempt(&a, 5), attempt(&b, 5)]);
    assert_eq!(records.0[&vec![HEAD]].len(), 120, "the head has two queues");
    let mut head = Head::load(&mut records).unwrap();
    head.queues[GENERATED].next = FIRST[GENERATED] + MAX_KEYS as u64;
    Keys { head: Some(head), hasher: None }.save(&mut records).unwrap();
    apply(&mut records, &[attempt(&c, 5)]);

    let retries = [attempt(b"order", 5), attempt(&old, 5), attempt(&b, 4), attempt(&c, 5)];
    assert_eq!(apply(&mut records, &retries), vec![Some(Ok(Vec::new())); 4]);
    assert_eq!(apply(&mut records, &[attempt(&a, 5)]), [Some(Err(KEY_FORGOTTEN.to_owned()))]);
}

#[test]
fn r65_a_new_key_removes_the_expired_ones_of_both_queues() {
    let mut records = Memory::default();
    let key = key_at(0, [0; 12]);
    let mut late = attempt(&key, 5);
    late.context.time += 2 * KEY_TTL;
    apply(&mut records, &[attempt(b"order", 5), late]);
    assert!(!records.0.contains_key(&by_key(b"order")));
}

#[test]
fn transactions_make_no_difference_while_the_time_jumps() {
    let seed = 0x0a5e;
    let mut rng = Rng::new(seed);
    let keys = Vec::from_iter((0..20_u8).flat_map(|n| [vec![n], key_at(0, [n; 12]).to_vec()]));
    let mut log = Vec::new();
    for index in 1..100_u64 {
        let hours = 3 * index + rng.below(30);
        let protocol = 4 + rng.below(3) as u32;
        let context = Context { protocol, ..Context::at(index, 1, hours * 3_600_000) };
        for _ in 0..4 {
            let since = index.saturating_sub(rng.below(9)) | (rng.below(2) * SHORT_LIVED);
            let key = &keys[rng.below(40) as usize];
            log.push(Command { since, ..Command::new(&[], context).with_key(key) });
        }
    }
    let [alone, together] = [1, 37].map(|size| {
        let mut records = Memory::default();
        let recalled: Vec<_> =
            log.chunks(size).flat_map(|batch| apply(&mut records, batch)).collect();
        (recalled, records.0)
    });
    assert_eq!(alone, together, "seed {seed}");
}

#[test]
fn r65_a_database_applies_a_chain_only_in_order() {
    let keys = [0, 2, 1, 2, 2].map(|position| chained(&key_at(0, [0; 12]), position));
    let recalled = apply(&mut Memory::default(), &keys.each_ref().map(|key| attempt(key, 5)));
    let refused = Some(Err(KEY_FORGOTTEN.to_owned()));
    assert_eq!(recalled, [None, refused, None, None, Some(Ok(Vec::new()))]);
}

#[test]
fn r65_short_lived_keys_expire_alone_in_a_database() {
    let steps = lifetimes::steps();
    let log = Vec::from_iter(steps.iter().map(Step::command));
    for size in 1..=log.len() {
        let mut records = Memory::default();
        let recalled = log.chunks(size).flat_map(|batch| apply(&mut records, batch));
        for (recalled, step) in recalled.zip(&steps) {
            let verdict = match recalled {
                None => Verdict::New,
                Some(Ok(_)) => Verdict::Known,
                Some(Err(_)) => Verdict::Refused,
            };
            assert_eq!(verdict, step.verdict, "{step:?} in transactions of {size}");
        }
        assert_eq!(records.0.len(), 4, "the head and the three records of one key are left");
    }
}

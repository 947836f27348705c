use std::io::Cursor;
use std::time::Duration;

use super::cache::*;
use super::generated::GENERATED;
use super::lifetimes::Verdict;
use super::queue::{MAX_KEY_BYTES, MAX_KEYS, MAX_REPLY_BYTES, SMALL_BYTES, V3};
use super::section::MAGIC;
use super::*;
use crate::base::rng::{Rng, sized};
use crate::store::Context;
use crate::types::generated_key::{SHORT_LIVED, chained, key_at};

/// Appends each command to its state, and replies with the new length.
#[derive(Debug, Default)]
struct Lines(Vec<u8>);

#[async_trait]
impl Store for Lines {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        if message == b"no" {
            return Err(Error::rejected("not this"));
        }
        self.0.extend_from_slice(message);
        Ok(self.0.len().to_string().into_bytes())
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(self.0.clone())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.0.clone())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.0 = snapshot.to_vec();
        Ok(())
    }
}

fn at(index: Index, hours: u64) -> Context {
    Context::new(index, SystemTime::UNIX_EPOCH + Duration::from_secs(3600 * hours))
}

async fn one(store: &mut IdempotentStore<Lines>, key: &str, data: &str, hours: u64) -> String {
    let command = Command::new(data.as_bytes(), at(1, hours)).with_key(key.as_bytes());
    match store.apply_commands(&[command]).await.pop().unwrap() {
        Ok(reply) => String::from_utf8(reply).unwrap(),
        Err(e) => e.to_string(),
    }
}

async fn captured(store: &impl Store) -> Vec<u8> {
    let mut bytes = Vec::new();
    store.capture().await.unwrap().write_to(&mut bytes).unwrap();
    bytes
}

fn holding(state: &[u8]) -> IdempotentStore<Lines> {
    IdempotentStore::new(Box::new(Lines(state.to_vec())), Arc::default())
}

async fn restored(bytes: &[u8]) -> IdempotentStore<Lines> {
    let mut store = holding(b"to be replaced");
    let mut snapshot = Snapshot::new(9, bytes.len() as u64, Cursor::new(bytes.to_vec()));
    store.restore_from(&mut snapshot).await.unwrap();
    store
}

#[tokio::test]
async fn a_key_gives_the_same_answer_until_it_is_too_old_also_after_a_snapshot() {
    let mut store = holding(b"");
    assert_eq!(one(&mut store, "a", "xx", 100).await, "2");
    assert!(one(&mut store, "b", "no", 101).await.contains("not this"));
    assert_eq!(one(&mut store, "c", "x", 102).await, "3");
    let mut store = restored(&captured(&store).await).await;
    assert_eq!(one(&mut store, "a", "xx", 124).await, "2");
    assert!(one(&mut store, "a", "x", 124).await.contains("with another command"));
    assert!(one(&mut store, "b", "no", 124).await.contains("not this"));
    assert_eq!(one(&mut store, "a", "xx", 125).await, "5", "a day has passed");
    assert_eq!(store.store.0, b"xxxxx");
}

/// Without answers, a snapshot is that of the Store, whatever that is.
#[tokio::test]
async fn any_state_comes_back() {
    for state in [&b""[..], b"short", &MAGIC, &[&MAGIC[..], b"and more"].concat(), &[7; 100_000]] {
        let mut store = holding(state);
        let bytes = captured(&store).await;
        assert!(state.starts_with(&MAGIC) || bytes == state);
        assert_eq!(restored(&bytes).await.store.0, state);
        one(&mut store, "k", "!", 1).await;
        let again = restored(&captured(&store).await).await;
        assert_eq!(again.store.0, [state, b"!"].concat());
        assert_eq!(again.cache.bytes(), store.cache.bytes());
    }
}

#[tokio::test]
async fn a_snapshot_that_ends_in_the_answers_is_refused() {
    let mut store = holding(b"");
    one(&mut store, "key", "x", 1).await;
    let bytes = captured(&store).await;
    let mut store = holding(b"");
    for end in MAGIC.len()..bytes.len() - 1 {
        let mut snapshot = Snapshot::new(9, end as u64, Cursor::new(bytes[..end].to_vec()));
        assert!(store.restore_from(&mut snapshot).await.is_err(), "{end} of {}", bytes.len());
    }
}

/// Whether a command is applied must not depend on the answers, which may differ between versions
/// of a program.
#[test]
fn large_answers_are_dropped_and_their_keys_stay() {
    let mut cache = IdempotencyCache::default();
    for number in 0..100_u64 {
        assert!(!is_known(&mut cache, &number.to_le_bytes(), V3));
        cache.record_reply(number, &Ok(vec![7; 1 << 20]), V3);
        assert!(cache.queues[PROGRAM].bytes <= MAX_REPLY_BYTES);
    }
    let command = Command::new(b"x", at(1, 1));
    for key in 0..100_u64 {
        let source = cache.classify(&command, &key.to_le_bytes(), &NewKeys::default());
        assert!(matches!(source, Source::Cached(answer) if answer.is_ok() == (key >= 36)), "{key}");
    }
}

#[test]
fn r65_only_the_last_generated_keys_are_remembered_and_they_evict_no_others() {
    let mut cache = IdempotencyCache::default();
    let key = |number: usize| key_at(number as u32, [0; 12]);
    assert!(!is_known(&mut cache, b"order", 5));
    assert!(!(0..MAX_KEYS + 10).any(|number| is_known(&mut cache, &key(number), 5)));
    assert_eq!((cache.queues[GENERATED].kept.len(), cache.by_key.len()), (MAX_KEYS, MAX_KEYS + 1));
    assert_eq!([10, 9].map(|number| is_known(&mut cache, &key(number), 5)), [true, false]);
    assert!(is_known(&mut cache, b"order", 5));
}

#[test]
fn r65_a_generated_key_keeps_its_queue_through_versions_and_snapshots() {
    let key = key_at(1, [0; 12]);
    for (first, retry, queue) in [(4, 5, PROGRAM), (5, 4, GENERATED)] {
        let mut cache = IdempotencyCache::default();
        assert!(!is_known(&mut cache, &key, first));
        let mut cache = IdempotencyCache::restored(cache.records().collect(), false);
        assert!(is_known(&mut cache, &key, retry));
        assert_eq!(cache.queues[queue].kept.front().map(|kept| kept.index), Some(0));
    }
}

#[test]
fn generated_keys_sort_by_their_time() {
    assert!(key_at(255, [0xff; 12]) < key_at(256, [0; 12]));
}

#[test]
fn r39_a_key_that_newer_ones_evict_moves_the_horizon() {
    let mut cache = IdempotencyCache::default();
    let attempt = |cache: &mut IdempotencyCache, since| {
        let command = Command { since, ..Command::new(b"x", at(5, 1)) };
        matches!(cache.classify(&command, b"key", &NewKeys::default()), Source::Store(_))
    };
    assert!(attempt(&mut cache, 4));
    for key in 0..MAX_KEYS {
        cache.classify(&Command::new(b"x", at(5, 1)), &key.to_le_bytes(), &NewKeys::default());
    }
    assert_eq!([4, 5].map(|since| attempt(&mut cache, since)), [false, true]);
}

/// Every replica gets the same log in other batches, and some begin with a snapshot.
#[tokio::test]
async fn batches_make_no_difference() {
    let seed = 0x0a5e;
    let mut rng = Rng::new(seed);
    let bytes = Vec::from_iter(0..=u8::MAX);
    let keys = Vec::from_iter((0..10_u8).flat_map(|n| [vec![n], key_at(0, [n; 12]).to_vec()]));
    let command = |index| {
        let key = rng.one_in(2).then(|| &keys[rng.below(20) as usize][..]);
        // A key usually comes with the same command.
        let data = key
            .filter(|_| !rng.one_in(10))
            .unwrap_or_else(|| &bytes[rng.below(256) as usize..][..1]);
        // Some attempts are older than the horizon.
        let since = Index::saturating_sub(index, rng.below(200)) | (rng.below(2) * SHORT_LIVED);
        let context = Context { protocol: 4 + rng.below(3) as u32, ..at(index, index / 4) };
        Command { key, since, ..Command::new(data, context) }
    };
    let commands = Vec::from_iter((1..400).map(command));
    let mut expected = None;
    for round in 0..20 {
        let mut store = holding(b"");
        let (mut rest, mut replies) = (&commands[..], Vec::new());
        while !rest.is_empty() {
            let most = if round == 0 { 0 } else { rng.below(40) as usize };
            let (batch, after) = rest.split_at((most + 1).min(rest.len()));
            let given = store.apply_commands(batch).await;
            assert_eq!(given.len(), batch.len(), "seed {seed}");
            replies.extend(given.into_iter().map(|r| r.map_err(|e| e.to_string())));
            rest = after;
            if round > 0 && rng.one_in(8) {
                store = restored(&captured(&store).await).await;
            }
        }
        let now = (replies, captured(&store).await);
        let same = expected.get_or_insert_with(|| now.clone()) == &now;
        assert!(same, "seed {seed} round {round}");
    }
}

/// A Store that is durable by itself gets the keys only if it knows them.
#[tokio::test]
async fn a_durable_store_without_answers_stops() {
    struct Durable(Lines);
    #[async_trait]
    impl Store for Durable {
        async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
            self.0.apply(message).await
        }
        async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
            self.0.query(query).await
        }
        fn applied(&self) -> Option<Index> {
            Some(0)
        }
    }
    let mut store = IdempotentStore::new(Box::new(Durable(Lines::default())), Arc::default());
    assert!(!store.remembers_answers());
    let command = Command::new(b"x", at(1, 1));
    assert_eq!(store.apply_commands(&[command]).await.len(), 1);
    let answers = store.apply_commands(&[command.with_key(b"key")]).await;
    assert!(matches!(&answers[..], [Err(Error::StoreFailed { index: 1, .. })]));
    assert_eq!(store.store.0.0, b"x");
}

#[test]
fn commands_that_end_with_their_own_checksum_are_told_apart() {
    let sealed = |data: &[u8]| [data, &crc32fast::hash(data).to_le_bytes()].concat();
    assert_ne!(fingerprint(&sealed(b"pay 1")), fingerprint(&sealed(b"pay 2")));
}

fn long_key(number: u64) -> Vec<u8> {
    let mut key = vec![b'k'; 1024];
    key[..8].copy_from_slice(&number.to_le_bytes());
    key
}

fn is_known(cache: &mut IdempotencyCache, key: &[u8], protocol: u32) -> bool {
    let command = Command::new(b"x", Context { protocol, ..at(1, 1) });
    matches!(cache.classify(&command, key, &NewKeys::default()), Source::Cached(_))
}

#[test]
fn long_keys_push_others_out_only_in_entries_of_version_2() {
    let fit = sized(100, MAX_KEY_BYTES / 1024);
    let mut cache = IdempotencyCache::default();
    // The small run begins close to the limit.
    cache.queues[PROGRAM].key_bytes = MAX_KEY_BYTES - fit * 1024;
    for number in 0..=fit {
        assert!(!is_known(&mut cache, &long_key(number), 2));
    }
    assert_eq!(cache.queues[PROGRAM].first, 1);
    for number in fit + 1..fit + 10 {
        assert!(!is_known(&mut cache, &long_key(number), 3));
    }
    assert_eq!(
        (cache.queues[PROGRAM].first, cache.queues[PROGRAM].key_bytes),
        (1, MAX_KEY_BYTES + 9 * 48)
    );
    for (number, protocol) in [(1, 3), (fit + 1, 3), (fit + 1, 2)] {
        assert!(is_known(&mut cache, &long_key(number), protocol), "{number} {protocol}");
    }
}

#[test]
fn large_answers_push_small_ones_out_only_in_entries_of_version_2() {
    for protocol in [2, 3] {
        let mut cache = IdempotencyCache::default();
        for (number, size) in (0..).zip([SMALL_BYTES, 40 << 20, 40 << 20]) {
            assert!(!is_known(&mut cache, &long_key(number), protocol));
            cache.record_reply(number, &Ok(vec![7; size]), protocol);
        }
        let kept = [0, 1, 2].map(|number| cache.answer(number).is_ok());
        assert_eq!(kept, [protocol == 3, false, true]);
    }
}

#[tokio::test]
async fn a_long_key_and_the_age_of_the_oldest_key_survive_a_snapshot() {
    let (key, mut store) = ("k".repeat(1024), restored(b"").await);
    assert_eq!(store.oldest.age(Duration::from_secs(9 * 3600)), Duration::ZERO);
    assert_eq!(one(&mut store, &key, "a", 2).await, "1");
    let mut store = restored(&captured(&store).await).await;
    assert_eq!(store.oldest.age(Duration::from_secs(9 * 3600)), Duration::from_secs(7 * 3600));
    assert_eq!(one(&mut store, &key, "a", 3).await, "1");
}

#[tokio::test]
async fn replicas_forget_alike_whatever_their_batches_when_the_time_is_set_back() {
    let command = |index, hours| Command::new(b"x", Context { protocol: V3, ..at(index, hours) });
    let log = [
        command(1, 100).with_key(b"early"),
        command(2, 9000),
        command(3, 101),
        command(4, 101).with_key(b"early"),
        command(5, 9000).with_key(b"ahead"),
        command(6, 102),
        command(7, 125).with_key(b"ahead"),
        command(8, 127).with_key(b"ahead"),
    ];
    // Each bit of `ends` ends a batch after one entry.
    for ends in 0..1_u32 << log.len() {
        let mut store = holding(b"");
        for batch in log.chunk_by(|entry, _| ends >> (entry.context.index - 1) & 1 == 0) {
            store.apply_commands(batch).await;
        }
        assert_eq!(store.store.0.len(), 7, "only entry 7 is a repetition, with the ends {ends:b}");
    }
}

#[tokio::test]
async fn expired_keys_free_their_memory() {
    let mut store = holding(b"");
    for key in 0..1000 {
        one(&mut store, &key.to_string(), "", 100).await;
    }
    one(&mut store, "late", "", 200).await;
    assert!(store.cache.queues[PROGRAM].kept.capacity() + store.cache.by_key.capacity() < 100);
}

#[tokio::test]
async fn r65_a_chain_is_applied_only_in_order_from_version_5_on() {
    let links = [(1, "b"), (0, "a"), (3, "c"), (1, "b"), (2, "no"), (3, "c"), (1, "b")];
    let links = links.map(|(position, data)| (chained(&key_at(0, [0; 12]), position), data));
    for (protocol, expected) in [(4, b"bac"), (5, b"abc")] {
        let context = Context { protocol, ..at(2, 1) };
        let batch = links.each_ref().map(|(key, data)| Command {
            since: 1,
            ..Command::new(data.as_bytes(), context).with_key(key)
        });
        let mut store = holding(b"");
        store.apply_commands(&batch).await;
        assert_eq!(store.store.0, expected);
    }
}

/// A client sends the rest of such a chain again under new keys, so it would be applied twice.
async fn a_refusal_for_space_ends_a_chain(store: Box<dyn Store>) {
    let keys = [0, 1, 2].map(|position| chained(&key_at(0, [0; 12]), position));
    let mut batch = [1, 2, 3].map(|offset: u32| {
        let context = Context { protocol: 5, offset, ..at(2, 1) };
        let command = Command::new(&[7], context).with_key(&keys[offset as usize - 1]);
        Command { since: 1, position: offset, ..command }
    });
    batch[1].handling = Handling::Refused;
    let replies = IdempotentStore::new(store, Arc::default()).apply_commands(&batch).await;
    let [Ok(_), Err(_), Err(Error::Rejected(reason))] = &replies[..] else { panic!("{replies:?}") };
    assert_eq!(reason, horizon::KEY_FORGOTTEN);
}

#[tokio::test]
async fn r65_a_refusal_for_space_ends_a_chain_in_memory() {
    a_refusal_for_space_ends_a_chain(Box::new(Lines::default())).await;
}

#[cfg(all(feature = "sqlite", feature = "testing"))]
#[tokio::test]
async fn r65_a_refusal_for_space_ends_a_chain_in_a_database() {
    use crate::state::sqlite::{self, Transaction};

    struct Table;
    impl sqlite::StateMachine for Table {
        type Command = u8;
        type Reply = usize;
        const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE list(number)")];

        fn apply(&self, tx: &Transaction<'_>, number: u8, _: &Context) -> Result<usize> {
            Ok(tx.execute("INSERT INTO list VALUES(?)", [number])?)
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let mut store = sqlite::open_migrated(dir.path(), Table).unwrap();
    store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    a_refusal_for_space_ends_a_chain(Box::new(store)).await;
}

#[tokio::test]
async fn r65_short_lived_keys_expire_alone_in_memory_and_in_snapshots() {
    for takes_snapshots in [false, true] {
        let mut store = holding(b"");
        for step in lifetimes::steps() {
            let before = store.store.0.len();
            let verdict = match store.apply_commands(&[step.command()]).await.pop().unwrap() {
                Ok(_) if store.store.0.len() > before => Verdict::New,
                Ok(_) => Verdict::Known,
                Err(_) => Verdict::Refused,
            };
            assert_eq!(verdict, step.verdict, "{step:?}");
            if takes_snapshots {
                store = restored(&captured(&store).await).await;
            }
        }
        assert_eq!(store.cache.by_key.len(), 1);
    }
}

/// The state after the first two short-lived keys have expired, with keys in every queue.
#[cfg(any(feature = "groups", feature = "sqlite"))]
async fn with_all_queues() -> IdempotentStore<Lines> {
    let mut store = holding(b"");
    for step in &lifetimes::steps()[..16] {
        store.apply_commands(&[step.command()]).await;
    }
    assert!(store.cache.queues.iter().all(|queue| !queue.kept.is_empty()));
    store
}

#[cfg(feature = "groups")]
#[tokio::test]
async fn r65_a_split_carries_short_lived_keys_and_their_horizon() {
    let cache = with_all_queues().await.cache;
    let all = Vec::from_iter(0..cache.by_key.len());
    assert!(cache.select(&all).records().eq(cache.records()));
}

#[cfg(feature = "sqlite")]
#[tokio::test]
async fn r65_a_conversion_carries_short_lived_keys_and_their_horizon() {
    let store = with_all_queues().await;
    let bytes = captured(&store).await;
    let mut snapshot = Snapshot::new(16, bytes.len() as u64, Cursor::new(bytes));
    let (keys, horizon) = exported::read(&mut snapshot).unwrap();
    assert_eq!((keys.len(), horizon.long), (store.cache.by_key.len(), 6));
}

//! The state machine: a map of keys to bytes. It needs no lock, because the library serialises
//! applies.

use std::collections::HashMap;
use std::io::BufReader;
use std::sync::Arc;

use async_trait::async_trait;
use bincode::Options;
use raftline::{DigestView, Error, Result, Snapshot, Store};
use serde::{Deserialize, Serialize};

/// A replicated command. `serde_bytes` lets bincode copy a value at once, and not byte by byte.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Put {
        key: String,
        #[serde(with = "serde_bytes")]
        value: Vec<u8>,
    },
    Delete {
        key: String,
    },
    /// Adds to the end of the value; a missing key counts as empty.
    Append {
        key: String,
        #[serde(with = "serde_bytes")]
        value: Vec<u8>,
    },
    /// Puts, if the key holds `expected` (None: if there is no such key).
    CompareAndSet {
        key: String,
        #[serde(with = "serde_bytes")]
        expected: Option<Vec<u8>>,
        #[serde(with = "serde_bytes")]
        value: Vec<u8>,
    },
}

impl Command {
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        Ok(bincode::serialize(self)?)
    }
}

/// The Store's reply to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Written {
    /// Whether the key was there before.
    pub(crate) existed: bool,
    /// Whether the write changed anything: false where a comparison failed.
    pub(crate) changed: bool,
}

impl Written {
    pub(crate) fn decode(reply: &[u8]) -> Result<Self> {
        Ok(bincode::deserialize(reply)?)
    }
}

/// Keys and values.
#[derive(Debug, Default)]
pub(crate) struct Kv {
    /// Shared with the view of a comparison. The first write during a comparison copies it.
    map: Arc<HashMap<String, Vec<u8>>>,
}

/// The answer of a query: nothing for a missing key, else 1 and the value. An empty value is not
/// a missing key.
pub(crate) fn decode_value(mut answer: Vec<u8>) -> Option<Vec<u8>> {
    if answer.is_empty() {
        return None;
    }
    answer.remove(0);
    Some(answer)
}

impl Kv {
    fn write(&mut self, command: Command) -> Written {
        let map = Arc::make_mut(&mut self.map);
        let existed = match command {
            Command::Put { key, value } => map.insert(key, value).is_some(),
            Command::Delete { key } => {
                let existed = map.remove(&key).is_some();
                return Written { existed, changed: existed };
            }
            Command::Append { key, mut value } => {
                let existed = map.contains_key(&key);
                map.entry(key).or_default().append(&mut value);
                existed
            }
            Command::CompareAndSet { key, expected, value } => {
                let old = map.get(&key);
                let existed = old.is_some();
                if old != expected.as_ref() {
                    return Written { existed, changed: false };
                }
                map.insert(key, value);
                existed
            }
        };
        Written { existed, changed: true }
    }
}

#[async_trait]
impl Store for Kv {
    /// Answers with [`Written`].
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        // `check` has passed, so a newer program knows this command. A rejection would let the
        // replicas differ.
        let written = self.write(bincode::deserialize(message).map_err(Error::fatal)?);
        Ok(bincode::serialize(&written)?)
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        let key = std::str::from_utf8(query).map_err(|_| "a key is text")?;
        Ok(self.map.get(key).map_or_else(Vec::new, |value| [&[1], value.as_slice()].concat()))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(bincode::serialize(&*self.map)?)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.map = Arc::new(bincode::deserialize(snapshot)?);
        Ok(())
    }

    /// The order of a `HashMap` differs between nodes, so the bytes of a snapshot do, too.
    async fn digest(&self) -> Result<Option<DigestView>> {
        let map = self.map.clone();
        Ok(Some(DigestView::new(move |hasher| {
            for (key, value) in &*map {
                hasher.unordered(&[key.as_bytes(), value])?;
            }
            Ok(())
        })))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn check(message: &[u8]) -> Result<()> {
        bincode::deserialize::<Command>(message)?;
        Ok(())
    }

    /// Decodes one pair at a time, so that the check needs no second copy of the map.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        // With the limit, a wrong length is an error and not a huge allocation.
        let codec = bincode::options().with_fixint_encoding().with_limit(snapshot.size());
        let mut input = BufReader::new(snapshot);
        let pairs: u64 = codec.deserialize_from(&mut input)?;
        for _ in 0..pairs {
            let _: (String, Vec<u8>) = codec.deserialize_from(&mut input)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_says_whether_the_key_was_there_and_whether_it_changed_anything() {
        let mut kv = Kv::default();
        let key = || "k".to_owned();
        let cas = |expected: Option<&[u8]>| Command::CompareAndSet {
            key: key(),
            expected: expected.map(<[u8]>::to_vec),
            value: b"new".to_vec(),
        };
        let writes = [
            (Command::Delete { key: key() }, (false, false)),
            (cas(Some(b"")), (false, false)),
            (cas(None), (false, true)),
            (cas(None), (true, false)),
            (Command::Append { key: key(), value: b"er".to_vec() }, (true, true)),
            (cas(Some(b"new")), (true, false)),
            (cas(Some(b"newer")), (true, true)),
            (Command::Put { key: key(), value: Vec::new() }, (true, true)),
            (Command::Delete { key: key() }, (true, true)),
        ];
        for (command, (existed, changed)) in writes {
            let what = format!("{command:?}");
            assert_eq!(kv.write(command), Written { existed, changed }, "{what}");
        }
        assert!(kv.map.is_empty());
    }

    #[tokio::test]
    async fn a_digest_shows_the_pairs_at_its_start_in_any_order() -> Result<(), raftline::BoxError>
    {
        let put = |n: u8| Command::Put { key: n.to_string(), value: vec![n] };
        let (mut up, mut down) = (Kv::default(), Kv::default());
        for n in 0..50 {
            up.write(put(n));
            down.write(put(49 - n));
        }
        let view = async |kv: &Kv| kv.digest().await.ok().flatten().ok_or("no view");
        let before = view(&up).await?;
        up.write(Command::Append { key: "7".to_owned(), value: vec![0] });
        let other = view(&down).await?.compute()?;
        assert_eq!(before.compute()?, other);
        assert_ne!(view(&up).await?.compute()?, other);
        Ok(())
    }

    #[test]
    fn the_check_accepts_a_snapshot_of_the_map_and_nothing_else() {
        let accepts = |bytes: &[u8]| {
            let body = std::io::Cursor::new(bytes.to_vec());
            Kv::check_snapshot(&mut Snapshot::new(1, bytes.len() as u64, body)).is_ok()
        };
        let map = HashMap::from([("a".to_owned(), vec![1u8; 9]), ("b".to_owned(), Vec::new())]);
        let whole = bincode::serialize(&map).expect("a map is encoded");
        assert!(accepts(&whole));
        assert!(!accepts(&whole[..whole.len() - 1]) && !accepts(&[0x7f; 64]));
    }
}

//! The workload: a map that every variant replicates, and the command that changes it.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

/// Number of distinct keys.
pub const KEYS: u64 = 100_000;
/// With so few, a `StateMachine` stays below the size at which a snapshot moves the leadership.
pub const FEW_KEYS: u64 = 1000;
/// Bytes of a key.
pub const KEY: usize = 8;

type Map = HashMap<u64, Vec<u8>>;

/// The map; clones share it.
#[derive(Clone, Debug, Default)]
pub struct Kv(Arc<RwLock<Map>>);

/// A command: the key, then `payload` bytes of value.
pub fn put(key: u64, payload: usize) -> Vec<u8> {
    let mut command = Vec::with_capacity(KEY + payload);
    command.extend_from_slice(&key.to_le_bytes());
    command.resize(KEY + payload, b'x');
    command
}

/// Splits a command into key and value. A command that is too short, which no client sends, gives
/// key 0.
pub fn parts(command: &[u8]) -> (u64, &[u8]) {
    let split = command.split_first_chunk::<KEY>();
    split.map_or((0, &[]), |(key, value)| (u64::from_le_bytes(*key), value))
}

impl Kv {
    /// Applies a command.
    pub fn apply(&self, command: &[u8]) {
        let (key, value) = parts(command);
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(key, value.to_vec());
    }

    /// The value of a key; empty when there is none.
    pub fn get(&self, key: u64) -> Vec<u8> {
        let map = self.0.read().unwrap_or_else(PoisonError::into_inner);
        map.get(&key).cloned().unwrap_or_default()
    }

    /// Serializes the map as a sequence of key, length and value.
    pub fn snapshot(&self) -> Vec<u8> {
        let map = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let mut out = Vec::with_capacity(map.values().map(|v| KEY + 4 + v.len()).sum());
        for (key, value) in map.iter() {
            out.extend_from_slice(&key.to_le_bytes());
            out.extend_from_slice(&(value.len() as u32).to_le_bytes());
            out.extend_from_slice(value);
        }
        out
    }

    /// Replaces the map with the contents of a snapshot.
    pub fn restore(&self, snapshot: &[u8]) {
        let (mut map, mut rest) = (Map::new(), snapshot);
        while let Some((key, tail)) = rest.split_first_chunk::<KEY>() {
            let Some((len, tail)) = tail.split_first_chunk::<4>() else { break };
            let Some((value, tail)) = tail.split_at_checked(u32::from_le_bytes(*len) as usize)
            else {
                break;
            };
            map.insert(u64::from_le_bytes(*key), value.to_vec());
            rest = tail;
        }
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = map;
    }
}

//! The messages of peers that wait for the next steps of their replicas. All replicas share one
//! buffer, and one bound.

use slab::Slab;
use smallvec::SmallVec;

use crate::types::Message;

/// The maximum size of the messages that wait, in bytes. Raft resends the rest.
const MAX_BYTES: usize = 64 << 20;
/// The buffer keeps room for at most this many messages for each replica that is awake.
const KEPT_PER_REPLICA: usize = 8;

/// The places of one replica's messages, in the order of their arrival.
pub(super) type Keys = SmallVec<[usize; 2]>;

#[derive(Debug, Default)]
pub(super) struct Waiting {
    messages: Slab<Message>,
    bytes: usize,
}

impl Waiting {
    /// Returns false if the message is dropped, because too many bytes wait.
    pub(super) fn push(&mut self, keys: &mut Keys, message: Message) -> bool {
        let fits = self.bytes < MAX_BYTES;
        if fits {
            self.bytes += message.size();
            keys.push(self.messages.insert(message));
        }
        fits
    }

    /// Removes the messages of one replica, and passes each to `take`.
    pub(super) fn drain(&mut self, keys: &mut Keys, mut take: impl FnMut(Message)) {
        for message in std::mem::take(keys).into_iter().map(|key| self.messages.remove(key)) {
            self.bytes -= message.size();
            take(message);
        }
    }

    /// Frees an empty buffer that is larger than this many awake replicas need.
    pub(super) fn shrink(&mut self, awake: usize) {
        if self.messages.is_empty() && self.messages.capacity() > awake * KEPT_PER_REPLICA {
            self.messages = Slab::new();
        }
    }
}

#[test]
fn a_replica_gets_its_own_messages_in_order_and_that_frees_their_bytes() {
    let (mut waiting, mut keys) = (Waiting::default(), [Keys::new(), Keys::new()]);
    let append = |index| crate::transport::recorder::append(1, 2, index, MAX_BYTES / 4);
    let kept = [0, 1, 0, 0, 1]
        .map(|at| waiting.push(&mut keys[at], append(waiting.messages.len() as u64)));
    assert_eq!(kept, [true, true, true, true, false]);
    let mut taken = Vec::new();
    waiting.drain(&mut keys[0], |message| taken.push(message));
    assert!(taken == [0, 2, 3].map(append) && keys[0].is_empty());
    waiting.shrink(0);
    assert!(waiting.push(&mut keys[1], append(4)));
    waiting.drain(&mut keys[1], drop);
    waiting.shrink(0);
    assert_eq!((waiting.bytes, waiting.messages.capacity()), (0, 0));
}

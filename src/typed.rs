//! A state machine in your own types: the library encodes commands, replies and snapshots.
//!
//! It is a thin layer over [`Store`]; nothing below knows it. Invariants:
//! - A command that does not decode never enters the log through a node that knows better.
//! - If a replica cannot decode a committed command, it stops. It never skips the command, because its state
//!   would then differ from that of the others.

mod nil;

use std::fmt;
use std::io::Read as _;
use std::marker::PhantomData;
use std::net::ToSocketAddrs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, PoisonError, RwLock};

use async_trait::async_trait;
use serde::Serialize;
use serde::de::DeserializeOwned;
use slog::Logger;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::raft::Raft;
use crate::store::stream::Snapshot;
use crate::store::{self, Context, Store};
use crate::types::Index;

/// No MessagePack value begins with this byte. Later versions of the format will, followed by their number.
const LATER_FORMAT: u8 = 0xc1;

/// Your state, and what a command does to it.
///
/// ```
/// use std::collections::BTreeMap;
///
/// use raftline::{Context, StateMachine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Bank(BTreeMap<String, u64>);
///
/// #[derive(Serialize, Deserialize)]
/// enum Command {
///     Deposit { to: String, amount: u64 },
///     Transfer { from: String, to: String, amount: u64 },
/// }
///
/// impl StateMachine for Bank {
///     type Command = Command;
///     type Reply = Result<(), String>;
///
///     fn apply(&mut self, command: Command, _: &Context) -> Result<(), String> {
///         match command {
///             Command::Deposit { to, amount } => *self.0.entry(to).or_default() += amount,
///             Command::Transfer { from, to, amount } => {
///                 let held = self.0.get_mut(&from).filter(|held| **held >= amount);
///                 *held.ok_or("overdrawn")? -= amount;
///                 *self.0.entry(to).or_default() += amount;
///             }
///         }
///         Ok(())
///     }
/// }
/// ```
///
/// `apply` must be deterministic, like [`Store::apply`]: no clock, no random numbers, no order of a `HashMap`.
/// While a snapshot is encoded, nothing is applied. For a state of many hundred megabytes, implement [`Store`].
///
/// # New versions of your types
/// Fields and variants are stored by their names. A field that you add needs `#[serde(default)]`. A command with
/// a new variant or a new field may be proposed only when every node runs the program that knows it: older programs
/// ignore the field. [`StateMachine::needs`] holds it back until then.
/// A node that cannot decode a command stops, and says so.
pub trait StateMachine: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// What callers propose.
    type Command: Serialize + DeserializeOwned;
    /// What a caller gets for its command. Use a `Result` if a command can be refused.
    type Reply: Serialize + DeserializeOwned;

    /// Changes the state. Every node applies the same commands in the same order. The context has the agreed
    /// time, which replaces the clock of the machine.
    fn apply(&mut self, command: Self::Command, context: &Context) -> Self::Reply;

    /// The [`Config::program_version`] that every member must run before this command may be proposed. Default: 0,
    /// any.
    fn needs(command: &Self::Command) -> u32 {
        let _ = command;
        0
    }
}

/// How values become bytes, in the log and in snapshots. All nodes of a cluster need the same one.
pub trait Codec: Send + Sync + 'static {
    /// Encodes a value.
    ///
    /// # Errors
    /// A text that says what cannot be encoded.
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String>;

    /// Decodes a value.
    ///
    /// # Errors
    /// A text that says what is wrong with the bytes.
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String>;
}

/// The default codec: [MessagePack](https://msgpack.org), with the names of fields and variants.
///
/// It refuses to encode `Some(None)` and `Some(())`, because it would read them as `None`.
#[derive(Clone, Copy, Debug)]
pub struct MessagePack;

impl Codec for MessagePack {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        nil::check(value).and_then(|()| rmp_serde::to_vec_named(value)).map_err(|e| e.to_string())
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        if let [LATER_FORMAT, version, ..] = bytes {
            return Err(format!(
                "it has format {version}, and this release of raftline reads format 1"
            ));
        }
        rmp_serde::from_slice(bytes).map_err(|e| e.to_string())
    }
}

/// A state, and the index of the last entry whose commands it was given.
struct Applied<M> {
    machine: M,
    index: Index,
}

/// The [`Store`] of a [`StateMachine`].
pub struct Machine<M, C = MessagePack> {
    state: Arc<RwLock<Applied<M>>>,
    codec: PhantomData<C>,
}

impl<M, C> Clone for Machine<M, C> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), codec: PhantomData }
    }
}

impl<M: StateMachine, C: Codec> Machine<M, C> {
    /// Wraps a state machine. [`Raft::typed`] does it for you; for the other constructors of [`Raft`], give them
    /// a clone, and keep the original for [`Machine::handle`].
    pub fn new(state: M) -> Self {
        Self {
            state: Arc::new(RwLock::new(Applied { machine: state, index: 0 })),
            codec: PhantomData,
        }
    }

    /// The handle that calls this state machine through the mailbox of its node.
    pub fn handle(&self, mailbox: Mailbox) -> Handle<M, C> {
        Handle { mailbox, state: self.state.clone(), codec: PhantomData }
    }
}

impl<M, C> fmt::Debug for Machine<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine").finish_non_exhaustive()
    }
}

fn apply<M: StateMachine, C: Codec>(
    state: &mut M,
    command: &store::Command<'_>,
) -> Result<Vec<u8>> {
    let decoded = C::decode(command.data).map_err(|reason| {
        Error::fatal(format!(
            "this program cannot decode a command of {} bytes ({reason}): a newer version of it, or another \
             program, has proposed the command. Start that one here",
            command.data.len()
        ))
    })?;
    let reply = state.apply(decoded, &command.context);
    // Only the caller misses the reply, so the node goes on.
    C::encode(&reply).map_err(|reason| {
        Error::rejected(format!(
            "the command was applied, and its reply cannot be encoded: {reason}"
        ))
    })
}

#[async_trait]
impl<M: StateMachine, C: Codec> Store for Machine<M, C> {
    async fn apply_commands(&mut self, batch: &[store::Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut replies = Vec::with_capacity(batch.len());
        // Readers see whole entries, so that an index says what they have seen.
        for entry in batch.chunk_by(|a, b| a.context.index == b.context.index) {
            let index = entry.first().map_or(0, |first| first.context.index);
            // A panic poisons the lock, so that nobody reads half a command.
            let applied = catch_unwind(AssertUnwindSafe(|| {
                let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                for command in entry {
                    match apply::<M, C>(&mut state.machine, command) {
                        reply @ (Ok(_) | Err(Error::Rejected(_))) => replies.push(reply),
                        Err(failure) => return Err(failure),
                    }
                }
                state.index = index;
                Ok(())
            }));
            if let Err(failure) = applied.unwrap_or_else(|p| Err(store::Panicked::error(&*p))) {
                replies.push(Err(failure));
                break;
            }
        }
        replies
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Err(Error::rejected(
            "this state machine is read with typed::Handle::read, not with queries",
        ))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let state = self.state.read().map_err(|_| Error::fatal("apply has panicked"))?;
        C::encode(&state.machine)
            .map_err(|reason| Error::fatal(format!("the state cannot be encoded: {reason}")))
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let state = C::decode(snapshot).map_err(|reason| {
            Error::fatal(format!(
                "this program cannot decode the snapshot ({reason}): another version of it has written the \
                 snapshot. Start that version, or give new fields a default"
            ))
        })?;
        self.state.write().unwrap_or_else(PoisonError::into_inner).machine = state;
        self.state.clear_poison();
        Ok(())
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        let decoded = C::decode::<M>(&bytes).map(drop);
        decoded.map_err(|reason| {
            Error::fatal(format!("this program cannot decode the state: {reason}"))
        })
    }

    fn repeats_are_equal(&self) -> bool {
        false
    }

    fn check(message: &[u8]) -> Result<()> {
        let decoded = C::decode::<M::Command>(message);
        decoded.map(drop).map_err(|reason| Error::Rejected(format!("not a command: {reason}")))
    }
}

/// Calls a replicated [`StateMachine`]. Cheap to clone.
pub struct Handle<M, C = MessagePack> {
    mailbox: Mailbox,
    state: Arc<RwLock<Applied<M>>>,
    codec: PhantomData<C>,
}

impl<M, C> Clone for Handle<M, C> {
    fn clone(&self) -> Self {
        Self { mailbox: self.mailbox.clone(), state: self.state.clone(), codec: PhantomData }
    }
}

impl<M, C> fmt::Debug for Handle<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("mailbox", &self.mailbox).finish_non_exhaustive()
    }
}

impl<M: StateMachine, C: Codec> Handle<M, C> {
    /// Replicates a command, and returns the reply of [`StateMachine::apply`].
    ///
    /// # Errors
    /// As [`Mailbox::propose`]: [`Error::outcome`] says whether the command took effect. `NotReady` if a member runs
    /// a program that is too old for the command ([`StateMachine::needs`]).
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        let left = self.mailbox.await_versions(0, M::needs(&command)).await?;
        let command = Self::encode(&command)?;
        Self::decode(&self.mailbox.with_timeout(left).propose(command).await?)
    }

    /// As [`Handle::propose`], for callers that may ask again themselves. See [`Mailbox::propose_once`].
    /// The key alone counts: another command under a used key gets the reply to the first one.
    ///
    /// # Errors
    /// As [`Mailbox::propose_once`].
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        let left = self.mailbox.await_versions(0, M::needs(&command)).await?;
        let command = Self::encode(&command)?;
        Self::decode(&self.mailbox.with_timeout(left).propose_once(key, command).await?.data)
    }

    fn encode(command: &M::Command) -> Result<Vec<u8>> {
        C::encode(command)
            .map_err(|reason| Error::Invalid(format!("the command cannot be encoded: {reason}")))
    }

    fn decode(reply: &[u8]) -> Result<M::Reply> {
        C::decode(reply).map_err(|reason| {
            Error::unknown(format!(
                "the command was applied, and its reply cannot be decoded: {reason}"
            ))
        })
    }

    /// Reads the state of this node. `look` sees every write that was acknowledged before the call. Keep it
    /// short, because nothing is applied here meanwhile.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`].
    pub async fn read<R>(&self, look: impl FnOnce(&M) -> R) -> Result<R> {
        Ok(self.read_indexed(look).await?.0)
    }

    /// As [`Handle::read`], and returns the index after which [`Mailbox::changes`] goes on from what `look` has
    /// seen. [`Codec::decode`] reads the commands of that stream.
    ///
    /// # Errors
    /// As [`Handle::read`].
    pub async fn read_indexed<R>(&self, look: impl FnOnce(&M) -> R) -> Result<(R, Index)> {
        let least = self.mailbox.read_index().await?;
        let state = self.state.read().map_err(|_| Error::ShuttingDown)?;
        Ok((look(&state.machine), state.index.max(least)))
    }

    /// Reads whatever the state of this node holds, and asks nobody.
    ///
    /// # Errors
    /// `ShuttingDown` if [`StateMachine::apply`] has panicked: the state may hold half a command, and the node ends.
    pub fn peek<R>(&self, look: impl FnOnce(&M) -> R) -> Result<R> {
        Ok(look(&self.state.read().map_err(|_| Error::ShuttingDown)?.machine))
    }

    /// Everything else that the node offers: status, members, leadership, shutdown.
    pub fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }
}

impl<M: StateMachine> Raft<Machine<M>> {
    /// Like [`Raft::new`], for a state machine in your own types. The handle calls it.
    ///
    /// # Errors
    /// As [`Raft::new`].
    pub fn typed<A: ToSocketAddrs>(
        listen: A,
        state: M,
        logger: Logger,
        config: Config,
    ) -> Result<(Self, Handle<M>)> {
        let machine = Machine::new(state);
        let raft = Self::new(listen, machine.clone(), logger, config)?;
        let handle = machine.handle(raft.mailbox());
        Ok((raft, handle))
    }
}

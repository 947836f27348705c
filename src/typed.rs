//! A state machine in your own types: the library encodes commands, replies and snapshots.
//!
//! It is a thin layer over [`Store`]; nothing below knows it. Invariants:
//! - A command that does not decode never enters the log through a node that knows better.
//! - If a replica cannot decode a committed command, it stops. It never skips the command, because its state
//!   would then differ from that of the others.
//! - No command, reply or snapshot is used before its bytes were decoded again.

mod codec;
mod depth;
mod narrow;
mod shape;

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
use crate::store::stream::{Capture, Snapshot};
use crate::store::{self, Context, Store};
use crate::types::Index;
pub use codec::MessagePack;
use codec::{Checked, Subject, Unchecked, decode_as, decode_stored, encode_checked};

const UNKNOWN_COMMAND: &str = "The program that proposed the command could decode it, so that was an older or a newer \
    version of it, or another program. Start that one here";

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
/// While a snapshot is encoded, nothing is applied. It is then decoded on another thread, as a check, which takes the
/// memory of a second state. For a state of many hundred megabytes, implement [`Store`].
///
/// # New versions of your types
/// Fields and variants are stored by their names. A field that you add needs `#[serde(default)]`. A field or variant
/// that you rename needs `#[serde(rename = "old name")]`: with a default alone, its stored value is lost without an
/// error. A field with `#[serde(skip)]` is reset by each snapshot, so `apply` must not depend on it. A command with
/// a new variant or a new field may be proposed only when every node runs the program that knows it: older programs
/// ignore the field. [`StateMachine::needs`] holds it back until then.
/// A node that cannot decode a command stops, and says so.
pub trait StateMachine: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// What callers propose.
    type Command: Serialize + DeserializeOwned;
    /// What a caller gets for its command. Use a `Result` if a command can be refused.
    type Reply: Serialize + DeserializeOwned;

    /// Changes the state. Every node applies the same commands in the same order. Use
    /// [`Context::time`] instead of the system clock.
    ///
    /// **Change only the state.** A side effect, such as sending a message or spawning a proposal,
    /// happens on every node, and again whenever the log is replayed after a restart. Act on the
    /// reply of [`Handle::propose`] instead.
    ///
    /// **Do not call this node's [`Handle`] or [`Mailbox`].** A proposal or a read would wait for
    /// `apply` to return, so it fails with [`Error::Reentrant`]. [`Handle::peek`] would deadlock.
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

/// Decodes the commands of one entry. All are decoded before one is applied, so readers never see half an entry.
fn decode_entry<M: StateMachine, C: Codec>(
    entry: &[store::Command<'_>],
) -> Result<Vec<M::Command>> {
    let decode = |command: &store::Command<'_>| {
        decode_stored::<_, C>(command.data).map_err(|reason| Error::StoreFailed {
            index: command.context.index,
            reason: format!(
                "this program cannot decode a command of {} bytes ({reason})",
                command.data.len()
            ),
            remedy: UNKNOWN_COMMAND,
        })
    };
    entry.iter().map(decode).collect()
}

/// A reply may have any format: a caller that cannot read it could not read an older one either.
fn encode_reply<M: StateMachine, C: Codec>(reply: &M::Reply) -> Result<Vec<u8>> {
    // Only the caller misses the reply, so the node goes on.
    codec::encode_reply::<_, C>(reply).map_err(|reason| {
        Error::rejected(format!(
            "the command was applied, and its reply cannot be encoded: {reason}"
        ))
    })
}

fn decode_state<M: StateMachine, C: Codec>(snapshot: &[u8]) -> Result<M> {
    decode_stored::<M, C>(snapshot).map_err(|reason| {
        Error::fatal(format!(
            "this program cannot decode the snapshot ({reason}). If the types of the state have changed, start the \
             version that wrote it, or give each new field #[serde(default)] and each renamed field or variant \
             #[serde(alias = \"old name\")]: a default in place of an alias loses the data of the field"
        ))
    })
}

fn unencodable(reason: &str) -> String {
    format!("the state cannot be encoded: {reason}")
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
                let commands = decode_entry::<M, C>(entry)?;
                let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                for (decoded, command) in commands.into_iter().zip(entry) {
                    let reply = state.machine.apply(decoded, &command.context);
                    replies.push(encode_reply::<M, C>(&reply));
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

    async fn capture(&self) -> Result<Capture> {
        let state = self.state.read().map_err(|_| Error::fatal("apply has panicked"))?;
        let encoded = Unchecked::new::<M, C>(Subject::State, &state.machine);
        let encoded = encoded.map_err(|reason| Error::fatal(unencodable(&reason)))?;
        Ok(Capture::checked(encoded.size(), move |out, protocol| {
            let checked = encoded.check::<M, C>().map_err(|reason| unencodable(&reason))?;
            if checked.protocol > protocol {
                return Err(unencodable(&format!(
                    "it needs protocol version {}, and the cluster uses {protocol}: upgrade every member, and do not \
                     hold the version back with Config::max_protocol",
                    checked.protocol
                ))
                .into());
            }
            Ok(out.write_all(&checked.bytes)?)
        }))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.capture().await?.write_to(&mut bytes)?;
        Ok(bytes)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let state = decode_state::<M, C>(snapshot)?;
        self.state.write().unwrap_or_else(PoisonError::into_inner).machine = state;
        self.state.clear_poison();
        Ok(())
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        decode_state::<M, C>(&bytes).map(drop)
    }

    fn repeats_are_equal(&self) -> bool {
        false
    }

    fn check(message: &[u8]) -> Result<()> {
        let decoded = decode_as::<M::Command, C>(Subject::Message, message);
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
    /// a program that is too old for the command ([`StateMachine::needs`]), or a release that cannot read it. `Invalid`
    /// if the command would not come back unchanged from its bytes.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        let (mailbox, command) = self.prepare(command).await?;
        Self::decode(&mailbox.propose(command).await?)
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
        let (mailbox, command) = self.prepare(command).await?;
        Self::decode(&mailbox.propose_once(key, command).await?.data)
    }

    /// Encodes a command, and waits until every member can read it. Returns a mailbox with the rest of the deadline.
    async fn prepare(&self, command: M::Command) -> Result<(Mailbox, Vec<u8>)> {
        let program = M::needs(&command);
        let Checked { bytes, protocol } = match encode_checked::<_, C>(&command) {
            Ok(checked) => checked,
            Err(reason) => {
                // Dropping a value recurses, too.
                depth::with_stack(depth::MAX_STORED_DEPTH, || drop(command));
                return Err(Error::Invalid(format!("the command cannot be encoded: {reason}")));
            }
        };
        let left = self.mailbox.await_versions(protocol, program).await?;
        Ok((self.mailbox.with_timeout(left), bytes))
    }

    fn decode(reply: &[u8]) -> Result<M::Reply> {
        decode_stored::<_, C>(reply).map_err(|reason| {
            Error::rejected(format!(
                "the command was applied, and its reply cannot be decoded: {reason}"
            ))
        })
    }

    /// Reads the state of this node. `inspect` sees every write that was acknowledged before the call. Keep it
    /// short, because nothing is applied here meanwhile.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`].
    pub async fn read<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<R> {
        Ok(self.read_indexed(inspect).await?.0)
    }

    /// As [`Handle::read`], and returns the index after which [`Mailbox::changes`] goes on from what `inspect` has
    /// seen. [`Codec::decode`] reads the commands of that stream.
    ///
    /// # Errors
    /// As [`Handle::read`].
    pub async fn read_indexed<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<(R, Index)> {
        let least = self.mailbox.read_index().await?;
        let state = self.state.read().map_err(|_| Error::ShuttingDown)?;
        Ok((inspect(&state.machine), state.index.max(least)))
    }

    /// Reads whatever the state of this node holds, and asks nobody.
    ///
    /// # Errors
    /// `ShuttingDown` if [`StateMachine::apply`] has panicked: the state may hold half a command, and the node ends.
    pub fn peek<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<R> {
        Ok(inspect(&self.state.read().map_err(|_| Error::ShuttingDown)?.machine))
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

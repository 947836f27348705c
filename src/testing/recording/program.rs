//! The program under test, without its types, and the calls of its Stores.
//!
//! Every call of the user's code runs under the watchdog, and its panic becomes an error.

use std::fmt;
use std::io::Cursor;
use std::sync::Arc;

use super::file::{Checkpoint, Data, Entry, Reply};
use super::value::Value;
use crate::error::Error;
#[cfg(feature = "typed")]
use crate::state::typed::{Codec, StateMachine};
use crate::store::consent::{self, Standing};
use crate::store::digest::of_last_batch;
use crate::store::stream::Snapshot;
use crate::store::{Command, Context, Store, wake};
use crate::testing::contain::{contained, contained_future, last_place};
use crate::testing::watch::{Calls, patience, watched};
use crate::types::{Incarnation, Index};

/// One version of the user's program.
#[derive(Clone)]
pub(super) struct Program {
    pub(super) version: u32,
    pub(super) new: Arc<dyn Fn() -> Box<dyn Store> + Send + Sync>,
    /// None for a Store, whose bytes are opaque.
    pub(super) types: Option<Types>,
    pub(super) queries: Vec<Vec<u8>>,
    pub(super) ignored: Vec<String>,
    pub(super) reply_format: u32,
}

type Decode = fn(&[u8]) -> Result<Value, String>;

/// Decodes bytes with the types of a state machine.
#[derive(Clone, Copy)]
pub(super) struct Types {
    command: Decode,
    reply: Decode,
    state: Decode,
    /// The fields with a value that the types do not know, in a state.
    pub(super) lost: fn(&[u8]) -> Option<String>,
}

#[cfg(feature = "typed")]
impl Types {
    pub(super) fn of<M: StateMachine, C: Codec>() -> Self {
        use super::serializer::to_value;
        Self {
            command: |bytes| to_value(&C::decode::<M::Command>(bytes)?),
            reply: |bytes| to_value(&C::decode::<M::Reply>(bytes)?),
            state: |bytes| to_value(&C::decode::<M>(bytes)?),
            lost: crate::state::typed::lost_fields::<M, C>,
        }
    }
}

/// What some bytes stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Command,
    Reply,
    State,
}

impl Part {
    /// The first word of a path.
    pub(super) fn root(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Reply => "reply",
            Self::State => "state",
        }
    }
}

/// What went wrong at an entry, and what to do.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) entry: Index,
    pub(super) field: Option<String>,
    pub(super) text: String,
}

impl Fault {
    pub(super) fn at(entry: Index, text: impl Into<String>) -> Self {
        Self { entry, field: None, text: text.into() }
    }

    /// Adds a line to the report.
    pub(super) fn and(mut self, line: impl fmt::Display) -> Self {
        self.text = format!("{}\n  {line}", self.text);
        self
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entry {
            0 => write!(f, "before the first entry: {}", self.text),
            entry => write!(f, "entry {entry}: {}", self.text),
        }
    }
}

impl Program {
    /// Runs `work` on a thread with a runtime and a paused clock of its own.
    pub(super) fn run<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(Session<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let program = self.clone();
        let ran = watched(patience(), move |calls| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_all().start_paused(true).build();
            let runtime = runtime.map_err(|e| Fault::at(0, format!("no tokio runtime: {e}")))?;
            // The calls catch their own panics. This catches that of a Store's destructor.
            let ran =
                runtime.block_on(contained_future(work(Session { program: &program, calls })));
            ran.unwrap_or_else(|panicked| Err(Fault::at(0, format!("a panic: {panicked}"))))
        });
        ran.unwrap_or_else(|hang| Err(Fault::at(hang.place.1, hang.text)))
    }
}

/// A program on its thread.
#[derive(Clone, Copy)]
pub(super) struct Session<'a> {
    pub(super) program: &'a Program,
    calls: &'a Calls,
}

impl<'a> Session<'a> {
    /// Decodes bytes with the program's types, if it has any.
    pub(super) fn decode(self, part: Part, bytes: &[u8]) -> Result<Option<Value>, String> {
        let Some(types) = self.program.types else { return Ok(None) };
        let decode = match part {
            Part::Command => types.command,
            Part::Reply => types.reply,
            Part::State => types.state,
        };
        contained(|| decode(bytes)).unwrap_or_else(|p| Err(format!("a panic: {p}"))).map(Some)
    }

    /// Like [`Session::decode`], for bytes that this program has written at `index`.
    pub(super) fn own(self, part: Part, index: Index, bytes: Vec<u8>) -> Result<Data, Fault> {
        let value = self.decode(part, &bytes).map_err(|reason| {
            Fault::at(index, format!("cannot read this program's own {}: {reason}", part.root()))
        })?;
        Ok(Data { bytes, value })
    }

    /// Creates an empty Store.
    pub(super) async fn open(self) -> Result<Replica<'a>, Fault> {
        let mut store =
            self.call(0, "creating a Store", async { Ok((self.program.new)()) }).await?;
        if let Some(applied @ 1..) = store.applied() {
            let text = format!(
                "a new Store has already applied entry {applied}: create a new database each time"
            );
            return Err(Fault::at(0, text));
        }
        self.call(0, "belongs_to", store.belongs_to(Incarnation::from_u128(1))).await?;
        Ok(Replica { session: self, store, index: 0, may_drop: false })
    }

    /// Creates a Store, and restores a snapshot.
    pub(super) async fn restore(self, snapshot: &Checkpoint) -> Result<Replica<'a>, Fault> {
        let (mut replica, bytes) = (self.open().await?, snapshot.state.bytes.clone());
        let mut stream =
            Snapshot::new(snapshot.index, bytes.len() as u64, Cursor::new(bytes)).of_replica();
        let restored = replica.store.restore_from(&mut stream);
        self.call(snapshot.index, "restoring the snapshot", restored).await?;
        Ok(Replica { index: snapshot.index, ..replica })
    }

    async fn call<T>(
        self,
        index: Index,
        name: &'static str,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Fault> {
        let _under = self.calls.enter((0, index), name, []);
        match contained_future(call).await {
            Ok(Ok(output)) => Ok(output),
            Ok(Err(error)) => {
                // There is a place if the Store has caught a panic.
                let place = last_place().map(|at| format!(" (at {at})")).unwrap_or_default();
                Err(Fault::at(index, format!("{name} fails: {error}{place}")))
            }
            Err(panicked) => Err(Fault::at(index, format!("{name} panics: {panicked}"))),
        }
    }
}

/// A Store of the program.
pub(super) struct Replica<'a> {
    session: Session<'a>,
    store: Box<dyn Store>,
    /// The last entry that is applied.
    index: Index,
    /// Whether a command may lose a field.
    pub(super) may_drop: bool,
}

/// All that can be seen of a state.
pub(super) struct View {
    /// The state of a state machine.
    pub(super) value: Option<Value>,
    pub(super) digest: Option<u64>,
    /// One for each query of the program.
    pub(super) answers: Vec<Reply>,
}

impl Replica<'_> {
    /// Whether the library passes idempotency keys to this Store.
    pub(super) fn takes_keys(&self) -> bool {
        self.store.applied().is_some() && self.store.remembers_answers()
    }

    /// Whether it is one of the library's databases, which only the log fills.
    pub(super) fn is_database(&self) -> bool {
        self.store.applied().is_some() && self.store.internals().is_some()
    }

    /// The deadline of a typed state.
    pub(super) async fn deadline(&self) -> Result<Option<u64>, Fault> {
        let deadline = async { wake::deadline(&*self.store, self.index) };
        self.session.call(self.index, "next_wake", deadline).await
    }

    /// Applies an entry. For a no-op, it returns the reply of the wake.
    pub(super) async fn apply(&mut self, entry: &Entry, version: u32) -> Result<Reply, Fault> {
        if entry.is_wake && self.store.internals().is_none() {
            let text = "the log wakes a state machine, and this Store is none";
            return Err(Fault::at(entry.index, text));
        }

        let context =
            Context::at(entry.index, entry.term, entry.millis).with_program_version(version);
        let command = Command::new(&entry.command.bytes, context);
        let batch = [Command { key: entry.key.as_deref(), is_no_op: entry.is_wake, ..command }];
        let applied = async {
            let advice = "raise the version, and gate the command that sets it";
            let consent = Arc::new(Standing { accepts: self.may_drop, version, advice });
            match consent::scope(consent, self.store.apply_commands(&batch)).await.pop() {
                Some(Ok(bytes)) => Ok(Ok(bytes)),
                Some(Err(Error::Rejected(reason))) => Ok(Err(reason)),
                Some(Err(error)) => Err(error),
                None => Err(Error::fatal("it returns no reply")),
            }
        };
        let name = if entry.is_wake { "the wake" } else { "apply" };
        let reply = self.session.call(entry.index, name, applied).await?;
        self.index = entry.index;

        match reply {
            Ok(_) if entry.is_wake => self.reply_of_wake().map(Ok),
            Ok(bytes) => self.session.own(Part::Reply, entry.index, bytes).map(Ok),
            Err(reason) => Ok(Err(reason)),
        }
    }

    /// The digest by which a node would compare the content of the reply to the last entry.
    pub(super) fn reply_digest(&self) -> Option<u32> {
        let (index, digest) = of_last_batch(&*self.store).last()?;
        (*index == self.index).then_some(digest.content)
    }

    /// The reply of the wake in the last entry. Without the program's types it is left out, because
    /// its bytes may depend on the order of a `HashMap`.
    fn reply_of_wake(&self) -> Result<Data, Fault> {
        let typed = self.store.internals().filter(|_| self.session.program.types.is_some());
        match typed.and_then(|typed| typed.journal().wakes.last()) {
            Some((_, Ok(bytes))) => self.session.own(Part::Reply, self.index, bytes.clone()),
            Some((_, Err(_))) | None => Ok(Data::default()),
        }
    }

    pub(super) async fn snapshot(&self) -> Result<Data, Fault> {
        let written = async {
            let mut bytes = Vec::new();
            self.store.capture().await?.write_to(&mut bytes)?;
            Ok(bytes)
        };
        let bytes = self.session.call(self.index, "taking a snapshot", written).await?;
        self.session.own(Part::State, self.index, bytes)
    }

    pub(super) async fn answers(&self) -> Result<Vec<Reply>, Fault> {
        let mut answers = Vec::new();
        for query in &self.session.program.queries {
            // An error of a query goes to its caller, and does not stop the node.
            let answer = async { Ok(self.store.query(query).await) };
            let answer = self.session.call(self.index, "a query", answer).await?;
            answers
                .push(answer.map(|bytes| Data { bytes, value: None }).map_err(|e| e.to_string()));
        }
        Ok(answers)
    }

    pub(super) async fn view(&self) -> Result<View, Fault> {
        let answers = self.answers().await?;
        let digest = async { Ok(self.store.digest().await?.map(|v| v.compute()).transpose()?) };
        let digest = self.session.call(self.index, "digest", digest).await?;
        if self.session.program.types.is_some() {
            return Ok(View { value: self.snapshot().await?.value, digest, answers });
        }
        if digest.is_none() && answers.is_empty() {
            let text = "the state cannot be compared: pass queries, or implement Store::digest";
            return Err(Fault::at(self.index, text));
        }
        Ok(View { value: None, digest, answers })
    }
}

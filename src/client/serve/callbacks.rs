//! Shows the program the commands, queries and changes of each client, in its own types (R66).
//!
//! The program registers callbacks with `authorize_commands`, `authorize_queries`, `filter_changes`
//! and `map_changes`. The service passes the bytes of each call to `command` or `query`. Those
//! decode the value with the `ValueTypes` of the served state, and run the callbacks on it. A change
//! is decoded once for many watchers, and passed to `change` for each.
//!
//! Invariants:
//! - The state gets the value that the callbacks have left, never the bytes of the client.
//! - A callback that could never run is an error, because the program relies on it.
//! - No other kind or operation leads around a callback, unless the program has allowed that.

use std::any::{Any, TypeId, type_name};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ServeOptions;
use super::access::{Callback, ClientCall, ClientOperation, verdict};
use super::limits::{Call, Limits};
use crate::error::{Error, Result};
use crate::state::typed::remote::{Encoded, encode_event};
use crate::state::typed::served::ValueTypes;
use crate::store::panic_text;

/// What a callback gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Command,
    Query,
    Change,
    /// A change, of which it makes an event.
    Event,
}

impl Subject {
    fn type_in(self, types: &ValueTypes) -> TypeId {
        match self {
            Self::Command => types.command,
            Self::Query => types.query,
            Self::Change | Self::Event => types.change,
        }
    }

    fn method(self) -> &'static str {
        match self {
            Self::Command => "authorize_commands",
            Self::Query => "authorize_queries",
            Self::Change => "filter_changes",
            Self::Event => "map_changes",
        }
    }
}

/// What a callback makes of a value that it does not refuse.
pub(super) enum Verdict {
    Pass,
    /// The watcher gets nothing of this change.
    Hide,
    /// The watcher gets this encoded event in place of the change.
    Event(Vec<u8>),
}

/// The outer error is the program's refusal, and the inner one a failure of the library.
type Checked = Result<Result<Verdict>, String>;

/// A callback without its type. It passes a value of another type than its own.
type Check = dyn Fn(&ClientCall, &mut dyn Any) -> Checked + Send + Sync;

/// A callback for the values of one type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TypedCallback {
    subject: Subject,
    value_type: TypeId,
    type_name: &'static str,
    check: Callback<Check>,
}

impl ServeOptions {
    /// Has `check` see each command of a client before it is proposed, once
    /// [`authorize`](Self::authorize) has admitted the call. It may change the command, for example
    /// to record the caller. An error or a panic refuses it with `PERMISSION_DENIED`.
    ///
    /// `T` is the `Command` of the state, or `Vec<u8>` for Stores of bytes. `serve_clients` fails if
    /// it serves no such state. With many groups, it also fails unless every served kind has a
    /// callback, so call this once for each type. Callbacks for the same type run in order.
    ///
    /// It runs on the thread for clients, and must not block. It runs again for each retry, perhaps
    /// on another node, and the first attempt that is applied counts. Make the same change each
    /// time: a state that compares the commands under a key rejects a retry with another timestamp.
    /// All callers share the idempotency keys, so one that knows a key can get its reply.
    ///
    /// ```
    /// # enum Command { Heartbeat { from: String }, Delete }
    /// let options = raftline::ServeOptions::default().authorize_commands(|call, command: &mut Command| {
    ///     let name = call.name().ok_or("the client has no name")?;
    ///     match command {
    ///         Command::Heartbeat { from } => *from = name.to_owned(),
    ///         Command::Delete if name == "admin" => {}
    ///         Command::Delete => return Err(format!("{name} may not delete")),
    ///     }
    ///     Ok(())
    /// });
    /// ```
    #[must_use]
    pub fn authorize_commands<T: 'static>(
        self,
        check: impl Fn(&ClientCall, &mut T) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.with_callback::<T>(Subject::Command, move |call, command| {
            check(call, command).map(|()| Ok(Verdict::Pass))
        })
    }

    /// As [`authorize_commands`](Self::authorize_commands), for the `Query` of the state.
    ///
    /// The changes would show what it hides, so watches of changes are refused unless
    /// [`filter_changes`](Self::filter_changes) is set too.
    #[must_use]
    pub fn authorize_queries<T: 'static>(
        self,
        check: impl Fn(&ClientCall, &mut T) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.with_callback::<T>(Subject::Query, move |call, query| {
            check(call, query).map(|()| Ok(Verdict::Pass))
        })
    }

    /// Sends a watcher only the changes for which `keep` returns true, and those without their
    /// idempotency keys. A panic ends the watch with `PERMISSION_DENIED`. With this callback, clients
    /// may watch even without [`authorize`](Self::authorize).
    ///
    /// `T` is [`typed::Change<M>`](crate::typed::Change), or [`Change`](crate::Change) for Stores of
    /// bytes. It selects the states as in [`authorize_commands`](Self::authorize_commands). `keep`
    /// runs on the thread for clients, for each watcher and change, so it must be short. A hidden
    /// change causes no message. Positions still advance over it, so a watcher can tell that
    /// something was applied.
    #[must_use]
    pub fn filter_changes<T: 'static>(
        self,
        keep: impl Fn(&ClientCall, &T) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.with_callback::<T>(Subject::Change, move |call, change| {
            Ok(Ok(if keep(call, change) { Verdict::Pass } else { Verdict::Hide }))
        })
    }

    /// Turns each change into the event that a caller of [`Client::events`](crate::Client::events)
    /// gets, or into none. The watcher then sees only its own data, and need not know the commands.
    ///
    /// `T`, the thread and panics are as in [`filter_changes`](Self::filter_changes). Each `T` can
    /// have one such callback. It may run again for the same change, also on another node, so its
    /// result should depend only on its arguments.
    ///
    /// With this callback, clients may watch events even without [`authorize`](Self::authorize).
    /// The changes would show what it hides, so they are refused unless `filter_changes` is set
    /// too. A change that such a filter hides makes no event.
    ///
    /// ```
    /// # use raftline::{Context, ServeOptions, StateMachine, typed::Change};
    /// # #[derive(serde::Serialize, serde::Deserialize)] struct Plan;
    /// # impl StateMachine for Plan {
    /// #     type Command = (String, u32);
    /// #     type Reply = ();
    /// #     fn apply(&mut self, _: (String, u32), _: &Context) {}
    /// # }
    /// let options = ServeOptions::default().map_changes(|call, change: &Change<Plan>| {
    ///     let (owner, shard) = change.command.as_ref()?;
    ///     (call.name()? == owner).then_some(*shard)
    /// });
    /// ```
    #[must_use]
    pub fn map_changes<T: 'static, E: Serialize + DeserializeOwned>(
        self,
        event: impl Fn(&ClientCall, &T) -> Option<E> + Send + Sync + 'static,
    ) -> Self {
        self.with_callback::<T>(Subject::Event, move |call, change| match event(call, change) {
            Some(event) => Ok(encode_event(event).map(Verdict::Event)),
            None => Ok(Ok(Verdict::Hide)),
        })
    }

    fn with_callback<T: 'static>(
        mut self,
        subject: Subject,
        check: impl Fn(&ClientCall, &mut T) -> Checked + Send + Sync + 'static,
    ) -> Self {
        let check: Arc<Check> = Arc::new(move |call: &ClientCall, value: &mut dyn Any| {
            value.downcast_mut::<T>().map_or(Ok(Ok(Verdict::Pass)), |value| check(call, value))
        });
        self.callbacks.push(TypedCallback {
            subject,
            value_type: TypeId::of::<T>(),
            type_name: type_name::<T>(),
            check: Callback(check),
        });
        self
    }

    /// Fails if a callback takes a type that none of the served states has. It also fails if some
    /// states have a callback for commands, queries or changes, and another state lacks one.
    pub(super) fn check_callbacks(&self, served: &[ValueTypes]) -> Result<()> {
        for callback in &self.callbacks {
            if !served.iter().any(|types| callback.subject.type_in(types) == callback.value_type) {
                let reason = format!(
                    "no served state has the type {} here, so the callback would never run: \
                     correct the type of its second parameter",
                    callback.type_name
                );
                return Err(Error::Config { field: callback.subject.method(), reason });
            }
            if callback.subject == Subject::Event
                && self.count(Subject::Event, callback.value_type) > 1
            {
                let reason = format!(
                    "it is set twice for {}, and the second callback would never run: combine them",
                    callback.type_name
                );
                return Err(Error::Config { field: callback.subject.method(), reason });
            }
            if !served.iter().all(|types| self.covers(callback.subject, types)) {
                let reason = "a served kind has no such callback, and would be unchecked: add one \
                    for the type of each kind, even if it admits everything";
                return Err(Error::Config {
                    field: callback.subject.method(),
                    reason: reason.to_owned(),
                });
            }
        }
        Ok(())
    }

    fn covers(&self, subject: Subject, types: &ValueTypes) -> bool {
        self.count(subject, subject.type_in(types)) > 0
    }

    fn count(&self, subject: Subject, value_type: TypeId) -> usize {
        let wanted = (subject, value_type);
        self.callbacks.iter().filter(|other| (other.subject, other.value_type) == wanted).count()
    }

    /// Whether the changes of a watch must pass callbacks.
    pub(super) fn filters_watches(&self) -> bool {
        self.has_callback(Subject::Change) || self.makes_events()
    }

    pub(super) fn makes_events(&self) -> bool {
        self.has_callback(Subject::Event)
    }

    fn has_callback(&self, subject: Subject) -> bool {
        self.callbacks.iter().any(|callback| callback.subject == subject)
    }

    /// Refuses an operation that the program has not allowed, or that would lead around a callback.
    pub(super) fn check_operation(&self, operation: ClientOperation) -> Result<(), String> {
        use ClientOperation::{DeleteGroup, ListGroups, Watch};
        let is_unchecked = self.authorizer.is_none();
        let reason = match operation {
            Watch if self.has_callback(Subject::Change) => return Ok(()),
            Watch if self.has_callback(Subject::Query) => {
                "the node checks queries, so a watch needs ServeOptions::filter_changes"
            }
            Watch if self.makes_events() => {
                "the node turns changes into events, so call `events`, or allow the changes \
                 themselves with ServeOptions::filter_changes"
            }
            Watch if is_unchecked => {
                "a watch shows the commands of all callers, so the program of the node must allow \
                 it with ServeOptions::authorize or filter_changes"
            }
            DeleteGroup | ListGroups if is_unchecked => {
                "clients may list or delete groups only if the program of the node allows that \
                 with ServeOptions::authorize"
            }
            _ => return Ok(()),
        };
        Err(reason.to_owned())
    }
}

/// Decodes the command of a client, runs the callbacks on it, and encodes it for the log. If it has
/// grown, the added bytes count against the limits of the call.
pub(super) fn command(
    call: &Call,
    types: &ValueTypes,
    sent: &[u8],
    lists_defaults: bool,
) -> Result<Encoded> {
    let inspect = |value: &mut dyn Any| {
        if !call.limits.options.has_callback(Subject::Command) {
            return Ok(());
        }
        run(&call.limits, call.authorized()?, Subject::Command, value).map(drop)
    };
    let command =
        contained("command", || (types.transcode_command)(sent, &inspect, lists_defaults))?;
    call.charge(command.bytes.len().saturating_sub(sent.len()))?;
    Ok(command)
}

/// Returns the query that the state is to answer.
pub(super) fn query(call: &Call, types: &ValueTypes, sent: Bytes) -> Result<Bytes> {
    if !call.limits.options.has_callback(Subject::Query) {
        return Ok(sent);
    }
    let inspect = |value: &mut dyn Any| {
        run(&call.limits, call.authorized()?, Subject::Query, value).map(drop)
    };
    let query = contained("query", || (types.transcode_query)(&sent, &inspect))?;
    call.charge(query.len().saturating_sub(sent.len()))?;
    Ok(query.into())
}

/// Returns what a watcher gets of a decoded change.
pub(super) fn change(limits: &Limits, caller: &ClientCall, value: &mut dyn Any) -> Result<Verdict> {
    let filtered = run(limits, caller, Subject::Change, value)?;
    if caller.operation != ClientOperation::WatchEvents || !matches!(filtered, Verdict::Pass) {
        return Ok(filtered);
    }
    match run(limits, caller, Subject::Event, value)? {
        Verdict::Pass => Err(super::internal("invariant: every served state makes events")),
        made @ (Verdict::Hide | Verdict::Event(_)) => Ok(made),
    }
}

/// Runs the callbacks on a value, until one does not pass it.
fn run(
    limits: &Limits,
    caller: &ClientCall,
    subject: Subject,
    value: &mut dyn Any,
) -> Result<Verdict> {
    for callback in limits.options.callbacks.iter().filter(|callback| callback.subject == subject) {
        let returned = catch_unwind(AssertUnwindSafe(|| (callback.check.0)(caller, &mut *value)));
        match verdict(limits, returned)?? {
            Verdict::Pass => {}
            decided @ (Verdict::Hide | Verdict::Event(_)) => return Ok(decided),
        }
    }
    Ok(Verdict::Pass)
}

/// Runs the program's codec, and turns its panic into an error.
pub(super) fn contained<T>(what: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panicked(what, &*panic))?
}

pub(super) fn panicked(what: &str, panic: &(dyn Any + Send)) -> Error {
    Error::Invalid(format!("the program panicked at the {what}: {}", panic_text(panic)))
}

#[test]
fn r66_a_check_of_queries_closes_unfiltered_watches() {
    let options = ServeOptions::default().authorize(|_| async { Ok(()) });
    assert_eq!(options.check_operation(ClientOperation::Watch), Ok(()));
    let options = options.authorize_queries(|_, _: &mut u8| Ok(()));
    assert!(options.check_operation(ClientOperation::Watch).is_err());
    let options = options.filter_changes(|_, _: &u8| true);
    assert_eq!(options.check_operation(ClientOperation::Watch), Ok(()));
}

#[cfg(feature = "groups")]
#[test]
fn r66_every_served_kind_needs_a_callback_if_one_has_it() {
    let bytes = ValueTypes::bytes();
    let served = [bytes, ValueTypes { command: TypeId::of::<u8>(), ..bytes }];
    let options = ServeOptions::default().authorize_commands(|_, _: &mut u8| Ok(()));
    assert!(options.check_callbacks(&served).is_err());
    let options = options.authorize_commands(|_, _: &mut Vec<u8>| Ok(()));
    assert!(options.check_callbacks(&served).is_ok());
}

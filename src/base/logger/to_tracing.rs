//! A logger that turns its lines into `tracing` events.
//!
//! `tracing` needs field names at compile time. So the library's fields are listed here, and all
//! others share one field.

use std::cell::Cell;
use std::fmt;

use slog::{Drain, KV, Key, Level, Logger, Never, OwnedKVList, Record, Serializer, o};

/// A logger that passes every line on to `tracing`, with the target `raftline`.
///
/// The fields of the library keep their names. Any others, such as your own, stand in the field
/// `more` as `name=value`. If your program uses the crate `log`, turn on the feature `log` of
/// `tracing`.
pub fn tracing_logger() -> Logger {
    Logger::root(ToTracing, o!())
}

/// Emits an event with the fields that the library uses, and those of the warnings of raft-rs. A
/// test in `tests/it/log_lines.rs` finds a name in the sources that is missing here.
macro_rules! event {
    ($level:ident, $record:ident, $fields:ident) => {
        event!($level, $record, $fields;
            "node" "addr" "advice" "applied" "backup" "before" "below" "boot" "bound" "bytes" "call"
            "cancelled" "cluster" "command" "commit" "complete" "conf_state" "count" "damage"
            "difference" "elapsed" "error" "fields"
            "first" "free" "from" "group" "held" "index" "kept"
            "last" "last_index" "leader" "leaders" "learners" "left_out" "left_out_before" "limit"
            "max_connections" "members" "members_that_know" "method" "moves" "of" "offset"
            "old_addr" "other" "others" "own" "panic" "path" "peer" "percent" "places" "problem"
            "program_version" "proposals" "proposed_by" "reason" "recorded" "refused" "release"
            "remedy" "reserve" "result" "role" "silent" "so_far" "source" "starts_from" "state"
            "states" "store" "term" "through" "ticks" "to" "told_by" "total" "type" "url" "version"
            "voters" "waits" "entries count")
    };
    ($level:ident, $record:ident, $fields:ident; $($name:tt)*) => {
        tracing::event!(target: "raftline", tracing::Level::$level,
            { $($name = $fields.take($name),)* more = $fields.rest() }, "{}", $record.msg())
    };
}

struct ToTracing;

impl Drain for ToTracing {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        let mut fields = Fields::default();
        // If a value cannot be formatted, the line is still logged.
        let _ =
            record.kv().serialize(record, &mut fields).and(values.serialize(record, &mut fields));
        match record.level() {
            Level::Critical | Level::Error => event!(ERROR, record, fields),
            Level::Warning => event!(WARN, record, fields),
            Level::Info => event!(INFO, record, fields),
            Level::Debug | Level::Trace => event!(DEBUG, record, fields),
        }
        Ok(())
    }
}

/// The names and values of a line. The event borrows them, because code that drops so many owned
/// values is slow to compile.
#[derive(Default)]
struct Fields(Vec<Field>);

struct Field {
    name: String,
    text: String,
    number: Option<u64>,
    is_taken: Cell<bool>,
}

impl Fields {
    /// Returns a field and marks it as used. Numbers keep their type.
    #[inline(never)]
    fn take(&self, name: &str) -> Option<&dyn tracing::Value> {
        let field = self.0.iter().find(|field| field.name == name)?;
        // A line may repeat a field of its logger, such as `node`.
        let copies = self.0.iter().filter(|other| other.name == name && other.text == field.text);
        copies.for_each(|copy| copy.is_taken.set(true));
        Some(field.number.as_ref().map_or(&field.text, |number| number))
    }

    #[inline(never)]
    fn rest(&self) -> Option<String> {
        let rest = self.0.iter().filter(|field| !field.is_taken.get());
        let pairs = rest.map(|Field { name, text, .. }| format!("{name}={text}"));
        pairs.reduce(|all, next| all + " " + &next)
    }
}

impl Serializer for Fields {
    fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
        let name = key.to_string();
        let text = value.to_string();
        self.0.push(Field { name, number: text.parse().ok(), text, is_taken: false.into() });
        Ok(())
    }
}

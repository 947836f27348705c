//! A logger whose lines become events of `tracing`.
//!
//! `tracing` wants the names of fields at compile time. So the common ones are listed here, and the rest share one.

use std::fmt::{self, Write};

use slog::{Drain, KV, Key, Level, Logger, Never, OwnedKVList, Record, Serializer, o};

/// A logger that passes every line on to `tracing`, with the target `raftline`.
///
/// The fields `node`, `index`, `term`, `from`, `to`, `bytes`, `addr`, `reason` and `error` keep their names. All
/// others stand in the field `more`, as `name=value`. If your program uses the crate `log`, turn on the feature `log`
/// of `tracing`.
pub fn tracing_logger() -> Logger {
    Logger::root(ToTracing, o!())
}

const NUMBERS: [&str; 6] = ["node", "index", "term", "from", "to", "bytes"];
const TEXTS: [&str; 3] = ["addr", "reason", "error"];

struct ToTracing;

impl Drain for ToTracing {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        let mut fields = Fields::default();
        // If a value cannot be written, the line is still worth having.
        let _ =
            record.kv().serialize(record, &mut fields).and(values.serialize(record, &mut fields));
        let [node, index, term, from, to, bytes] = fields.numbers;
        let [addr, reason, error] = fields.texts.each_ref().map(Option::as_deref);
        let more = fields.more.strip_suffix(' ');
        macro_rules! event {
            ($level:ident) => {
                tracing::event!(target: "raftline", tracing::Level::$level, node, index, term, from, to, bytes, addr,
                    reason, error, more, "{}", record.msg())
            };
        }
        match record.level() {
            Level::Critical | Level::Error => event!(ERROR),
            Level::Warning => event!(WARN),
            Level::Info => event!(INFO),
            Level::Debug | Level::Trace => event!(DEBUG),
        }
        Ok(())
    }
}

#[derive(Default)]
struct Fields {
    numbers: [Option<u64>; NUMBERS.len()],
    texts: [Option<String>; TEXTS.len()],
    more: String,
}

/// The slot with this name, if it is still empty.
fn free<'a, T>(slots: &'a mut [Option<T>], names: &[&str], key: &str) -> Option<&'a mut Option<T>> {
    slots.get_mut(names.iter().position(|name| *name == key)?).filter(|slot| slot.is_none())
}

impl Serializer for Fields {
    fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
        // With the feature `dynamic-keys` of slog, a key is no `&str`.
        let (key, value) = (key.to_string(), value.to_string());
        if let (Some(slot), Ok(number)) = (free(&mut self.numbers, &NUMBERS, &key), value.parse()) {
            *slot = Some(number);
        } else if let Some(slot) = free(&mut self.texts, &TEXTS, &key) {
            *slot = Some(value);
        } else {
            write!(self.more, "{key}={value} ")?;
        }
        Ok(())
    }
}

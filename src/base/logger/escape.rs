//! Escapes the message and every value of a line, because they may quote a caller's text.

use std::fmt::Arguments;

use slog::{BorrowedKV, KV, Key, Logger, OwnedKVList, Record, RecordStatic, Result, Serializer};

use crate::base::text::escaped;

/// Passes a line on, with `values` among its own fields.
pub(super) fn log(logger: &Logger, record: &Record<'_>, values: &OwnedKVList) {
    let fields = Fields(record.kv(), values);
    let site =
        RecordStatic { location: record.location(), tag: record.tag(), level: record.level() };
    let pass =
        |message: &Arguments<'_>| logger.log(&Record::new(&site, message, BorrowedKV(&fields)));
    match record.msg().as_str() {
        Some(_) => pass(record.msg()),
        None => pass(&format_args!("{}", escaped(&record.msg().to_string()))),
    }
}

struct Fields<'a>(BorrowedKV<'a>, &'a OwnedKVList);

impl KV for Fields<'_> {
    fn serialize(&self, record: &Record<'_>, serializer: &mut dyn Serializer) -> Result {
        let mut escaping = Escaping(serializer);
        self.0.serialize(record, &mut escaping)?;
        self.1.serialize(record, &mut escaping)
    }
}

struct Escaping<'a>(&'a mut dyn Serializer);

/// These values are no texts, and keep their types.
macro_rules! unchanged {
    ($($method:ident $type:ty,)*) => {$(
        fn $method(&mut self, key: Key, value: $type) -> Result {
            self.0.$method(key, value)
        }
    )*};
}

impl Serializer for Escaping<'_> {
    unchanged! {
        emit_bool bool, emit_u8 u8, emit_u16 u16, emit_u32 u32, emit_u64 u64, emit_usize usize,
        emit_i32 i32, emit_i64 i64, emit_f64 f64,
    }

    fn emit_none(&mut self, key: Key) -> Result {
        self.0.emit_none(key)
    }

    fn emit_arguments(&mut self, key: Key, value: &Arguments<'_>) -> Result {
        self.0.emit_str(key, &escaped(&value.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use slog::{Drain, Never, o};

    use super::*;
    use crate::base::lock::lock;
    use crate::base::logger::harmless;

    #[derive(Clone, Default)]
    struct Line(Arc<Mutex<String>>);

    impl Serializer for Line {
        fn emit_arguments(&mut self, key: Key, value: &Arguments<'_>) -> Result {
            lock(&self.0).push_str(&format!(" {key}={value}"));
            Ok(())
        }
    }

    impl Drain for Line {
        type Ok = ();
        type Err = Never;

        fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> std::result::Result<(), Never> {
            *lock(&self.0) = record.msg().to_string();
            assert!(record.kv().serialize(record, &mut self.clone()).is_ok());
            Ok(())
        }
    }

    #[test]
    fn no_value_breaks_its_line() {
        let (line, text) = (Line::default(), String::from("a\n\u{1b}[2J"));
        let logger = harmless(Logger::root(line.clone(), o!())).new(o!("group" => "\u{202e}"));
        slog::warn!(logger, "at {text}"; "index" => 7, "reason" => &text, "error" => %text);
        let text = r"a\n\u{1b}[2J";
        let expected = format!(r"at {text} error={text} reason={text} index=7 group=\u{{202e}}");
        assert_eq!(*lock(&line.0), expected);
    }
}

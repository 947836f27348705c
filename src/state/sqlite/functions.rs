//! Replaces the SQL functions whose results would differ between replicas.
//!
//! The functions are overridden rather than denied by the authorizer, which does not see the
//! defaults of columns. Their results are part of the replicated state, so they must never change
//! from one release to the next.
//!
//! The *agreed* time and random numbers come from the log entry of the running call, through the
//! `Guard`. A *violation* is a use of SQL that cannot be replicated, and refuses the command. A
//! date function is *stored* if an index or a generated column uses it.
//!
//! Invariant: an argument of a date function never causes an error in `wake`, `next_wake` or a
//! restore. It may be stored data, so if it cannot be used, the result is NULL, as for any other
//! invalid date.

use std::cell::OnceCell;

use rusqlite::functions::{self, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result, params_from_iter};

use super::guard::{Agreed, Guard};
use super::rules::Rules;
use super::tokens;

/// The date functions, with the position of the first time value and the number of time values.
/// Modifiers follow them.
///
/// For example, `strftime(format, time, modifier..)` has one time value, at position 1.
pub(super) const DATES: &[(&str, usize, usize)] = &[
    ("date", 0, 1),
    ("time", 0, 1),
    ("datetime", 0, 1),
    ("julianday", 0, 1),
    ("unixepoch", 0, 1),
    ("strftime", 1, 1),
    ("timediff", 0, 2),
];
/// The functions behind `CURRENT_DATE` and the like, and the date function that each stands for.
const CURRENT: &[(&str, &str)] =
    &[("current_date", "date"), ("current_time", "time"), ("current_timestamp", "datetime")];
/// Functions that describe this process, build or file.
const LOCAL: &[&str] = &[
    "fts5_source_id",
    "load_extension",
    "sqlite_compileoption_get",
    "sqlite_compileoption_used",
    "sqlite_offset",
    "sqlite_source_id",
    "sqlite_version",
    "total_changes",
];
/// The time values that mean the current time.
const NOW: &[&str] = &["now", "subsec", "subsecond"];
/// The modifiers that depend on the time zone.
const ZONES: &[&str] = &["localtime", "utc"];
/// The largest result of `randomblob`. A larger argument refuses the command.
const MAX_RANDOM_BYTES: i64 = 16 << 20;

const VARYING: FunctionFlags = FunctionFlags::SQLITE_UTF8.union(FunctionFlags::SQLITE_INNOCUOUS);
/// Indexes and generated columns accept only such functions.
const DETERMINISTIC: FunctionFlags = VARYING.union(FunctionFlags::SQLITE_DETERMINISTIC);

pub(super) fn install(db: &Connection, guard: &Guard) -> Result<()> {
    // An argument count of -1 stands for any number of arguments.
    for &name in LOCAL {
        let guard = guard.clone();
        db.create_scalar_function(name, -1, VARYING, move |_| -> Result<bool> {
            Err(guard.violate(format!("{name}() differs between replicas: use it in reads only")))
        })?;
    }

    let own = guard.clone();
    db.create_scalar_function("random", 0, VARYING, move |_| {
        let mut bytes = [0; 8];
        with_agreed(&own, "random()", |agreed| agreed.fill(&mut bytes))?;
        // As in SQLite, `abs(random())` never overflows.
        Ok(i64::from_le_bytes(bytes).max(-i64::MAX))
    })?;

    let own = guard.clone();
    db.create_scalar_function("randomblob", 1, VARYING, move |call| {
        let length = call.get::<Option<i64>>(0)?.unwrap_or(1).max(1);
        if length > MAX_RANDOM_BYTES {
            return Err(own.violate(format!("randomblob() is limited to {MAX_RANDOM_BYTES} bytes")));
        }
        let mut bytes = vec![0; length as usize];
        with_agreed(&own, "randomblob()", |agreed| agreed.fill(&mut bytes))?;
        Ok(bytes)
    })?;

    for &(name, first, count) in DATES {
        let builtin = Builtin { name, guard: guard.clone(), db: OnceCell::new() };
        db.create_scalar_function(name, -1, DETERMINISTIC, move |call| {
            builtin.with_agreed_time(call, first, count)
        })?;
    }
    for &(keyword, name) in CURRENT {
        let builtin = Builtin { name, guard: guard.clone(), db: OnceCell::new() };
        db.create_scalar_function(keyword, 0, VARYING, move |_| {
            builtin.evaluate(&[builtin.now()?])
        })?;
    }
    Ok(())
}

/// The first function in `expression` whose result would differ between replicas without
/// [`install`].
pub(super) fn first_varying(expression: &str) -> Option<&'static str> {
    let calls = |name: &str| {
        let ranges = tokens::calls(expression, |word| word.names(name));
        ranges.into_iter().filter_map(|range| expression.get(range)).collect::<Vec<_>>()
    };
    // `first` is the position of the time value. A call that ends before it means the current time.
    let varies = |call: &str, first: usize| {
        let is_empty = tokens::of(call).nth(2).is_some_and(|token| token.is(")"));
        let commas = tokens::of(call).filter(|token| token.is(",")).count();
        let has_word = |word: &&str| tokens::of(call).any(|token| token.names(word));
        is_empty || commas < first || NOW.iter().chain(ZONES).any(has_word)
    };

    let mut keywords = CURRENT.iter().map(|(keyword, _)| *keyword);
    let mut others = LOCAL.iter().copied().chain(["random", "randomblob"]);
    let date = DATES.iter().find(|(name, first, _)| calls(name).iter().any(|c| varies(c, *first)));
    keywords
        .find(|keyword| tokens::of(expression).any(|token| token.is(keyword)))
        .or_else(|| others.find(|name| !calls(name).is_empty()))
        .or(date.map(|(name, ..)| *name))
}

/// Passes the agreed values of the running call to `read`. If the call has none, the use of `what`
/// is a violation.
fn with_agreed<T>(guard: &Guard, what: &str, read: impl FnOnce(&mut Agreed) -> T) -> Result<T> {
    let value = guard.call().agreed.as_mut().map(read);
    value.ok_or_else(|| {
        guard.violate(format!("{what} is not available in next_wake or a generated column"))
    })
}

/// One of SQLite's own date functions. An override hides it, so it runs on another connection.
struct Builtin {
    name: &'static str,
    guard: Guard,
    db: OnceCell<Connection>,
}

impl Builtin {
    fn query(&self, sql: &str, arguments: &[Value]) -> Result<Value> {
        let db = match self.db.get() {
            Some(db) => db,
            None => Connection::open_in_memory().map(|db| self.db.get_or_init(|| db))?,
        };
        db.prepare_cached(sql)?.query_row(params_from_iter(arguments), |row| row.get(0))
    }

    fn evaluate(&self, arguments: &[Value]) -> Result<Value> {
        let sql = format!("SELECT {}({})", self.name, vec!["?"; arguments.len()].join(","));
        self.query(&sql, arguments)
    }

    /// The agreed time as a time value.
    fn now(&self) -> Result<Value> {
        let millis = with_agreed(&self.guard, "the current time", |agreed| agreed.millis)?;
        let sql = "SELECT strftime('%Y-%m-%d %H:%M:%f', ? / 1000.0, 'unixepoch')";
        self.query(sql, &[Value::Integer(millis)])
    }

    /// Evaluates the function with the agreed time in place of `'now'`. The `count` arguments from
    /// position `first` on are time values, as in [`DATES`].
    fn with_agreed_time(
        &self,
        call: &functions::Context<'_>,
        first: usize,
        count: usize,
    ) -> Result<Value> {
        let mut arguments: Vec<_> = (0..call.len()).map(|n| owned(call.get_raw(n))).collect();
        // A call that ends before its time value, such as `date()`, means the current time.
        let has_time_value = arguments.len() != first;
        if !has_time_value {
            arguments.push(Value::Text("now".to_owned()));
        }

        let is_zone = |value: &Value| is(value, ZONES);
        let has_zone = arguments.iter().skip(first + count).any(is_zone);
        if has_zone && self.guard.call().rules == Rules::Current {
            // The time zone of every replica is UTC.
            let modifiers = arguments.split_off(first + count);
            arguments.extend(modifiers.into_iter().filter(|value| !is_zone(value)));
            self.guard.call().used_now.insert(self.name);
        } else if has_zone {
            let reason = "'localtime' and 'utc' depend on the time zone of a node: store UTC, and \
                convert it in reads";
            let can_refuse = self.guard.call().can_refuse;
            return if can_refuse {
                Err(self.guard.violate(reason.into()))
            } else {
                Ok(Value::Null)
            };
        }

        let is_now = |value: &Value| is(value, NOW);
        if !arguments.iter().skip(first).take(count).any(is_now) {
            return self.evaluate(&arguments);
        }

        // The call asks for the current time. Where it cannot be refused, an explicit 'now' may be
        // stored data, so it gives NULL if that time must not or cannot be used.
        let state = self.guard.call();
        let is_stored = state.stored_dates.contains(&self.name);
        if has_time_value && !state.can_refuse && (is_stored || state.agreed.is_none()) {
            return Ok(Value::Null);
        }
        // `violate` and `now` lock the guard again.
        drop(state);
        if is_stored {
            return Err(self.guard.violate(stored_now(self.name)));
        }

        let now = self.now()?;
        self.guard.call().used_now.insert(self.name);
        // The time value 'subsec' means the current time with fractions of a second. The agreed
        // time replaces it below, so the fractions are asked for with a modifier.
        if count == 1 && arguments.get(first).is_some_and(|value| !is(value, &["now"])) {
            arguments.push(Value::Text("subsec".to_owned()));
        }

        let times = arguments.iter_mut().skip(first).take(count);
        for value in times.filter(|value| is_now(value)) {
            value.clone_from(&now);
        }
        self.evaluate(&arguments)
    }
}

/// SQLite refuses the current time in an index or a generated column, because the stored value
/// could not be computed again. An override cannot tell where it is called from.
pub(super) fn stored_now(function: &str) -> String {
    format!(
        "{function}() cannot take 'now', because an index or a generated column uses that \
         function: pass CURRENT_TIMESTAMP instead"
    )
}

/// The date functions read a blob as text.
fn owned(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
            Value::Text(String::from_utf8_lossy(bytes).into_owned())
        }
    }
}

/// Whether SQLite reads this argument as one of these words.
fn is(value: &Value, words: &[&str]) -> bool {
    let Value::Text(text) = value else { return false };
    let text = text.split('\0').next().unwrap_or_default();
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}

#[test]
fn a_date_function_varies_only_with_the_current_time_or_a_zone() {
    for (expression, function) in [
        ("(at <= CURRENT_TIMESTAMP)", Some("current_timestamp")),
        ("(at <= date('NOW', '+1 day'))", Some("date")),
        ("(at <= unixepoch())", Some("unixepoch")),
        ("(at <= strftime('%Y'))", Some("strftime")),
        ("(time(at, 'localtime') > '08')", Some("time")),
        ("(random() != 0)", Some("random")),
        ("(sqlite_version() > '3')", Some("sqlite_version")),
        ("(date(at) IS at AND strftime('%Y', at) > '2000')", None),
        ("(random != 'now' AND kind != 'current_time')", None),
    ] {
        assert_eq!(first_varying(expression), function, "{expression}");
    }
}

//! A point in the history, and its text.
//!
//! Inside the archive, a time is a `u64` of milliseconds since 1970. The functions here convert
//! from and to it, and clamp it to the years 1970 to 9999.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, SecondsFormat};

use crate::base::system::wall_clock;
use crate::config::units::parse_duration;
use crate::error::Error;
use crate::types::Index;

/// The last millisecond of the year 9999.
const MAX_TIME: u64 = 253_402_300_799_999;

/// A point in the history. It parses from `latest`, a log index, an age like `5m ago`, a time in
/// RFC 3339 like `2027-01-31T14:05:00.250+01:00`, or a Unix time like `@1801400700` or
/// `1801400700.250`. Any other text is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Point {
    /// After the last archived command.
    Latest,
    /// After all commands and timers with at most this [agreed time](crate::Context::time).
    Time(SystemTime),
    /// After the log entry with this index.
    Index(Index),
    /// In each group, the state that the first restore since this time has replaced. Its text is
    /// `undo@TIME`. Only the times that a restore or a range reports are valid.
    Undo(SystemTime),
}

pub(super) fn millis(duration: Duration) -> u64 {
    duration.as_millis().min(MAX_TIME.into()) as u64
}

pub(super) fn now() -> u64 {
    millis(wall_clock())
}

pub(super) fn millis_of(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

pub(super) fn time_at(millis: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(millis.min(MAX_TIME))
}

impl Point {
    pub(super) fn at(millis: u64) -> Self {
        Self::Time(time_at(millis))
    }

    /// The text of this point for an error message. If an index looks like a Unix time, the text
    /// says how to write that time.
    pub(super) fn explained(self) -> String {
        let plain = self.to_string();
        if matches!(self, Self::Index(_)) && parse_time(&plain).is_some() {
            format!("the log index {plain} (for a Unix time, write @{plain})")
        } else {
            plain
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Latest => f.write_str("latest"),
            Self::Index(index) => index.fmt(f),
            Self::Undo(time) => write!(f, "undo@{}", Self::Time(time)),
            Self::Time(time) => {
                let time = DateTime::UNIX_EPOCH + Duration::from_millis(millis_of(time));
                f.write_str(&time.to_rfc3339_opts(SecondsFormat::Millis, true))
            }
        }
    }
}

impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        parse(text.trim(), now()).ok_or_else(|| {
            Error::Invalid(format!(
                "{text:?} is no point in the history: give a time with seconds and a time zone, \
                 such as 2027-01-31T14:05:00Z or 2027-01-31T15:05:00+01:00, an age such as \
                 \"5m ago\", a log index, or \"latest\""
            ))
        })
    }
}

fn parse(text: &str, now: u64) -> Option<Point> {
    if text == "latest" {
        Some(Point::Latest)
    } else if let Ok(index) = text.parse() {
        Some(Point::Index(index))
    } else if let Some(time) = text.strip_prefix("undo@") {
        Some(Point::Undo(time_at(parse_time(time)?)))
    } else if let Some(age) = text.strip_suffix("ago") {
        Some(Point::at(now.saturating_sub(millis(parse_duration(age)?))))
    } else {
        parse_time(text).map(Point::at)
    }
}

/// Parses a time in RFC 3339, or a Unix time as `raftctl entries` prints it.
fn parse_time(text: &str) -> Option<u64> {
    // A Unix time needs ten digits, so that `14.05` is not a time in 1970.
    let unix = text.strip_prefix('@').unwrap_or(text);
    let time = match unix.bytes().take_while(u8::is_ascii_digit).count() {
        10 => DateTime::parse_from_str(unix, "%s%.f"),
        _ => DateTime::parse_from_rfc3339(text),
    };
    time.ok()?.timestamp_millis().try_into().ok()
}

#[test]
fn an_age_counts_back_from_now() {
    for text in ["90m ago", "1.5h ago", "1 hour 30 min ago", "1 hr 1800 secs ago"] {
        assert_eq!(parse(text, 6_000_000), Some(Point::at(600_000)), "{text}");
    }
}

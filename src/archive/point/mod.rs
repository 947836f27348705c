//! A point in the history, and its text.
//!
//! Inside the archive, a time is a `u64` of milliseconds since 1970. The functions here convert
//! from and to it, and clamp it to the years 1970 to 9999.

mod calendar;
mod text;

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use crate::base::system::wall_clock;
use crate::error::Error;
use crate::types::Index;
use calendar::{DAY, months};
use text::Unclear;

/// The last millisecond of the year 9999.
const MAX_TIME: u64 = 253_402_300_799_999;

/// A point in the history. It parses from `latest`, a log index, an age like `5m ago`, or a time
/// with a zone: `2027-01-31T14:05:00.250+01:00`, `2027-01-31 13:05 UTC`, the output of `date -u`,
/// or the Unix time `@1801400700`. A text with several meanings is refused.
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
        if matches!(self, Self::Index(_)) && text::time(&plain).is_ok() {
            format!("the log index {plain} (for a Unix time, write @{plain})")
        } else {
            plain
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = match *self {
            Self::Latest => return f.write_str("latest"),
            Self::Index(index) => return index.fmt(f),
            Self::Undo(time) => return write!(f, "undo@{}", Self::Time(time)),
            Self::Time(time) => millis_of(time),
        };

        let mut day = time / DAY;
        let second = time % DAY / 1000;
        for (year, month, days) in months() {
            if day < days {
                write!(f, "{year}-{month:02}-{:02}T", day + 1)?;
                break;
            }
            day -= days;
        }
        write!(
            f,
            "{:02}:{:02}:{:02}.{:03}Z",
            second / 3600,
            second / 60 % 60,
            second % 60,
            time % 1000
        )
    }
}

impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        // Pasted text may have quotes, brackets, several spaces, or a typographic minus sign.
        let words = text.trim().trim_matches(['"', '\'', '[', ']']).split_whitespace();
        let plain = Vec::from_iter(words).join(" ").to_lowercase().replace('−', "-");
        parse(&plain).map_err(|why| Error::Invalid(format!("{text:?} {why}")))
    }
}

fn parse(plain: &str) -> Result<Point, Unclear> {
    if plain == "latest" {
        Ok(Point::Latest)
    } else if let Ok(index) = plain.parse() {
        Ok(Point::Index(index))
    } else if let Some(time) = plain.strip_prefix("undo@") {
        Ok(Point::Undo(time_at(text::time(time)?)))
    } else if let Some(age) = plain.strip_suffix("ago") {
        Ok(Point::at(now().saturating_sub(text::age(age).ok_or(Unclear::Form)?)))
    } else {
        text::time(plain).map(Point::at)
    }
}

#[test]
fn an_age_is_the_sum_of_its_parts() {
    for age in ["90m ", "1.5h", "1 hour 30 min ", "an hour and 30 mins ", "1 hr, 1800 secs "] {
        assert_eq!(text::age(age), Some(5_400_000), "{age}");
    }
    assert_eq!(text::age("2 weeks "), Some(14 * DAY));
}

//! A point in the history, and its text.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use crate::base::system::wall_clock;
use crate::error::Error;
use crate::types::Index;

const DAY: u64 = 86_400_000;
/// The last millisecond of the year 9999.
const MAX_TIME: u64 = 253_402_300_799_999;
const UNITS: [(&[&str], f64); 5] = [
    (&["ms"], 0.001),
    (&["s", "sec", "second", "seconds"], 1.0),
    (&["m", "min", "minute", "minutes"], 60.0),
    (&["h", "hour", "hours"], 3600.0),
    (&["d", "day", "days"], 86_400.0),
];

/// A point in the history. It parses from `latest`, a log index, a time of RFC 3339 such as
/// `2027-01-31T14:05:00.250+01:00`, or one like `5m ago`.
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
}

fn month_lengths(year: u64) -> [u64; 12] {
    let is_leap = year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 });
    [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
}

/// The year, the number and the days of each month since 1970.
fn months() -> impl Iterator<Item = (u64, u64, u64)> {
    (1970..=9999)
        .flat_map(|year| (1..).zip(month_lengths(year)).map(move |(m, days)| (year, m, days)))
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = match *self {
            Self::Latest => return f.write_str("latest"),
            Self::Index(index) => return index.fmt(f),
            Self::Undo(time) => return write!(f, "undo@{}", Self::Time(time)),
            Self::Time(time) => millis_of(time),
        };
        let (mut day, second) = (time / DAY, time % DAY / 1000);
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
        let lower = text.trim().to_lowercase();
        if let Some(time) = lower.strip_prefix("undo@").and_then(parse_time) {
            return Ok(Self::Undo(time_at(time)));
        }
        let point = match lower.strip_suffix("ago") {
            Some(age) => parse_age(age).map(|age| Self::at(now().saturating_sub(age))),
            None if lower == "latest" => Some(Self::Latest),
            None => lower.parse().ok().map(Self::Index).or(parse_time(&lower).map(Self::at)),
        };
        point.ok_or_else(|| {
            Error::Invalid(match parse_time(&format!("{lower}z")) {
                Some(_) => {
                    format!("{text:?} has no time zone: add Z for UTC, or an offset such as +01:00")
                }
                None => format!(
                    "{text:?} is no point in the history: give a time such as 2027-01-31T14:05:00Z \
                     or \"5m ago\", a log index, or \"latest\""
                ),
            })
        })
    }
}

/// Parses `5m` or `1 hour 30 min`, to milliseconds.
fn parse_age(mut text: &str) -> Option<u64> {
    let mut age = None;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let unit;
        (unit, text) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
        let (_, seconds) = UNITS.iter().find(|(names, _)| names.contains(&unit.trim()))?;
        let part =
            Duration::try_from_secs_f64(number.trim().parse::<f64>().ok()? * seconds).ok()?;
        age = Some(millis(part).saturating_add(age.unwrap_or(0)));
    }
    age
}

/// Parses a time in lower case. It also takes the forms that `date` and SQL databases print.
fn parse_time(text: &str) -> Option<u64> {
    let (date, rest) = text.split_once(['t', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['z', 'u', '+', '-'])?);
    let (clock, fraction) = clock.trim().split_once(['.', ',']).unwrap_or((clock.trim(), "0"));
    let ([year, month, day], [hour, minute, second]) = (fields(date, '-')?, fields(clock, ':')?);
    let (.., days) = months().find(|m| (m.0, m.1) == (year, month))?;
    let is_valid = (1..=days).contains(&day) && hour < 24 && minute < 60 && second <= 60;
    (is_valid && fraction.bytes().all(|byte| byte.is_ascii_digit())).then_some(())?;
    let before: u64 = months().take_while(|m| (m.0, m.1) < (year, month)).map(|m| m.2).sum();
    let fraction: u64 = format!("{fraction:0<3.3}").parse().ok()?;
    let local = (before + day - 1) * DAY + ((hour * 60 + minute) * 60 + second) * 1000 + fraction;
    let offset = |text: &str| {
        let digits = Some(text.replacen(':', "", 1)).filter(|d| matches!(d.len(), 2 | 4))?;
        let number: u64 = format!("{digits:0<4}").parse().ok()?;
        (number < 2400 && number % 100 < 60).then_some((number / 100 * 60 + number % 100) * 60_000)
    };
    match zone.split_at(1) {
        ("z", "") | ("u", "tc") => Some(local),
        ("+", ahead) => local.checked_sub(offset(ahead)?),
        ("-", behind) => Some(local + offset(behind)?),
        _ => None,
    }
}

fn fields(text: &str, separator: char) -> Option<[u64; 3]> {
    text.split(separator)
        .map(|field| field.parse().ok())
        .collect::<Option<Vec<_>>>()?
        .try_into()
        .ok()
}

#[test]
fn a_time_needs_a_zone_and_a_real_date() {
    let leap_day = Point::at(1_709_210_096_780);
    assert_eq!(leap_day.to_string(), "2024-02-29T12:34:56.780Z");
    for text in [
        "2024-02-29T12:34:56.78Z",
        "2024-02-29t18:04:56,780999999+05:30",
        "2024-02-29 04:34:56.78-08",
        "2024-03-01 01:34:56.780 +1300\r\n",
        "2024-02-29 12:34:56.780 UTC",
    ] {
        assert_eq!(text.parse().ok(), Some(leap_day), "{text}");
    }
    let bad = ["2100-02-29T00:00:00Z", "2024-01-00T00:00:00Z", "2024-01-01T24:00:00Z"];
    for text in bad.into_iter().chain(["", "ago", "-5m ago", "5m", "5 ago", "5ä ago"]) {
        assert!(text.parse::<Point>().is_err(), "{text}");
    }
    assert!("2024-02-29T12:34:56".parse::<Point>().is_err_and(|e| e.to_string().contains("zone")));
    assert_eq!(["90m ", "1.5h", "1 hour 30 min "].map(parse_age), [Some(5_400_000); 3]);
}

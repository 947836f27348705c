//! Reads times and ages as people type them and as programs print them.
//!
//! It never guesses: a time needs a year and an offset, and the order of its date must be evident.
//! All texts are in lower case, and all results in milliseconds.

use super::calendar::{DAY, days_until};
use crate::config::units::parse_duration;

const MONTHS: &str =
    "january february march april may june july august september october november december";
/// Beginning with the weekday of 1 January 1970.
const WEEKDAYS: &str = "thursday friday saturday sunday monday tuesday wednesday";

/// Why a text is refused. The message follows that text.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unclear {
    #[error(
        "is no point in the history: give a time such as 2027-01-31T14:05:00Z or \"5m ago\", a log \
         index, or \"latest\""
    )]
    Form,
    #[error("has no time zone: add Z for UTC, or an offset such as +01:00")]
    NoZone,
    #[error("has a time zone that may have several meanings: give an offset such as +01:00")]
    Zone,
    #[error("has no real date with only one meaning: give year, month and day, as in 2027-01-31")]
    Date,
    #[error("has a weekday that does not fit its date")]
    Weekday,
}

/// Parses `5m`, `an hour` or `1 hour and 30 min`.
pub(super) fn age(text: &str) -> Option<u64> {
    let words =
        text.split(' ').map(|word| word.trim_end_matches(',')).filter(|word| *word != "and");
    let words = words.map(|word| if matches!(word, "a" | "an") { "1" } else { word });
    parse_duration(&Vec::from_iter(words).join(" ")).map(super::millis)
}

/// Parses a Unix time, or a date with a time of day and a zone.
///
/// The text is split around the time of day. `sun jan 31 14:05:00 utc 2027` has the `date` `sun jan
/// 31`, the `clock` `14:05:00`, and the `rest` `utc 2027`. A plain number in the rest is the year,
/// and the other words are the zone.
pub(super) fn time(text: &str) -> Result<u64, Unclear> {
    if let Some(time) = unix_time(text) {
        return Ok(time);
    }

    // The first colon belongs to the time of day, so the date ends before the digits of the hour.
    let text = with_separators(text).unwrap_or_else(|| text.to_owned());
    let (head, _) = text.split_once(':').ok_or(Unclear::Form)?;
    let (date, rest) = text.split_at(head.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    let (clock, rest) = split_before(rest, |c| !c.is_ascii_digit() && !":.,".contains(c));

    // Make the offset a word of its own, as in `gmt+0100`.
    let rest = rest.replace('+', " +").replace('-', " -");
    // JavaScript and mail add the name of the zone in parentheses.
    let rest = match rest.split_once(" (") {
        Some((zone, name)) if zone.contains(['+', '-']) && name.ends_with(')') => zone,
        _ => &rest,
    };

    let mut words = rest.split([' ', '(', ')']).filter(|word| !word.is_empty()).peekable();
    let half = words.next_if(|word| matches!(*word, "am" | "pm"));
    let clock = time_of_day(clock, half).ok_or(Unclear::Form)?;

    // `date` and git print the year after the time.
    let (year, zone): (Vec<_>, Vec<_>) = words.partition(|word| number(word).is_some());
    let date = date.strip_suffix('t').unwrap_or(date).split([' ', ',', '-', '/', '.', '_']);
    let days = days(date.chain(year).filter(|word| !matches!(*word, "" | "at")).collect())?;
    let time = (days * DAY + clock).checked_add_signed(-offset(&zone)?);
    time.ok_or(Unclear::Date)
}

/// Parses ten digits of seconds, or thirteen of milliseconds. So `14.05` is not a time in 1970.
fn unix_time(text: &str) -> Option<u64> {
    let text = text.strip_prefix('@').unwrap_or(text);
    match split_before(text, |c| !c.is_ascii_digit()).0.len() {
        10 => seconds(text),
        13 => number(text),
        _ => None,
    }
}

/// Rewrites `20270131t140500z` of ISO 8601, and `31/jan/2027:14:05:00` of access logs, so that the
/// first colon follows the hour. None for a text of any other form.
fn with_separators(text: &str) -> Option<String> {
    let is_year = |word: &str| word.len() == 4 && number(word).is_some();
    if let Some((date, rest)) = text.split_once(':')
        && date.rsplit('/').next().is_some_and(is_year)
    {
        return Some(format!("{date} {rest}"));
    }

    let (date, rest) = text.split_once('t')?;
    let (clock, rest) = split_before(rest, |c| !c.is_ascii_digit());
    let is_compact = date.len() == 8 && number(date).is_some() && clock.len() == 6;
    is_compact.then(|| {
        let date = [&date[..4], &date[4..6], &date[6..]].join("-");
        let clock = [&clock[..2], &clock[2..4], &clock[4..]].join(":");
        format!("{date} {clock}{rest}")
    })
}

/// The milliseconds since midnight. `half` is `am` or `pm`, if the text has one.
fn time_of_day(clock: &str, half: Option<&str>) -> Option<u64> {
    let mut fields = clock.splitn(3, ':');
    let hour = match (number(fields.next()?)?, half) {
        (hour @ 0..24, None) => hour,
        (hour @ 1..=12, Some(half)) => hour % 12 + if half == "pm" { 12 } else { 0 },
        _ => return None,
    };
    let minute = number(fields.next()?).filter(|minute| *minute < 60)?;
    // A leap second has the number 60.
    let within = seconds(fields.next().unwrap_or("0")).filter(|within| *within < 61_000)?;
    Some((hour * 60 + minute) * 60_000 + within)
}

/// The days since 1970. The year must come first, or the month have a name.
fn days(mut words: Vec<&str>) -> Result<u64, Unclear> {
    let weekday = words.first().and_then(|word| position(WEEKDAYS, word));
    if weekday.is_some() {
        words.remove(0);
    }

    let named = |word: &str| position(MONTHS, word).map(|month| month + 1);
    let (year, month, day) = match words[..] {
        [month, day, year] if named(month).is_some() => (year, named(month), day),
        // A number above 31 cannot be a day. A word that is no number gives `None`, which is less.
        [year, month, day] if number(year) > Some(31) => {
            (year, named(month).or(number(month)), day)
        }
        [day, month, year] => (year, named(month), day),
        _ => return Err(Unclear::Date),
    };

    let day =
        ["st", "nd", "rd", "th"].into_iter().find_map(|end| day.strip_suffix(end)).unwrap_or(day);
    let days = month.and_then(|month| days_until(number(year)?, month, number(day)?));
    match days {
        Some(days) if weekday.is_some_and(|weekday| weekday != days % 7) => Err(Unclear::Weekday),
        days => days.ok_or(Unclear::Date),
    }
}

/// How far a zone is ahead of UTC.
fn offset(zone: &[&str]) -> Result<i64, Unclear> {
    let is_name = |word: &str| word.len() > 2 && word.chars().all(char::is_alphabetic);
    let offset = match *zone {
        [] => return Err(Unclear::NoZone),
        ["z" | "utc" | "gmt"] => Some(0),
        [offset] | ["utc" | "gmt", offset] => numeric_offset(offset),
        [offset, "utc" | "gmt"] => numeric_offset(offset).filter(|offset| *offset == 0),
        // Go adds the name, or repeats the offset of a zone that has none.
        [offset, name] if is_name(name) || offset.starts_with(name) => numeric_offset(offset),
        _ => None,
    };
    offset.ok_or(Unclear::Zone)
}

/// Parses `+01`, `+0100` or `+01:00`. The hours need two digits, because `gmt+1` is behind UTC in
/// POSIX, and ahead in daily use.
fn numeric_offset(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['+', '-'])?;
    let (hours, minutes) = digits.split_at_checked(2)?;
    let minutes =
        if minutes.is_empty() { "00" } else { minutes.strip_prefix(':').unwrap_or(minutes) };
    let hours = number(hours).filter(|hours| *hours < 24)?;
    let minutes = number(minutes).filter(|count| *count < 60 && minutes.len() == 2)?;
    let offset = (hours * 60 + minutes) as i64 * 60_000;
    Some(if text.starts_with('-') { -offset } else { offset })
}

/// Parses seconds, which may have a fraction, into milliseconds.
fn seconds(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let fraction = Some(fraction).filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()))?;
    // The format pads or cuts the fraction to three digits: `.5` is 500 ms, and `.1239` is 123 ms.
    number(whole)?.checked_mul(1000)?.checked_add(number(&format!("{fraction:0<3.3}"))?)
}

fn number(digits: &str) -> Option<u64> {
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

/// Which of these names the word is, or abbreviates.
fn position(names: &str, word: &str) -> Option<u64> {
    let found = names.split(' ').position(|name| word.len() >= 3 && name.starts_with(word));
    found.map(|position| position as u64)
}

fn split_before(text: &str, matches: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(matches).unwrap_or(text.len()))
}

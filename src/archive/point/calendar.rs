//! The Gregorian calendar, from 1970 to 9999.

/// In milliseconds.
pub(super) const DAY: u64 = 86_400_000;

fn month_lengths(year: u64) -> [u64; 12] {
    // Every fourth year is a leap year, but of the full centuries only every fourth one.
    let is_leap = year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 });
    [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
}

/// Each month since 1970: its year, its number from 1 to 12, and its length in days.
pub(super) fn months() -> impl Iterator<Item = (u64, u64, u64)> {
    (1970..=9999)
        .flat_map(|year| (1..).zip(month_lengths(year)).map(move |(m, days)| (year, m, days)))
}

/// The days from the start of 1970 to this date, if it exists.
pub(super) fn days_until(year: u64, month: u64, day: u64) -> Option<u64> {
    let (.., days) = months().find(|&(y, m, _)| (y, m) == (year, month))?;
    let earlier = months().take_while(|&(y, m, _)| (y, m) < (year, month));
    let before: u64 = earlier.map(|(.., days)| days).sum();
    (1..=days).contains(&day).then(|| before + day - 1)
}

//! The window: which time the data of a run covers.

use std::fmt;
use std::str::FromStr;

use time::{Date, Duration, Month, UtcDateTime};

mod calendar;
#[cfg(test)]
mod tests;
pub(crate) mod zoned;

pub(crate) use calendar::Calendar;

/// Which time a run covers, relative to when it is scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub size: Span,
    pub offset: Span,
    pub truncate_to: Truncation,
}

/// A length of time, written as in Go (`1h30m`), in months of 30 days (`1M`), or as both (`1M24h`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(Duration);

/// What the end of a window is aligned to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    Hour,
    Day,
    /// The next Sunday, also on a Sunday.
    Week,
    /// Whole months. The window ends at the beginning of the last day.
    Month,
}

/// The time that one run covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub start: UtcDateTime,
    pub end: UtcDateTime,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a length of time, such as 24h, 1h30m or 1M, of at most a century")]
pub struct InvalidSpan(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is none of h, d, w and M")]
pub struct InvalidTruncation(String);

/// The length of a month in a span.
const MONTH: Duration = Duration::days(30);

/// More is a mistake, and would exceed what other programs can represent in nanoseconds (Go's `time.Duration`).
const SPAN_MAX: Duration = Duration::days(36_500);

/// The units of Go's durations, in nanoseconds. (Go `time.ParseDuration`)
const UNITS: [(&str, i128); 8] = [
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000), // the same letter, from the Greek alphabet
    ("ns", 1),
];

/// More digits do not fit into the arithmetic, and no valid span needs them.
const DIGITS_MAX: usize = 18;

// === impl Window ===

impl Window {
    /// Returns the time that a run covers if it is scheduled at `scheduled_at`. `None` if that is too far in the past
    /// or future for a calendar.
    pub fn period(&self, scheduled_at: UtcDateTime) -> Option<Period> {
        let end = match self.truncate_to {
            Truncation::Hour => scheduled_at.truncate_to_hour(),
            Truncation::Day => scheduled_at.truncate_to_day(),
            Truncation::Week => {
                let days = 7 - i64::from(scheduled_at.weekday().number_days_from_sunday());
                scheduled_at.truncate_to_day().checked_add(Duration::days(days))?
            }
            Truncation::Month => return self.months(scheduled_at.date()),
        };
        self.untruncated(end)
    }

    /// The period without regard to `truncate_to`.
    pub(crate) fn untruncated(&self, time: UtcDateTime) -> Option<Period> {
        let end = time.checked_add(self.offset.0)?;
        Some(Period { start: end.checked_sub(self.size.0)?, end })
    }

    /// Whole months, as months differ in length.
    fn months(&self, day: Date) -> Option<Period> {
        let last = add_months(day, self.offset.months())?;
        let first = add_months(last, -(self.size.months() - 1).max(0))?;
        let end = add_months(last, 1)?.previous_day()?;
        Some(Period { start: midnight(first), end: midnight(end) })
    }
}

impl Default for Window {
    fn default() -> Self {
        Self { size: Span(Duration::DAY), offset: Span(Duration::ZERO), truncate_to: Truncation::Day }
    }
}

/// Returns the first day of the month that is `months` after the month of `day`.
fn add_months(day: Date, months: i64) -> Option<Date> {
    let index = i64::from(day.year()) * 12 + i64::from(u8::from(day.month())) - 1 + months;
    let month = u8::try_from(index.rem_euclid(12) + 1).ok()?;
    let year = i32::try_from(index.div_euclid(12)).ok()?;
    Date::from_calendar_date(year, Month::try_from(month).ok()?, 1).ok()
}

fn midnight(day: Date) -> UtcDateTime {
    UtcDateTime::new(day, time::Time::MIDNIGHT)
}

// === impl Span ===

impl Span {
    pub(crate) const fn hours(hours: i64) -> Self {
        Self(Duration::hours(hours))
    }

    pub fn duration(self) -> Duration {
        self.0
    }

    /// Returns the number of whole months.
    fn months(self) -> i64 {
        self.0.whole_seconds() / MONTH.whole_seconds()
    }
}

impl FromStr for Span {
    type Err = InvalidSpan;

    fn from_str(text: &str) -> Result<Self, InvalidSpan> {
        let span = parse_months(text).or_else(|| parse_duration(text));
        span.filter(|span| span.abs() <= SPAN_MAX).map(Self).ok_or_else(|| InvalidSpan(text.to_owned()))
    }
}

impl fmt::Display for Span {
    /// In the largest unit without a remainder.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanoseconds = self.0.whole_nanoseconds();
        match UNITS.iter().find(|(_, unit)| nanoseconds % unit == 0) {
            Some((name, unit)) if nanoseconds != 0 => write!(f, "{}{name}", nanoseconds / unit),
            _ => f.write_str("0"),
        }
    }
}

/// Parses a span with months, such as `1M`, `-2M` or `1M24h`.
fn parse_months(text: &str) -> Option<Duration> {
    let (before, after) = text.split_once('M')?;
    let other = before.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let count = before.strip_prefix(other)?.parse::<i32>().ok()?;
    let (other, count) = match other.strip_suffix('-') {
        Some(other) => (other, -count),
        None => (other.strip_suffix('+').unwrap_or(other), count),
    };
    let rest = format!("{other}{after}");
    let rest = if rest.trim().is_empty() { Duration::ZERO } else { parse_duration(rest.trim())? };
    MONTH.checked_mul(count)?.checked_add(rest)
}

/// Parses a duration as Go does.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    let (is_negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let is_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut nanoseconds = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_number(letter))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let (_, unit) = UNITS.iter().find(|(name, _)| *name == unit)?;
        nanoseconds += times(number, *unit)?;
        rest = after;
        if rest.is_empty() {
            break;
        }
    }
    let nanoseconds = if is_negative { -nanoseconds } else { nanoseconds };
    Some(Duration::nanoseconds(i64::try_from(nanoseconds).ok()?))
}

/// Returns the decimal number `number`, such as `1.5`, multiplied by `unit`.
fn times(number: &str, unit: i128) -> Option<i128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.len() > DIGITS_MAX || fraction.len() > DIGITS_MAX || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let digits = |digits: &str| if digits.is_empty() { Some(0) } else { digits.parse::<i128>().ok() };
    let scale = 10_i128.pow(u32::try_from(fraction.len()).ok()?);
    Some(digits(whole)? * unit + digits(fraction)? * unit / scale)
}

// === impl Truncation ===

impl FromStr for Truncation {
    type Err = InvalidTruncation;

    fn from_str(text: &str) -> Result<Self, InvalidTruncation> {
        match text {
            "h" => Ok(Self::Hour),
            "d" => Ok(Self::Day),
            "w" => Ok(Self::Week),
            "M" => Ok(Self::Month),
            _ => Err(InvalidTruncation(text.to_owned())),
        }
    }
}

impl fmt::Display for Truncation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hour => "h",
            Self::Day => "d",
            Self::Week => "w",
            Self::Month => "M",
        })
    }
}

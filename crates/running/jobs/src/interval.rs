//! When a job is due.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use croner::parser::{CronParser, Seconds, Year};
use croner::{CivilDate, CivilDateTime, CivilTime, Cron, CronDateTime, Resolution, Weekday};
use time::{Date, Duration, Month, Time, UtcDateTime};

use crate::clock::Clock;
use crate::window::parse_duration;

#[cfg(test)]
mod zone_tests;

/// When a job is due: five fields in crontab notation, `@daily` and its like, or `@every 90m`, counted from 1970.
/// In UTC, unless it begins with a zone, as in `CRON_TZ=Europe/Berlin 0 2 * * *`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval {
    /// Without the zone.
    text: String,
    times: Times,
    clock: Box<Clock>,
    /// Whether it is due in every hour. Then it is due whenever the clock shows one of its times. Otherwise each is due
    /// once, when the clock first reaches or passes it.
    is_hourly: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Times {
    Cron(Box<Cron>),
    /// In seconds.
    Every(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an interval in crontab notation, such as \"0 2 * * *\" or @daily: {1}")]
pub struct InvalidInterval(String, String);

/// A local time, for croner.
#[derive(Clone, Copy, Debug)]
struct Moment(UtcDateTime);

// === impl Interval ===

impl Interval {
    /// Returns the last time at or before `now` at which the job was due. `None` if there was none, as for the 30th of
    /// February.
    pub fn latest(&self, now: UtcDateTime) -> Option<UtcDateTime> {
        let now = now.unix_timestamp();
        at(match &self.times {
            Times::Cron(cron) if self.is_hourly => self.shown(now, |local| at_or_before(cron, local))?,
            Times::Cron(cron) => self.clock.first(at_or_before(cron, self.clock.reached(now))?),
            Times::Every(seconds) => now.div_euclid(*seconds) * seconds,
        })
    }

    /// Returns the first time after `time` at which the job is due.
    pub fn next(&self, time: UtcDateTime) -> Option<UtcDateTime> {
        let time = time.unix_timestamp();
        at(match &self.times {
            Times::Cron(cron) if self.is_hourly => self.shown(time + 1, |local| at_or_after(cron, local))?,
            Times::Cron(cron) => self.clock.first(at_or_after(cron, self.clock.reached(time) + 1)?),
            Times::Every(seconds) => (time.div_euclid(*seconds) + 1) * seconds,
        })
    }

    /// The nearest moment at which the clock shows a local time that `search` finds.
    fn shown(&self, mut from: i64, search: impl Fn(i64) -> Option<i64>) -> Option<i64> {
        loop {
            let offset = self.clock.offset(from);
            let found = search(from + offset)? - offset;
            let Some(change) = self.clock.change(from, found) else { return Some(found) };
            from = change;
        }
    }

    pub(crate) fn with_clock(self, clock: Clock) -> Self {
        let has_all_hours = |cron: &Cron| (0..24).all(|hour| cron.pattern.hour_match(hour).unwrap_or(false));
        let is_hourly =
            matches!(&self.times, Times::Cron(cron) if has_all_hours(cron)) && clock.changes_by_whole_hours();
        Self { clock: Box::new(clock), is_hourly, ..self }
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The clock that windows follow, unless it is UTC. `@every` ignores changes of the clock, so its windows must, too.
    pub(crate) fn window_clock(&self) -> Option<&Clock> {
        (matches!(self.times, Times::Cron(_)) && !self.clock.is_utc()).then_some(self.clock())
    }

    pub(crate) fn is_hourly(&self) -> bool {
        self.is_hourly
    }

    /// The first and last local time that a run at `time` stands for. After a skipped hour, these are the times that were
    /// due in it.
    pub(crate) fn local_times(&self, time: UtcDateTime) -> Option<(UtcDateTime, UtcDateTime)> {
        let time = time.unix_timestamp();
        let local = time + self.clock.offset(time);
        let earliest = self.clock.reached(time - 1) + 1;
        if let Times::Cron(cron) = &self.times
            && !self.is_hourly
            && earliest < local
            && let Some(first) = at_or_after(cron, earliest).filter(|first| *first < local)
        {
            return at(first).zip(at(at_or_before(cron, local)?));
        }
        at(local).zip(at(local))
    }
}

fn at(seconds: i64) -> Option<UtcDateTime> {
    UtcDateTime::from_unix_timestamp(seconds).ok()
}

fn at_or_before(cron: &Cron, local: i64) -> Option<i64> {
    cron.find_previous_occurrence(&Moment(at(local)?), true).ok().map(|Moment(found)| found.unix_timestamp())
}

fn at_or_after(cron: &Cron, local: i64) -> Option<i64> {
    cron.find_next_occurrence(&Moment(at(local)?), true).ok().map(|Moment(found)| found.unix_timestamp())
}

impl FromStr for Interval {
    type Err = InvalidInterval;

    fn from_str(text: &str) -> Result<Self, InvalidInterval> {
        let invalid = |reason: String| InvalidInterval(text.to_owned(), reason);
        let zoned = ["CRON_TZ=", "TZ="].iter().find_map(|prefix| text.trim().strip_prefix(prefix));
        let (clock, text) = match zoned.map(|rest| rest.split_once(char::is_whitespace).unwrap_or((rest, "")))
        {
            Some((name, rest)) => (name.parse().map_err(invalid)?, rest.trim()),
            None => (Clock::default(), text),
        };
        let times = if let Some(every) = text.trim().strip_prefix("@every ") {
            let seconds =
                parse_duration(every.trim()).map(Duration::whole_seconds).filter(|seconds| *seconds > 0);
            Times::Every(seconds.ok_or_else(|| {
                invalid("@every takes a second or more in the units h, m and s, such as 1h30m".to_owned())
            })?)
        } else {
            let parser = CronParser::builder()
                .seconds(Seconds::Disallowed)
                .year(Year::Disallowed)
                .sloppy_ranges(true)
                .build();
            let cron = parser.parse(if text.trim() == "@midnight" { "@daily" } else { text });
            Times::Cron(Box::new(cron.map_err(|error| invalid(error.to_string()))?))
        };
        Ok(Self { text: text.to_owned(), times, clock: Box::default(), is_hourly: false }.with_clock(clock))
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.clock.name.is_empty() {
            write!(f, "CRON_TZ={} ", self.clock.name)?;
        }
        f.write_str(&self.text)
    }
}

// === impl Moment ===

impl CronDateTime for Moment {
    fn to_civil(&self) -> CivilDateTime {
        let (year, month, day) = self.0.to_calendar_date();
        let (hour, minute, second) = self.0.as_hms();
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(year, u8::from(month).into(), day.into()),
            CivilTime::from_parts_unchecked(hour.into(), minute.into(), second.into()),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().number_days_from_sunday().into())
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, croner::errors::CronError> {
        // Every time of day exists once in UTC.
        moment(civil).map(Resolution::Single).ok_or(croner::errors::CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(Duration::seconds(seconds)).map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

fn moment(civil: CivilDateTime) -> Option<Moment> {
    let part = |number: u32| u8::try_from(number).ok();
    let month = Month::try_from(part(civil.month())?).ok()?;
    let date = Date::from_calendar_date(civil.year(), month, part(civil.day())?).ok()?;
    let time = Time::from_hms(part(civil.hour())?, part(civil.minute())?, part(civil.second())?).ok()?;
    Some(Moment(UtcDateTime::new(date, time)))
}

#[cfg(test)]
mod tests {
    use time::macros::utc_datetime;

    use super::Interval;

    #[test]
    fn the_latest_time_at_which_a_job_was_due() {
        let now = utc_datetime!(2021-05-26 01:59:59.5);
        let table = [
            ("0 2 * * *", Some(utc_datetime!(2021-05-25 02:00))),
            ("59 1 * * *", Some(utc_datetime!(2021-05-26 01:59))),
            ("*/15 * * * *", Some(utc_datetime!(2021-05-26 01:45))),
            ("0 0 29 2 *", Some(utc_datetime!(2020-02-29 00:00))),
            ("@daily", Some(utc_datetime!(2021-05-26 00:00))),
            ("0/15 * * * *", Some(utc_datetime!(2021-05-26 01:45))),
            ("5/20 1 ? * *", Some(utc_datetime!(2021-05-26 01:45))),
            ("@midnight", Some(utc_datetime!(2021-05-26 00:00))),
            ("@every 1h30m", Some(utc_datetime!(2021-05-26 01:30))),
            ("@weekly", Some(utc_datetime!(2021-05-23 00:00))),
            // Either the 13th or a Monday, as in every cron.
            ("0 0 13 * 1", Some(utc_datetime!(2021-05-24 00:00))),
            ("0 0 30 2 *", None),
        ];
        for (interval, expected) in table {
            assert_eq!(interval.parse::<Interval>().unwrap().latest(now), expected, "{interval}");
        }
    }

    #[test]
    fn an_interval_has_five_fields() {
        for invalid in [
            "",
            "0 2 * *",
            "0 0 2 * * *",
            "60 2 * * *",
            "a b c d e",
            "@hello",
            "@every 0s",
            "@every day",
            "TZ=UTC",
            "TZ= @daily",
            "TZ=Local @daily",
            "TZ=UTC TZ=UTC @daily",
        ] {
            assert!(invalid.parse::<Interval>().is_err(), "{invalid}");
        }
    }
}

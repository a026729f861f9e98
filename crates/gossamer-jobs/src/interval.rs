//! When a job is due.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use croner::parser::{CronParser, Seconds, Year};
use croner::{CivilDate, CivilDateTime, CivilTime, Cron, CronDateTime, Resolution, Weekday};
use time::{Date, Duration, Month, Time, UtcDateTime};

use crate::window::parse_duration;

/// When a job is due: five fields in crontab notation, `@daily` and its like, or `@every 90m`, counted from 1970. In UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval {
    text: String,
    times: Times,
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

/// A moment, for croner.
#[derive(Clone, Copy, Debug)]
struct Moment(UtcDateTime);

// === impl Interval ===

impl Interval {
    /// Returns the last time at or before `now` at which the job was due. `None` if there was none, as for the 30th of
    /// February.
    pub fn latest(&self, now: UtcDateTime) -> Option<UtcDateTime> {
        match &self.times {
            Times::Cron(cron) => cron
                .find_previous_occurrence(&Moment(now.truncate_to_second()), true)
                .ok()
                .map(|Moment(moment)| moment),
            Times::Every(seconds) => {
                UtcDateTime::from_unix_timestamp(now.unix_timestamp().div_euclid(*seconds) * seconds).ok()
            }
        }
    }

    /// Returns the first time after `time` at which the job is due.
    pub fn next(&self, time: UtcDateTime) -> Option<UtcDateTime> {
        match &self.times {
            Times::Cron(cron) => cron
                .find_next_occurrence(&Moment(time.truncate_to_second()), false)
                .ok()
                .map(|Moment(moment)| moment),
            Times::Every(seconds) => self.latest(time)?.checked_add(Duration::seconds(*seconds)),
        }
    }
}

impl FromStr for Interval {
    type Err = InvalidInterval;

    fn from_str(text: &str) -> Result<Self, InvalidInterval> {
        let invalid = |reason: String| InvalidInterval(text.to_owned(), reason);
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
        Ok(Self { text: text.to_owned(), times })
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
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
        for invalid in
            ["", "0 2 * *", "0 0 2 * * *", "60 2 * * *", "a b c d e", "@hello", "@every 0s", "@every day"]
        {
            assert!(invalid.parse::<Interval>().is_err(), "{invalid}");
        }
    }
}

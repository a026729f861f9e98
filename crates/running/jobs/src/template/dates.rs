//! The functions that compute with times. Between them a time is the text that Go prints for it. The local zone is UTC.

use gossamer_gotime::{Civil, layout};
use gotmpl::{TemplateError, Value};

use super::Function;
use crate::window::parse_duration;

const PRINTED: &str = "2006-01-02 15:04:05.999999999 -0700 MST";

pub(super) const FUNCTIONS: [(&str, usize, Function); 6] = [
    ("toDate", 2, |given| Time::parse(nth(given, 0), nth(given, 1))?.write(PRINTED)),
    ("date", 2, |given| Time::of(nth(given, 1))?.in_utc()?.write(nth(given, 0))),
    ("date_modify", 2, |given| Time::of(nth(given, 1))?.plus(nth(given, 0))?.write(PRINTED)),
    ("unixEpoch", 1, |given| Ok(Time::of(nth(given, 0))?.seconds()?.to_string().into())),
    ("dateFrom", 3, |given| Time::of(nth(given, 2))?.on(nth(given, 0), nth(given, 1))?.write(PRINTED)),
    ("dateFromStr", 3, |given| {
        Time::of(nth(given, 2))?.on(nth(given, 0), nth(given, 1))?.write("2006-01-02")
    }),
];

/// What clocks show, and their offset from UTC in seconds.
struct Time(Civil, i64);

fn nth<'a>(given: &[&'a str], number: usize) -> &'a str {
    given.get(number).copied().unwrap_or_default()
}

fn beyond(_: gossamer_gotime::Error) -> TemplateError {
    TemplateError::Exec("the time is beyond the calendar".to_owned())
}

impl Time {
    /// Where Optimus goes on with the year 1 or with the present, this fails.
    fn parse(layout: &str, text: &str) -> gotmpl::Result<Self> {
        let parsed = gossamer_gotime::parse(layout, text).map(|(at, offset)| Self(at, offset));
        parsed.map_err(|_| TemplateError::Exec(format!("{text:?} is not a time of the form {layout:?}")))
    }

    /// The result of another function, a time such as `DSTART`, or seconds since 1970.
    fn of(text: &str) -> gotmpl::Result<Self> {
        if let Ok(seconds) = text.parse() {
            return Ok(Self(Civil::of(seconds, 0).map_err(beyond)?, 0));
        }
        let without_zone = text.rsplit_once(' ').map_or(text, |(time, _)| time);
        Self::parse(PRINTED.trim_end_matches(" MST"), without_zone)
            .or_else(|_| Self::parse(layout::named("RFC3339"), text))
    }

    fn seconds(&self) -> gotmpl::Result<i64> {
        Ok(self.0.seconds().map_err(beyond)? - self.1)
    }

    fn in_utc(self) -> gotmpl::Result<Self> {
        Ok(Self(Civil::of(self.seconds()?, self.0.nanosecond).map_err(beyond)?, 0))
    }

    fn plus(self, duration: &str) -> gotmpl::Result<Self> {
        let added = parse_duration(duration)
            .ok_or_else(|| TemplateError::Exec(format!("{duration:?} is not a duration, such as -24h")))?;
        let added = added + time::Duration::nanoseconds(self.0.nanosecond);
        let (seconds, fraction) = (added.whole_seconds(), i64::from(added.subsec_nanoseconds()));
        let seconds = self.0.seconds().map_err(beyond)? + seconds - i64::from(fraction < 0);
        Ok(Self(
            Civil::of(seconds, fraction.rem_euclid(gossamer_gotime::NANOSECONDS)).map_err(beyond)?,
            self.1,
        ))
    }

    /// Each of day and month is empty, a number, or with a sign a change.
    fn on(self, day: &str, month: &str) -> gotmpl::Result<Self> {
        let change = |text: &str, present: i64| match text.parse::<i16>() {
            _ if text.is_empty() => Ok(present),
            Ok(number) => Ok(i64::from(number) + if text.starts_with(['+', '-']) { present } else { 0 }),
            Err(_) => Err(TemplateError::Exec(format!("{text:?} is not a day or month, such as 1 or -1"))),
        };
        Self(Civil { day: change(day, self.0.day)?, month: change(month, self.0.month)?, ..self.0 }, self.1)
            .plus("0")
    }

    fn write(&self, layout: &str) -> gotmpl::Result<Value> {
        let zone = if self.1 == 0 { "UTC".to_owned() } else { layout::format("-0700", &self.0, self.1, "") };
        Ok(layout::format(layout, &self.0, self.1, &zone).into())
    }
}

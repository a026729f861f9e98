//! The windows of versions 2 and 3, whose months are those of the calendar and whose weeks begin on Monday.

use std::str::FromStr;

use gossamer_drivers::manifest::document::Fields;
use gossamer_gotime::{Civil, Zone};
use time::{Duration, UtcDateTime};

use super::{Period, SPAN_MAX, parse_duration, zoned};
use crate::clock::Clock;
use crate::document::word_unless_empty;
use crate::interval::Interval;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Calendar {
    /// The end is moved first, and the size counts from there.
    Offset { size: Length, offset: Length, unit: Unit },
    /// The size counts from the aligned time, and both ends are moved.
    Shifted { size: Length, shift: Length, unit: Unit, location: Option<Clock> },
    /// From one time of the schedule to the next.
    Incremental,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Length {
    months: i64,
    days: i64,
    rest: Duration,
}

/// What a time is truncated to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Unit {
    #[default]
    None,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

/// `1M`, `24h` or `-1M12h`.
struct Mixed(Length);

/// A count of one unit, such as `7d`.
#[derive(Default)]
struct Counted(Length, Unit);

impl Calendar {
    pub(crate) fn second_version(fields: &mut Fields<'_>) -> Self {
        let [size, offset] = ["size", "offset"].map(|key| {
            fields.optional(key, word_unless_empty).map(|Mixed(length)| length).unwrap_or_default()
        });
        size.check_size(fields);
        Self::Offset {
            size,
            offset,
            unit: fields.optional("truncate_to", word_unless_empty).unwrap_or_default(),
        }
    }

    pub(crate) fn third_version(fields: &mut Fields<'_>) -> Self {
        let Some(Counted(size, own)) = fields.optional("size", word_unless_empty) else {
            return Self::Incremental;
        };
        let Counted(shift, _) = fields.optional("shift_by", word_unless_empty).unwrap_or_default();
        let unit = fields.optional("truncate_to", word_unless_empty);
        let location = fields.optional("location", word_unless_empty);
        size.check_size(fields);
        Self::Shifted { size, shift, unit: unit.unwrap_or(own), location }
    }

    pub(crate) fn period(&self, scheduled_at: UtcDateTime, interval: &Interval) -> Option<Period> {
        let utc = Zone::default();
        match self {
            Self::Offset { size, offset, unit } => {
                zoned::period(scheduled_at, interval, unit.is_by_day(), |time| {
                    let end = offset.add(unit.truncate(time, &utc)?, 1, &utc)?;
                    Some(Period { start: size.add(end, -1, &utc)?, end })
                })
            }
            Self::Shifted { size, shift, unit, location } => {
                let period = |time, zone: &Zone| {
                    let end = unit.truncate(time, zone)?;
                    Some(Period {
                        start: shift.add(size.add(end, -1, zone)?, 1, zone)?,
                        end: shift.add(end, 1, zone)?,
                    })
                };
                match location.as_ref().filter(|own| Some(*own) != interval.window_clock()) {
                    Some(own) => period(scheduled_at, &own.zone),
                    None => {
                        zoned::period(scheduled_at, interval, unit.is_by_day(), |time| period(time, &utc))
                    }
                }
            }
            Self::Incremental => {
                let start = interval.latest(scheduled_at.checked_sub(Duration::NANOSECOND)?)?;
                Some(Period { start, end: interval.next(start)? })
            }
        }
    }

    pub(crate) fn location(&self) -> Option<&Clock> {
        if let Self::Shifted { location, .. } = self { location.as_ref() } else { None }
    }
}

impl Length {
    /// Days that a month does not have carry over into the next, as in Go.
    fn add(self, time: UtcDateTime, sign: i32, zone: &Zone) -> Option<UtcDateTime> {
        let time = time.checked_add(self.rest.checked_mul(sign)?)?;
        if (self.months, self.days) == (0, 0) {
            return Some(time);
        }
        let (at, sign) = (civil(time, zone)?, i64::from(sign));
        moment(&Civil { month: at.month + sign * self.months, day: at.day + sign * self.days, ..at }, zone)
    }

    fn check_size(self, fields: &mut Fields<'_>) {
        if (self.months, self.days, self.rest) < (0, 0, Duration::ZERO) {
            fields.place("size").wrong("cannot be negative");
        }
    }
}

impl Unit {
    fn is_by_day(self) -> bool {
        !matches!(self, Self::None | Self::Hour)
    }

    fn truncate(self, time: UtcDateTime, zone: &Zone) -> Option<UtcDateTime> {
        let at = civil(time, zone)?;
        let day = Civil { hour: 0, minute: 0, second: 0, ..at };
        let since_monday =
            UtcDateTime::from_unix_timestamp(at.seconds().ok()?).ok()?.weekday().number_days_from_monday();
        let truncated = match self {
            Self::None => return Some(time),
            Self::Hour => Civil { hour: at.hour, ..day },
            Self::Day => day,
            Self::Week => Civil { day: at.day - i64::from(since_monday), ..day },
            Self::Month => Civil { day: 1, ..day },
            Self::Year => Civil { month: 1, day: 1, ..day },
        };
        moment(&truncated, zone)
    }
}

fn civil(time: UtcDateTime, zone: &Zone) -> Option<Civil> {
    Civil::of(time.unix_timestamp() + zone.at(time.unix_timestamp()).ok()?.0, 0).ok()
}

fn moment(at: &Civil, zone: &Zone) -> Option<UtcDateTime> {
    UtcDateTime::from_unix_timestamp(zone.seconds(at).ok()?).ok()
}

impl FromStr for Unit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let units = [
            ("None", Self::None),
            ("h", Self::Hour),
            ("d", Self::Day),
            ("w", Self::Week),
            ("M", Self::Month),
            ("y", Self::Year),
        ];
        let unit = units.into_iter().find(|(name, _)| *name == text);
        unit.map(|(_, unit)| unit).ok_or_else(|| format!("{text:?} is none of h, d, w, M, y and None"))
    }
}

impl FromStr for Mixed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (months, rest) = text.split_once('M').unwrap_or(("0", text));
            let months = i64::from(months.parse::<i16>().ok()?);
            let rest = if rest.is_empty() { Duration::ZERO } else { parse_duration(rest)? };
            (rest.abs() <= SPAN_MAX)
                .then(|| Self(Length { months, days: 0, rest: if months < 0 { -rest } else { rest } }))
        };
        parse().ok_or_else(|| format!("{text:?} is not a length of time, such as 24h, 1M or 1M12h"))
    }
}

impl FromStr for Counted {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.eq_ignore_ascii_case("none") {
            return Ok(Self::default());
        }
        let parts = text.split_at_checked(text.len().saturating_sub(1));
        let parsed = parts.and_then(|(count, unit)| count.parse::<i16>().ok().zip(unit.parse::<Unit>().ok()));
        let (count, unit) =
            parsed.ok_or_else(|| format!("{text:?} is not a count of h, d, w, M or y, such as 7d"))?;
        let (count, none) = (i64::from(count), Length::default());
        let length = match unit {
            Unit::None => none,
            Unit::Hour => Length { rest: Duration::hours(count), ..none },
            Unit::Day => Length { days: count, ..none },
            Unit::Week => Length { days: 7 * count, ..none },
            Unit::Month => Length { months: count, ..none },
            Unit::Year => Length { months: 12 * count, ..none },
        };
        Ok(Self(length, unit))
    }
}

#[cfg(test)]
mod tests {
    use crate::job::Spec;
    use crate::plugin::rfc3339;
    use crate::project::Project;
    use crate::runtime::parse_time;

    #[test]
    fn windows_follow_the_calendar() {
        for (version, window, at, expected) in [
            (
                2,
                "size: 1M, offset: '0', truncate_to: M",
                "2024-05-01T02:00",
                "2024-04-01T00:00 2024-05-01T00:00",
            ),
            (
                2,
                "size: 1M12h, offset: -1M1h, truncate_to: d",
                "2024-03-15T02:00",
                "2024-01-14T11:00 2024-02-14T23:00",
            ),
            (2, "size: 168h, truncate_to: w", "2024-03-10T23:00", "2024-02-26T00:00 2024-03-04T00:00"),
            (2, "size: 1M", "2023-03-31T02:30", "2023-03-03T02:30 2023-03-31T02:30"),
            (
                2,
                "size: '', offset: '', truncate_to: ''",
                "2024-03-10T23:10",
                "2024-03-10T23:10 2024-03-10T23:10",
            ),
            (3, "size: 1d, location: Asia/Jakarta", "2024-03-10T18:00", "2024-03-09T17:00 2024-03-10T17:00"),
            (3, "size: 1d, location: Europe/Berlin", "2024-04-01T02:00", "2024-03-30T23:00 2024-03-31T22:00"),
            (3, "size: 1M, shift_by: -2d", "2024-03-10T02:00", "2024-01-30T00:00 2024-02-28T00:00"),
            (3, "size: 2h, truncate_to: None", "2024-03-10T02:20", "2024-03-10T00:20 2024-03-10T02:20"),
            (1, "size: 1h, truncate_to: ''", "2024-03-10T15:20", "2024-03-10T14:20 2024-03-10T15:20"),
            (1, "offset: -1M, truncate_to: None", "2024-03-10T15:20", "2024-02-08T15:20 2024-02-09T15:20"),
            (1, "", "2024-03-10T02:00", "2024-03-09T00:00 2024-03-10T00:00"),
            (1, "truncate_to: null", "2024-03-10T02:00", "2024-03-09T02:00 2024-03-10T02:00"),
            (2, "size: 1M-24h, location: ''", "2024-03-10T02:00", "2024-02-11T02:00 2024-03-10T02:00"),
            (3, "", "2024-03-10T02:00", "2024-03-09T02:00 2024-03-10T02:00"),
        ] {
            let yaml = format!(
                "{{version: {version}, name: job, owner: somebody, schedule: {{start_date: 2020-01-01, interval: '0 2 * * *'}}, task: {{name: t, window: {{{window}}}}}}}"
            );
            let spec = Spec::read(&[&yaml], [], &Project::unnamed()).unwrap();
            let period = spec.value.period(parse_time(&format!("{at}:00Z")).unwrap()).unwrap();
            assert_eq!(
                format!("{:.16} {:.16}", rfc3339(period.start), rfc3339(period.end)),
                expected,
                "{window}"
            );
            assert_eq!(spec.warnings, []);
        }
    }
}

//! Converts between moments and the local times of a zone, of which some are skipped and some repeated.
//!
//! Both are seconds since 1970, a local time as if it were in UTC. No zone changes its offset twice in two days.

use std::str::FromStr;

use gossamer_gotime::Zone;

/// The wall clock of a zone; by default that of UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    pub(crate) name: String,
    pub(crate) zone: Zone,
}

const HOUR: i64 = 60 * 60;
const DAY: i64 = 24 * HOUR;

/// The beginning of 2026, whose seasons stand for those of every year.
const SAMPLE_YEAR: i64 = 1_767_225_600;

impl Clock {
    pub(crate) fn is_utc(&self) -> bool {
        self.zone == Zone::default()
    }

    pub(crate) fn offset(&self, moment: i64) -> i64 {
        // The look-up fails only millions of years from now.
        self.zone.at(moment).map_or(0, |(offset, _)| offset)
    }

    /// The greatest local time that the clock has shown up to `moment`. It stands still while times are repeated.
    pub(crate) fn reached(&self, moment: i64) -> i64 {
        let local = |moment| moment + self.offset(moment);
        let before_change = self.change(moment, moment - DAY).unwrap_or(moment);
        local(moment).max(local(before_change))
    }

    /// The first moment at which the clock shows `local` or more.
    pub(crate) fn first(&self, local: i64) -> i64 {
        let unchanged = local - self.offset(local - DAY);
        self.change(local - DAY, unchanged)
            .map_or(unchanged, |change| change.max(local - self.offset(change)))
    }

    /// The nearest moment with another offset than `from`, on the way to `to`, which may be earlier.
    pub(crate) fn change(&self, from: i64, to: i64) -> Option<i64> {
        let offset = self.offset(from);
        let mut same = from;
        let mut other = from;
        while self.offset(other) == offset {
            if other == to {
                return None;
            }
            same = other;
            other += (to - other).clamp(-DAY, DAY);
        }
        while same.abs_diff(other) > 1 {
            let middle = same.midpoint(other);
            if self.offset(middle) == offset { same = middle } else { other = middle }
        }
        Some(other)
    }

    /// Not so on Lord Howe Island.
    pub(crate) fn changes_by_whole_hours(&self) -> bool {
        is_same_all_year(|moment| self.offset(moment).rem_euclid(HOUR))
    }

    pub(crate) fn changes_with(&self, other: &Self) -> bool {
        is_same_all_year(|moment| self.offset(moment) - other.offset(moment))
    }
}

fn is_same_all_year(value: impl Fn(i64) -> i64) -> bool {
    (1..=52).all(|week| value(SAMPLE_YEAR + week * 7 * DAY) == value(SAMPLE_YEAR))
}

impl FromStr for Clock {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let zone = Zone::named(name).ok().filter(|_| !name.is_empty());
        let zone = zone.ok_or_else(|| format!("{name:?} is not a zone, such as Asia/Jakarta"))?;
        Ok(Self { name: name.to_owned(), zone })
    }
}

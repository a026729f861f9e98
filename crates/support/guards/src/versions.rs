//! The versions that an advisory or a block is about, and whether a version is among them.

use std::cmp::Ordering;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use serde::{Deserialize, Serialize};

/// In OSV, this precedes every version.
pub(crate) const FIRST: &str = "0";

/// How a version compares with a bound in one format. None if either is no version.
///
/// It is no total order: a bound can stand for all its builds, as Debian's `1.0` does for `1.0-1` and `1.0-2`.
pub type Order = dyn Fn(&str, &str) -> Option<Ordering>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Versions {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<String>,
    /// The events of a range can have any order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<Vec<Event>>,
}

/// As in OSV. Only blocks have `After`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Introduced(String),
    After(String),
    Fixed(String),
    LastAffected(String),
    Limit(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval<'a> {
    pub lower: Bound<&'a str>,
    pub upper: Bound<&'a str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Unaffected,
    Affected { fixed: Option<String> },
}

// === impl Versions ===

impl Versions {
    pub fn all() -> Self {
        Self { listed: Vec::new(), ranges: vec![vec![Event::Introduced(FIRST.to_owned())]] }
    }

    /// Every version that it names.
    pub fn bounds(&self) -> impl Iterator<Item = &str> {
        let of_ranges = self.ranges.iter().flatten().filter_map(Event::version);
        self.listed.iter().map(String::as_str).chain(of_ranges)
    }

    /// The verdict, if it is the same in any order of versions.
    pub fn evident_verdict(&self, version: &str) -> Option<Verdict> {
        let has_all = Self::all().ranges.iter().any(|all| self.ranges.contains(all));
        let is_listed = self.ranges.is_empty() && self.listed.iter().any(|listed| listed == version);
        (has_all || is_listed).then_some(Verdict::Affected { fixed: None })
    }

    pub fn verdict(&self, version: &str, order: &Order) -> Verdict {
        self.verdict_by(&self.intervals(order), version, order)
    }

    /// For many versions, which share the [`intervals`](Self::intervals).
    pub(crate) fn verdict_by(&self, intervals: &[Interval<'_>], version: &str, order: &Order) -> Verdict {
        let is_affected = |version: &str| intervals.iter().any(|interval| interval.contains(version, order));
        if !is_affected(version) {
            return Verdict::Unaffected;
        }
        let fixes = self.ranges.iter().flatten().filter(|event| matches!(event, Event::Fixed(_)));
        let (fixes, odd): (Vec<_>, Vec<_>) =
            fixes.filter_map(Event::version).partition(|fix| order(fix, fix).is_some());
        let later = fixes.into_iter().filter(|fix| order(version, fix) == Some(Ordering::Less));
        let sound = later.filter(|fix| !is_affected(fix));
        let first = sound.min_by(|one, other| order(one, other).unwrap_or(Ordering::Equal));
        let may_be_later = |fix: &&str| {
            leading_numbers(fix, order)
                .is_none_or(|numbers| order(version, numbers) != Some(Ordering::Greater))
        };
        Verdict::Affected { fixed: first.or(odd.into_iter().find(may_be_later)).map(str::to_owned) }
    }

    /// Whether a bound of a range is no version.
    #[doc(hidden)]
    pub fn has_odd_bound(&self, order: &Order) -> bool {
        self.ranges.iter().flatten().filter_map(Event::version).any(|bound| order(bound, bound).is_none())
    }

    /// A bound that is no version is compared by its leading numbers. Without any, it leaves its side open.
    pub fn intervals(&self, order: &Order) -> Vec<Interval<'_>> {
        let mut intervals = Vec::new();
        for range in &self.ranges {
            intervals.extend((0..range.len()).filter_map(|start| Interval::starting_at(range, start, order)));
        }
        let is_apart = |version: &&String| !intervals.iter().any(|it| it.contains(version, order));
        let single: Vec<_> = self.listed.iter().filter(is_apart).collect();
        intervals.extend(single.into_iter().map(|it| Interval { lower: Included(it), upper: Included(it) }));
        intervals
    }

    /// Why somebody cannot have meant this.
    pub fn mistake(&self, order: &Order) -> Option<String> {
        if let Some(unknown) = self.bounds().find(|bound| order(bound, bound).is_none()) {
            return Some(format!("{unknown} is no version in this format"));
        }
        self.ranges.iter().find_map(|range| {
            let [lower, upper] = range.as_slice() else { return None };
            let includes_both = matches!((lower, upper), (Event::Introduced(_), Event::LastAffected(_)));
            let (lower, upper) = lower.version().zip(upper.version())?;
            let ordering = order(lower, upper)?;
            let is_empty = ordering.is_gt() || (ordering.is_eq() && !includes_both);
            is_empty.then(|| format!("no version is between {lower} and {upper}"))
        })
    }
}

/// The bound itself if it is a version, or else the longest beginning of numbers and dots that is one.
fn leading_numbers<'a>(bound: &'a str, order: &Order) -> Option<&'a str> {
    let is_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let rest = bound.strip_prefix('v').unwrap_or(bound).trim_start_matches(is_number);
    let numbers = bound.strip_suffix(rest)?.trim_end_matches('.');
    let shorter = std::iter::successors(Some(numbers), |numbers| Some(numbers.rsplit_once('.')?.0));
    let mut candidates =
        [bound].into_iter().chain(shorter.filter(|it| it.contains(|c: char| c.is_ascii_digit())));
    candidates.find(|candidate| order(candidate, candidate).is_some())
}

/// Whether a bound comes after its leading numbers, as `1.2.3.4` does. `1.2.3.beta` comes before them.
fn exceeds(bound: &str, numbers: &str) -> bool {
    let rest = bound.strip_prefix(numbers).and_then(|rest| rest.strip_prefix('.'));
    rest.is_some_and(|rest| {
        rest.trim_start_matches(['0', '.']).starts_with(|next: char| next.is_ascii_digit())
    })
}

// === impl Event ===

impl Event {
    /// None for an open end.
    fn version(&self) -> Option<&str> {
        match self {
            Self::Introduced(version) if version == FIRST => None,
            Self::Limit(version) if version.contains('*') => None,
            Self::Introduced(version)
            | Self::After(version)
            | Self::Fixed(version)
            | Self::LastAffected(version)
            | Self::Limit(version) => Some(version),
        }
    }
}

// === impl Interval ===

impl<'a> Interval<'a> {
    /// From the event at `start`, if that opens an interval, to the lowest event that closes it.
    fn starting_at(range: &'a [Event], start: usize, order: &Order) -> Option<Self> {
        let readable = |event: &'a Event| leading_numbers(event.version()?, order);
        let compare = |one: &str, other: &str| order(one, other).unwrap_or(Ordering::Equal);
        let opening = range.get(start)?;
        let first = readable(opening);
        let lower = match opening {
            Event::Introduced(_) => first.map_or(Unbounded, Included),
            Event::After(_) => first.map_or(Unbounded, Excluded),
            Event::Fixed(_) | Event::LastAffected(_) | Event::Limit(_) => return None,
        };
        let mut ends = Vec::new();
        for (position, event) in range.iter().enumerate() {
            let Some(end) = readable(event) else { continue };
            let ordering = first.map_or(Ordering::Less, |first| compare(first, end));
            match event {
                Event::Fixed(stated) if exceeds(stated, end) && ordering.is_le() => {
                    ends.push((end, Included(end)))
                }
                // The same version may end one interval and begin the next.
                Event::Fixed(_) if ordering.then(start.cmp(&position)).is_lt() => {
                    ends.push((end, Excluded(end)))
                }
                Event::LastAffected(_) if ordering.is_le() => ends.push((end, Included(end))),
                Event::Introduced(_)
                | Event::After(_)
                | Event::Fixed(_)
                | Event::LastAffected(_)
                | Event::Limit(_) => {}
            }
        }
        let limits: Option<Vec<_>> =
            range.iter().filter(|it| matches!(it, Event::Limit(_))).map(readable).collect();
        let limit = limits.into_iter().flatten().max_by(|one, other| compare(one, other));
        ends.extend(limit.map(|limit| (limit, Excluded(limit))));
        let lowest = ends.into_iter().min_by(|(one, _), (other, _)| compare(one, other));
        Some(Self { lower, upper: lowest.map_or(Unbounded, |(_, upper)| upper) })
    }

    /// Its only version.
    pub fn single(&self) -> Option<&'a str> {
        let Included(version) = self.lower else { return None };
        (self.lower == self.upper).then_some(version)
    }

    /// A text that is no version is in every range, since in doubt nothing is allowed.
    pub fn contains(&self, version: &str, order: &Order) -> bool {
        if let Some(single) = self.single() {
            return single == version || order(version, single) == Some(Ordering::Equal);
        }
        let is_within = |bound, inside: Ordering| match bound {
            Unbounded => true,
            Included(bound) => order(version, bound).is_none_or(|it| it == inside || it.is_eq()),
            Excluded(bound) => order(version, bound).is_none_or(|it| it == inside),
        };
        is_within(self.lower, Ordering::Greater) && is_within(self.upper, Ordering::Less)
    }
}

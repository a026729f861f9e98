//! The usual order of versions. Pure.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub use gossamer_guards::Order;
use semver::Version;

use super::Result;

/// Texts on which the usual order differs from every other: what is no version, and spellings of one version.
const SAMPLES: [&str; 9] =
    ["1.0.0", "1.0", "v1.0.0", "1.0.0-rc.1", "1.0.0+1", "1.10", "1.9", "2.0.0.1", "3.0a1"];

/// Sorts semantic versions, the lowest first. They may begin with `v` and lack their last numbers. Other texts come first.
pub fn sort_semver(mut versions: Vec<String>) -> Vec<String> {
    versions.sort_by_cached_key(|text| (parse(text), text.clone()));
    versions
}

/// The order of [`sort_semver`], in which builds of one version are equal.
pub fn compare_semver(one: &str, other: &str) -> Option<Ordering> {
    Some(parse(one)?.cmp_precedence(&parse(other)?))
}

/// Whether a format has left its `sort` as it is. Another one may not cope with the samples.
pub(super) fn is_usual(sort: &dyn Fn(Vec<String>) -> Result<Vec<String>>) -> bool {
    let samples = SAMPLES.map(str::to_owned).to_vec();
    let sorted = catch_unwind(AssertUnwindSafe(|| sort(samples.clone())));
    matches!(sorted, Ok(Ok(sorted)) if sorted == sort_semver(samples))
}

/// Two versions are equal if `sort` leaves them in whichever order it gets them.
pub fn order_of_sort(
    mut versions: Vec<String>,
    sort: &dyn Fn(Vec<String>) -> Result<Vec<String>>,
) -> Result<Box<Order>> {
    let ranks =
        |versions| sort(versions).map(|sorted| sorted.into_iter().zip(0_usize..).collect::<HashMap<_, _>>());
    let forward = ranks(versions.clone())?;
    versions.reverse();
    let backward = ranks(versions)?;
    Ok(Box::new(move |one, other| {
        let [first, second] = [&forward, &backward].map(|ranks| Some(ranks.get(one)?.cmp(ranks.get(other)?)));
        if first == second { first } else { Some(Ordering::Equal) }
    }))
}

fn parse(text: &str) -> Option<Version> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let (numbers, rest) = text.split_at(text.find(['-', '+']).unwrap_or(text.len()));
    let mut numbers = numbers.splitn(3, '.').chain(["0"; 2]).map(str::parse::<u64>);
    let mut next = || numbers.next()?.ok();
    format!("{}.{}.{}{rest}", next()?, next()?, next()?).parse().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_rise_by_their_numbers() {
        let rising = ["main", "0.9.0", "1.0.0-rc.2", "1.0.0-rc.10", "v1", "1.2", "1.03.0", "1.10.0+b"];
        assert_eq!(super::sort_semver(rising.iter().rev().map(ToString::to_string).collect()), rising);
    }
}

//! NuGet's versions: semantic ones with one to four numbers, in which case does not count. Pure.

use std::cmp::Ordering;
use std::fmt;

use gossamer_format::{Error, Result};

const BYTES_MAX: usize = 128;

pub(super) struct Version {
    numbers: [u32; 4],
    /// Both are empty, or begin with their separator.
    pre_release: String,
    build: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Label {
    Number(u64),
    Word(String),
}

impl Version {
    pub(super) fn parse(text: &str) -> Result<Self> {
        Self::read(text.trim())
            .ok_or_else(|| Error::invalid(format!("{text:?} is no NuGet version, such as 1.2.0-beta.1")))
    }

    fn read(text: &str) -> Option<Self> {
        let (rest, build) = text.split_at(text.find('+').unwrap_or(text.len()));
        let (written, pre_release) = rest.split_at(rest.find('-').unwrap_or(rest.len()));
        let mut numbers = [0; 4];
        for (position, number) in written.split('.').enumerate() {
            // Clients read them into 32 bits with a sign, and fail on a list that has a larger one.
            *numbers.get_mut(position)? = number.parse::<i32>().ok()?.try_into().ok()?;
        }
        semver::Version::parse(&format!("0.0.0{pre_release}{build}"))
            .ok()
            .filter(|_| text.len() <= BYTES_MAX)?;
        Some(Self { numbers, pre_release: pre_release.into(), build: build.into() })
    }

    /// The same for all spellings of one version.
    pub(super) fn in_paths(&self) -> String {
        self.without_build().to_ascii_lowercase()
    }

    fn without_build(&self) -> String {
        let [major, minor, patch, revision] = self.numbers;
        let revision = if revision == 0 { String::new() } else { format!(".{revision}") };
        format!("{major}.{minor}.{patch}{revision}{}", self.pre_release)
    }

    pub(super) fn is_pre_release(&self) -> bool {
        !self.pre_release.is_empty()
    }

    /// Whether clients before 4.3 cannot read it.
    pub(super) fn is_semver2(&self) -> bool {
        self.pre_release.contains('.') || !self.build.is_empty()
    }

    pub(super) fn rank(&self) -> impl Ord + use<> {
        let label =
            |text: &str| text.parse().map_or_else(|_| Label::Word(text.to_ascii_uppercase()), Label::Number);
        let labels: Vec<_> = self.pre_release.get(1..).unwrap_or_default().split('.').map(label).collect();
        (self.numbers, !self.is_pre_release(), labels)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.without_build(), self.build)
    }
}

pub(super) fn compare_with_bound(version: &str, bound: &str) -> Option<Ordering> {
    Some(Version::read(version)?.rank().cmp(&Version::read(bound)?.rank()))
}

/// Whether clients can read a dependency's range, such as `1.0`, `1.*` or `[1.0, 2.0)`. An empty one allows all.
pub(super) fn is_range(text: &str) -> bool {
    let bounds = text.strip_prefix(['[', '(']).and_then(|rest| rest.strip_suffix([']', ')']));
    let rank = |bound: &str| Version::parse(&bound.replace('*', "0")).ok().map(|version| version.rank());
    match bounds.map(|bounds| bounds.split(',').map(str::trim).collect::<Vec<_>>()).as_deref() {
        None => text.is_empty() || rank(text).is_some(),
        Some(["", ""]) => true,
        Some(["", bound] | [bound, ""]) => rank(bound).is_some(),
        Some([exact]) => rank(exact).is_some() && !text.contains(['(', ')']),
        Some([lower, upper]) => rank(lower).is_some() && rank(lower) <= rank(upper),
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn versions_rise_as_nuget_says() {
        let rising = [
            "1.0.0-2",
            "1.0.0-10",
            "1.0.0-alpha",
            "1.0.0-Beta",
            "1.0.0-beta.2",
            "1.0",
            "1.0.0.1",
            "1.02",
            "1.10",
        ];
        assert!(
            rising.map(|text| Version::parse(text).unwrap().rank()).is_sorted_by(|one, other| one < other)
        );
        assert!(
            ["", "1.", "1.2.3.4.5", "v1", "1.0-", "1.0/a", "2147483648"]
                .iter()
                .all(|bad| Version::parse(bad).is_err())
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn versions_have_one_path_exactly_if_they_are_equal(pair in prop::array::uniform2(r"0?1(\.0?[01]){0,3}(-[aA])?(\+b)?")) {
            let [one, other] = pair.map(|text| Version::parse(&text).unwrap());
            prop_assert_eq!(one.in_paths() == other.in_paths(), one.rank() == other.rank());
        }
    }
}

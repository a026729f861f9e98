//! A chart is `NAME-VERSION.tgz`, and its provenance file has `.prov` after that. Pure.

use gossamer_format::{Error, File, Result};
use semver::Version;

use crate::spellings;

pub(super) const INDEX: &str = "index.yaml";
pub(super) const PROVENANCE: &str = ".prov";

/// The file of a chart.
pub(super) fn file(name: &str, version: &str) -> Result<File> {
    let is_name = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if !is_name {
        return Err(Error::invalid(format!("a chart's name has letters, digits and -_., unlike {name:?}")));
    }
    let parsed = parse_version(version);
    let parsed = parsed
        .ok_or_else(|| Error::invalid(format!("the chart's version {version:?} is not a semantic one")))?;
    let mut file = File::new(format!("{name}-{version}.tgz"), name, version);
    if !parsed.pre.is_empty() {
        file.group = "pre-release".into();
    }
    Ok(file)
}

pub(super) fn provenance_of(chart: &File) -> File {
    let mut file = File::new(format!("{}{PROVENANCE}", chart.name), &chart.package, &chart.version);
    file.group.clone_from(&chart.group);
    file
}

pub(super) fn is_chart(file: &File) -> bool {
    file.name.ends_with(".tgz")
}

pub(super) fn is_file(name: &str) -> bool {
    stem(name).is_some()
}

/// Empty if the file's name does not tell: `a-1-2.tgz` may be `a` or `a-1`. The host then looks it up.
pub(super) fn chart_of(file: &str) -> &str {
    let stem = stem(file).unwrap_or_default();
    let splits = stem.match_indices('-').map(|(at, _)| stem.split_at(at));
    let mut possible = splits.filter(|(_, rest)| rest.strip_prefix('-').and_then(parse_version).is_some());
    match (possible.next(), possible.next()) {
        (Some((name, _)), None) => name,
        _ => "",
    }
}

fn stem(file: &str) -> Option<&str> {
    file.strip_suffix(PROVENANCE).unwrap_or(file).strip_suffix(".tgz")
}

/// To helm, `v1.2` and `1.2.0+b` are `1.2.0`, so they could replace that even in a lock file. Only if each has build
/// metadata has the author chosen to tell them apart by it.
pub(super) fn is_same_version(one: &str, other: &str) -> bool {
    let Some((one, other)) = parse_version(one).zip(parse_version(other)) else { return false };
    one == other || (one.cmp_precedence(&other).is_eq() && (one.build.is_empty() || other.build.is_empty()))
}

pub(super) fn check_distinct(new: &[File], present: &[File]) -> Result<()> {
    spellings::check_distinct(new, present, is_same_version)
}

/// Helm also takes `v1.2` and `2024.01.5`.
fn parse_version(text: &str) -> Option<Version> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let (numbers, rest) = text.split_at(text.find(['-', '+']).unwrap_or(text.len()));
    let mut version: Version = format!("0.0.0{rest}").parse().ok()?;
    for (place, number) in
        [&mut version.major, &mut version.minor, &mut version.patch].into_iter().zip(numbers.splitn(3, '.'))
    {
        *place = number.parse().ok()?;
    }
    Some(version)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_file_is_never_taken_for_that_of_another_chart(name in "a[-av1.]{0,6}", version in r"v?1(\.0){0,2}(-[a1][-a1]{0,3})?") {
            let file = super::file(&name, &version).unwrap();
            prop_assert!([name.as_str(), ""].contains(&super::chart_of(&file.name)));
        }
    }
}

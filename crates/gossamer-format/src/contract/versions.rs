//! The usual order of versions. Pure.

use semver::Version;

/// Sorts semantic versions, the lowest first. They may begin with `v` and lack their last numbers. Other texts come first.
pub fn sort_semver(mut versions: Vec<String>) -> Vec<String> {
    versions.sort_by_cached_key(|text| (parse(text), text.clone()));
    versions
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

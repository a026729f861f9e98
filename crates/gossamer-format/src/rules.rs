//! Which names and versions may come from an upstream. Pure.

use gossamer_wildcard::Syntax;
pub use gossamer_wildcard::is_reserved;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use url::Url;

/// Of each list of patterns, and of each pattern.
const PATTERNS_MAX: usize = 1000;
const PATTERN_BYTES_MAX: usize = 512;

/// The URL of an upstream as a user has typed it, with a last slash.
pub fn upstream_url(text: &str) -> Result<Url, String> {
    let url = text.trim().parse::<Url>().ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let mut url = url.ok_or("an upstream's url must begin with https:// or http:// and name a host")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("an upstream's url is not secret: give credentials with --upstream-user".into());
    }
    if text.contains('…') {
        return Err(
            "this url is shortened: only those who may change a repository see its upstream's path".into()
        );
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err("an upstream's url must have neither query nor fragment".into());
    }
    // Clients of NuGet and Helm are given the URL of this document, so that is what people have at hand.
    if ["/index.json", "/index.yaml"].iter().any(|name| url.path().ends_with(name)) {
        url = url.join(".").map_err(|error| error.to_string())?;
    }
    if !url.path().ends_with('/') {
        url.set_path(&format!("{}/", url.path()));
    }
    Ok(url)
}

/// Refuses patterns that could never match: their author would believe in a protection that is not there.
pub fn check_patterns(key: &str, patterns: &[String]) -> Result<(), String> {
    if patterns.len() > PATTERNS_MAX {
        return Err(format!("{key} has at most {PATTERNS_MAX} patterns"));
    }
    let is_valid = |pattern: &&String| {
        (1..=PATTERN_BYTES_MAX).contains(&pattern.len())
            && !split_version(pattern)
                .1
                .is_some_and(|range| range.is_empty() || range.starts_with(['^', '~', '<', '>', '=']))
            && pattern.chars().all(|letter| letter.is_ascii_graphic() && !",\"'".contains(letter))
    };
    match patterns.iter().find(|pattern| !is_valid(pattern)) {
        Some(pattern) => Err(format!("{pattern:?} in {key} is no name or pattern, such as acme-*")),
        None => Ok(()),
    }
}

/// Whether a package matches a shell pattern, whose `*` also matches a slash.
pub fn matches(pattern: &str, package: &str) -> bool {
    Syntax::Package.matches(pattern, package)
}

/// Whether `PACKAGE` or `PACKAGE@VERSION`, each of which may be a pattern, names a version.
pub fn names_version(pattern: &str, package: &str, version: &str) -> bool {
    Syntax::Package.names_version(pattern, package, version)
}

/// The parts of `PACKAGE@VERSION`. A package may begin with `@`.
pub fn split_version(text: &str) -> (&str, Option<&str>) {
    gossamer_wildcard::split_version(text)
}

/// The reason of the 403 for a version that is too young.
pub fn withholding(package: &str, version: &str, until: OffsetDateTime) -> String {
    let until = until.truncate_to_second().format(&Rfc3339).unwrap_or_default();
    format!(
        "{package} {version} is younger than the repository's minimum age, and withheld until {until}; \
         `gossamer repo set --age-exception` releases it"
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_reservation_holds_however_it_is_written() {
        for (pattern, reserved, free) in [
            ("@acme/*", "@acme/ui", "@acmes/ui"),
            ("@acme", "@acme/ui", "@acmes/ui"),
            ("Acme_*", "acme-core", "acme"),
            ("com.acme", "com.acme:core", "com.acmes:core"),
            ("com/acme/*", "com.acme:core", "com.acmes:core"),
            ("example.com/*", "example.com/A/b/v2", "example.org/a"),
            ("example.com/", "example.com/a", "example.comm"),
        ] {
            let patterns = [pattern.to_owned()];
            assert!(is_reserved(&patterns, reserved) && !is_reserved(&patterns, free), "{pattern}");
        }
        assert!(
            ["", "a b", "a,b", "a@^2", "'a*'"]
                .iter()
                .all(|bad| check_patterns("", &[bad.to_string()]).is_err())
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn an_exception_names_nothing_else(package in "@?[a-c/.]{1,8}", version in "[0-9.]{1,5}") {
            let both = format!("{package}@{version}");
            prop_assert!(names_version(&package, &package, &version) && names_version(&both, &package, &version));
            prop_assert!(!names_version(&both, &package, &(version.clone() + "1")));
            prop_assert!(!names_version(&package, &(package.clone() + "/a"), &version));
        }
    }
}

//! Which projects and files may come from a repository's upstream. Pure.

use gossamer_format::rules::{check_patterns, split_version};
use gossamer_settings::Settings;
use pep440_rs::Version;

use crate::names::Project;

/// Refuses patterns that could never match, such as the requirement `demo==1.0`.
pub(super) fn check(settings: &Settings) -> Result<(), String> {
    for (key, patterns) in [("reserved", &settings.reserved), ("merged", &settings.merged)] {
        check_patterns(key, patterns)?;
        if let Some(invalid) = patterns.iter().find(|pattern| !is_name_pattern(pattern)) {
            return Err(format!("{invalid:?} in {key} is no project's name or pattern, such as acme-*"));
        }
    }
    let is_version = |text: &str| text.contains(['*', '?', '[']) || text.parse::<Version>().is_ok();
    for (key, patterns) in [("age_exceptions", &settings.age_exceptions), ("relisted", &settings.relisted)] {
        check_patterns(key, patterns)?;
        for pattern in patterns {
            let (name, version) = split_version(pattern);
            if !is_name_pattern(name) || !version.is_none_or(is_version) {
                return Err(format!("{pattern:?} in {key} is neither NAME nor NAME@VERSION"));
            }
        }
    }
    Ok(())
}

/// The settings with the names of projects as pages spell them.
pub(super) fn for_proxy(mut settings: Settings) -> Settings {
    for pattern in settings.reserved.iter_mut().chain(&mut settings.merged) {
        *pattern = normalised(pattern);
    }
    for exception in settings.age_exceptions.iter_mut().chain(&mut settings.relisted) {
        *exception = match split_version(exception) {
            (names, Some(versions)) => format!("{}@{versions}", normalised(names)),
            (names, None) => normalised(names),
        };
    }
    settings
}

fn is_name_pattern(pattern: &str) -> bool {
    pattern.replace("[!", "[").replace(['*', '?', '[', ']'], "a").parse::<Project>().is_ok()
}

/// A pattern in the spelling of PEP 503.
fn normalised(pattern: &str) -> String {
    let words: Vec<_> = pattern.split(['-', '_', '.']).filter(|word| !word.is_empty()).collect();
    words.join("-").to_ascii_lowercase()
}

//! Warns of settings that say `npm/shop`, which means images, where `artifacts/npm/shop` was probably meant.
//!
//! `gateway.subscriptions` needs no warning, because its patterns also match short names.

use gossamer_events::RepositoryPattern;

use crate::settings::Settings;

pub(super) fn warnings(settings: &Settings) -> Vec<String> {
    let mut warnings = Vec::new();
    for nats in &settings.nats {
        let key = format!("nats {}", nats.name);
        warnings.extend(of_list(settings, &key, &texts(&nats.repositories), long_pattern));
    }

    let quotas = settings.registry.quotas.iter().filter_map(|quota| quota.below.as_ref());
    let quotas: Vec<&str> = quotas.map(|below| below.as_str()).collect();
    warnings.extend(of_list(settings, "registry.quotas", &quotas, long_name));
    warnings
}

/// `long` gives the spelling that works. Whoever has written that too means the images, and is not warned.
fn of_list(settings: &Settings, key: &str, filters: &[&str], long: fn(&str) -> String) -> Vec<String> {
    let mut warnings = Vec::new();
    for filter in filters {
        let format = filter.split('/').next().unwrap_or_default();
        let is_bundled = settings.bundled_names().contains(format);
        let meant = long(filter);
        if is_bundled && !filters.contains(&meant.as_str()) {
            warnings.push(format!(
                "{key}: `{filter}` matches only images; for the repositories of {format}, write `{meant}`"
            ));
        }
    }
    warnings
}

fn texts(patterns: &[RepositoryPattern]) -> Vec<&str> {
    patterns.iter().map(RepositoryPattern::as_str).collect()
}

fn long_name(name: &str) -> String {
    format!("artifacts/{name}")
}

/// Events name the parts, which are below the repository.
fn long_pattern(pattern: &str) -> String {
    format!("artifacts/{}/**", without_last_stars(pattern))
}

fn without_last_stars(pattern: &str) -> &str {
    pattern.trim_end_matches("/**").trim_end_matches("/*")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nats(repositories: &str) -> String {
        format!(
            "nats = [{{ name = 'bus', url = 'nats://bus.example.org', repositories = [{repositories}] }}]"
        )
    }

    fn quota(below: &str) -> String {
        format!("registry.quotas = [{{ below = '{below}', tags = 1 }}]")
    }

    #[test]
    fn a_filter_that_begins_with_a_format_is_told_its_long_spelling() {
        for (setting, expected) in [
            (nats("'npm/shop'"), Some("artifacts/npm/shop/**")),
            (nats("'npm/shop-*'"), Some("artifacts/npm/shop-*/**")),
            (nats("'team/**', 'npm/*'"), Some("artifacts/npm/**")),
            (nats("'npm/**', 'artifacts/npm/**'"), None),
            (nats("'npm-tools/**', 'team/npm/**'"), None),
            (quota("npm/shop"), Some("artifacts/npm/shop")),
            (quota("npm"), Some("artifacts/npm")),
            (quota("artifacts/npm/shop"), None),
            ("gateway.subscriptions.scan.repositories = ['npm/shop']".to_owned(), None),
        ] {
            let text = format!("mesh = 'test'\ndata = '/data'\n{setting}");
            let mut settings: Settings = toml::from_str(&text).unwrap();
            settings.set_default_grant("npm".parse().unwrap(), Vec::new());
            let warnings = warnings(&settings);
            let advised: Vec<_> = warnings.iter().filter_map(|warning| warning.split('`').nth(3)).collect();
            assert_eq!(advised, Vec::from_iter(expected), "{setting}: {warnings:?}");
        }
    }
}

//! What each spelling means.

use gossamer_oci::RepositoryName;

use super::meaning::{self, Meaning};
use super::{short, shortened};

/// What a meaning prints.
#[derive(Debug, PartialEq, Eq)]
enum Says {
    Nothing,
    Expansion,
    Warning,
}

fn stored(names: &[&str]) -> Vec<RepositoryName> {
    names.iter().map(|name| name.parse().unwrap()).collect()
}

fn outcome(meaning: &Meaning) -> (&str, Says) {
    let says = match &meaning.remark {
        None => Says::Nothing,
        Some(remark) if remark.starts_with("Warning: ") => Says::Warning,
        Some(_) => Says::Expansion,
    };
    (meaning.name.as_str(), says)
}

#[test]
fn only_the_name_of_one_repository_of_a_format_is_shortened() {
    for (name, expected) in [
        ("artifacts/npm/shop", "npm/shop"),
        ("artifacts/npm/shop/**", "npm/shop"),
        ("artifacts/yum/epel/9", "yum/epel/9"),
        ("artifacts/static/static/docs", "static/static/docs"),
    ] {
        assert_eq!(short(name), expected);
    }
    for name in [
        "team/app",
        "team/**",
        "artifacts/npm",
        "artifacts/npm/**",
        "artifacts/*/shop/**",
        "artifacts/npm/shop-*/**",
        "artifacts/artifacts/npm/shop",
        "artifacts/no.plugin/shop",
    ] {
        assert_eq!(short(name), name);
    }
    assert_eq!(shortened("artifacts/npm/shop/files:a: 403"), "npm/shop/files:a: 403");
    assert_eq!(shortened("artifacts/npm@sha256:00"), "artifacts/npm@sha256:00");
}

#[test]
fn a_pattern_is_expanded_unless_it_matches_an_image() {
    let stored = stored(&["artifacts/charts/web/files", "go/builder", "team/app"]);
    for (given, expected, says) in [
        ("npm/shop", "artifacts/npm/shop/**", Says::Expansion),
        ("npm/shop/", "artifacts/npm/shop/**", Says::Expansion),
        ("npm/shop/**", "artifacts/npm/shop/**", Says::Expansion),
        ("npm/shop-*", "artifacts/npm/shop-*/**", Says::Expansion),
        ("npm/**", "artifacts/npm/**", Says::Expansion),
        ("npm/*", "artifacts/npm/**", Says::Expansion),
        ("npm/${user}", "artifacts/npm/${user}/**", Says::Expansion),
        ("charts/new", "artifacts/charts/new/**", Says::Expansion),
        ("go/team", "artifacts/go/team/**", Says::Expansion),
        ("go/builder", "go/builder", Says::Warning),
        ("go/**", "go/**", Says::Warning),
        ("go/${user}", "go/${user}", Says::Warning),
        ("team/**", "team/**", Says::Nothing),
        ("new/app", "new/app", Says::Nothing),
        ("artifacts/npm/shop", "artifacts/npm/shop", Says::Nothing),
        ("*/shop", "*/shop", Says::Warning),
        ("npm/", "npm/", Says::Nothing),
        ("npm", "npm", Says::Nothing),
        ("**", "**", Says::Nothing),
    ] {
        assert_eq!(outcome(&meaning::of_pattern(given, &stored)), (expected, says), "{given}");
    }
    assert!(meaning::of_pattern("go/*", &stored).remark.unwrap().ends_with("write artifacts/go/**"));
    assert!(meaning::of_pattern("npm/*", &stored).remark.unwrap().ends_with("artifacts/npm/**"));
}

#[test]
fn the_name_of_a_plugin_is_doubled_only_for_a_repository_that_exists() {
    let stored = stored(&[
        "artifacts/pypi/both/demo",
        "artifacts/pypi/pypi/both/demo",
        "artifacts/pypi/pypi/project",
        "artifacts/pypi/team/demo",
    ]);
    for (given, expected, says) in [
        ("pypi/team", "artifacts/pypi/team", Says::Nothing),
        ("pypi/new", "artifacts/pypi/new", Says::Expansion),
        ("pypi/both", "artifacts/pypi/pypi/both", Says::Warning),
        ("pypi/pypi/both", "artifacts/pypi/pypi/both", Says::Nothing),
        ("pypi/project", "artifacts/pypi/project", Says::Expansion),
    ] {
        assert_eq!(outcome(&meaning::of_plugin("pypi", given, &stored)), (expected, says), "{given}");
    }
}

#[test]
fn among_existing_names_an_image_wins() {
    let names = ["artifacts/npm/shop", "artifacts/go/both", "go/both", "go/builder"];
    for (given, expected, says) in [
        ("npm/shop", "artifacts/npm/shop", Says::Nothing),
        ("go/both", "go/both", Says::Warning),
        ("artifacts/go/both", "artifacts/go/both", Says::Nothing),
        ("go/builder", "go/builder", Says::Nothing),
        ("npm/missing", "npm/missing", Says::Nothing),
    ] {
        let meaning = meaning::of_existing(given, |name| names.contains(&name));
        assert_eq!(outcome(&meaning), (expected, says), "{given}");
    }
}

#[test]
fn a_filter_of_events_covers_all_parts() {
    let stored = stored(&["artifacts/npm/shop/files", "artifacts/go/both/files", "go/both", "team/app"]);
    for (given, repository, says, name) in [
        ("npm/shop", "artifacts/npm/shop/**", Says::Nothing, Some("npm/shop")),
        ("npm/new", "artifacts/npm/new/**", Says::Nothing, Some("npm/new")),
        ("npm/**", "artifacts/npm/**", Says::Nothing, Some("npm/**")),
        ("npm/shop/files", "artifacts/npm/shop/files", Says::Nothing, None),
        ("artifacts/npm/shop", "artifacts/npm/shop/**", Says::Nothing, Some("npm/shop")),
        ("artifacts/npm/shop/**", "artifacts/npm/shop/**", Says::Nothing, None),
        ("artifacts/npm/shop/files", "artifacts/npm/shop/files", Says::Nothing, None),
        ("go/both", "go/both", Says::Warning, None),
        ("go/**", "go/**", Says::Warning, None),
        ("artifacts/go/both", "artifacts/go/both/**", Says::Nothing, None),
        ("team/app", "team/app", Says::Nothing, None),
        ("team/deleted", "team/deleted", Says::Nothing, Some("team/deleted")),
    ] {
        let (meaning, named) = meaning::of_filter(given, &stored);
        assert_eq!(outcome(&meaning), (repository, says), "{given}");
        assert_eq!(named.as_deref(), name, "{given}");
    }
}

#[test]
fn the_parts_of_a_repository_leave_out_those_of_nested_ones() {
    let files = "artifacts/yum/epel/packages";
    let index = "artifacts/yum/epel/repodata";
    let stored = stored(&[index, files, "artifacts/yum/epel/9/packages", files, "team/app"]);
    for (given, expected) in [
        ("yum/epel", vec![files, index]),
        ("artifacts/yum/epel", vec![files, index]),
        ("yum/epel/packages", vec![files]),
        ("yum/other", vec![]),
        ("team/app", vec![]),
    ] {
        assert_eq!(meaning::parts(given, &stored), expected, "{given}");
    }
}

#[test]
fn an_exported_pattern_keeps_its_meaning_in_an_empty_registry() {
    for pattern in ["mirror/**", "go/builder", "shop/**", "artifacts/npm/shop/**", "**"] {
        assert_eq!(super::meaning::of_pattern(&super::literal(pattern, &[]), &[]).name, pattern);
    }
}

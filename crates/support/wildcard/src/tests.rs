//! Compares each syntax with its definition on all short patterns, and shows by examples where they differ.

use crate::Syntax::{self, Components, Name, Package, Rule, Shell};

/// All words of these letters with at most this length.
fn words(letters: &str, length: usize) -> Vec<String> {
    let shorter = length.checked_sub(1).map(|length| words(letters, length)).unwrap_or_default();
    let longer = shorter.iter().flat_map(|word| letters.chars().map(move |letter| format!("{word}{letter}")));
    longer.chain([String::new()]).collect()
}

fn assert_matches_like(syntax: Syntax, patterns: &[String], definition: impl Fn(&str, &str) -> bool) {
    let texts = words("ab/", 5);
    for pattern in patterns {
        for text in &texts {
            assert_eq!(syntax.matches(pattern, text), definition(pattern, text), "{pattern:?} {text:?}");
        }
    }
}

fn by_rule(pattern: &str, text: &str) -> bool {
    let skipping = |most: usize, rest| (0..=most).any(|bytes| by_rule(rest, &text[bytes..]));
    match pattern.as_bytes() {
        [] => text.is_empty(),
        [b'*', b'*', ..] => skipping(text.len(), &pattern[2..]),
        [b'*', ..] => skipping(text.find('/').unwrap_or(text.len()), &pattern[1..]),
        [first, ..] => text.as_bytes().first() == Some(first) && by_rule(&pattern[1..], &text[1..]),
    }
}

fn by_components(pattern: &[&str], text: &[&str]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        (["**", rest @ ..], _) => (0..=text.len()).any(|skipped| by_components(rest, &text[skipped..])),
        ([wanted, rest @ ..], [first, others @ ..]) => by_rule(wanted, first) && by_components(rest, others),
        (_, []) => false,
    }
}

#[test]
fn in_a_rule_two_stars_match_any_text() {
    assert_matches_like(Rule, &words("a/*", 5), by_rule);
    assert_matches_like(Shell, &words("a/*", 4), by_rule);
}

#[test]
fn in_a_pattern_of_components_two_stars_match_whole_components() {
    let mut patterns = words("a/*", 4);
    patterns.extend(["a/**/b", "**/a/**", "**/**/b", "*/**/*", "a**/b", "***/b"].map(str::to_owned));
    assert_matches_like(Components, &patterns, |pattern, text| {
        by_components(&Vec::from_iter(pattern.split('/')), &Vec::from_iter(text.split('/')))
    });
}

#[test]
fn in_a_name_one_star_matches_any_text() {
    for syntax in [Name, Package] {
        assert_matches_like(syntax, &words("a/*", 4), |pattern, text| {
            by_rule(&pattern.replace('*', "**"), text)
        });
    }
}

#[test]
fn each_example_matches_in_the_syntaxes_that_it_names() {
    let rows: [(&str, &str, &[Syntax]); 20] = [
        ("a/**", "a", &[Components]),
        ("a/**/c", "a/c", &[Components]),
        ("**/c", "c", &[Components]),
        ("a**", "ab/c", &[Rule, Name, Shell, Package]),
        ("a*", "ab/c", &[Name, Package]),
        ("a*a", "a", &[]),
        ("*ü", "aü", &[Rule, Components, Name, Shell, Package]),
        ("a?", "aü", &[Shell, Package]),
        ("a?", "a/", &[]),
        ("a?", "a?", &[Rule, Components, Name, Shell, Package]),
        ("[a-c]", "b", &[Shell, Package]),
        ("[a-c]", "d", &[]),
        ("[a-c]", "-", &[Shell, Package]),
        ("[a-c]", "[a-c]", &[Rule, Components, Name]),
        ("[!a]", "/", &[Shell, Package]),
        ("[^a]", "a", &[]),
        ("[*]", "*", &[Shell, Package]),
        ("[]a", "a", &[]),
        ("a[", "a[", &[Rule, Components, Name, Shell, Package]),
        ("{a,b}", "a", &[]),
    ];
    for (pattern, text, expected) in rows {
        let mut matching = vec![Rule, Components, Name, Shell, Package];
        matching.retain(|syntax| syntax.matches(pattern, text));
        assert_eq!(matching, expected, "{pattern} {text}");
    }
}

#[test]
fn a_pattern_with_many_stars_does_not_take_exponential_time() {
    let pattern = format!("{}b", "*a".repeat(100));
    for syntax in [Rule, Components, Name, Shell, Package] {
        assert!(!syntax.matches(&pattern, &"a".repeat(255)));
    }
}

#[test]
fn a_pattern_without_a_version_names_every_version() {
    for (pattern, package, version, expected) in [
        ("a", "a", "1.0", true),
        ("a@1.*", "a", "1.0", true),
        ("a@1.*", "a", "2.0", false),
        ("a@1.*", "ab", "1.0", false),
        ("@acme/*", "@acme/ui", "2.0", true),
        ("@acme/ui@2.0", "@acme/ui", "2.1", false),
    ] {
        assert_eq!(Name.names_version(pattern, package, version), expected, "{pattern} {package} {version}");
    }
}

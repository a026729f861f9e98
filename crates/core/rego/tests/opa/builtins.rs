//! The builtins: which of OPA's are offered, and their answers to written and generated arguments.

use serde_json::Value;

use crate::answer::Answer;
use crate::case::{self, Case};
use crate::compare::compare;
use crate::oracle::{description, report};
use crate::ours::ours;
use crate::random::generated;

mod arguments;
mod keys;
mod texts;

/// Builtins that need the network, a clock or randomness whatever their arguments are.
const IMPURE: [&str; 6] = [
    "crypto.x509.parse_and_verify_certificates",
    "http.send",
    "net.lookup_ip_addr",
    "rand.intn",
    "time.now_ns",
    "uuid.rfc4122",
];

/// Offered, because its value is recorded. No two evaluations agree on it, so it has only written cases.
const NOW: &str = "time.now_ns";

/// Generated cases per builtin, unless `GOSSAMER_CASES` gives their number per test.
const CASES_PER_BUILTIN: usize = 12;

fn name(builtin: &Value) -> &str {
    builtin["name"].as_str().unwrap()
}

fn parameters(builtin: &Value) -> &[Value] {
    builtin["decl"]["args"].as_array().map_or(&[], Vec::as_slice)
}

/// Operators and what the compiler makes of other syntax are not called by name.
fn is_syntax(builtin: &Value) -> bool {
    builtin["infix"].is_string() || name(builtin).starts_with("internal.")
}

/// Deprecated builtins exist only in Rego v0, which a rule without `if` selects.
fn call(origin: String, builtin: &Value, arguments: &[String]) -> Case {
    let call = format!("{}({})", name(builtin), arguments.join(", "));
    match name(builtin) {
        _ if builtin["deprecated"] == true => {
            Case::policy(origin, &format!("{}\noutput = x {{ x := {call} }}", crate::case::V0))
        }
        "print" => Case::body(origin, &call),
        "walk" => Case::term(origin, &format!("{{pair | walk({}, pair)}}", arguments[0])),
        _ => Case::term(origin, &call),
    }
}

fn is_offered(builtin: &Value) -> bool {
    let arguments = vec!["data.missing".to_owned(); parameters(builtin).len()];
    !matches!(ours(&call(String::new(), builtin, &arguments)), Answer::Refused(_))
}

#[test]
fn nearly_all_pure_builtins_are_offered_and_the_reference_lists_them() {
    let Some(description) = description() else { return };
    let reference = include_str!("../../../../../docs/reference/builtins.md");
    let (listed, left_out) = reference.split_once("\n## Not offered").unwrap();
    let (mut pure, mut offered) = (0, 0);
    for builtin in description["builtins"].as_array().unwrap().iter().filter(|builtin| !is_syntax(builtin)) {
        let (name, is_offered) = (name(builtin), is_offered(builtin));
        let is_pure = !IMPURE.contains(&name) && !name.starts_with("graphql.");
        assert!(is_pure || is_offered == (name == NOW), "of the impure, exactly {NOW} is offered: {name}");
        let section = if is_offered { listed } else { left_out };
        assert!(
            section.contains(&format!("`{name}`")),
            "docs/reference/builtins.md does not say rightly whether {name} is offered"
        );
        (pure, offered) = (pure + usize::from(is_pure), offered + usize::from(is_pure && is_offered));
    }
    report(&format!("builtins: {offered} of {pure} are offered"));
    assert!(offered * 100 >= pure * 95, "{offered} of {pure}");
    assert!(
        reference.contains(&format!("{offered} of the {pure}")),
        "docs/reference/builtins.md has another count"
    );
    assert!(reference.contains(&format!("OPA {}", description["version"].as_str().unwrap())));
}

#[test]
fn written_cases_are_answered_as_in_opa() {
    compare("builtins, written", &case::written("builtins"), 0);
}

/// The reference lists these.
#[test]
fn what_cannot_be_answered_as_in_opa_ends_the_evaluation() {
    for case in case::written("unsupported") {
        let answer = ours(&case);
        assert!(
            matches!(&answer, Answer::Failed(why) if why.contains(" does not support ")),
            "{}: {answer}",
            case.origin
        );
    }
}

/// The tests of generated arguments, each with the starts of its builtins' names. The last one takes all others.
const GROUPS: [(&str, &[&str]); 7] = [
    ("patterns", &["regex.", "re_match", "glob."]),
    ("formats", &["sprintf"]),
    ("times", &["time."]),
    ("yaml", &["yaml."]),
    ("documents", &["json.", "object.", "graph.", "walk"]),
    ("addresses", &["net.", "uri.", "urlquery.", "providers."]),
    ("others", &[""]),
];

/// At least `cases_min` cases. Some may be unsupported: the generators aim at such arguments, and most of the YAML is
/// malformed.
fn compare_generated(group: &str, cases_min: usize) {
    let Some(description) = description() else { return };
    let belongs = |builtin: &&Value| {
        let first =
            GROUPS.iter().find(|(_, starts)| starts.iter().any(|start| name(builtin).starts_with(start)));
        let by_name = !is_syntax(builtin)
            || ["plus", "minus", "mul", "div", "rem", "lt", "gte", "equal"].contains(&name(builtin));
        first.unwrap().0 == group && by_name && name(builtin) != NOW && is_offered(builtin)
    };
    let builtins: Vec<_> = description["builtins"].as_array().unwrap().iter().filter(belongs).collect();
    let mut turns = builtins.iter().cycle();
    let cases = generated(cases_min.max(builtins.len() * CASES_PER_BUILTIN) as u64, |origin, random| {
        let builtin = turns.next().unwrap();
        call(origin, builtin, &arguments::of(name(builtin), parameters(builtin), random))
    });
    compare(
        &format!("builtins, generated, {group}"),
        &cases,
        cases.len() / if group == "yaml" { 5 } else { 50 },
    );
}

#[test]
fn generated_patterns_are_answered_as_in_opa() {
    compare_generated("patterns", 600);
}

#[test]
fn generated_formats_are_answered_as_in_opa() {
    compare_generated("formats", 300);
}

#[test]
fn generated_times_are_answered_as_in_opa() {
    compare_generated("times", 300);
}

#[test]
fn generated_yaml_is_answered_as_in_opa() {
    compare_generated("yaml", 300);
}

#[test]
fn generated_documents_are_answered_as_in_opa() {
    compare_generated("documents", 400);
}

#[test]
fn generated_addresses_are_answered_as_in_opa() {
    compare_generated("addresses", 300);
}

#[test]
fn generated_arguments_of_other_builtins_are_answered_as_in_opa() {
    compare_generated("others", 0);
}

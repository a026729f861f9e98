//! Good policies with a small mistake. Each is refused, or all its rules have the values that OPA gives them.
//!
//! Gossamer admits a few forms that OPA refuses, such as `else := 1 { … }` in Rego v1, or a `;` between two rules. Such a
//! policy must have the values that it had without the mistake.

mod subjects;

use subjects::Subject;

use crate::answer::Answer;
use crate::case::{Case, V0};
use crate::compare::is_only_unused;
use crate::oracle::{Oracle, report};
use crate::ours::ours;
use crate::random::{Random, generated};

/// What a mistake inserts, and what most mistakes are made at.
const TOKENS: [&str; 18] = [
    "if", "if", "contains", "in", "every", "else", "default", "not", "some", "and", "iff", ":=", "=", "{",
    "}", ";", "\n", "x",
];

const IMPORTS: [&str; 6] = [
    "rego.v1",
    "future.keywords.if",
    "future.keywords.in",
    "future.keywords.contains",
    "future.keywords.every",
    "input.access",
];

#[test]
fn the_policies_are_answered_as_in_opa_before_they_are_mutated() {
    let Some(mut oracle) = Oracle::start() else { return };
    for subject in subjects::all() {
        let case = subject.case(subject.name.to_owned(), &subject.rules);
        let (answer, meant) = (ours(&case), reading(&mut oracle, &case));
        assert!(
            matches!(answer, Answer::Value(_)) && answer.agrees_with(&meant),
            "{}: {answer}\n{meant}",
            subject.name
        );
    }
}

#[test]
fn a_mutated_policy_is_refused_or_answered_as_in_opa() {
    let Some(mut oracle) = Oracle::start() else { return };
    let subjects = subjects::all();
    let mut originals = Vec::new();
    let cases = generated(400, |origin, random| {
        let subject = &subjects[random.below(subjects.len())];
        originals.push(subject.case(String::new(), &subject.rules));
        mutant(&origin, subject, random)
    });
    let mut admitted = 0;
    let mut only_by_opa = 0;
    let mut different = 0;
    for (case, original) in cases.iter().zip(&originals) {
        let answer = ours(case);
        let theirs = reading(&mut oracle, case);
        if matches!(answer, Answer::Refused(_)) {
            only_by_opa += usize::from(matches!(theirs, Answer::Value(_)));
            continue;
        }
        admitted += 1;
        let is_right = match &theirs {
            Answer::Refused(why) => {
                is_only_unused(why)
                    || has_rule_named_contains(&mut oracle, case)
                    || answer.agrees_with(&reading(&mut oracle, original))
            }
            Answer::Value(_) | Answer::Undefined | Answer::Failed(_) | Answer::Panicked(_) => {
                answer.agrees_with(&theirs)
            }
        };
        if !is_right {
            different += 1;
            println!("{}\n{}    OPA:      {theirs}\n    Gossamer: {answer}", case.origin, case.modules[1]);
        }
    }
    let all = cases.len();
    report(&format!(
        "mutations: {all} cases, {admitted} admitted, {only_by_opa} only by OPA, {different} different"
    ));
    assert_eq!(different, 0, "answers differ from OPA's");
    assert!(admitted * 10 > all, "nearly all cases are refused, which shows little");
    assert!(only_by_opa * 50 <= all, "too many cases are refused that OPA answers");
}

/// OPA's answer to the mutated module as Rego v1. Its answer with `--v0-compatible` counts instead only if it takes no
/// keyword for the name of a rule. No subject has such a rule, so that would be a condition that is lost.
fn reading(oracle: &mut Oracle, case: &Case) -> Answer {
    let as_v1 = oracle.ask(case, false).answer;
    if !matches!(&as_v1, Answer::Refused(why) if why.contains("rego_parse_error")) {
        return as_v1;
    }
    let mut old = case.clone();
    old.modules[1].extend(["\n", V0, "\n"]);
    let as_v0 = oracle.ask(&old, false);
    let is_misread =
        as_v0.rules.iter().any(|name| ["if", "contains", "in", "every"].contains(&name.as_str()));
    if is_misread { as_v1 } else { as_v0.answer }
}

/// Gossamer admits such a rule in Rego v1 too, at the start of a line or after `default`.
fn has_rule_named_contains(oracle: &mut Oracle, case: &Case) -> bool {
    let why = oracle.ask(case, false).answer.to_string();
    why.contains("contains keyword cannot be used for rule name")
}

fn mutant(origin: &str, subject: &Subject, random: &mut Random) -> Case {
    // Without the import, only its keywords tell the version of a module.
    let rules =
        if random.one_in(4) { subject.rules.clone() } else { subject.rules.replace("import rego.v1", "") };
    let rules = if random.one_in(4) { toggled(&rules, random.pick(&IMPORTS)) } else { rules };
    let mut tokens = tokens(&rules);
    let mistake = mutate(&mut tokens, random);
    subject.case(format!("{origin}: {}, {mistake}", subject.name), &tokens.concat())
}

/// Removes an import, or adds it if it is not there.
fn toggled(rules: &str, import: &str) -> String {
    let import = format!("import {import}\n");
    if rules.contains(&import) { rules.replace(&import, "") } else { format!("{import}{rules}") }
}

/// Makes one mistake, and describes it.
fn mutate(tokens: &mut [String], random: &mut Random) -> String {
    let kind = random.below(7);
    let wanted = if kind == 0 { "if" } else { random.pick(&TOKENS) };
    let mut places: Vec<usize> = (0..tokens.len()).filter(|place| tokens[*place] == wanted).collect();
    if places.is_empty() || (kind != 0 && random.one_in(4)) {
        places = (0..tokens.len()).filter(|place| !tokens[*place].trim().is_empty()).collect();
    }
    let place = random.pick(&places);
    let line = tokens[..place].concat().matches('\n').count() + 2;
    let old = tokens[place].clone();
    let other = random.pick(&TOKENS);
    tokens[place] = match kind {
        0..=2 => String::new(),
        3 => format!(" {other} "),
        4 => format!(" {other} {old}"),
        5 => format!("{old} {other} "),
        _ => {
            let next =
                (place + 1..tokens.len()).find(|next| !tokens[*next].trim().is_empty()).unwrap_or(place);
            std::mem::replace(&mut tokens[next], old.clone())
        }
    };
    format!("line {line}: {old:?} becomes {:?}", tokens[place])
}

/// Words, strings, `:=`, `==` and single characters. Comments are left out.
fn tokens(mut text: &str) -> Vec<String> {
    let is_word = |next: char| next.is_ascii_alphanumeric() || next == '_';
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let length = match first {
            '#' => text.find('\n').unwrap_or(text.len()),
            '"' | '`' => text[1..].find(first).map_or(text.len(), |end| end + 2),
            _ if is_word(first) => text.find(|next| !is_word(next)).unwrap_or(text.len()),
            _ if text.starts_with(":=") || text.starts_with("==") => 2,
            _ => first.len_utf8(),
        };
        let (token, rest) = text.split_at(length);
        tokens.extend((first != '#').then(|| token.to_owned()));
        text = rest;
    }
    tokens
}

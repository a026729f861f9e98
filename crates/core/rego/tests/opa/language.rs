//! The constructs of the language.

mod generator;

use generator::Generator;

use crate::case::{self, Case};
use crate::compare::compare;
use crate::oracle::Oracle;
use crate::ours::ours;
use crate::random::{Random, generated};

#[test]
fn written_cases_are_answered_as_in_opa() {
    compare("language, written", &case::written("language"), 0);
}

#[test]
fn what_cannot_be_answered_as_in_opa_is_refused() {
    let cases = case::written("refused");
    for case in &cases {
        let answer = ours(case).to_string();
        assert!(answer.starts_with("refused: ") && answer.contains("line "), "{}: {answer}", case.origin);
    }
    assert!(cases.len() >= 5);
}

#[test]
fn the_known_differences_are_as_documented() {
    let cases = case::written("different");
    let answers: Vec<_> = cases.iter().map(|case| ours(case).to_string()).collect();
    assert_eq!(answers, ["\"deny\"", "[1, 2]", "\"1.5\""]);
    let Some(mut oracle) = Oracle::start() else { return };
    let theirs: Vec<_> = cases.iter().map(|case| oracle.ask(case, false).answer.to_string()).collect();
    assert_eq!(theirs, ["\"allow\"", "[2, 1, 1]", "\"1.50\""]);
}

#[test]
fn generated_terms_are_answered_as_in_opa() {
    let cases = generated(300, |origin, random| Case::term(origin, &Generator::new(random).term(3)));
    compare("language, generated terms", &cases, cases.len() / 500);
}

#[test]
fn generated_arithmetic_is_answered_as_in_opa() {
    let cases = generated(100, |origin, random| {
        let (left, right) = (arithmetic(random, 2), arithmetic(random, 1));
        Case::term(origin, &format!("[{left}, {left} == {right}, {left} < {right}, floor({left})]"))
    });
    compare("language, generated arithmetic", &cases, 0);
}

fn arithmetic(random: &mut Random, depth: usize) -> String {
    if depth == 0 || random.one_in(4) {
        return random
            .pick(&[
                "0", "1", "2", "3", "7", "10", "-3", "0.1", "0.2", "0.3", "0.7", "0.8", "1.0", "1.5", "1e3",
            ])
            .to_owned();
    }
    let (left, right) = (arithmetic(random, depth - 1), arithmetic(random, depth - 1));
    format!("({left} {} {right})", random.pick(&["+", "-", "*", "/", "+", "-", "*", "/", "%"]))
}

#[test]
fn generated_bodies_are_answered_as_in_opa() {
    let cases = generated(300, |origin, random| Case::policy(origin, &Generator::new(random).solutions()));
    compare("language, generated bodies", &cases, cases.len() / 500);
}

#[test]
fn generated_rules_are_answered_as_in_opa() {
    let cases = generated(300, |origin, random| {
        // A test runs the traced program, as an explanation does.
        Case { is_in_test: random.one_in(3), ..Case::policy(origin, &Generator::new(random).rules()) }
    });
    compare("language, generated rules", &cases, cases.len() / 500);
}

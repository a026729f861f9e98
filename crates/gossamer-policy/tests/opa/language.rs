//! The constructs of the language.

use crate::case::{self, Case};
use crate::compare::compare;
use crate::random::generated;

#[test]
fn written_cases_are_answered_as_in_opa() {
    compare("language, written", &case::written("language"), 0);
}

#[test]
fn generated_comparisons_are_answered_as_in_opa() {
    let cases = generated(50, |origin, random| {
        let operands = ["1", "data.two", "data.text", "data.nil", "input.access.list", "input.missing"];
        let operator = if random.one_in(2) { "==" } else { "<" };
        Case::term(origin, &format!("{} {operator} {}", random.pick(&operands), random.pick(&operands)))
    });
    compare("language, generated", &cases, 0);
}

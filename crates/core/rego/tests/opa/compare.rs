//! Puts cases to both sides, classes the results, and fails on a difference.

use crate::answer::Answer;
use crate::case::Case;
use crate::oracle::{Oracle, Verdict, report};
use crate::ours::ours;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// The same value, or undefined on both sides.
    Same,
    /// Both refuse the policy, or both fail to evaluate it.
    SameError,
    /// Only OPA's type checker refuses the policy, and without it OPA answers the same.
    SameUnchecked,
    /// OPA has no answer: it breaks, fails on a policy that its type checker refuses, or objects to an unused variable.
    Unanswered,
    /// OPA answers, and Gossamer does not admit the policy.
    Refused,
    /// OPA answers, and a builtin ends the evaluation because it does not support an argument or a result.
    Unsupported,
    /// The evaluation fails on a conflict that OPA has too, but skips because it cannot change the result.
    Skipped,
    Different,
}

/// Fails if an answer differs, or if more than `refused_max` cases that OPA answers are refused at admission
/// or not supported.
pub(crate) fn compare(title: &str, cases: &[Case], refused_max: usize) {
    let Some(mut oracle) = Oracle::start() else { return };
    let mut classes = Vec::new();
    for case in cases {
        let (ours, theirs) = (ours(case), oracle.ask(case, false));
        let mut class = class(&ours, &theirs);
        let is_conflict = matches!(&ours, Answer::Failed(why) if why.contains(" has two "));
        if class == Class::Different
            && is_conflict
            && matches!(oracle.ask(case, true).answer, Answer::Failed(_))
        {
            class = Class::Skipped;
        }
        if class == Class::Different
            || (matches!(class, Class::Refused | Class::Unsupported)
                && std::env::var_os("GOSSAMER_REFUSALS").is_some())
        {
            let text = case.modules.concat();
            let text = text.strip_prefix("package p\n").unwrap_or(&text);
            println!(
                "{class:?}: {}\n{text}    OPA:      {}\n    Gossamer: {ours}",
                case.origin, theirs.answer
            );
        }
        classes.push(class);
    }
    let count = |class: Class| classes.iter().filter(|other| **other == class).count();
    let (refused, different) = (count(Class::Refused), count(Class::Different));
    let (unsupported, skipped) = (count(Class::Unsupported), count(Class::Skipped));
    let answered = count(Class::Same) + count(Class::SameUnchecked);
    report(&format!(
        "{title}: {} cases, {} same, {} same error, {} same without OPA's type checker, {} unanswered by OPA, \
         {refused} refused at admission, {unsupported} not supported, {skipped} failed on a conflict that OPA skips, \
         {different} different",
        cases.len(),
        count(Class::Same),
        count(Class::SameError),
        count(Class::SameUnchecked),
        count(Class::Unanswered),
    ));
    assert_eq!(different, 0, "{title}: answers differ from OPA's");
    assert!(refused + unsupported <= refused_max, "{title}: more than {refused_max} cases get no answer");
    assert!(skipped * 100 <= cases.len(), "{title}: {skipped} cases fail on a conflict that OPA skips");
    assert!(answered * 3 > cases.len(), "{title}: most cases end in an error, which shows little");
}

fn class(ours: &Answer, theirs: &Verdict) -> Class {
    let is_error = matches!(ours, Answer::Refused(_) | Answer::Failed(_));
    match (ours, &theirs.answer) {
        (Answer::Panicked(_), _) => Class::Different,
        (Answer::Refused(_), _) if theirs.is_ill_typed => Class::SameError,
        (_, answer) if answer.agrees_with(ours) && is_error => Class::SameError,
        (_, answer) if answer.agrees_with(ours) && theirs.is_ill_typed => Class::SameUnchecked,
        (_, answer) if answer.agrees_with(ours) => Class::Same,
        (_, Answer::Panicked(_)) => Class::Unanswered,
        (_, Answer::Failed(why)) if why.contains("eval_internal_error") => Class::Unanswered,
        (_, Answer::Refused(why)) if is_only_unused(why) => Class::Unanswered,
        (_, Answer::Failed(_)) if theirs.is_ill_typed => Class::Unanswered,
        (Answer::Refused(_), _) => Class::Refused,
        (Answer::Failed(why), _) if why.contains(" does not support ") => Class::Unsupported,
        _ => Class::Different,
    }
}

/// Gossamer admits a variable that is declared and not used, as it always has.
pub(crate) fn is_only_unused(why: &str) -> bool {
    let mut errors = why.split("rego_").skip(1).peekable();
    errors.peek().is_some() && errors.all(|error| error.contains("declared var") && error.contains(" unused"))
}

/// For trying cases without adding them: `GOSSAMER_CASE_DIRECTORY=/absolute/path`, with `--ignored`.
#[test]
#[ignore = "needs GOSSAMER_CASE_DIRECTORY"]
fn cases_from_a_directory_are_answered_as_in_opa() {
    let directory = std::env::var("GOSSAMER_CASE_DIRECTORY").unwrap();
    compare(&directory, &crate::case::written(&directory), 0);
}

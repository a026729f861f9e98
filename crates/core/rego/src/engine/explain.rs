//! Makes an explanation from what a traced program reported. Only what the evaluation asked for is in it.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::loaded::Loaded;
use super::runtime::documents::Node;
use super::runtime::{Trace, items};
use super::shown::shown;
use crate::explanation::{BodyOutcome, BodyVerdict, Explanation, RuleOutcome, SourceLine};
use crate::language::{BodyName, Program, RuleName, files};

pub(super) fn explain(loaded: &Loaded, trace: &Trace) -> Explanation {
    let program = loaded.program();
    // Under `with` a rule is evaluated again. The last value is that of the outermost evaluation, if there was one.
    let values: BTreeMap<usize, Option<&Value>> =
        trace.notes.iter().map(|(rule, value)| (*rule, value.as_ref())).collect();
    let evaluated = program.bodies.iter().filter(|body| values.contains_key(&body.rule));
    Explanation {
        rules: rules(program, &values),
        bodies: bodies(program, evaluated, &trace.reached),
        lines: lines(loaded.text(), program, &trace.reached),
        prints: prints(loaded, trace),
    }
}

pub(super) fn prints(loaded: &Loaded, trace: &Trace) -> Vec<String> {
    let print = |(line, said): &(u32, String)| {
        let (file, line) = files::locate(loaded.text(), *line).unwrap_or((loaded.dialect.file, *line));
        format!("{file}:{line}: {said}")
    };
    trace.prints.iter().map(print).collect()
}

/// The definitions of a partial rule are shown as one rule.
fn rules(program: &Program, values: &BTreeMap<usize, Option<&Value>>) -> Vec<RuleOutcome> {
    let mut documents: BTreeMap<&str, (u32, Option<Node>)> = BTreeMap::new();
    for (rule, value) in values {
        let Some(RuleName { name, line, partial }) = program.rules.get(*rule) else { continue };
        let (_, document) = documents.entry(name).or_insert((*line, None));
        let Some((is_member, rows)) = partial.zip(*value) else {
            *document = value.cloned().map(Node::Value);
            continue;
        };
        for (keys, node) in items(rows).iter().filter_map(|row| Node::of_row(row, is_member)) {
            // A conflict that the decision did not meet leaves the first value.
            let _ = Node::put(document, &keys.iter().collect::<Vec<_>>(), node);
        }
    }
    let outcome = |(name, (line, document)): (&str, (u32, Option<Node>))| RuleOutcome {
        name: name.to_owned(),
        line,
        value: document.map(|document| shown(&document.over(None))),
    };
    let mut rules: Vec<_> = documents.into_iter().map(outcome).collect();
    rules.sort_by_key(|rule| rule.line);
    rules
}

fn bodies<'a>(
    program: &Program,
    evaluated: impl Iterator<Item = &'a BodyName>,
    reached: &BTreeSet<usize>,
) -> Vec<BodyOutcome> {
    let (mut held, mut outcomes) = (BTreeMap::new(), Vec::new());
    for body in evaluated {
        let Some(rule) = program.rules.get(body.rule) else { continue };
        let furthest = body.marks.iter().rfind(|mark| reached.contains(mark));
        let verdict = match (furthest.and_then(|mark| program.marks.get(*mark)), held.get(&body.rule)) {
            (Some(_), _) if furthest == body.marks.last() => {
                held.insert(body.rule, body.line);
                BodyVerdict::Held
            }
            (Some(origin), _) => {
                BodyVerdict::Failed { line: origin.line, condition: origin.text.to_string() }
            }
            (None, Some(held)) => BodyVerdict::NotReached { held: *held },
            (None, None) => BodyVerdict::NotReached { held: rule.line },
        };
        outcomes.push(BodyOutcome { rule: rule.name.clone(), line: body.line, verdict });
    }
    outcomes.sort_by_key(|outcome| outcome.line);
    outcomes
}

fn lines(text: &str, program: &Program, reached: &BTreeSet<usize>) -> Vec<SourceLine> {
    let mut marked = BTreeMap::<u32, bool>::new();
    for (mark, origin) in program.marks.iter().enumerate() {
        *marked.entry(origin.line).or_default() |= reached.contains(&mark);
    }
    let line = |(number, text): (u32, &str)| {
        Some(SourceLine { number, text: text.to_owned(), reached: *marked.get(&number)? })
    };
    (1..).zip(text.lines()).filter_map(line).collect()
}

#[cfg(test)]
mod tests;

//! Finds the keys of the objects that are written as the output, or as a value that becomes the output.

use std::collections::BTreeSet;

use regorus::Value;

use super::ast::{self, Branch, DATA, Function, Kind, Module, Path, Term};

/// The keys with their lines. Names must be resolved. What is computed in other ways is not followed.
pub(super) fn of(modules: &[Module], output: &Path) -> Vec<(Value, u32)> {
    let (mut keys, mut seen, mut paths) = (Vec::new(), BTreeSet::new(), vec![output.clone()]);
    while let Some(path) = paths.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        for rule in modules.iter().flat_map(|module| &module.rules) {
            match ast::constant_prefix(&rule.path).strip_prefix(path.as_slice()) {
                Some([key, ..]) => keys.push((key.clone(), rule.line)),
                Some([]) if rule.path.len() == path.len() => {
                    rule.branches.iter().for_each(|branch| follow(branch, &mut keys, &mut paths));
                }
                Some(_) | None => {}
            }
        }
    }
    keys
}

fn follow(branch: &Branch, keys: &mut Vec<(Value, u32)>, paths: &mut Vec<Path>) {
    let mut terms: Vec<_> = branch.head.iter().map(|term| (term, branch.head_origin.line)).collect();
    let mut seen = BTreeSet::new();
    while let Some((term, line)) = terms.pop() {
        match term {
            Term::Constant(Value::Object(fields)) => {
                keys.extend(fields.keys().map(|key| (key.clone(), line)))
            }
            Term::Object(fields) => {
                keys.extend(fields.iter().filter_map(|(key, _)| Some((key.constant()?.clone(), line))))
            }
            Term::Var(name) if seen.insert(name) => {
                terms.extend(branch.body.iter().filter_map(|statement| {
                    let (Kind::Assign(left, value) | Kind::Unify(left, value)) = &statement.kind else {
                        return None;
                    };
                    (left.name() == Some(name) && !statement.is_negated)
                        .then_some((value, statement.origin.line))
                }));
            }
            Term::Ref(..) => {
                let steps = term
                    .below(DATA)
                    .filter(|steps| !steps.is_empty() && steps.iter().all(|step| step.constant().is_some()));
                paths.extend(steps.map(ast::constant_prefix));
            }
            Term::Call(call) => match &call.function {
                Function::Rule(path) => paths.push(path.clone()),
                Function::Builtin(name) if name == "object.union" => {
                    terms.extend(call.arguments.iter().map(|term| (term, line)))
                }
                Function::Builtin(_) | Function::Written(_) => {}
            },
            Term::Constant(_) | Term::Var(_) | Term::Array(_) | Term::Set(_) | Term::Comprehension(_) => {}
        }
    }
}

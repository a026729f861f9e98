//! Orders the statements of a body as OPA does, so that each finds its variables bound. Refuses a body without such an
//! order.

use super::ast::{self, Body, Kind, Statement, Term, Variables};
use super::refuse;
use crate::error::CompileError;

/// Orders a flattened body and those inside it. `bound` are the variables that it starts with.
pub(super) fn order(body: &mut Body, mut bound: Variables) -> Result<(), CompileError> {
    let own: Variables = body.iter().flat_map(variables).map(str::to_owned).collect();
    let mut waiting: Vec<_> =
        std::mem::take(body).into_iter().map(|statement| (needs(&statement, &own), statement)).collect();
    while !waiting.is_empty() {
        let placed = body.len();
        for (needs, mut statement) in std::mem::take(&mut waiting) {
            let binds = binds(&statement, &bound);
            let is_bound = |name: &str| bound.contains(name) || binds.contains(name);
            if !needs.is_subset(&bound) || !variables(&statement).into_iter().all(is_bound) {
                waiting.push((needs, statement));
                continue;
            }
            order_inside(&mut statement, &bound)?;
            bound.extend(binds);
            body.push(statement);
        }
        if body.len() == placed {
            return Err(unbound(&waiting, &bound));
        }
    }
    Ok(())
}

pub(super) fn unsafe_variable(name: &str, line: u32) -> CompileError {
    refuse(line, format!("the variable {} is unsafe: nothing gives it a value", ast::written(name)))
}

fn unbound(waiting: &[(Variables, Statement)], bound: &Variables) -> CompileError {
    let mut names = waiting.iter().flat_map(|(needs, statement)| {
        let binds = binds(statement, bound);
        // The variable on the left of `:=` is not the cause.
        let all = variables(statement).into_iter().rev().filter(move |name| !binds.contains(*name));
        all.chain(needs.iter().map(String::as_str)).map(|name| (name, statement.origin.line))
    });
    let first = names.find(|(name, _)| !bound.contains(*name) && !ast::written(name).is_empty());
    let (name, line) =
        first.unwrap_or(("_", waiting.first().map_or(0, |(_, statement)| statement.origin.line)));
    unsafe_variable(name, line)
}

fn variables(statement: &Statement) -> Vec<&str> {
    statement.terms().into_iter().flat_map(Term::variables).collect()
}

/// The variables of the enclosing body that the bodies inside a statement use, and those of its `with`.
fn needs(statement: &Statement, enclosing: &Variables) -> Variables {
    let (mut names, mut bodies) = (Variables::new(), statement.bodies());
    while let Some(body) = bodies.pop() {
        names.extend(
            body.iter().flat_map(variables).filter(|name| enclosing.contains(*name)).map(str::to_owned),
        );
        bodies.extend(body.iter().flat_map(Statement::bodies));
    }
    names.extend(statement.with.iter().flat_map(|with| with.value.variables()).map(str::to_owned));
    names
}

fn order_inside(statement: &mut Statement, bound: &Variables) -> Result<(), CompileError> {
    let mut terms = statement.kind.terms_mut();
    while let Some(term) = terms.pop() {
        if let Term::Comprehension(inner) = term {
            order(&mut inner.body, bound.clone())?;
        } else {
            terms.extend(term.parts_mut());
        }
    }
    if let Kind::Every([key, value, _], body) = &mut statement.kind {
        let given = key.name().into_iter().chain(value.name()).map(str::to_owned);
        order(body, bound.iter().cloned().chain(given).collect())?;
    } else if let Kind::Logic(_, operands, _) = &mut statement.kind {
        operands.iter_mut().try_for_each(|operand| order(&mut operand.body, bound.clone()))?;
    }
    Ok(())
}

/// The variables that a statement binds if it comes next.
fn binds(statement: &Statement, bound: &Variables) -> Variables {
    let mut binds = Variables::new();
    if statement.is_negated {
        return binds;
    }
    statement.terms().into_iter().for_each(|term| iterated(term, bound, &mut binds));
    let is_known = |term: &Term, binds: &Variables| {
        term.variables().into_iter().all(|name| bound.contains(name) || binds.contains(name))
    };
    let mut matches = Vec::new();
    match &statement.kind {
        Kind::Term(Term::Call(call)) => {
            let (inputs, outputs) = call.arguments.split_at(call.arity.min(call.arguments.len()));
            if inputs.iter().all(|input| is_known(input, &binds)) {
                binds.extend(outputs.iter().flat_map(Term::pattern_variables).map(str::to_owned));
            }
        }
        Kind::Unify(left, right) => {
            matches.extend(
                ast::pairs(left, right).into_iter().flat_map(|(left, right)| [(left, right), (right, left)]),
            );
        }
        Kind::Assign(left, right) => matches.push((left, right)),
        Kind::Term(_) | Kind::Declare(_) | Kind::Iterate(_) | Kind::Every(..) | Kind::Logic(..) => {}
    }
    while let Some(next) = matches.iter().position(|(_, value)| is_known(value, &binds)) {
        binds.extend(matches.swap_remove(next).0.pattern_variables().map(str::to_owned));
    }
    binds
}

/// Adds the variables in the steps of references whose start is known.
fn iterated(term: &Term, bound: &Variables, binds: &mut Variables) {
    if let Term::Ref(head, steps) = term {
        if !head.variables().into_iter().all(|name| bound.contains(name)) {
            return;
        }
        binds.extend(steps.iter().flat_map(Term::pattern_variables).map(str::to_owned));
    }
    term.parts().into_iter().for_each(|part| iterated(part, bound, binds));
}

//! Gives every nested call a statement of its own, before the one that uses its value, as OPA does.
//!
//! The new statements are never negated. So `not f(g(x))` does not hold if `g(x)` is undefined.

use super::ast::{Body, Kind, Origin, Statement, Term, With};

#[derive(Default)]
pub(super) struct Flattener {
    variables: usize,
}

/// Where the statements go that a statement needs before it.
struct Before<'a> {
    body: &'a mut Body,
    origin: &'a Origin,
    with: &'a [With],
}

impl Flattener {
    /// Flattens a body. The terms of its `head` are computed at its end, so they become variables or stay constants.
    pub(super) fn body(&mut self, body: &mut Body, head: &mut [Term], head_origin: &Origin) {
        for term in head.iter_mut().filter(|term| term.constant().is_none()) {
            let (variable, value) = self.take(term);
            body.push(Statement::new(head_origin.clone(), Kind::Assign(variable, value)));
        }
        for statement in std::mem::take(body) {
            self.statement(statement, body);
        }
    }

    fn statement(&mut self, mut statement: Statement, body: &mut Body) {
        let Statement { origin, kind, with, .. } = &mut statement;
        for With { value, .. } in with.iter_mut().filter(|with| with.value.constant().is_none()) {
            let before = &mut Before { body, origin, with: &[] };
            self.term(value, before);
            self.assign(value, before);
        }
        let before = &mut Before { body, origin, with };
        match kind {
            Kind::Term(Term::Call(call)) => {
                call.arguments.iter_mut().for_each(|argument| self.term(argument, before))
            }
            Kind::Every([_, _, collection], inner) => {
                self.term(collection, before);
                self.assign(collection, before);
                self.body(inner, &mut [], origin);
            }
            Kind::Logic(_, operands, _) => {
                operands.iter_mut().for_each(|operand| self.body(&mut operand.body, &mut [], origin));
            }
            Kind::Term(_) | Kind::Unify(..) | Kind::Assign(..) | Kind::Declare(_) | Kind::Iterate(_) => {
                kind.terms_mut().into_iter().for_each(|term| self.term(term, before));
            }
        }
        body.push(statement);
    }

    fn term(&mut self, term: &mut Term, before: &mut Before<'_>) {
        term.parts_mut().into_iter().for_each(|part| self.term(part, before));
        match term {
            Term::Call(_) => {
                let (variable, mut value) = self.take(term);
                if let Term::Call(call) = &mut value {
                    call.arguments.push(variable);
                }
                before.push(Kind::Term(value));
            }
            Term::Ref(head, _) if head.name().is_none() => self.assign(head, before),
            Term::Comprehension(inner) => self.body(&mut inner.body, &mut inner.head, &inner.origin),
            Term::Constant(_)
            | Term::Var(_)
            | Term::Ref(..)
            | Term::Array(_)
            | Term::Set(_)
            | Term::Object(_) => {}
        }
    }

    fn assign(&mut self, term: &mut Term, before: &mut Before<'_>) {
        if term.name().is_none() {
            let (variable, value) = self.take(term);
            before.push(Kind::Unify(variable, value));
        }
    }

    /// Replaces a term by a new variable, and returns both.
    fn take(&mut self, term: &mut Term) -> (Term, Term) {
        self.variables += 1;
        let variable = Term::Var(format!("#{}", self.variables));
        (variable.clone(), std::mem::replace(term, variable))
    }
}

impl Before<'_> {
    fn push(&mut self, kind: Kind) {
        self.body.push(Statement { with: self.with.to_vec(), ..Statement::new(self.origin.clone(), kind) });
    }
}

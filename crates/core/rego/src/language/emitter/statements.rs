//! Writes the statements of a flattened and ordered body.

use std::collections::BTreeMap;

use regorus::Value;

use super::{Block, Emitted, Emitter, TEXT_BYTES_MAX};
use crate::language::ast::{
    self, Body, Call, DATA, Function, INPUT, Kind, Logic, Operand, Statement, Term, With, builtin,
};
use crate::language::refuse;

/// Maximum number of statements in a written body. The interpreter counts them in 16 bits.
const STATEMENTS_MAX: usize = 30_000;

impl Emitter<'_> {
    /// Returns the marks before the statements.
    pub(super) fn body(&mut self, block: &mut Block, body: &Body) -> Emitted<Vec<usize>> {
        let (mut marks, mut last) = (Vec::new(), None);
        for statement in body {
            self.line = statement.origin.line;
            if last.replace(&statement.origin) != Some(&statement.origin) {
                marks.extend(self.mark(block, &statement.origin));
            }
            if statement.with.is_empty() {
                self.statement(block, statement)
            } else {
                self.with(block, statement)
            }?;
            if block.length > STATEMENTS_MAX || self.bytes > TEXT_BYTES_MAX {
                return Err(refuse(self.line, "the policy is too large to compile"));
            }
        }
        Ok(marks)
    }

    /// Collects the solutions of the statement under another `input` of the interpreter, and goes on with each.
    fn with(&mut self, block: &mut Block, statement: &Statement) -> Emitted {
        let mut environment = INPUT.to_owned();
        for with in &statement.with {
            let (path, value) = self.replacement(block, with)?;
            let path = self.constant(&path.into());
            environment = self.define(block, &format!("g_with({environment}, {path}, {value})"));
        }
        let mut inner = block.inner();
        self.statement(&mut inner, statement)?;
        let new =
            inner.bound.iter().filter(|(name, _)| name.contains('#') && !block.bound.contains_key(*name));
        let (names, values): (Vec<String>, Vec<String>) =
            new.map(|(name, value)| (name.clone(), value.clone())).unzip();
        let iterates = block.iterates || inner.iterates;
        let rows = format!("[[{}] |\n{}] with input as {environment}", values.join(", "), inner.finish());
        let rows = self.define(block, &rows);
        let row = self.each(block, &rows);
        block.iterates = iterates;
        for (index, name) in names.iter().enumerate() {
            let value = self.define(block, &format!("g_get({row}, {index})"));
            block.bind(name, value);
        }
        Ok(())
    }

    /// Where in the interpreter's `input` a `with` puts what.
    fn replacement(&mut self, block: &mut Block, with: &With) -> Emitted<(Vec<Value>, String)> {
        let value = self.value(block, &with.value)?;
        let Some((target, replacement)) = &with.mock else {
            let (root, steps) =
                with.target.below(DATA).map_or(("i", with.target.below(INPUT)), |steps| ("d", Some(steps)));
            let path = ast::constant_prefix(steps.unwrap_or_default());
            if root == "d" {
                let pattern: Vec<_> = path.iter().cloned().map(Some).collect();
                self.uses.extend(self.units.reached(&pattern).into_iter().map(|(index, _)| index));
            }
            return Ok(([root.into()].into_iter().chain(path).collect(), value));
        };
        let mocks = self.replaced.functions.iter().enumerate();
        let (index, replacements) = mocks
            .filter(|(_, (known, _))| *known == target)
            .map(|(index, (_, (_, all)))| (index, all.as_slice()))
            .next()
            .unwrap_or_default();
        let number = replacements.iter().position(|known| Some(known) == replacement.as_ref());
        // A function that names itself as a replacement is recursive.
        replacement.iter().for_each(|function| drop(self.direct(function, "")));
        let mock = number.map_or_else(
            || format!("{{\"value\": {value}}}"),
            |number| format!("{{\"function\": {number}}}"),
        );
        Ok((vec!["m".into(), format!("k{index}").into()], mock))
    }

    fn statement(&mut self, block: &mut Block, statement: &Statement) -> Emitted {
        let mut kind = match &statement.kind {
            Kind::Every(terms, body) => return self.every(block, terms, body),
            Kind::Logic(logic, operands, _) => return self.logic(block, *logic, operands),
            Kind::Term(Term::Call(call)) => match call.arguments.as_slice() {
                [left, right] if call.function.is(builtin::EQUAL) => Kind::Unify(left.clone(), right.clone()),
                _ => statement.kind.clone(),
            },
            Kind::Term(_) | Kind::Unify(..) | Kind::Assign(..) | Kind::Declare(_) | Kind::Iterate(_) => {
                statement.kind.clone()
            }
        };
        // What OPA evaluates before the statement itself, and so outside its `not`.
        for term in kind.terms_mut() {
            if let Term::Call(call) = term {
                self.hoist_arguments(block, call, statement.is_negated)?;
            } else if let Term::Ref(_, steps) = term {
                steps.iter_mut().try_for_each(|step| self.hoist(block, step))?;
            } else {
                self.hoist(block, term)?;
            }
        }
        if !statement.is_negated {
            return self.simple(block, &kind);
        }
        let mut inner = block.inner();
        self.simple(&mut inner, &kind)?;
        match inner.condition() {
            Some(condition) => self.push(block, &format!("not {condition}")),
            None => self.require_solution(block, inner, false),
        }
        Ok(())
    }

    fn hoist_arguments(&mut self, block: &mut Block, call: &mut Call, is_negated: bool) -> Emitted {
        let (inputs, outputs) = call.arguments.split_at_mut_checked(call.arity).unwrap_or_default();
        // An undefined argument makes a call undefined, so plain references can stay where they are.
        if is_negated
            || !inputs.iter().all(|input| self.is_plain(input))
            || !outputs.iter().all(|output| output.name().is_some())
        {
            inputs.iter_mut().chain(outputs).try_for_each(|argument| self.hoist(block, argument))?;
        }
        Ok(())
    }

    fn simple(&mut self, block: &mut Block, kind: &Kind) -> Emitted {
        match kind {
            Kind::Term(Term::Call(call)) => self.call(block, call)?,
            Kind::Term(term) => {
                let value = self.value(block, term)?;
                self.push(block, &value);
            }
            Kind::Unify(left, right) | Kind::Assign(left, right) => self.unify(block, left, right)?,
            Kind::Declare(_) | Kind::Iterate(_) | Kind::Every(..) | Kind::Logic(..) => {}
        }
        Ok(())
    }

    fn call(&mut self, block: &mut Block, call: &Call) -> Emitted {
        let (inputs, outputs) = call.arguments.split_at(call.arity.min(call.arguments.len()));
        let inputs = inputs.iter().map(|input| self.value(block, input)).collect::<Emitted<Vec<_>>>()?;
        let (arguments, line) = (inputs.join(", "), call.line);
        let mock = self.replaced.functions.keys().position(|known| *known == call.function);
        let name = if let Function::Builtin(name) = &call.function { name.as_str() } else { "" };
        let value = match (name, mock, &call.function) {
            (_, Some(index), _) => {
                self.direct(&call.function, "");
                format!("m{index}({})", if inputs.is_empty() { "0" } else { &arguments })
            }
            (_, _, Function::Rule(path)) if inputs.is_empty() => {
                self.data(block, &path.iter().cloned().map(Term::Constant).collect::<Vec<_>>())?
            }
            (builtin::EQUAL, ..) => format!("({})", inputs.join(" == ")),
            ("neq", ..) => format!("({})", inputs.join(" != ")),
            (builtin::MEMBER, ..) => format!("g_member({arguments})"),
            (builtin::MEMBER_AT, ..) => format!("g_member_at({arguments})"),
            (builtin::WALK, ..) => self.each(block, &format!("g_walk({arguments})")),
            (builtin::PRINT, ..) => {
                format!("g_print({line}, {})", inputs.first().map_or("[]", String::as_str))
            }
            (builtin::TEMPLATE, ..) => {
                let parts = self.define(
                    block,
                    &format!("g_parts({line}, {})", inputs.first().map_or("[]", String::as_str)),
                );
                self.direct(
                    &Function::Builtin("sprintf".to_owned()),
                    &format!("g_get({parts}, 0), g_get({parts}, 1)"),
                )
            }
            (_, _, function) => self.direct(function, &arguments),
        };
        match outputs.first() {
            Some(output) => self.matches(block, output, &value, false),
            None => {
                self.push(block, &value);
                Ok(())
            }
        }
    }

    fn unify(&mut self, block: &mut Block, left: &Term, right: &Term) -> Emitted {
        match (left, right) {
            (Term::Ref(..), Term::Ref(..)) => {
                let mut value = self.value(block, left)?;
                if !self.is_plain(right) {
                    value = self.define(block, &value);
                }
                let other = self.value(block, right)?;
                self.push(block, &format!("{value} == {other}"));
            }
            (reference @ Term::Ref(..), pattern) | (pattern, reference @ Term::Ref(..)) => {
                let value = self.value(block, reference)?;
                self.matches(block, pattern, &value, false)?;
            }
            _ => {
                let mut pairs = ast::pairs(left, right);
                while !pairs.is_empty() {
                    let next = pairs.iter().position(|(left, right)| {
                        is_known(&block.bound, left) || is_known(&block.bound, right)
                    });
                    let (left, right) = pairs.remove(next.unwrap_or(0));
                    let (pattern, known) =
                        if is_known(&block.bound, right) { (left, right) } else { (right, left) };
                    let value = self.value(block, known)?;
                    self.matches(block, pattern, &value, known.parts().is_empty())?;
                }
            }
        }
        Ok(())
    }

    fn every(&mut self, block: &mut Block, [key, value, collection]: &[Term; 3], body: &Body) -> Emitted {
        let collection = self.value(block, collection)?;
        let has_key = key.name().is_some_and(|name| ast::written(name) != "_");
        let all = self.define(block, &format!("g_{}({collection})", if has_key { "keys" } else { "values" }));
        let (mut inner, one) = (block.inner(), self.name('v'));
        if has_key {
            self.matches(&mut inner, key, &one, true)?;
            self.matches(&mut inner, value, &format!("g_get({collection}, {one})"), false)?;
        } else {
            self.matches(&mut inner, value, &one, true)?;
        }
        self.body(&mut inner, body)?;
        self.push(block, &format!("every {one} in {all} {{\n{}}}", inner.finish()));
        Ok(())
    }

    /// `a or b` is written as "not (not a and not b)", which stops at the first operand that holds.
    fn logic(&mut self, block: &mut Block, logic: Logic, operands: &[Operand]) -> Emitted {
        let mut none = block.inner();
        for operand in operands {
            let mut inner = block.inner();
            self.body(&mut inner, &operand.body)?;
            self.require_solution(
                if logic == Logic::Or { &mut none } else { block },
                inner,
                logic == Logic::And,
            );
        }
        if logic == Logic::Or {
            self.require_solution(block, none, false);
        }
        Ok(())
    }
}

/// Whether all variables of a term have values.
pub(super) fn is_known(bound: &BTreeMap<String, String>, term: &Term) -> bool {
    term.variables().into_iter().all(|name| bound.contains_key(name))
}

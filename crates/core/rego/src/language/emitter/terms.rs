//! Writes terms: their values, the loops of their references, and matches with patterns.

use super::block::written_out;
use super::statements::is_known;
use super::{Block, Emitted, Emitter};
use crate::language::ast::{self, Collection, Comprehension, DATA, INPUT, Term};
use crate::language::safety::unsafe_variable;

/// Steps of a reference that are written as one expression. The interpreter limits nesting.
const STEPS_MAX: usize = 4;

impl Emitter<'_> {
    /// Evaluates the references and comprehensions in a term, and leaves variables in their places.
    pub(super) fn hoist(&mut self, block: &mut Block, term: &mut Term) -> Emitted {
        term.parts_mut().into_iter().try_for_each(|part| self.hoist(block, part))?;
        if matches!(term, Term::Ref(..) | Term::Comprehension(_)) {
            let value = self.value(block, term)?;
            let variable = self.define(block, &value);
            block.bind(&variable, variable.clone());
            *term = Term::Var(variable);
        }
        Ok(())
    }

    /// Whether a term is one expression that neither iterates nor evaluates a rule.
    pub(super) fn is_plain(&self, term: &Term) -> bool {
        match term {
            Term::Constant(_) | Term::Var(_) => true,
            Term::Ref(_, steps) => {
                let pattern: Vec<_> = steps.iter().map(|step| step.constant().cloned()).collect();
                let is_stored = || term.below(DATA).is_none() || self.is_stored(&pattern);
                steps.len() < STEPS_MAX && !pattern.contains(&None) && is_stored()
            }
            Term::Array(items) => {
                items.iter().all(|item| !matches!(item, Term::Array(_)) && self.is_plain(item))
            }
            Term::Set(_) | Term::Object(_) | Term::Call(_) | Term::Comprehension(_) => false,
        }
    }

    /// The expression of a term whose variables have values, or get them from its references. It may be undefined.
    pub(super) fn value(&mut self, block: &mut Block, term: &Term) -> Emitted<String> {
        match term {
            Term::Constant(value) => Ok(self.constant(value)),
            Term::Var(name) => block.bound.get(name).cloned().ok_or_else(|| unsafe_variable(name, self.line)),
            Term::Ref(head, steps) => match head.name() {
                Some(DATA) => self.data(block, steps),
                Some(INPUT) => {
                    self.reads_input = true;
                    let known = ast::constant_prefix(steps);
                    let keys = known.iter().map_while(|key| key.as_string().ok());
                    self.program.input_paths.insert(keys.map(ToString::to_string).collect());
                    self.steps(block, "input.i".to_owned(), steps, "g_get")
                }
                Some(_) | None => {
                    let mut start = self.value(block, head)?;
                    // The interpreter takes no step from a literal.
                    if !start.starts_with(['v', 'p', 'i']) {
                        start = self.define(block, &start);
                    }
                    self.steps(block, start, steps, "g_get")
                }
            },
            Term::Array(_) => Ok(format!("[{}]", self.items(block, term)?.join(", "))),
            Term::Set(_) => Ok(format!("{{{}}}", self.items(block, term)?.join(", "))),
            Term::Object(_) => {
                let fields =
                    self.items(block, term)?.chunks(2).map(|field| field.join(": ")).collect::<Vec<_>>();
                Ok(format!("{{{}}}", fields.join(", ")))
            }
            Term::Comprehension(comprehension) => self.comprehension(block, comprehension),
            Term::Call(call) => Err(crate::language::refuse(call.line, "a call cannot stand here")),
        }
    }

    /// Nested collections get variables: the interpreter's parser reads each level twice.
    fn items(&mut self, block: &mut Block, collection: &Term) -> Emitted<Vec<String>> {
        let item = |term: &Term| {
            let value = self.value(block, term)?;
            Ok(if value.starts_with(['[', '{']) { self.define(block, &value) } else { value })
        };
        collection.parts().into_iter().map(item).collect()
    }

    fn comprehension(&mut self, block: &mut Block, comprehension: &Comprehension) -> Emitted<String> {
        let (mut inner, line) = (block.inner(), self.line);
        self.body(&mut inner, &comprehension.body)?;
        self.line = line;
        let head = comprehension.head.iter().map(|term| self.value(&mut inner, term));
        let head = head.collect::<Emitted<Vec<_>>>()?.join(", ");
        Ok(match comprehension.collection {
            Collection::Array => self.collect(block, inner, &head),
            Collection::Set => self.define(block, &format!("{{{head} |\n{}}}", inner.finish())),
            Collection::Object => {
                let fields = self.collect(block, inner, &format!("[{head}]"));
                self.define(block, &format!("g_object({}, {fields})", comprehension.origin.line))
            }
        })
    }

    /// Follows steps from `value` with the function `get`. A step with a free variable iterates.
    pub(super) fn steps(
        &mut self,
        block: &mut Block,
        mut value: String,
        steps: &[Term],
        get: &str,
    ) -> Emitted<String> {
        for (index, step) in steps.iter().enumerate() {
            if index % STEPS_MAX == STEPS_MAX - 1 {
                value = self.define(block, &value);
            }
            let name = step.constant().filter(|key| {
                key.as_string().is_ok_and(|key| {
                    !key.starts_with(|first: char| first.is_ascii_digit() || "+-".contains(first))
                })
            });
            value = if let Some(name) = name.and_then(written_out).filter(|_| !value.ends_with(')')) {
                format!("{value}[{name}]")
            } else if is_known(&block.bound, step) {
                format!("{get}({value}, {})", self.value(block, step)?)
            } else if step.name().is_some_and(|name| ast::written(name) == "_") {
                self.each(block, &format!("g_values({value})"))
            } else {
                let collection = self.define(block, &value);
                let key = self.each(block, &format!("g_keys({collection})"));
                self.matches(block, step, &key, true)?;
                format!("g_get({collection}, {key})")
            };
        }
        Ok(value)
    }

    /// Goes on only if `value` matches the pattern, and binds the pattern's free variables. A value that `is_atom` is
    /// a variable or a constant.
    pub(super) fn matches(
        &mut self,
        block: &mut Block,
        pattern: &Term,
        value: &str,
        is_atom: bool,
    ) -> Emitted {
        if is_known(&block.bound, pattern) {
            let expected = self.value(block, pattern)?;
            self.push(block, &format!("{value} == {expected}"));
            return Ok(());
        }
        let value = if is_atom { value.to_owned() } else { self.define(block, value) };
        let parts: Vec<(String, &Term)> = match pattern {
            Term::Var(name) => {
                block.bind(name, value);
                return Ok(());
            }
            Term::Array(items) => {
                self.push(block, &format!("g_is_array({value}, {})", items.len()));
                items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect()
            }
            Term::Object(fields) => {
                self.push(block, &format!("g_is_object({value}, {})", fields.len()));
                fields
                    .iter()
                    .map(|(key, field)| Ok((self.value(block, key)?, field)))
                    .collect::<Emitted<_>>()?
            }
            Term::Constant(_) | Term::Ref(..) | Term::Set(_) | Term::Call(_) | Term::Comprehension(_) => {
                return Err(unsafe_variable(pattern.variables().first().unwrap_or(&"_"), self.line));
            }
        };
        let is_skipped = |part: &Term| {
            matches!(pattern, Term::Array(_)) && part.name().is_some_and(|name| ast::written(name) == "_")
        };
        let mut parts = parts.into_iter().filter(|(_, part)| !is_skipped(part));
        parts.try_for_each(|(key, part)| self.matches(block, part, &format!("g_get({value}, {key})"), false))
    }
}

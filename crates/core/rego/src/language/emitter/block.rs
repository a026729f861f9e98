//! A body of the written module, and the few kinds of statement that it has.

use std::collections::BTreeMap;

use regorus::Value;

use super::Emitter;
use crate::language::ast::Origin;

#[derive(Default)]
pub(super) struct Block {
    text: String,
    pub(super) length: usize,
    has_variables: bool,
    /// The expression of each variable of the policy that has a value here.
    pub(super) bound: BTreeMap<String, String>,
    /// Whether the body may have several solutions.
    pub(super) iterates: bool,
}

impl Block {
    /// An empty body that sees the variables of this one.
    pub(super) fn inner(&self) -> Self {
        Self { bound: self.bound.clone(), ..Self::default() }
    }

    pub(super) fn bind(&mut self, variable: &str, expression: String) {
        self.bound.insert(variable.to_owned(), expression);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The condition, if the body is nothing else.
    pub(super) fn condition(&self) -> Option<&str> {
        (self.length == 1 && !self.has_variables).then_some(&self.text)
    }

    /// The expression of the array of `element` for each solution.
    pub(super) fn solutions(self, element: &str) -> String {
        format!("[{element} |\n{}]", self.finish())
    }

    pub(super) fn finish(self) -> String {
        if self.is_empty() { "true".to_owned() } else { self.text }
    }
}

impl Emitter<'_> {
    /// Adds a statement. An expression holds if it is defined and not false.
    pub(super) fn push(&mut self, block: &mut Block, statement: &str) {
        self.bytes += statement.len();
        block.text.extend([if block.is_empty() { "" } else { ";\n" }, statement]);
        block.length += 1;
    }

    /// Evaluates an expression, which must be defined. Returns the variable with its value.
    pub(super) fn define(&mut self, block: &mut Block, expression: &str) -> String {
        if expression.starts_with(['v', 'p']) && expression.bytes().skip(1).all(|byte| byte.is_ascii_digit())
        {
            return expression.to_owned();
        }
        let variable = self.name('v');
        // The interpreter keeps the order of statements, except that it postpones an assignment of a collection of
        // variables, which it takes for a pattern.
        let is_collection = expression.starts_with(['[', '{']) && !expression.contains('\n');
        let (open, close) = if is_collection { ("g_same(", ")") } else { ("", "") };
        self.push(block, &format!("{variable} := {open}{expression}{close}"));
        block.has_variables = true;
        variable
    }

    /// Goes on once for each element of an array. Returns the variable with the element.
    pub(super) fn each(&mut self, block: &mut Block, array: &str) -> String {
        let variable = self.name('v');
        self.push(block, &format!("some {variable} in {array}"));
        (block.has_variables, block.iterates) = (true, true);
        variable
    }

    /// A variable with [`Block::solutions`]. Planning a body takes time by the square of its variables.
    pub(super) fn collect(&mut self, block: &mut Block, inner: Block, element: &str) -> String {
        self.define(block, &inner.solutions(element))
    }

    /// The expression of an array with the value of the expression, or an empty one if it is undefined.
    pub(super) fn optional(&mut self, expression: &str) -> String {
        let mut inner = Block::default();
        let value = self.define(&mut inner, expression);
        inner.solutions(&value)
    }

    /// Goes on only if `inner` has a solution, or only if it has none.
    pub(super) fn require_solution(&mut self, block: &mut Block, inner: Block, is_wanted: bool) {
        let solutions = self.collect(block, inner, "0");
        self.push(block, &format!("{solutions} {} []", if is_wanted { "!=" } else { "==" }));
    }

    /// In a traced program, reports that the evaluation came here. Returns the index of the mark.
    pub(super) fn mark(&mut self, block: &mut Block, origin: &Origin) -> Option<usize> {
        let index = self.is_traced.then_some(self.program.marks.len())?;
        self.program.marks.push(origin.clone());
        self.push(block, &format!("g_reach({index})"));
        Some(index)
    }

    /// Only what both parsers read alike is written out.
    pub(super) fn constant(&mut self, value: &Value) -> String {
        self.program.literals.push(value.clone());
        if let Some(text) = written_out(value) {
            return text;
        }
        // Not by value: `1` equals `1.0`, but they are shown differently.
        let count = self.constants.len();
        let expression = self.constants.entry(spelling(value)).or_insert_with(|| {
            self.program.constants.insert(format!("k{count}").into(), value.clone());
            format!("input.c.k{count}")
        });
        expression.clone()
    }
}

pub(super) fn written_out(value: &Value) -> Option<String> {
    let is_plain = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b'"' && byte != b'\\';
    match value {
        Value::Null | Value::Bool(_) => Some(value.to_string()),
        Value::Number(_) => Some(spelling(value))
            .filter(|text| text.len() < 10 && text.bytes().all(|byte| byte.is_ascii_digit())),
        Value::String(text) => text.bytes().all(is_plain).then(|| format!("\"{text}\"")),
        Value::Array(_) | Value::Set(_) | Value::Object(_) | Value::Undefined => None,
    }
}

/// A text that no other value has.
fn spelling(value: &Value) -> String {
    let list = |items: Vec<&Value>| items.into_iter().map(spelling).collect::<Vec<_>>().join(",");
    match value {
        Value::Array(items) => format!("[{}]", list(items.iter().collect())),
        Value::Set(items) => format!("<{}>", list(items.iter().collect())),
        Value::Object(fields) => {
            format!("{{{}}}", list(fields.iter().flat_map(|(key, value)| [key, value]).collect()))
        }
        Value::Number(_) => crate::builtins::spelling(value).unwrap_or_default(),
        Value::Null | Value::Bool(_) | Value::String(_) | Value::Undefined => value.to_string(),
    }
}

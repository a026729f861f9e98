//! Parses terms and their operators.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::{OPERATORS_MAX, Parsed, Parser};
use crate::language::ast::{Call, Collection, Comprehension, Term, builtin};

/// Symbols and their builtins, from those that bind most loosely. `in` binds more loosely than all.
const LEVELS: [&[(&str, &str)]; 5] = [
    &[("==", builtin::EQUAL), ("!=", "neq"), ("<=", "lte"), (">=", "gte"), ("<", "lt"), (">", "gt")],
    &[("|", "or")],
    &[("&", "and")],
    &[("+", "plus"), ("-", "minus")],
    &[("*", "mul"), ("/", "div"), ("%", "rem")],
];

impl Parser<'_> {
    /// A term with all its operators, outside a list: `key, value in collection` is one.
    pub(super) fn expression(&mut self) -> Parsed<Term> {
        let first = self.term()?;
        self.membership(first, true)
    }

    fn item(&mut self) -> Parsed<Term> {
        let first = self.term()?;
        self.membership(first, false)
    }

    fn membership(&mut self, first: Term, takes_key: bool) -> Parsed<Term> {
        let mut left = self.infix(first, 0)?;
        let mut value = None;
        if takes_key && self.at.is_at(",") {
            let second = self.attempt(|parser| {
                parser.at.expect(",")?;
                let value = parser.relation()?;
                if parser.is_at_keyword("in") { Ok(value) } else { Err(parser.at.expected("`in`")) }
            });
            value = second.ok();
        }
        while self.keyword("in") {
            let name = if value.is_some() { builtin::MEMBER_AT } else { builtin::MEMBER };
            let operands = [Some(left), value.take(), Some(self.relation()?)];
            left = self.operator(name, operands.into_iter().flatten().collect())?;
        }
        Ok(left)
    }

    fn relation(&mut self) -> Parsed<Term> {
        let first = self.term()?;
        self.infix(first, 0)
    }

    /// Goes on from `left` with the operators of level `least` and above.
    fn infix(&mut self, mut left: Term, least: usize) -> Parsed<Term> {
        loop {
            let rest = self.at.skipped().rest();
            let mut operators = (0..)
                .zip(LEVELS)
                .skip(least)
                .flat_map(|(level, all)| all.iter().map(move |one| (level, one)));
            let Some((level, (symbol, name))) = operators.find(|(_, (symbol, _))| rest.starts_with(symbol))
            else {
                return Ok(left);
            };
            self.at.eat(symbol);
            let first = self.term()?;
            let right = self.infix(first, level + 1)?;
            left = self.operator(name, vec![left, right])?;
        }
    }

    fn operator(&mut self, name: &str, operands: Vec<Term>) -> Parsed<Term> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            return Err(self.at.error(format!("a rule may have at most {OPERATORS_MAX} operators")));
        }
        Ok(Term::operator(name, operands, self.at.line_before()))
    }

    /// A term without operators, but with its steps and calls.
    pub(super) fn term(&mut self) -> Parsed<Term> {
        self.nested(|parser| {
            let line = parser.at.line();
            if !parser.at.eat("-") {
                let first = parser.primary()?;
                return parser.postfix(first, line);
            }
            if parser.at.word().is_none() {
                return parser.at.number("-").map(Term::Constant);
            }
            let first = parser.variable()?;
            Ok(Term::operator("minus", vec![Term::Constant(0.into()), parser.postfix(first, line)?], line))
        })
    }

    fn primary(&mut self) -> Parsed<Term> {
        for (word, value) in [("null", Value::Null), ("true", true.into()), ("false", false.into())] {
            if self.keyword(word) {
                return Ok(Term::Constant(value));
            }
        }
        self.at = self.at.skipped();
        match self.at.rest().chars().next() {
            Some('0'..='9' | '.') => self.at.number("").map(Term::Constant),
            Some(quote @ ('"' | '`')) => {
                self.at.advance(1);
                let text = self.quoted(quote, false)?;
                self.at.advance(1);
                Ok(Term::text(&text))
            }
            Some('$') => self.template(),
            Some('[') => self.array(),
            Some('{') => self.set_or_object(),
            Some('(') => {
                self.at.advance(1);
                let inner = self.expression()?;
                self.at.expect(")").map(|()| inner)
            }
            Some(_) | None => self.variable(),
        }
    }

    fn quoted(&mut self, quote: char, is_template: bool) -> Parsed<String> {
        let (first, text) = (self.at.line_before(), self.at.quoted(quote, is_template)?);
        self.quoted_lines.extend((first..=self.at.line_before()).skip(1));
        Ok(text)
    }

    fn variable(&mut self) -> Parsed<Term> {
        let name = self.name()?;
        self.layout.note_use(&name);
        Ok(Term::Var(name))
    }

    fn postfix(&mut self, first: Term, line: u32) -> Parsed<Term> {
        let start = self.at;
        let is_scalar = matches!(
            first.constant(),
            Some(Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_))
        );
        if is_scalar && self.at.rest().starts_with(['.', '[', '(']) {
            return Err(start.error("a reference cannot start with a scalar"));
        }
        let term = first.followed_by(self.steps()?);
        if !self.at.eat_adjacent("(") {
            return Ok(term);
        }
        let function = super::function(&term).ok_or_else(|| start.error("only a name can be called"))?;
        let arguments = self.list(Vec::new(), ")")?;
        let call = if term.name() == Some("set") && arguments.is_empty() {
            Term::Constant(Value::new_set())
        } else {
            Term::Call(Box::new(Call { function, arity: arguments.len(), arguments, line }))
        };
        Ok(call.followed_by(self.steps()?))
    }

    /// The dots and brackets that follow directly.
    pub(super) fn steps(&mut self) -> Parsed<Vec<Term>> {
        let mut steps = Vec::new();
        loop {
            if self.at.eat_adjacent(".") {
                steps.push(Term::text(self.at.adjacent_word().ok_or_else(|| self.at.expected("a name"))?));
            } else if self.at.eat_adjacent("[") {
                steps.push(self.expression()?);
                self.at.expect("]")?;
            } else {
                return Ok(steps);
            }
        }
    }

    /// Adds to `items` up to and including `end`.
    pub(super) fn list(&mut self, mut items: Vec<Term>, end: &str) -> Parsed<Vec<Term>> {
        while (items.is_empty() || self.at.eat(",")) && !self.at.is_at(end) {
            items.push(self.item()?);
        }
        self.at.expect(end).map(|()| items)
    }

    fn template(&mut self) -> Parsed<Term> {
        let (line, mut parts) = (self.at.line(), Vec::new());
        let quote = if self.at.eat("$`") { '`' } else { self.at.expect("$\"").map(|()| '"')? };
        loop {
            parts.push(Term::text(&self.quoted(quote, true)?));
            if self.at.advance(1) != "{" {
                return Ok(Term::operator(builtin::TEMPLATE, parts, line));
            }
            parts.push(self.expression()?);
            self.at.expect("}")?;
        }
    }

    fn array(&mut self) -> Parsed<Term> {
        self.at.expect("[")?;
        let mut items = Vec::new();
        if !self.at.eat(",") && !self.at.is_at("]") {
            match self.first(Collection::Array, None)? {
                First::Comprehension(whole) => return Ok(whole),
                First::Item(first) => items.push(first),
            }
        }
        let items = self.list(items, "]")?;
        Ok(constants(&items).map_or(Term::Array(items), |values: Vec<Value>| Term::Constant(values.into())))
    }

    fn set_or_object(&mut self) -> Parsed<Term> {
        self.at.expect("{")?;
        if self.at.eat("}") {
            return Ok(Term::Constant(Value::new_object()));
        }
        let first =
            if self.at.eat(",") { First::Item(self.item()?) } else { self.first(Collection::Set, None)? };
        let first = match first {
            First::Comprehension(whole) => return Ok(whole),
            First::Item(first) => first,
        };
        if self.at.is_at(":=") || !self.at.eat(":") {
            let items = self.list(vec![first], "}")?;
            return Ok(constants(&items)
                .map_or(Term::Set(items), |values: BTreeSet<Value>| Term::Constant(values.into())));
        }
        let mut fields = match self.first(Collection::Object, Some(&first))? {
            First::Comprehension(whole) => return Ok(whole),
            First::Item(value) => vec![(first, value)],
        };
        while self.at.eat(",") && !self.at.is_at("}") {
            let key = self.item()?;
            self.at.expect(":")?;
            fields.push((key, self.item()?));
        }
        self.at.expect("}").map(|()| object(fields))
    }

    /// What follows an opening bracket, or the first `key` of an object. A `|` starts a body if it can.
    fn first(&mut self, collection: Collection, key: Option<&Term>) -> Parsed<First> {
        let (start, term) = (self.at, self.term()?);
        if !self.at.is_at("|") {
            return self.membership(term, false).map(First::Item);
        }
        let origin = start.origin(self.at);
        let end = if matches!(collection, Collection::Array) { "]" } else { "}" };
        match self.attempt(|parser| parser.at.expect("|").and_then(|()| parser.body(end))) {
            Ok(body) => {
                let head = key.cloned().into_iter().chain([term]).collect();
                Ok(First::Comprehension(Term::Comprehension(Box::new(Comprehension {
                    collection,
                    head,
                    body,
                    origin,
                }))))
            }
            Err(error) => match self.membership(term, false) {
                Ok(union) if self.at.is_at(",") => Ok(First::Item(union)),
                Ok(_) | Err(_) => Err(error),
            },
        }
    }
}

enum First {
    /// With its closing bracket.
    Comprehension(Term),
    Item(Term),
}

fn constants<T: FromIterator<Value>>(items: &[Term]) -> Option<T> {
    items.iter().map(|item| item.constant().cloned()).collect()
}

/// In OPA's order of evaluation: constant keys first. Of two equal keys, the later one counts.
fn object(fields: Vec<(Term, Term)>) -> Term {
    let (mut known, mut computed) = (BTreeMap::new(), Vec::new());
    for (key, value) in fields {
        match key.constant() {
            Some(key) => drop(known.insert(key.clone(), value)),
            None => computed.push((key, value)),
        }
    }
    let values = known.iter().map(|(key, value)| Some((key.clone(), value.constant()?.clone())));
    match values.collect::<Option<BTreeMap<Value, Value>>>() {
        Some(values) if computed.is_empty() => Term::Constant(values.into()),
        Some(_) | None => Term::Object(
            known.into_iter().map(|(key, value)| (Term::Constant(key), value)).chain(computed).collect(),
        ),
    }
}

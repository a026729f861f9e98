//! Parses bodies and their statements.

use super::{Error, Parsed, Parser, SignOfV1};
use crate::language::ast::{Body, Kind, Logic, Operand, Statement, Term, With, builtin};

impl Parser<'_> {
    pub(super) fn braced(&mut self) -> Parsed<Body> {
        self.at.expect("{")?;
        self.body("}")
    }

    /// Statements up to and including `end`.
    pub(super) fn body(&mut self, end: &str) -> Parsed<Body> {
        let mut body = Vec::new();
        loop {
            let start = self.at;
            body.push(self.statement()?);
            if self.at.eat(end) {
                return Ok(body);
            }
            if !self.at.eat(";") && !self.at.is_at_line_end() {
                let error = self.at.expected(&format!("a new line, `;` or `{end}`"));
                // Without its import, `every` is a whole statement, and the error is at the word after it.
                let is_every = start.word().is_some_and(|(word, after)| {
                    word == "every" && after.rest().len() == self.at.rest().len()
                });
                return Err(Error {
                    sign: is_every.then_some(SignOfV1::Keyword("every")).or(error.sign),
                    ..error
                });
            }
        }
    }

    pub(super) fn statement(&mut self) -> Parsed<Statement> {
        self.nested(|parser| {
            let start = parser.at;
            let mut statement = if parser.keyword("some") {
                Statement::new(start.origin(start), parser.some()?)
            } else if parser.keyword("every") {
                Statement::new(start.origin(start), Kind::Every(parser.domain()?, parser.braced()?))
            } else {
                let operand = parser.chain(Logic::Or, false)?;
                single(operand).ok_or_else(|| parser.at.expected("`and` or `or` after a body in braces"))?
            };
            if matches!(statement.kind, Kind::Every([ref key, ref value, _], _) if key.name().and(value.name()).is_none()) {
                return Err(start.error("the key and the value of `every` must be variables"));
            }
            while !matches!(statement.kind, Kind::Declare(_)) && parser.keyword("with") {
                let target = parser.term()?;
                if !parser.keyword("as") {
                    return Err(parser.at.expected("`as`"));
                }
                statement.with.push(With { target, value: parser.expression()?, mock: None });
            }
            statement.origin = start.origin(parser.at);
            Ok(statement)
        })
    }

    fn some(&mut self) -> Parsed<Kind> {
        self.attempt(Self::domain).map(Kind::Iterate).or_else(|error| {
            let mut names = vec![self.name().map_err(|other| other.or_further(error))?];
            while self.at.eat(",") {
                names.push(self.name()?);
            }
            Ok(Kind::Declare(names))
        })
    }

    /// `key, value in collection`, where the key may be left out.
    fn domain(&mut self) -> Parsed<[Term; 3]> {
        let (start, term) = (self.at, self.expression()?);
        let mut terms = Vec::new();
        if let Term::Call(call) = term {
            if call.function.is(builtin::MEMBER) {
                terms.push(Term::Var("_".to_owned()));
            }
            if call.function.is(builtin::MEMBER) || call.function.is(builtin::MEMBER_AT) {
                terms.extend(call.arguments);
            }
        }
        terms.try_into().map_err(|_| start.expected("`value in collection` or `key, value in collection`"))
    }

    /// Operands that are joined by `or`, or by `and`, which binds more tightly. `follows` one of these words.
    fn chain(&mut self, logic: Logic, follows: bool) -> Parsed<Operand> {
        let (start, mut operands) = (self.at, Vec::new());
        while operands.is_empty() || self.keyword(if logic == Logic::Or { "or" } else { "and" }) {
            let follows = follows || !operands.is_empty();
            operands.push(if logic == Logic::Or {
                self.chain(Logic::And, follows)?
            } else {
                self.operand(follows)?
            });
        }
        Ok(match <[Operand; 1]>::try_from(operands) {
            Ok([only]) => only,
            Err(operands) => {
                bare(Statement::new(start.origin(self.at), Kind::Logic(logic, operands, Vec::new())))
            }
        })
    }

    fn operand(&mut self, follows: bool) -> Parsed<Operand> {
        let (start, is_negated) = (self.at, self.keyword("not"));
        let takes_body = is_negated && self.keywords.contains(&"not");
        let has_logic = ["and", "or"].iter().any(|word| self.keywords.contains(word));
        let grouped = if takes_body || (has_logic && !is_negated) {
            self.attempt(|parser| parser.group(takes_body || follows)).ok()
        } else {
            None
        };
        let covers = is_negated && (self.not_covers_terms || grouped.is_some());
        let operand = match grouped {
            Some(operand) => operand,
            None => {
                let kind = self.simple()?;
                let statement = Statement::new(start.origin(self.at), kind);
                bare(Statement { is_negated: is_negated && !covers, ..statement })
            }
        };
        if !covers {
            return Ok(operand);
        }
        Ok(bare(Statement::new(start.origin(self.at), Kind::Logic(Logic::Not, vec![operand], Vec::new()))))
    }

    /// A body in braces, or a statement in parentheses. Fails where these are the start of a term.
    fn group(&mut self, follows: bool) -> Parsed<Operand> {
        let no_group = self.at.expected("a group");
        if self.at.eat("(") {
            let statement = self.statement()?;
            self.at.expect(")")?;
            let is_term =
                matches!(statement.kind, Kind::Term(_)) && !statement.is_negated && statement.with.is_empty();
            let is_operand = matches!(statement.kind, Kind::Term(_) | Kind::Unify(..) | Kind::Logic(..));
            return if is_operand && !is_term { Ok(bare(statement)) } else { Err(no_group) };
        }
        let body = self.braced()?;
        let is_operand = follows || self.is_at_keyword("and") || self.is_at_keyword("or");
        if is_operand && !self.at.rest().starts_with(['.', '[']) {
            Ok(Operand { body, has_braces: true })
        } else {
            Err(no_group)
        }
    }

    fn simple(&mut self) -> Parsed<Kind> {
        let left = self.expression()?;
        Ok(if self.at.eat(":=") {
            Kind::Assign(left, self.expression()?)
        } else if self.at.eat("=") {
            Kind::Unify(left, self.expression()?)
        } else {
            Kind::Term(left)
        })
    }
}

fn bare(statement: Statement) -> Operand {
    Operand { body: vec![statement], has_braces: false }
}

fn single(operand: Operand) -> Option<Statement> {
    operand.body.into_iter().next().filter(|_| !operand.has_braces)
}

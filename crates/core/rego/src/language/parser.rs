//! Parses modules with OPA's grammar: packages, imports and rules here, bodies and terms in the files below.

mod boundaries;
mod cursor;
mod statements;
mod terms;
mod version;

use std::collections::BTreeSet;

use boundaries::{Ending, Layout};
use cursor::Cursor;
use version::SignOfV1;

use super::ast::{Body, Branch, DATA, Function, INPUT, Import, Kind, Module, Origin, Rule, Term, builtin};
use crate::dialect::Dialect;
use crate::error::CompileError;

/// Maximum nesting of rules, bodies and terms. Every later pass recurses along it.
const NESTING_MAX: usize = 32;

/// Maximum number of operators in one rule. A chain of them is a deep tree.
const OPERATORS_MAX: usize = 1000;

/// Terms and statements that may be tried, per byte of text. Some brackets are read twice, and they nest.
const ATTEMPTS_PER_BYTE: usize = 16;

/// Words that are never names.
const RESERVED: [&str; 11] =
    ["as", "default", "else", "false", "import", "not", "null", "package", "some", "true", "with"];

/// Keywords of Rego v1, which v0 imports.
const OF_V1: [&str; 4] = ["contains", "every", "if", "in"];

/// Keywords that v1 imports too. An imported `not` takes a body.
const OF_V2: [&str; 3] = ["and", "not", "or"];

struct Error {
    line: u32,
    /// Bytes after the error. Of two readings that fail, the one that got further is reported.
    left: usize,
    message: String,
    /// What stands at the error, if it may show that the module is not Rego v0.
    sign: Option<SignOfV1>,
}

type Parsed<T> = Result<T, Error>;

struct Parser<'a> {
    dialect: &'a Dialect,
    at: Cursor<'a>,
    is_v1: bool,
    /// Those of [`OF_V1`] and [`OF_V2`] that the module has.
    keywords: Vec<&'static str>,
    /// Whether `not` covers nested terms. Only an import that asks for it counts. OPA 1.17 gave that meaning to
    /// `import future.keywords` too, which opens access policies that were written before.
    not_covers_terms: bool,
    layout: Layout<'a>,
    /// What the latest rule ends with, as far as it is read.
    ending: Ending,
    nesting: usize,
    operators: usize,
    attempts_left: usize,
    quoted_lines: BTreeSet<u32>,
}

/// Parses a text of one or more modules, each in its own version.
pub(super) fn parse(text: &str, dialect: &Dialect) -> Result<Vec<Module>, CompileError> {
    let mut modules = Vec::new();
    let attempts_left = (text.len() + 1000).saturating_mul(ATTEMPTS_PER_BYTE);
    let mut parser = Parser {
        dialect,
        at: Cursor::new(text),
        is_v1: true,
        keywords: Vec::new(),
        not_covers_terms: false,
        layout: Layout::default(),
        ending: Ending::Head,
        nesting: 0,
        operators: 0,
        attempts_left,
        quoted_lines: BTreeSet::new(),
    };
    while modules.is_empty() || !parser.is_at_end() {
        modules.push(parser.module_in_its_version(text)?);
    }
    Ok(modules)
}

/// The names of a reference such as `a.b["c"]`.
pub(super) fn dotted(text: &str) -> Option<Vec<String>> {
    parse(&format!("package {text}"), &Dialect::PLAIN).ok()?.pop().map(|module| module.package)
}

/// Whether the text starts a module, or has nothing but comments.
pub(super) fn starts_module(text: &str) -> bool {
    let at = Cursor::new(text).skipped();
    at.rest().is_empty() || at.word().is_some_and(|(word, _)| word == "package")
}

impl Error {
    fn or_further(self, other: Self) -> Self {
        if other.left < self.left { other } else { self }
    }
}

// === words ===

impl Parser<'_> {
    fn is_at_end(&self) -> bool {
        self.at.skipped().rest().is_empty()
    }

    fn is_keyword(&self, word: &str) -> bool {
        RESERVED.contains(&word) || self.keywords.contains(&word)
    }

    /// A keyword that is followed by a dot or a bracket starts a reference.
    fn is_at_keyword(&self, keyword: &str) -> bool {
        self.at.word().is_some_and(|(word, after)| {
            let goes_on = after.rest().starts_with('.') || (after.rest().starts_with('[') && keyword != "as");
            word == keyword && self.is_keyword(word) && !goes_on
        })
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        self.is_at_keyword(keyword) && self.at.eat(keyword)
    }

    fn name(&mut self) -> Parsed<String> {
        let is_name = |(word, after): &(&str, Cursor<'_>)| {
            let is_called = ["and", "or"].contains(word) && after.rest().starts_with('(');
            !self.is_keyword(word) || *word == "contains" || is_called || after.rest().starts_with(['.', '['])
        };
        let (word, after) =
            self.at.word().filter(is_name).ok_or_else(|| self.at.expected("a name or a value"))?;
        self.at = after;
        Ok(word.to_owned())
    }

    /// Parses something one level deeper.
    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.nesting >= NESTING_MAX || self.attempts_left == 0 {
            let message = format!("terms and bodies may be nested {NESTING_MAX} deep at most");
            return Err(Error { left: 0, ..self.at.error(message) });
        }
        self.attempts_left -= 1;
        self.nesting += 1;
        let parsed = parse(self);
        self.nesting -= 1;
        parsed
    }

    /// Goes back if `parse` fails.
    fn attempt<T>(&mut self, parse: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        let before = (self.at, self.operators);
        parse(self).inspect_err(|_| (self.at, self.operators) = before)
    }
}

// === modules ===

impl<'a> Parser<'a> {
    fn module(&mut self, at: Cursor<'a>, is_v1: bool) -> Parsed<Module> {
        (self.at, self.is_v1, self.not_covers_terms) = (at, is_v1, false);
        self.keywords = if is_v1 { OF_V1.to_vec() } else { Vec::new() };
        self.layout = Layout::default();
        let line = self.at.line();
        if !self.keyword("package") {
            return Err(self.at.expected("`package`"));
        }
        let (package, mut imports, mut rules) = (self.path()?, Vec::new(), Vec::new());
        let mut follows_semicolon = false;
        while !self.is_at_end() && !self.is_at_keyword("package") {
            self.operators = 0;
            if self.keyword("import") {
                imports.extend(self.import()?);
            } else {
                let start = self.at;
                self.layout.check_start(start, follows_semicolon)?;
                let read = self.nested(Self::rules)?;
                if let Some(rule) = read.first() {
                    self.layout.note_rule(start, follows_semicolon, rule, self.ending);
                }
                rules.extend(read);
            }
            follows_semicolon = self.at.eat(";");
        }
        self.layout.check()?;
        let quoted_lines = std::mem::take(&mut self.quoted_lines);
        Ok(Module { package, line, is_v1: self.is_v1, imports, rules, quoted_lines })
    }

    fn path(&mut self) -> Parsed<Vec<String>> {
        let start = self.at;
        self.term()?.dotted().ok_or_else(|| start.expected("a path of names"))
    }

    /// An import of keywords has no result.
    fn import(&mut self) -> Parsed<Option<Import>> {
        let (start, path) = (self.at, self.path()?);
        let alias = if self.keyword("as") { Some(self.name()?) } else { None };
        self.not_covers_terms |= path == ["future", "keywords", "not"] || path == ["rego", "v2"];
        let future = || OF_V1.into_iter().chain(OF_V2);
        match (path.iter().map(String::as_str).collect::<Vec<_>>().as_slice(), &alias) {
            ([DATA | INPUT], None) => {}
            ([DATA | INPUT, ..], _) => {
                let alias = alias.or_else(|| path.last().cloned()).unwrap_or_default();
                return Ok(Some(Import { alias, path, line: start.line() }));
            }
            (["future", "keywords"], None) => self.keywords.extend(future()),
            (["future", "keywords", word], None) if future().any(|known| known == *word) => {
                self.keywords
                    .extend(future().filter(|known| known == word || (*word == "every" && *known == "in")));
            }
            (["rego", "v1" | "v2"], None) if !self.is_v1 => {
                return Err(Error { sign: Some(SignOfV1::Import), ..start.error("the module is Rego v1") });
            }
            (["rego", version @ ("v1" | "v2")], None) => {
                self.keywords.extend(future().filter(|known| *version == "v2" || OF_V1.contains(known)));
            }
            _ => return Err(start.error(format!("cannot import {}", path.join(".")))),
        }
        Ok(None)
    }
}

// === rules ===

impl Parser<'_> {
    /// One rule, or several if Rego v0 gives one head several bodies.
    fn rules(&mut self) -> Parsed<Vec<Rule>> {
        let (start, is_default) = (self.at, self.keyword("default"));
        let (path, parameters) = self.head()?;
        let mut contains = parameters.is_none() && self.keyword("contains");
        let value = if contains { Some(self.value()?) } else { self.assigned()? };
        let (has_if, has_value) = (self.is_at_keyword("if"), value.is_some());
        let line = self.at.line();
        self.ending = if has_value { Ending::Value } else { Ending::Head };
        let body = if is_default { None } else { self.rule_body()? };
        let mut rule = Rule {
            path,
            parameters: Vec::new(),
            contains,
            is_default,
            line: start.line(),
            branches: Vec::new(),
        };
        let is_old_set = !has_value && !has_if && parameters.is_none() && rule.path.len() == 2;
        if !has_value && body.is_none() {
            self.check_bare(start, &rule, parameters.as_deref())?;
        } else if self.is_v1 && !has_if && body.is_some() {
            return Err(start.error(if is_old_set {
                "a rule needs `if` before its body, and `contains` if it is a set"
            } else {
                "a rule needs `if` before its body"
            }));
        }
        let member = if is_old_set { rule.path.pop() } else { None };
        contains |= is_old_set;
        let origin = Origin { line: rule.line, text: start.origin(self.at).text };
        let (value, head_origin) = value.unwrap_or((member.unwrap_or(Term::Constant(true.into())), origin));
        (rule.contains, rule.parameters) = (contains, parameters.unwrap_or_default());
        let first = Branch {
            line: body.as_ref().map(|_| line),
            body: body.unwrap_or_default(),
            head: vec![value],
            head_origin,
        };
        let has_body = first.line.is_some();
        rule.branches.push(first);
        while has_body && self.is_at_keyword("else") {
            self.check_else(&rule)?;
            rule.branches.push(self.otherwise()?);
        }
        check(&rule).map_err(|message| start.error(message))?;
        let mut rules = vec![rule.clone()];
        while has_body && rule.branches.len() == 1 && self.at.is_at("{") {
            let (line, body) = (self.at.line(), self.braced()?);
            self.ending = Ending::Brace;
            let branches = rule.branches.iter().map(|first| Branch {
                line: Some(line),
                body: body.clone(),
                ..first.clone()
            });
            rules.push(Rule { branches: branches.collect(), ..rule.clone() });
        }
        Ok(rules)
    }

    /// Checks a rule that has neither a value nor a body. A function of this form is true for what its parameters match.
    fn check_bare(&self, start: Cursor<'_>, rule: &Rule, parameters: Option<&[Term]>) -> Parsed<()> {
        let steps = rule.path.iter().map(|step| Some(step.constant()?.as_string().ok()?.as_ref()));
        let name = steps.collect::<Option<Vec<&str>>>().unwrap_or_default().join(".");
        let is_builtin =
            self.dialect.arity(&name).is_some() || [builtin::PRINT, builtin::WALK].contains(&name.as_str());
        let is_builtin = is_builtin && !self.dialect.shadowable().any(|shadowable| shadowable == name);
        if rule.is_default || (rule.path.len() == 1 && parameters.is_none()) {
            Err(self.at.expected("a value or a body"))
        } else if parameters.is_some_and(|parameters| is_builtin || parameters.iter().any(is_argument)) {
            Err(start
                .error(format!("{name} is called outside a body: write `if {{ … }}` around all conditions")))
        } else if self.is_v1 && parameters.is_none_or(<[Term]>::is_empty) {
            Err(start.error("a rule needs a value or a body, and `contains` if it is a set"))
        } else {
            Ok(())
        }
    }

    /// The reference, and the parameters if there are parentheses.
    fn head(&mut self) -> Parsed<(Vec<Term>, Option<Vec<Term>>)> {
        let (start, name) = (self.at, self.name()?);
        if name == "_" || (self.is_v1 && [INPUT, DATA].contains(&name.as_str())) {
            return Err(start.error(format!("a rule cannot be named {name}")));
        }
        let steps = self.steps()?;
        let path: Vec<Term> = std::iter::once(Term::text(&name)).chain(steps).collect();
        let parameters = if self.at.eat_adjacent("(") { Some(self.list(Vec::new(), ")")?) } else { None };
        Ok((path, parameters))
    }

    fn assigned(&mut self) -> Parsed<Option<(Term, Origin)>> {
        let is_assigned = self.at.eat(":=") || (!self.at.is_at("==") && self.at.eat("="));
        is_assigned.then(|| self.value()).transpose()
    }

    fn value(&mut self) -> Parsed<(Term, Origin)> {
        let (start, value) = (self.at, self.expression()?);
        let Origin { line, text } = start.origin(self.at);
        Ok((value, Origin { line, text: format!("the value {text}").into() }))
    }

    fn rule_body(&mut self) -> Parsed<Option<Body>> {
        let has_if = self.keyword("if");
        if !self.at.is_at("{") {
            return has_if.then(|| self.unbraced()).transpose();
        }
        // After `if`, a brace may also start a statement: `{1, 2} == x`, or `{a} or b`.
        let statement = self.attempt(|parser| {
            let statement = parser.statement()?;
            // A collection alone always holds, so it is a body, or a body with a mistake such as `:` for `==`.
            let is_collection =
                matches!(statement.kind, Kind::Term(Term::Set(_) | Term::Object(_) | Term::Constant(_)));
            if has_if && !is_collection {
                Ok(statement)
            } else {
                Err(Error { left: usize::MAX, ..parser.at.expected("a body") })
            }
        });
        self.ending = if statement.is_ok() { Ending::Statement } else { Ending::Brace };
        statement
            .map(|statement| vec![statement])
            .or_else(|error| self.braced().map_err(|other| other.or_further(error)))
            .map(Some)
    }

    fn unbraced(&mut self) -> Parsed<Body> {
        self.ending = Ending::Statement;
        self.statement().map(|statement| vec![statement])
    }

    /// OPA has no `else` after one without a body. It is admitted only as a fallback for a value that may be undefined.
    fn check_else(&self, rule: &Rule) -> Parsed<()> {
        let value = rule.branches.last().and_then(|branch| branch.head.first());
        // `else := a in { b }` is one letter away from `else := a if { b }`.
        let is_membership = matches!(value, Some(Term::Call(call)) if call.function.is(builtin::MEMBER));
        let is_final = is_membership || value.and_then(Term::constant).is_some();
        let has_value = self.at.word().is_some_and(|(_, after)| after.is_at(":=") || after.is_at("="));
        if self.ending == Ending::Value && (is_final || !has_value) {
            return Err(self.at.error("the `else` before this one has no condition: give it one with `if`"));
        }
        Ok(())
    }

    fn otherwise(&mut self) -> Parsed<Branch> {
        let start = self.at;
        self.keyword("else");
        let value = self.assigned()?;
        let body = match (self.keyword("if"), self.at.is_at("{")) {
            (_, true) => {
                self.ending = Ending::Brace;
                self.braced()?
            }
            (true, false) => self.unbraced()?,
            (false, false) if value.is_some() => {
                self.ending = Ending::Value;
                Vec::new()
            }
            (false, false) => return Err(self.at.expected("a value or a body")),
        };
        let (value, head_origin) = value.unwrap_or((Term::Constant(true.into()), start.origin(self.at)));
        Ok(Branch { line: Some(start.line()), body, head: vec![value], head_origin })
    }
}

/// The forms of a head that OPA does not have.
fn check(rule: &Rule) -> Result<(), &'static str> {
    let is_computed = rule.path.iter().any(|step| step.constant().is_none());
    let mut is_open = false;
    for value in rule.branches.iter().flat_map(|branch| &branch.head) {
        value.walk(&mut |term| is_open |= matches!(term, Term::Var(_) | Term::Ref(..) | Term::Call(_)));
    }
    if rule.branches.len() > 1 && (is_computed || rule.contains) {
        Err("`else` cannot follow a rule that is a set or has variables in its name")
    } else if is_computed && (rule.is_default || !rule.parameters.is_empty()) {
        Err("the name of a function or a default cannot have variables")
    } else if rule.is_default && (is_open || rule.contains) {
        Err("a default must be a value without variables, references and calls")
    } else if rule.is_default && rule.parameters.iter().any(|parameter| parameter.name().is_none()) {
        Err("the parameters of a default function must be variables")
    } else {
        Ok(())
    }
}

/// Whether a term can only be the argument of a call: no parameter has a reference or a call.
fn is_argument(term: &Term) -> bool {
    let mut is_computed = false;
    term.walk(&mut |part| {
        is_computed |=
            matches!(part, Term::Ref(..) | Term::Call(_)) || matches!(part.name(), Some(INPUT | DATA));
    });
    is_computed
}

/// The function of a call as it is written.
fn function(callee: &Term) -> Option<Function> {
    callee.dotted().map(Function::Written)
}

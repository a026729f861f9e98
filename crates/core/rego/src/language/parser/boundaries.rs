//! Refuses a rule that may have been meant as a part of the rule before it.
//!
//! Rego needs nothing between two rules. So if a keyword is forgotten, misspelled or not imported, the condition of a
//! rule may parse as a rule of its own, and the first rule then always holds.

use std::collections::BTreeSet;

use super::cursor::Cursor;
use super::{Error, OF_V1, Parsed};
use crate::language::OUTPUT;
use crate::language::ast::{DATA, INPUT, Rule};

/// What a rule ends with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// It has neither a value nor a body.
    Head,
    Value,
    /// A body without braces.
    Statement,
    Brace,
}

/// How the rules of a module are written.
#[derive(Default)]
pub(super) struct Layout<'a> {
    rules: Vec<Written<'a>>,
    /// The names that start a term.
    used: BTreeSet<String>,
}

struct Written<'a> {
    start: Cursor<'a>,
    name: &'a str,
    follows_semicolon: bool,
    is_default: bool,
    parameters: usize,
    has_body: bool,
    ending: Ending,
}

// === impl Layout ===

impl<'a> Layout<'a> {
    pub(super) fn note_use(&mut self, name: &str) {
        if !self.used.contains(name) {
            self.used.insert(name.to_owned());
        }
    }

    pub(super) fn note_rule(
        &mut self,
        start: Cursor<'a>,
        follows_semicolon: bool,
        rule: &Rule,
        ending: Ending,
    ) {
        self.rules.push(Written {
            start,
            name: start.word().map_or("", |(word, _)| word),
            follows_semicolon,
            is_default: rule.is_default,
            parameters: rule.parameters.len(),
            has_body: rule.branches.iter().any(|branch| branch.line.is_some()),
            ending,
        });
    }

    /// Whether some rule has neither a value nor a body.
    pub(super) fn has_bare_rule(&self) -> bool {
        self.rules.iter().any(|rule| rule.ending == Ending::Head)
    }

    /// Fails if the rule at `start` begins with a word that is a keyword there, whatever the rest of the module is.
    pub(super) fn check_start(&self, start: Cursor<'_>, follows_semicolon: bool) -> Parsed<()> {
        let Some((word, after)) = start.word().filter(|(word, _)| is_keyword(word)) else { return Ok(()) };
        let stands_apart = start.is_at_line_end() || follows_semicolon;
        let may_be_head = is_head(after) || after.rest().starts_with(['(', '[']) || after.is_at("{");
        if self.rules.is_empty() || (stands_apart && may_be_head) {
            Ok(())
        } else {
            Err(misplaced(start, word))
        }
    }

    /// Checks each rule against the one before it, once the module is read.
    pub(super) fn check(&self) -> Parsed<()> {
        for (before, rule) in self.rules.iter().zip(self.rules.iter().skip(1)) {
            if self.may_be_keyword(before, rule) {
                return Err(misplaced(rule.start, rule.name));
            }
            if self.may_be_condition(before, rule) {
                return Err(rule.start.error(format!(
                    "`{}` starts a new rule here, and is no condition of the rule before it: write `if {{ … }}` around \
                     all conditions, or start the new rule at the beginning of a line",
                    rule.name
                )));
            }
        }
        Ok(())
    }

    /// Whether the name of `rule`, at the start of its line, may be a keyword that continues `before`.
    fn may_be_keyword(&self, before: &Written<'_>, rule: &Written<'_>) -> bool {
        let may_continue = match rule.name {
            // A use of this name proves nothing, because a builtin has it too.
            "contains" => before.ending == Ending::Head && before.parameters == 0 && before.name != rule.name,
            _ if self.used.contains(rule.name) => false,
            "if" | "in" => before.ending != Ending::Brace,
            "and" | "or" => matches!(before.ending, Ending::Statement | Ending::Brace),
            _ => false,
        };
        may_continue && rule.may_be_operand()
    }

    /// Whether `rule` may be a condition of `before` that lacks its `if` or its braces.
    fn may_be_condition(&self, before: &Written<'_>, rule: &Written<'_>) -> bool {
        if before.ending == Ending::Brace || before.is_default || rule.is_default || before.name == rule.name
        {
            return false;
        }
        let is_statement = rule.ending == Ending::Head || [INPUT, DATA].contains(&rule.name);
        if let Some(indent) = rule.start.indent() {
            // `role = "admin"` is a rule, too. It is a condition if it continues a body without braces.
            let continues_body = before.ending == Ending::Statement && !rule.has_body;
            return (is_statement || continues_body)
                && before.start.indent().is_some_and(|outer| indent > outer);
        }
        if before.ending == Ending::Statement && !rule.has_body {
            return true;
        }
        let is_used = self.used.contains(rule.name) || rule.name == OUTPUT || rule.name.starts_with("test_");
        !rule.follows_semicolon && (is_statement || !(is_used || rule.is_assignment()))
    }
}

// === impl Written ===

impl Written<'_> {
    fn is_assignment(&self) -> bool {
        self.start.word().is_some_and(|(_, after)| is_assignment(after))
    }

    /// Whether what follows the name could also follow a keyword: a brace, one term in parentheses, or an array.
    fn may_be_operand(&self) -> bool {
        self.start.word().is_some_and(|(_, after)| {
            let is_key = after.rest().starts_with('[') && self.ending != Ending::Head;
            self.parameters <= 1 && !is_key && !is_head(after)
        })
    }
}

/// Whether some version of Rego has this keyword, and another takes it for a name.
fn is_keyword(word: &str) -> bool {
    OF_V1.contains(&word) || ["and", "or"].contains(&word)
}

/// Whether what follows a name makes it the head of a rule, because no keyword is followed by that.
fn is_head(after_name: Cursor<'_>) -> bool {
    is_assignment(after_name)
        || after_name.rest().starts_with('.')
        || after_name.word().is_some_and(|(next, _)| ["if", "contains"].contains(&next))
}

fn is_assignment(after_name: Cursor<'_>) -> bool {
    after_name.is_at(":=") || after_name.is_at("=")
}

fn misplaced(start: Cursor<'_>, word: &str) -> Error {
    let advice = match word {
        "and" | "or" => "as an operator it needs `import rego.v2`",
        "if" => "one `if` follows the head of a rule that is not a default, or an `else`",
        "contains" => "it follows the name of a set, and the builtin is called as `contains(a, b)`",
        _ => "it belongs in a value or a body",
    };
    start.error(format!("`{word}` cannot start a rule here: {advice}"))
}

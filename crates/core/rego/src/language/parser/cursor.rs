//! A place in the text, and the words, symbols and literals there.

use regorus::Value;

use super::{Error, OF_V1, Parsed, SignOfV1};
use crate::language::ast::Origin;

/// Maximum length of a statement's text in an explanation, in characters.
const SHOWN_CHARS_MAX: usize = 200;

/// Maximum length of a number, in digits, written out. No float has more.
const DIGITS_MAX: usize = 1100;

/// Copied to go back.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    rest: &'a str,
    line: u32,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text, line: 1 }
    }

    /// The cursor after the white space and comments that follow.
    pub(super) fn skipped(mut self) -> Self {
        loop {
            self.take_while(|next| matches!(next, ' ' | '\t' | '\r' | '\n' | '\u{feff}'));
            if !self.rest.starts_with('#') {
                return self;
            }
            self.take_while(|next| next != '\n');
        }
    }

    /// The line of the next token.
    pub(super) fn line(self) -> u32 {
        self.skipped().line
    }

    /// The line of the last token.
    pub(super) fn line_before(self) -> u32 {
        self.line
    }

    pub(super) fn is_at_line_end(self) -> bool {
        self.line() > self.line
    }

    /// The width of the white space before the next token, if that is the first of its line.
    pub(super) fn indent(self) -> Option<usize> {
        let gap = self.rest.get(..self.rest.len() - self.skipped().rest.len())?;
        gap.rsplit_once('\n').map(|(_, indent)| indent.len())
    }

    /// What follows, without skipping anything.
    pub(super) fn rest(self) -> &'a str {
        self.rest
    }

    pub(super) fn advance(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at_checked(bytes).unwrap_or((self.rest, ""));
        self.line =
            taken.bytes().filter(|byte| *byte == b'\n').fold(self.line, |line, _| line.saturating_add(1));
        self.rest = rest;
        taken
    }

    fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        self.advance(self.rest.find(|next| !wanted(next)).unwrap_or(self.rest.len()))
    }

    pub(super) fn is_at(self, symbol: &str) -> bool {
        self.skipped().rest.starts_with(symbol)
    }

    pub(super) fn eat(&mut self, symbol: &str) -> bool {
        let mut next = self.skipped();
        let is_there = next.eat_adjacent(symbol);
        if is_there {
            *self = next;
        }
        is_there
    }

    pub(super) fn eat_adjacent(&mut self, symbol: &str) -> bool {
        let is_there = self.rest.starts_with(symbol);
        if is_there {
            self.advance(symbol.len());
        }
        is_there
    }

    pub(super) fn expect(&mut self, symbol: &str) -> Parsed<()> {
        if self.eat(symbol) { Ok(()) } else { Err(self.expected(&format!("`{symbol}`"))) }
    }

    /// Takes the name or keyword that follows directly.
    pub(super) fn adjacent_word(&mut self) -> Option<&'a str> {
        let starts = self.rest.starts_with(|next: char| next.is_ascii_alphabetic() || next == '_');
        starts.then(|| self.take_while(|next| next.is_ascii_alphanumeric() || next == '_'))
    }

    /// The next word, and the cursor after it.
    pub(super) fn word(self) -> Option<(&'a str, Self)> {
        let mut after = self.skipped();
        after.adjacent_word().map(|word| (word, after))
    }

    pub(super) fn error(self, message: impl Into<String>) -> Error {
        let next = self.skipped();
        let word = next.word().filter(|(word, after)| *word != "contains" || !after.rest.starts_with('('));
        let sign = word.and_then(|(word, _)| OF_V1.into_iter().find(|keyword| *keyword == word));
        Error {
            line: next.line,
            left: next.rest.len(),
            message: message.into(),
            sign: sign.map(SignOfV1::Keyword),
        }
    }

    pub(super) fn expected(self, what: &str) -> Error {
        let found = match self.skipped().rest.split_whitespace().next() {
            Some(found) => format!("`{found:.20}`"),
            None => "the end".to_owned(),
        };
        self.error(format!("expected {what}, found {found}"))
    }

    /// What is written from here to `end`, on one line.
    pub(super) fn origin(self, end: Self) -> Origin {
        let start = self.skipped();
        let text = start.rest.get(..start.rest.len().saturating_sub(end.rest.len())).unwrap_or_default();
        let mut characters = text.split_whitespace().flat_map(|word| " ".chars().chain(word.chars())).skip(1);
        let mut text: String = characters.by_ref().take(SHOWN_CHARS_MAX).collect();
        text.extend(characters.next().map(|_| '…'));
        Origin { line: start.line, text: text.into() }
    }

    /// Takes a number without its sign.
    pub(super) fn number(&mut self, sign: &str) -> Parsed<Value> {
        *self = self.skipped();
        let start = *self;
        let digits = |cursor: &mut Self| cursor.take_while(|next| next.is_ascii_digit());
        let whole = digits(self);
        let fraction = self.eat_adjacent(".").then(|| digits(self));
        let exponent = (self.eat_adjacent("e") || self.eat_adjacent("E")).then(|| {
            let is_negative = !self.eat_adjacent("+") && self.eat_adjacent("-");
            digits(self).parse::<i32>().ok().map(|exponent| if is_negative { -exponent } else { exponent })
        });
        let is_malformed = (whole.len() > 1 && whole.starts_with('0'))
            || fraction.map_or(whole.is_empty(), str::is_empty)
            || exponent == Some(None)
            || self.adjacent_word().is_some();
        if is_malformed {
            return Err(start.expected("a number"));
        }
        let text = start.rest.get(..start.rest.len() - self.rest.len()).unwrap_or_default();
        let length = usize::try_from(exponent.flatten().unwrap_or(0).unsigned_abs()).unwrap_or(DIGITS_MAX);
        let value =
            (text.len() + length <= DIGITS_MAX).then(|| Value::from_numeric_string(&format!("{sign}{text}")));
        let written = format!("{whole}{}", fraction.unwrap_or_default());
        let is_exact = |value: &Value| {
            let kept = value.as_number().map(|number| number.format_decimal().replace(['-', '.'], ""));
            kept.is_ok_and(|kept| kept.trim_matches('0') == written.trim_matches('0'))
        };
        let too_long = || start.error(format!("the number {text:.40} has more digits than can be kept"));
        let value = value.and_then(Result::ok).filter(is_exact).ok_or_else(too_long)?;
        // `sprintf` takes a number with an exponent for a float. Up to 2^53, a float is as good as the integer.
        let small =
            value.as_i64().ok().filter(|integer| exponent.is_some() && integer.unsigned_abs() < 1 << 53);
        Ok(small.map_or(value, |integer| Value::from(integer as f64)))
    }

    /// Takes text up to the closing `quote`, or up to a `{` in a template. Leaves that character.
    pub(super) fn quoted(&mut self, quote: char, is_template: bool) -> Parsed<String> {
        let (start, mut text) = (*self, String::new());
        loop {
            match self.rest.chars().next() {
                Some(next) if next == quote || (is_template && next == '{') => return Ok(text),
                Some('\\') if is_template && self.eat_adjacent("\\{") => text.push('{'),
                Some('\\') if quote == '"' => text.push(self.escape()?),
                Some(next) if quote == '`' || next != '\n' => text.push_str(self.advance(next.len_utf8())),
                Some(_) | None => {
                    return Err(Error { line: start.line, ..self.error("the string does not end") });
                }
            }
        }
    }

    /// As in JSON. Half of a surrogate pair becomes U+FFFD, as in OPA.
    fn escape(&mut self) -> Parsed<char> {
        let Some(first) = self.code_unit() else {
            let known = [
                ('"', '"'),
                ('\\', '\\'),
                ('/', '/'),
                ('b', '\u{8}'),
                ('f', '\u{c}'),
                ('n', '\n'),
                ('r', '\r'),
                ('t', '\t'),
            ];
            let found = known.into_iter().find(|(letter, _)| self.rest.chars().nth(1) == Some(*letter));
            let (_, meaning) = found.ok_or_else(|| self.expected("an escape of JSON"))?;
            self.advance(2);
            return Ok(meaning);
        };
        let mut after = *self;
        let decoded = char::decode_utf16([first].into_iter().chain(after.code_unit())).next();
        let decoded = decoded.and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER);
        if decoded.len_utf16() == 2 {
            *self = after;
        }
        Ok(decoded)
    }

    fn code_unit(&mut self) -> Option<u16> {
        let digits = self.rest.strip_prefix("\\u")?.get(..4).filter(|digits| !digits.starts_with('+'))?;
        let unit = u16::from_str_radix(digits, 16).ok()?;
        self.advance(6);
        Some(unit)
    }
}

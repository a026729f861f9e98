//! Reads JSON as Go does. Other parsers round long integers, and refuse half a surrogate pair.

use regorus::Value;
use regorus::value::Object;

use crate::builtins::budget::deeper;
use crate::builtins::{OrUndefined, Outcome, Stop, numbers, require};

struct Reader<'a> {
    rest: &'a str,
    /// Makes a value of a well-formed number.
    number: fn(&str) -> Outcome,
}

pub(crate) fn parse(text: &str) -> Outcome {
    let mut reader = Reader { rest: text, number: numbers::of_text };
    let value = reader.value(0)?;
    reader.skip_space();
    // OPA looks for a token after the value, and takes a null for none.
    require(reader.rest.is_empty() || reader.rest.starts_with("null"))?;
    Ok(value)
}

pub(crate) fn check(text: &str) -> Outcome<()> {
    let mut reader = Reader { rest: text, number: |_| Ok(Value::Null) };
    reader.value(0)?;
    reader.skip_space();
    require(reader.rest.is_empty())
}

impl Reader<'_> {
    fn skip_space(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
    }

    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    fn token(&mut self, token: &str) -> bool {
        self.skip_space();
        self.eat(token)
    }

    fn value(&mut self, depth: usize) -> Outcome {
        if self.token("[") {
            let mut items = Vec::new();
            self.list("]", &mut |reader| reader.value(deeper(depth)?).map(|item| items.push(item)))?;
            return Ok(items.into());
        }
        if self.eat("{") {
            let mut fields = Object::new();
            self.list("}", &mut |reader| {
                require(reader.token("\""))?;
                let key = reader.string()?;
                require(reader.token(":"))?;
                fields.insert(key.into(), reader.value(deeper(depth)?)?);
                Ok(())
            })?;
            return Ok(fields.into());
        }
        if self.eat("\"") {
            return self.string().map(Value::from);
        }
        let words = [("null", Value::Null), ("true", true.into()), ("false", false.into())];
        match words.into_iter().find(|(word, _)| self.eat(word)) {
            Some((_, value)) => Ok(value),
            None => self.number(),
        }
    }

    fn list(&mut self, close: &str, item: &mut dyn FnMut(&mut Self) -> Outcome<()>) -> Outcome<()> {
        if self.token(close) {
            return Ok(());
        }
        loop {
            item(self)?;
            if !self.token(",") {
                return require(self.eat(close));
            }
        }
    }

    fn number(&mut self) -> Outcome {
        let start = self.rest;
        self.eat("-");
        if !self.eat("0") {
            self.digits()?;
        }
        if self.eat(".") {
            self.digits()?;
        }
        if self.eat("e") || self.eat("E") {
            self.rest = self.rest.strip_prefix(['+', '-']).unwrap_or(self.rest);
            self.digits()?;
        }
        (self.number)(start.split_at(start.len() - self.rest.len()).0)
    }

    fn digits(&mut self) -> Outcome<()> {
        let before = self.rest.len();
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        require(self.rest.len() < before)
    }

    fn next(&mut self) -> Outcome<char> {
        let c = self.rest.chars().next().or_undefined()?;
        self.rest = self.rest.split_at(c.len_utf8()).1;
        Ok(c)
    }

    /// Reads what follows the opening quote.
    fn string(&mut self) -> Outcome<String> {
        let mut out = String::new();
        loop {
            match self.next()? {
                '"' => return Ok(out),
                '\\' => out.push(self.escape()?),
                ..' ' => return Err(Stop::Undefined),
                c => out.push(c),
            }
        }
    }

    fn escape(&mut self) -> Outcome<char> {
        let letter = self.next()?;
        if letter != 'u' {
            let known =
                "\"\\/bfnrt".chars().zip("\"\\/\x08\x0c\n\r\t".chars()).find(|(known, _)| *known == letter);
            return known.map(|(_, c)| c).or_undefined();
        }
        let (first, rest) = code_unit(self.rest).or_undefined()?;
        self.rest = rest;
        if let Some(c) = char::from_u32(first.into()) {
            return Ok(c);
        }
        if let Some((second, rest)) = rest.strip_prefix("\\u").and_then(code_unit)
            && let Some(Ok(c)) = char::decode_utf16([first, second]).next()
        {
            self.rest = rest;
            return Ok(c);
        }
        Ok(char::REPLACEMENT_CHARACTER)
    }
}

fn code_unit(text: &str) -> Option<(u16, &str)> {
    let (digits, rest) = text.split_at_checked(4).filter(|(digits, _)| !digits.starts_with('+'))?;
    Some((u16::from_str_radix(digits, 16).ok()?, rest))
}

//! `sprintf`: reads a format as Go's `fmt` does, including what it prints for a mistake.

use regorus::Value;

use super::quote;
use super::verbs::{Operand, Spec};
use crate::builtins::{Budget, Call, Outcome, Stop, numbers};

/// Maximum width and precision.
const WIDTH_MAX: usize = 9999;

struct Printer<'a> {
    rest: &'a str,
    operands: &'a [Operand<'a>],
    next: usize,
    /// Whether any verb has named its operand, as in `%[2]d`. Unused operands are no mistake then.
    reordered: bool,
    /// Whether the current verb names an operand that does not exist, or names it in the wrong place.
    bad_index: bool,
    out: String,
}

pub(super) fn sprintf(call: &mut Call<'_>) -> Outcome {
    let (format, values) = (call.text(0)?, call.array(1)?);
    let operands = values.iter().map(|value| operand(call.budget, value)).collect::<Outcome<Vec<_>>>()?;
    let out = String::with_capacity(format.len() + 64);
    let mut printer =
        Printer { rest: format, operands: &operands, next: 0, reordered: false, bad_index: false, out };
    while let Some((literal, rest)) = printer.rest.split_once('%') {
        call.budget.push(&mut printer.out, literal)?;
        printer.rest = rest;
        let before = printer.out.len();
        printer.verb()?;
        call.budget.bytes(printer.out.len() - before)?;
    }
    call.budget.push(&mut printer.out, printer.rest)?;
    let unused = operands.get(printer.next..).filter(|unused| !unused.is_empty() && !printer.reordered);
    if let Some(unused) = unused {
        for (index, operand) in unused.iter().enumerate() {
            call.budget.push(&mut printer.out, if index == 0 { "%!(EXTRA " } else { ", " })?;
            call.budget.push(&mut printer.out, &operand.described(Spec::default())?)?;
        }
        printer.out.push(')');
    }
    Ok(printer.out.into())
}

/// Whatever is neither a number nor a string is printed first, and then is a string.
fn operand<'a>(budget: &mut Budget, value: &'a Value) -> Outcome<Operand<'a>> {
    if let Value::String(text) = value {
        return Ok(Operand::Text((**text).into()));
    }
    if let Value::Number(number) = value {
        return match (numbers::float(value), number.as_i64()) {
            (Some(float), _) => {
                let exact = budget.long.digits(value).and_then(|digits| digits.parse().ok());
                Ok(Operand::Float(exact.unwrap_or(float)))
            }
            (None, Some(integer)) => Ok(Operand::Integer(integer)),
            (None, None) => numbers::whole(value).map(Operand::Big),
        };
    }
    let mut printed = String::new();
    quote::print(budget, &mut printed, value, 0)?;
    Ok(Operand::Text(printed.into()))
}

impl Printer<'_> {
    /// Reads and prints what follows a `%`.
    fn verb(&mut self) -> Outcome<()> {
        self.bad_index = false;
        let mut spec = self.flags();
        let mut indexed = self.index();
        if self.eat('*') {
            let width = self.star()?;
            if width.is_none() {
                self.out += "%!(BADWIDTH)";
            }
            spec.left |= width.is_some_and(|(negative, _)| negative);
            (spec.width, indexed) = (width.map(|(_, width)| width), false);
        } else {
            spec.width = self.number()?;
            self.bad_index |= indexed && spec.width.is_some();
        }
        if self.rest.len() > 1 && self.eat('.') {
            self.bad_index |= indexed;
            indexed = self.index();
            if self.eat('*') {
                spec.precision = self.star()?.filter(|(negative, _)| !negative).map(|(_, digits)| digits);
                if spec.precision.is_none() {
                    self.out += "%!(BADPREC)";
                }
                indexed = false;
            } else {
                spec.precision = Some(self.number()?.unwrap_or(0));
            }
        }
        if !indexed {
            self.index();
        }
        let mut rest = self.rest.chars();
        let verb = rest.next();
        self.rest = rest.as_str();
        match (verb, self.operands.get(self.next)) {
            (None, _) => self.out += "%!(NOVERB)",
            (Some('%'), _) => self.out.push('%'),
            (Some(verb), _) if self.bad_index => self.out += &format!("%!{verb}(BADINDEX)"),
            (Some(verb), None) => self.out += &format!("%!{verb}(MISSING)"),
            (Some(verb), Some(operand)) => {
                self.out += &operand.print(verb, spec)?;
                self.next += 1;
            }
        }
        Ok(())
    }

    fn eat(&mut self, c: char) -> bool {
        self.rest.strip_prefix(c).map(|rest| self.rest = rest).is_some()
    }

    fn flags(&mut self) -> Spec {
        let rest = self.rest.trim_start_matches(['#', '0', '+', '-', ' ']);
        let flags = self.rest.split_at(self.rest.len() - rest.len()).0;
        self.rest = rest;
        let [sharp, zero, plus, left, space] = ['#', '0', '+', '-', ' '].map(|flag| flags.contains(flag));
        Spec { sharp, zero, plus, left, space, ..Spec::default() }
    }

    fn number(&mut self) -> Outcome<Option<usize>> {
        let rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        let digits = self.rest.split_at(self.rest.len() - rest.len()).0;
        self.rest = rest;
        if digits.is_empty() { Ok(None) } else { bounded(digits.parse().unwrap_or(u64::MAX)).map(Some) }
    }

    /// A width or precision from the operands: whether it is negative, and its size.
    fn star(&mut self) -> Outcome<Option<(bool, usize)>> {
        let Some(operand) = self.operands.get(self.next) else { return Ok(None) };
        self.next += 1;
        match operand {
            Operand::Integer(size) if size.unsigned_abs() <= 1_000_000 => {
                Ok(Some((*size < 0, bounded(size.unsigned_abs())?)))
            }
            Operand::Integer(_) | Operand::Big(_) | Operand::Float(_) | Operand::Text(_) => Ok(None),
        }
    }

    /// Reads `[n]`. Returns whether it was well formed.
    fn index(&mut self) -> bool {
        let Some(inside) = self.rest.strip_prefix('[') else { return false };
        self.reordered = true;
        let closed = inside.split_once(']').filter(|_| inside.len() >= 2);
        let (digits, rest) = closed.unwrap_or(("", inside));
        self.rest = rest;
        let number = digits
            .parse::<usize>()
            .ok()
            .filter(|number| !digits.starts_with('+') && number / 10 <= 1_000_000);
        match number.and_then(|number| number.checked_sub(1)).filter(|index| *index < self.operands.len()) {
            Some(index) => self.next = index,
            None => self.bad_index = true,
        }
        number.is_some()
    }
}

fn bounded(size: u64) -> Outcome<usize> {
    let size = usize::try_from(size).ok().filter(|size| *size <= WIDTH_MAX);
    size.ok_or(Stop::Exceeded("a width or precision of more than 9999"))
}

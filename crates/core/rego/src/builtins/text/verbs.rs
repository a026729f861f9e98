//! What one verb of a format prints for one operand.

use std::borrow::Cow;

use num_bigint::{BigInt, Sign};

use super::quote::quoted;
use crate::builtins::{Outcome, Stop, numbers, unicode};

/// The types that OPA hands to Go's `fmt`.
pub(super) enum Operand<'a> {
    Integer(i64),
    Big(BigInt),
    Float(f64),
    Text(Cow<'a, str>),
}

/// The flags, width and precision of a verb.
#[derive(Clone, Copy, Default)]
pub(super) struct Spec {
    pub(super) sharp: bool,
    pub(super) zero: bool,
    pub(super) plus: bool,
    pub(super) left: bool,
    pub(super) space: bool,
    pub(super) width: Option<usize>,
    pub(super) precision: Option<usize>,
}

// === impl Operand ===

impl Operand<'_> {
    pub(super) fn print(&self, verb: char, mut spec: Spec) -> Outcome<String> {
        let source = verb == 'v' && spec.sharp;
        if verb == 'v' && !matches!(self, Self::Big(_)) {
            (spec.sharp, spec.plus) = (false, false);
        }
        let printed = match self {
            _ if verb == 'T' => Some(spec.pad(spec.cut(self.type_name()))),
            _ if verb == 'w' => return Err(Stop::Unsupported("the verb %w")),
            Self::Text(text) => spec.text(text, if source { 'q' } else { verb }),
            Self::Integer(integer) => spec.integer(*integer, verb),
            Self::Big(integer) => Some(spec.big(integer, verb)?),
            Self::Float(float) => spec.float(*float, verb)?,
        };
        printed.map_or_else(|| Ok(format!("%!{verb}({})", self.described(spec)?)), Ok)
    }

    /// `type=value`, as in the messages for mistakes.
    pub(super) fn described(&self, spec: Spec) -> Outcome<String> {
        let printed = match self {
            Self::Text(text) => spec.text(text, 's'),
            Self::Integer(integer) => spec.integer(*integer, 'd'),
            Self::Big(integer) => Some(integer.to_string()),
            Self::Float(float) => spec.float(*float, 'v')?,
        };
        Ok(format!("{}={}", self.type_name(), printed.unwrap_or_default()))
    }

    fn type_name(&self) -> &'static str {
        match self {
            Self::Integer(_) => "int64",
            Self::Big(_) => "*big.Int",
            Self::Float(_) => "float64",
            Self::Text(_) => "string",
        }
    }
}

// === impl Spec ===

impl Spec {
    fn pad(self, text: &str) -> String {
        let missing = self.width.map_or(0, |width| width.saturating_sub(text.chars().count()));
        match (missing, self.left) {
            (0, _) => text.to_owned(),
            (_, true) => text.to_owned() + &" ".repeat(missing),
            (_, false) => if self.zero { "0" } else { " " }.repeat(missing) + text,
        }
    }

    fn pad_with_spaces(self, text: &str) -> String {
        Self { zero: false, ..self }.pad(text)
    }

    fn cut(self, text: &str) -> &str {
        let end = self.precision.and_then(|most| text.char_indices().nth(most));
        end.map_or(text, |(end, _)| text.split_at(end).0)
    }

    fn sign(self, negative: bool) -> &'static str {
        match (negative, self.plus, self.space) {
            (true, _, _) => "-",
            (_, true, _) => "+",
            (_, _, true) => " ",
            _ => "",
        }
    }

    /// The width to fill with zeros, if the flags ask for that.
    fn zeros(self) -> usize {
        self.width.filter(|_| self.zero && !self.left).unwrap_or(0)
    }

    fn text(self, text: &str, verb: char) -> Option<String> {
        let raw = |c: char| c == '\t' || !(c.is_ascii_control() || c == '`' || c == '\u{feff}');
        match verb {
            's' | 'v' => Some(self.pad(self.cut(text))),
            'q' if self.sharp && self.cut(text).chars().all(raw) => {
                Some(self.pad(&format!("`{}`", self.cut(text))))
            }
            'q' => Some(self.pad(&quoted(self.cut(text), '"', self.plus))),
            'x' | 'X' => {
                let mut out = String::new();
                for (index, byte) in text.bytes().take(self.precision.unwrap_or(usize::MAX)).enumerate() {
                    out += if self.space && index > 0 { " " } else { "" };
                    out += if self.sharp && (self.space || index == 0) { "0x" } else { "" };
                    out += &hex::encode([byte]);
                }
                Some(self.pad(&if verb == 'X' { out.to_ascii_uppercase() } else { out }))
            }
            _ => None,
        }
    }

    fn integer(self, integer: i64, verb: char) -> Option<String> {
        let character = u32::try_from(integer).ok().and_then(char::from_u32);
        let shown = character.unwrap_or(char::REPLACEMENT_CHARACTER).to_string();
        let size = integer.unsigned_abs();
        let (prefix, digits) = match verb {
            'd' | 'v' => ("", size.to_string()),
            'b' => ("0b", format!("{size:b}")),
            'o' | 'O' => ("0", format!("{size:o}")),
            'x' => ("0x", format!("{size:x}")),
            'X' => ("0X", format!("{size:X}")),
            'c' => return Some(self.pad(&shown)),
            'q' => return Some(self.pad(&quoted(&shown, '\'', self.plus))),
            'U' => {
                let code = format!("U+{integer:0width$X}", width = self.precision.unwrap_or(0).max(4));
                let named = self.sharp && character.is_some_and(unicode::is_printable);
                return Some(self.pad_with_spaces(&if named { format!("{code} '{shown}'") } else { code }));
            }
            _ => return None,
        };
        if self.precision == Some(0) && integer == 0 {
            return Some(self.pad_with_spaces(""));
        }
        let sign = self.sign(integer < 0);
        let least = self.precision.unwrap_or(self.zeros().saturating_sub(sign.len()));
        let digits = format!("{digits:0>least$}");
        let prefix = if self.sharp && !(prefix == "0" && digits.starts_with('0')) { prefix } else { "" };
        Some(self.pad_with_spaces(&[sign, if verb == 'O' { "0o" } else { "" }, prefix, &digits].concat()))
    }

    /// Go's big integers print themselves, by slightly different rules.
    fn big(self, integer: &BigInt, verb: char) -> Outcome<String> {
        let (prefix, radix) = match verb {
            'd' | 's' | 'v' => ("", 10),
            'b' => ("0b", 2),
            'o' => ("0", 8),
            'O' => ("0o", 8),
            'x' | 'X' => ("0x", 16),
            'p' => return Err(Stop::Unsupported("the verb %p")),
            _ => return Ok(format!("%!{verb}(big.Int={integer})")),
        };
        let head =
            [self.sign(integer.sign() == Sign::Minus), if self.sharp || verb == 'O' { prefix } else { "" }]
                .concat();
        let least = self.precision.unwrap_or(self.zeros().saturating_sub(head.len()));
        let printed = format!("{head}{:0>least$}", integer.magnitude().to_str_radix(radix));
        Ok(self.pad_with_spaces(&if verb == 'X' { printed.to_ascii_uppercase() } else { printed }))
    }

    fn float(self, float: f64, verb: char) -> Outcome<Option<String>> {
        let (size, digits) = (float.abs(), self.precision.unwrap_or(6));
        let printed = match verb {
            'f' | 'F' => format!("{size:.digits$}"),
            'e' | 'E' => {
                let (mantissa, exponent) = numbers::digits::scientific(size, Some(digits + 1));
                numbers::digits::with_exponent(&mantissa, exponent)
            }
            'g' | 'G' | 'v' => numbers::digits::general(size, self.precision),
            'b' | 'x' | 'X' => return Err(Stop::Unsupported("the verbs %b and %x for a fraction")),
            _ => return Ok(None),
        };
        if self.sharp && !(matches!(verb, 'f' | 'F' | 'e' | 'E') && digits > 0) {
            return Err(Stop::Unsupported("the flag # for a fraction"));
        }
        let printed = if matches!(verb, 'E' | 'G') { printed.to_ascii_uppercase() } else { printed };
        let sign = self.sign(float.is_sign_negative());
        let least = self.zeros().saturating_sub(sign.len());
        Ok(Some(self.pad_with_spaces(&format!("{sign}{printed:0>least$}"))))
    }
}

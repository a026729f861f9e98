//! Results of arithmetic that have more digits than an `f64`, such as `1 / 3`.
//!
//! The interpreter holds a nearby `f64` in the place of each, and the digits are kept here until the evaluation ends. So
//! further arithmetic starts from OPA's number, and `1 / 3 * 3` is 1.

use std::collections::BTreeMap;

use num_bigint::Sign;
use regorus::Value;

use super::exact::Fraction;
use super::{float, of_text};
use crate::builtins::{Outcome, Stop};

/// Every decimal of this many digits has its own `f64`. None of these stands in for another number.
const SHORT_DIGITS: usize = 15;

/// How far from a result its `f64` may be, in units of the last place.
const DISTANCE_MAX: usize = 64;

/// The digits of each result, by the bits of its `f64`.
#[derive(Default)]
pub(crate) struct Long(BTreeMap<u64, String>);

impl Long {
    /// The digits that a value stands for, if they are not its own.
    pub(crate) fn digits(&self, value: &Value) -> Option<&str> {
        self.0.get(&float(value)?.to_bits()).map(String::as_str)
    }

    /// The value for a result. It compares with short numbers and with other results as the result does.
    pub(super) fn keep(&mut self, digits: String) -> Outcome {
        let (exact, nearest) = (Fraction::parse(&digits)?, of_text(&digits)?);
        let Some(mut candidate) = float(&nearest).filter(|_| exact.integer().is_none()) else {
            return Ok(nearest);
        };
        let mut direction = None;
        for _ in 0..DISTANCE_MAX {
            let own = format!("{candidate:e}");
            let taken = self.0.get(&candidate.to_bits());
            let side = exact.plus(&Fraction::parse(taken.unwrap_or(&own))?.negated()).sign();
            if side == Sign::NoSign {
                return Ok(candidate.into());
            }
            let length = own.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
            if taken.is_none() && length > SHORT_DIGITS && candidate.fract() != 0.0 {
                self.0.insert(candidate.to_bits(), digits);
                return Ok(candidate.into());
            }
            let is_above = *direction.get_or_insert(side) == Sign::Plus;
            candidate = if is_above { candidate.next_up() } else { candidate.next_down() };
            if !candidate.is_normal() {
                break;
            }
        }
        Err(Stop::Unsupported("a fraction that it cannot tell from its neighbours"))
    }
}

//! Exact fractions, and the binary floating-point numbers that OPA computes with.
//!
//! OPA keeps a number as decimal text, computes with 64 bits of mantissa, and prints the shortest text that identifies
//! the result. So `0.1 + 0.2` is `0.3` there, which it is not with `f64`.

use num_bigint::{BigInt, BigUint, Sign};

use super::digits;
use crate::builtins::{OrUndefined, Outcome, Stop, require};

/// Bits in the mantissa of OPA's floating-point numbers.
pub(crate) const PRECISION: u64 = 64;

/// Maximum size of a written exponent: more than a 64-bit float has. Else a short text could take long to read.
const EXPONENT_MAX: u64 = 400;

/// Maximum number of digits in a number. Arithmetic on more is slow.
const DIGITS_MAX: usize = 5000;

pub(crate) const TOO_LARGE: Stop =
    Stop::Unsupported("a number of more than 5000 digits, or with an exponent beyond 400");

/// A numerator over a positive denominator, not reduced.
#[derive(Clone)]
pub(crate) struct Fraction {
    over: BigInt,
    under: BigInt,
}

impl From<BigInt> for Fraction {
    fn from(over: BigInt) -> Self {
        Self { over, under: 1.into() }
    }
}

impl Fraction {
    pub(crate) fn new(over: impl Into<BigInt>, under: impl Into<BigInt>) -> Self {
        Self { over: over.into(), under: under.into() }
    }

    /// Reads `[+-]digits[.digits][e[+-]digits]`, where one of the first two runs of digits may be empty.
    pub(crate) fn parse(text: &str) -> Outcome<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = [whole, fraction].concat();
        require(!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()))?;
        let exponent = exponent.parse::<i64>().or_undefined()?;
        if exponent.unsigned_abs() > EXPONENT_MAX {
            return Err(TOO_LARGE);
        }
        let scale = exponent.saturating_sub(i64::try_from(fraction.len()).or_undefined()?);
        let power = u32::try_from(scale.unsigned_abs()).ok().filter(|power| *power as usize <= DIGITS_MAX);
        let power = BigInt::from(10).pow(power.filter(|_| digits.len() <= DIGITS_MAX).ok_or(TOO_LARGE)?);
        let size: BigInt = digits.parse().or_undefined()?;
        let over = if mantissa.starts_with('-') { -size } else { size };
        Ok(if scale < 0 { Self { over, under: power } } else { (over * power).into() })
    }

    pub(crate) fn sign(&self) -> Sign {
        self.over.sign()
    }

    /// Without its fractional part.
    pub(crate) fn truncated(&self) -> BigInt {
        &self.over / &self.under
    }

    pub(crate) fn integer(&self) -> Option<BigInt> {
        ((&self.over % &self.under).sign() == Sign::NoSign).then(|| self.truncated())
    }

    pub(crate) fn negated(&self) -> Self {
        Self { over: -&self.over, under: self.under.clone() }
    }

    pub(crate) fn plus(&self, other: &Self) -> Self {
        Self {
            over: &self.over * &other.under + &other.over * &self.under,
            under: &self.under * &other.under,
        }
    }

    pub(crate) fn times(&self, other: &Self) -> Self {
        Self { over: &self.over * &other.over, under: &self.under * &other.under }
    }

    pub(crate) fn inverse(&self) -> Option<Self> {
        let over = BigInt::from_biguint(self.sign(), self.under.magnitude().clone());
        (self.sign() != Sign::NoSign).then(|| Self { over, under: self.over.magnitude().clone().into() })
    }

    pub(crate) fn equals(&self, other: &Self) -> bool {
        &self.over * &other.under == &other.over * &self.under
    }

    /// About the number of digits that it takes to write it.
    pub(crate) fn length(&self) -> usize {
        usize::try_from(self.over.bits().max(self.under.bits()) * 3 / 10).unwrap_or(usize::MAX)
    }

    pub(crate) fn bounded(self) -> Outcome<Self> {
        if self.length() > DIGITS_MAX { Err(TOO_LARGE) } else { Ok(self) }
    }

    /// The nearest number with a mantissa of so many bits.
    pub(crate) fn rounded(&self, bits: u64) -> Self {
        let (mantissa, exponent) = self.binary(bits);
        let over = BigInt::from_biguint(self.sign(), mantissa);
        let shift = exponent.unsigned_abs();
        if exponent < 0 { Self { over, under: BigInt::from(1) << shift } } else { (over << shift).into() }
    }

    /// The size as a mantissa of exactly so many bits and a power of two. Ties go to the even mantissa.
    fn binary(&self, bits: u64) -> (BigUint, i128) {
        let (over, under) = (self.over.magnitude(), self.under.magnitude());
        let mut exponent = i128::from(over.bits()) - i128::from(under.bits()) - i128::from(bits);
        loop {
            let shift = exponent.unsigned_abs();
            let (over, under) =
                if exponent < 0 { (over << shift, under.clone()) } else { (over.clone(), under << shift) };
            let (mut mantissa, twice_rest) = (&over / &under, (&over % &under) << 1u8);
            if twice_rest > under || (twice_rest == under && mantissa.bit(0)) {
                mantissa += 1u8;
            }
            if mantissa.bits() <= bits {
                return (mantissa, exponent);
            }
            exponent += 1;
        }
    }

    /// Rounds to a mantissa of so many bits, and prints as few digits as tell the result from its neighbours.
    pub(crate) fn shortest(&self, bits: u64) -> String {
        if self.sign() == Sign::NoSign {
            return "0".to_owned();
        }
        let (mantissa, exponent) = self.binary(bits);
        // In units of half a step, the number and the two ends of what is rounded to it.
        let (middle, exponent) = (&mantissa << 1u8, exponent - 1);
        let power = u32::try_from(exponent.unsigned_abs()).unwrap_or(0);
        let factor = BigUint::from(if exponent < 0 { 5u8 } else { 2 }).pow(power);
        let [low, exact, high] =
            [&middle - 1u8, middle.clone(), &middle + 1u8].map(|n| (n * &factor).to_string());
        let scale = if exponent < 0 { i64::from(power) } else { 0 };
        let [low_digits, exact_digits, high_digits] =
            [&low, &exact, &high].map(|all| all.trim_end_matches('0').as_bytes());
        let (kept, up) = cut(low_digits, exact_digits, high_digits, !mantissa.bit(0));
        let head = exact.get(..kept).and_then(|head| head.parse::<BigUint>().ok()).unwrap_or_default()
            + u8::from(up);
        let head = head.to_string();
        let first = i64::try_from(exact.len() - kept + head.len()).unwrap_or(0) - 1 - scale;
        let sign = if self.sign() == Sign::Minus { "-" } else { "" };
        sign.to_owned() + &digits::positional(head.trim_end_matches('0'), first)
    }
}

/// How many digits of `exact` to keep so as to stay between `low` and `high`, and whether to round them up.
fn cut(low: &[u8], exact: &[u8], high: &[u8], ends_count: bool) -> (usize, bool) {
    let at = |digits: &[u8], index: usize| digits.get(index).copied().unwrap_or(b'0');
    for (index, digit) in exact.iter().copied().enumerate() {
        let (kept, above) = (index + 1, at(high, index));
        let down = at(low, index) != digit || (ends_count && kept == low.len());
        let up = digit != above && (ends_count || digit + 1 < above || kept < high.len());
        if down && up {
            let tie = at(exact, kept) == b'5' && kept + 1 == exact.len();
            return (kept, if tie { digit % 2 == 1 } else { at(exact, kept) >= b'5' });
        }
        if down || up {
            return (kept, up && kept < exact.len());
        }
    }
    (exact.len(), false)
}

//! Arithmetic, rounding, bits, ranges, and conversions between numbers and text.

use std::mem::discriminant;

use num_bigint::{BigInt, Sign};
use regorus::Value;

use super::types::{BOOLEAN, LIST, NULL, NUMBER, SET, STRING, Type};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, Stop, builtin, collections, require, values};

pub(super) mod digits;
pub(super) mod exact;
pub(super) mod long;

use exact::{Fraction, PRECISION};

const TWO: &[Type] = &[NUMBER, NUMBER];

/// Maximum left shift, in bits.
const SHIFT_BITS_MAX: u64 = 16_000;

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("abs", &[NUMBER], abs),
    builtin("bits.and", TWO, |call| bits(call, |left, right| left & right)),
    builtin("bits.lsh", TWO, shift_left),
    builtin("bits.negate", &[NUMBER], |call| of_integer(&!whole(call.value(0)?)?)),
    builtin("bits.or", TWO, |call| bits(call, |left, right| left | right)),
    builtin("bits.rsh", TWO, |call| of_integer(&(whole(call.value(0)?)? >> distance(call)?))),
    builtin("bits.xor", TWO, |call| bits(call, |left, right| left ^ right)),
    builtin("ceil", &[NUMBER], |call| toward(call, Sign::Plus)),
    builtin("div", TWO, divide),
    builtin("floor", &[NUMBER], |call| toward(call, Sign::Minus)),
    builtin("format_int", TWO, format_int),
    builtin("minus", &[NUMBER.or(SET), NUMBER.or(SET)], |call| match call.value(0)? {
        Value::Set(_) => collections::difference(call),
        Value::Number(_) => arithmetic(call, i64::checked_sub, |left, right| left.plus(&right.negated())),
        Value::Null
        | Value::Bool(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_)
        | Value::Undefined => Err(Stop::Undefined),
    }),
    builtin("mul", TWO, |call| arithmetic(call, i64::checked_mul, Fraction::times)),
    builtin("numbers.range", TWO, |call| range(call, &BigInt::from(1))),
    builtin("numbers.range_step", &[NUMBER, NUMBER, NUMBER], |call| range(call, &whole(call.value(2)?)?)),
    builtin("plus", TWO, |call| arithmetic(call, i64::checked_add, Fraction::plus)),
    builtin("product", &[LIST.of(NUMBER)], |call| {
        fold(call, 1, Fraction::times, f64::MANTISSA_DIGITS.into())
    }),
    builtin("rem", TWO, remainder),
    builtin("round", &[NUMBER], round),
    builtin("sum", &[LIST.of(NUMBER)], sum),
    builtin("to_number", &[NULL.or(BOOLEAN).or(NUMBER).or(STRING)], to_number),
];

// === conversions ===

/// The number, if it was written or computed with a fraction or an exponent.
pub(super) fn float(value: &Value) -> Option<f64> {
    // The interpreter does not export the type, so its variants cannot be named.
    let (Value::Number(number), Value::Number(sample)) = (value, Value::from(0.5)) else { return None };
    if discriminant(number) == discriminant(&sample) { number.format_decimal().parse().ok() } else { None }
}

/// A number as it is commonly written. OPA keeps the original spelling, which the interpreter forgets.
pub(super) fn spelling(value: &Value) -> Outcome<String> {
    let Value::Number(number) = value else { return Err(Stop::Undefined) };
    Ok(match float(value) {
        Some(float) if float != 0.0 && !(1e-6..1e21).contains(&float.abs()) => {
            let text = format!("{float:e}");
            if text.contains("e-") { text } else { text.replace('e', "e+") }
        }
        Some(float) if float.fract() == 0.0 => format!("{float}.0"),
        Some(_) | None => number.format_decimal(),
    })
}

fn fraction(value: &Value) -> Outcome<Fraction> {
    let Value::Number(number) = value else { return Err(Stop::Undefined) };
    match number.as_i64() {
        Some(small) if float(value).is_none() => Ok(BigInt::from(small).into()),
        Some(_) | None => Fraction::parse(&number.format_decimal()),
    }
}

pub(super) fn whole(value: &Value) -> Outcome<BigInt> {
    fraction(value)?.integer().or_undefined()
}

pub(super) fn of_integer(integer: &BigInt) -> Outcome {
    if let Ok(small) = i64::try_from(integer) {
        return Ok(small.into());
    }
    Fraction::from(integer.clone()).bounded()?;
    Value::from_numeric_string(&integer.to_string()).or_undefined()
}

/// The number that a decimal text stands for: an integer exactly, a fraction as the nearest 64-bit float.
pub(super) fn of_text(text: &str) -> Outcome {
    if let Ok(small) = text.parse::<i64>() {
        return Ok(small.into());
    }
    let exact = Fraction::parse(text)?;
    let nearest =
        text.parse::<f64>().ok().filter(|float| float.is_finite() && text.contains(['.', 'e', 'E']));
    match (nearest.map(Value::from), exact.integer()) {
        (Some(nearest), None) => Ok(nearest),
        (Some(nearest), Some(_)) if fraction(&nearest)?.equals(&exact) => Ok(nearest),
        (_, integer) => of_integer(&integer.ok_or(exact::TOO_LARGE)?),
    }
}

/// Whether there are underscores, and each stands between two digits. Go reads such numbers.
pub(super) fn is_grouped(text: &str) -> bool {
    let digit = |c: char| c.is_ascii_digit();
    text.contains('_')
        && text.split('_').skip(1).all(|after| after.starts_with(digit))
        && text.rsplit('_').skip(1).all(|before| before.ends_with(digit))
}

fn to_number(call: &mut Call<'_>) -> Outcome {
    match call.value(0)? {
        Value::Null => Ok(0.into()),
        Value::Bool(truth) => Ok(i64::from(*truth).into()),
        number @ Value::Number(_) => Ok(number.clone()),
        Value::String(text) => {
            let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
            let hexadecimal = unsigned.starts_with("0x") && unsigned.contains('p');
            if is_grouped(text) && text.replace('_', "").parse::<f64>().is_ok_and(f64::is_finite) {
                return Err(Stop::Unsupported("digits that are grouped with _"));
            }
            if hexadecimal {
                return Err(Stop::Unsupported("a hexadecimal fraction"));
            }
            require(text.parse::<f64>().is_ok_and(f64::is_finite))?;
            of_text(text)
        }
        Value::Array(_) | Value::Set(_) | Value::Object(_) | Value::Undefined => Err(Stop::Undefined),
    }
}

fn format_int(call: &mut Call<'_>) -> Outcome {
    let (value, radix) = (call.value(0)?, u32::try_from(call.integer(1)?).or_undefined()?);
    require(matches!(radix, 2 | 8 | 10 | 16) && float(call.value(1)?).is_none())?;
    let exact = fraction(value)?;
    let integer = if float(value).is_some() { exact.rounded(PRECISION) } else { exact }.truncated();
    call.budget.text(integer.to_str_radix(radix))
}

// === arithmetic ===

/// A result of floating-point arithmetic, as OPA prints it.
fn of_float(budget: &mut Budget, exact: &Fraction, bits: u64) -> Outcome {
    budget.elements(1)?;
    budget.long.keep(exact.clone().bounded()?.shortest(bits))
}

/// An operand, counted: arithmetic on long numbers is slow.
fn operand(budget: &mut Budget, value: &Value) -> Outcome<Fraction> {
    let exact = budget.long.digits(value).map_or_else(|| fraction(value), Fraction::parse)?;
    budget.steps(exact.length() + 256, exact.length() / 64 + 1)?;
    Ok(exact)
}

fn operands(call: &mut Call<'_>) -> Outcome<(Fraction, Fraction)> {
    let (left, right) = (call.value(0)?, call.value(1)?);
    Ok((operand(call.budget, left)?, operand(call.budget, right)?))
}

/// Exact for integers, in floating point otherwise.
fn arithmetic(
    call: &mut Call<'_>,
    small: fn(i64, i64) -> Option<i64>,
    operation: fn(&Fraction, &Fraction) -> Fraction,
) -> Outcome {
    if let Some(result) =
        call.integer(0).ok().zip(call.integer(1).ok()).and_then(|(left, right)| small(left, right))
    {
        return Ok(result.into());
    }
    let (left, right) = operands(call)?;
    if left.integer().is_some() && right.integer().is_some() {
        return of_integer(&operation(&left, &right).truncated());
    }
    of_float(call.budget, &operation(&left.rounded(PRECISION), &right.rounded(PRECISION)), PRECISION)
}

fn divide(call: &mut Call<'_>) -> Outcome {
    let (left, right) = operands(call)?;
    of_float(
        call.budget,
        &left.rounded(PRECISION).times(&right.rounded(PRECISION).inverse().or_undefined()?),
        PRECISION,
    )
}

fn remainder(call: &mut Call<'_>) -> Outcome {
    let (left, right) = operands(call)?;
    require(right.sign() != Sign::NoSign)?;
    of_integer(&(left.integer().or_undefined()? % right.integer().or_undefined()?))
}

fn sum(call: &mut Call<'_>) -> Outcome {
    let small = call
        .elements(0)?
        .into_iter()
        .try_fold(0i64, |sum, item| sum.checked_add(values::integer(item).ok()?));
    small.map_or_else(|| fold(call, 0, Fraction::plus, PRECISION), |sum| Ok(sum.into()))
}

/// Exact if all elements are integers; otherwise every step is rounded to so many bits.
fn fold(
    call: &mut Call<'_>,
    start: u8,
    operation: fn(&Fraction, &Fraction) -> Fraction,
    bits: u64,
) -> Outcome {
    let items = call.elements(0)?.into_iter().map(|item| operand(call.budget, item));
    let items = items.collect::<Outcome<Vec<_>>>()?;
    let integers: Option<Vec<BigInt>> = items.iter().map(Fraction::integer).collect();
    let mut result = Fraction::new(start, 1);
    if let Some(integers) = integers {
        for integer in integers {
            result = operation(&result, &integer.into()).bounded()?;
        }
        return of_integer(&result.truncated());
    }
    for item in items {
        result = operation(&result, &item.rounded(PRECISION)).rounded(bits).bounded()?;
    }
    of_float(call.budget, &result, bits)
}

/// The only argument, as OPA's floating-point number.
fn rounded(call: &mut Call<'_>) -> Outcome<Fraction> {
    let value = call.value(0)?;
    Ok(operand(call.budget, value)?.rounded(PRECISION))
}

fn abs(call: &mut Call<'_>) -> Outcome {
    if let Ok(small) = call.integer(0) {
        return Ok(small.unsigned_abs().into());
    }
    let number = rounded(call)?;
    of_float(call.budget, &if number.sign() == Sign::Minus { number.negated() } else { number }, PRECISION)
}

/// The next integer in a direction.
fn toward(call: &mut Call<'_>, direction: Sign) -> Outcome {
    let number = rounded(call)?;
    let further = number.sign() == direction && number.integer().is_none();
    of_integer(&(number.truncated() + BigInt::from_biguint(direction, u8::from(further).into())))
}

/// Halves go away from zero.
fn round(call: &mut Call<'_>) -> Outcome {
    let number = rounded(call)?;
    let half = Fraction::new(if number.sign() == Sign::Minus { -1 } else { 1 }, 2);
    of_integer(&number.plus(&half).rounded(PRECISION).truncated())
}

// === integers ===

fn bits(call: &Call<'_>, operation: fn(BigInt, BigInt) -> BigInt) -> Outcome {
    of_integer(&operation(whole(call.value(0)?)?, whole(call.value(1)?)?))
}

/// The second argument of a shift. OPA takes its lowest 64 bits.
fn distance(call: &Call<'_>) -> Outcome<u64> {
    let distance = whole(call.value(1)?)?;
    require(distance.sign() != Sign::Minus)?;
    Ok(distance.iter_u64_digits().next().unwrap_or(0))
}

fn shift_left(call: &mut Call<'_>) -> Outcome {
    let (integer, distance) = (whole(call.value(0)?)?, distance(call)?);
    if distance > SHIFT_BITS_MAX && integer.sign() != Sign::NoSign {
        return Err(Stop::Exceeded("a shift by more than 16000 bits"));
    }
    of_integer(&(integer << distance.min(SHIFT_BITS_MAX)))
}

/// Both ends count. It descends if the first is greater.
fn range(call: &mut Call<'_>, step: &BigInt) -> Outcome {
    let (from, to) = (whole(call.value(0)?)?, whole(call.value(1)?)?);
    require(step.sign() == Sign::Plus)?;
    let count = usize::try_from((&to - &from).magnitude() / step.magnitude()).unwrap_or(usize::MAX);
    let words = usize::try_from(from.bits().max(to.bits()) / 64 + 1).unwrap_or(usize::MAX);
    call.budget.elements(count.saturating_add(1).saturating_mul(words))?;
    let step = if from > to { -step } else { step.clone() };
    let (mut next, mut items) = (from, Vec::with_capacity(count + 1));
    for _ in 0..=count {
        items.push(of_integer(&next)?);
        next += &step;
    }
    Ok(items.into())
}

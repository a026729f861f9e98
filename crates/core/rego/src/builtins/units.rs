//! Quantities with a unit, such as `10Mi`.

use num_bigint::{BigInt, Sign};

use super::numbers::exact::{Fraction, PRECISION};
use super::types::STRING;
use super::{Builtin, Call, OrUndefined, Outcome, builtin, numbers, require, text};

pub(super) const BUILTINS: &[Builtin] =
    &[builtin("units.parse", &[STRING], parse), builtin("units.parse_bytes", &[STRING], parse_bytes)];

/// The amount and the unit. An `e` is an exponent if a digit or a sign follows, and a unit otherwise.
fn split(text: &str) -> Outcome<(&str, &str)> {
    let in_amount = |(offset, c): &(usize, char)| match c {
        'e' | 'E' => {
            text.split_at(offset + 1).1.starts_with(|c: char| c.is_ascii_digit() || c == '+' || c == '-')
        }
        _ => c.is_ascii_digit() || ".+-".contains(*c),
    };
    let end = text.char_indices().find(|at| !in_amount(at)).map_or(text.len(), |(offset, _)| offset);
    let (amount, unit) = text.split_at(end);
    // OPA's limit on the size of a number, 2 to the power of 100 000.
    let exponent =
        amount.split_once(['e', 'E']).map_or("0", |(_, exponent)| exponent.trim_start_matches(['+', '-']));
    require(exponent.len() <= 6 && exponent.parse::<u32>().is_ok_and(|exponent| exponent < 40_000))?;
    Ok((amount, unit))
}

/// What `k`, `ki`, `m`, `mi` and so on stand for.
fn factor(unit: &str) -> Outcome<Fraction> {
    let (prefix, base) = unit
        .strip_suffix('i')
        .filter(|prefix| !prefix.is_empty())
        .map_or((unit, 1000), |prefix| (prefix, 1024));
    let power = ["", "k", "m", "g", "t", "p", "e"].into_iter().zip(0..).find(|(known, _)| *known == prefix);
    Ok(BigInt::from(base).pow(power.or_undefined()?.1).into())
}

fn parse_bytes(call: &mut Call<'_>) -> Outcome {
    let text = text::lower(call.text(0)?).replace('"', "");
    let (amount, unit) = split(&text)?;
    let factor = factor(unit.strip_suffix('b').filter(|unit| !unit.is_empty()).unwrap_or(unit))?;
    numbers::of_integer(
        &Fraction::parse(amount)?.rounded(PRECISION).times(&factor).rounded(PRECISION).truncated(),
    )
}

/// `m` is a thousandth and `M` a million. A fraction is rounded to ten places.
fn parse(call: &mut Call<'_>) -> Outcome {
    let text = call.text(0)?.replace('"', "");
    let (amount, unit) = split(&text)?;
    require(unit.is_ascii())?;
    let thousandth = || Fraction::new(1, 1000).rounded(f64::MANTISSA_DIGITS.into());
    let factor = if unit == "m" { thousandth() } else { factor(&unit.to_ascii_lowercase())? };
    let exact = Fraction::parse(amount)?.times(&factor);
    if let Some(integer) = exact.integer() {
        return numbers::of_integer(&integer);
    }
    let half = Fraction::new(if exact.sign() == Sign::Minus { -1 } else { 1 }, 2);
    numbers::of_text(&format!(
        "{}e-10",
        exact.times(&Fraction::new(10_000_000_000u64, 1)).plus(&half).truncated()
    ))
}

//! Durations such as `1h30m`: Go's units, and OPA's days, weeks and years.

use crate::builtins::{OrUndefined, Outcome, require};

const HOUR: u64 = 3_600_000_000_000;

/// In nanoseconds.
pub(super) fn parse(text: &str) -> Outcome<i64> {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    if rest == "0" {
        return Ok(0);
    }
    require(!rest.is_empty())?;
    // The parser for the longer units knows only one of the two letters mu.
    require(!(rest.contains(['d', 'w', 'y']) && rest.contains('\u{3bc}')))?;
    let (mut sum, in_amount) = (0i128, |c: char| c == '.' || c.is_ascii_digit());
    while !rest.is_empty() {
        let (amount, after) = rest.split_at(rest.find(|c| !in_amount(c)).or_undefined()?);
        let unit;
        (unit, rest) = after.split_at(after.find(in_amount).unwrap_or(after.len()));
        let in_hours = |hours: f64| part(&(amount.parse::<f64>().ok()? * hours).to_string(), HOUR);
        let nanoseconds = match unit {
            "ns" => part(amount, 1),
            "us" | "\u{b5}s" | "\u{3bc}s" => part(amount, 1000),
            "ms" => part(amount, 1_000_000),
            "s" => part(amount, HOUR / 3600),
            "m" => part(amount, HOUR / 60),
            "h" => part(amount, HOUR),
            "d" => in_hours(24.0),
            "w" => in_hours(7.0 * 24.0),
            "y" => in_hours(365.0 * 24.0),
            _ => None,
        };
        sum += i128::from(nanoseconds.or_undefined()?);
    }
    i64::try_from(if text.starts_with('-') { -sum } else { sum }).or_undefined()
}

/// The fraction is computed in floating point, from as many of its digits as fit into 63 bits.
fn part(amount: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return None;
    }
    let (mut digits, mut scale) = (0u64, 1.0);
    for digit in fraction.bytes() {
        let longer = digits.checked_mul(10).and_then(|tens| tens.checked_add((digit - b'0').into()));
        let Some(longer) = longer.filter(|longer| *longer <= 1 << 63) else { break };
        (digits, scale) = (longer, scale * 10.0);
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    whole.checked_mul(unit)?.checked_add((digits as f64 * (unit as f64 / scale)) as u64)
}

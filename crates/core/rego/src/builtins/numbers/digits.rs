//! Fractions in the notations of Go.

/// The significant digits of a number that is not negative, and the power of ten of the first. Without a `count`, as
/// few digits as identify the number.
pub(crate) fn scientific(size: f64, count: Option<usize>) -> (String, i64) {
    let text = match count {
        Some(count) => format!("{size:.*e}", count.saturating_sub(1)),
        None => format!("{size:e}"),
    };
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    (mantissa.replace('.', ""), exponent.parse().unwrap_or(0))
}

/// `d.ddde+xx`
pub(crate) fn with_exponent(digits: &str, exponent: i64) -> String {
    let (first, rest) = digits.split_at_checked(1).unwrap_or(("0", ""));
    format!("{first}{}{rest}e{exponent:+03}", if rest.is_empty() { "" } else { "." })
}

/// `ddd.ddd`
pub(crate) fn positional(digits: &str, exponent: i64) -> String {
    match usize::try_from(exponent) {
        Ok(exponent) if digits.len() <= exponent + 1 => {
            digits.to_owned() + &"0".repeat(exponent + 1 - digits.len())
        }
        Ok(exponent) => {
            let (whole, fraction) = digits.split_at(exponent + 1);
            format!("{whole}.{fraction}")
        }
        Err(_) => format!("0.{}{digits}", "0".repeat(usize::try_from(-exponent - 1).unwrap_or(0))),
    }
}

/// `%g`: with an exponent if that is below -4, or not below the precision, which is 6 unless given.
pub(crate) fn general(size: f64, precision: Option<usize>) -> String {
    let (digits, exponent) = scientific(size, precision.map(|count| count.max(1)));
    let digits = digits.trim_end_matches('0');
    let threshold = precision.and_then(|count| i64::try_from(count.max(1)).ok()).unwrap_or(6);
    if exponent < -4 || exponent >= threshold {
        with_exponent(digits, exponent)
    } else {
        positional(digits, exponent)
    }
}

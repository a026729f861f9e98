//! The flags that take a number of bytes, and how such a number is shown.

use crate::exit::{Class, Failure};

const BINARY: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const DECIMAL: [&str; 6] = ["B", "kB", "MB", "GB", "TB", "PB"];

/// A unit is required, since 50 bytes is never what was meant.
pub(crate) fn bytes(text: &str) -> Result<u64, Failure> {
    parse(text).ok_or_else(|| {
        Failure::new(Class::Failed, format!("{text:?} is not a size"))
            .advise("Write a number and a unit: 500MiB, 50GiB, 1.5TiB or 200GB.")
    })
}

fn parse(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|letter: char| letter.is_ascii_alphabetic())?);
    let factor = |units: [&str; 6], base: u128| {
        (0..).zip(units).find(|(_, known)| known.eq_ignore_ascii_case(unit)).map(|(power, _)| base.pow(power))
    };
    let factor = factor(BINARY, 1024).or_else(|| factor(DECIMAL, 1000))?;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    // TOML has no larger numbers.
    i64::try_from(u128::from(digits) * factor / scale).ok().map(i64::unsigned_abs)
}

pub(crate) fn text(bytes: u64) -> String {
    let power = bytes.checked_ilog(1024).unwrap_or(0).min(5);
    let unit = BINARY.get(power as usize).unwrap_or(&"B");
    let number = format!("{:.1}", bytes as f64 / 1024_u64.pow(power) as f64);
    format!("{} {unit}", number.trim_end_matches(".0"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_people_write_them_and_shown_in_the_largest_unit() {
        let sizes = [
            ("50GiB", 50 << 30, "50 GiB"),
            ("1.5 tib", 3 << 39, "1.5 TiB"),
            ("2kB", 2000, "2 KiB"),
            ("0B", 0, "0 B"),
        ];
        for (written, size, shown) in sizes {
            assert_eq!(parse(written), Some(size), "{written}");
            assert_eq!(text(size), shown);
        }
        for wrong in ["", "50", "GiB", "50G", "-1GiB", "1,5GiB", "1.2.3GiB", "9000PiB"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}

//! Durations as people type them in flags and requests: `90s`, `15m`, `1h30m`, `7d`.

use std::time::Duration;

/// humantime knows more. But it would read `15M`, a slip for `15m`, as months, and `500ms` would become zero seconds,
/// which turns a schedule off.
const UNITS: [char; 4] = ['s', 'm', 'h', 'd'];

/// Parses whole numbers with the units `s`, `m`, `h` and `d` into their sum, which is a whole number of seconds.
pub fn parse(text: &str) -> Option<Duration> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = text.split_inclusive(UNITS).all(|part| part.strip_suffix(UNITS).is_some_and(is_number));
    if is_valid { humantime::parse_duration(text).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sum_of_numbers_with_units() {
        let table = [
            ("0s", 0),
            ("90s", 90),
            ("15m", 900),
            ("+15m", 900),
            ("015m", 900),
            ("2h", 7_200),
            ("366d", 31_622_400),
            ("1h30m", 5_400),
            ("30m1h", 5_400),
            ("1d2h3m4s", 93_784),
            ("18446744073709551615s", u64::MAX),
        ];
        for (text, seconds) in table {
            assert_eq!(parse(text), Some(Duration::from_secs(seconds)), "{text:?}");
        }
    }

    #[test]
    fn anything_else_is_refused() {
        let incomplete = ["", "+", "m", "0", "15", "1h30", "1hm"];
        let other_units = ["500ms", "1w", "15M", "1y", "1H", "15min", "1é"];
        let other_numbers = ["-1s", "++1s", "1h+1m", "1.5h", "1 5m", " 1s", "1h 30m", "٣s"];
        let too_long = ["18446744073709551616s", "18446744073709551615s1s", "213503982334602d"];
        for text in [&incomplete[..], &other_units, &other_numbers, &too_long].concat() {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}

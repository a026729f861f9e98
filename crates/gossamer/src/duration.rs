//! The flags that take a duration, and the forms in which cores and plugins get it.

use gossamer_disk::duration;

use crate::exit::{Class, Failure};

/// Parses a duration into seconds.
pub(crate) fn seconds(text: &str) -> Result<u64, Failure> {
    duration::parse(text).map(|duration| duration.as_secs()).ok_or_else(|| {
        Failure::new(Class::Failed, format!("{text:?} is not a duration"))
            .advise("Write whole numbers with the units s, m, h or d: 90s, 15m, 1h30m or 1d.")
    })
}

/// Seconds as the flags take them, in the largest unit that is exact.
pub(crate) fn text(seconds: u64) -> String {
    let mut units = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter();
    let (length, unit) =
        units.find(|(length, _)| seconds > 0 && seconds.is_multiple_of(*length)).unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_number_and_a_unit() {
        assert_eq!(seconds("90s").unwrap(), 90);
        assert_eq!(seconds("15m").unwrap(), 900);
        assert_eq!(seconds("1h30m").unwrap(), 5_400);
        assert_eq!(seconds("1d").unwrap(), 86_400);
        for text in ["", "m", "15", "1w", "-1s", "é", "99999999999999999999d"] {
            assert!(seconds(text).is_err(), "{text:?} was accepted");
        }
    }
}

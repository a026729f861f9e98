//! The flags that take a number of bytes, and how such a number is shown.

use bytesize::ByteSize;

use crate::exit::{Class, Failure};

/// A unit is required, since 50 bytes is never what was meant.
pub(crate) fn bytes(text: &str) -> Result<u64, Failure> {
    parse(text).ok_or_else(|| {
        Failure::new(Class::Failed, format!("{text:?} is not a size"))
            .advise("Write a number and a unit: 500MiB, 50GiB, 1.5TiB or 200GB.")
    })
}

fn parse(text: &str) -> Option<u64> {
    let ByteSize(bytes) = text.parse().ok()?;
    // Some programs mean GiB by `50G`, and others GB.
    let has_whole_unit = text.ends_with(['B', 'b']);
    let fits_in_toml = i64::try_from(bytes).is_ok();
    (has_whole_unit && fits_in_toml).then_some(bytes)
}

pub(crate) fn text(bytes: u64) -> String {
    ByteSize(bytes).display().iec().to_string().replace(".0 ", " ")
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

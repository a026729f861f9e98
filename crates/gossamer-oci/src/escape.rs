//! Percent-encoding of text that becomes part of a URL.

use std::fmt::Display;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// What [`component`] escapes: all characters except the unreserved ones of RFC 3986.
#[doc(hidden)]
pub const COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const PATH: &AsciiSet = &COMPONENT.remove(b'/');

/// Escapes one segment of a path, or one key or value of a query.
pub fn component(text: &str) -> impl Display {
    utf8_percent_encode(text, COMPONENT)
}

/// Escapes each segment of a path, and keeps the slashes between them. That includes `+`, which S3 takes for a space.
pub fn path(text: &str) -> impl Display {
    utf8_percent_encode(text, PATH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unreserved_characters_and_the_slashes_of_a_path_stay() {
        let text = "aZ0-._~/ +%?#&=:é";
        assert_eq!(component(text).to_string(), "aZ0-._~%2F%20%2B%25%3F%23%26%3D%3A%C3%A9");
        assert_eq!(path(text).to_string(), "aZ0-._~/%20%2B%25%3F%23%26%3D%3A%C3%A9");
    }
}

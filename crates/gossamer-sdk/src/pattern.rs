//! Shell patterns for names of files. Pure.

use gossamer_wildcard::Syntax;

/// Whether all of `text` matches: `?` is one character, `[a-c]` one of those, `*` any within a component, `**` any.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    Syntax::Shell.matches(pattern, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_star_stays_within_a_component() {
        for (pattern, yes, no) in [
            ("a*.rpm", "a-1.rpm", "a/b.rpm"),
            ("**.iso", "a/b/c.iso", "c.isos"),
            ("?[0-9][!x]", "ü7y", "a7x"),
            ("a[", "a[", "a"),
            ("", "", "a"),
        ] {
            assert!(matches_pattern(pattern, yes) && !matches_pattern(pattern, no), "{pattern}");
        }
    }
}

//! Patterns as in access rules: `*` matches within one component of a name or path, and `**` across them. Pure.

/// Whether all of `text` matches. Takes at most the product of their lengths in steps.
pub fn matches(pattern: &str, text: &str) -> bool {
    let (start, pattern) = pattern.split_at(pattern.find('*').unwrap_or(pattern.len()));
    let Some(text) = text.strip_prefix(start) else { return false };
    if pattern == "**" {
        return true;
    }
    // Whether what was read of the pattern matches the empty text, and the text up to each of its bytes.
    let mut matches_empty = true;
    let mut reached = vec![false; text.len()];
    let mut pieces = pattern.bytes().peekable();
    while let Some(piece) = pieces.next() {
        let is_star = piece == b'*';
        let is_deep = is_star && pieces.next_if_eq(&b'*').is_some();
        let mut before = matches_empty;
        matches_empty &= is_star;
        for (here, byte) in reached.iter_mut().zip(text.bytes()) {
            if is_star {
                *here |= before && (is_deep || byte != b'/');
                before = *here;
            } else {
                before = std::mem::replace(here, before && byte == piece);
            }
        }
    }
    reached.last().copied().unwrap_or(matches_empty)
}

#[cfg(test)]
mod tests {
    fn by_definition(pattern: &[u8], text: &[u8]) -> bool {
        let skipping = |most: usize, rest| (0..=most).any(|bytes| by_definition(rest, &text[bytes..]));
        match pattern {
            [] => text.is_empty(),
            [b'*', b'*', rest @ ..] => skipping(text.len(), rest),
            [b'*', rest @ ..] => skipping(text.iter().take_while(|byte| **byte != b'/').count(), rest),
            [first, rest @ ..] => text.first() == Some(first) && by_definition(rest, &text[1..]),
        }
    }

    fn words(letters: &str, length: usize) -> Vec<String> {
        let shorter = length.checked_sub(1).map(|length| words(letters, length)).unwrap_or_default();
        let longer =
            shorter.iter().flat_map(|word| letters.chars().map(move |letter| format!("{word}{letter}")));
        longer.chain([String::new()]).collect()
    }

    #[test]
    fn all_short_patterns_match_as_defined() {
        let texts = words("ab/", 5);
        for pattern in words("a/*", 5) {
            for text in &texts {
                let expected = by_definition(pattern.as_bytes(), text.as_bytes());
                assert_eq!(super::matches(&pattern, text), expected, "{pattern} {text}");
            }
        }
    }
}

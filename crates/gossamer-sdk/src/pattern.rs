//! Shell patterns for names of files. Pure.

/// Whether all of `text` matches: `?` is one character, `[a-c]` one of those, `*` any within a component, `**` any.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    // Whether what was read of the pattern matches the first so many characters.
    let mut reached: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
    let mut rest = pattern.chars();
    while let Some(letter) = rest.next() {
        let is_deep = letter == '*' && rest.as_str().starts_with('*');
        let class = rest.as_str().split_once(']').filter(|_| letter == '[');
        let accepts = |found: char| match (letter, class) {
            ('*' | '?', _) => is_deep || found != '/',
            (_, Some((class, _))) => is_in(class, found),
            _ => found == letter,
        };
        let mut next = vec![letter == '*' && reached.first() == Some(&true)];
        for ((found, before), after) in text.iter().zip(&reached).zip(reached.iter().skip(1)) {
            let repeats = || *after || next.last() == Some(&true) && accepts(*found);
            next.push(if letter == '*' { repeats() } else { *before && accepts(*found) });
        }
        reached = next;
        rest = class.map_or(rest, |(_, after)| after.chars());
    }
    reached.last() == Some(&true)
}

fn is_in(class: &str, found: char) -> bool {
    let negated = class.strip_prefix(['!', '^']);
    let letters: Vec<char> = negated.unwrap_or(class).chars().collect();
    let in_range =
        letters.windows(3).any(|three| matches!(three, [low, '-', high] if (*low..=*high).contains(&found)));
    (in_range || letters.contains(&found)) != negated.is_some()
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

//! Changes one key of a file such as `.npmrc` or `pip.conf`, and leaves every other line as it is. Pure.
//!
//! In a section, the syntax is Python's: `:` also ends a key, and lines that are indented further continue a value.

use std::ops::Range;

struct Layout {
    /// The lines of each entry with the key.
    entries: Vec<Range<usize>>,
    /// Where a new entry goes, and its indentation. None if there is no such section.
    end: Option<(usize, usize)>,
}

/// `section` is empty for what comes before the first.
pub(super) fn get(text: &str, section: &str, key: &str) -> Option<String> {
    let lines: Vec<_> = text.lines().collect();
    let entry = lines.get(layout(&lines, section, key).entries.pop()?)?;
    let entry = Vec::from_iter(entry.iter().copied().filter(|line| !is_comment(line))).join("\n");
    Some(split(&entry, section).1.trim().trim_matches('"').to_owned()).filter(|value| !value.is_empty())
}

pub(super) fn set(text: &mut String, section: &str, key: &str, value: &str) {
    let mut lines: Vec<_> = text.lines().collect();
    let Layout { mut entries, end } = layout(&lines, section, key);
    let replaced = entries.pop();
    let indentation = replaced.as_ref().and_then(|old| lines.get(old.start)).map(|line| depth(line));
    let indentation = " ".repeat(indentation.or(end.map(|(_, depth)| depth)).unwrap_or(0));
    let entry = format!("{indentation}{key}={}", value.replace('\n', &format!("\n{indentation}    ")));
    let heading = format!("[{section}]");
    match replaced.or(end.map(|(line, _)| line..line)) {
        Some(place) => drop(lines.splice(place, [entry.as_str()])),
        None => lines.extend((!lines.is_empty()).then_some("").into_iter().chain([heading.as_str(), &entry])),
    }
    for earlier in entries.into_iter().rev() {
        lines.drain(earlier);
    }
    *text = lines.join("\n") + "\n";
}

fn layout(lines: &[&str], section: &str, key: &str) -> Layout {
    let fold =
        |key: &str| if section.is_empty() { key.to_owned() } else { key.to_lowercase().replace('_', "-") };
    let mut is_inside = section.is_empty();
    let mut found = Layout { entries: Vec::new(), end: is_inside.then_some((0, 0)) };
    // The indentation of the last entry, and whether it has the key.
    let mut open = None;
    for (number, line) in lines.iter().enumerate().filter(|(_, line)| !is_comment(line)) {
        if let Some((_, is_wanted)) = open.filter(|(above, _)| !section.is_empty() && depth(line) > *above) {
            found
                .entries
                .last_mut()
                .filter(|_| is_wanted)
                .into_iter()
                .for_each(|entry| entry.end = number + 1);
        } else if let Some((name, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.rsplit_once(']')) {
            is_inside = name == section;
            open = None;
        } else {
            let is_wanted = is_inside && fold(split(line, section).0.trim()) == fold(key);
            found.entries.extend(is_wanted.then_some(number..number + 1));
            open = Some((depth(line), is_wanted));
        }
        if is_inside {
            found.end = Some((number + 1, open.map_or(0, |(depth, _)| depth)));
        }
    }
    found
}

fn split<'a>(entry: &'a str, section: &str) -> (&'a str, &'a str) {
    entry.split_once(|letter| letter == '=' || (letter == ':' && !section.is_empty())).unwrap_or((entry, ""))
}

fn depth(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn is_comment(line: &str) -> bool {
    line.trim().is_empty() || line.trim().starts_with(['#', ';'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_every_short_file_a_change_shows_and_touches_no_other_key() {
        const LINES: [&str; 8] = ["[a]", "[b]", "x = 1", "X: 2", "y=3", "  more", "# x=4", ""];
        for number in 0..8_usize.pow(5) {
            let before = Vec::from_iter((0..5).map(|place| LINES[number >> (3 * place) & 7])).join("\n");
            let mut after = before.clone();
            set(&mut after, "a", "x", "new");
            assert_eq!(get(&after, "a", "x").as_deref(), Some("new"), "{before}");
            for (section, key) in [("a", "y"), ("b", "x"), ("b", "y"), ("", "x")] {
                assert_eq!(get(&after, section, key), get(&before, section, key), "{before}");
            }
        }
    }

    #[test]
    fn the_keys_of_npm_keep_their_colons_and_underscores() {
        let mut text = "; mine\n//h:1/a_b/:_authToken=1\n  //h:1/a-b/:_authToken = 2\n[x]".to_owned();
        set(&mut text, "", "//h:1/a_b/:_authToken", "3");
        set(&mut text, "", "registry", "u");
        assert_eq!(text, "; mine\n//h:1/a_b/:_authToken=3\n  //h:1/a-b/:_authToken = 2\n  registry=u\n[x]\n");
    }
}

//! The clean-ups that do what retention rules do, where patterns can say the same as their regular expressions. Pure.

use toml::{Table, Value};

use super::{Replacement, items, quoted, text};
use crate::bundled;

/// The commands only list what they would delete. A rule shields its repositories from the later ones, so there are
/// commands for all rules or for none.
pub(super) fn of(rules: &[&Table]) -> Option<Vec<Replacement>> {
    let patterns: Vec<_> =
        rules.iter().map(|rule| images_matching(&text(rule, "repositories"))).collect::<Option<_>>()?;
    let mut all = Vec::new();
    for (index, (rule, pattern)) in rules.iter().zip(&patterns).enumerate() {
        // In the file the first rule applies, and among clean-ups the narrowest.
        if patterns.iter().take(index).any(|earlier| covers(earlier, pattern)) {
            return None;
        }
        all.push(command(rule, index + 1, pattern)?);
    }
    Some(all)
}

fn covers(wide: &str, narrow: &str) -> bool {
    wide == narrow || wide.strip_suffix("**").is_some_and(|above| narrow.starts_with(above))
}

fn command(entry: &Table, number: usize, repositories: &str) -> Option<Replacement> {
    let protected: Vec<_> = items(entry, "keep").map(tags_matching).collect::<Option<_>>()?;
    let [newest, days, untagged_days] =
        ["keep_newest", "keep_days", "untagged_days"].map(|key| entry.get(key).and_then(Value::as_integer));
    let setting = format!("rule {number} of registry.collection.rules");
    let mut keep = Replacement::new(&setting, &format!("repo keep {}", quoted(repositories)));
    let deletes_tags = newest.is_some() || days.is_some();
    // To the command, a count of 0 means all.
    let count = newest.filter(|count| *count > 0);
    if let Some(count) = count {
        keep.command += &format!(" {count}");
    }
    if days.is_some() || (deletes_tags && count.is_none()) {
        keep.add("--older-than", &period(days.unwrap_or(0)));
    }
    keep.add("--untagged-for", &untagged_days.map(period).unwrap_or_default());
    if deletes_tags {
        protected.iter().for_each(|tags| keep.add("--protect", tags));
    } else if untagged_days.is_none() {
        keep.add("--protect", "*");
    }
    keep.command += " --dry-run";
    Some(keep)
}

/// For a name, or all below one. There is none for `.*`, because `**` would also cover packages and files.
fn images_matching(expression: &str) -> Option<String> {
    let (name, below) = expression.strip_suffix("/.*").map_or((expression, ""), |name| (name, "/**"));
    let pattern = format!("{name}{below}");
    let first = name.split('/').next().unwrap_or(name);
    let is_of_format = first == "artifacts" || bundled::find(first).is_ok();
    (is_literal(name) && !is_of_format).then_some(pattern)
}

/// For a tag, or all with a beginning.
fn tags_matching(expression: &str) -> Option<String> {
    let (start, rest) = expression.strip_suffix(".*").map_or((expression, ""), |start| (start, "*"));
    is_literal(start).then(|| format!("{start}{rest}"))
}

fn is_literal(expression: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_/".contains(letter);
    expression.starts_with(char::is_alphanumeric) && expression.chars().all(is_plain)
}

/// The command takes no time of 0.
fn period(days: i64) -> String {
    if days == 0 { "1s".to_owned() } else { format!("{days}d") }
}

#[cfg(test)]
mod tests {
    use super::super::tests::commands;

    #[test]
    fn a_retention_rule_with_zeros_or_without_limits_deletes_what_it_did() {
        for (keys, arguments) in [
            ("keep_newest = 3, keep = ['v.*', 'latest']", "3 --protect 'v*' --protect latest"),
            ("keep_newest = 0", "--older-than 1s"),
            ("keep_newest = 0, keep_days = 14", "--older-than 14d"),
            ("keep_newest = 3, keep_days = 0", "3 --older-than 1s"),
            ("untagged_days = 0, keep = ['v.*']", "--untagged-for 1s"),
            ("keep = ['v.*']", "--protect '*'"),
        ] {
            let file = format!("registry.collection.rules = [{{ repositories = 'ci/.*', {keys} }}]");
            assert_eq!(commands(&file), [format!("gossamer repo keep 'ci/**' {arguments} --dry-run")]);
        }
    }

    #[test]
    fn no_retention_rule_gets_a_command_if_one_would_cover_something_else() {
        for other in [
            "'.*'",
            "'ci-.*'",
            "'helm/.*'",
            "'prod/tmp/.*'",
            "'prod/app'",
            "'prod/.*'",
            "'artifacts/static/.*'",
            "'ci/.*', keep = ['v[0-9]+']",
        ] {
            let rules =
                format!("{{ repositories = 'prod/.*' }}, {{ keep_newest = 1, repositories = {other} }}");
            assert_eq!(commands(&format!("registry.collection.rules = [{rules}]")), [""; 0], "{other}");
        }
    }
}

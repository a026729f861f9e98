//! Puts the answer about a clean-up into words.

use gossamer_server::api::{KeepRule, VersionOrigin};
use serde_json::Value;

use crate::command::answer::items;
use crate::{names, print, size};

pub(super) fn lines(answer: &Value, is_preview: bool) -> String {
    let (now, later) = if is_preview { ("Would delete", "Would delete") } else { ("Deleted", "Will delete") };
    let names = |key| items(answer, key).filter_map(Value::as_str).map(print::visible);
    let deleted = names("deleted").map(|name| format!("{now} {name}\n"));
    deleted.chain(names("waiting").map(|name| format!("{later} {name} after the grace period\n"))).collect()
}

/// The pattern or the team whose rule applies, and that rule.
pub(super) fn inherited(answer: &Value) -> Option<(&str, KeepRule)> {
    let rule = serde_json::from_value(answer.get("inherited")?.clone()).ok()?;
    Some((answer.get("inherited_from")?.as_str()?, rule))
}

/// A pattern as `repo keep` takes it. Without its `/**`, it would name one repository.
pub(super) fn shown(pattern: &str) -> String {
    pattern.strip_prefix("artifacts/").map_or_else(|| names::literal(pattern, &[]), str::to_owned)
}

/// What is kept, all that the rule covers, and what it leaves. `beginning` ends with the verb.
pub(super) fn sentences(beginning: &str, own: &KeepRule, answer: &Value) -> String {
    let (mut text, rule) = match inherited(answer) {
        Some((from, rule)) => (format!("{beginning} {rule}, by the rule of {}.", shown(from)), rule),
        None => (format!("{beginning} {own}."), own.clone()),
    };
    text = print::visible(&text).to_string();
    if answer.get("has_upstream") == Some(&Value::Bool(true)) && rule.only.is_none() {
        text += if rule.covers(VersionOrigin::Fetched) {
            "\nThe rule deletes your own versions as well as fetched ones. With --only fetched, it spares your own."
        } else {
            "\nThe rule deletes only your own versions. With --only fetched, it is for fetched ones."
        };
    }
    let number = |key| answer.get(key).and_then(Value::as_u64).unwrap_or(0);
    if number("untagged") > 0 {
        text += &format!(
            "\nImages without a tag stay: {} now, with {}. --untagged-for 7d deletes them after a week.",
            number("untagged"),
            size::text(number("untagged_bytes"))
        );
    }
    text
}

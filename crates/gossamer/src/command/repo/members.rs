//! What `gossamer repo set` changes of a group's members. Pure.

use serde_json::{Map, Value, json};

use super::settings::absent;
use crate::cli::RepoSet;
use crate::exit::Failure;

/// `REPOSITORY[=PATTERN,...]`
#[derive(Clone)]
struct Entry {
    repository: String,
    patterns: Vec<String>,
}

pub(super) fn change(settings: &mut Map<String, Value>, change: &RepoSet) -> Result<(), Failure> {
    for (key, given) in [("includes", &change.include), ("assigned", &change.assign)] {
        if given.is_empty() {
            continue;
        }
        let stored = settings.get(key).and_then(Value::as_array).into_iter().flatten();
        let stored: Vec<_> = stored.filter_map(Value::as_str).map(Entry::parse).collect();
        let given = with_patterns(Vec::new(), given.iter().map(|text| Entry::parse(text)));
        let entries = match key {
            _ if change.remove => without(stored, &given, key)?,
            "includes" => with_members(&stored, &given),
            _ => with_patterns(stored, given),
        };
        settings.insert(key.to_owned(), entries.iter().map(Entry::text).collect());
    }
    for (key, given) in [("upload_to", &change.upload_to), ("hiding_uploads", &change.hiding_uploads)] {
        settings.extend(given.as_ref().map(|value| (key.to_owned(), json!(value))));
    }
    if change.no_upload_to {
        settings.remove("upload_to");
    }
    Ok(())
}

impl Entry {
    fn parse(text: &str) -> Self {
        let mut parts = text.splitn(2, '=');
        let repository =
            parts.next().unwrap_or_default().trim().trim_matches('/').trim_start_matches("artifacts/");
        let patterns =
            parts.flat_map(|patterns| patterns.split(',')).map(|pattern| pattern.trim().to_owned());
        Self { repository: repository.to_owned(), patterns: patterns.collect() }
    }

    fn text(&self) -> String {
        let Self { repository, patterns } = self;
        if patterns.is_empty() { repository.clone() } else { format!("{repository}={}", patterns.join(",")) }
    }
}

fn with_patterns(mut entries: Vec<Entry>, given: impl IntoIterator<Item = Entry>) -> Vec<Entry> {
    for mut new in given {
        if let Some(known) = entries.iter_mut().find(|known| known.repository == new.repository) {
            new.patterns.retain(|pattern| !known.patterns.contains(pattern));
            known.patterns.append(&mut new.patterns);
        } else {
            entries.push(new);
        }
    }
    entries
}

/// The given members come in the given order. Those that are stored share the places that they had, and a new one comes
/// just before the next of those, or else at the end.
fn with_members(stored: &[Entry], given: &[Entry]) -> Vec<Entry> {
    let has = |entries: &[Entry], entry: &Entry| entries.iter().any(|it| it.repository == entry.repository);
    let mut runs = given.split_inclusive(|entry| has(stored, entry));
    let mut entries = Vec::new();
    for entry in stored {
        if has(given, entry) {
            entries.extend_from_slice(runs.next().unwrap_or_default());
        } else {
            entries.push(entry.clone());
        }
    }
    entries.extend(runs.flatten().cloned());
    entries
}

/// An entry goes with its last pattern, or it would be for all names.
fn without(mut entries: Vec<Entry>, given: &[Entry], key: &str) -> Result<Vec<Entry>, Failure> {
    for old in given {
        let has_all = |entry: &Entry| {
            entry.repository == old.repository && old.patterns.iter().all(|it| entry.patterns.contains(it))
        };
        if !entries.iter().any(has_all) {
            return Err(absent(&old.text(), key));
        }
        entries.retain_mut(|entry| {
            if entry.repository != old.repository {
                return true;
            }
            entry.patterns.retain(|pattern| !old.patterns.is_empty() && !old.patterns.contains(pattern));
            !entry.patterns.is_empty()
        });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(text: &str) -> Vec<Entry> {
        text.split(' ').map(Entry::parse).collect()
    }

    fn text(entries: &[Entry]) -> String {
        entries.iter().map(Entry::text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn members_that_a_command_leaves_out_stay() {
        let stored = || entries("a b=x,y c");
        for (given, expected) in
            [("d", "a b=x,y c d"), ("b=z", "a b=z c"), ("d a e", "d a b=x,y c e"), ("c a", "c b=x,y a")]
        {
            assert_eq!(text(&with_members(&stored(), &entries(given))), expected);
        }
        for (given, expected) in
            [("b", Some("a c")), ("b=x", Some("a b=y c")), ("b=y,x a", Some("c")), ("a=x", None), ("d", None)]
        {
            assert_eq!(
                without(stored(), &entries(given), "includes").ok().map(|left| text(&left)).as_deref(),
                expected
            );
        }
    }
}

//! What `gossamer repo set` changes of a group's members. Pure.

use gossamer_settings::Selection;
use serde_json::{Map, Value, json};

use super::settings::absent;
use crate::cli::RepoSet;
use crate::exit::Failure;

pub(super) fn change(settings: &mut Map<String, Value>, change: &RepoSet) -> Result<(), Failure> {
    for (key, given) in [("includes", &change.include), ("assigned", &change.assign)] {
        if given.is_empty() {
            continue;
        }
        let stored = settings.get(key).and_then(Value::as_array).into_iter().flatten();
        let stored: Vec<_> = stored.filter_map(Value::as_str).map(parse).collect();
        let given = with_patterns(Vec::new(), given.iter().map(|text| parse(text)));
        let entries = match key {
            _ if change.remove => without(stored, &given, key)?,
            "includes" => with_members(&stored, &given),
            _ => with_patterns(stored, given),
        };
        settings.insert(key.to_owned(), json!(entries));
    }
    for (key, given) in [("upload_to", &change.upload_to), ("hiding_uploads", &change.hiding_uploads)] {
        settings.extend(given.as_ref().map(|value| (key.to_owned(), json!(value))));
    }
    if change.no_upload_to {
        settings.remove("upload_to");
    }
    Ok(())
}

fn parse(text: &str) -> Selection {
    let Selection { repository, names } = text.to_owned().into();
    let repository = repository.trim().trim_matches('/').trim_start_matches("artifacts/");
    Selection { repository: repository.to_owned(), names }
}

fn with_patterns(mut entries: Vec<Selection>, given: impl IntoIterator<Item = Selection>) -> Vec<Selection> {
    for mut new in given {
        if let Some(known) = entries.iter_mut().find(|known| known.repository == new.repository) {
            new.names.retain(|pattern| !known.names.contains(pattern));
            known.names.append(&mut new.names);
        } else {
            entries.push(new);
        }
    }
    entries
}

/// The given members come in the given order. Those that are stored share the places that they had, and a new one comes
/// just before the next of those, or else at the end. A member that is given without patterns keeps those that it has.
fn with_members(stored: &[Selection], given: &[Selection]) -> Vec<Selection> {
    let has =
        |entries: &[Selection], entry: &Selection| entries.iter().any(|it| it.repository == entry.repository);
    let mut given = given.to_vec();
    for entry in given.iter_mut().filter(|entry| entry.names.is_empty()) {
        if let Some(known) = stored.iter().find(|known| known.repository == entry.repository) {
            entry.names.clone_from(&known.names);
        }
    }
    let mut runs = given.split_inclusive(|entry| has(stored, entry));
    let mut entries = Vec::new();
    for entry in stored {
        if has(&given, entry) {
            entries.extend_from_slice(runs.next().unwrap_or_default());
        } else {
            entries.push(entry.clone());
        }
    }
    entries.extend(runs.flatten().cloned());
    entries
}

/// An entry goes with its last pattern, or it would be for all names.
fn without(mut entries: Vec<Selection>, given: &[Selection], key: &str) -> Result<Vec<Selection>, Failure> {
    for old in given {
        let has_all = |entry: &Selection| {
            entry.repository == old.repository && old.names.iter().all(|it| entry.names.contains(it))
        };
        if !entries.iter().any(has_all) {
            return Err(absent(&String::from(old.clone()), key));
        }
        entries.retain_mut(|entry| {
            if entry.repository != old.repository {
                return true;
            }
            entry.names.retain(|pattern| !old.names.is_empty() && !old.names.contains(pattern));
            !entry.names.is_empty()
        });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(text: &str) -> Vec<Selection> {
        text.split(' ').map(parse).collect()
    }

    fn text(entries: &[Selection]) -> String {
        entries.iter().cloned().map(String::from).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn members_that_a_command_leaves_out_stay() {
        let stored = || entries("a b=x,y c");
        for (given, expected) in [
            ("d", "a b=x,y c d"),
            ("b=z", "a b=z c"),
            ("d a e", "d a b=x,y c e"),
            ("c a", "c b=x,y a"),
            ("b a", "b=x,y a c"),
        ] {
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

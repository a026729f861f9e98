//! The rows of `settings.md` about the environment: variables that stand for flags, and those that a comment describes.

use std::collections::{BTreeMap, BTreeSet};

use super::commands::commands;
use super::page::{Row, Rows, code_list};
use super::source::{Note, SOURCES, notes};

/// What follows `GOSSAMER_` in the variables that are no settings. Gossamer sets them for the programs that it starts, or
/// tests do.
const NO_SETTINGS: [&str; 17] = [
    "ALLOC_DIR",
    "BUILD",
    "CONFINED",
    "CONTAINER",
    "FAILPOINT",
    "HOLD",
    "FOLLOW_PARENT",
    "GUARD",
    "REGISTRY",
    "REGISTRY_PASSWORD",
    "RUN",
    "SECRET",
    "SUBMISSION",
    "SUPERVISED",
    "TASK_DIR",
    "TASK_START",
    "TEST_SHARED_STORES",
];

pub(super) fn described() -> Rows {
    let rows = notes(&["Variable"]).into_iter().map(|Note { source, name, text, .. }| Row {
        subject: source.path.clone(),
        cells: vec![format!("`{name}`"), text],
    });
    Rows { kind: "variables", columns: &["variable", "meaning"], rows: rows.collect() }
}

pub(super) fn of_flags() -> Rows {
    let rows = flags_by_variable().into_iter().map(|(variable, flags)| Row {
        cells: vec![format!("`{variable}`"), code_list(flags)],
        subject: variable,
    });
    Rows { kind: "variables of flags", columns: &["variable", "stands for"], rows: rows.collect() }
}

#[test]
fn exactly_the_variables_that_the_code_names_are_described() {
    let named: BTreeSet<_> = SOURCES.iter().flat_map(|source| source.strings(is_setting)).collect();
    let mut all: Vec<_> = flags_by_variable().into_keys().collect();
    all.extend(notes(&["Variable"]).into_iter().map(|note| note.name));
    let described: BTreeSet<_> = all.iter().map(String::as_str).collect();
    let missing: Vec<_> = named.difference(&described).collect();
    assert!(missing.is_empty(), "{missing:?} need a comment that begins with Variable `NAME`:");
    let gone: Vec<_> = described.difference(&named).collect();
    assert!(gone.is_empty(), "no code reads {gone:?}");
}

/// Each flag is written with its command, as in `gossamer core --config`.
fn flags_by_variable() -> BTreeMap<String, Vec<String>> {
    let mut flags = BTreeMap::<String, Vec<String>>::new();
    for command in commands() {
        for argument in &command.arguments {
            let Some(variable) = argument.get_env() else { continue };
            let flag = argument.get_long().map_or(argument.to_string(), |long| format!("--{long}"));
            let variable = variable.to_str().unwrap().to_owned();
            flags.entry(variable).or_default().push(format!("{} {flag}", command.name));
        }
    }
    flags
}

/// Whether this is the whole name of a variable that users may set.
fn is_setting(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("GOSSAMER_") else { return false };
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_uppercase());
    rest.split('_').all(is_word) && !NO_SETTINGS.contains(&rest)
}

//! Prints the settings of a repository, each with where it comes from.

use std::collections::BTreeMap;

use gossamer_guards::Guard;
use serde_json::{Value, json};

use super::resource;
use crate::cli::Output;
use crate::command::guard;
use crate::command::resource::{Fields, shown_name};
use crate::{duration, print};

/// `answer` is the format's, and `resource` the core's.
pub(super) fn print_answer(
    mut answer: Value,
    resource: Option<Fields>,
    guards: &[Guard],
    output: Output,
) -> anyhow::Result<()> {
    let mut settings = answer.get("settings").and_then(Value::as_object).cloned().unwrap_or_default();
    // Only the resource tells a format's defaults from what was set.
    let mut sources = BTreeMap::new();
    let mut inherited = Vec::new();
    if let Some((resource, fields)) = resource.zip(answer.as_object_mut()) {
        let own = resource::rows(&resource, settings.get("upstream"));
        let reach = resource::reach(&resource, fields.get("cache"));
        let name = shown_name("repository", resource.get("name").and_then(Value::as_str).unwrap_or_default());
        let cache = reach.get("cache").and_then(Value::as_str).unwrap_or(name);
        sources.extend(settings.keys().map(|key| (key.clone(), "default".to_owned())));
        sources.extend(own.keys().map(|key| (key.clone(), name.to_owned())));
        sources.extend(reach.keys().map(|key| (key.clone(), cache.to_owned())));
        inherited = inherited_rows(&resource);
        settings.extend(own);
        settings.extend(reach);
        // Images have no format that would answer, and a script reads the same key for every kind.
        if let Some(stored) = resource.get("settings") {
            fields.entry("settings").or_insert_with(|| stored.clone());
        }
        fields.insert("resource".to_owned(), resource.into());
    }
    if let Some(keys) = settings.get_mut("options").and_then(|options| options.get_mut("gpg_key")) {
        *keys = json!("(set)");
    }
    if let Some(fields) = answer.as_object_mut().filter(|_| !guards.is_empty()) {
        fields.insert("guards".to_owned(), json!(guards));
    }
    let mut rows = Vec::new();
    for (key, value) in &settings {
        rows.push(row(key, value, sources.get(key).map_or("-", String::as_str)));
    }
    rows.extend(inherited);
    rows.sort_by(|[one, ..], [other, ..]| one.cmp(other));
    match output {
        Output::Json => print::json(&answer)?,
        Output::Text => print::table(["SETTING", "VALUE", "FROM"], &rows),
    }
    if output == Output::Text && !guards.is_empty() {
        println!();
        guard::table(guards);
    }
    Ok(())
}

fn inherited_rows(resource: &Fields) -> Vec<[String; 3]> {
    let mut rows = Vec::new();
    let inherited = resource.get("inherited").and_then(Value::as_array).into_iter().flatten();
    for rules in inherited {
        let from = rules.get("from").and_then(Value::as_str).unwrap_or_default();
        // A short name must not begin with a wildcard, which would mean images.
        let short = from.strip_prefix("artifacts/").filter(|short| !short.starts_with('*'));
        for key in ["immutable", "keep", "readers"] {
            rows.extend(rules.get(key).map(|value| row(key, value, short.unwrap_or(from))));
        }
    }
    rows
}

fn row(key: &str, value: &Value, from: &str) -> [String; 3] {
    let duration = key.strip_suffix("_seconds").filter(|key| *key != "tag").zip(value.as_u64());
    let (key, text) = match duration {
        Some((key, seconds)) => (key, duration::text(seconds)),
        None => (key, cell(value)),
    };
    [key.to_owned(), if text.is_empty() { "-".to_owned() } else { text }, from.to_owned()]
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(list) => list.iter().map(cell).collect::<Vec<_>>().join(", "),
        Value::Object(map) => {
            map.iter().map(|(key, value)| format!("{key}={}", cell(value))).collect::<Vec<_>>().join(", ")
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

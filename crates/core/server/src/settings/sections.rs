//! The sections in which a configuration is adopted and compared, and digests of what a file says in each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use gossamer_oci::Digest;
use toml::{Table, Value};

use super::Settings;
use crate::access::settings::Settings as Access;
use crate::directory::Conflicts;

/// Each key of these tables is a section. Any other key at the top of the file is one as a whole.
const SPLIT_TABLES: [&str; 2] = ["access", "gateway"];

/// What a file says in one section. The text is not kept, since it may hold secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    /// Changes with any value, but not with comments or layout.
    pub(crate) exact: Digest,
    /// The same on cores that keep the named files in other places, or list the same entries in another order.
    pub(crate) portable: Digest,
}

/// The sections of a configuration by their keys, without those that say nothing. `settings` are what `table` says.
pub(super) fn of(mut table: Table, settings: &mut Settings) -> BTreeMap<String, Written> {
    let files: Vec<PathBuf> = settings.files().into_iter().map(|file| file.clone()).collect();
    for name in SPLIT_TABLES {
        if let Some(Value::Table(inner)) = table.remove(name) {
            table.extend(inner.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)));
        }
    }
    let mut sections = BTreeMap::new();
    for (key, value) in table {
        let exact = canonical(&value, &[]);
        if ["[]", "{}"].contains(&exact.as_str()) || has_default(settings, &key) {
            continue;
        }
        let mut entries: Vec<_> = match value.as_array() {
            Some(entries) => entries.iter().map(|entry| canonical(entry, &files)).collect(),
            None => vec![canonical(&value, &files)],
        };
        entries.sort();
        let portable = Digest::sha256(entries.join(",").as_bytes());
        sections.insert(key, Written { exact: Digest::sha256(exact.as_bytes()), portable });
    }
    sections
}

/// Whether `key` is one of the single values that cores compare, and says no more than if it were left out.
fn has_default(settings: &Settings, key: &str) -> bool {
    let access = Access::default();
    match key {
        "access.mode" => settings.access.mode == access.mode,
        "access.token_days_max" => settings.access.token_days_max.0 == access.token_days_max.0,
        "gateway.conflicts" => settings.gateway.conflicts == Conflicts::default(),
        _ => false,
    }
}

/// The section to which a dotted key belongs.
pub(crate) fn section_of(key: &str) -> String {
    let is_split = key.split('.').next().is_some_and(|table| SPLIT_TABLES.contains(&table));
    key.split('.').take(if is_split { 2 } else { 1 }).collect::<Vec<_>>().join(".")
}

/// One text for each value, in which all `files` look alike. Cores of different releases compare its digest, so it must
/// not change.
fn canonical(value: &Value, files: &[PathBuf]) -> String {
    match value {
        Value::String(text) if files.iter().any(|file| file == Path::new(text)) => "file".to_owned(),
        Value::String(text) => serde_json::Value::from(text.as_str()).to_string(),
        Value::Array(values) => {
            let values: Vec<_> = values.iter().map(|value| canonical(value, files)).collect();
            format!("[{}]", values.join(","))
        }
        Value::Table(table) => {
            let mut pairs: Vec<_> =
                table.iter().map(|(key, value)| format!("{key}={}", canonical(value, files))).collect();
            pairs.sort();
            format!("{{{}}}", pairs.join(","))
        }
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => value.to_string(),
    }
}

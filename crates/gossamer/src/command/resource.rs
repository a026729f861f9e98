//! One resource at a core: reading it, and changing it without undoing what somebody else changes meanwhile.

use anyhow::Context as _;
use gossamer_server::api::calls::{Call, Segment};
use gossamer_server::api::{ResourceChange, ResourceChanges};
use reqwest::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::api::{Answer, Api};
use crate::cli::Output;
use crate::exit::Failure;
use crate::print;

/// An attempt fails only if somebody else's has succeeded, so this many commands can run at once.
const ATTEMPTS_MAX: usize = 200;

/// Not a struct, so that keys which only a newer core knows are sent back as they came.
pub(super) type Fields = Map<String, Value>;

pub(super) struct Resource<'a> {
    api: &'a Api,
    path: String,
}

impl<'a> Resource<'a> {
    /// `call` reads a resource of this kind, such as `calls::USER`. It is written and deleted at the same path.
    pub(super) fn new<A>(api: &'a Api, call: Call<(), A, Segment>, name: &str) -> Self {
        Self { api, path: call.of(name).path() }
    }

    pub(super) fn with_query(self, query: &str) -> Self {
        Self { path: format!("{}?{query}", self.path), ..self }
    }

    pub(super) async fn read<T: DeserializeOwned>(&self) -> anyhow::Result<Answer<T>> {
        self.api.call(self.api.request(Method::GET, &self.path)).await
    }

    /// Fails if the resource exists.
    pub(super) async fn create(&self, mut fields: Fields) -> anyhow::Result<Answer<Fields>> {
        fields.insert("revision".to_owned(), "".into());
        self.replace(&fields).await
    }

    pub(super) async fn replace(&self, fields: &Fields) -> anyhow::Result<Answer<Fields>> {
        self.api.call(self.api.request(Method::PUT, &self.path).json(fields)).await
    }

    pub(super) async fn change(
        &self,
        edit: impl Fn(&mut Fields) -> anyhow::Result<()>,
    ) -> anyhow::Result<Answer<Fields>> {
        self.change_asking(async |fields| edit(fields)).await
    }

    /// For an edit that asks the core for more in each attempt.
    pub(super) async fn change_asking(
        &self,
        edit: impl AsyncFn(&mut Fields) -> anyhow::Result<()>,
    ) -> anyhow::Result<Answer<Fields>> {
        for _ in 0..ATTEMPTS_MAX {
            let mut fields = self.read().await?.typed;
            edit(&mut fields).await?;
            match self.replace(&fields).await {
                Err(error) if Failure::status_of(&error) == Some(StatusCode::PRECONDITION_FAILED) => {}
                written => return written,
            }
        }
        None.context("others keep changing it at the same time: try again")
    }

    pub(super) async fn delete(&self) -> anyhow::Result<Answer<ResourceChanges>> {
        self.api.call(self.api.request(Method::DELETE, &self.path)).await
    }
}

/// Prints each change with the fields that differ.
pub(super) fn print_changes(
    answer: &Answer<ResourceChanges>,
    is_dry_run: bool,
    output: Output,
) -> anyhow::Result<()> {
    answer.print(output, |ResourceChanges { changes, notes, .. }| {
        for ResourceChange { action, kind, name, before, after, .. } in changes {
            let action = shown_action(action, kind);
            println!("{action} {kind} {}", print::visible(shown_name(kind, name)));
            // What is deleted need not be spelt out.
            for line in after.iter().flat_map(|after| differences(before.as_ref(), Some(after))) {
                println!("  {}", print::visible(&line));
            }
        }
        notes.iter().for_each(|note| eprintln!("gossamer: {}", print::visible(note)));
        match (changes.len(), is_dry_run) {
            (0, _) => println!("Nothing to change."),
            (count, true) => println!("Would make {count} change{}.", if count == 1 { "" } else { "s" }),
            (count, false) => println!("Made {count} change{}.", if count == 1 { "" } else { "s" }),
        }
    })
}

/// Deleting the settings of a repository leaves its content.
pub(super) fn shown_action<'a>(action: &'a str, kind: &str) -> &'a str {
    if action == "delete" && kind == "repository" { "reset" } else { action }
}

/// The pattern of a clean-up keeps its `/**`, without which it would name one repository.
pub(super) fn shown_name<'a>(kind: &str, name: &'a str) -> &'a str {
    if kind == "repository" && name.contains('*') { name } else { crate::names::short(name) }
}

/// One line for each field that differs, down to single members.
pub(super) fn differences(before: Option<&Value>, after: Option<&Value>) -> Vec<String> {
    let mut lines = Vec::new();
    compare("", before, after, &mut lines);
    lines
}

fn compare(path: &str, before: Option<&Value>, after: Option<&Value>, lines: &mut Vec<String>) {
    let [before, after] = [before, after].map(|side| side.filter(|value| !is_empty(value)));
    if before == after || path == "name" {
        return;
    } else if [before, after].into_iter().flatten().all(Value::is_object) {
        let objects = [before, after].into_iter().flatten().filter_map(Value::as_object);
        let keys: std::collections::BTreeSet<_> = objects.flat_map(Map::keys).collect();
        for key in keys {
            let [before, after] = [before, after].map(|side| side?.get(key));
            compare(format!("{path} {key}").trim_start(), before, after, lines);
        }
        return;
    }
    let shown = |value: Option<&Value>| match value {
        None => "none".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    };
    let label = if path.is_empty() { String::new() } else { format!("{path}: ") };
    let earlier = before.map(|before| format!("{} -> ", shown(Some(before)))).unwrap_or_default();
    lines.push(format!("{label}{earlier}{}", shown(after)));
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_fields_that_differ_are_shown() {
        let before =
            json!({ "name": "a", "quota_bytes": 1, "members": { "user/a": "reader", "user/b": "owner" } });
        let after =
            json!({ "name": "a", "groups": [], "members": { "user/b": "owner", "user/c": "reader" } });
        let lines = ["members user/a: reader -> none", "members user/c: reader", "quota_bytes: 1 -> none"];
        assert_eq!(differences(Some(&before), Some(&after)), lines);
        assert_eq!(differences(Some(&json!("a")), Some(&json!("b"))), ["a -> b"]);
    }
}

//! What is masked wherever a decision is shown, and what a line of the log contains.

use std::collections::BTreeSet;

use gossamer_node::traces::without_secrets;
use gossamer_wildcard::Syntax;
use serde_json::{Value, json};
use url::form_urlencoded;

use crate::decisions::Record;

/// Replaces what is not written.
const MASKED: &str = "***";

/// The fields of a record that reveal its path. They are masked together with the path.
const TELLING: [&str; 4] = ["detail", "failure", "replicas", "input"];

/// Parameters and headers whose names end so are masked whatever the configuration says.
const SECRET_ENDINGS: [&str; 11] = [
    "token",
    "secret",
    "password",
    "passwd",
    "signature",
    "credential",
    "authorization",
    "auth",
    "key",
    "sig",
    "jwt",
];

/// A shorter secret would also be found by chance.
const REPEATED_BYTES_MIN: usize = 8;
const REPEATED_MAX: usize = 16;

/// A client must not be able to mask these fields by sending their values as a secret.
const IDENTIFYING: [&str; 7] = ["id", "time", "method", "target", "principal", "client", "outcome"];

/// What must not be written.
#[derive(Debug)]
pub(in crate::decisions) struct Mask {
    headers: BTreeSet<String>,
    query: BTreeSet<String>,
    paths: Vec<String>,
}

// === impl Mask ===

impl Mask {
    pub(super) fn new(headers: &[String], query: &[String], paths: &[String]) -> Self {
        Self {
            headers: headers.iter().map(|name| name.to_ascii_lowercase()).collect(),
            query: query.iter().map(|name| name.to_ascii_lowercase()).collect(),
            paths: paths.to_vec(),
        }
    }

    /// Appends the record's line, including the line break.
    pub(super) fn line(&self, record: &Record, lines: &mut Vec<u8>) {
        // Maps of strings and numbers always serialise; a record that did not would be skipped.
        let Ok(mut value) = serde_json::to_value(record) else { return };
        let Value::Object(fields) = &mut value else { return };
        fields.insert("outcome".to_owned(), json!(record.outcome()));
        let path = record
            .input()
            .map_or_else(|| record.target.split('?').next().unwrap_or_default(), |input| input.path.as_str());
        if self.paths.iter().any(|pattern| Syntax::Rule.matches(pattern, path)) {
            let action = record.decision.get().and_then(|decision| serde_json::to_value(decision).ok());
            let action = action.and_then(|decision| decision.get("action").cloned());
            fields.insert(
                "decision".to_owned(),
                action.map_or(Value::Null, |action| json!({ "action": action })),
            );
            fields.insert("target".to_owned(), Value::from(MASKED));
            fields.remove("trail");
            fields.remove("attempt");
            TELLING.iter().for_each(|name| drop(fields.remove(*name)));
        }
        self.secrets(record, &mut value);
        if serde_json::to_writer(&mut *lines, &value).is_ok() {
            lines.push(b'\n');
        }
    }

    /// Masks the secrets of a request wherever a description of its record has them.
    pub(in crate::decisions) fn secrets(&self, record: &Record, description: &mut Value) {
        let mut secrets = Vec::new();
        for pointer in ["/trail/input", "/attempt/input", "/input"] {
            for (field, names) in [("headers", &self.headers), ("query", &self.query)] {
                let map =
                    description.pointer_mut(pointer).and_then(|input| input.get_mut(field)?.as_object_mut());
                for (_, value) in map.into_iter().flatten().filter(|(name, _)| is_secret(names, name)) {
                    each_text(value, &mut |text| secrets.push(text.clone()));
                    *value = Value::from(MASKED);
                }
            }
        }
        let target = self.target(&record.target);
        let path = record.target.split('?').next().unwrap_or_default();
        if let Some(shown) = description.get_mut("target").filter(|shown| *shown != MASKED) {
            *shown = Value::String(target);
        }
        // A policy can repeat them in its reason, its location or the value of a rule, and headers can have whole URLs.
        secrets.retain(|secret| secret.len() >= REPEATED_BYTES_MIN && !path.contains(secret));
        secrets.truncate(REPEATED_MAX);
        let fields = description.as_object_mut().into_iter().flatten();
        for (_, value) in fields.filter(|(name, _)| !IDENTIFYING.contains(&name.as_str())) {
            each_text(value, &mut |text| {
                if text.contains('?') && !text.contains(char::is_whitespace) {
                    *text = self.target(text);
                }
                for secret in &secrets {
                    *text = text.replace(secret, MASKED);
                }
            });
        }
    }

    pub(in crate::decisions) fn target(&self, target: &str) -> String {
        let Some((path, query)) = target.split_once('?') else { return without_secrets(target).to_owned() };
        let parts = query.split('&').map(|part| {
            match form_urlencoded::parse(part.as_bytes()).next().zip(part.split_once('=')) {
                Some(((name, _), (written, _))) if is_secret(&self.query, &name) => {
                    format!("{written}={MASKED}")
                }
                Some(_) | None => part.to_owned(),
            }
        });
        format!("{}?{}", without_secrets(path), parts.collect::<Vec<_>>().join("&"))
    }
}

fn is_secret(configured: &BTreeSet<String>, name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    configured.contains(&name) || name == "code" || SECRET_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

fn each_text(value: &mut Value, visit: &mut impl FnMut(&mut String)) {
    match value {
        Value::String(text) => visit(text),
        Value::Array(values) => values.iter_mut().for_each(|value| each_text(value, visit)),
        Value::Object(fields) => fields.values_mut().for_each(|value| each_text(value, visit)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

//! Turns the YAML of one `METADATA` comment into the object that OPA makes of it.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::builtins::{self, Context};
use crate::language::parser;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Scope {
    Rule,
    Document,
    Package,
    Subpackages,
}

type Object = Map<String, Value>;

/// The comment stands above a rule, or else above a package. Unknown keys are dropped.
pub(super) fn read(
    context: &mut Context,
    yaml: &str,
    is_on_rule: bool,
) -> Result<(Scope, regorus::Value), String> {
    let parsed = builtins::annotation(context, yaml).and_then(|value| serde_json::to_value(value).ok());
    let Some(Value::Object(written)) = parsed else { return Err("it is not a mapping in YAML".to_owned()) };
    let is_entrypoint = field(&written, "entrypoint")?;
    let scope = scope(field(&written, "scope")?, is_on_rule, is_entrypoint)?;
    let annotations = without_empty(json!({
        "scope": scope,
        "entrypoint": is_entrypoint,
        "title": field::<String>(&written, "title")?,
        "description": field::<String>(&written, "description")?,
        "organizations": field::<Vec<String>>(&written, "organizations")?,
        "authors": list(&written, "authors", author)?,
        "related_resources": list(&written, "related_resources", resource)?,
        "schemas": list(&written, "schemas", schema)?,
        "custom": field::<Object>(&written, "custom")?,
        "labels": field::<Object>(&written, "labels")?,
    }));
    Ok((scope, annotations.into()))
}

fn scope(written: Option<Scope>, is_on_rule: bool, is_entrypoint: bool) -> Result<Scope, &'static str> {
    let of_rule = if is_entrypoint { Scope::Document } else { Scope::Rule };
    match written.unwrap_or(if is_on_rule { of_rule } else { Scope::Package }) {
        Scope::Rule | Scope::Document if !is_on_rule => Err("its scope is for a rule, but a package follows"),
        Scope::Package | Scope::Subpackages if is_on_rule => {
            Err("its scope is for a package, but a rule follows")
        }
        Scope::Rule | Scope::Subpackages if is_entrypoint => {
            Err("an entrypoint has the scope document or package")
        }
        scope @ (Scope::Rule | Scope::Document | Scope::Package | Scope::Subpackages) => Ok(scope),
    }
}

fn field<T: DeserializeOwned + Default>(written: &Object, key: &str) -> Result<T, String> {
    let value = Option::deserialize(written.get(key).unwrap_or(&Value::Null));
    value.map(Option::unwrap_or_default).map_err(|error| format!("{key}: {error}"))
}

fn list(written: &Object, key: &str, convert: fn(&Value) -> Option<Value>) -> Result<Vec<Value>, String> {
    let convert =
        |(number, item)| convert(item).ok_or_else(|| format!("item {number} of {key} is not valid"));
    (1..).zip(&field::<Vec<Value>>(written, key)?).map(convert).collect()
}

fn without_empty(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| ![json!(""), json!(false), json!([]), json!({})].contains(value));
    }
    object
}

fn trimmed<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default().trim()
}

/// `Name <email>`, or a mapping.
fn author(written: &Value) -> Option<Value> {
    let (name, email) = match written.as_str() {
        Some(text) => {
            let mut words: Vec<&str> = text.split_whitespace().collect();
            let email = words.last()?.strip_prefix('<').and_then(|rest| rest.strip_suffix('>'));
            words.pop_if(|_| email.is_some());
            (words.join(" "), email.unwrap_or_default())
        }
        None => (trimmed(written, "name").to_owned(), trimmed(written, "email")),
    };
    Some(without_empty(json!({ "name": name, "email": email }))).filter(|author| *author != json!({}))
}

/// A URL, or a mapping.
fn resource(written: &Value) -> Option<Value> {
    let reference =
        Some(written.as_str().unwrap_or(trimmed(written, "ref"))).filter(|url| !url.is_empty())?;
    Some(without_empty(json!({ "ref": url(reference), "description": trimmed(written, "description") })))
}

/// Go prints a URL with its scheme in lower case, and escapes all but the query.
fn url(text: &str) -> String {
    const MARKS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'\\').add(b'^').add(b'`').add(b'|');
    const ESCAPED: &AsciiSet = &MARKS.add(b'<').add(b'>').add(b'{').add(b'}');
    let (text, fragment) = text.split_at(text.find('#').unwrap_or(text.len()));
    let (text, query) = text.split_at(text.find('?').unwrap_or(text.len()));
    let (scheme, rest) = text.split_at(text.find("://").unwrap_or(0));
    let fragment = if fragment == "#" { "" } else { fragment };
    let [rest, fragment] = [rest, fragment].map(|part| utf8_percent_encode(part, ESCAPED));
    format!("{}{rest}{query}{fragment}", scheme.to_ascii_lowercase())
}

/// `input.a: schema.b`, or with a mapping in place of `schema.b`. Schemas are only reported, never checked.
fn schema(written: &Value) -> Option<Value> {
    let (path, schema) = written.as_object()?.iter().next()?;
    let path = parser::dotted(path)?;
    if schema.is_object() {
        return Some(json!({ "path": path, "definition": schema }));
    }
    let schema = parser::dotted(schema.as_str()?)?;
    (schema.first()? == "schema").then(|| json!({ "path": path, "schema": schema }))
}

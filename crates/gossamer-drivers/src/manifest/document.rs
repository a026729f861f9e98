//! A parsed document whose objects keep their order, and a reader that tracks its position.
//!
//! Other formats that people write by hand are read with it, too, so that their errors look the same.

mod typed;

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::Problem;

/// The common data model of JSON, YAML and TOML. Objects are lists of pairs, because the order of an environment
/// matters and duplicate keys must be detected.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    Null,
    Bool(bool),
    Number(serde_json::Number),
    Text(String),
    List(Vec<Node>),
    Object(Vec<(String, Node)>),
}

/// A position in a document, with the findings to report to.
pub struct Place<'a> {
    pub path: String,
    pub findings: &'a mut Findings,
}

/// The problems and warnings that were found while reading.
#[derive(Debug, Default)]
pub struct Findings {
    pub errors: Vec<Problem>,
    pub warnings: Vec<Problem>,
}

/// One object, read key by key. Keys that were not read in the end are unknown.
pub struct Fields<'a> {
    path: String,
    entries: Vec<(String, Node)>,
    findings: &'a mut Findings,
}

// === impl Node ===

impl Node {
    /// Parses a manifest in YAML. A scalar that would not be written back as it was typed, such as `3.10` or `007`, is
    /// text, except among the options that others parse.
    ///
    /// # Errors
    ///
    /// The text is not valid YAML; the reason names the line.
    pub fn from_yaml(text: &str) -> Result<Self, String> {
        Self::from_yaml_except(text, &[&["config"], &["mesh"]])
    }

    /// Like [`from_yaml`](Self::from_yaml) for any document. Below these paths, all numbers stay numbers.
    ///
    /// # Errors
    ///
    /// The same.
    pub fn from_yaml_except(text: &str, paths: &[&[&str]]) -> Result<Self, String> {
        typed::parse(text, paths).map_err(|error| format!("invalid YAML: {error}"))
    }

    /// Returns the kind of value, for error messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    pub fn string(self) -> Result<String, String> {
        if let Self::Text(text) = self {
            Ok(text)
        } else {
            Err(format!("must be a string, not {}", self.kind()))
        }
    }

    /// Returns a string, or the text of a number or boolean, which people write where the format expects strings.
    pub fn scalar(self) -> Result<String, String> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Number(number) => Ok(number.to_string()),
            Self::Bool(value) => Ok(value.to_string()),
            Self::Null | Self::List(_) | Self::Object(_) => {
                Err(format!("must be a string, not {}", self.kind()))
            }
        }
    }

    pub fn into_json(self) -> serde_json::Value {
        match self {
            Self::Null => serde_json::Value::Null,
            Self::Bool(value) => value.into(),
            Self::Number(number) => serde_json::Value::Number(number),
            Self::Text(text) => text.into(),
            Self::List(items) => items.into_iter().map(Self::into_json).collect(),
            Self::Object(entries) => entries.into_iter().map(|(key, node)| (key, node.into_json())).collect(),
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a document")
    }

    fn visit_unit<E: Error>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Bool(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Number(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Number(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Node, E> {
        let number =
            serde_json::Number::from_f64(value).ok_or_else(|| E::custom("a number must be finite"))?;
        Ok(Node::Number(number))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Node, E> {
        Ok(Node::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Node, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Node::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Node, A::Error> {
        let mut object = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            object.push(entry);
        }
        Ok(Node::Object(object))
    }
}

// === impl Place ===

impl Place<'_> {
    pub fn root(findings: &mut Findings) -> Place<'_> {
        Place { path: String::new(), findings }
    }

    /// Returns the position of `key` below this one.
    pub fn key(&mut self, key: &str) -> Place<'_> {
        Place { path: join(&self.path, key), findings: self.findings }
    }

    /// Returns the position of item `number` of this list.
    pub fn item(&mut self, number: usize) -> Place<'_> {
        Place { path: format!("{}[{number}]", self.path), findings: self.findings }
    }

    pub fn wrong(&mut self, reason: impl Into<String>) {
        self.findings.errors.push(Problem { path: self.path.clone(), reason: reason.into() });
    }

    /// Returns the value of `result`, or reports its error.
    pub fn hear<T, E: fmt::Display>(&mut self, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.wrong(error.to_string())).ok()
    }
}

impl<'a> Place<'a> {
    /// Returns the fields of `node` if it is an object.
    pub fn fields(mut self, node: Node) -> Option<Fields<'a>> {
        let Node::Object(entries) = node else {
            self.wrong(format!("must be an object, not {}", node.kind()));
            return None;
        };
        let mut fields = Fields { path: self.path, entries: Vec::new(), findings: self.findings };
        for (key, node) in entries {
            if fields.entries.iter().any(|(known, _)| *known == key) {
                fields.place(&key).wrong("is given twice");
            } else {
                fields.entries.push((key, node));
            }
        }
        Some(fields)
    }
}

// === impl Fields ===

impl Fields<'_> {
    pub fn place(&mut self, key: &str) -> Place<'_> {
        Place { path: join(&self.path, key), findings: self.findings }
    }

    /// Reads `key`, if present. Null counts as absent.
    pub fn optional<T>(&mut self, key: &str, read: impl FnOnce(Place<'_>, Node) -> Option<T>) -> Option<T> {
        let position = self.entries.iter().position(|(known, _)| known == key)?;
        let (_, node) = self.entries.remove(position);
        if node == Node::Null { None } else { read(self.place(key), node) }
    }

    /// Reads `key`, which is required.
    pub fn required<T>(&mut self, key: &str, read: impl FnOnce(Place<'_>, Node) -> Option<T>) -> Option<T> {
        let present = self.entries.iter().any(|(known, node)| known == key && *node != Node::Null);
        if !present {
            self.place(key).wrong("is missing");
        }
        self.optional(key, read)
    }

    /// Warns about keys that were not read.
    pub fn end(self) {
        for (key, _) in self.entries {
            let reason = "is not known and has no effect".to_owned();
            self.findings.warnings.push(Problem { path: join(&self.path, &key), reason });
        }
    }
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

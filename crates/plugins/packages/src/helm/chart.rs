//! `Chart.yaml`. Only the fields that helm knows are kept, with their types: one other value would fail the whole index.

use std::fs;
use std::io::Read;

use gossamer_format::multipart::Part;
use gossamer_format::{About, Error, Facts, File, Result, archive, yaml};
use serde::Serialize;
use serde_json::{Map, Value};

use super::names;

const YAML_BYTES_MAX: usize = 1 << 20;
/// YAML allows a key 1024 characters, with its escapes.
const KEY_BYTES_MAX: usize = 500;

type Fields = &'static [(&'static str, Shape)];

enum Shape {
    Text,
    Flag,
    Texts,
    TextsByKey,
    Objects(Fields),
}

const CHART: Fields = &[
    ("annotations", Shape::TextsByKey),
    ("apiVersion", Shape::Text),
    ("appVersion", Shape::Text),
    ("dependencies", Shape::Objects(DEPENDENCY)),
    ("deprecated", Shape::Flag),
    ("description", Shape::Text),
    ("home", Shape::Text),
    ("icon", Shape::Text),
    ("keywords", Shape::Texts),
    ("kubeVersion", Shape::Text),
    ("maintainers", Shape::Objects(MAINTAINER)),
    ("name", Shape::Text),
    ("sources", Shape::Texts),
    ("type", Shape::Text),
    ("version", Shape::Text),
];
const DEPENDENCY: Fields = &[
    ("alias", Shape::Text),
    ("condition", Shape::Text),
    ("name", Shape::Text),
    ("repository", Shape::Text),
    ("tags", Shape::Texts),
    ("version", Shape::Text),
];
const MAINTAINER: Fields = &[("email", Shape::Text), ("name", Shape::Text), ("url", Shape::Text)];

/// The facts of a chart's file.
#[derive(Serialize)]
pub(super) struct Chart(Value);

impl Chart {
    pub(super) fn new(written: &Value) -> Self {
        Self(known_fields(written, CHART))
    }

    pub(super) fn parse(text: &[u8]) -> Result<Self> {
        if text.len() > YAML_BYTES_MAX {
            return Err(Error::invalid("Chart.yaml has more than 1 MiB"));
        }
        let json = yaml::to_json(text).map_err(|error| Error::invalid(format!("Chart.yaml: {error}")))?;
        let written = serde_json::from_slice(&json)?;
        match misshapen(&written, CHART) {
            Some(key) => Err(Error::invalid(format!("Chart.yaml has a value of the wrong type in {key}"))),
            None => Ok(Self::new(&written)),
        }
    }

    /// Reads a whole archive. `visit` gets the other files of its directory.
    pub(super) fn unpack(
        part: &Part,
        body: &fs::File,
        mut visit: impl FnMut(&str, &mut dyn Read) -> Result<()>,
    ) -> Result<Self> {
        require_gzip(part, body)?;
        let not_one = || Error::invalid("a chart has one directory with one Chart.yaml");
        let mut chart = None;
        archive::tar(&mut part.open(body)?, part.length, &mut |mut member| {
            match member.path.split_once('/') {
                Some((_, "Chart.yaml")) if chart.is_some() => return Err(not_one()),
                Some((_, "Chart.yaml")) => chart = Some(Self::parse(&member.bytes()?)?),
                Some((_, name)) => visit(name, member.content)?,
                None => {}
            }
            Ok(())
        })?;
        chart.ok_or_else(not_one)
    }

    pub(super) fn file(&self) -> Result<File> {
        let Self(chart) = self;
        if !["", "application", "library"].contains(&text(chart, "type")) {
            return Err(Error::invalid("a chart's type is application or library"));
        }
        let mut file = names::file(text(chart, "name"), text(chart, "version"))?;
        file.description = text(chart, "description").into();
        file.facts = Facts::new(chart)?;
        Ok(file)
    }

    pub(super) fn describe(&self, about: &mut About) {
        let Self(chart) = self;
        let annotation = |key| chart.get("annotations")?.get(key)?.as_str();
        about.description = text(chart, "description").into();
        about.license =
            annotation("artifacthub.io/license").or(annotation("licenses")).unwrap_or_default().into();
        about.keywords = items(chart, "keywords").filter_map(Value::as_str).map(str::to_owned).collect();
        about.link("Homepage", text(chart, "home"));
        for source in items(chart, "sources").filter_map(Value::as_str) {
            about.link("Source", source);
        }
        for dependency in items(chart, "dependencies") {
            about.depend(
                "Dependencies",
                &format!("{} {}", text(dependency, "name"), text(dependency, "version")),
            );
        }
    }
}

pub(super) fn check_archive(content: &fs::File) -> Result<()> {
    let whole = Part::whole(content)?;
    require_gzip(&whole, content)?;
    archive::check_tar(&mut whole.open(content)?, whole.length)
}

fn require_gzip(part: &Part, body: &fs::File) -> Result<()> {
    if part.beginning(body, 2)? != [0x1f, 0x8b] {
        return Err(Error::invalid("this is no tar archive with gzip, as `helm package` makes it"));
    }
    Ok(())
}

fn known_fields(object: &Value, fields: Fields) -> Value {
    let known =
        fields.iter().filter_map(|(key, shape)| Some(((*key).to_owned(), shape.fit(object.get(key)?)?)));
    known.collect::<Map<_, _>>().into()
}

/// The first field for which helm would refuse the chart.
fn misshapen(object: &Value, fields: Fields) -> Option<&'static str> {
    fields
        .iter()
        .find(|(key, shape)| object.get(key).is_some_and(|value| !shape.takes(value)))
        .map(|(key, _)| *key)
}

impl Shape {
    fn takes(&self, value: &Value) -> bool {
        match (self, value) {
            // To helm, `yes` is a flag too.
            (_, Value::Null) | (Self::Text | Self::Flag, Value::String(_) | Value::Bool(_)) => true,
            (Self::Texts, Value::Array(items)) => items.iter().all(|item| Self::Text.takes(item)),
            (Self::TextsByKey, Value::Object(entries)) => {
                entries.values().all(|value| Self::Text.takes(value))
            }
            (Self::Objects(fields), Value::Array(items)) => {
                items.iter().all(|item| item.is_object() && misshapen(item, fields).is_none())
            }
            _ => false,
        }
    }

    /// None if the value has another shape.
    fn fit(&self, value: &Value) -> Option<Value> {
        Some(match (self, value) {
            (Self::Flag, Value::Bool(_)) => value.clone(),
            (Self::Text, Value::Bool(flag)) => flag.to_string().into(),
            (Self::Text, Value::String(text)) => text.replace(is_illegal_in_yaml, " ").into(),
            (Self::Texts, Value::Array(items)) => {
                items.iter().filter_map(|item| Self::Text.fit(item)).collect()
            }
            (Self::TextsByKey, Value::Object(entries)) => {
                let legal = entries.iter().filter(|(key, _)| {
                    key.len() <= KEY_BYTES_MAX && key.chars().all(|letter| letter.is_ascii_graphic())
                });
                legal.filter_map(|(key, value)| Some((key, Self::Text.fit(value)?))).collect()
            }
            (Self::Objects(fields), Value::Array(items)) => {
                items.iter().map(|item| known_fields(item, fields)).collect()
            }
            _ => return None,
        })
    }
}

/// Older clients read the index as YAML, and JSON does not escape these.
fn is_illegal_in_yaml(letter: char) -> bool {
    matches!(letter, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Empty if there is none.
pub(super) fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn items<'a>(object: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    object.get(key).and_then(Value::as_array).into_iter().flatten()
}

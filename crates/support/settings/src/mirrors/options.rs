//! The properties of yum, ostree and mirror that are options, and their values as text.

use serde_json::{Value, json};

use super::MirrorKind;
use crate::Invalid;

/// An upstream implies this property. It is an option for a mirror that gets its URL with each sync.
pub(super) const MIRROR: &str = "mirror";
pub(super) const MORE_UPSTREAMS: &str = "more_upstreams";
/// The name of a remote that has no other.
pub(super) const REMOTE: &str = "origin";

pub(super) struct Property {
    pub(super) name: &'static str,
    pub(super) place: Place,
    shape: Shape,
    /// An option with this text is left out.
    default: &'static str,
}

/// Where the properties have a value.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    Top,
    /// The value is a key of the first source.
    Source,
    OtherSources,
    /// The value is a key of the sync that ostree repeats.
    Sync,
}

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Text,
    Flag,
    Number,
    /// A list is written with commas, or in JSON if its items need that.
    List,
    Object,
}

const YUM: &[Property] = &[
    Property { name: MIRROR, place: Place::Top, shape: Shape::Flag, default: "false" },
    Property { name: MORE_UPSTREAMS, place: Place::OtherSources, shape: Shape::List, default: "" },
    Property { name: "gpg_key", place: Place::Top, shape: Shape::Text, default: "" },
    Property { name: "signed_metadata", place: Place::Top, shape: Shape::Flag, default: "" },
    Property { name: "compression", place: Place::Top, shape: Shape::Text, default: "gzip" },
    Property { name: "replace_packages", place: Place::Top, shape: Shape::Flag, default: "false" },
    Property { name: "variables", place: Place::Top, shape: Shape::Object, default: "" },
    Property { name: "extra_files", place: Place::Top, shape: Shape::List, default: "" },
    Property { name: "max_delete_percent", place: Place::Top, shape: Shape::Number, default: "" },
    Property { name: "skip_unreadable", place: Place::Top, shape: Shape::Flag, default: "false" },
];

const OSTREE: &[Property] = &[
    Property { name: MORE_UPSTREAMS, place: Place::OtherSources, shape: Shape::List, default: "" },
    Property { name: "name", place: Place::Source, shape: Shape::Text, default: REMOTE },
    Property { name: "gpg_key", place: Place::Source, shape: Shape::Text, default: "" },
    Property { name: "no_gpg_verify", place: Place::Source, shape: Shape::Flag, default: "false" },
    Property { name: "refs", place: Place::Sync, shape: Shape::List, default: "" },
    Property { name: "depth", place: Place::Sync, shape: Shape::Number, default: "0" },
    Property { name: "timeout", place: Place::Sync, shape: Shape::Object, default: "" },
    Property { name: "no_static_deltas", place: Place::Sync, shape: Shape::Flag, default: "false" },
    Property { name: "max_delete_percent", place: Place::Sync, shape: Shape::Number, default: "" },
    Property { name: "skip_unreadable", place: Place::Sync, shape: Shape::Flag, default: "false" },
];

const TREE: &[Property] = &[
    Property { name: MIRROR, place: Place::Top, shape: Shape::Flag, default: "false" },
    Property { name: MORE_UPSTREAMS, place: Place::OtherSources, shape: Shape::List, default: "" },
    Property { name: "http_url", place: Place::Source, shape: Shape::Text, default: "" },
    Property { name: "destination", place: Place::Source, shape: Shape::Text, default: "" },
    Property { name: "exclusions", place: Place::Source, shape: Shape::List, default: "" },
    Property { name: "web_config", place: Place::Top, shape: Shape::Object, default: "" },
    Property { name: "max_delete_percent", place: Place::Top, shape: Shape::Number, default: "" },
    Property { name: "skip_unreadable", place: Place::Top, shape: Shape::Flag, default: "false" },
];

pub(super) fn of(kind: MirrorKind) -> &'static [Property] {
    match kind {
        MirrorKind::Yum => YUM,
        MirrorKind::Ostree => OSTREE,
        MirrorKind::Tree => TREE,
    }
}

impl Property {
    /// The text of a stored value, unless that is the default.
    pub(super) fn text(&self, value: &Value) -> Option<String> {
        let text = match value {
            Value::Null => return None,
            Value::String(text) => text.clone(),
            Value::Array(items) => {
                let plain = items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",");
                if list(&plain) == *value { plain } else { value.to_string() }
            }
            Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
        };
        (text != self.default).then_some(text)
    }

    pub(super) fn value(&self, text: &str) -> Result<Value, Invalid> {
        let value: Value = serde_json::from_str(text).unwrap_or_default();
        let (fits, expected) = match self.shape {
            Shape::Text => return Ok(text.into()),
            Shape::List => return Ok(list(text)),
            Shape::Flag => (value.is_boolean(), "true or false"),
            Shape::Number => (value.is_i64(), "a whole number"),
            Shape::Object => (value.is_object(), "an object in JSON"),
        };
        if fits { Ok(value) } else { Err(Invalid::OptionValue { name: self.name, expected }) }
    }
}

fn list(text: &str) -> Value {
    match serde_json::from_str::<Vec<Value>>(text) {
        Ok(items) => json!(items),
        Err(_) => text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect(),
    }
}

//! What the static checks found out about a policy.

use std::collections::{BTreeMap, BTreeSet};

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use crate::routes::Routes;
use crate::{Headers, Input};

/// Everything that is known about a policy without a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Facts {
    pub(crate) package: String,
    pub(crate) reads: Reads,
    /// Whether `request.body` is called anywhere.
    pub(crate) reads_body: bool,
    /// Whether `oci.blob` is called anywhere.
    pub(crate) reads_blobs: bool,
    /// The length of the longest chain of rules that depend on each other: how deep an evaluation goes on its stack.
    pub(crate) depth: usize,
    /// Texts in the module and in its data, from which requests can be made that the policy distinguishes.
    pub(crate) literals: Vec<String>,
    pub(crate) routes: Routes,
    /// Why the rule of the refusals or of the presentation is ignored, if one is.
    pub(crate) warning: Option<String>,
}

/// The input fields that a policy reads. It sees no others, so its decision depends on these alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reads(BTreeMap<Field, Keys>);

/// The fields of [`Input`], sorted by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Field {
    Accept,
    Access,
    Headers,
    Host,
    MediaType,
    Method,
    Path,
    Principal,
    Query,
}

/// Which entries of a map field are read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Keys {
    All,
    Only(BTreeSet<String>),
}

const FIELDS: [Field; 9] = [
    Field::Accept,
    Field::Access,
    Field::Headers,
    Field::Host,
    Field::MediaType,
    Field::Method,
    Field::Path,
    Field::Principal,
    Field::Query,
];

// === impl Reads ===

impl Reads {
    /// For input that is used in a way that hides which fields matter.
    pub(crate) fn everything() -> Self {
        Self(FIELDS.into_iter().map(|field| (field, Keys::All)).collect())
    }

    /// Records that `input.<path..>` is read. An empty path is the whole input; an unknown field is never present.
    pub(crate) fn note<'a>(&mut self, path: impl IntoIterator<Item = &'a str>) {
        let mut path = path.into_iter();
        let Some(name) = path.next() else {
            *self = Self::everything();
            return;
        };
        let Some(field) = Field::named(name) else { return };
        let keys = self.0.entry(field).or_insert_with(|| Keys::Only(BTreeSet::new()));
        match (keys, path.next().filter(|_| field.is_map())) {
            (Keys::All, _) => {}
            (Keys::Only(only), Some(key)) => drop(only.insert(key.to_owned())),
            (keys @ Keys::Only(_), None) => *keys = Keys::All,
        }
    }

    /// Returns the JSON text of these parts of `input`. The policy sees this text, and remembered decisions are keyed
    /// by it.
    pub(crate) fn project(&self, input: &Input) -> String {
        // Strings and maps of strings always serialise. If that ever changed, the policy would see nothing.
        serde_json::to_string(&Projection { input, reads: self }).unwrap_or_else(|_| "{}".to_owned())
    }
}

impl Field {
    fn named(name: &str) -> Option<Self> {
        FIELDS.into_iter().find(|field| field.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Accept => "accept",
            Self::Access => "access",
            Self::Headers => "headers",
            Self::Host => "host",
            Self::MediaType => "media_type",
            Self::Method => "method",
            Self::Path => "path",
            Self::Principal => "principal",
            Self::Query => "query",
        }
    }

    fn is_map(self) -> bool {
        match self {
            Self::Headers | Self::Query => true,
            Self::Accept
            | Self::Access
            | Self::Host
            | Self::MediaType
            | Self::Method
            | Self::Path
            | Self::Principal => false,
        }
    }
}

struct Projection<'a> {
    input: &'a Input,
    reads: &'a Reads,
}

impl Serialize for Projection<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { input, reads } = self;
        let mut map = serializer.serialize_map(None)?;
        for (field, keys) in &reads.0 {
            let name = field.name();
            match field {
                Field::Accept => map.serialize_entry(name, &input.accept)?,
                Field::Access => {
                    if let Some(access) = &input.access {
                        map.serialize_entry(name, access)?;
                    }
                }
                Field::Headers => {
                    map.serialize_entry(name, &PickedHeaders { headers: input.headers(), keys })?
                }
                Field::Host => map.serialize_entry(name, &input.host)?,
                Field::MediaType => {
                    if let Some(media_type) = &input.media_type {
                        map.serialize_entry(name, media_type)?;
                    }
                }
                Field::Method => map.serialize_entry(name, &input.method)?,
                Field::Path => map.serialize_entry(name, &input.path)?,
                Field::Principal => map.serialize_entry(name, &input.principal)?,
                Field::Query => map.serialize_entry(name, &Picked { map: &input.query, keys })?,
            }
        }
        map.end()
    }
}

struct PickedHeaders<'a> {
    headers: &'a Headers,
    keys: &'a Keys,
}

impl Serialize for PickedHeaders<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.keys {
            Keys::All => self.headers.serialize(serializer),
            Keys::Only(keys) => {
                serializer.collect_map(keys.iter().filter_map(|key| Some((key, self.headers.get(key)?))))
            }
        }
    }
}

struct Picked<'a, V> {
    map: &'a BTreeMap<String, V>,
    keys: &'a Keys,
}

impl<V: Serialize> Serialize for Picked<'_, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.keys {
            Keys::All => self.map.serialize(serializer),
            Keys::Only(keys) => {
                serializer.collect_map(keys.iter().filter_map(|key| self.map.get_key_value(key)))
            }
        }
    }
}

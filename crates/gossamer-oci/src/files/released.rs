//! The calls that list and free released names. The catalog records these apart from the files, which they outlast.

use serde::{Deserialize, Serialize};

use super::{Name, Package, Version};
use crate::{Digest, Tag, escape};

/// A name that a part has published, or has served from an upstream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Released {
    /// The tag of an own file. No other record has a tag, so its key is the SHA-256 of its name.
    pub key: Tag,
    /// The name of a fetched file lacks the prefix of its upstream, because it is the same for all upstreams.
    pub name: Name,
    pub package: Option<Package>,
    pub version: Option<Version>,
    /// The only content that the name may have. It is `None` in the record of a package as a whole.
    pub digest: Option<Digest>,
}

/// Which records to list. Those of own files that are still stored are left out, except by the binding ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Selection {
    #[default]
    All,
    Package(Package),
    Key(Tag),
    /// All that would refuse other content now.
    Binding,
}

/// What a plugin asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Query {
    pub selection: Selection,
    /// The last key of the previous page.
    pub after: Option<Tag>,
}

impl Query {
    /// The most records in a page, and the most keys that one call frees. A shorter page is the last.
    pub const RECORDS_MAX: usize = 1_000;

    /// As the query of a GET.
    pub fn encode(&self) -> String {
        // Texts always serialise.
        format!("released={}", escape::component(&serde_json::to_string(self).unwrap_or_default()))
    }
}

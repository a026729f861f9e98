//! The call that lists files: its query, and one page.

use std::fmt::{self, Write as _};
use std::num::NonZeroUsize;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{File, InvalidText, Name, Package};
use crate::{Digest, Tag, escape};

/// Which files of a repository to list. By default, the first page of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Query {
    /// What the names begin with.
    pub prefix: String,
    pub package: Option<Package>,
    /// The `next` of the previous page.
    pub after: Option<Cursor>,
    /// By default, and at most, [`List::FILES_MAX`].
    pub limit: Option<NonZeroUsize>,
}

/// One page of files, in the byte order of their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct List {
    pub files: Vec<File>,
    /// Of the package if the query has one, else of the repository. Pages with the same revision show the same state.
    pub revision: Digest,
    /// Where the next page begins. None on the last one.
    pub next: Option<Cursor>,
}

/// A position in a list. Several tags and layers can have the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Cursor {
    pub(super) name: Name,
    pub(super) tag: Tag,
    pub(super) layer: u32,
}

// === impl Query ===

impl Query {
    /// As the query of a URL.
    #[doc(hidden)]
    pub fn encode(&self) -> String {
        let Self { prefix, package, after, limit } = self;
        let mut text = format!("prefix={}", escape::component(prefix));
        let rest = [
            ("package", package.as_ref().map(ToString::to_string)),
            ("after", after.as_ref().map(ToString::to_string)),
            ("limit", limit.map(|limit| limit.to_string())),
        ];
        for (key, value) in rest {
            if let Some(value) = value {
                let _infallible = write!(text, "&{key}={}", escape::component(&value));
            }
        }
        text
    }
}

// === impl List ===

impl List {
    pub const FILES_MAX: usize = 1_000;

    /// A page ends early where its facts would exceed this many bytes.
    pub const FACTS_BYTES_MAX: usize = 4 << 20;

    #[doc(hidden)]
    pub fn new(files: Vec<File>, revision: Digest, has_more: bool) -> Self {
        let next = files.last().filter(|_| has_more).map(File::cursor);
        Self { files, revision, next }
    }
}

// === impl Cursor ===

impl Cursor {
    #[doc(hidden)]
    pub fn new(name: Name, tag: Tag, layer: u32) -> Self {
        Self { name, tag, layer }
    }

    #[doc(hidden)]
    pub fn parts(&self) -> (&Name, &Tag, u32) {
        (&self.name, &self.tag, self.layer)
    }
}

/// In hex, so that a program can put it into a URL as it is.
impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", hex::encode(self.name.as_str()), self.layer, self.tag)
    }
}

impl FromStr for Cursor {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, InvalidText> {
        let parse = || {
            let (name, rest) = text.split_once('.')?;
            let (layer, tag) = rest.split_once('.')?;
            let name = String::from_utf8(hex::decode(name).ok()?).ok()?.parse().ok()?;
            Some(Self { name, tag: tag.parse().ok()?, layer: layer.parse().ok()? })
        };
        parse().ok_or(InvalidText::Cursor)
    }
}

impl TryFrom<String> for Cursor {
    type Error = InvalidText;

    fn try_from(text: String) -> Result<Self, InvalidText> {
        text.parse()
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

//! The arguments and results of the functions of a hosted format.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use time::OffsetDateTime;

use super::File;

/// A client's request.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Request {
    /// HEAD comes as GET.
    pub method: String,
    /// Below the repository, percent-decoded once, without a first slash. It has no `.` or `..` as a segment.
    pub path: String,
    pub query: BTreeMap<String, String>,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// Such as `anonymous` or `user/ann`.
    pub user: String,
    /// The repository's, as the client reaches it, without a last slash.
    pub url: String,
}

/// What a request changes in one package, all or nothing. With neither files nor an edit it is only answered.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Upload {
    /// By default that of the files.
    pub package: String,
    pub files: Vec<File>,
    /// For [`Format::edit`](super::Format::edit), in place of files.
    pub edit: Option<Value>,
    /// Only files whose names begin with this matter for the change. It saves time in a package of thousands.
    pub prefix: String,
    /// By default 201 without content.
    pub reply: Option<Document>,
}

/// The result of an edit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Changes {
    /// Pointers, and existing files with other `facts`, `group` or `description`.
    pub put: Vec<File>,
    /// Names of files.
    pub delete: Vec<String>,
}

/// What documents are rendered from.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Index {
    /// From the target.
    pub view: Value,
    /// By package, then from the lowest version to the highest, then by name. Withheld versions are left out, but not
    /// the pointers to them. A search has the files of the highest version of each match, the best match first.
    pub files: Vec<File>,
    /// As in a [`Request`]. Empty for a tree.
    pub url: String,
    /// The repository's name, such as `team`.
    pub repository: String,
    pub options: BTreeMap<String, String>,
    /// Of a search: how many packages match.
    pub total: usize,
    /// Of a tree: the files that were deleted, without facts.
    pub deleted: Vec<File>,
    /// Of a tree: when it is published, in whole seconds, later each time.
    #[serde(with = "time::serde::rfc3339::option")]
    pub time: Option<OffsetDateTime>,
    /// For [`Lookup::searched`](super::Lookup::searched): what the upstreams have found.
    #[doc(hidden)]
    #[serde(skip)]
    pub found: Vec<File>,
    /// For [`Lookup::is_audited`](super::Lookup::is_audited).
    #[doc(hidden)]
    #[serde(skip)]
    pub advisories: Vec<gossamer_guards::Advisory>,
}

/// An answer for a client.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Document {
    #[serde(with = "super::encoding")]
    pub content: Bytes,
    /// By default `application/octet-stream`.
    pub content_type: String,
    /// By default 200, and 302 with the header `location`.
    pub status: Option<u16>,
    /// Such as `etag` or `location`. Not in a tree. The reference lists those that are allowed.
    pub headers: BTreeMap<String, String>,
    /// In a tree: its name.
    pub name: String,
    /// In a tree: a second name, made of its checksum, which stays for a while after the tree has changed.
    pub by_hash: Option<String>,
    /// In a tree: the name of a copy with an OpenPGP cleartext signature, if the plugin has a key.
    pub signed: Option<String>,
    /// In a tree: the name of its detached signature, likewise.
    pub signature: Option<String>,
}

impl Request {
    /// A header, or nothing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

impl Upload {
    pub fn new(files: Vec<File>) -> Self {
        Self { files, ..Self::default() }
    }

    pub fn edit(package: impl Into<String>, edit: Value) -> Self {
        Self { package: package.into(), edit: Some(edit), ..Self::default() }
    }

    #[must_use]
    pub fn reply(self, status: u16, reply: Document) -> Self {
        Self { reply: Some(Document { status: Some(status), ..reply }), ..self }
    }
}

impl Document {
    pub fn new(content_type: &str, content: impl Into<Bytes>) -> Self {
        Self { content: content.into(), content_type: content_type.into(), ..Self::default() }
    }

    pub fn json(value: &Value) -> Self {
        Self::new("application/json", value.to_string())
    }

    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.insert(name.into(), value.into());
        self
    }

    pub fn text(text: impl Into<Bytes>) -> Self {
        Self::new("text/plain; charset=utf-8", text)
    }
}

//! An upstream as a format sees it: what the host has fetched so far.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::{Error, File, Need, Result};

/// What the host has supplied for one call. Ask for anything, and pass on the error with `?`: the host then fetches it,
/// and calls again, up to 16 times.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Upstream {
    /// With a last slash. Empty in a relay of a repository without an upstream, where nothing is found or public.
    pub url: String,
    pub options: BTreeMap<String, String>,
    /// By [`Fetch::url`]. None after 404 or 410.
    pub fetched: BTreeMap<String, Option<Fetched>>,
    pub public: Option<BTreeSet<String>>,
    /// For the public ones among the [`Audited`] packages. None if the registry has no source for the format.
    #[doc(hidden)]
    #[serde(skip)]
    pub advisories: Option<Vec<gossamer_guards::Advisory>>,
}

#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum Audited {
    Nothing,
    Packages(Vec<String>),
    All,
}

/// A request to the upstream.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Fetch {
    /// Percent-encoded: absolute, or below the upstream's URL.
    pub url: String,
    pub accept: Option<String>,
    /// HEAD in place of GET.
    pub head: bool,
    /// Whether a refusal, such as 401 or 403, counts as 404.
    pub optional: bool,
    /// JSON to POST, in a relay.
    pub post: Option<String>,
    /// Whether many indexes need this small document, so that it is remembered for a minute.
    pub shared: bool,
    /// Whether the answer is YAML, which the format then gets as by [`yaml::to_json`](crate::yaml::to_json).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub yaml: bool,
}

/// An answer of 200.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Fetched {
    /// Without its `Content-Encoding`.
    #[serde(with = "super::encoding")]
    pub content: Bytes,
    #[serde(with = "time::serde::rfc3339::option")]
    pub last_modified: Option<OffsetDateTime>,
    /// After all redirects.
    #[doc(hidden)]
    #[serde(skip)]
    pub url: String,
    /// Whether the body has ended with its connection, so that a break looks like its end.
    #[doc(hidden)]
    #[serde(skip)]
    pub is_unframed: bool,
}

/// The files that a file of the upstream names. A mutable one is fetched again when its checksums change, or, if it has
/// none, when the file that names it does.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Listing {
    /// The same for all editions of one index, of which the host keeps the last three.
    pub key: String,
    pub files: Vec<File>,
}

impl Upstream {
    /// None if the upstream has no such document.
    pub fn find(&self, fetch: impl Into<Fetch>) -> Result<Option<&Fetched>> {
        let fetch = fetch.into();
        let fetched = self.fetched.get(&fetch.url).map(Option::as_ref);
        fetched.ok_or_else(|| Error::Needs(Box::new(Need::Fetch(fetch))))
    }

    /// Refuses with 404 if the upstream has no such document.
    pub fn get(&self, fetch: impl Into<Fetch>) -> Result<&Fetched> {
        self.find(fetch)?.ok_or_else(|| Error::new(404, "the upstream does not have it"))
    }

    /// Has up to 256 documents fetched at once, such as the pages of an index. Not in a relay.
    pub fn fetch_all(&self, fetches: impl IntoIterator<Item = impl Into<Fetch>>) -> Result<()> {
        let mut due: Vec<Fetch> = fetches.into_iter().map(Into::into).collect();
        due.retain(|fetch| !self.fetched.contains_key(&fetch.url));
        if due.is_empty() { Ok(()) } else { Err(Error::Needs(Box::new(Need::FetchAll(due)))) }
    }

    /// What the server says of a file that has a `url`. For [`upstream_time`](super::Format::upstream_time).
    pub fn last_modified(&self, file: &File) -> Result<Option<OffsetDateTime>> {
        let Some(url) = &file.url else { return Ok(None) };
        let answer = self.find(Fetch { head: true, optional: true, ..Fetch::from(url) })?;
        Ok(answer.and_then(|answer| answer.last_modified))
    }

    /// Those of the packages that are neither local nor reserved. Once in a call.
    pub fn public(&self, packages: impl IntoIterator<Item = String>) -> Result<&BTreeSet<String>> {
        self.public.as_ref().ok_or_else(|| Error::Needs(Box::new(Need::Public(Vec::from_iter(packages)))))
    }
}

impl<T: Into<String>> From<T> for Fetch {
    fn from(url: T) -> Self {
        Self { url: url.into(), ..Self::default() }
    }
}

impl Listing {
    pub fn new(key: impl Into<String>, files: Vec<File>) -> Self {
        Self { key: key.into(), files }
    }
}

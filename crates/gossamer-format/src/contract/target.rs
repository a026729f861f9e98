//! What a request can be about.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Document;

/// What the host does with a request.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Target {
    Index(Lookup),
    File(Download),
    Tree(Tree),
    Search(Search),
    /// The `md5`, `sha1`, `sha256` or `sha512` of what an index or a file is served as, in hex.
    Checksum {
        algorithm: String,
        of: Box<Target>,
    },
    /// The armoured OpenPGP key that verifies the repository's trees.
    PublicKey,
    /// The body goes to [`inspect`](super::Format::inspect). Not for GET.
    Write,
    /// The body goes to [`relay`](super::Format::relay).
    Relay,
    Reply(Document),
}

/// A document that is rendered from the files of a package, or of all. A package without files is 404, and one whose
/// versions are all withheld 403.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Lookup {
    /// Empty for the whole repository.
    pub package: String,
    /// All that `render` needs to know of the request.
    pub view: Value,
    /// The argument of [`upstream_index`](super::Format::upstream_index). Without it the upstream is not asked.
    pub upstream: Option<String>,
    /// The version that the client asks about. If that is withheld, the answer is 403.
    pub version: Option<String>,
    /// Adds the repository's own files whose names begin with this, of any package.
    pub also: Option<String>,
    /// If the upstream fails and this index was never read, the files that were fetched of the package stand for it.
    pub or_fetched: bool,
    /// A package whose versions are all withheld is rendered without files, for clients that take 403 for a wrong login.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub or_empty: bool,
    /// Whether the index describes one version that the client has named, as that of a Maven snapshot does.
    #[serde(skip)]
    pub is_of_one_version: bool,
    /// The names in a search that also goes to the upstream, unless one of them is local or reserved.
    #[doc(hidden)]
    #[serde(skip)]
    pub searched: Option<Vec<String>>,
    /// Whether the document names the advisories about the package.
    #[doc(hidden)]
    #[serde(skip)]
    pub is_audited: bool,
}

/// The repository's own file of this name, or else the upstream's.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Download {
    pub name: String,
    /// Nothing is asked of the upstream if this is local or reserved. It must be that of the own file of this name,
    /// or empty if the name does not tell it.
    pub package: String,
    /// For [`Source::Path`]. A file without a version is never withheld.
    pub version: String,
    pub source: Source,
    /// If the repository itself has the version, the answer is this view of the package in place of a file.
    pub view: Option<Value>,
    /// The file that clients ask for if this one is 404. If only that is stored, this one is 404 in an outage, too.
    pub fallback: Option<String>,
    /// By default `application/octet-stream`.
    pub content_type: String,
    /// The index of the whole package at an upstream, if the one in `source` describes only one version.
    #[serde(skip)]
    pub package_index: Option<String>,
}

/// How the host finds a file at the upstream.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Source {
    /// It does not look there.
    #[default]
    Local,
    /// By its name in this [`upstream_index`](super::Format::upstream_index).
    Index(String),
    /// By [`upstream_file`](super::Format::upstream_file). With a minimum age, its version has the time that it has in
    /// this index, if it is there.
    Path { index: Option<String> },
    /// By its name in what [`verify`](super::Format::verify) has found in files that were fetched before, or else as for a path.
    Listing,
}

/// One of several documents that must agree. They are rendered, signed and stored together.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Tree {
    /// What the names of the files that it describes begin with. It identifies the tree.
    pub prefix: String,
    /// For `render`. The same for each of its documents.
    pub view: Value,
    /// The document. If no file has or had the prefix, it is a download.
    pub document: Download,
}

/// The repository's own packages that have all words in their name or description.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Search {
    pub words: String,
    pub view: Value,
    pub offset: usize,
    /// By default 20, and at most 250.
    pub limit: Option<usize>,
}

impl Lookup {
    pub fn new(package: impl Into<String>, view: impl Into<Value>, upstream: Option<String>) -> Self {
        Self { package: package.into(), view: view.into(), upstream, ..Self::default() }
    }
}

impl Download {
    pub fn new(name: impl Into<String>, package: impl Into<String>, source: Source) -> Self {
        Self { name: name.into(), package: package.into(), source, ..Self::default() }
    }
}

impl Tree {
    pub fn new(prefix: impl Into<String>, view: impl Into<Value>, document: Download) -> Self {
        Self { prefix: prefix.into(), view: view.into(), document }
    }
}

impl Search {
    pub fn new(words: impl Into<String>, view: impl Into<Value>) -> Self {
        Self { words: words.into(), view: view.into(), ..Self::default() }
    }
}

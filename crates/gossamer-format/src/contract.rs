//! What a format supplies.

mod about;
mod description;
mod encoding;
mod error;
mod file;
mod messages;
mod target;
mod upstream;
mod versions;

use std::collections::BTreeMap;
use std::fs;

use axum::http::request::Parts;
use axum::response::Response;
use serde_json::Value;
use time::OffsetDateTime;

#[doc(hidden)]
pub use about::{About, Mark, Readme};
pub use description::{Command, Description, Route};
pub use error::{Error, Need, Result};
pub use file::{Content, Facts, File, Kind, Namespace};
pub use messages::{Changes, Document, Index, Request, Upload};
pub use target::{Download, Lookup, Search, Source, Target, Tree};
#[doc(hidden)]
pub use upstream::Audited;
pub use upstream::{Fetch, Fetched, Listing, Upstream};
pub use versions::sort_semver;
#[doc(hidden)]
pub use versions::{Order, compare_semver, order_of_sort};

/// Takes the new files of a package, and those that it has or had.
#[doc(hidden)]
pub type NameCheck = fn(&[File], &[File]) -> Result<()>;

/// A package format. It has no state: each result depends only on the arguments. The host calls it on threads that may
/// block, and may repeat a call or reuse its result.
///
/// The first four functions make a hosted repository. The last five are for a proxy.
pub trait Format: Send + Sync + 'static {
    fn describe(&self) -> Description;

    /// What a request is about. The core has checked the user's rights, and has served the files that a [`Route`] finds.
    fn route(&self, request: &Request) -> Result<Target>;

    /// Reads the body of a [`Target::Write`], which may be empty. Nothing is stored yet.
    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload>;

    /// Whether the memory of [`inspect`](Self::inspect) is independent of the body's size, as for a tar archive.
    #[doc(hidden)]
    fn streams_uploads(&self) -> bool {
        false
    }

    /// Whether [`check`](Self::check) needs the files of a package that an upload does not name.
    #[doc(hidden)]
    fn compares_uploads(&self) -> bool {
        true
    }

    /// Whether its clients need the index entries of versions that they never download.
    #[doc(hidden)]
    fn locks_unfetched_versions(&self) -> bool {
        false
    }

    /// Whether a file only describes its version, so that clients fetch it also for versions that they do not install.
    #[doc(hidden)]
    fn is_metadata(&self, _file: &File) -> bool {
        false
    }

    /// An upstream's entry as one that only a lock file or an exact version leads to. None if the protocol has no such
    /// state. `refusal` is the reason of a guard; without one, the upstream has withdrawn the file.
    #[doc(hidden)]
    fn yanked(&self, _file: &File, _refusal: Option<&str>) -> Result<Option<File>> {
        Ok(None)
    }

    /// Changes an entry that only names its package, so that clients do not rely on their copy of that package's index.
    #[doc(hidden)]
    fn outdate(&self, _entry: &mut File) -> Result<()> {
        Ok(())
    }

    /// Whether a snapshot lists the stored versions that the upstream has withdrawn.
    #[doc(hidden)]
    fn relists_in_snapshots(&self) -> bool {
        false
    }

    /// Whether an upstream's file that begins like this is plainly something else, whatever checksum comes with it.
    #[doc(hidden)]
    fn is_substitute(&self, _file: &File, _beginning: &[u8]) -> bool {
        false
    }

    /// The name of the file from which [`extract`](Self::extract) takes this one.
    #[doc(hidden)]
    fn container<'a>(&self, _name: &'a str) -> Option<&'a str> {
        None
    }

    #[doc(hidden)]
    fn extract(&self, _container: &File, _content: &mut fs::File) -> Result<Vec<u8>> {
        Err(Error::unsupported("extract"))
    }

    /// Whether its clients take every 409 for a version that exists already.
    #[doc(hidden)]
    fn skips_conflicts(&self) -> bool {
        false
    }

    /// One file for each package that the upstream finds for a lookup with [`Lookup::searched`], the best first.
    #[doc(hidden)]
    fn upstream_search(&self, _view: &Value, _upstream: &Upstream) -> Result<Vec<File>> {
        Ok(Vec::new())
    }

    /// The versions of a package that a failed upload has left, with what each lacks. The files come as in an [`Index`].
    #[doc(hidden)]
    fn incomplete(&self, _files: &[File]) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// The versions of a package that should not be used. The files come as in an [`Index`].
    #[doc(hidden)]
    fn marks(&self, files: &[File]) -> Result<BTreeMap<String, Mark>> {
        let incomplete = |(version, lacking)| {
            (version, Mark { word: "incomplete", reason: format!("It lacks {lacking}.") })
        };
        Ok(self.incomplete(files).into_iter().map(incomplete).chain(about::marks_by_facts(files)).collect())
    }

    /// The name by which users know a pointer, such as `latest`.
    #[doc(hidden)]
    fn tag<'a>(&self, _pointer: &'a File) -> Option<&'a str> {
        None
    }

    /// The endings of the files that [`about`](Self::about) reads, the best first.
    #[doc(hidden)]
    fn describing_files(&self) -> &'static [&'static str] {
        &[]
    }

    /// What a stored file says of its version.
    #[doc(hidden)]
    fn about(&self, _file: &File, _body: &mut fs::File) -> Result<About> {
        Err(Error::unsupported("about"))
    }

    /// Changes the host's answer to a request that has failed with 503. A sidecar knows when it is worth repeating.
    #[doc(hidden)]
    fn amend_unavailable(&self, _request: &Parts, _answer: &mut Response) {}

    /// The namespace of a package, if one publisher usually owns all of it. The first upload reserves it.
    fn namespace(&self, _package: &str) -> Option<Namespace> {
        None
    }

    /// The [`Tree`]s that would list an uploaded file, each with a document by which clients enter it. An upload is
    /// refused if clients have got that document from the upstream, whose tree it would replace.
    fn trees_of(&self, _file: &File) -> Vec<Tree> {
        Vec::new()
    }

    /// One document for a [`Lookup`] or a [`Search`], or all of a [`Tree`].
    fn render(&self, index: &Index) -> Result<Vec<Document>>;

    /// The same versions, the lowest first.
    fn sort(&self, versions: Vec<String>) -> Result<Vec<String>> {
        Ok(sort_semver(versions))
    }

    /// How these versions compare, for guards. Unlike [`sort`](Self::sort), it tells which are equal, and which are none.
    #[doc(hidden)]
    fn order(&self, versions: Vec<String>) -> Result<Box<Order>> {
        let sort = |versions| self.sort(versions);
        if versions::is_usual(&sort) { Ok(Box::new(compare_semver)) } else { order_of_sort(versions, &sort) }
    }

    /// The packages whose advisories can answer a [`Target::Relay`] in the upstream's place.
    #[doc(hidden)]
    fn audited(&self, _request: &Request, _body: &[u8]) -> Result<Audited> {
        Ok(Audited::Nothing)
    }

    /// Refuses files that must not join those of their package, in an upload or a promotion. The host itself refuses to
    /// change a file. `present` also has the deleted ones, without facts.
    fn check(&self, new: &[File], present: &[File]) -> Result<()> {
        self.check_names().map_or(Ok(()), |check| check(new, present))
    }

    /// Whether clients take two different texts for one version.
    #[doc(hidden)]
    fn is_same_version(&self, _one: &str, _other: &str) -> bool {
        false
    }

    /// The part of [`check`](Self::check) that needs no facts, so that it also holds for an undo and a push to `/v2`.
    #[doc(hidden)]
    fn check_names(&self) -> Option<NameCheck> {
        None
    }

    /// The versions of a package that clients cannot choose, such as incomplete ones. Retention does not count
    /// them. The files come as in an [`Index`].
    fn unusable(&self, _files: &[File]) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Refuses values of the repository's options that the format cannot use, before they are stored.
    fn check_options(&self, _options: &BTreeMap<String, String>) -> Result<()> {
        Ok(())
    }

    /// What an [`Upload::edit`] changes of a package's files, which come as in an [`Index`], and may be none.
    fn edit(&self, _edit: &Value, _files: &[File]) -> Result<Changes> {
        Err(Error::unsupported("edit"))
    }

    /// A published file with the `facts`, `group` and `description` that this version of the format finds in its
    /// content. It must keep what an edit has changed, such as a yank.
    fn reinspect(&self, _file: File, _content: &mut fs::File) -> Result<File> {
        Err(Error::unsupported("reinspect"))
    }

    /// The files in one of the upstream's indexes, for [`render`](Self::render) and for [`Source::Index`]. The host keeps
    /// the result. A refusal with 404 means that there is no such index; any other that the upstream has failed.
    fn upstream_index(&self, _index: &str, _upstream: &Upstream) -> Result<Vec<File>> {
        Err(Error::unsupported("upstream_index"))
    }

    /// The `url`, `checksums` and `kind` of a file with [`Source::Path`]. By default its name is its path at the upstream.
    fn upstream_file(&self, file: File, _upstream: &Upstream) -> Result<File> {
        Ok(file)
    }

    /// When the upstream has published a file that has a version and no `published`. Without an answer, the first time
    /// that the host has seen it counts.
    fn upstream_time(&self, _file: &File, _upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        Ok(None)
    }

    /// Reads a file from the upstream before it is kept. The host has compared its size and checksums. If it is an index
    /// that clients get unchanged, the result has the files that it names, for [`Source::Listing`].
    fn verify(&self, _file: &File, _content: &mut fs::File) -> Result<Option<Listing>> {
        Ok(None)
    }

    /// Answers a [`Target::Relay`]. The body is not compressed, and nothing is kept.
    fn relay(&self, _request: &Request, _body: &[u8], _upstream: &Upstream) -> Result<Document> {
        Err(Error::unsupported("relay"))
    }
}

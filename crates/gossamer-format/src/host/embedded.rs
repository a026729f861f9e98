//! The host's proxy inside a plugin that takes its uploads itself: pypi and static.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::request::Parts;
use axum::response::Response;
use futures::FutureExt as _;
use futures::future::BoxFuture;

use gossamer_sdk::lifecycle::{Grouping, Item};
use gossamer_sdk::{Attempt, Context, Finding, PluginError, RepositoryName, TaskScope};
pub use gossamer_settings::{HidingUploads, Selection, Settings};
use time::OffsetDateTime;
use tokio::time::timeout;

pub use super::group::GROUP;
pub use super::lifecycle::in_api;
pub use super::notes::noting;
use super::origin::{self, CallOrigin};
use super::proxy::FETCHED;
#[doc(hidden)]
pub use super::proxy::{FetchedImport, ImportState};
pub use super::publish::{PUBLISHED, stated_time};
use super::requests::{RENDERING_MAX, late};
pub use super::row::Row;
use super::settings::has_cache_to_freeze;
use super::store::{part, query};
use super::{Hosting, Shared, answer, api};
use crate::{Download, Error, File, Format, Lookup, Result};

/// How a plugin spells its settings, and where it has its packages and its fetched files.
pub trait Storage: Send + Sync + 'static {
    fn settings<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Settings>>;

    /// The versions of a package that were published here, and deleted.
    fn deleted_versions<'a>(
        &'a self,
        repository: &'a str,
        package: &'a str,
    ) -> BoxFuture<'a, Result<Vec<String>>>;

    fn own_files<'a>(&'a self, repository: &'a str, package: &'a str) -> BoxFuture<'a, Result<Vec<File>>>;

    fn own_names<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Vec<String>>>;

    /// Each package has a part of its own name.
    fn own_file<'a>(
        &'a self,
        part: &'a RepositoryName,
        download: &'a Download,
    ) -> BoxFuture<'a, Result<Option<Row>>>;

    /// Why these files of one package must not arrive without passing the plugin.
    fn refusal<'a>(&'a self, repository: &'a str, files: &'a [File])
    -> BoxFuture<'a, Result<Option<String>>>;

    fn fetched_part(&self, of: Cached<'_>) -> Result<RepositoryName>;

    fn fetched_file<'a>(&'a self, of: Cached<'a>, name: &'a str) -> BoxFuture<'a, Result<Option<Row>>>;

    fn fetched_files<'a>(&'a self, of: Cached<'a>) -> BoxFuture<'a, Result<Vec<File>>>;

    /// The packages of which something may be stored from an upstream.
    fn fetched_names<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Vec<String>>>;

    /// The part has the content already.
    fn put_fetched<'a>(&'a self, of: Cached<'a>, file: &'a File) -> BoxFuture<'a, Result<()>>;

    /// The index as a release with a proxy of its own has stored it.
    fn released_index<'a>(&'a self, of: Cached<'a>) -> BoxFuture<'a, Result<Option<ReleasedIndex>>>;
}

/// One package of one upstream in one repository.
#[derive(Clone, Copy, Debug)]
pub struct Cached<'a> {
    pub repository: &'a str,
    pub upstream: &'a str,
    pub package: &'a str,
}

#[derive(Debug)]
pub struct ReleasedIndex {
    pub files: Vec<File>,
    /// When the files without a time were first listed, also those that no longer are.
    pub sightings: Vec<(File, OffsetDateTime)>,
}

/// What a client asks for.
#[derive(Debug)]
pub enum Wanted {
    Index(Lookup),
    File(Download),
}

/// Repositories have their long names here. Cheap to clone.
#[derive(Clone)]
pub struct Proxy(Arc<Shared>);

impl Proxy {
    /// Without a storage, it is for plain files.
    pub fn start(
        context: &Context,
        format: Arc<dyn Format>,
        storage: Option<Arc<dyn Storage>>,
    ) -> Result<Self, PluginError> {
        let hosting = storage.map_or(Hosting::Files, Hosting::Plugin);
        Ok(Self(Shared::from_environment(context, format, hosting)?))
    }

    /// The calls `last-sync`, `try-upstream` and `import-fetched`. For plain files also `settings` and `fetched`, and
    /// otherwise `versions` and `about`.
    pub fn router(&self) -> Router {
        let further = if self.0.storage().is_none() { api::settings_router } else { api::package_router };
        api::upstream_router(self.0.name).merge(further(self.0.name)).with_state(Arc::clone(&self.0))
    }

    pub fn findings(&self) -> Vec<Finding> {
        [self.0.proxy.findings(), self.0.findings.all()].concat()
    }

    /// Answers with an index or a file. After `wait` the answer is 503, and the work goes on.
    pub async fn answer(
        &self,
        repository: &str,
        wanted: Wanted,
        head: Parts,
        wait: Duration,
    ) -> Result<Response> {
        let host = Arc::clone(&self.0);
        let repository = host.repository(repository)?;
        let head = origin::with_caller(head);
        let called_for = Some(CallOrigin::Request(Arc::clone(&head)));
        let work = async move {
            match wanted {
                Wanted::Index(lookup) => host.index(&repository, &lookup, "").await?.answer(&head.headers),
                Wanted::File(download) => {
                    Attempt::run(|| host.send_file(&repository, &download, &head)).await
                }
            }
        };
        let mut work = origin::scope(called_for, work).boxed();
        if let Ok(answer) = timeout(wait, &mut work).await {
            return answer;
        }
        self.0.context.spawn(TaskScope::current().run(timeout(RENDERING_MAX, work)).map(drop));
        Err(late())
    }

    /// For the source of a snapshot.
    pub async fn has_upstream(&self, repository: &str) -> Result<bool> {
        // A name may be too long for the proxy's parts.
        let Ok(repository) = self.0.repository(repository) else { return Ok(false) };
        has_cache_to_freeze(&self.0.settings(&repository).await?)
    }

    pub async fn grouping(&self, repository: &str) -> Result<Grouping> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(Grouping::NoGroup) };
        self.0.grouping(&repository).await
    }

    pub fn checked(&self, settings: Settings) -> Result<Settings, String> {
        self.0.checked(settings)
    }

    /// Completes and checks what new settings say about the members of a group.
    pub async fn with_members(&self, repository: &str, settings: Settings) -> Result<Settings> {
        self.0.with_members(&self.0.repository(repository)?, settings).await
    }

    /// Call this before `new` settings are stored, so that no name of a group goes to another source unasked.
    pub async fn record_before_change(&self, repository: &str, new: &Settings) -> Result<()> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(()) };
        self.0.record_before_change(&repository, new).await
    }

    /// What the author of a group's new settings should know.
    pub async fn warnings(&self, repository: &str) -> Vec<String> {
        let Ok(repository) = self.0.repository(repository) else { return Vec::new() };
        self.0.warnings_of_members(&repository).await
    }

    /// Without the names of members that the caller may not read.
    pub async fn shown(&self, settings: Settings) -> Result<Settings> {
        self.0.shown(settings).await
    }

    /// Refuses to add a name that would break the builds of others.
    pub async fn admit_name(
        &self,
        repository: &str,
        package: &str,
        files: &[File],
        through: &str,
    ) -> Result<()> {
        // A name that is too long for the proxy's parts has neither an upstream nor a group.
        let Ok(repository) = self.0.repository(repository) else { return Ok(()) };
        self.0.admit_name(&repository, package, files, through).await.map(drop)
    }

    /// Refuses a repository that a group includes.
    pub async fn require_no_member(&self, repository: &str) -> Result<()> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(()) };
        self.0.require_no_member(&repository).await
    }

    /// The published packages that the caller gets, each with the repository that has it. None unless it is a group.
    pub async fn packages_of_group(&self, repository: &str) -> Result<Option<Vec<(String, String)>>> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(None) };
        let Some(group) = self.0.group(&repository).await? else { return Ok(None) };
        let visible = group.visible().await?.into_iter();
        Ok(Some(visible.filter_map(|(name, members)| Some((name, members.first()?.to_string()))).collect()))
    }

    /// `allow` takes the place of the repository's stored leave to reach private networks.
    pub async fn check_address(&self, repository: &str, url: &str, allow: Option<&[String]>) -> Result<()> {
        self.0.proxy.check_address(repository, url, allow).await
    }

    /// For a repository that was deleted, or has another owner.
    pub fn forget(&self, repository: &str) {
        self.0.proxy.forget(repository);
    }

    /// Forgets what has depended on the settings that were just replaced.
    pub fn settings_changed(&self, repository: &str) {
        if let Ok(repository) = self.0.repository(repository) {
            self.0.settings_changed(&repository);
        }
    }

    /// Deletes the indexes of a package, or if that is empty of all.
    pub async fn purge_indexes(&self, repository: &str, package: &str) -> Result<()> {
        self.0.purge_indexes(&self.0.repository(repository)?, package).await
    }

    /// Has a snapshot of plain files serve what its source has fetched.
    pub async fn freeze(&self, source: &str, snapshot: &str) -> Result<()> {
        self.0.freeze(&self.0.repository(source)?, &self.0.repository(snapshot)?).await
    }

    /// Tells the fetched versions that the upstream has withdrawn, which no clean-up deletes.
    pub async fn irreplaceable(&self, repository: &str) -> Result<impl Fn(&File) -> bool + Send + use<>> {
        let patterns = match self.0.repository(repository) {
            Ok(repository) => self.0.irreplaceable(&repository).await?,
            Err(_) => Vec::new(),
        };
        let host = Arc::clone(&self.0);
        Ok(move |file: &File| patterns.iter().any(|pattern| host.is_named(pattern, file)))
    }

    /// Takes those files out of a clean-up's `surplus` that the upstream does not serve now.
    pub async fn without_last_copies(&self, repository: &str, surplus: Vec<Item>) -> Result<Vec<Item>> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(surplus) };
        self.0.without_last_copies(&repository, surplus).await
    }

    /// The fetched plain files that a clean-up may delete. Those that change are indexes, and stay for an outage.
    pub async fn fetched_items(&self, repository: &str) -> Result<Vec<Item>> {
        let Ok(repository) = self.0.repository(repository) else { return Ok(Vec::new()) };
        let part = part(&repository, FETCHED)?;
        let mut items = Vec::new();
        let settings = self.0.settings(&repository).await?;
        let mut visit = |Row { mut file, manifest, .. }| {
            file.name = file.name.split_once('/').unwrap_or_default().1.to_owned();
            if !file.may_change(&settings) {
                items.push(Item { name: file.name, part: part.clone(), manifest });
            }
        };
        self.0.each_row(&part, query("", "")?, &mut visit).await?;
        Ok(items)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Proxy").field(&self.0.name).finish()
    }
}

/// The answer for an error, as plain text.
pub fn refusal(error: &Error) -> Response {
    answer::refusal(error, None)
}

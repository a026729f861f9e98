//! What every hosted format can do: promotion from one repository to another, immutable snapshots, and keeping the last
//! versions.

mod copy;
mod newest;
mod retention;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use gossamer_events::owner_key;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Notify;

pub use self::copy::is_snapshot;
pub use self::newest::{Item, Newest};
use crate::beskar::{Answer, ApiError, Parameters, required};
use crate::layout::{Layout, Repository};
use crate::{Context, RepositoryName, TagEntry};

/// The part that makes a repository a snapshot. Cores know it.
const SNAPSHOT_PART: &str = "gossamer.snapshot";

type Of<H> = Repository<<H as Hosted>::Layout>;

/// What a tag is to a copy of its repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Promoted, and in snapshots.
    Content,
    /// Names content, as a branch does. Promoted after it, in place of the target's.
    Pointer,
    /// Describes the whole repository. Only in snapshots.
    Index,
    /// Never copied: settings, caches, and what the plugin makes anew.
    Private,
}

/// What is particular to one format.
pub trait Hosted: Send + Sync + 'static {
    type Layout: Layout;
    /// Greater for newer ones.
    type Version: Ord + Send;
    /// Whether `force` lets a promotion replace a file.
    const REPLACES: bool = true;

    fn role(part: &str, entry: &TagEntry) -> Role;

    /// Refuses a repository whose content users do not choose, such as a mirror.
    fn ensure_hosted(
        &self,
        _repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Ok(()) }
    }

    /// Refuses what an upload to `target` would be refused for, before anything is promoted from the part `from`.
    fn admit(
        &self,
        _target: &Repository<Self::Layout>,
        _from: &RepositoryName,
        _entries: Vec<TagEntry>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Ok(()) }
    }

    /// Returns once clients see what the registry has in these parts.
    fn settle(
        &self,
        repository: &Repository<Self::Layout>,
        parts: &[RepositoryName],
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Adds every file that is a version of something.
    fn versions(
        &self,
        repository: &Repository<Self::Layout>,
        newest: &mut Newest<Self::Version>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;
}

/// The calls `promote`, `snapshot` and `retention` of a plugin's API. The plugin reports each new file and each
/// repository that it comes to own to [`changed`](Self::changed).
#[derive(Debug)]
pub struct Lifecycle<H> {
    context: Context,
    format: H,
    changes: Mutex<BTreeSet<String>>,
    changed: Notify,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    repository: Option<String>,
    from: Option<String>,
    #[serde(default)]
    names: Vec<String>,
    #[serde(default)]
    force: bool,
    #[serde(default)]
    dry_run: bool,
    keep_versions: Option<u32>,
}

type Shared<H> = State<Arc<Lifecycle<H>>>;

impl<H: Hosted> Lifecycle<H> {
    pub fn start(context: &Context, format: H) -> Arc<Self> {
        let lifecycle = Arc::new(Self {
            context: context.clone(),
            format,
            changes: Mutex::default(),
            changed: Notify::new(),
        });
        context.spawn(Arc::clone(&lifecycle).keep_trimming());
        lifecycle
    }

    pub fn router(self: &Arc<Self>) -> Router {
        let path = |call| format!("/artifacts/{}/api/v1/repository/{call}", H::Layout::PLUGIN);
        Router::new()
            .route(&path("promote"), post(promote::<H>))
            .route(&path("snapshot"), post(snapshot::<H>).delete(delete_snapshot::<H>))
            .route(&path("retention"), get(retention::<H>).put(set_retention::<H>))
            .with_state(Arc::clone(self))
    }
}

/// The parts that a repository has now.
pub async fn parts<L: Layout>(
    context: &Context,
    repository: &Repository<L>,
) -> Result<Vec<RepositoryName>, ApiError> {
    // The catalog would leave out in silence what the user may not pull.
    let mut below = context.registry.as_plugin().repositories(&format!("{repository}/")).await?;
    below.retain(|name| owner_key(name) == repository.as_str());
    Ok(below)
}

/// Deletes all parts of a repository. A snapshot stays one until the rest is gone.
pub async fn delete_parts<L: Layout>(context: &Context, repository: &Repository<L>) -> Result<(), ApiError> {
    let mut parts = parts(context, repository).await?;
    parts.sort_by_key(|part| last(part) == SNAPSHOT_PART);
    for part in parts {
        context.registry.delete_repository(&part).await?;
    }
    Ok(())
}

fn last(part: &RepositoryName) -> &str {
    part.as_str().rsplit('/').next().unwrap_or_default()
}

impl Fields {
    fn repository<L: Layout>(&self) -> Result<Repository<L>, ApiError> {
        Repository::from_parameter(self.repository.as_deref())
    }

    fn source_and_target<L: Layout>(&self) -> Result<(Repository<L>, Repository<L>), ApiError> {
        let (source, target) = (required("from", self.from.as_deref())?.parse()?, self.repository()?);
        if source == target {
            return Err(ApiError::InvalidArgument("from and repository are the same".to_owned()));
        }
        Ok((source, target))
    }

    fn without_options(&self) -> Result<&Self, ApiError> {
        let invalid =
            || ApiError::InvalidArgument("names, force and dry_run do not apply to a snapshot".to_owned());
        (self.names.is_empty() && !self.force && !self.dry_run).then_some(self).ok_or_else(invalid)
    }
}

async fn promote<H: Hosted>(
    State(this): Shared<H>,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let (source, target) = fields.source_and_target()?;
    let (copied, present) = this.promote(&source, &target, &fields).await?;
    Ok(Answer(json!({ "copied": copied, "present": present })))
}

async fn snapshot<H: Hosted>(
    State(this): Shared<H>,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let (source, target) = fields.without_options()?.source_and_target()?;
    Ok(Answer(json!({ "copied": this.snapshot(&source, &target).await? })))
}

async fn delete_snapshot<H: Hosted>(
    State(this): Shared<H>,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = fields.without_options()?.repository::<H::Layout>()?;
    if !is_snapshot(&this.context, &repository).await? {
        return Err(ApiError::NotFound(format!("the snapshot {repository}")));
    }
    let parts = parts(&this.context, &repository).await?;
    delete_parts(&this.context, &repository).await?;
    this.format.settle(&repository, &parts).await?;
    Ok(Answer(json!({})))
}

async fn retention<H: Hosted>(
    State(this): Shared<H>,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    Ok(Answer(json!({ "keep_versions": this.kept(&fields.repository()?).await? })))
}

async fn set_retention<H: Hosted>(
    State(this): Shared<H>,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let keep = fields
        .keep_versions
        .ok_or_else(|| ApiError::InvalidArgument("keep_versions is missing".to_owned()))?;
    let deleted = this.keep(&fields.repository()?, keep, fields.dry_run).await?;
    let names: Vec<_> = deleted.into_iter().map(|item| item.name).collect();
    Ok(Answer(json!({ "keep_versions": keep, "deleted": names })))
}

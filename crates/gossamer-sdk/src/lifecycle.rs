//! What every hosted format can do: promotion from one repository to another, immutable snapshots, and keeping the last
//! versions.

mod attachments;
mod copy;
mod hosted;
mod newest;
mod omissions;
mod retention;
mod schedule;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use futures::future::BoxFuture;
use gossamer_events::owner_key;
#[doc(hidden)]
pub use gossamer_keep::{Ages, Entry, KeepRule, Origin, names_pre_release, numeric_order};
use gossamer_settings::calls::Committed;
use serde::Deserialize;
use serde_json::json;

use self::attachments::Brought;
use self::copy::is_marked_as_snapshot;
pub use self::copy::is_snapshot;
use self::hosted::AnyHosted;
pub use self::newest::{Item, Newest};
#[doc(hidden)]
pub use self::retention::keep_rule;
use self::schedule::Schedule;
use crate::Attempt;
use crate::beskar::{Answer, ApiError, Parameters, required};
use crate::layout::{AnyRepository, Layout, Repository};
use crate::{Context, CoreStep, Effect, Event, Manifest, RepositoryName, Tag, TagEntry};

/// The part that makes a repository a snapshot. Cores know it.
const SNAPSHOT_PART: &str = "gossamer.snapshot";

/// What a tag is to a copy of its repository. Signatures and other attachments need no role: they go with their file.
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

/// What a promotion does with a tag of its source.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    Skip,
    /// Copied as its [`Role`] says.
    Copy,
    /// Whatever the target has there is as good, and is replaced only by force.
    CopyIfAbsent,
    /// Checked and counted, but written by [`Selection::publish`].
    Publish,
}

/// One promotion of a format whose names stand for many files.
#[doc(hidden)]
pub trait Selection: Send + Sync {
    /// Whether a pattern has selected anything, even if it matches no file's name.
    fn matches(&self, pattern: &str) -> bool;

    fn treatment(&self, entry: &TagEntry) -> Result<Treatment, ApiError>;

    /// What the user should know about the result.
    fn warning(&self) -> Option<&str>;

    /// What the user has asked for and the target would not get, each with its cause.
    fn omissions(&self) -> &[String];

    /// The files that the target loses.
    fn deleted(&self) -> &[String];

    /// Called when all is copied.
    fn publish(&self) -> BoxFuture<'_, Result<(), ApiError>>;
}

/// What a format must know of a promotion to bring the metadata of its files.
pub struct Promoted<'a> {
    /// Whether the user has named nothing, and so means everything.
    pub is_whole: bool,
    pub has: &'a (dyn Fn(&TagEntry) -> bool + Sync),
    pub force: bool,
    pub dry_run: bool,
}

/// What a repository serves besides its own packages.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grouping {
    NoGroup,
    /// It has neither packages nor an upstream of its own.
    OnlyMembers,
    AlsoMembers,
}

/// What is particular to one format.
pub trait Hosted: Send + Sync + 'static {
    type Layout: Layout;
    /// Greater for newer ones.
    type Version: Ord + Send;
    /// Whether `force` lets a promotion replace a file.
    const REPLACES: bool = true;

    fn role(part: &str, entry: &TagEntry) -> Role;

    #[doc(hidden)]
    fn plugin_name(&self) -> &'static str {
        Self::Layout::PLUGIN
    }

    /// Whether the file with this name is of a package and a version that match these patterns.
    #[doc(hidden)]
    fn is_of(_file: &str, _manifest: &Manifest, _package: &str, _version: &str) -> bool {
        false
    }

    /// Refuses a repository whose content users do not choose, such as a mirror.
    fn ensure_hosted(
        &self,
        _repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Ok(()) }
    }

    /// What a promotion of these patterns consists of, if not of the files that they match. It changes nothing.
    #[doc(hidden)]
    fn select(
        &self,
        _source: &Repository<Self::Layout>,
        _target: &Repository<Self::Layout>,
        _patterns: &[String],
        _allows_deletions: bool,
    ) -> impl Future<Output = Result<Option<Box<dyn Selection>>, ApiError>> + Send {
        async { Ok(None) }
    }

    /// The tags of the part `from` whose files the clean-up of `target` would delete at once if all that `is_promoted`
    /// arrived there, each with the reason.
    #[doc(hidden)]
    fn too_old(
        &self,
        _target: &Repository<Self::Layout>,
        _from: &RepositoryName,
        _is_promoted: &(dyn Fn(&TagEntry) -> bool + Sync),
    ) -> impl Future<Output = Result<Vec<(Tag, String)>, ApiError>> + Send {
        async { Ok(Vec::new()) }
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

    /// How clients would notice that the target keeps a file under the manifest `present`, such as by a yank.
    fn difference(_promoted: &Manifest, _present: &Manifest) -> Option<String> {
        None
    }

    /// Adds what the source says about the promoted files apart from them, such as errata, to the target. Returns what
    /// the target does not get, each with its cause. It is called for a dry run first, and again after the files.
    fn promote_metadata(
        &self,
        _source: &Repository<Self::Layout>,
        _target: &Repository<Self::Layout>,
        _promoted: &Promoted<'_>,
    ) -> impl Future<Output = Result<Vec<String>, ApiError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Whether the indexes that were copied from `source` describe the content of `copy`. Only then does that become a
    /// snapshot, so a format that writes its indexes in the background must check it.
    fn is_indexed(
        &self,
        _source: &Repository<Self::Layout>,
        _copy: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<bool, ApiError>> + Send {
        async { Ok(true) }
    }

    /// Whether the repository fetches files on demand. They are in the parts `upstream` or `*.upstream`, and their
    /// indexes in `upstream.index`.
    #[doc(hidden)]
    fn has_upstream(
        &self,
        _repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<bool, ApiError>> + Send {
        async { Ok(false) }
    }

    /// Has `copy` serve what was copied of those parts, and never ask the upstream.
    #[doc(hidden)]
    fn freeze_upstream(
        &self,
        _source: &Repository<Self::Layout>,
        _copy: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Ok(()) }
    }

    /// What the author of a snapshot with fetched files should know.
    #[doc(hidden)]
    fn warning_of_frozen(
        &self,
        _copy: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<Option<String>, ApiError>> + Send {
        async { Ok(None) }
    }

    /// Returns once clients see what the registry has in these parts.
    fn settle(
        &self,
        repository: &Repository<Self::Layout>,
        parts: &[RepositoryName],
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// The keys of a [`KeepRule`] that it cannot honour. [`Newest::add`] tells too little for these.
    #[doc(hidden)]
    fn refused_keys(&self) -> &'static [&'static str] {
        &["pre_releases", "unused_for", "protect", "only"]
    }

    /// Whether the repository serves the packages of others, which its clean-up does not reach.
    #[doc(hidden)]
    fn grouping(
        &self,
        _repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<Grouping, ApiError>> + Send {
        async { Ok(Grouping::NoGroup) }
    }

    /// Deletes old versions, if it takes more than to delete their manifests.
    #[doc(hidden)]
    fn delete_surplus<'a>(
        &'a self,
        _repository: Repository<Self::Layout>,
        _items: &'a [Item],
    ) -> Option<BoxFuture<'a, Result<(), ApiError>>> {
        None
    }

    /// Takes those files out of a clean-up's `surplus` that were fetched, and could not be fetched again now.
    #[doc(hidden)]
    fn without_last_copies(
        &self,
        _repository: &Repository<Self::Layout>,
        surplus: Vec<Item>,
    ) -> impl Future<Output = Result<Vec<Item>, ApiError>> + Send {
        async { Ok(surplus) }
    }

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
    inner: Arc<AnyLifecycle>,
    format: PhantomData<H>,
}

/// The [`Lifecycle`] of a format of any type.
struct AnyLifecycle {
    context: Context,
    format: Arc<dyn AnyHosted>,
    schedule: Schedule,
    /// Whether copies also get what was fetched from an upstream.
    copies_fetched: bool,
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
    #[serde(default)]
    allow_deletions: bool,
    #[serde(default)]
    allow_incomplete: bool,
    /// Whether a snapshot gets what was fetched from an upstream. By default it does.
    fetched: Option<bool>,
    keep_versions: Option<u32>,
    keep: Option<KeepRule>,
}

type Shared = State<Arc<AnyLifecycle>>;

// === impl Lifecycle ===

impl<H: Hosted> Lifecycle<H> {
    pub fn start(context: &Context, format: H) -> Arc<Self> {
        Arc::new(Self { inner: AnyLifecycle::start(context, Arc::new(format)), format: PhantomData })
    }

    pub fn router(self: &Arc<Self>) -> Router {
        self.inner.router()
    }

    /// Reports that the repository with this name may have more versions than it keeps.
    pub fn changed(&self, repository: &str) {
        self.inner.changed(repository);
    }

    /// Reports the repository of an event once this effect is committed. It replaces the effect's own callback.
    pub fn after(self: &Arc<Self>, event: &Event, effect: Effect) -> Effect {
        let inner = Arc::clone(&self.inner);
        let repository = event.repository.clone();
        effect.then(move || inner.changed(owner_key(&repository)))
    }
}

// === impl AnyLifecycle ===

impl AnyLifecycle {
    fn new(context: &Context, format: Arc<dyn AnyHosted>, copies_fetched: bool) -> Self {
        Self { context: context.clone(), format, schedule: Schedule::default(), copies_fetched }
    }

    fn start(context: &Context, format: Arc<dyn AnyHosted>) -> Arc<Self> {
        let lifecycle = Arc::new(Self::new(context, format, false));
        context.spawn(Arc::clone(&lifecycle).keep_trimming());
        context.spawn(Arc::clone(&lifecycle).keep_finding_rules());
        lifecycle
    }

    fn router(self: &Arc<Self>) -> Router {
        let path = |call| format!("/artifacts/{}/api/v1/repository/{call}", self.format.plugin());
        Router::new()
            .route(&path("promote"), post(promote))
            .route(&path("snapshot"), post(snapshot).delete(delete_snapshot))
            .route(&path("retention"), get(retention).put(set_retention).post(apply_retention))
            .with_state(Arc::clone(self))
    }

    fn repository(&self, fields: &Fields) -> Result<AnyRepository, ApiError> {
        Ok(self.format.parse(required("repository", fields.repository.as_deref())?)?)
    }

    fn source_and_target(&self, fields: &Fields) -> Result<(AnyRepository, AnyRepository), ApiError> {
        let source = self.format.parse(required("from", fields.from.as_deref())?)?;
        let target = self.repository(fields)?;
        if source == target {
            return Err(ApiError::InvalidArgument("from and repository are the same".to_owned()));
        }
        Ok((source, target))
    }
}

impl fmt::Debug for AnyLifecycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnyLifecycle").field("plugin", &self.format.plugin()).finish_non_exhaustive()
    }
}

/// What is still there after so many rounds was uploaded since, and is a new repository.
const DELETION_ROUNDS_MAX: usize = 8;

/// The parts that a repository has now.
pub async fn parts<L: Layout>(
    context: &Context,
    repository: &Repository<L>,
) -> Result<Vec<RepositoryName>, ApiError> {
    parts_of(context, repository.as_str()).await
}

fn parts_of<'a>(
    context: &'a Context,
    repository: &'a str,
) -> BoxFuture<'a, Result<Vec<RepositoryName>, ApiError>> {
    Box::pin(async move {
        // The catalog would leave out in silence what the user may not pull.
        let mut below = context.registry.as_plugin().repositories(&format!("{repository}/")).await?;
        below.retain(|name| owner_key(name) == repository);
        Ok(below)
    })
}

/// Deletes all parts of a repository. A snapshot stays one until the rest is gone.
pub async fn delete_parts<L: Layout>(context: &Context, repository: &Repository<L>) -> Result<(), ApiError> {
    delete_parts_of(context, repository.as_str()).await
}

fn delete_parts_of<'a>(context: &'a Context, repository: &'a str) -> BoxFuture<'a, Result<(), ApiError>> {
    Box::pin(async move {
        // An index that is being written can bring back its part while others remain, and not once none does.
        for _ in 0..DELETION_ROUNDS_MAX {
            let mut parts = parts_of(context, repository).await?;
            if parts.is_empty() {
                break;
            }
            parts.sort_by_key(|part| last(part) == SNAPSHOT_PART);
            for part in parts {
                context.registry.delete_repository(&part).await?;
            }
        }
        Ok(())
    })
}

fn last(part: &RepositoryName) -> &str {
    part.as_str().rsplit('/').next().unwrap_or_default()
}

impl Fields {
    fn without_options(&self) -> Result<&Self, ApiError> {
        let has_flag = self.force || self.dry_run || self.allow_deletions || self.allow_incomplete;
        if has_flag || !self.names.is_empty() {
            return Err(ApiError::InvalidArgument(
                "allow_deletions, allow_incomplete, names, force and dry_run do not apply to a snapshot"
                    .to_owned(),
            ));
        }
        Ok(self)
    }
}

async fn promote(State(this): Shared, Parameters(fields, _): Parameters<Fields>) -> Result<Answer, ApiError> {
    if fields.fetched == Some(true) {
        return Err(ApiError::InvalidArgument("fetched applies only to a snapshot".to_owned()));
    }
    let (source, target) = this.source_and_target(&fields)?;
    let promoting = Attempt::run(|| async {
        let selection = this.select(&source, &target, &fields).await?;
        let promoted = this.promote(&source, &target, &fields, selection.as_deref()).await?;
        Ok::<_, ApiError>((selection, promoted))
    });
    let (selection, ((copied, present), brought)) = promoting.await?;
    let mut answer = vec![("copied", json!(copied)), ("present", json!(present))];
    answer.extend(brought.fields(selection.as_ref().and_then(|selection| selection.warning())));
    if let Some(selection) = selection {
        answer.extend(fields.allow_deletions.then(|| ("deleted", json!(selection.deleted()))));
    }
    Ok(Answer(answer.into_iter().collect()))
}

async fn snapshot(
    State(this): Shared,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let (source, target) = this.source_and_target(fields.without_options()?)?;
    let mut brought = Brought::default();
    let copies_fetched = this.format.has_upstream(&source).await? && fields.fetched.unwrap_or(true);
    // Only its first mark creates the snapshot, so that one which is deleted meanwhile stays deleted.
    let context = Context { registry: this.context.registry.if_exists(), ..this.context.clone() };
    let copier = AnyLifecycle::new(&context, Arc::clone(&this.format), copies_fetched);
    let copied = copier.snapshot(&source, &target, &mut brought).await?;
    let mut answer = vec![("copied", json!(copied))];
    let warning = if copies_fetched { this.format.warning_of_frozen(&target).await? } else { None };
    answer.extend(brought.fields(warning.as_deref()));
    Ok(Answer(answer.into_iter().collect()))
}

async fn delete_snapshot(
    State(this): Shared,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = this.repository(fields.without_options()?)?;
    if !is_marked_as_snapshot(&this.context, &repository).await? {
        return Err(ApiError::NotFound(format!("the snapshot {repository}")));
    }
    let parts = parts_of(&this.context, repository.as_str()).await?;
    delete_parts_of(&this.context, repository.as_str()).await?;
    this.format.settle(&repository, &parts).await?;
    Ok(Answer(json!({})))
}

async fn retention(
    State(this): Shared,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = this.repository(&fields)?;
    let rule = this.own_rule(&repository).await?;
    let mut answer = rule_fields(&rule);
    answer.extend(this.coverage(&repository, &rule).await?);
    Ok(Answer(answer.into_iter().collect()))
}

/// An older client must not take the count of a rule for all of it, so it is told that everything stays.
fn rule_fields(rule: &KeepRule) -> Vec<(&'static str, serde_json::Value)> {
    let mut fields = vec![("keep_versions", json!(rule.as_count().unwrap_or(0)))];
    fields.extend((!rule.keeps_all()).then(|| ("keep", json!(rule))));
    fields
}

async fn set_retention(
    State(this): Shared,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let rule = match (fields.keep_versions, &fields.keep) {
        (Some(count), None) => KeepRule::of_count(count),
        (None, Some(rule)) => rule.clone(),
        (None, None) => return Err(ApiError::InvalidArgument("keep or keep_versions is missing".to_owned())),
        (Some(_), Some(_)) => {
            return Err(ApiError::InvalidArgument("give keep or keep_versions, not both".to_owned()));
        }
    };
    let repository = this.repository(&fields)?;
    let warnings = this.warnings(&repository, &rule).await?;
    let deleted = this.keep(&repository, &rule, fields.dry_run).await?;
    let names: Vec<_> = deleted.iter().map(|item| item.name.clone()).collect();
    let mut answer = rule_fields(&rule);
    if fields.dry_run && this.without_restored(deleted).await?.len() < names.len() {
        answer.extend([("deletes_restored", json!(true))]);
    }
    answer.extend([("keep", json!(rule)), ("deleted", json!(names))]);
    answer.extend((!warnings.is_empty()).then(|| ("warning", json!(warnings.join(" ")))));
    answer.extend(this.coverage(&repository, &rule).await?);
    Ok(Answer(answer.into_iter().collect()))
}

async fn apply_retention(
    State(this): Shared,
    step: CoreStep,
    Parameters(committed, _): Parameters<Committed>,
) -> Result<Answer, ApiError> {
    step.require_settle()?;
    this.apply_stored(&this.format.parse(&committed.repository)?).await?;
    Ok(Answer(json!({})))
}

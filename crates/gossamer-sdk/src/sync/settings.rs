//! The calls `/settings` and `/try-upstream` of yum, ostree and mirror, whose records have Beskar's properties.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
pub use gossamer_settings::MirrorKind;
use gossamer_settings::calls::{self, Change, Checked, Committed, Query, Shown, Step};
use gossamer_settings::{Invalid, Place, Setting, Settings};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::beskar::{Answer, ApiError, Parameters};
use crate::document::FORMAT;
use crate::layout::{Layout, Repository};
use crate::{
    CoreStep, Digest, DocumentError, PluginError, Position, Precondition, RegistryClient, Sequence, Tagged,
};

/// What is particular to the settings of one of these plugins.
pub trait MirrorSettings<L: Layout>: Send + Sync + 'static {
    type Properties: Default + Serialize + DeserializeOwned + Send + Sync;
    const KIND: MirrorKind;

    /// The stored properties, with their revision. What Beskar has stored may have none.
    fn read(
        &self,
        repository: &Repository<L>,
    ) -> impl Future<Output = Result<(Option<Digest>, Self::Properties), ApiError>> + Send;

    /// Refuses what the plugin's own calls would refuse.
    fn check(
        &self,
        repository: &Repository<L>,
        old: &Self::Properties,
        new: &Self::Properties,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    fn registry(&self) -> &RegistryClient;

    /// Returns once the properties are in effect whose change has caused this event.
    fn settle(
        &self,
        repository: &Repository<L>,
        event: Option<Position>,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Returns their revision once the properties are in effect.
    fn save(
        &self,
        repository: &Repository<L>,
        properties: &Self::Properties,
        expected: Precondition,
    ) -> impl Future<Output = Result<Digest, ApiError>> + Send {
        async move {
            let stored = write(self.registry(), repository.as_str(), properties, expected).await?;
            self.settle(repository, stored.event).await?;
            Ok(stored.manifest)
        }
    }

    /// Says why the upstream at this HTTP URL fails the probe, if it does.
    fn probe(
        &self,
        repository: &str,
        url: &str,
        probe: Probe<'_>,
    ) -> impl Future<Output = Result<Option<String>, PluginError>> + Send;

    /// The URL that a sync asks for in place of the stored one.
    fn expanded(_properties: &Self::Properties, url: String) -> String {
        url
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Probe<'a> {
    /// Only the address is checked. These private networks are allowed in place of the stored ones.
    Address(Option<&'a [String]>),
    /// The upstream gets one request.
    Request,
}

/// The properties in a repository's record, with their revision. None if they were never set.
pub async fn read<T: DeserializeOwned>(
    registry: &RegistryClient,
    repository: &str,
) -> Result<Option<(Digest, T)>, DocumentError> {
    let Some(section) = registry.record(repository).await?.sections.content else { return Ok(None) };
    let unreadable = |reason: String| DocumentError::Unreadable { manifest: section.revision, reason };
    let properties = section.setting.properties().map_err(|reason| unreadable(reason.to_owned()))?;
    let parsed =
        FORMAT.from_json(properties.to_string().as_bytes()).map_err(|error| unreadable(error.to_string()))?;
    Ok(Some((section.revision, parsed)))
}

/// Replaces them, unless another writer has since they were read.
pub async fn write(
    registry: &RegistryClient,
    repository: &str,
    properties: &(impl Serialize + Sync),
    expected: Precondition,
) -> Result<Tagged, ApiError> {
    let place = Place::of_content(repository).ok_or_else(|| ApiError::NotFound(repository.to_owned()))?;
    let stored = registry.put_setting(&place, &Setting::Mirror(json!(properties)), expected).await?;
    stored.ok_or_else(|| ApiError::Aborted("the repository was changed at the same time".to_owned()))
}

/// The routes, below `/artifacts/PLUGIN/api/v1`.
pub fn router<L: Layout, P: MirrorSettings<L>>() -> Router<Arc<P>> {
    Router::new()
        .route("/repository/settings", get(show::<L, P>).put(change::<L, P>).post(settle::<L, P>))
        .route("/repository/try-upstream", post(try_upstream::<L, P>))
}

async fn show<L: Layout, P: MirrorSettings<L>>(
    State(plugin): State<Arc<P>>,
    Parameters(query, _): Parameters<Query>,
) -> Result<Answer, ApiError> {
    let (manifest, properties) = plugin.read(&Repository::from_parameter(Some(&query.repository))?).await?;
    let defaults = query.defaults.then(|| P::KIND.defaults());
    Ok(Answer(json!(Shown::new(P::KIND.shown(&json!(properties)), manifest, defaults))))
}

async fn change<L: Layout, P: MirrorSettings<L>>(
    State(plugin): State<Arc<P>>,
    CoreStep(step): CoreStep,
    Parameters(change, _): Parameters<Change>,
) -> Result<Answer, ApiError> {
    let repository = Repository::from_parameter(Some(&change.repository))?;
    let settings = P::KIND.parse(change.settings)?;
    let (mut manifest, old, is_unreadable) = match plugin.read(&repository).await {
        // Force alone must not turn yum's checks of signatures off.
        Err(ApiError::FailedPrecondition(_))
            if change.force && (P::KIND != MirrorKind::Yum || settings.options.contains_key("gpg_key")) =>
        {
            (None, P::Properties::default(), true)
        }
        read => read.map(|(manifest, old)| (manifest, old, false))?,
    };
    if change.allow.is_some() && !change.dry_run {
        return Err(ApiError::InvalidArgument(calls::ALLOW_NEEDS_DRY_RUN.to_owned()));
    } else if change.revision.is_some_and(|expected| expected != calls::revision(manifest)) {
        return Err(ApiError::Aborted(calls::OUTDATED.to_owned()));
    }
    let new = serde_json::from_value(P::KIND.write(&settings, &json!(old))?).map_err(Invalid::Json)?;
    // What is a mirror already passes the check for content.
    plugin.check(&repository, if change.force { &new } else { &old }, &new).await?;
    let url = http_url::<L, P>(&new);
    if url != http_url::<L, P>(&old)
        && let Some(url) = url
    {
        let probed = plugin.probe(repository.as_str(), &url, Probe::Address(change.allow.as_deref())).await;
        if let Some(refusal) = probed.map_err(unprobed)? {
            return Err(ApiError::InvalidArgument(refusal));
        }
    }
    let warnings = warnings(P::KIND, repository.as_str(), &P::KIND.read(&json!(old)), &settings);
    if let Some(Step::Check | Step::Prepare) = step {
        return Ok(Answer(json!(Checked { setting: Setting::Mirror(json!(new)), warnings })));
    }
    if !change.dry_run {
        let expected = if is_unreadable {
            Precondition::Anything
        } else {
            manifest.map_or(Precondition::Nothing, Precondition::Only)
        };
        manifest = Some(plugin.save(&repository, &new, expected).await?);
    }
    let shown = Shown::new(P::KIND.shown(&json!(new)), manifest, change.defaults.then(|| P::KIND.defaults()));
    Ok(Answer(json!(Shown { warnings, ..shown })))
}

async fn settle<L: Layout, P: MirrorSettings<L>>(
    State(plugin): State<Arc<P>>,
    step: CoreStep,
    Parameters(Committed { repository, event }, _): Parameters<Committed>,
) -> Result<Answer, ApiError> {
    step.require_settle()?;
    let event = event.and_then(|(log, sequence)| {
        Some(Position { log: log.parse().ok()?, sequence: Sequence::new(sequence) })
    });
    plugin.settle(&Repository::from_parameter(Some(&repository))?, event).await?;
    Ok(Answer(json!({})))
}

async fn try_upstream<L: Layout, P: MirrorSettings<L>>(
    State(plugin): State<Arc<P>>,
    Parameters(query, _): Parameters<Query>,
) -> Result<Answer, ApiError> {
    let repository = Repository::from_parameter(Some(&query.repository))?;
    let (_, properties) = plugin.read(&repository).await?;
    let url = http_url::<L, P>(&properties)
        .ok_or_else(|| ApiError::NotFound(format!("an HTTP upstream of {repository}")))?;
    let failure = plugin.probe(repository.as_str(), &url, Probe::Request).await.map_err(unprobed)?;
    Ok(Answer(json!({ "url": url, "failure": failure })))
}

fn http_url<L: Layout, P: MirrorSettings<L>>(properties: &P::Properties) -> Option<String> {
    let url = P::expanded(properties, P::KIND.read(&json!(properties)).upstream?);
    url.starts_with("http").then_some(url)
}

fn unprobed(error: PluginError) -> ApiError {
    ApiError::Busy(format!("cannot check the upstream: {error}"))
}

/// What the author of a new upstream still has to do or know.
fn warnings(kind: MirrorKind, repository: &str, old: &Settings, new: &Settings) -> Vec<String> {
    let mut warnings = Vec::new();
    let name = repository.trim_start_matches("artifacts/");
    if old.upstream.is_some() && new.upstream.is_none() {
        warnings.push(format!(
            "{name} keeps its files, and is no mirror now; `gossamer activity` shows its earlier settings. To mirror \
             again over these files, add --force to `gossamer repo set`"
        ));
    }
    if new.upstream.is_none() || new.upstream == old.upstream {
        return warnings;
    }
    for key in ["more_upstreams", "http_url"] {
        if new.options.contains_key(key) && new.options.get(key) == old.options.get(key) {
            warnings.push(format!(
                "{name} still has the URLs in its option {key}; `--option {key} --remove` drops them"
            ));
        }
    }
    if kind == MirrorKind::Ostree
        && !["gpg_key", "no_gpg_verify"].iter().any(|key| new.options.contains_key(*key))
    {
        warnings.push(format!("{name} accepts only commits that the plugin's machine trusts: add --option gpg_key=BASE64, or --option no_gpg_verify=true"));
    }
    // A new schedule begins with a sync.
    if [0, old.refresh_seconds].contains(&new.refresh_seconds) {
        warnings.push(format!("{name} gets this upstream's content with its next sync: start that with `gossamer {} sync {name}`", kind.plugin()));
    }
    warnings
}

impl From<Invalid> for ApiError {
    fn from(error: Invalid) -> Self {
        let refusal = Self::InvalidArgument(error.to_string());
        if matches!(error, Invalid::Unsupported { .. }) {
            refusal.with_code(crate::Code::Unsupported)
        } else {
            refusal
        }
    }
}

//! The properties of repositories, and the syncs of mirrors.

use axum::extract::State;
use gossamer_sdk::beskar::{Answer, ApiError, Parameters};
use gossamer_sdk::sync::settings::{MirrorKind, MirrorSettings, Probe};
use gossamer_sdk::{Digest, PluginError, Position, Precondition, RegistryClient};
use serde_json::json;

use super::{Plugin, Request};
use crate::parameters::Fields;
use crate::properties::{Properties, PropertiesChange, PropertiesError};
use crate::repository::{Format, Repository};
use crate::state::Yum;
use crate::variables::expand;

pub(super) async fn create(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, change) = (parameters.repository()?, parameters.properties()?);
    let properties = Properties::default().changed(change)?;
    if plugin.properties(&repository).await?.is_some() {
        return Err(ApiError::AlreadyExists(repository.to_string()));
    }
    plugin.save(&repository, &properties, Precondition::Nothing).await?;
    Ok(Answer(json!({})))
}

pub(super) async fn read(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    let found = plugin.properties(&repository).await?;
    let properties = found.ok_or_else(|| ApiError::NotFound(repository.to_string()))?;
    Ok(Answer(json!({ "properties": properties })))
}

pub(super) async fn change(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, change) = (parameters.repository()?, parameters.properties()?);
    let (present, old) = match Properties::read(&plugin.context, &repository).await {
        Ok(Some((manifest, properties))) => (Precondition::Only(manifest), properties),
        Ok(None) if plugin.has_packages(&repository).await? => (Precondition::Nothing, Properties::default()),
        Ok(None) => return Err(ApiError::NotFound(repository.to_string())),
        // Force alone must not turn signature checks off.
        Err(PropertiesError::Unreadable { manifest, .. }) if parameters.force() && change.sets_keys() => {
            (Precondition::Only(manifest), Properties::default())
        }
        Err(error) => return Err(error.into()),
    };
    let new = old.clone().changed(change)?;
    if !parameters.force() {
        plugin.check(&repository, &old, &new).await?;
    }
    plugin.save(&repository, &new, present).await?;
    Ok(Answer(json!({})))
}

pub(super) async fn sync(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    plugin.sync(&parameters.repository()?, None, &parameters).await
}

pub(super) async fn sync_from(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    plugin.sync(&parameters.repository()?, Some(parameters.mirror_url()?), &parameters).await
}

pub(super) async fn sync_status(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    plugin.ensure_mirror(&repository).await?;
    let status = plugin.mirrors.status(&repository).await?;
    Ok(Answer(json!({ "sync_status": status.record("packages") })))
}

/// For the console, which asks about every repository.
pub(super) async fn last_sync(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    let stored = Properties::read(&plugin.context, &repository).await?;
    if !stored.is_some_and(|(_, properties)| properties.mirror) {
        return Ok(Answer(json!({ "sync_status": null })));
    }
    Ok(Answer(json!({ "sync_status": plugin.mirrors.status(&repository).await?.record("files") })))
}

impl MirrorSettings<Format> for Yum {
    type Properties = Properties;
    const KIND: MirrorKind = MirrorKind::Yum;

    async fn read(&self, repository: &Repository) -> Result<(Option<Digest>, Properties), ApiError> {
        let (manifest, properties) = Properties::read(&self.context, repository).await?.unzip();
        Ok((manifest, properties.unwrap_or_default()))
    }

    async fn check(
        &self,
        repository: &Repository,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), ApiError> {
        new.clone().changed(PropertiesChange::default())?;
        if new.mirror && !old.mirror && self.has_packages(repository).await? {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} has packages, and a mirror deletes all that its upstream lacks: mirror into another \
                 repository, or accept that with --force of `gossamer repo set` (in the API: force)"
            )));
        }
        Ok(())
    }

    fn registry(&self) -> &RegistryClient {
        &self.context.registry
    }

    async fn settle(&self, repository: &Repository, event: Option<Position>) -> Result<(), ApiError> {
        if !self.reconciler.is_handled(repository.metadata(), event).await? {
            return Ok(());
        }
        // A mirror's metadata comes with its next sync.
        if !self.read(repository).await?.1.mirror {
            self.publisher.until_visible(repository).await?;
        }
        Ok(())
    }

    async fn probe(
        &self,
        repository: &str,
        url: &str,
        probe: Probe<'_>,
    ) -> Result<Option<String>, PluginError> {
        let client = self.mirrors.synchroniser().client.for_repository(repository);
        Ok(match probe {
            Probe::Address(allow) => client.refusal_of(&url.parse()?, allow).await?,
            Probe::Request => client.try_upstream(&url.parse()?).await?,
        })
    }

    fn expanded(properties: &Properties, url: String) -> String {
        expand(&url, &properties.variables).unwrap_or(url)
    }
}

impl Yum {
    /// The properties of a repository. None if there is no such repository.
    async fn properties(&self, repository: &Repository) -> Result<Option<Properties>, ApiError> {
        if let Some((_, properties)) = Properties::read(&self.context, repository).await? {
            return Ok(Some(properties));
        }
        // Pushing creates a repository, too.
        let exists = self.has_packages(repository).await?;
        Ok(exists.then(Properties::default))
    }

    async fn ensure_mirror(&self, repository: &Repository) -> Result<(), ApiError> {
        match self.properties(repository).await? {
            Some(properties) if properties.mirror => Ok(()),
            Some(_) => Err(ApiError::FailedPrecondition(format!("{repository} is not a mirror"))),
            None => Err(ApiError::NotFound(repository.to_string())),
        }
    }

    /// Starts a sync from this URL, or from those in the properties.
    async fn sync(
        &self,
        repository: &Repository,
        url: Option<String>,
        parameters: &Fields,
    ) -> Result<Answer, ApiError> {
        self.ensure_mirror(repository).await?;
        let mut plan = self.mirrors.synchroniser().plan_from(repository, url).await?;
        plan.safeguards = parameters.relax(plan.safeguards);
        self.mirrors.begin(repository, plan).await?;
        if parameters.wait() {
            self.mirrors.outcome(repository).await?;
        }
        Ok(Answer(json!({})))
    }
}

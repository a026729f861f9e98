//! The properties of repositories, and the syncs of mirrors.

use axum::extract::State;
use gossamer_sdk::Present;
use gossamer_sdk::beskar::{Answer, ApiError, Said};
use serde_json::json;

use super::{Plugin, Request};
use crate::answer::SyncStatus;
use crate::plugin::Yum;
use crate::properties::{Properties, PropertiesError};
use crate::repository::Repository;
use crate::table::mirrors::LastSync;

pub(super) async fn create(State(plugin): Plugin, Said(parameters, _): Request) -> Result<Answer, ApiError> {
    let (repository, change) = (parameters.repository()?, parameters.properties()?);
    let properties = Properties::default().changed(change)?;
    if plugin.properties(&repository).await?.is_some() {
        return Err(ApiError::AlreadyExists(repository.to_string()));
    }
    plugin.set_properties(&repository, &properties, Present::Nothing).await
}

pub(super) async fn read(State(plugin): Plugin, Said(parameters, _): Request) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    let found = plugin.properties(&repository).await?;
    let properties = found.ok_or_else(|| ApiError::NotFound(repository.to_string()))?;
    Ok(Answer(json!({ "properties": properties })))
}

pub(super) async fn change(State(plugin): Plugin, Said(parameters, _): Request) -> Result<Answer, ApiError> {
    let (repository, change) = (parameters.repository()?, parameters.properties()?);
    let (present, old) = match Properties::read(&plugin.context, &repository).await {
        Ok(Some((manifest, properties))) => (Present::Only(manifest), properties),
        Ok(None) if plugin.has_packages(&repository).await? => (Present::Nothing, Properties::default()),
        Ok(None) => return Err(ApiError::NotFound(repository.to_string())),
        // Force alone must not turn signature checks off.
        Err(PropertiesError::Unreadable { manifest, .. }) if parameters.force() && change.sets_keys() => {
            (Present::Only(manifest), Properties::default())
        }
        Err(error) => return Err(error.into()),
    };
    let (was_hosted, new) = (!old.mirror, old.changed(change)?);
    if was_hosted && new.mirror && !parameters.force() && plugin.has_packages(&repository).await? {
        return Err(ApiError::FailedPrecondition(format!(
            "{repository} has packages, and a mirror deletes all that its upstream lacks: mirror into another \
             repository, or accept that with --force (in the API: force)"
        )));
    }
    plugin.set_properties(&repository, &new, present).await
}

pub(super) async fn sync(State(plugin): Plugin, Said(parameters, _): Request) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    plugin.ensure_mirror(&repository).await?;
    plugin.mirrors.sync(&repository, None).await?;
    plugin.sync_response(&repository, parameters.wait()).await
}

pub(super) async fn sync_from(
    State(plugin): Plugin,
    Said(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, url) = (parameters.repository()?, parameters.mirror_url()?);
    plugin.ensure_mirror(&repository).await?;
    plugin.mirrors.sync(&repository, Some(vec![url])).await?;
    plugin.sync_response(&repository, parameters.wait()).await
}

pub(super) async fn sync_status(
    State(plugin): Plugin,
    Said(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    plugin.ensure_mirror(&repository).await?;
    plugin.mirrors.ensure_owner(&repository).await?;
    let status = plugin.mirrors.status(&repository).await?;
    Ok(Answer(json!({ "sync_status": SyncStatus::from(status) })))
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

    /// Stores properties and answers once they are in effect.
    async fn set_properties(
        &self,
        repository: &Repository,
        properties: &Properties,
        present: Present,
    ) -> Result<Answer, ApiError> {
        let tagged = properties.write(&self.context, repository, present).await?;
        if let Some(event) = tagged.event {
            self.until_handled(repository.repodata(), event).await?;
        }
        Ok(Answer(json!({})))
    }

    /// The answer to a request that started a sync.
    async fn sync_response(&self, repository: &Repository, wait: bool) -> Result<Answer, ApiError> {
        if wait {
            self.mirrors.wait(repository).await;
            let LastSync { ended, error, .. } = self.mirrors.status(repository).await?.last;
            if !error.is_empty() {
                return Err(ApiError::FailedPrecondition(format!("the sync failed: {error}")));
            }
            if ended.is_none() {
                let text = format!(
                    "the sync was interrupted: {repository} is no longer a mirror, or another instance continues it"
                );
                return Err(ApiError::Aborted(text));
            }
        }
        Ok(Answer(json!({})))
    }
}

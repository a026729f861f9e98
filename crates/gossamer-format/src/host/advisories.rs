//! A format's part in guards: it judges versions for cores, and answers audits from the registry's advisories.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::routing::post;
use axum::{Json, Router};
use gossamer_guards::calls::{
    ADVISORIES_PATH, AdvisoryQuery, BYTES_MAX, NAME_PATH, NameQuery, ORIGIN_PATH, OriginQuery, VERDICTS_PATH,
    VerdictQuery, Verdicts,
};
use gossamer_guards::{Advisory, ecosystems};

use super::Shared;
use super::api::Failure;
use super::store::Repository;
use crate::{Audited, Error, Result, rules};

/// Only cores reach it: its path is outside the plugin's.
pub(super) fn router() -> Router<Arc<Shared>> {
    Router::new()
        .route(VERDICTS_PATH, post(verdicts).layer(DefaultBodyLimit::max(BYTES_MAX)))
        .route(ORIGIN_PATH, post(origin))
        .route(NAME_PATH, post(name))
}

async fn name(
    State(host): State<Arc<Shared>>,
    Json(NameQuery { repository, package, version }): Json<NameQuery>,
) -> Result<Json<Option<String>>, Failure> {
    // Such a name has neither an upstream nor a group.
    let Ok(repository) = host.repository(&repository) else { return Ok(Json(None)) };
    Ok(Json(host.refusal_of_copy(&repository, &host.spelled(&package), version).await?))
}

async fn origin(
    State(host): State<Arc<Shared>>,
    Json(query): Json<OriginQuery>,
) -> Result<Json<bool>, Failure> {
    for cache in &query.caches {
        let repository = host.repository(cache.as_str())?;
        let remote = host.remote(&repository, host.leased_settings(&repository).await?).await?;
        if let Some(remote) = remote
            && remote.has_same_bytes(&query).await?
        {
            return Ok(Json(true));
        }
    }
    Ok(Json(false))
}

async fn verdicts(
    State(host): State<Arc<Shared>>,
    Json(query): Json<VerdictQuery>,
) -> Result<Json<Verdicts>, Failure> {
    Ok(Json(host.verdicts(query).await?))
}

impl Shared {
    async fn verdicts(&self, query: VerdictQuery) -> Result<Verdicts> {
        self.call(move |format| Ok(query.answer(&*format.order(query.versions())?))).await
    }

    /// Without those about a name that is published or reserved here. None if no source covers the format.
    pub(super) async fn advisories(
        self: &Arc<Self>,
        repository: &Repository,
        audited: Audited,
    ) -> Result<Option<Vec<Advisory>>> {
        let (ecosystem, packages) = match (ecosystems::of_format(self.name), audited) {
            (None, _) | (_, Audited::Nothing) => return Ok(None),
            (Some(ecosystem), Audited::Packages(packages)) => (ecosystem, Some(packages)),
            (Some(ecosystem), Audited::All) => (ecosystem, None),
        };
        let query = serde_json::to_vec(&AdvisoryQuery { ecosystem: ecosystem.to_owned(), packages })?;
        let Some(answer) = self.as_plugin.query_core(ADVISORIES_PATH, query.into(), BYTES_MAX).await? else {
            return Ok(None);
        };
        let advisories: Option<Vec<Advisory>> = serde_json::from_slice(&answer).map_err(Error::internal)?;
        let Some(mut advisories) = advisories else { return Ok(None) };
        if advisories.is_empty() {
            return Ok(Some(advisories));
        }
        let public =
            self.public_among(repository, advisories.iter().map(|it| it.package.clone()).collect()).await?;
        advisories.retain(|advisory| public.contains(&advisory.package));
        Ok(Some(advisories))
    }

    /// For an audit that the registry has no advisories for. An answer without a package would pass for a clean one.
    pub(super) async fn require_upstream_for(
        self: &Arc<Self>,
        repository: &Repository,
        audited: Audited,
    ) -> Result<()> {
        let Audited::Packages(packages) = audited else { return Ok(()) };
        let unchecked = match self.group(repository).await? {
            Some(group) => group.first_without_source(packages).await?,
            None => {
                let settings = self.leased_settings(repository).await?;
                if settings.upstream.is_some() {
                    return Ok(());
                }
                let foreign = self.public_among(repository, packages.into_iter().collect()).await?;
                foreign.into_iter().find(|name| !rules::is_reserved(&settings.reserved, name))
            }
        };
        match unchecked {
            Some(name) => Err(Error::conflict(format!(
                "nothing can audit {name:.214}, since it has no upstream here and the registry has no advisories for \
                 {}: run `gossamer advisories add`",
                self.name
            ))),
            None => Ok(()),
        }
    }

    /// A repository without an upstream also answers for what its clients get from elsewhere.
    async fn public_among(
        self: &Arc<Self>,
        repository: &Repository,
        mut names: BTreeSet<String>,
    ) -> Result<BTreeSet<String>> {
        if let Some(group) = self.group(repository).await? {
            return group.public_among(names).await;
        }
        let catalog = self.catalog(repository).await?;
        let is_local = |name: &str| catalog.packages.contains_key(name);
        match self.remote(repository, self.leased_settings(repository).await?).await? {
            Some(remote) => names.retain(|name| remote.is_public_among(name, is_local)),
            None => names.retain(|name| !is_local(name)),
        }
        Ok(names)
    }
}

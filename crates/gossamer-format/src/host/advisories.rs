//! A format's part in guards: it judges versions for cores, and answers audits from the registry's advisories.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::routing::post;
use axum::{Json, Router};
use gossamer_guards::calls::{
    ADVISORIES_PATH, AdvisoryQuery, BYTES_MAX, NAME_PATH, NameAnswer, NameQuery, ORIGIN_PATH, OriginQuery,
    VERDICTS_PATH, VerdictQuery, Verdicts,
};
use gossamer_guards::{Advisory, ecosystems};
use gossamer_sdk::{Attempt, Digest};

use super::Shared;
use super::api::Failure;
use super::group::as_plugin;
use super::store::Repository;
use crate::{Audited, Error, File, Result, rules};

/// Only cores reach it: its path is outside the plugin's.
pub(super) fn router() -> Router<Arc<Shared>> {
    Router::new()
        .route(VERDICTS_PATH, post(verdicts).layer(DefaultBodyLimit::max(BYTES_MAX)))
        .route(ORIGIN_PATH, post(origin))
        .route(NAME_PATH, post(name))
}

async fn name(
    State(host): State<Arc<Shared>>,
    Json(NameQuery { repository, package, version, files, is_returning }): Json<NameQuery>,
) -> Result<Json<NameAnswer>, Failure> {
    // Such a name has neither an upstream nor a group.
    let Ok(repository) = host.repository(&repository) else { return Ok(Json(NameAnswer::default())) };
    let arriving = |(name, digest): (String, Option<Digest>)| {
        let mut file = File::new(name, host.spelled(&package), &version);
        file.checksums.extend(digest.map(|digest| (digest.algorithm().as_str().to_owned(), digest.hex())));
        file
    };
    let files: Vec<_> = files.into_iter().map(arriving).collect();
    let attempt = Attempt::begin();
    let refusal = attempt.clone().scope(host.refusal_of_copy(&repository, &files, is_returning)).await?;
    let read = attempt.condition();
    Ok(Json(NameAnswer {
        refusal,
        rivals: Vec::from_iter(read.repositories),
        reads_same_part: read.request.is_some(),
    }))
}

async fn origin(
    State(host): State<Arc<Shared>>,
    Json(query): Json<OriginQuery>,
) -> Result<Json<bool>, Failure> {
    Ok(Json(host.is_public_copy(&query).await?))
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

    /// Without those about a name that is published or reserved here, unless as the copy of a public package. None if no source covers the format.
    pub(super) async fn advisories(
        self: &Arc<Self>,
        repository: &Repository,
        audited: Audited,
        needs_fresh: bool,
    ) -> Result<Option<Vec<Advisory>>> {
        let (ecosystem, packages) = match (ecosystems::of_format(self.name), audited) {
            (None, _) | (_, Audited::Nothing) => return Ok(None),
            (Some(ecosystem), Audited::Packages(packages)) => (ecosystem, Some(packages)),
            (Some(ecosystem), Audited::All) => (ecosystem, None),
        };
        let query =
            serde_json::to_vec(&AdvisoryQuery { ecosystem: ecosystem.to_owned(), packages, needs_fresh })?;
        let Some(answer) = self.as_plugin.query_core(ADVISORIES_PATH, query.into(), BYTES_MAX).await? else {
            return Ok(None);
        };
        let advisories: Option<Vec<Advisory>> = serde_json::from_slice(&answer).map_err(Error::internal)?;
        let Some(mut advisories) = advisories else { return Ok(None) };
        if advisories.is_empty() {
            return Ok(Some(advisories));
        }
        let names: BTreeSet<_> = advisories.iter().map(|it| it.package.clone()).collect();
        let mut public = self.public_among(repository, names.clone()).await?;
        for own in &names - &public {
            if Box::pin(as_plugin(self.has_public_copy(repository, &own))).await? {
                public.insert(own);
            }
        }
        advisories.retain(|advisory| public.contains(&advisory.package));
        Ok(Some(advisories))
    }

    /// Whether a version that the repository or one of its members has published has the bytes of an upstream's.
    async fn has_public_copy(self: &Arc<Self>, repository: &Repository, package: &str) -> Result<bool> {
        let publishers = match self.group(repository).await? {
            Some(group) => group.publishers(package).await?,
            None => vec![repository.clone()],
        };
        let mut caches = Vec::new();
        for other in self.with_settings().await? {
            caches.push(other.as_str().parse().map_err(Error::internal)?);
        }
        for publisher in publishers {
            for row in self.own_rows(&publisher, package).await?.all.iter().filter(|row| !row.is_deleted) {
                let query = OriginQuery {
                    part: self.own_part(&publisher, package)?,
                    package: package.to_owned(),
                    version: row.file.version.clone(),
                    digest: row.digest,
                    caches: caches.clone(),
                };
                if self.is_public_copy(&query).await? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    async fn is_public_copy(self: &Arc<Self>, query: &OriginQuery) -> Result<bool> {
        for cache in &query.caches {
            let repository = self.repository(cache.as_str())?;
            let remote = self.remote(&repository, self.leased_settings(&repository).await?).await?;
            if let Some(remote) = remote
                && remote.has_same_bytes(query).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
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
                "nothing can audit {name:.214}, since it has no upstream here and the registry has no recent advisories for \
                 {}: run `gossamer advisories add` or `sync`",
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

//! What promotion, snapshots and retention need to know about packages.

mod fetched;
mod promotion;
mod retention;

use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::layout::Layout as _;
use gossamer_sdk::lifecycle::{Grouping, Hosted, Item, Newest, Role, Selection};
use gossamer_sdk::{ClientError, Code, Precondition, RepositoryName, TagEntry};

use super::Shared;
use super::row::Stored;
use super::store::{Parts, Repository};
use crate::{Error, Kind, Result};

pub(super) struct Packages(pub(super) Arc<Shared>);

impl Hosted for Packages {
    type Layout = Parts;
    type Version = usize;
    const REPLACES: bool = false;

    fn plugin_name(&self) -> &'static str {
        self.0.name
    }

    fn role(part: &str, entry: &TagEntry) -> Role {
        match stored(entry) {
            _ if part != Parts::CONTENT => Role::Private,
            Some(Stored { deleted: Some(_), .. }) => Role::Index,
            Some(Stored { kind: Kind::Pointer | Kind::Mutable, .. }) => Role::Pointer,
            Some(_) | None => Role::Content,
        }
    }

    async fn select(
        &self,
        source: &Repository,
        target: &Repository,
        patterns: &[String],
        allows_deletions: bool,
    ) -> Result<Option<Box<dyn Selection>>, ApiError> {
        if allows_deletions {
            return Ok(None); // which is refused
        }
        Ok(Some(Box::new(self.0.select(source, target, patterns).await.map_err(in_api)?)))
    }

    /// A snapshot's indexes are the same only with the same options.
    async fn is_indexed(&self, source: &Repository, copy: &Repository) -> Result<bool, ApiError> {
        let settings = self.0.settings(source).await.map_err(in_api)?.without_upstream();
        if !settings.options.is_empty() {
            self.0
                .store_settings(&self.0.as_plugin, copy, &settings, Precondition::Anything)
                .await
                .map_err(in_api)?;
        }
        Ok(true)
    }

    async fn has_upstream(&self, repository: &Repository) -> Result<bool, ApiError> {
        self.0
            .settings(repository)
            .await
            .and_then(|settings| super::settings::has_cache_to_freeze(&settings))
            .map_err(in_api)
    }

    async fn grouping(&self, repository: &Repository) -> Result<Grouping, ApiError> {
        self.0.grouping(repository).await.map_err(in_api)
    }

    async fn freeze_upstream(&self, source: &Repository, copy: &Repository) -> Result<(), ApiError> {
        self.0.freeze(source, copy).await.map_err(in_api)
    }

    async fn warning_of_frozen(&self, copy: &Repository) -> Result<Option<String>, ApiError> {
        let relisted = self.0.settings(copy).await.map_err(in_api)?.relisted;
        Ok((!relisted.is_empty()).then(|| {
            format!(
                "the snapshot lists what the upstream has withdrawn, which may be malware: {}",
                relisted.join(", ")
            )
        }))
    }

    async fn settle(&self, _: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        Ok(()) // indexes are rendered when they are read
    }

    fn refused_keys(&self) -> &'static [&'static str] {
        if self.0.description.pre_release_groups.is_empty() { &["pre_releases"] } else { &[] }
    }

    fn delete_surplus<'a>(
        &'a self,
        repository: Repository,
        items: &'a [Item],
    ) -> Option<BoxFuture<'a, Result<(), ApiError>>> {
        Some(Box::pin(async move {
            self.0.delete_fetched(&repository, items).await.map_err(in_api)?;
            self.0.delete_surplus(&repository, items).await.map_err(in_api)
        }))
    }

    async fn without_last_copies(
        &self,
        repository: &Repository,
        surplus: Vec<Item>,
    ) -> Result<Vec<Item>, ApiError> {
        self.0.without_last_copies(repository, surplus).await.map_err(in_api)
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<usize>) -> Result<(), ApiError> {
        self.0.count_fetched(repository, newest).await.map_err(in_api)?;
        self.0.count_versions(repository, newest).await.map_err(in_api)
    }
}

fn stored(entry: &TagEntry) -> Option<Stored> {
    serde_json::from_str(entry.manifest.layers().first()?.annotations.get(FACTS)?).ok()
}

pub fn in_api(error: Error) -> ApiError {
    match error.status() {
        403 if error.code() == Code::Quota => {
            ClientError::refusal(axum::http::StatusCode::FORBIDDEN, Code::Quota, &error.to_string()).into()
        }
        403 => ApiError::PermissionDenied,
        409 => ApiError::Aborted(error.to_string()),
        400..500 => ApiError::InvalidArgument(error.to_string()),
        502..=504 => ApiError::Busy(error.to_string()),
        _ => ApiError::internal(error),
    }
}

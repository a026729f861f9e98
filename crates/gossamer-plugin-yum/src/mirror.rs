//! Mirrors: repositories with the content of an upstream. The SDK schedules their syncs.

mod download;
mod index;
mod location;
mod relocate;
mod sources;
mod sync;
mod tree;
mod upstream;
pub(crate) mod walk;

use std::sync::Arc;

use gossamer_egress::{Client, Guard, Settings};
use gossamer_openpgp::Keyring;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::sync::{Progress, Synchroniser};
use gossamer_sdk::{Context, Digest, Document, PluginError, Reference};
use tracing::warn;
use url::Url;

use self::sync::SyncRun;
use self::upstream::Upstream;
use crate::catchup::KnownContent;
use crate::event::SYNC_TAG;
use crate::properties::{self, Properties};
use crate::repository::{Format, Repository};
use crate::signer::Signer;
use crate::variables::expand;

#[derive(Debug)]
pub(crate) struct Mirrors {
    context: Context,
    reconciler: Reconciler<KnownContent>,
    signer: Signer,
    pub(crate) client: Client,
}

/// Where a mirror's content comes from, and which keys it must be signed with.
pub(crate) struct Plan {
    urls: Vec<Url>,
    keys: Option<Arc<Keyring>>,
    properties: Properties,
}

impl Mirrors {
    pub(crate) fn new(
        context: Context,
        reconciler: Reconciler<KnownContent>,
        signer: Signer,
    ) -> Result<Self, PluginError> {
        let settings = Settings::from_env()?;
        // The first release started without this file.
        let settings = settings.clone().netrc_in("GOSSAMER_YUM_NETRC").unwrap_or_else(|error| {
            warn!(error = %gossamer_sdk::Chain(&error), "Cannot read the credentials for upstreams");
            settings
        });
        Ok(Self { context, reconciler, signer, client: Client::with(Guard::from_env()?, settings)? })
    }

    /// A sync from this URL, or from those in the properties.
    pub(crate) async fn plan_from(
        &self,
        repository: &Repository,
        url: Option<String>,
    ) -> Result<Plan, ApiError> {
        let found =
            Properties::read(&self.context, repository).await?.filter(|(_, properties)| properties.mirror);
        let (_, properties) =
            found.ok_or_else(|| ApiError::FailedPrecondition(format!("{repository} is not a mirror")))?;
        let urls = url.map_or_else(|| properties.mirror_urls.clone(), |url| vec![url]);
        if urls.is_empty() {
            return Err(ApiError::FailedPrecondition(format!("{repository} has no mirror_urls")));
        }
        let urls = urls.iter().map(|url| properties::upstream(&expand(url, &properties.variables)?));
        let urls = urls.collect::<Result<_, _>>().map_err(ApiError::FailedPrecondition)?;
        Ok(Plan { urls, keys: properties.keys().map_err(ApiError::FailedPrecondition)?, properties })
    }

    /// Whether a sync of the repository was ever begun.
    pub(crate) async fn has_begun(&self, repository: &Repository) -> Result<bool, PluginError> {
        let record = Reference::Tag(SYNC_TAG.parse()?);
        Ok(self.context.registry.manifest(repository.metadata(), &record).await?.is_some())
    }
}

impl Synchroniser for Mirrors {
    type Layout = Format;
    type Plan = Plan;

    /// No plugin claims its type, so storing it creates no event. Cores know which rights it requires.
    const RECORD: Document =
        Document::new(SYNC_TAG, "application/vnd.gossamer.yum.sync.v1+json", "dev.gossamer.yum.sync");

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        let found =
            Properties::read(&self.context, repository).await?.filter(|(_, properties)| properties.mirror);
        Ok(found.map(|(manifest, properties)| (manifest, properties.sync_every_seconds)))
    }

    async fn plan(&self, repository: &Repository) -> Result<Plan, ApiError> {
        self.plan_from(repository, None).await
    }

    async fn run(&self, repository: &Repository, plan: Plan, progress: &Progress) -> Result<(), PluginError> {
        let client = self.client.for_repository(repository.as_str());
        let upstream = Arc::new(Upstream::find(client, &plan.urls, &plan.properties.variables).await?);
        SyncRun { mirrors: self, repository, upstream, plan, progress }.run().await
    }
}

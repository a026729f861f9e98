//! Mirrors: repositories with the content of an upstream. The SDK schedules their syncs.

mod attempts;
mod download;
mod index;
mod location;
mod relocate;
mod sources;
mod sync;
mod tree;
mod upstream;
pub(crate) mod walk;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossamer_egress::Client;
use gossamer_openpgp::Keyring;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::sync::{Progress, Safeguards, Synchroniser};
use gossamer_sdk::{Context, Digest, Document, PluginError, Reference};
use tracing::info;
use url::Url;

use self::sync::{Outcome, SyncRun};
use self::upstream::Upstream;
use crate::catchup::KnownContent;
use crate::event::SYNC_TAG;
use crate::properties::{self, Properties};
use crate::repository::{Format, Repository};
use crate::signer::Signer;
use crate::variables::expand;

/// The pauses before the passes of a sync whose upstream changes meanwhile, in seconds.
const PAUSES: [u64; 5] = [0, 1, 1, 2, 4];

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
    pub(crate) safeguards: Safeguards,
}

impl Mirrors {
    pub(crate) fn new(
        context: Context,
        reconciler: Reconciler<KnownContent>,
        signer: Signer,
    ) -> Result<Self, PluginError> {
        let client = Client::from_env()?.asking(context.registry.reader(), gossamer_sdk::records_epoch);
        Ok(Self { context, reconciler, signer, client })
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
        Ok(Plan {
            urls,
            keys: properties.keys().map_err(ApiError::FailedPrecondition)?,
            safeguards: properties.safeguards()?,
            properties,
        })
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
        let mut changed = String::new();
        let mut earlier = None;
        for (pass, pause) in (1..).zip(PAUSES) {
            tokio::time::sleep(Duration::from_secs(pause)).await;
            progress.reset();
            let upstream =
                Arc::new(Upstream::find(client.clone(), &plan.urls, &plan.properties.variables).await?);
            let run = SyncRun {
                mirrors: self,
                repository,
                earlier: earlier.replace(Arc::clone(&upstream)).filter(|_| pass == PAUSES.len()),
                upstream,
                plan: &plan,
                progress,
                unreadable: Mutex::default(),
            };
            match Box::pin(run.run()).await? {
                Outcome::Published => return Ok(()),
                Outcome::Changed(name) => changed = name,
            }
            info!(name = changed, "The upstream has changed during the sync");
        }
        Err(format!("the upstream keeps changing, so nothing is published: in the last of {} passes, {changed} changed. Sync later", PAUSES.len()).into())
    }
}

//! One sync: passes over the upstreams until two in a row find the same, and publishes that.
//!
//! Every entry then had its content before and after the moment between the two, so the upstreams had all of it at once.

use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::Client;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Files;
use gossamer_sdk::sync::{self, Progress, Publication, Safeguards, Synchroniser};
use gossamer_sdk::{Context, Digest, Document, PluginError};
use serde::Serialize;
use time::OffsetDateTime;
use tracing::info;

use crate::entry::index_level;
use crate::pass::{Pass, Run};
use crate::plugin::{Format, Repository};
use crate::settings::{self, Properties, Source, sources};

/// The pauses before the passes after the first, in seconds. An update of the upstream takes time.
const PAUSES: [u64; 5] = [0, 1, 1, 2, 4];

#[derive(Debug)]
pub(crate) struct Syncs {
    files: Files<Format>,
    pub(crate) client: Client,
}

pub(crate) struct Plan {
    pub(crate) sources: Vec<Source>,
    pub(crate) safeguards: Safeguards,
}

/// What a sync would do, by names.
#[derive(Serialize)]
pub(crate) struct Differences {
    add: Vec<String>,
    remove: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<String>,
}

impl Syncs {
    pub(crate) fn new(files: Files<Format>, client: Client) -> Self {
        Self { files, client }
    }

    fn context(&self) -> &Context {
        self.files.context()
    }

    async fn properties(&self, repository: &Repository) -> Result<Option<(Digest, Properties)>, ApiError> {
        let found = settings::stored(&self.context().registry, repository.as_str()).await?;
        Ok(found.filter(|(_, properties)| properties.mirror))
    }

    fn begin<'a>(&'a self, repository: &'a Repository, plan: &'a Plan, progress: &'a Progress) -> Run<'a> {
        let client = self.client.for_repository(repository.as_str());
        Run { context: self.context(), client, repository, sources: &plan.sources, progress }
    }

    pub(crate) async fn differences(
        &self,
        repository: &Repository,
        plan: Plan,
    ) -> Result<Differences, PluginError> {
        let progress = Progress::default();
        let run = self.begin(repository, &plan, &progress);
        let pass = Pass::new(&run)?;
        let add = pass.plan().await?;
        pass.keep_doubtful(false).await?;
        let unreadable = pass
            .unreadable()
            .map(|entry| entry.map(|(name, reason)| format!("{name}: {reason}")))
            .collect::<Result<_, _>>()?;
        Ok(Differences { add, remove: pass.removed().await?, unreadable })
    }
}

/// A pass that has found a state which the upstreams had.
async fn stage<'a>(run: &'a Run<'a>) -> Result<Pass<'a>, PluginError> {
    // From the next second on, a change to a file that exists now gives it another time. Files get theirs from a clock
    // that lags a little.
    tokio::time::sleep(Duration::from_millis(1_020 - u64::from(OffsetDateTime::now_utc().millisecond())))
        .await;
    let mut previous = Pass::new(run)?.stage(None).await?;
    previous.staging.drop_outdated().await?;
    if previous.is_unchanged().await? {
        return Ok(previous);
    }
    let mut changed = String::new();
    for pause in PAUSES {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let pass = Pass::new(run)?.stage(Some(&previous)).await?;
        let Some(name) = pass.difference(&previous).await? else { return Ok(pass) };
        info!(name, "The upstream has changed during the sync");
        changed = name;
        previous = pass;
    }
    Err(format!(
        "the upstream keeps changing, so nothing is published: in the last of {} passes, {changed:?} changed, came from \
         an outdated cache or did not arrive whole. Sync later, or exclude it if it always does",
        PAUSES.len() + 1
    ).into())
}

impl Synchroniser for Syncs {
    type Layout = Format;
    type Plan = Plan;

    const RECORD: Document =
        Document::new("sync", "application/vnd.gossamer.mirror.sync.v1+json", "dev.gossamer.mirror.sync")
            .requiring(sync::RIGHTS, &["/files"]);

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        Ok(self
            .properties(repository)
            .await?
            .map(|(manifest, properties)| (manifest, properties.sync_every_seconds)))
    }

    async fn plan(&self, repository: &Repository) -> Result<Plan, ApiError> {
        let properties =
            self.properties(repository).await?.map(|(_, properties)| properties).unwrap_or_default();
        if properties.mirror_configs.is_empty() {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} is not a mirror, or has no mirror_configs"
            )));
        }
        Ok(Plan { sources: sources(&properties.mirror_configs)?, safeguards: properties.safeguards()? })
    }

    async fn run(&self, repository: &Repository, plan: Plan, progress: &Progress) -> Result<(), PluginError> {
        let run = self.begin(repository, &plan, progress);
        let pass = stage(&run).boxed().await?;
        pass.staging.keep_undeletable().await?;
        pass.keep_doubtful(plan.safeguards.is_deletion_confirmed()).await?;
        progress.skipped(pass.check(plan.safeguards).await?);
        Publication::check(&[&pass.staging], index_level).await?.replace(progress).await?;
        pass.staging.prune().await?;
        Ok(self.files.recheck(repository).await?)
    }
}

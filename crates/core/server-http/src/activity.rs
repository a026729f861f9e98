//! The lasting list of who published, deleted or changed what. Entries about content are made from the event log, a
//! moment after each event. The change of a resource stores its own.

mod samples;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_events::{
    Action, ContentKind, Event, EventLog as _, Found, Origin, Sequence, Summary, owner_key,
};
use gossamer_node::Chain;
use gossamer_oci::{Manifest, RepositoryName, media_type};
use gossamer_registry::management::{HistoryEntry, HistoryOf, HistoryRow, RecordedEvents};
use gossamer_registry::{Error, StoredManifest};
use gossamer_server_api::{Fields, api};
use gossamer_server_base::debug;
use gossamer_server_delivery::fanout::summarise;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::settings;
use gossamer_server_resources::resources::Recorder;
use gossamer_settings::stub::is_stub;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// The events of this time are recorded with one write.
const PAUSE: Duration = Duration::from_secs(2);

/// The events that one write records at most.
const STEP: usize = 512;

/// A page with a filter ends after reading this many steps.
const FILTER_STEPS_MAX: usize = 20;

/// How long a reader waits for the latest events to be recorded.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Larger settings are named by their digest.
const SETTINGS_BYTES_MAX: usize = 16 << 10;

pub struct Activity {
    gateway: Arc<Gateway>,
    recording: Mutex<()>,
}

impl Activity {
    pub fn new(gateway: Arc<Gateway>) -> Arc<Self> {
        Arc::new(Self { gateway, recording: Mutex::default() })
    }

    /// Never returns.
    pub async fn keep_current(self: Arc<Self>) {
        tokio::join!(self.follow_events(), self.keep_sampling());
    }

    async fn follow_events(&self) {
        let mut head = self.gateway.registry.events_head();
        loop {
            head.mark_unchanged();
            match self.catch_up().await {
                Ok(()) => drop(head.changed().await),
                // The events stay in the log, and the outage or the full disk is reported elsewhere.
                Err(error) => {
                    debug!(error = %Chain(&error), "Cannot record the latest activity, will try again")
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// One page, the newest first.
    pub(crate) async fn read(
        &self,
        of: HistoryOf,
        before: Option<u64>,
        limit: usize,
        is_wanted: &(dyn Fn(&api::ActivityEntry) -> bool + Sync),
    ) -> Result<api::Activity, Error> {
        let is_behind = before.is_none() && !matches!(timeout(WAIT_MAX, self.catch_up()).await, Ok(Ok(())));
        let mut entries = Vec::new();
        let mut next = Some(before.unwrap_or(u64::MAX));
        for step in 0..FILTER_STEPS_MAX {
            let Some(before) = next.filter(|_| entries.len() < limit) else { break };
            let count = if step == 0 { limit } else { STEP };
            let rows = self.gateway.registry.history_rows(of.clone(), before, count + 1).await?;
            next = None;
            for (position, row) in rows.iter().enumerate().take(count) {
                entries.extend(shown(row).filter(is_wanted));
                next = (position + 1 < rows.len()).then_some(row.id);
                if entries.len() == limit {
                    break;
                }
            }
        }
        // A change of a resource is stored before the events of the moment before it.
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.time));
        Ok(Fields::<api::Activity> { entries, next, is_behind }.build())
    }

    async fn catch_up(&self) -> Result<(), Error> {
        let registry = &self.gateway.registry;
        loop {
            let _alone = self.recording.lock().await;
            let after = registry.history_cursor().await?;
            let heads = registry.heads(after.unwrap_or(Sequence::ZERO), STEP).await?;
            // From its first position on, the cursor keeps the log from being trimmed beyond it.
            let Some(through) =
                heads.last().map(|head| head.sequence).or(after.is_none().then_some(Sequence::ZERO))
            else {
                return Ok(());
            };
            let snapshot = self.gateway.directory.snapshot();
            let mut entries = Vec::new();
            for head in &heads {
                if let Found::Whole(event) = registry.event(&head.repository, head.sequence).await? {
                    entries.extend(self.entry(&event, summarise(registry, &*snapshot, &event).await?).await);
                }
            }
            if registry.record_events(RecordedEvents { after, through, entries }).await? && heads.len() < STEP
            {
                return Ok(());
            }
        }
    }

    /// None for what no user has done, such as writing an index or fetching from an upstream.
    async fn entry(&self, event: &Event, summary: Summary) -> Option<HistoryEntry> {
        let Event { repository: stored, tag, digest, .. } = event;
        let is_settings = tag.as_ref().is_some_and(|tag| self.gateway.access.is_settings(stored, tag));
        let action = action(event, &summary, is_settings)?;
        let manifest = if is_settings { payload(event) } else { None };
        // The change of a record stores its own entry.
        if action == "configure" && manifest.as_ref().is_some_and(|found| is_stub(&found.manifest)) {
            return None;
        }
        // The deletion of a report must not read like that of its package.
        let names_package = summary.kind != ContentKind::Attached || action == "attach";
        let settings = match &manifest {
            Some(found) => self.settings(stored, found).await,
            None => None,
        };
        let state = settings.unwrap_or_else(|| digest.to_string().into());
        let repository = owner_key(stored).to_owned();
        let team =
            self.gateway.registry.team_shares().owner(stored.as_str()).map(|share| share.team.to_string());
        let author = match &event.origin {
            Origin::External { principal } => principal.clone(),
            Origin::Plugin { name } => format!("plugin/{name}"),
        };
        let is_delete = action == "delete";
        let entry = Fields::<api::ActivityEntry> {
            time: u64::try_from(event.time.unix_timestamp()).unwrap_or_default(),
            user: summary.user.unwrap_or(author),
            action: action.to_owned(),
            team: team.clone(),
            resource: None,
            repository: Some(repository.clone()),
            package: summary.package.filter(|_| names_package),
            version: summary.version.filter(|_| names_package),
            file: if is_settings { is_delete.then(|| "settings".to_owned()) } else { summary.file },
            // A plugin's tags are hashes of the names of its files.
            tag: tag.as_ref().filter(|_| stored.plugin().is_none()).map(ToString::to_string),
            before: (is_delete && event.action != Action::RepositoryDelete).then(|| state.clone()),
            after: (!is_delete).then_some(state),
        };
        let item = tag.as_ref().map_or_else(|| format!("{stored}@{digest}"), |tag| format!("{stored}:{tag}"));
        let record = serde_json::json!(entry.build()).to_string();
        Some(HistoryEntry { team, repository: Some(repository), item, record })
    }

    async fn settings(&self, stored: &RepositoryName, found: &StoredManifest) -> Option<Value> {
        let shown = settings::in_manifest(&self.gateway.registry, stored, found).await?;
        (shown.to_string().len() <= SETTINGS_BYTES_MAX).then_some(shown)
    }
}

impl Recorder for Activity {
    fn record_all(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.catch_up())
    }
}

fn payload(event: &Event) -> Option<StoredManifest> {
    let parse = |form: &str| Manifest::parse(&event.payload, Some(&form.parse().ok()?)).ok();
    let manifest = parse(media_type::IMAGE_INDEX).or_else(|| parse(media_type::IMAGE_MANIFEST))?;
    Some(StoredManifest { digest: event.digest, content: event.payload.clone(), manifest })
}

fn action(event: &Event, summary: &Summary, is_settings: bool) -> Option<&'static str> {
    let is_attached = summary.kind == ContentKind::Attached;
    if !is_settings && !is_attached && summary.kind != ContentKind::Published {
        return None;
    }
    match event.action {
        Action::ManifestDelete | Action::TagDelete | Action::RepositoryDelete => Some("delete"),
        Action::ManifestPut | Action::TagPut if is_settings => Some("configure"),
        Action::ManifestPut | Action::TagPut if is_attached => Some("attach"),
        // The platforms of an image are pushed without a tag, before their index.
        Action::ManifestPut | Action::TagPut if event.tag.is_none() => None,
        Action::ManifestPut | Action::TagPut => Some(if summary.replaces { "change" } else { "publish" }),
    }
}

/// An event does not say what a tag had before, but the previous entry about that tag does.
fn shown(HistoryRow { record, previous, .. }: &HistoryRow) -> Option<api::ActivityEntry> {
    let mut entry: api::ActivityEntry = serde_json::from_str(record).ok()?;
    if entry.repository.is_some() && ["change", "configure"].contains(&entry.action.as_str()) {
        let previous =
            previous.as_ref().and_then(|text| serde_json::from_str::<api::ActivityEntry>(text).ok());
        entry.before = previous.and_then(|previous| previous.after);
    }
    // A sample of the usage has no action.
    Some(entry).filter(|entry| !entry.action.is_empty())
}

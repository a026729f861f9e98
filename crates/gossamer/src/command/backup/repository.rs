//! `gossamer restore --repository`: pushes one repository of a snapshot to a running core.
//!
//! As pushes, the changes reach every core and plugin, and obey rights and quotas. The core is the only state, so the same
//! command continues after an interruption.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::Context as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_events::owner_key;
use gossamer_oci::attachments::{name_of, named_after};
use gossamer_oci::push::Step;
use gossamer_oci::{Algorithm, Digest, RepositoryName};
use gossamer_server::api::RepositoryResource;
use gossamer_server::api::{PUSHED_HEADER, RESTORED_HEADER};
use gossamer_server::backup::{Progress, ProgressCallback, Snapshot, SnapshotEntry, Target};
use gossamer_settings::Encoded;
use reqwest::header::{IF_MATCH, IF_NONE_MATCH};
use reqwest::{Body, RequestBuilder};
use serde::Serialize;
use time::format_description::well_known::Rfc3339;
use tokio::runtime::Handle;

use super::order::{Phase, phases};
use super::records::{self, Documents};
use super::resources::Remarks;
use super::versions::{Difference, other_builds};
use super::{formats, resources, with_progress};
use crate::api::Api;
use crate::cli::{Output, Restore};
use crate::command::repo::catalog::is_nested_repository;
use crate::command::transfer::{push_blob, resolve};
use crate::exit::{Class, Failure};
use crate::{names, print};

/// Requests at a time: enough for the core to commit in groups.
const AT_ONCE: usize = 8;

/// How deep indexes may be nested.
const DEPTH_MAX: u8 = 16;

/// With this many failures, the core or the backup is gone.
const FAILURES_MAX: usize = 100;

#[derive(Default, Serialize)]
struct Report {
    snapshot: u64,
    dry_run: bool,
    repositories: BTreeSet<String>,
    /// Tags, and manifests without one.
    restored: u64,
    present: u64,
    /// Tags that pointed at something else, by what became of them. Conflicts prevent the restore.
    replaced: Vec<String>,
    kept: Vec<String>,
    conflicts: Vec<String>,
    /// Versions that the registry has released in another build. They prevent the restore too.
    other_builds: Vec<String>,
    failures: Vec<String>,
    /// The repositories whose resources were restored.
    settings: Vec<String>,
    #[serde(flatten)]
    remarks: Remarks,
    /// The files behind such tags, which are hashes.
    #[serde(skip)]
    files: BTreeMap<String, String>,
}

/// An entry, and what the core has in its place.
struct Item {
    entry: SnapshotEntry,
    found: Option<Digest>,
}

type Plan = BTreeMap<Phase, Vec<Item>>;

struct Restorer {
    snapshot: Snapshot,
    api: Api,
    options: Restore,
    show: ProgressCallback,
    documents: Documents,
}

pub(super) async fn restore(
    target: Target,
    name: RepositoryName,
    options: Restore,
    address: &str,
    output: Output,
) -> anyhow::Result<()> {
    // Whoever names a configuration expects that core, and the address may be another's.
    anyhow::ensure!(
        options.config == std::env::var_os("GOSSAMER_CONFIG").map(PathBuf::from),
        "one repository is restored through a running core: leave out --config, and use --address or `gossamer login`"
    );
    let api = Api::new(address)?;
    let may_leave_out = options.only_missing;
    let report = with_progress(move |show| {
        let mut restorer = Restorer {
            snapshot: target.open(options.snapshot)?,
            api,
            options,
            show,
            documents: Documents::new(),
        };
        Handle::current().block_on(restorer.run(&name))
    });
    let report = report.await.context("nothing was restored")?;
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => report.print(address),
    }
    report.check(may_leave_out)
}

// === impl Restorer ===

impl Restorer {
    async fn run(&mut self, given: &RepositoryName) -> anyhow::Result<Report> {
        let number = self.snapshot.info().number;
        let name: RepositoryName = names::existing(given.as_str(), |name| self.may_have(name)).parse()?;
        let mut entries = self.snapshot.entries(&name)?;
        if is_nested_repository(name.as_str(), entries.iter().map(|entry| entry.repository.as_str())) {
            entries.retain(|entry| entry.repository != name.as_str());
        }
        anyhow::ensure!(
            !entries.is_empty(),
            Failure::new(Class::NotFound, format!("restore point {number} has nothing in or below {given}"))
                .advise(
                    "Choose an earlier one with --snapshot. A plugin's repository is named like yum/tools."
                )
        );
        formats::check(&self.api, &entries).await?;
        self.documents = records::documents(&self.snapshot, &mut entries).await?;
        let repositories = entries.iter().map(|entry| entry.repository.clone()).collect();
        let mut report =
            Report { snapshot: number, dry_run: self.options.dry_run, repositories, ..Report::default() };
        let entries = formats::sparing_signed_summaries(&self.api, entries).await?;
        let plan = self.plan(entries, &mut report).await?;
        if !report.is_refused() {
            let resources =
                resources::plan(&self.api, &self.snapshot, &name, &self.options, &mut report.remarks).await?;
            let guarded =
                resources::restore_guards(&self.api, &self.snapshot, &report.repositories, &self.options)
                    .await?;
            report.remarks.notes.extend(guarded.iter().map(|name| {
                format!(
                    "{} gets the guard that the backup has, and what was added until it was deleted",
                    names::short(name)
                )
            }));
            self.apply(&plan, &mut report).await;
            let Report { repositories, remarks, .. } = &mut report;
            resources::compare_guards(&self.api, &self.snapshot, repositories, &guarded, remarks).await?;
            if report.failures.is_empty() && !report.dry_run {
                let summarised = formats::summarise(&self.api, &report.repositories).await;
                report.failures.extend(summarised.err().map(|error| format!("{error:#}")));
            }
            if report.failures.is_empty() {
                self.restore_resources(resources, &mut report).await;
            }
        }
        Ok(report)
    }

    async fn restore_resources(&self, resources: Vec<RepositoryResource>, report: &mut Report) {
        for old in resources {
            let restored = if report.dry_run {
                Ok(true)
            } else {
                resources::restore(&self.api, &old, &mut report.remarks).await
            };
            match restored {
                Ok(true) => report.settings.push(old.name),
                Ok(false) => {}
                Err(error) => report.failures.push(format!("{error:#}")),
            }
        }
    }

    /// True also if the snapshot cannot be read, so that the failure is reported and does not change what a name means.
    fn may_have(&self, name: &str) -> bool {
        let Ok(name) = name.parse::<RepositoryName>() else { return false };
        !self.snapshot.entries(&name).is_ok_and(|entries| entries.is_empty())
    }

    /// Compares everything before anything is changed.
    async fn plan(&self, entries: Vec<SnapshotEntry>, report: &mut Report) -> anyhow::Result<Plan> {
        let phases = phases(entries);
        let mut progress =
            Progress { stage: "tags", done: 0, total: phases.values().flatten().count() as u64 };
        let mut plan = Plan::new();
        let mut left_out = Vec::new();
        for (phase, entries) in phases {
            let mut items = Vec::new();
            let mut look_ups = stream::iter(entries).map(|entry| self.look_up(entry)).buffered(AT_ONCE);
            while let Some(item) = look_ups.try_next().await? {
                items.push(item);
                progress.done += 1;
                (self.show)(progress);
            }
            let of_other_builds = if phase == Phase::Content {
                self.compare_versions(&items, report).await?
            } else {
                BTreeSet::new()
            };
            for item in items {
                let name = name(&item.entry);
                let would_mix = item.found.is_none() && of_other_builds.contains(&name);
                if item.has_moved() || would_mix {
                    report.files.extend(self.file_name(&item.entry).map(|file| (name.clone(), file)));
                }
                if matches!(phase, Phase::Generated | Phase::Fetched) && item.has_moved() {
                    report.present += 1;
                } else if self.options.only_missing && (item.has_moved() || would_mix) {
                    report.kept.push(name);
                    left_out.push(item.entry);
                } else if item.has_moved() && !self.options.overwrite {
                    report.conflicts.push(name);
                } else {
                    plan.entry(phase).or_default().push(item);
                }
            }
        }
        // OSTree's `summary.sig` would not fit a `summary` that stays as it is.
        if let Some(indexes) = plan.get_mut(&Phase::Index) {
            indexes.retain(|item| !report.kept.iter().any(|kept| name(&item.entry) == format!("{kept}.sig")));
        }
        self.leave_out_attachments(&mut plan, left_out).await?;
        Ok(plan)
    }

    /// Returns the names of the files whose version the registry has in another build.
    async fn compare_versions(
        &self,
        items: &[Item],
        report: &mut Report,
    ) -> anyhow::Result<BTreeSet<String>> {
        let mut parts = BTreeMap::<&str, Vec<&Item>>::new();
        for item in items.iter().filter(|item| item.entry.repository.starts_with("artifacts/")) {
            parts.entry(&item.entry.repository).or_default().push(item);
        }
        let mut files = BTreeSet::new();
        for (part, items) in parts {
            if items.iter().all(|item| item.found == Some(item.entry.digest)) {
                continue;
            }
            let part: RepositoryName = part.parse()?;
            let entries: Vec<_> = items.iter().map(|item| &item.entry).collect();
            let others = other_builds(&self.api, &self.snapshot, &part, &entries).await;
            for other in others.with_context(|| format!("cannot compare the versions in {part}"))? {
                files.extend(other.tags.iter().map(|tag| format!("{part}:{tag}")));
                if other.difference != Difference::Replaced && !self.options.only_missing {
                    report.other_builds.push(format!("{} {}", owner_key(&part), other.release));
                }
            }
        }
        Ok(files)
    }

    /// Without its file, an attachment would be in no list, and count for ever.
    async fn leave_out_attachments(
        &self,
        plan: &mut Plan,
        mut left_out: Vec<SnapshotEntry>,
    ) -> anyhow::Result<()> {
        left_out.retain(|entry| entry.repository.starts_with("artifacts/"));
        while !left_out.is_empty() {
            let mut missing = BTreeSet::new();
            for SnapshotEntry { repository, digest, .. } in left_out.drain(..) {
                if resolve(&self.api, &repository, &digest.to_string()).await?.is_none() {
                    missing.insert((repository, name_of(&digest)));
                }
            }
            // The manifest may come back under another tag.
            for Item { entry, .. } in plan.values().flatten() {
                missing.remove(&(entry.repository.clone(), name_of(&entry.digest)));
            }
            let is_orphan = |item: &mut Item| {
                let subject = self.subject_name(&item.entry);
                subject.is_some_and(|subject| missing.contains(&(item.entry.repository.clone(), subject)))
            };
            for items in plan.values_mut() {
                left_out.extend(items.extract_if(.., is_orphan).map(|item| item.entry));
            }
        }
        Ok(())
    }

    /// The subject of an attachment, as cosign's tags name it.
    fn subject_name(&self, entry: &SnapshotEntry) -> Option<String> {
        let Some(tag) = &entry.tag else {
            let stored = self.snapshot.manifest(&entry.repository, entry.digest).ok()??;
            return stored.manifest.subject().map(|subject| name_of(&subject.digest));
        };
        named_after(&tag.parse().ok()?).map(str::to_owned)
    }

    fn file_name(&self, entry: &SnapshotEntry) -> Option<String> {
        let stored = self.snapshot.manifest(&entry.repository, entry.digest).ok()??;
        let annotations = &stored.manifest.layers().first()?.annotations;
        annotations
            .get("org.opencontainers.image.title")
            .filter(|_| entry.repository.starts_with("artifacts/"))
            .cloned()
    }

    async fn look_up(&self, entry: SnapshotEntry) -> anyhow::Result<Item> {
        let found = resolve(&self.api, &entry.repository, &reference(&entry)).await;
        Ok(Item { found: found.with_context(|| format!("cannot ask the core for {}", name(&entry)))?, entry })
    }

    async fn apply(&self, plan: &Plan, report: &mut Report) {
        let mut progress =
            Progress { stage: "restore", done: 0, total: plan.values().flatten().count() as u64 };
        for (phase, items) in plan {
            let failed_before = report.failures.len();
            // What has failed could not be added afterwards.
            if *phase == Phase::Freeze && failed_before > 0 {
                return;
            }
            let mut outcomes = stream::iter(items)
                .map(|item| async move { (item, self.push(item).await) })
                .buffered(AT_ONCE);
            while let Some((item, outcome)) = outcomes.next().await {
                let outcome = match outcome {
                    Ok(Some(last_step)) => self.api.send(last_step).await.map(drop),
                    outcome => outcome.map(drop),
                };
                let is_mark = matches!(phase, Phase::Begin | Phase::Freeze);
                report.count(
                    item,
                    if is_mark {
                        outcome.context("a snapshot needs the administrator's token")
                    } else {
                        outcome
                    },
                );
                if report.failures.len() >= FAILURES_MAX {
                    return;
                }
                progress.done += 1;
                (self.show)(progress);
            }
            // Later phases rely on earlier ones. But one lost manifest must not hold back the tags that do not need it.
            if report.failures.len() > failed_before && !matches!(phase, Phase::Untagged | Phase::Fetched) {
                return;
            }
        }
    }

    /// Leaves the request for the tag of an image to the caller. Lists show the last one first, so they must arrive in order.
    async fn push(&self, Item { entry, found }: &Item) -> anyhow::Result<Option<RequestBuilder>> {
        if self.options.dry_run {
            return Ok(None);
        }
        // A push to a tag gets a sha256 digest, so other manifests go to their digests and name the tag in the query.
        let is_by_tag = entry.tag.is_some() && entry.digest.algorithm() == Algorithm::Sha256;
        let to = if is_by_tag { reference(entry) } else { entry.digest.to_string() };
        // Also for a manifest that is present, since the registry may have lost its blobs.
        let request = match records::place_of(entry).and_then(|_| self.documents.get(&entry.repository)) {
            Some(document) => {
                let step = Step::put_manifest(&entry.repository, &to, Encoded::MEDIA_TYPE);
                self.api.request_for(&step).header(RESTORED_HEADER, "1").body(document.content.clone())
            }
            None => self
                .prepare(&entry.repository, entry.digest, &to, 0)
                .await?
                .context("the restore point lacks its manifest")?,
        };
        // The conditions protect what somebody has pushed since the comparison.
        let request = match found {
            Some(found) if *found == entry.digest => return Ok(None),
            _ if !is_by_tag => request.query(&[("tag", &entry.tag)]),
            Some(found) => request.header(IF_MATCH, format!("\"{found}\"")),
            None => request.header(IF_NONE_MATCH, "*"),
        };
        if entry.tag.is_some() && !entry.repository.starts_with("artifacts/") {
            return Ok(Some(request.header(PUSHED_HEADER, entry.pushed.format(&Rfc3339)?)));
        }
        self.api.send(request).await.map(|_| None)
    }

    /// Pushes what a manifest needs, and returns the request that pushes it, if the snapshot has it.
    async fn prepare(
        &self,
        repository: &str,
        digest: Digest,
        reference: &str,
        depth: u8,
    ) -> anyhow::Result<Option<RequestBuilder>> {
        anyhow::ensure!(depth < DEPTH_MAX, "its manifests are nested more than {DEPTH_MAX} deep");
        let Some(stored) = self.snapshot.manifest(repository, digest)? else { return Ok(None) };
        for blob in stored.manifest.blobs() {
            if self.snapshot.has_blob(repository, &blob.digest)? {
                let content = async || Ok(Body::wrap_stream(self.snapshot.read_blob(blob).await?));
                let pushed = push_blob(&self.api, repository, blob, content).await;
                pushed.with_context(|| format!("cannot copy {} from the backup", blob.digest))?;
            }
        }
        for child in stored.manifest.children() {
            let reference = child.digest.to_string();
            if resolve(&self.api, repository, &reference).await?.is_none()
                && let Some(request) =
                    Box::pin(self.prepare(repository, child.digest, &reference, depth + 1)).await?
            {
                self.api.send(request).await?;
            }
        }
        let step = Step::put_manifest(repository, reference, stored.manifest.media_type().as_str());
        Ok(Some(self.api.request_for(&step).header(RESTORED_HEADER, "1").body(stored.content)))
    }
}

fn reference(entry: &SnapshotEntry) -> String {
    entry.tag.clone().unwrap_or_else(|| entry.digest.to_string())
}

fn name(entry: &SnapshotEntry) -> String {
    let separator = if entry.tag.is_some() { ':' } else { '@' };
    format!("{}{separator}{}", entry.repository, reference(entry))
}

// === impl Item ===

impl Item {
    fn has_moved(&self) -> bool {
        self.found.is_some_and(|found| found != self.entry.digest)
    }
}

// === impl Report ===

impl Report {
    fn count(&mut self, item: &Item, outcome: anyhow::Result<()>) {
        match outcome {
            Err(error) => self.failures.push(format!("{}: {error:#}", name(&item.entry))),
            Ok(()) if item.found == Some(item.entry.digest) => self.present += 1,
            Ok(()) => {
                self.restored += 1;
                self.replaced.extend(item.has_moved().then(|| name(&item.entry)));
            }
        }
    }

    fn is_refused(&self) -> bool {
        !self.conflicts.is_empty() || !self.other_builds.is_empty()
    }

    fn print(&self, address: &str) {
        let Self {
            snapshot,
            dry_run,
            repositories,
            restored,
            present,
            replaced,
            kept,
            conflicts,
            other_builds,
            failures,
            settings,
            remarks: Remarks { notes, left_out },
            files,
        } = self;
        if !self.is_refused() {
            let verb = if *dry_run { "Would restore" } else { "Restored" };
            println!(
                "{verb} {restored} tags and manifests of restore point {snapshot} to {address}, which had {present} already."
            );
            repositories.iter().for_each(|name| println!("repository: {}", names::short(name)));
        }
        notes.iter().for_each(|note| eprintln!("gossamer: {}", print::visible(note)));
        for (label, listed) in [
            ("settings", settings),
            ("replaced", replaced),
            ("kept", kept),
            ("changed", conflicts),
            ("published anew", other_builds),
            ("failed", failures),
        ] {
            for name in listed {
                println!("{label}: {}", names::shortened(name));
                files.get(name).iter().for_each(|file| println!("  the file {file:?}"));
            }
        }
        left_out.iter().for_each(|reason| println!("left out: {}", print::visible(reason)));
    }

    fn check(&self, may_leave_out: bool) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.other_builds.is_empty(),
            Failure::new(
                Class::Failed,
                format!(
                    "nothing was restored, because versions would have two builds ({})",
                    self.other_builds.len()
                )
            )
            .advise(
                "Add --only-missing to leave them as they are. For the old build, first run \
                 `gossamer package delete REPOSITORY NAME@VERSION --forget`."
            )
        );
        anyhow::ensure!(
            self.conflicts.is_empty(),
            Failure::new(
                Class::Failed,
                format!(
                    "nothing was restored, because tags have changed since the restore point ({})",
                    self.conflicts.len()
                )
            )
            .advise("Add --overwrite to move them back, or --only-missing to leave them.")
        );
        anyhow::ensure!(
            self.failures.is_empty(),
            Failure::new(
                Class::Failed,
                format!("the restore is incomplete: {} failures", self.failures.len())
            )
            .advise("Remove their cause, and run the command again to continue.")
        );
        anyhow::ensure!(
            may_leave_out || self.remarks.left_out.is_empty(),
            Failure::new(
                Class::Ailing,
                format!("the restore leaves settings out ({})", self.remarks.left_out.len())
            )
            .advise("Set them yourself, or add --only-missing to do without them.")
        );
        Ok(())
    }
}

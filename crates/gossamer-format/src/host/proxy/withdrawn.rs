//! The versions that were fetched, and that the upstream has taken down since. That often means malware.

use std::collections::{BTreeSet, HashSet};
use std::sync::PoisonError;
use std::time::Duration;

use gossamer_guards::calls::STATE_HEADER;
use gossamer_sdk::Finding;
use time::OffsetDateTime;
use tokio::time::Instant;

use super::status::Topic;
use super::stored_index::{IndexName, UpstreamIndex};
use super::{Proxy, Remote, reconcile};
use crate::host::origin;
use crate::host::store::{Repository, hashed};
use crate::{Facts, File, Result, rules};

const RECORDS: &str = "withdrawn/";
/// The group of the records that a 404 for the whole index has caused.
const VANISHED: &str = "vanished";
/// For a team that has decided to keep the version.
const REPORTED_FOR: time::Duration = time::Duration::days(30);
const REPORTED_MAX: usize = 100;
/// Another instance may have changed the records.
const READ_EVERY: Duration = Duration::from_secs(60);

const ADVICE: &str = "Find out why: upstreams take down malware. `gossamer package purge REPOSITORY NAME` deletes the \
    stored files. If a build needs the version, and does not find it, `gossamer repo set REPOSITORY --relist \
    NAME@VERSION` lists it again. In NuGet, `gossamer block add` keeps floating versions from it.";

/// The records as they were last read.
#[derive(Default)]
pub(super) struct Known {
    read: Option<Instant>,
    versions: Vec<String>,
    /// The packages whose whole index has gone.
    vanished: HashSet<String>,
}

impl Proxy {
    /// The repositories of which this instance reports versions.
    pub(in crate::host) fn with_withdrawn(&self) -> BTreeSet<Repository> {
        let links = self.links();
        let reporting = links.values().filter(|link| {
            !link.withdrawn.lock().unwrap_or_else(PoisonError::into_inner).versions.is_empty()
        });
        reporting.map(|link| link.repository.clone()).collect()
    }

    pub(super) fn withdrawn_finding(&self) -> Option<Finding> {
        let mut evidence = Vec::new();
        for (repository, link) in self.links().iter() {
            let known = link.withdrawn.lock().unwrap_or_else(PoisonError::into_inner);
            let repository = repository.trim_start_matches("artifacts/");
            evidence.extend(known.versions.iter().map(|version| format!("{repository}: {version}")));
        }
        evidence.sort();
        // Warning `upstream-withdrawn`: Within the last 30 days, an upstream has taken down a version that a repository
        // has fetched and still serves.
        (!evidence.is_empty()).then(|| Finding::new("upstream-withdrawn", evidence, ADVICE))
    }
}

impl Remote {
    /// Compares what an index has listed `before` with what it lists `now`. A failure must not keep the index back.
    pub(super) async fn note_withdrawn(
        &self,
        index: &IndexName,
        fetched: &[File],
        before: &[File],
        now: &[File],
    ) {
        if let Err(error) = self.write_withdrawn(index, fetched, before, now).await {
            self.record(Topic::Storage, &index.name, Some(&error));
        }
    }

    async fn write_withdrawn(
        &self,
        index: &IndexName,
        fetched: &[File],
        before: &[File],
        now: &[File],
    ) -> Result<()> {
        let fetched: HashSet<_> = fetched.iter().filter(|file| !file.version.is_empty()).map(label).collect();
        if fetched.is_empty() {
            return Ok(());
        }
        let listed: HashSet<_> = now.iter().map(label).filter(|label| fetched.contains(label)).collect();
        let (returned, noted): (Vec<_>, Vec<_>) = self
            .records(&index.package, RECORDS)
            .await?
            .into_iter()
            .partition(|row| row.file.facts.parse::<String>().is_ok_and(|label| listed.contains(&label)));
        let mut has_changed = !returned.is_empty();
        self.delete_records(returned).await?;
        let mut noted: HashSet<String> = noted.iter().filter_map(|row| row.file.facts.parse().ok()).collect();
        for file in before.iter().filter(|file| !self.is_passing(file, index)) {
            let label = label(file);
            if fetched.contains(&label) && !listed.contains(&label) && noted.insert(label.clone()) {
                let record = File::new(format!("{RECORDS}{}", hashed(&label)), &file.package, "");
                let group = if now.is_empty() { VANISHED } else { "" }.to_owned();
                let published = Some(OffsetDateTime::now_utc());
                self.put_record(File { facts: Facts::new(&label)?, published, group, ..record }, "".into())
                    .await?;
                has_changed = true;
            }
        }
        if has_changed {
            self.read_withdrawn().await?;
        }
        Ok(())
    }

    /// What a new index keeps beside the entries that are `listed`.
    pub(super) fn withdrawn_entries(
        &self,
        index: &IndexName,
        last: &UpstreamIndex,
        listed: &[File],
        fetched: &[File],
    ) -> Vec<File> {
        let stored: Vec<_> =
            fetched.iter().filter(|file| !self.host.format.is_metadata(file)).cloned().collect();
        // Earlier releases have dropped the entries. A stored file has most of its own.
        let has_entries = !index.package.is_empty() && listed.iter().any(|file| file.url.is_some());
        let described = stored.iter().filter(|file| has_entries && file.facts.as_str() != "null");
        let described: Vec<_> =
            described.map(|file| File { url: Some(file.name.clone()), ..file.clone() }).collect();
        let known = last.files.iter().chain(&last.withdrawn).chain(&described);
        reconcile::withdrawn(listed, known.filter(|file| !self.is_passing(file, index)), &stored)
    }

    /// Returns the withdrawn entries that clients see: unchanged if they are relisted, and otherwise as yanked.
    pub(super) async fn listed_again(&self, withdrawn: Vec<File>, package: &str) -> Result<Vec<File>> {
        let mut files = Vec::new();
        for file in withdrawn.into_iter().filter(|file| package.is_empty() || file.package == package) {
            if self.is_relisted(&file) {
                files.push(file);
            } else {
                files.extend(self.host.format.yanked(&file, None)?);
            }
        }
        Ok(files)
    }

    /// The stored index of a package that the upstream has lost as a whole. Where it can, it keeps ranges from it.
    pub(super) fn yank_vanished(&self, files: &mut [File], package: &str) -> Result<()> {
        if package.is_empty() || !self.has_vanished(package) {
            return Ok(());
        }
        for file in files {
            if !self.is_relisted(file)
                && let Some(yanked) = self.host.format.yanked(file, None)?
            {
                *file = yanked;
            }
        }
        Ok(())
    }

    fn is_relisted(&self, file: &File) -> bool {
        self.settings.relisted.iter().any(|pattern| self.host.is_named(pattern, file))
    }

    /// An index of all packages may tell clients that their copy of a package's index is still that of the upstream.
    /// Ours differs if a version is relisted, and may differ wherever guards hide versions.
    pub(super) fn outdate_changed(&self, entries: &mut [File]) -> Result<()> {
        let names: Vec<_> =
            self.settings.relisted.iter().map(|pattern| rules::split_version(pattern).0).collect();
        let may_hide = origin::header(STATE_HEADER).is_some();
        let may_differ =
            |entry: &&mut File| may_hide || names.iter().any(|name| self.host.is_named(name, entry));
        let naming = entries.iter_mut().filter(|entry| entry.version.is_empty());
        naming.filter(may_differ).try_for_each(|entry| self.host.format.outdate(entry))
    }

    /// As `NAME@VERSION`, however long ago.
    pub(in crate::host) async fn all_withdrawn(&self) -> Result<Vec<String>> {
        let rows = self.records("", RECORDS).await?;
        let mut versions: Vec<String> = rows.iter().filter_map(|row| row.file.facts.parse().ok()).collect();
        versions.sort();
        Ok(versions)
    }

    /// Whether an index lists it only until the next one comes: a snapshot's build, or the head of a branch.
    fn is_passing(&self, file: &File, index: &IndexName) -> bool {
        let groups = &self.host.description.forgotten_groups;
        file.name == index.name || groups.iter().any(|group| rules::matches(group, &file.group))
    }

    pub(in crate::host) fn has_vanished(&self, package: &str) -> bool {
        let known = self.withdrawn.lock().unwrap_or_else(PoisonError::into_inner);
        known.vanished.iter().any(|other| package.is_empty() || other == package)
    }

    /// Keeps `doctor` informed while the repository is in use.
    pub(super) async fn recall_withdrawn(&self) {
        {
            let mut known = self.withdrawn.lock().unwrap_or_else(PoisonError::into_inner);
            if known.read.is_some_and(|read| read.elapsed() < READ_EVERY) {
                return;
            }
            known.read = Some(Instant::now());
        }
        // The request that this is part of meets the same failure, and reports it.
        self.read_withdrawn().await.ok();
    }

    /// As `NAME@VERSION`, the latest first.
    pub(in crate::host) async fn read_withdrawn(&self) -> Result<Vec<String>> {
        let mut rows = self.records("", RECORDS).await?;
        rows.retain(|row| {
            !self.settings.frozen && row.file.published > Some(OffsetDateTime::now_utc() - REPORTED_FOR)
        });
        rows.sort_by_key(|row| std::cmp::Reverse(row.file.published));
        let versions: Vec<_> =
            rows.iter().filter_map(|row| row.file.facts.parse().ok()).take(REPORTED_MAX).collect();
        let mut known = self.withdrawn.lock().unwrap_or_else(PoisonError::into_inner);
        known.versions.clone_from(&versions);
        known.vanished =
            rows.into_iter().filter(|row| row.file.group == VANISHED).map(|row| row.file.package).collect();
        Ok(versions)
    }
}

fn label(file: &File) -> String {
    format!("{}@{}", file.package, file.version)
}

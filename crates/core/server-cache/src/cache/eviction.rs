//! Deletes the manifests that were pulled longest ago. Garbage collection then removes their blobs from the store.

mod plan;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::Error;
use gossamer_registry::clean_up::KeepRules;
use gossamer_server_base::{info, warn};
use time::OffsetDateTime;
use tokio::time::{Instant, sleep, timeout};

use self::plan::{Cached, Limits, plan};
use super::attachments::{INDEXES_MAX, subject_of};
use super::pulls::{Mark, Note};
use super::{Cache, images};

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

impl Cache {
    pub(super) async fn keep_evicting(self: Arc<Self>) {
        loop {
            let began = Instant::now();
            match self.evict(OffsetDateTime::now_utc()).await {
                Ok(0) => {}
                Ok(manifests) => info!(cache = %self.config.prefix, manifests, "Evicted from a cache"),
                Err(error) => {
                    warn!(cache = %self.config.prefix, error = %Chain(&error), "Cannot evict from a cache, will try again")
                }
            }
            // It reads the whole cache, so it gets a twentieth of the time at most.
            sleep((20 * began.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            match self.config.bytes_max {
                Some(_) => drop(timeout(PAUSE_MAX, self.grown.notified()).await),
                None => sleep(PAUSE_MAX).await,
            }
        }
    }

    pub(super) async fn evict(self: &Arc<Self>, now: OffsetDateTime) -> Result<usize, Error> {
        let notes = self.notes().await?;
        let repositories = notes.iter().map(|note| &note.repository).collect();
        self.take_first_tags(repositories).await;
        let rules = self.registry.keep_rules().await?;
        let positions =
            notes.iter().enumerate().map(|(at, note)| ((&note.repository, note.digest), at)).collect();
        let mut cached = Vec::new();
        for note in &notes {
            cached.push(self.describe(note, &positions, &rules).await?);
        }
        let days = Some(self.config.keep_days).filter(|days| *days > 0);
        let oldest = days.map(|days| now - time::Duration::days(days.into()));
        self.keep_what_upstreams_lack(&notes, &mut cached, oldest).await;
        let plan = plan(&cached, Limits { now, oldest, bytes_max: self.config.bytes_max });
        let mut evicted = 0;
        for note in plan.evicted.into_iter().filter_map(|at| notes.get(at)) {
            // Its parts may come later in the plan.
            if !self.is_unchanged(note).await? {
                self.grown.notify_one();
                break;
            }
            // Without its note, what an undo brings back would pass for pushed.
            if self.registry.is_restorable(note.repository.clone(), note.digest).await? {
                continue;
            }
            self.delete(&note.repository, &note.digest).await?;
            self.delete(&self.pulls, &note.own).await?;
            // If it was pulled in between, it would pass for a pushed one, whose tags never move.
            if self.registry.manifest(&note.repository, &note.digest.into()).await.is_ok() {
                self.note_pull(&note.repository, &note.digest).await?;
            }
            evicted += 1;
        }
        if let Some(oldest) = oldest {
            self.evict_lists(oldest).await?;
        }
        let label = [("cache", self.config.prefix.to_string())];
        metrics::gauge!("gossamer_cache_stored_bytes", &label).set(plan.bytes as f64);
        metrics::counter!("gossamer_cache_evicted_total", &label).increment(evicted as u64);
        Ok(evicted)
    }

    /// None if the upstream does not answer, or is not asked.
    pub async fn is_at_upstream(
        self: &Arc<Self>,
        repository: &RepositoryName,
        manifest: &Digest,
    ) -> Option<bool> {
        if self.config.offline {
            return None;
        }
        self.proxied(repository)?.can_fetch(manifest).await.ok()
    }

    /// Age alone evicts only what the upstream can supply again.
    async fn keep_what_upstreams_lack(
        self: &Arc<Self>,
        notes: &[Note],
        cached: &mut [Cached],
        oldest: Option<OffsetDateTime>,
    ) {
        let children: HashSet<_> = cached.iter().flat_map(|one| one.children.clone()).collect();
        let mut is_down = false;
        for (at, (note, one)) in notes.iter().zip(cached).enumerate() {
            let is_old = oldest.is_some_and(|oldest| note.pulled < oldest)
                && !one.is_protected
                && !one.is_left_to_rule;
            let is_image = !children.contains(&at)
                && one.subject.is_none()
                && (one.is_whole || !one.children.is_empty());
            if !is_old || !is_image || self.proxied(&note.repository).is_none() {
                continue;
            }
            let answer =
                if is_down { None } else { self.is_at_upstream(&note.repository, &note.digest).await };
            is_down = answer.is_none();
            one.is_last_copy = answer != Some(true);
        }
    }

    async fn describe(
        self: &Arc<Self>,
        note: &Note,
        positions: &HashMap<(&RepositoryName, Digest), usize>,
        rules: &KeepRules,
    ) -> Result<Cached, Error> {
        let mut cached = Cached::new(note.pulled);
        let Some(proxied) = self.proxied(&note.repository) else { return Ok(cached) };
        let Some(stored) = proxied.stored(&note.digest.into()).await? else { return Ok(cached) };
        let position = |digest| positions.get(&(&note.repository, digest)).copied();
        let tags = self.registry.tags_of(&note.repository, &note.digest).await?;
        if let Some((_, rule)) = rules.of(&note.repository) {
            let unused = (OffsetDateTime::now_utc() - note.pulled).whole_seconds().unsigned_abs();
            cached.is_protected =
                tags.iter().any(|tag| rule.protects_image(note.repository.as_str(), tag.as_str()));
            cached.is_left_to_rule = (!rule.keeps_all() && tags.iter().any(|tag| subject_of(tag).is_none()))
                || rule.longest_seconds().is_some_and(|seconds| unused < seconds);
        }
        let attested = proxied.attested_by(&stored).await?;
        let subject = stored.manifest.subject().map(|subject| subject.digest).or(attested);
        cached.subject = subject.or_else(|| tags.iter().find_map(subject_of)).and_then(position);
        cached.is_used_alone = cached.subject.is_some()
            && self.marked(&note.repository, &note.digest, Mark::Layers).await?.is_some();
        cached.children = images::children(&stored.manifest).filter_map(position).collect();
        let blobs: Vec<_> = images::blobs(&stored.manifest).map(|blob| blob.digest).collect();
        for blob in &blobs {
            cached.blobs.extend(proxied.stored_size(blob).await?.map(|size| (*blob, size)));
        }
        // The cache fetches an attestation by itself, which must not make its index look pulled.
        cached.is_whole = attested.is_none()
            && !blobs.is_empty()
            && cached.blobs.len() == blobs.len()
            && !(tags.is_empty() && self.is_superseded(note).await?);
        Ok(cached)
    }

    /// Whether a manifest without a tag was fetched for one that has moved on before anybody pulled it.
    async fn is_superseded(&self, Note { repository, digest, .. }: &Note) -> Result<bool, Error> {
        if self.marked(repository, digest, Mark::Prefetched).await?.is_none()
            || self.marked(repository, digest, Mark::Layers).await?.is_some()
        {
            return Ok(false);
        }
        for index in self.registry.parents(repository, digest, INDEXES_MAX).await? {
            if !self.registry.tags_of(repository, &index).await?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn delete(&self, repository: &RepositoryName, manifest: &Digest) -> Result<(), Error> {
        match self.registry.delete_manifest(repository, manifest, self.author()).await {
            Ok(_) | Err(Error::ManifestUnknown(_) | Error::NameUnknown(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

//! Finds all that a copy of images consists of, checks it as a whole, and carries it out. Blobs are only mounted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use gossamer_oci::attachments::{AttachedTags, RELATED_MAX, Update, Walk, is_attached};
use gossamer_oci::files::check::{Check, Growth, Usage};
use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Condition, Error, Page, PutManifest, StoredManifest};
use gossamer_server_gateway::admission::{Coming, Source};

use super::selection::{COPIES_MAX, Selection, too_large, too_many, update};
use crate::http::v2::error::Failure;
use crate::http::v2::guards::{copies, snapshots};
use crate::http::v2::{Call, manifests};

/// Enough for the catalog to commit them in groups.
const MOUNTS_AT_ONCE: usize = 32;

/// A copy that has passed every check that a client's pulls and pushes would have to pass.
pub(super) struct Plan<'a> {
    from: &'a RepositoryName,
    to: &'a RepositoryName,
    force: bool,
    /// All manifests of the copy, also those that the target has.
    manifests: BTreeSet<Digest>,
    /// What the target lacks, in the order of the pushes.
    steps: Vec<Step>,
    growth: Growth,
    /// The manifests and blobs in `growth`.
    counted: BTreeSet<Digest>,
    pub(super) counts: Counts,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) copied: u64,
    pub(super) present: u64,
    pub(super) attachments: u64,
}

/// The push of one manifest.
struct Step {
    digest: Digest,
    /// The tags that it sets, each with the manifest that it names in the target now.
    tags: BTreeMap<Tag, Option<Digest>>,
}

/// Goes through the tags of the source, and without patterns also through its other images.
pub(super) async fn select(
    call: &Call<'_>,
    from: &RepositoryName,
    patterns: &[String],
) -> Result<Selection, Failure> {
    let mut selection = Selection::new(patterns)?;
    let mut page = Page::default();
    loop {
        let tags = call.registry().tag_digests(from, &page).await?;
        page.after = tags.last().map(|(last, _)| last.to_string());
        if page.after.is_none() {
            break;
        }
        for (tag, digest) in tags {
            selection.add(tag, digest)?;
            tokio::task::consume_budget().await;
        }
    }
    if patterns.is_empty() {
        select_untagged(call, from, &mut selection).await?;
    }
    selection.require_matched(from)?;
    Ok(selection)
}

async fn select_untagged(
    call: &Call<'_>,
    from: &RepositoryName,
    selection: &mut Selection,
) -> Result<(), Failure> {
    let mut after = String::new();
    loop {
        let rows = call.registry().digest_rows(from.clone(), after).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last.digest.to_string();
        for row in rows.iter().filter(|row| !row.is_reachable) {
            if let Some(stored) = find(call, from, Reference::Digest(row.digest)).await? {
                selection.add_untagged(&stored, row.pushed)?;
            }
        }
    }
}

/// No deployment runs an image without a tag that the source refuses, such as the blocked one that a fix has replaced.
pub(super) async fn leave_out_refused(
    call: &Call<'_>,
    from: &RepositoryName,
    selection: &mut Selection,
) -> Result<(), Failure> {
    for digest in selection.untagged.keys().copied().collect::<Vec<_>>() {
        if let Some(stored) = find(call, from, Reference::Digest(digest)).await?
            && copies::is_denied(call, from, &stored).await
        {
            selection.untagged.remove(&digest);
        }
    }
    Ok(())
}

// === impl Plan ===

impl<'a> Plan<'a> {
    /// The caller has checked that the user may pull from the source, and push to the target.
    pub(super) async fn checked(
        call: &Call<'_>,
        (from, to): (&'a RepositoryName, &'a RepositoryName),
        selection: &Selection,
        force: bool,
    ) -> Result<Self, Failure> {
        let mut plan = Self {
            from,
            to,
            force,
            manifests: BTreeSet::new(),
            steps: Vec::new(),
            growth: Growth::new(),
            counted: BTreeSet::new(),
            counts: Counts::default(),
        };
        for (digest, tags) in plan.gather(call, selection).await? {
            let stored = plan.read(call, digest).await?;
            if let Some(step) = plan.compare(call, &stored, tags).await? {
                plan.check(call, &stored, &step).await?;
                plan.steps.push(step);
            }
        }
        Ok(plan)
    }

    /// Finds all manifests. Returns them with their tags, in the order of the pushes.
    async fn gather(
        &mut self,
        call: &Call<'_>,
        selection: &Selection,
    ) -> Result<Vec<(Digest, BTreeSet<Tag>)>, Failure> {
        let mut order = Vec::new();
        let mut tags = BTreeMap::<Digest, BTreeSet<Tag>>::new();
        let mut reads = 0;
        // A clean-up keeps the images that were pushed last, so they arrive in the order in which the source got them.
        let mut pushed = BTreeMap::new();
        for (tag, top) in &selection.tags {
            tags.entry(*top).or_default().insert(tag.clone());
            let time = call.registry().tag_time(self.from, tag).await?;
            let latest = pushed.entry(top).or_insert(time);
            *latest = time.max(*latest);
        }
        pushed.extend(selection.untagged.iter().map(|(top, time)| (top, Some(*time))));
        let mut tops = Vec::from_iter(pushed);
        tops.sort_by_key(|(_, time)| *time);
        for (top, _) in tops {
            if self.manifests.contains(top) {
                continue;
            }
            let related = self.walk(call, *top, &selection.attached).await?;
            reads += related.len();
            if reads > COPIES_MAX {
                return Err(too_large());
            }
            for (digest, attached) in related {
                tags.entry(digest).or_default().extend(attached);
                if self.manifests.insert(digest) {
                    order.push(digest);
                }
            }
        }
        Ok(order.into_iter().map(|digest| (digest, tags.remove(&digest).unwrap_or_default())).collect())
    }

    /// All that one tag leads to.
    async fn walk(
        &self,
        call: &Call<'_>,
        top: Digest,
        attached: &AttachedTags,
    ) -> Result<Vec<(Digest, Vec<Tag>)>, Failure> {
        let mut walk = Walk::new(top, attached);
        while let Some(digest) = walk.unread() {
            let Some(stored) = find(call, self.from, Reference::Digest(digest)).await? else {
                if digest == top {
                    return Err(changed(self.from));
                }
                // An index can list blobs, too. Whether a platform is missing shows when the index is checked.
                continue;
            };
            let referrers = referrers(call, self.from, &digest).await?;
            walk.found(digest, stored.manifest.children(), &referrers).map_err(too_many)?;
        }
        Ok(walk.order())
    }

    /// Counts the manifest and its tags. Returns its push, unless the target has all of it.
    async fn compare(
        &mut self,
        call: &Call<'_>,
        stored: &StoredManifest,
        tags: BTreeSet<Tag>,
    ) -> Result<Option<Step>, Failure> {
        let to = self.to;
        let is_referrer = stored.manifest.subject().is_some();
        let is_found_by_digest = tags.is_empty() || is_referrer;
        let mut is_attachment = is_referrer;
        let mut step = Step { digest: stored.digest, tags: BTreeMap::new() };
        for tag in tags {
            let is_of_image = !is_attached(&tag, &stored.digest);
            is_attachment |= !is_of_image;
            let present = find(call, to, Reference::Tag(tag.clone())).await?;
            match update(&tag, stored, present.as_deref()) {
                Update::Keep => self.counts.present += u64::from(is_of_image),
                Update::Conflict if !self.force => {
                    let other = if is_of_image {
                        "names another image"
                    } else {
                        "has signatures or attestations that the source lacks"
                    };
                    return Err(Failure::Conflict(format!(
                        "{to}:{tag} {other}; to replace it, use --force (in the API: force)"
                    )));
                }
                Update::Move | Update::Conflict => {
                    self.counts.copied += u64::from(is_of_image);
                    step.tags.insert(tag, present.map(|present| present.digest));
                }
            }
        }
        let is_due = !step.tags.is_empty()
            || (is_found_by_digest && find(call, to, Reference::Digest(stored.digest)).await?.is_none());
        self.counts.attachments += u64::from(is_due && is_attachment);
        Ok(is_due.then_some(step))
    }

    async fn check(
        &mut self,
        call: &Call<'_>,
        stored: &Arc<StoredManifest>,
        step: &Step,
    ) -> Result<(), Failure> {
        let between = (self.from, self.to);
        let tags: Vec<Tag> = step.tags.keys().cloned().collect();
        if tags.is_empty() {
            copies::manifest(call, between, None, stored).await?;
        }
        for tag in &tags {
            copies::manifest(call, between, Some(tag), stored).await?;
        }
        let mut contents: BTreeSet<_> = self.blobs(call, stored).await?.into_iter().collect();
        // A platform is pushed before the index that is signed for it, so the policy is shown what is still to come.
        let source = Source::Coming(Coming { from: self.from, manifests: &self.manifests });
        copies::push(call, self.to, &tags, stored, source).await?;

        contents.insert(stored.digest);
        let mut check = Check::new(self.from.clone(), self.growth.clone());
        check.counted = contents.intersection(&self.counted).copied().collect();
        let mut pushes = vec![(None, Arc::clone(stored))];
        pushes.extend(tags.into_iter().map(|tag| (Some(tag), Arc::clone(stored))));
        self.growth = call.registry().check_quotas(self.to, pushes, check).await?;
        if !self.growth.is_empty() {
            self.counted.extend(contents);
        }
        Ok(())
    }

    /// Fails if a quota has no room for this in `repository` besides the copy.
    pub(super) async fn check_room(
        &self,
        call: &Call<'_>,
        repository: &RepositoryName,
        besides: Usage,
    ) -> Result<(), Failure> {
        let check = Check { besides, ..Check::new(self.from.clone(), self.growth.clone()) };
        call.registry().check_quotas(repository, Vec::new(), check).await?;
        Ok(())
    }

    /// Each step leaves the target consistent, so repeating an interrupted copy completes it.
    pub(super) async fn carry_out(&self, call: &Call<'_>) -> Result<(), Failure> {
        for step in &self.steps {
            // Somebody may have made the target a snapshot since the check.
            snapshots::require_mutable(call, self.to).await?;
            let stored = self.read(call, step.digest).await?;
            let blobs = self.blobs(call, &stored).await?;
            for blobs in blobs.chunks(MOUNTS_AT_ONCE) {
                let mounts: Vec<_> =
                    blobs.iter().map(|blob| call.registry().mount(self.to, blob, self.from)).collect();
                if try_join_all(mounts).await?.contains(&false) {
                    return Err(changed(self.from));
                }
            }
            let tags: Vec<Tag> = step.tags.keys().cloned().collect();
            if tags.is_empty() {
                self.push(call, &stored, step, &[]).await?;
            }
            for tags in tags.chunks(manifests::TAGS_MAX) {
                self.push(call, &stored, step, tags).await?;
            }
        }
        Ok(())
    }

    /// Stores the manifest with these of the step's tags, unless somebody has set one of them since the check.
    async fn push(
        &self,
        call: &Call<'_>,
        stored: &StoredManifest,
        step: &Step,
        tags: &[Tag],
    ) -> Result<(), Failure> {
        let mut kept = Vec::new();
        for tag in tags {
            let expected = step.tags.get(tag).copied().flatten();
            let is_replaced = expected.is_some()
                && find(call, self.to, Reference::Tag(tag.clone())).await?.map(|present| present.digest)
                    == expected;
            if !is_replaced {
                kept.push(tag.clone());
            }
        }
        let put = PutManifest {
            repository: self.to.clone(),
            reference: Reference::Digest(stored.digest),
            tags: tags.to_vec(),
            content_type: Some(stored.manifest.media_type().clone()),
            condition: Condition::default(),
            kept,
            content: stored.content.clone(),
            author: manifests::author(call),
        };
        match call.registry().put_manifest(put).await {
            Ok(_) => Ok(()),
            Err(Error::TagKept(_)) => Err(changed(self.to)),
            Err(error) => Err(error.into()),
        }
    }

    /// The blobs of a manifest. Fails if the source lacks a part of it, as a cache does until that part is pulled.
    async fn blobs(&self, call: &Call<'_>, stored: &StoredManifest) -> Result<Vec<Digest>, Failure> {
        let manifest = &stored.manifest;
        let mut parts: Vec<&Descriptor> = manifest.config().into_iter().chain(manifest.layers()).collect();
        parts.extend(manifest.children().iter().filter(|child| !self.manifests.contains(&child.digest)));
        let mut blobs = Vec::new();
        for part in parts {
            match call.registry().blob(self.from, &part.digest).await {
                Ok(_) => blobs.push(part.digest),
                // Clients get such a layer elsewhere.
                Err(Error::BlobUnknown(_)) if !part.media_type.is_distributable() => {}
                Err(Error::BlobUnknown(_)) => {
                    return Err(Failure::Conflict(format!(
                        "{}@{} lacks its part {}: push the image again, or pull all of it through the cache",
                        self.from, stored.digest, part.digest
                    )));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(blobs)
    }

    /// Manifests are read again at each stage, so that only one is in memory.
    async fn read(&self, call: &Call<'_>, digest: Digest) -> Result<Arc<StoredManifest>, Failure> {
        let found = find(call, self.from, Reference::Digest(digest)).await?;
        found.ok_or_else(|| changed(self.from))
    }
}

pub(super) async fn find(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: Reference,
) -> Result<Option<Arc<StoredManifest>>, Error> {
    match call.registry().manifest(repository, &reference).await {
        Ok(stored) => Ok(Some(stored)),
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// It stops once there are more than a walk takes.
async fn referrers(
    call: &Call<'_>,
    repository: &RepositoryName,
    subject: &Digest,
) -> Result<Vec<Digest>, Error> {
    let mut all = Vec::new();
    let mut page = Page::default();
    loop {
        let listing = call.registry().referrers(repository, subject, None, &page).await?;
        all.extend(listing.items.iter().map(|referrer| referrer.digest));
        if !listing.more || all.len() > RELATED_MAX {
            return Ok(all);
        }
        page.after = listing.items.last().map(|last| last.digest.to_string());
    }
}

fn changed(repository: &RepositoryName) -> Failure {
    Failure::Conflict(format!("{repository} was changed during the copy: repeat the command"))
}

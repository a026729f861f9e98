//! Takes along what is attached to the files of a promotion or a snapshot: signatures, attestations, SBOMs and reports.
//!
//! Attachments are copied before their files, so an admission policy finds them when it judges a file's push.

use std::collections::BTreeSet;

use futures::future::{BoxFuture, try_join_all};
use gossamer_oci::attachments::{AttachedTags, RELATED_MAX, TooMany, Update, Walk, is_attached};
use gossamer_oci::refusal::Code;
use serde_json::{Value, json};

use super::omissions::Omissions;
use crate::beskar::ApiError;
use crate::client::copy::{Attachment, Checked};
use crate::{
    ClientError, Delegation, Digest, Manifest, Precondition, Reference, RegistryClient, RepositoryName, Tag,
    TagEntry, layout,
};

/// The files whose attachments are read or copied at once: enough for the core to commit in groups.
const FILES_AT_ONCE: usize = 16;

/// Beyond this many files with referrers, the core is asked about each file instead.
const SUBJECTS_MAX: usize = 1_000_000;

/// The artifact type of what jobs attach.
const REPORT_TYPE: &str = "application/vnd.gossamer.report.v1+json";

/// The attachments that one part of the target lacks.
pub(super) struct Attachments<'a> {
    registry: &'a RegistryClient,
    from: &'a RepositoryName,
    to: &'a RepositoryName,
    /// Whether a tag may move although the target loses signatures by that.
    force: bool,
    is_surveyed: bool,
    /// The manifests of the source that have referrers. None if any may have some.
    subjects: Option<BTreeSet<Digest>>,
    tags: AttachedTags,
    /// The files that were looked at. Several tags can name one.
    seen: BTreeSet<Digest>,
    /// For each file, in the order of their pushes.
    due: Vec<Vec<Attachment>>,
    /// The files that the target has under another manifest, which their attachments do not name.
    stranded: Vec<String>,
}

/// What became of the attachments of all parts, and of the files that a promotion has left out.
#[derive(Default)]
pub(super) struct Brought {
    copied: usize,
    refused_reports: BTreeSet<Digest>,
    pub(super) omissions: Omissions,
}

/// Whether the tag goes only where its subject goes. A file stays a file, whatever its tag is called.
pub(super) fn is_attachment(entry: &TagEntry) -> bool {
    is_attached(&entry.tag, &entry.digest) && layout::title(&entry.manifest).is_empty()
}

// === impl Attachments ===

impl<'a> Attachments<'a> {
    pub(super) fn new(
        registry: &'a RegistryClient,
        (from, to): (&'a RepositoryName, &'a RepositoryName),
        force: bool,
    ) -> Self {
        Self {
            registry,
            from,
            to,
            force,
            is_surveyed: false,
            subjects: None,
            tags: AttachedTags::default(),
            seen: BTreeSet::new(),
            due: Vec::new(),
            stranded: Vec::new(),
        }
    }

    /// False if nothing is attached to anything in the source, as is usual.
    pub(super) async fn may_exist(&mut self) -> Result<bool, ApiError> {
        if !self.is_surveyed {
            self.subjects = subjects(self.registry, self.from).await?;
            self.tags = attached_tags(self.registry, self.from).await?;
            self.is_surveyed = true;
        }
        Ok(!self.tags.is_empty() || self.subjects.as_ref().is_none_or(|subjects| !subjects.is_empty()))
    }

    /// Adds the attachments of these files. The target has those of them already that are not `coming`.
    pub(super) async fn add(&mut self, mut files: Vec<Digest>, coming: &[TagEntry]) -> Result<(), ApiError> {
        if files.is_empty() || !self.may_exist().await? {
            return Ok(());
        }
        files.retain(|file| self.may_have_referrers(file) || !self.tags.of(file).is_empty());
        files.retain(|file| self.seen.insert(*file));
        for files in files.chunks(FILES_AT_ONCE) {
            let searches: Vec<_> = files.iter().map(|file| self.missing(*file)).collect();
            let found = try_join_all(searches).await?;
            for (file, missing) in files.iter().zip(found) {
                if missing.is_empty() {
                    continue;
                }
                let is_coming = coming.iter().any(|entry| entry.digest == *file);
                if is_coming || self.manifest(self.to, *file).await?.is_some() {
                    self.due.push(missing);
                } else if missing.iter().any(|attachment| !attachment.is_report) {
                    // Reports are no loss, since jobs check the target's own manifest.
                    let manifest = self.manifest(self.from, *file).await?;
                    self.stranded.extend(manifest.map(|manifest| layout::title(&manifest).to_owned()));
                }
            }
        }
        Ok(())
    }

    /// The attachments that cannot come along.
    pub(super) fn omissions(&self) -> impl Iterator<Item = String> {
        self.stranded.iter().map(|file| {
            format!(
                "the target has {file} under another manifest, which its signatures and attestations do not name: sign it there"
            )
        })
    }

    /// Fails if rights, admission or a quota would refuse one. A refused report does not stop the copy.
    pub(super) async fn check(&self, checked: &mut Checked) -> Result<(), ApiError> {
        let required: Vec<_> = self.due.iter().flatten().filter(|attachment| !attachment.is_report).collect();
        Ok(self.registry.check_attachments((self.from, self.to), &required, checked).await?)
    }

    /// With `dry_run`, it only counts.
    pub(super) async fn copy(&self, brought: &mut Brought, dry_run: bool) -> Result<(), ApiError> {
        brought.copied += self.due.iter().map(Vec::len).sum::<usize>();
        if dry_run {
            return Ok(());
        }
        for files in self.due.chunks(FILES_AT_ONCE) {
            let copies: Vec<_> = files.iter().map(|attachments| self.copy_in_order(attachments)).collect();
            let refused = try_join_all(copies).await?.concat();
            brought.copied -= refused.len();
            brought.refused_reports.extend(refused);
        }
        Ok(())
    }

    /// Returns the reports that the admission policy has refused.
    ///
    /// A policy lets only the jobs plugin attach a report, so that nobody forges one. Jobs check each copied file again.
    fn copy_in_order<'b>(
        &'b self,
        attachments: &'b [Attachment],
    ) -> BoxFuture<'b, Result<Vec<Digest>, ApiError>> {
        Box::pin(async move {
            let mut refused = Vec::new();
            for attachment in attachments {
                let user = Delegation::current();
                let user = if attachment.is_report { user.apart() } else { user };
                match user.scope(self.registry.copy_attachment((self.from, self.to), attachment)).await {
                    Ok(()) => {}
                    Err(error) if attachment.is_report && error.code() == Code::Policy => {
                        refused.push(attachment.digest);
                    }
                    Err(ClientError::Conflict { .. }) => {
                        let changed = "attachments were changed during the copy; repeat the command";
                        return Err(ApiError::Aborted(changed.to_owned()));
                    }
                    Err(error) => return Err(ApiError::from(error)),
                }
            }
            Ok(refused)
        })
    }

    /// The pushes that give the target all that is attached to the file, at any depth.
    fn missing(&self, file: Digest) -> BoxFuture<'_, Result<Vec<Attachment>, ApiError>> {
        Box::pin(async move {
            let mut walk = Walk::new(file, &self.tags);
            while let Some(digest) = walk.unread() {
                let mut children = Vec::new();
                if digest != file {
                    let Some(manifest) = self.manifest(self.from, digest).await? else { continue };
                    children = manifest.children().to_vec();
                }
                let mut referrers = Vec::new();
                if self.may_have_referrers(&digest) {
                    referrers = self.registry.referrers(self.from, digest, RELATED_MAX).await?;
                }
                walk.found(digest, &children, &referrers).map_err(too_many)?;
            }
            let mut missing = Vec::new();
            for (digest, tags) in walk.order() {
                if digest != file {
                    missing.extend(self.pushes(digest, tags).await?);
                }
            }
            Ok(missing)
        })
    }

    /// The pushes for one attachment; none if the target has it. It is read again, so that few are in memory at once.
    async fn pushes(&self, digest: Digest, tags: Vec<Tag>) -> Result<Vec<Attachment>, ApiError> {
        let Some(manifest) = self.manifest(self.from, digest).await? else { return Ok(Vec::new()) };
        let is_found_by_digest = tags.is_empty() || manifest.subject().is_some();
        let mut pushes = Vec::new();
        for tag in tags {
            if let Some(precondition) = self.precondition(&tag, &manifest).await? {
                pushes.push(attachment(digest, &manifest, Some((tag, precondition))));
            }
        }
        if pushes.is_empty() && is_found_by_digest && self.manifest(self.to, digest).await?.is_none() {
            pushes.push(attachment(digest, &manifest, None));
        }
        Ok(pushes)
    }

    /// What the target has at the tag, if the manifest is to take its place.
    async fn precondition(&self, tag: &Tag, manifest: &Manifest) -> Result<Option<Precondition>, ApiError> {
        let reference = Reference::Tag(tag.clone());
        let Some((digest, present)) = self.registry.manifest(self.to, &reference).await? else {
            return Ok(Some(Precondition::Nothing));
        };
        match Update::between(manifest, &present) {
            Update::Keep => Ok(None),
            Update::Conflict if !self.force => Err(ApiError::Aborted(format!(
                "{}:{tag} has signatures or attestations that the source lacks; to replace them, use --force (in the API: force)",
                self.to
            ))),
            Update::Move | Update::Conflict => Ok(Some(Precondition::Only(digest))),
        }
    }

    async fn manifest(&self, part: &RepositoryName, digest: Digest) -> Result<Option<Manifest>, ApiError> {
        let found = self.registry.manifest(part, &Reference::Digest(digest)).await?;
        Ok(found.map(|(_, manifest)| manifest))
    }

    fn may_have_referrers(&self, digest: &Digest) -> bool {
        self.subjects.as_ref().is_none_or(|subjects| subjects.contains(digest))
    }
}

fn attachment(digest: Digest, manifest: &Manifest, tag: Option<(Tag, Precondition)>) -> Attachment {
    let blobs = manifest.blobs().map(|blob| blob.digest).collect();
    let is_report = manifest.event_media_type().is_some_and(|kind| kind.as_str() == REPORT_TYPE);
    Attachment { digest, tag, blobs, is_report }
}

/// None if there are too many.
async fn subjects(
    registry: &RegistryClient,
    part: &RepositoryName,
) -> Result<Option<BTreeSet<Digest>>, ApiError> {
    let mut all = BTreeSet::new();
    let mut after = None;
    while all.len() <= SUBJECTS_MAX {
        let page = registry.subjects(part, after).await?;
        after = page.last().copied();
        if after.is_none() {
            return Ok(Some(all));
        }
        all.extend(page);
    }
    Ok(None)
}

async fn attached_tags(registry: &RegistryClient, part: &RepositoryName) -> Result<AttachedTags, ApiError> {
    let mut attached = AttachedTags::default();
    let mut after: Option<Tag> = None;
    loop {
        let page = registry.digests(part, after.as_ref()).await?;
        after = page.last_key_value().map(|(last, _)| last.clone());
        if after.is_none() {
            return Ok(attached);
        }
        for (tag, digest) in page {
            attached.add(&tag, digest).map_err(too_many)?;
        }
    }
}

fn too_many(error: TooMany) -> ApiError {
    ApiError::FailedPrecondition(error.to_string())
}

// === impl Brought ===

impl Brought {
    /// The fields `attachments` and `warning` of an answer, if there is something to say. `warning` is the format's own.
    pub(super) fn fields(&self, warning: Option<&str>) -> Vec<(&'static str, Value)> {
        let Self { copied, refused_reports, omissions } = self;
        let mut warnings = Vec::from_iter(warning.map(str::to_owned));
        warnings.extend(omissions.list().map(|list| format!("the promotion is incomplete: {list}")));
        if !refused_reports.is_empty() {
            warnings.push(format!(
                "the admission policy has refused {} reports of jobs, so the jobs have to check those files again",
                refused_reports.len()
            ));
        }
        let mut fields = Vec::new();
        if *copied > 0 {
            fields.push(("attachments", json!(copied)));
        }
        if !warnings.is_empty() {
            fields.push(("warning", json!(warnings.join("; "))));
        }
        fields
    }
}

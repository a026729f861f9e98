//! Promotions and snapshots. Both copy tags, with the rights of the user who asks for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::SnapshotMark as Mark;
use gossamer_oci::files::VERSION;
use gossamer_oci::files::check::Usage;

use super::attachments::{Attachments, Brought, is_attachment};
use super::omissions::Omissions;
use super::{AnyLifecycle, Fields, Promoted, Role, SNAPSHOT_PART, Selection, Treatment, last, parts_of};
use crate::Attempt;
use crate::beskar::ApiError;
use crate::client::copy::{Checked, Copier};
use crate::layout::{AnyRepository, Layout, Repository, title};
use crate::{
    ClientError, Context, Digest, Document, Manifest, Precondition, RepositoryName, Tag, TagEntry,
    matches_pattern,
};

const MARK_TYPE: &str = "application/vnd.gossamer.snapshot.v1+json";

/// A mark with the longest name of a source.
const MARK_BYTES_MAX: u64 = 1024;

/// Written before the first tag is copied, so that an interrupted snapshot can be continued.
const BEGUN: Document = Document::new("begun", MARK_TYPE, Mark::ANNOTATION);

/// Written after the last one. From then on, cores refuse every change by a user.
const FROZEN: Document = Document::new("frozen", MARK_TYPE, Mark::ANNOTATION);

/// How often a snapshot is compared with a source that keeps changing.
const PASSES_MAX: usize = 5;

/// How often, and how long each time, a snapshot waits for its source's index.
const INDEX_WAITS_MAX: usize = 10;
const INDEX_WAIT: Duration = Duration::from_secs(1);

type Treatments = BTreeMap<Tag, Treatment>;

/// What a promotion copies of one role from one part.
struct Step<'a> {
    from: &'a RepositoryName,
    to: &'a RepositoryName,
    role: Role,
    /// Those that the check has found missing in the target.
    tags: BTreeSet<Tag>,
}

/// Where a repository gets what was not published in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Supply {
    Nowhere,
    Upstream,
    Members,
}

/// The tags of a part, which are asked for in rising order.
struct Tags<'a> {
    context: &'a Context,
    part: &'a RepositoryName,
    /// None before the first page; empty after the last.
    page: Option<BTreeMap<Tag, Digest>>,
}

/// Whether a repository is a snapshot, or is becoming one.
pub async fn is_snapshot<L: Layout>(
    context: &Context,
    repository: &Repository<L>,
) -> Result<bool, ClientError> {
    is_marked_as_snapshot(context, &repository.erase()).await
}

pub(super) async fn is_marked_as_snapshot(
    context: &Context,
    repository: &AnyRepository,
) -> Result<bool, ClientError> {
    let Ok(part) = repository.part(SNAPSHOT_PART) else { return Ok(false) };
    Ok(!context.registry.digests(&part, None).await?.is_empty())
}

impl AnyLifecycle {
    /// Refuses a promotion that the target cannot take, and asks the format what it consists of.
    pub(super) async fn select(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
        fields: &Fields,
    ) -> Result<Option<Box<dyn Selection>>, ApiError> {
        if is_marked_as_snapshot(&self.context, target).await? {
            return Err(ApiError::Aborted(format!("{target} is a snapshot, and does not change")));
        }
        self.format.ensure_hosted(target).await?;
        let selection = self.format.select(source, target, &fields.names, fields.allow_deletions).await?;
        if fields.allow_deletions && (selection.is_none() || !fields.names.is_empty()) {
            return Err(ApiError::InvalidArgument(
                "allow_deletions applies only to the promotion of a whole OSTree repository".to_owned(),
            ));
        }
        Ok(selection)
    }

    /// Returns how many files were copied, and how many the target had already. All are checked before any is copied,
    /// and so are their attachments.
    pub(super) async fn promote(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
        fields: &Fields,
        selection: Option<&dyn Selection>,
    ) -> Result<((u64, u64), Brought), ApiError> {
        let pairs = self.pairs(source, target).await?;
        let mut counts = (0, 0);
        let mut unmatched = fields.names.iter().collect::<BTreeSet<_>>();
        unmatched.retain(|pattern| !selection.is_some_and(|selection| selection.matches(pattern)));
        let mut steps = Vec::new();
        let [mut promoted, mut complete] = [Vec::new(), Vec::new()];
        let mut attached = Vec::new();
        let mut checked = Checked::with_attachments();
        let mut brought = Brought::default();
        let omissions = &mut brought.omissions;
        omissions.add(selection.map(Selection::omissions).unwrap_or_default().iter().cloned());
        for (from, to) in &pairs {
            let mut attachments = Attachments::new(&self.context.registry, (from, to), fields.force);
            let mut pages = Pages::of(&self.context, from);
            let mut present = Tags::of(&self.context, to);
            let before = counts;
            let mut roles = [Role::Content, Role::Pointer].map(|role| (role, BTreeSet::new()));
            let too_old = self.too_old(target, from, &fields.names, omissions).await?;
            while let Some(page) = pages.next().await? {
                let (mut page, treatments) = self.selected(from, page, selection, &fields.names)?;
                unmatched.retain(|pattern| !page.iter().any(|(entry, _)| self.is_named(entry, pattern)));
                page.retain(|(entry, _)| !too_old.contains(&entry.tag));
                let files: Vec<_> = page.iter().map(|(entry, _)| entry.digest).collect();
                let due = self.due((page, &treatments), &mut present, fields.force, omissions).await?;
                for (role, tags) in &mut roles {
                    let its = due.iter().filter(|(entry, ..)| self.promoted_role(from, entry) == *role);
                    let its = its.map(|(entry, ..)| entry.tag.clone());
                    tags.extend(its.filter(|tag| treatments.get(tag) != Some(&Treatment::Publish)));
                }
                counts = (counts.0 + due.len() as u64, counts.1 + (files.len() - due.len()) as u64);
                let due: Vec<_> = due.into_iter().map(|(entry, ..)| entry).collect();
                let is_content = |entry: &TagEntry| self.promoted_role(from, entry) == Role::Content;
                self.context.registry.check_copies((from, to), &due, is_content, &mut checked).await?;
                attachments.add(files, &due).await?;
                self.format.admit(target, from, due).await?;
            }
            attachments.check(&mut checked).await?;
            omissions.add(attachments.omissions());
            attached.push(attachments);
            if counts.0 > before.0 {
                steps.extend(roles.map(|(role, tags)| Step { from, to, role, tags }));
                promoted.push(to.clone());
            } else if counts != before {
                complete.push(to.clone());
            }
        }
        if let Some(pattern) = unmatched.first() {
            return Err(ApiError::NotFound(format!("{pattern:?} in {source}")));
        }
        if counts == (0, 0) {
            let nothing = || ApiError::NotFound(format!("anything to promote in {source}"));
            return Err(omissions.list().map_or_else(nothing, ApiError::Aborted));
        }
        if fields.names.is_empty() {
            omissions.add(self.unowned(source, target, &pairs).await?);
        }
        omissions.add(self.promote_metadata((source, target), fields, true).await?);
        omissions.require_allowed(fields.allow_incomplete)?;
        for attachments in attached {
            attachments.copy(&mut brought, fields.dry_run).await.inspect_err(note_race)?;
        }
        if fields.dry_run {
            return Ok((counts, brought));
        }
        self.carry_out_all(steps, fields, selection).await.inspect_err(note_race)?;
        brought.omissions.add(self.promote_metadata((source, target), fields, false).await?);
        // With nothing to copy, an earlier attempt may have ended before clients saw its files.
        let parts = if promoted.is_empty() { complete } else { promoted };
        self.format.settle(target, &parts).await.map(|()| (counts, brought))
    }

    /// Returns what the target does not get.
    async fn promote_metadata(
        &self,
        (source, target): (&AnyRepository, &AnyRepository),
        fields: &Fields,
        dry_run: bool,
    ) -> Result<Vec<String>, ApiError> {
        let has = |entry: &TagEntry| self.is_wanted(entry, &fields.names);
        let is_whole = fields.names.is_empty();
        let promoted = Promoted { is_whole, has: &has, force: fields.force, dry_run };
        let missing = self.format.promote_metadata(source, target, &promoted).await?;
        // The dry run has found none, or the promotion would have ended there.
        if !dry_run && !fields.allow_incomplete && !missing.is_empty() {
            let changed = "metadata was changed during the promotion; repeat the command";
            return Err(ApiError::Aborted(changed.to_owned()));
        }
        Ok(missing)
    }

    /// The omission of what the source serves without owning it. A target with a supply of its own needs none of that.
    async fn unowned(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
        pairs: &[(RepositoryName, RepositoryName)],
    ) -> Result<Option<String>, ApiError> {
        let supply = self.supply(source).await?;
        if supply == Supply::Nowhere || self.supply(target).await? != Supply::Nowhere {
            return Ok(None);
        }
        if supply == Supply::Members {
            return Ok(Some(format!(
                "what {source} gets from its members is not promoted: include them in the target"
            )));
        }
        for (from, _) in pairs.iter().filter(|(from, _)| has_fetched_files(last(from))) {
            if !self.context.registry.digests(from, None).await?.is_empty() {
                return Ok(Some(format!(
                    "what {source} has fetched from its upstream is not promoted: give the target an upstream, or take a snapshot"
                )));
            }
        }
        Ok(None)
    }

    async fn supply(&self, repository: &AnyRepository) -> Result<Supply, ApiError> {
        match self.format.has_upstream(repository).await {
            Ok(true) => Ok(Supply::Upstream),
            Ok(false) => Ok(Supply::Nowhere),
            // Formats refuse that question for a group, because it has no snapshots.
            Err(ApiError::InvalidArgument(_)) => Ok(Supply::Members),
            Err(error) => Err(error),
        }
    }

    async fn carry_out_all(
        &self,
        mut steps: Vec<Step<'_>>,
        fields: &Fields,
        selection: Option<&dyn Selection>,
    ) -> Result<(), ApiError> {
        steps.retain(|step| !step.tags.is_empty());
        steps.sort_by_key(|step| step.role == Role::Pointer);
        for step in steps {
            self.carry_out(step, fields).await?;
        }
        if let Some(selection) = selection {
            selection.publish().await?;
        }
        Ok(())
    }

    /// The tags of a part that the target's clean-up would delete at once.
    async fn too_old(
        &self,
        target: &AnyRepository,
        from: &RepositoryName,
        patterns: &[String],
        omissions: &mut Omissions,
    ) -> Result<BTreeSet<Tag>, ApiError> {
        let is_promoted = |entry: &TagEntry| self.is_wanted(entry, patterns);
        let too_old = self.format.too_old(target, from, &is_promoted).await?;
        let (tags, reasons): (_, Vec<_>) = too_old.into_iter().unzip();
        omissions.add(reasons);
        Ok(tags)
    }

    /// Those of the entries that are promoted, and how.
    fn selected(
        &self,
        from: &RepositoryName,
        mut page: Vec<(TagEntry, Bytes)>,
        selection: Option<&dyn Selection>,
        patterns: &[String],
    ) -> Result<(Vec<(TagEntry, Bytes)>, Treatments), ApiError> {
        page.retain(|(entry, _)| matches!(self.role(from, entry), Role::Content | Role::Pointer));
        let mut treatments = Treatments::new();
        for (entry, _) in &page {
            let treatment = match selection {
                Some(selection) => selection.treatment(entry)?,
                None if self.is_wanted(entry, patterns) => Treatment::Copy,
                None => Treatment::Skip,
            };
            treatments.insert(entry.tag.clone(), treatment);
        }
        page.retain(|(entry, _)| treatments.get(&entry.tag) != Some(&Treatment::Skip));
        Ok((page, treatments))
    }

    fn is_wanted(&self, entry: &TagEntry, patterns: &[String]) -> bool {
        patterns.is_empty() || patterns.iter().any(|pattern| self.is_named(entry, pattern))
    }

    /// Whether the pattern names the file, its version or its package.
    fn is_named(&self, entry: &TagEntry, pattern: &str) -> bool {
        let file = title(&entry.manifest);
        if matches_pattern(pattern, file) {
            return true;
        }
        match gossamer_wildcard::split_version(pattern) {
            (package, Some(version)) => self.format.is_of(file, &entry.manifest, package, version),
            // A pattern of files must not come to select more than it did in earlier releases.
            (_, None) if pattern.contains(['*', '?', '[']) => false,
            (package, None) => self.format.is_of(file, &entry.manifest, package, "*"),
        }
    }

    async fn carry_out(&self, step: Step<'_>, fields: &Fields) -> Result<(), ApiError> {
        let Step { from, to, role: _, mut tags } = step;
        let mut pages = Pages::of(&self.context, from);
        let mut present = Tags::of(&self.context, to);
        let mut copier = Copier::new(&self.context.registry, from, to);
        let mut omissions = Omissions::default();
        while let Some(mut page) = pages.next().await? {
            page.retain(|(entry, _)| tags.remove(&entry.tag));
            let due =
                self.due((page, &Treatments::new()), &mut present, fields.force, &mut omissions).await?;
            copier.add(due).await?;
        }
        if !tags.is_empty() {
            return Err(ApiError::Aborted(format!("files were deleted from {from} during the promotion")));
        }
        if omissions.list().is_some() {
            return Err(ApiError::Aborted(format!("files were added to {to} during the promotion")));
        }
        Ok(copier.finish().await?)
    }

    /// Those of the entries that the target lacks. One that it has in another state is among the omissions.
    async fn due(
        &self,
        (page, treatments): (Vec<(TagEntry, Bytes)>, &Treatments),
        present: &mut Tags<'_>,
        force: bool,
        omissions: &mut Omissions,
    ) -> Result<Vec<(TagEntry, Bytes, Precondition)>, ApiError> {
        let mut due = Vec::new();
        for (entry, content) in page {
            let Some(other) = present.at(&entry.tag).await? else {
                due.push((entry, content, Precondition::Nothing));
                continue;
            };
            let file = |manifest: &Manifest| manifest.layers().first().map(|layer| layer.digest);
            if other == entry.digest
                || (!force && treatments.get(&entry.tag) == Some(&Treatment::CopyIfAbsent))
            {
                continue;
            }
            if let Some((_, kept)) = self.context.registry.manifest(present.part, &other.into()).await?
                && file(&kept) == file(&entry.manifest)
            {
                omissions.add(self.format.difference(&entry.manifest, &kept));
                continue;
            }
            if !(force && self.format.replaces()) && self.role(present.part, &entry) != Role::Pointer {
                let advice = if self.format.replaces() {
                    "to replace it, use --force (in the API: force)"
                } else {
                    "published files are never replaced"
                };
                return Err(ApiError::Aborted(format!(
                    "the target has another {:?}; {advice}",
                    title(&entry.manifest)
                )));
            }
            due.push((entry, content, Precondition::Only(other)));
        }
        Ok(due)
    }

    /// Returns how many tags were copied.
    pub(super) async fn snapshot(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
        brought: &mut Brought,
    ) -> Result<u64, ApiError> {
        let registry = &self.context.registry;
        let marks = target.part(SNAPSHOT_PART)?;
        let of_source = match source.part(SNAPSHOT_PART) {
            Ok(marks) => BEGUN.read(registry, &marks).await?.map(|(_, mark)| mark),
            Err(_) => None, // too long a name for a snapshot
        };
        let mark = Mark::new(&source.to_string(), of_source);
        if !self.has_tags(source).await? {
            return Err(ApiError::NotFound(source.to_string()));
        }
        let is_continued =
            BEGUN.read::<Mark>(registry, &marks).await?.is_some_and(|(_, begun)| begun.from == mark.from)
                && FROZEN.read::<Mark>(registry, &marks).await?.is_none();
        if is_continued || !self.has_tags(target).await? {
            let checked = self.check_snapshot(source, target).await?;
            let count = if is_continued { 1 } else { 2 };
            let bytes = count * MARK_BYTES_MAX * (1 + mark.earlier.len() as u64);
            let usage = Usage { bytes, manifests: count, tags: count };
            registry.check_room(&marks, usage, checked).await?;
        }
        if !is_continued {
            let exists = || Err(ApiError::AlreadyExists(target.to_string()));
            if self.has_tags(target).await? {
                return exists();
            }
            // What was uploaded meanwhile would be deleted.
            if let Err(error) = BEGUN.write(&registry.if_unused(), &marks, &mark, Precondition::Nothing).await
            {
                return if self.has_tags(target).await? { exists() } else { Err(error) };
            }
        }
        let mut copied = 0;
        for _ in 0..INDEX_WAITS_MAX {
            copied += self.copy_until_equal(source, target, brought).await?;
            if self.format.is_indexed(source, target).await? {
                if self.copies_fetched {
                    self.format.freeze_upstream(source, target).await?;
                }
                FROZEN.write(registry, &marks, &mark, Precondition::Nothing).await?;
                let parts = parts_of(&self.context, target.as_str()).await?;
                return self.format.settle(target, &parts).await.map(|()| copied);
            }
            tokio::time::sleep(INDEX_WAIT).await;
        }
        Err(ApiError::Aborted(format!(
            "the index of {source} does not show its files, so the snapshot is unfinished; repeat it once it does"
        )))
    }

    async fn check_snapshot(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
    ) -> Result<Checked, ApiError> {
        let mut checked = Checked::with_attachments();
        for (from, to) in &self.pairs(source, target).await? {
            let mut pages = Pages::of(&self.context, from);
            while let Some(page) = pages.next().await? {
                let entries = page.into_iter().map(|(entry, _)| entry);
                let due: Vec<_> = entries.filter(|entry| self.role(from, entry) != Role::Private).collect();
                let is_content = |entry: &TagEntry| self.role(from, entry) == Role::Content;
                self.context.registry.check_copies((from, to), &due, is_content, &mut checked).await?;
            }
            let attachments = self.attachments_of_snapshot(from, to).await?;
            attachments.check(&mut checked).await?;
        }
        Ok(checked)
    }

    /// The attachments that one part of a snapshot still lacks.
    async fn attachments_of_snapshot<'a>(
        &'a self,
        from: &'a RepositoryName,
        to: &'a RepositoryName,
    ) -> Result<Attachments<'a>, ApiError> {
        let mut attachments = Attachments::new(&self.context.registry, (from, to), true);
        if !attachments.may_exist().await? {
            return Ok(attachments);
        }
        let mut pages = Pages::of(&self.context, from);
        while let Some(page) = pages.next().await? {
            let mut entries: Vec<_> = page.into_iter().map(|(entry, _)| entry).collect();
            entries.retain(|entry| self.role(from, entry) != Role::Private);
            let files: Vec<_> = entries.iter().map(|entry| entry.digest).collect();
            attachments.add(files, &entries).await?;
        }
        Ok(attachments)
    }

    /// Returns how many tags were copied.
    async fn copy_until_equal(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
        brought: &mut Brought,
    ) -> Result<u64, ApiError> {
        let mut copied = 0;
        for _ in 0..PASSES_MAX {
            let pairs = self.pairs(source, target).await?;
            for (from, to) in &pairs {
                let attachments = self.attachments_of_snapshot(from, to).await?;
                attachments.copy(brought, false).await?;
            }
            let (added, was_equal) = self.make_equal(&pairs).await?;
            copied += added;
            if was_equal {
                return Ok(copied);
            }
        }
        let advice = if self.copies_fetched { ", which `gossamer repo set --offline` stops" } else { "" };
        Err(ApiError::Busy(format!("{source} keeps changing{advice}")))
    }

    /// Returns how many tags were copied, and whether the parts were equal already.
    async fn make_equal(&self, pairs: &[(RepositoryName, RepositoryName)]) -> Result<(u64, bool), ApiError> {
        let (mut copied, mut removed) = (0, 0);
        let mut unfinished: Vec<_> = pairs.iter().collect();
        // In this order, an interrupted snapshot names nothing that it lacks.
        for role in [Role::Content, Role::Pointer, Role::Index] {
            for pair in std::mem::take(&mut unfinished) {
                let (added, lacks_others) = self.copy_missing(&pair.0, &pair.1, role).await?;
                copied += added;
                unfinished.extend(lacks_others.then_some(pair));
            }
        }
        for (from, to) in pairs {
            removed += self.remove_surplus(from, to).await?;
        }
        // What came after the turn of its role is left for the next pass.
        Ok((copied, copied + removed == 0 && unfinished.is_empty()))
    }

    /// Returns how many tags of this role were copied, and whether any of another role are missing.
    async fn copy_missing(
        &self,
        from: &RepositoryName,
        to: &RepositoryName,
        wanted: Role,
    ) -> Result<(u64, bool), ApiError> {
        let mut pages = Pages::of(&self.context, from);
        let mut present = Tags::of(&self.context, to);
        let (mut copied, mut lacks_others) = (0, false);
        let mut copier = Copier::new(&self.context.registry, from, to);
        while let Some(page) = pages.next().await? {
            let mut due = Vec::new();
            for (entry, content) in page {
                let role = self.role(from, &entry);
                if role == Role::Private || present.at(&entry.tag).await? == Some(entry.digest) {
                    continue;
                }
                if role == wanted {
                    due.push((entry, content, Precondition::Anything));
                } else {
                    lacks_others = true;
                }
            }
            copied += due.len() as u64;
            copier.add(due).await?;
        }
        copier.finish().await?;
        Ok((copied, lacks_others))
    }

    async fn remove_surplus(&self, from: &RepositoryName, to: &RepositoryName) -> Result<u64, ApiError> {
        let mut removed = 0;
        let mut pages = Pages::of(&self.context, to);
        let mut original = Tags::of(&self.context, from);
        while let Some(page) = pages.next().await? {
            for (entry, _) in page {
                let is_copy = self.role(to, &entry) != Role::Private || is_attachment(&entry);
                if is_copy && original.at(&entry.tag).await?.is_none() {
                    self.context.registry.delete(to, &entry.tag.into()).await?;
                    removed += 1;
                }
            }
        }
        Ok(removed)
    }

    /// Each part that either repository has, in the source and in the target.
    async fn pairs(
        &self,
        source: &AnyRepository,
        target: &AnyRepository,
    ) -> Result<Vec<(RepositoryName, RepositoryName)>, ApiError> {
        let all = [
            parts_of(&self.context, source.as_str()).await?,
            parts_of(&self.context, target.as_str()).await?,
        ]
        .concat();
        let names: BTreeSet<_> = all
            .iter()
            .map(last)
            .filter(|name| !name.starts_with("gossamer.") && !name.ends_with(".staged"))
            .collect();
        names.into_iter().map(|name| Ok((source.part(name)?, target.part(name)?))).collect()
    }

    async fn has_tags(&self, repository: &AnyRepository) -> Result<bool, ApiError> {
        for part in parts_of(&self.context, repository.as_str()).await? {
            if !self.context.registry.digests(&part, None).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What states a version, such as a pointer, goes into the commit of that version, so that no deletion comes between.
    fn promoted_role(&self, part: &RepositoryName, entry: &TagEntry) -> Role {
        let has_version = entry.manifest.layers().iter().any(|layer| layer.annotations.contains_key(VERSION));
        if has_version { Role::Content } else { self.role(part, entry) }
    }

    fn role(&self, part: &RepositoryName, entry: &TagEntry) -> Role {
        // It is not copied for its own sake, but with its subject.
        if is_attachment(entry) {
            return Role::Private;
        }
        match last(part) {
            "upstream.index" if self.copies_fetched => Role::Index,
            name if self.copies_fetched && has_fetched_files(name) => Role::Content,
            name => self.format.role(name, entry),
        }
    }
}

/// All was checked, so another request has caused such an error. Checking again finds what holds after that.
fn note_race(error: &ApiError) {
    if matches!(error, ApiError::Aborted(_) | ApiError::Busy(_) | ApiError::NotFound(_)) {
        Attempt::lose();
    }
}

fn has_fetched_files(part: &str) -> bool {
    part == "upstream" || part.ends_with(".upstream")
}

/// The tags of a part with their manifests, page by page.
struct Pages<'a> {
    context: &'a Context,
    part: &'a RepositoryName,
    after: Option<Tag>,
}

impl<'a> Pages<'a> {
    fn of(context: &'a Context, part: &'a RepositoryName) -> Self {
        Self { context, part, after: None }
    }

    async fn next(&mut self) -> Result<Option<Vec<(TagEntry, Bytes)>>, ClientError> {
        let page = self.context.registry.originals(self.part, self.after.as_ref()).await?;
        self.after = page.last().map(|(entry, _)| entry.tag.clone());
        Ok(self.after.is_some().then_some(page))
    }
}

impl<'a> Tags<'a> {
    fn of(context: &'a Context, part: &'a RepositoryName) -> Self {
        Self { context, part, page: None }
    }

    async fn at(&mut self, tag: &Tag) -> Result<Option<Digest>, ClientError> {
        loop {
            let last = self.page.as_ref().map(|page| page.last_key_value().map(|(last, _)| last));
            if last.is_some_and(|last| last.is_none_or(|last| tag <= last)) {
                return Ok(self.page.as_ref().and_then(|page| page.get(tag)).copied());
            }
            self.page = Some(self.context.registry.digests(self.part, last.flatten()).await?);
        }
    }
}

//! Applies the rules that repositories of images have in the catalog: in a collection, or for one name at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_events::owner_key;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{Digest, RepositoryName, Tag};

use super::{BATCH, LISTED_MAX, Run};
use crate::clean_up::{Cleaned, KeepRule, KeepRules, is_notes, is_wide, note_tag};
use crate::retention::{Item, OwnRule, Removal, Rules, UNTAGGED, ages};
use crate::{Error, Registry};

impl Registry {
    /// Removes the images that the rule with this name does not keep, and nothing else. A repository without a rule
    /// gets the one that it inherits.
    pub async fn clean_up(
        &self,
        name: &str,
        mut keep_rules: KeepRules,
        is_dry_run: bool,
    ) -> Result<Cleaned, Error> {
        keep_rules.by_name.retain(|_, rule| *rule != KeepRule::default());
        if keep_rules.all_mut().any(|rule| rule.goes_by_use()) {
            self.flush_downloads().await?;
        }
        let policy = Arc::clone(&self.inner.collection);
        let run = Run { is_preview: is_dry_run, ..Run::new(self, policy, keep_rules) };
        let mut cleaned = Cleaned::default();
        // A name and all below it lie between these two, since `0` follows `/`.
        let mut after = name.to_owned();
        after.pop();
        let (mut after, end) =
            if is_wide(name) { (String::new(), "~".to_owned()) } else { (after, format!("{name}0")) };
        while after < end {
            let names = self.query(move |catalog| catalog.repositories(&after, BATCH)).await?;
            after = names.last().map_or(end.clone(), ToString::to_string);
            for repository in names {
                let is_meant = |rule: Option<(&str, _)>| rule.is_some_and(|(holder, _)| holder == name);
                if repository.plugin().is_some() {
                    let whole = owner_key(&repository);
                    if is_meant(run.keep_rules.inherited(whole)) {
                        cleaned.of_formats.insert(whole.to_owned());
                        if !is_dry_run {
                            self.after_setting_wide_rule(&repository).await?;
                        }
                    }
                } else if repository.as_str() == name || is_meant(run.keep_rules.of(&repository)) {
                    run.clean_up(&repository, is_dry_run, &mut cleaned).await?;
                }
            }
        }
        Ok(cleaned)
    }

    async fn after_setting_wide_rule(&self, part: &RepositoryName) -> Result<(), Error> {
        if !self.has_rule_in_format(owner_key(part)) {
            self.forget_restored(part).await?;
        }
        self.set_aside_unreferenced(part).await
    }

    /// A full disk takes no counts of downloads, and must still be collected.
    pub(super) async fn rules_to_collect_by(&self, warnings: &mut Vec<String>) -> Result<KeepRules, Error> {
        let mut rules = self.keep_rules().await?;
        if rules.all_mut().any(|rule| rule.goes_by_use())
            && let Err(error) = self.flush_downloads().await
        {
            warnings.push(format!(
                "rules with unused_for or untagged_for delete nothing while downloads cannot be stored: {error}"
            ));
            for rule in rules.all_mut().filter(|rule| rule.goes_by_use()) {
                *rule = KeepRule::default();
            }
        }
        Ok(rules)
    }
}

impl Run<'_> {
    pub(super) async fn rules_for(&self, repository: &RepositoryName) -> Result<Rules, Error> {
        let is_of_images = repository.plugin().is_none() && !is_notes(repository);
        let is_cache = self.keep_rules.cache_of(repository.as_str()).is_some();
        // A cache evicts images without a tag by their last pull.
        let removes_untagged = !is_cache && !self.keep_rules.forbids_deletes;
        let own = self.keep_rules.of(repository).filter(|_| is_of_images).map(|(_, keep)| OwnRule {
            keep: keep.clone(),
            is_cache,
            deletable: None,
            untagged_seconds: keep
                .untagged_for
                .as_ref()
                .filter(|_| removes_untagged)
                .map(|period| period.seconds()),
        });
        let immutable = self.keep_rules.immutable_in(repository);
        let mut rules = Rules { policy: Arc::clone(&self.policy), own, immutable };
        if let Some(own) = rules.own.clone()
            && let Some(source) = self.registry.inner.rule_source.get()
        {
            let mut deletable = BTreeSet::new();
            let mut is_down = false;
            for tag in tags(self.plan(repository, &rules.without_grace()).await?.0) {
                if !source.may_delete(repository, &tag).await {
                    continue;
                }
                if is_cache {
                    let Some(manifest) = self.unused_in_cache(repository, &tag, &own.keep).await? else {
                        continue;
                    };
                    let answer =
                        if is_down { None } else { source.is_at_upstream(repository, manifest).await };
                    is_down = answer.is_none();
                    // The last copy stays, unless it is only attached to an image that goes. A preview lists what may go
                    // once the upstream answers.
                    let may_go = answer.map_or(self.is_preview, |has| has || named_after(&tag).is_some());
                    if !may_go {
                        continue;
                    }
                }
                deletable.insert(tag);
            }
            rules.own = Some(OwnRule { deletable: Some(Arc::new(deletable)), ..own });
        }
        Ok(rules)
    }

    /// The tag's manifest, unless a user has pushed it, or the cache knows of a pull within the rule's time.
    async fn unused_in_cache(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        rule: &KeepRule,
    ) -> Result<Option<Digest>, Error> {
        let Some(prefix) = self.keep_rules.cache_of(repository.as_str()) else { return Ok(None) };
        let Ok(notes) = format!("{prefix}/gossamer.cache").parse() else { return Ok(None) };
        let digest = match self.registry.manifest(repository, &tag.clone().into()).await {
            Err(Error::ManifestUnknown(_) | Error::NameUnknown(_)) => return Ok(None),
            found => found?.digest,
        };
        let Some(pulled) = self.registry.tag_time(&notes, &note_tag(repository, &digest)?).await? else {
            return Ok(None);
        };
        let unused = ages(pulled, None, self.now).unused;
        let is_unused = rule.unused_for.as_ref().is_none_or(|period| unused >= period.seconds());
        Ok(is_unused.then_some(digest))
    }

    /// A collection can take long. Where the rule has changed since it began, it removes no tags.
    pub(super) async fn latest_rules_for(&self, repository: &RepositoryName) -> Result<Rules, Error> {
        let mut rules = self.rules_for(repository).await?;
        if rules.own.is_some() {
            let latest = self.registry.keep_rules().await?;
            rules.immutable = latest.immutable_in(repository);
            if latest.of(repository) != self.keep_rules.of(repository) {
                rules.own = Some(OwnRule::default());
            }
        }
        Ok(rules)
    }

    async fn clean_up(
        &self,
        repository: &RepositoryName,
        is_dry_run: bool,
        cleaned: &mut Cleaned,
    ) -> Result<(), Error> {
        if !is_dry_run {
            self.registry.forget_restored(repository).await?;
        }
        let rules = self.rules_for(repository).await?;
        let (mut removals, at_last) = self.plan(repository, &rules).await?;
        if !is_dry_run {
            removals.clear();
            self.expire(repository, &rules, &mut |removal| removals.push(removal)).await?;
        }
        let deleted = images(removals);
        for image in deleted.union(&images(at_last)) {
            let list = if deleted.contains(image) { &mut cleaned.deleted } else { &mut cleaned.waiting };
            if list.len() < LISTED_MAX {
                list.push(image.clone());
            } else {
                cleaned.unlisted += 1;
            }
        }
        cleaned.repositories += 1;
        if !is_dry_run {
            self.registry.set_aside_unreferenced(repository).await?;
        }
        let is_cache = self.keep_rules.cache_of(repository.as_str()).is_some();
        if !is_cache && rules.own.is_none_or(|own| own.untagged_seconds.is_none()) {
            self.count_untagged(repository.clone(), cleaned).await?;
        }
        Ok(())
    }

    async fn count_untagged(&self, repository: RepositoryName, cleaned: &mut Cleaned) -> Result<(), Error> {
        let counting = self.registry.query(move |catalog| {
            let (images, blobs) =
                catalog.inventory(&repository, true)?.map(|it| it.untagged_share()).unwrap_or_default();
            let mut bytes = 0;
            for blob in blobs {
                bytes += catalog.blob(&repository, &blob)?.map_or(0, |stored| stored.size);
            }
            Ok((images as u64, bytes))
        });
        let (images, bytes) = counting.await?;
        cleaned.untagged += images;
        cleaned.untagged_bytes += bytes;
        Ok(())
    }
}

/// As [`Cleaned`] lists them.
fn images(removals: Vec<Removal>) -> BTreeSet<String> {
    let image = |Removal { repository, item, reason }| match item {
        Item::Tag(tag) => Some(format!("{repository}:{tag}")),
        Item::Manifest(digest) if reason == UNTAGGED => Some(format!("{repository}@{digest}")),
        Item::Manifest(_) | Item::Blob(_) => None,
    };
    removals.into_iter().filter_map(image).collect()
}

fn tags(removals: Vec<Removal>) -> BTreeSet<Tag> {
    removals
        .into_iter()
        .filter_map(|removal| if let Item::Tag(tag) = removal.item { Some(tag) } else { None })
        .collect()
}

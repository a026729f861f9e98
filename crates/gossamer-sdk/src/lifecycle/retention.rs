//! Deletes the versions that a repository's rule does not keep, and has the core store that rule.

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use gossamer_keep::Contents;
use gossamer_keep::calls::Inherited;
use gossamer_settings::{Place, Sections, Setting};
use serde_json::{Value, json};
use tracing::info;

use super::{AnyLifecycle, Grouping, Item, KeepRule, is_marked_as_snapshot, last, parts_of};
use crate::beskar::ApiError;
use crate::client::clean_up::undoable;
use crate::layout::{AnyRepository, Layout, Repository};
use crate::{Precondition, RegistryClient};

pub(super) const PART: &str = "gossamer.retention";

const DELETES_AT_ONCE: usize = 16;

/// What a repository keeps: by its own rule, or else by that of a pattern or its team.
#[doc(hidden)]
pub async fn keep_rule<L: Layout>(
    registry: &RegistryClient,
    repository: &Repository<L>,
) -> Result<KeepRule, ApiError> {
    let record = registry.record(repository.as_str()).await?;
    let rule = own_rule(repository.as_str(), &record.sections)?;
    if rule != KeepRule::default() {
        return Ok(rule);
    }
    Ok(record.inherited.map_or(rule, |inherited| inherited.keep))
}

fn own_rule(repository: &str, sections: &Sections) -> Result<KeepRule, ApiError> {
    let Some(section) = &sections.clean_up else { return Ok(KeepRule::default()) };
    section.setting.keep().cloned().map_err(|reason| {
        ApiError::FailedPrecondition(format!(
            "the stored clean-up of {repository} cannot be read, so set it again with `gossamer repo keep`: {reason}"
        ))
    })
}

impl AnyLifecycle {
    pub(super) async fn own_rule(&self, repository: &AnyRepository) -> Result<KeepRule, ApiError> {
        own_rule(repository.as_str(), &self.context.registry.record(repository.as_str()).await?.sections)
    }

    /// The rule that applies beside this one of its own, if it applies at all.
    async fn inherited(
        &self,
        repository: &AnyRepository,
        own: &KeepRule,
    ) -> Result<Option<Inherited>, ApiError> {
        if *own != KeepRule::default() {
            return Ok(None);
        }
        let Some(inherited) = self.context.registry.record(repository.as_str()).await?.inherited else {
            return Ok(None);
        };
        match self.require_applicable(repository, &inherited.keep).await {
            Ok(()) => Ok(Some(inherited)),
            Err(ApiError::InvalidArgument(_) | ApiError::FailedPrecondition(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn rule(&self, repository: &AnyRepository) -> Result<KeepRule, ApiError> {
        let record = self.context.registry.record(repository.as_str()).await?;
        let own = own_rule(repository.as_str(), &record.sections)?;
        if record.inherited.is_none() {
            return Ok(own);
        }
        Ok(self.inherited(repository, &own).await?.map_or(own, |inherited| inherited.keep))
    }

    /// The fields of an answer that tell what is deleted beside this rule of the repository's own, and of which origins.
    pub(super) async fn coverage(
        &self,
        repository: &AnyRepository,
        own: &KeepRule,
    ) -> Result<Vec<(&'static str, Value)>, ApiError> {
        let inherited = self.inherited(repository, own).await?;
        let deletes = !inherited.as_ref().map_or(own, |inherited| &inherited.keep).keeps_all_versions();
        let mut fields = Vec::new();
        if deletes && self.has_upstream(repository).await {
            fields.push(("has_upstream", json!(true)));
        }
        if let Some(Inherited { from, keep }) = inherited {
            fields.extend([("inherited_from", json!(from)), ("inherited", json!(keep))]);
        }
        Ok(fields)
    }

    /// A repository whose settings cannot be read still has its clean-up.
    async fn has_upstream(&self, repository: &AnyRepository) -> bool {
        self.format.has_upstream(repository).await.unwrap_or(true)
    }

    async fn grouping(&self, repository: &AnyRepository) -> Grouping {
        self.format.grouping(repository).await.unwrap_or(Grouping::NoGroup)
    }

    pub(super) async fn warnings(
        &self,
        repository: &AnyRepository,
        rule: &KeepRule,
    ) -> Result<Vec<String>, ApiError> {
        if rule.keeps_all() {
            return Ok(Vec::new());
        }
        let fetched = self.has_upstream(repository).await;
        let mut warnings = rule.warnings(Contents { images: false, packages: true, own: true, fetched });
        if self.grouping(repository).await != Grouping::NoGroup {
            warnings.push(format!(
                "{repository} is a group, and its rule is only for what it stores itself. Each member has its own clean-up."
            ));
        }
        warnings.extend(self.warning_if_empty(repository).await?);
        Ok(warnings)
    }

    /// Scripts set retention before the first upload, so a name without content is accepted. But it may be misspelt, and
    /// the setting would then delete from whoever takes that name later.
    async fn warning_if_empty(&self, repository: &AnyRepository) -> Result<Option<String>, ApiError> {
        let parts = parts_of(&self.context, repository.as_str()).await?;
        let is_empty = parts.iter().all(|part| last(part) == PART);
        Ok(is_empty.then(|| {
            format!("{repository} has nothing yet. If the name is misspelt, lift the setting by keeping 0 versions.")
        }))
    }

    pub(super) async fn keep(
        &self,
        repository: &AnyRepository,
        rule: &KeepRule,
        is_dry_run: bool,
    ) -> Result<Vec<Item>, ApiError> {
        rule.check(false).map_err(ApiError::InvalidArgument)?;
        let place = Place::of_clean_up(repository.as_str()).ok_or_else(|| {
            ApiError::InvalidArgument(format!("the name {repository} is too long to have a clean-up"))
        })?;
        // A stored rule keeps its meaning.
        if rule.has_time()
            && rule.only.is_none()
            && self.has_upstream(repository).await
            && !self.own_rule(repository).await.is_ok_and(|own| own == *rule)
        {
            return Err(ApiError::InvalidArgument(format!(
                "{repository} has an upstream, so a rule with a time must say what it deletes: add --only fetched to \
                 trim the cache, --only own, or --only both"
            )));
        }
        if !rule.keeps_all()
            && self.grouping(repository).await == Grouping::OnlyMembers
            && !self.own_rule(repository).await.is_ok_and(|own| own == *rule)
        {
            return Err(ApiError::InvalidArgument(format!(
                "{repository} is a group that stores nothing itself: give its members a clean-up, or a pattern that covers them"
            )));
        }
        let inherited = self.inherited(repository, rule).await?;
        let applied = inherited.as_ref().map_or(rule, |inherited| &inherited.keep);
        let surplus = self.surplus(repository, applied).await?;
        if !is_dry_run {
            // Applying an inherited rule leaves no setting in each repository.
            if inherited.is_none() || !self.own_rule(repository).await.is_ok_and(|own| own == *rule) {
                self.context
                    .registry
                    .put_setting(&place, &Setting::Keep(rule.clone()), Precondition::Anything)
                    .await?;
            }
            self.begin(repository, applied, &surplus).await?;
        }
        Ok(surplus)
    }

    /// Applies the rule that a core has just stored for a user.
    pub(super) async fn apply_stored(&self, repository: &AnyRepository) -> Result<(), ApiError> {
        let rule = self.rule(repository).await?;
        let surplus = self.surplus(repository, &rule).await?;
        // Whoever has changed it since applies theirs.
        if self.rule(repository).await? != rule {
            return Ok(());
        }
        self.begin(repository, &rule, &surplus).await
    }

    /// Deletes what a new rule does not keep now, and sees to what it will not keep later.
    async fn begin(
        &self,
        repository: &AnyRepository,
        rule: &KeepRule,
        surplus: &[Item],
    ) -> Result<(), ApiError> {
        self.delete(repository, surplus).await?;
        if rule.has_time() {
            self.changed(repository.as_str());
        }
        Ok(())
    }

    async fn surplus(&self, repository: &AnyRepository, rule: &KeepRule) -> Result<Vec<Item>, ApiError> {
        if rule.keeps_all_versions() {
            return Ok(Vec::new());
        }
        self.require_applicable(repository, rule).await?;
        self.format.surplus(&self.context.registry, repository, rule).await
    }

    async fn require_applicable(&self, repository: &AnyRepository, rule: &KeepRule) -> Result<(), ApiError> {
        if let Some(key) = self.format.refused_keys().iter().find(|key| json!(rule).get(**key).is_some()) {
            let plugin = self.format.plugin();
            return Err(ApiError::InvalidArgument(format!(
                "{plugin} cannot clean up with {key}: leave it out"
            )));
        }
        if is_marked_as_snapshot(&self.context, repository).await? {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} is a snapshot, and keeps all that it has"
            )));
        }
        self.format.ensure_hosted(repository).await
    }

    async fn delete(&self, repository: &AnyRepository, items: &[Item]) -> Result<(), ApiError> {
        if items.is_empty() {
            return Ok(());
        }
        if let Some(deletion) = self.format.delete_surplus(repository, items) {
            return undoable(deletion).await;
        }
        let deleted = undoable(self.delete_manifests(repository, items)).await;
        if matches!(deleted, Ok(()) | Err(ApiError::PermissionDenied)) {
            let parts: BTreeSet<_> = items.iter().map(|item| item.part.clone()).collect();
            self.format.settle(repository, &Vec::from_iter(parts)).await?;
        }
        deleted
    }

    async fn delete_manifests(&self, repository: &AnyRepository, items: &[Item]) -> Result<(), ApiError> {
        let deletes: Vec<_> = items
            .iter()
            .map(|Item { name, part, manifest }| async move {
                self.context
                    .registry
                    .delete_manifest(part, manifest)
                    .await
                    .map(|_| info!(%repository, name, "Deleted an old version"))
            })
            .collect();
        let mut deletes = stream::iter(deletes).buffer_unordered(DELETES_AT_ONCE);
        let mut refused = Ok(());
        while let Some(deleted) = deletes.next().await {
            match deleted.map_err(ApiError::from) {
                // A protected version does not keep the others.
                Err(error @ ApiError::PermissionDenied) => refused = Err(error),
                other => other?,
            }
        }
        refused
    }

    /// What was brought back stays until a user sets the rule again.
    pub(super) async fn without_restored(&self, mut surplus: Vec<Item>) -> Result<Vec<Item>, ApiError> {
        let parts: BTreeSet<_> = surplus.iter().map(|item| item.part.clone()).collect();
        for part in parts {
            let ages = self.context.registry.ages(&part).await?;
            surplus.retain(|item| {
                item.part != part || !ages.get(&item.manifest).is_some_and(|it| it.is_restored)
            });
        }
        Ok(surplus)
    }

    /// Applies the stored rule if that is up to this instance, and returns it.
    pub(super) async fn trim(&self, repository: &AnyRepository) -> Result<KeepRule, ApiError> {
        let rule = self.rule(repository).await?;
        if rule.keeps_all() {
            return Ok(rule);
        }
        let registry = &self.context.registry;
        let part = repository.part(PART)?;
        let is_owner = self.context.inbox.owns(repository.content()).await?;
        if !is_owner && !registry.clean_up_status(&part).await?.unwrap_or_default().is_unowned {
            return Ok(rule);
        }
        let surplus = self.without_restored(self.surplus(repository, &rule).await?).await?;
        // The rule is read again, since finding the surplus can take long.
        if !surplus.is_empty() && self.rule(repository).await? == rule {
            self.context.inbox.as_owner(repository.content(), self.delete(repository, &surplus)).await??;
        }
        Ok(rule)
    }
}

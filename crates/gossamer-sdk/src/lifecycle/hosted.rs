//! Hides the type of a hosted format, so that promotions, snapshots and retention are compiled once for all formats.

use std::collections::HashMap;

use futures::future::BoxFuture;

use super::{Grouping, Hosted, Item, KeepRule, Newest, Promoted, Role, Selection};
use crate::beskar::ApiError;
use crate::layout::{AnyRepository, InvalidRepository, Repository};
use crate::{Manifest, RegistryClient, RepositoryName, Tag, TagEntry};

/// A [`Hosted`] format of any type. It is only given repositories that it has parsed.
pub(super) trait AnyHosted: Send + Sync {
    fn plugin(&self) -> &'static str;
    fn replaces(&self) -> bool;
    fn refused_keys(&self) -> &'static [&'static str];
    fn parse(&self, repository: &str) -> Result<AnyRepository, InvalidRepository>;
    fn role(&self, part: &str, entry: &TagEntry) -> Role;
    fn is_of(&self, file: &str, manifest: &Manifest, package: &str, version: &str) -> bool;
    fn difference(&self, promoted: &Manifest, present: &Manifest) -> Option<String>;
    fn ensure_hosted(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<(), ApiError>>;
    fn has_upstream(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<bool, ApiError>>;
    fn grouping(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<Grouping, ApiError>>;
    fn freeze_upstream(
        &self,
        source: &AnyRepository,
        copy: &AnyRepository,
    ) -> BoxFuture<'_, Result<(), ApiError>>;
    fn warning_of_frozen(&self, copy: &AnyRepository) -> BoxFuture<'_, Result<Option<String>, ApiError>>;

    fn select<'a>(
        &'a self,
        source: &AnyRepository,
        target: &AnyRepository,
        patterns: &'a [String],
        allows_deletions: bool,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Selection>>, ApiError>>;

    fn too_old<'a>(
        &'a self,
        target: &AnyRepository,
        from: &'a RepositoryName,
        is_promoted: &'a (dyn Fn(&TagEntry) -> bool + Sync),
    ) -> BoxFuture<'a, Result<Vec<(Tag, String)>, ApiError>>;

    fn admit<'a>(
        &'a self,
        target: &AnyRepository,
        from: &'a RepositoryName,
        entries: Vec<TagEntry>,
    ) -> BoxFuture<'a, Result<(), ApiError>>;

    fn promote_metadata<'a>(
        &'a self,
        source: &AnyRepository,
        target: &AnyRepository,
        promoted: &'a Promoted<'a>,
    ) -> BoxFuture<'a, Result<Vec<String>, ApiError>>;

    fn settle<'a>(
        &'a self,
        repository: &AnyRepository,
        parts: &'a [RepositoryName],
    ) -> BoxFuture<'a, Result<(), ApiError>>;

    fn is_indexed(
        &self,
        source: &AnyRepository,
        copy: &AnyRepository,
    ) -> BoxFuture<'_, Result<bool, ApiError>>;

    fn delete_surplus<'a>(
        &'a self,
        repository: &AnyRepository,
        items: &'a [Item],
    ) -> Option<BoxFuture<'a, Result<(), ApiError>>>;

    /// The files of the versions that the rule does not keep.
    fn surplus<'a>(
        &'a self,
        registry: &'a RegistryClient,
        repository: &AnyRepository,
        rule: &'a KeepRule,
    ) -> BoxFuture<'a, Result<Vec<Item>, ApiError>>;
}

impl<H: Hosted> AnyHosted for H {
    fn plugin(&self) -> &'static str {
        self.plugin_name()
    }

    fn delete_surplus<'a>(
        &'a self,
        repository: &AnyRepository,
        items: &'a [Item],
    ) -> Option<BoxFuture<'a, Result<(), ApiError>>> {
        Hosted::delete_surplus(self, repository.typed(), items)
    }

    fn refused_keys(&self) -> &'static [&'static str] {
        Hosted::refused_keys(self)
    }

    fn replaces(&self) -> bool {
        H::REPLACES
    }

    fn parse(&self, repository: &str) -> Result<AnyRepository, InvalidRepository> {
        Repository::<H::Layout>::of_plugin(self.plugin_name(), repository).map(|parsed| parsed.erase())
    }

    fn role(&self, part: &str, entry: &TagEntry) -> Role {
        <H as Hosted>::role(part, entry)
    }

    fn is_of(&self, file: &str, manifest: &Manifest, package: &str, version: &str) -> bool {
        <H as Hosted>::is_of(file, manifest, package, version)
    }

    fn difference(&self, promoted: &Manifest, present: &Manifest) -> Option<String> {
        <H as Hosted>::difference(promoted, present)
    }

    fn ensure_hosted(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<(), ApiError>> {
        let repository = repository.typed();
        Box::pin(async move { Hosted::ensure_hosted(self, &repository).await })
    }

    fn has_upstream(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<bool, ApiError>> {
        let repository = repository.typed();
        Box::pin(async move { Hosted::has_upstream(self, &repository).await })
    }

    fn grouping(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<Grouping, ApiError>> {
        let repository = repository.typed();
        Box::pin(async move { Hosted::grouping(self, &repository).await })
    }

    fn freeze_upstream(
        &self,
        source: &AnyRepository,
        copy: &AnyRepository,
    ) -> BoxFuture<'_, Result<(), ApiError>> {
        let source = source.typed();
        let copy = copy.typed();
        Box::pin(async move { Hosted::freeze_upstream(self, &source, &copy).await })
    }

    fn warning_of_frozen(&self, copy: &AnyRepository) -> BoxFuture<'_, Result<Option<String>, ApiError>> {
        let copy = copy.typed();
        Box::pin(async move { Hosted::warning_of_frozen(self, &copy).await })
    }

    fn select<'a>(
        &'a self,
        source: &AnyRepository,
        target: &AnyRepository,
        patterns: &'a [String],
        allows_deletions: bool,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Selection>>, ApiError>> {
        let source = source.typed();
        let target = target.typed();
        Box::pin(async move { Hosted::select(self, &source, &target, patterns, allows_deletions).await })
    }

    fn too_old<'a>(
        &'a self,
        target: &AnyRepository,
        from: &'a RepositoryName,
        is_promoted: &'a (dyn Fn(&TagEntry) -> bool + Sync),
    ) -> BoxFuture<'a, Result<Vec<(Tag, String)>, ApiError>> {
        let target = target.typed();
        Box::pin(async move { Hosted::too_old(self, &target, from, is_promoted).await })
    }

    fn admit<'a>(
        &'a self,
        target: &AnyRepository,
        from: &'a RepositoryName,
        entries: Vec<TagEntry>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        let target = target.typed();
        Box::pin(async move { Hosted::admit(self, &target, from, entries).await })
    }

    fn promote_metadata<'a>(
        &'a self,
        source: &AnyRepository,
        target: &AnyRepository,
        promoted: &'a Promoted<'a>,
    ) -> BoxFuture<'a, Result<Vec<String>, ApiError>> {
        let source = source.typed();
        let target = target.typed();
        Box::pin(async move { Hosted::promote_metadata(self, &source, &target, promoted).await })
    }

    fn settle<'a>(
        &'a self,
        repository: &AnyRepository,
        parts: &'a [RepositoryName],
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        let repository = repository.typed();
        Box::pin(async move { Hosted::settle(self, &repository, parts).await })
    }

    fn is_indexed(
        &self,
        source: &AnyRepository,
        copy: &AnyRepository,
    ) -> BoxFuture<'_, Result<bool, ApiError>> {
        let source = source.typed();
        let copy = copy.typed();
        Box::pin(async move { Hosted::is_indexed(self, &source, &copy).await })
    }

    fn surplus<'a>(
        &'a self,
        registry: &'a RegistryClient,
        repository: &AnyRepository,
        rule: &'a KeepRule,
    ) -> BoxFuture<'a, Result<Vec<Item>, ApiError>> {
        let repository = repository.typed();
        Box::pin(async move {
            let mut newest = Newest::under(rule.clone());
            self.versions(&repository, &mut newest).await?;
            let mut ages = HashMap::new();
            if rule.has_time() {
                for part in newest.parts() {
                    ages.insert(part.clone(), registry.ages(&part).await?);
                }
            }
            self.without_last_copies(&repository, newest.surplus_at(&ages)).await
        })
    }
}

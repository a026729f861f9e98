//! Gives the registry the clean-up of images, from the resources and the access policy.

use std::sync::{Arc, OnceLock, Weak};

use futures::future::BoxFuture;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::clean_up::{KeepRules, RuleSource};
use gossamer_registry::{Error, Registry};
use gossamer_server_access::access::{Access, Action, Principal};
use gossamer_server_http::http::caches::LiveCaches;
use gossamer_server_resources::resources::Resources;

/// Its references are weak, because they all hold the registry.
struct Source {
    resources: Weak<Resources>,
    access: Weak<Access>,
    caches: Weak<OnceLock<LiveCaches>>,
    /// `registry.deletes` of the configuration.
    deletes: bool,
}

/// Must come before any collection or eviction, which would not know what is protected.
pub(super) fn connect(
    registry: &Registry,
    resources: &Arc<Resources>,
    access: &Arc<Access>,
    caches: &Arc<OnceLock<LiveCaches>>,
    deletes: bool,
) {
    let source = Source {
        resources: Arc::downgrade(resources),
        access: Arc::downgrade(access),
        caches: Arc::downgrade(caches),
        deletes,
    };
    registry.take_keep_rules_from(Box::new(source));
}

impl RuleSource for Source {
    fn latest(&self) -> BoxFuture<'_, Result<KeepRules, Error>> {
        Box::pin(async {
            let resources = self.resources.upgrade().ok_or(Error::Closed)?;
            let latest = resources.latest().await.map_err(|error| Error::Catalog(Box::new(error)))?;
            Ok(latest.keep_rules())
        })
    }

    fn allows_deletes(&self) -> bool {
        self.deletes
    }

    fn may_delete<'a>(&'a self, repository: &'a RepositoryName, tag: &'a Tag) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(access) = self.access.upgrade() else { return false };
            self.deletes && access.may_tag(&Principal::Admin, Action::Delete, repository, tag).await
        })
    }

    fn is_at_upstream<'a>(
        &'a self,
        repository: &'a RepositoryName,
        manifest: Digest,
    ) -> BoxFuture<'a, Option<bool>> {
        Box::pin(async move {
            let caches = self.caches.upgrade()?.get()?.current()?;
            caches.of(repository)?.is_at_upstream(repository, &manifest).await
        })
    }
}

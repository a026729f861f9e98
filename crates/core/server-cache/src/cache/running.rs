//! Starts, replaces and ends the caches of the catalog.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_registry::Registry;
use gossamer_server_api::api;
use gossamer_server_base::warn;
use gossamer_settings::images::ImageSettings;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Cache, Caches, Config, own_upstream};

pub struct RunningCaches {
    registry: Registry,
    spools: PathBuf,
    tasks: TaskTracker,
    closing: CancellationToken,
    /// Each with what it was started from.
    by_prefix: BTreeMap<String, (api::RepositoryResource, Arc<Cache>)>,
}

impl RunningCaches {
    pub fn new(
        registry: &Registry,
        spools: &Path,
        (tasks, closing): (&TaskTracker, CancellationToken),
    ) -> Self {
        Self {
            registry: registry.clone(),
            spools: spools.to_owned(),
            tasks: tasks.clone(),
            closing,
            by_prefix: BTreeMap::new(),
        }
    }

    /// Puts these caches of the catalog into force. Returns all that the core has now, if it has any.
    pub fn adopt(&mut self, wanted: Vec<api::RepositoryResource>) -> Option<Caches> {
        let mut before = std::mem::take(&mut self.by_prefix);
        let mut unusable = BTreeMap::new();
        for mut resource in wanted {
            // Other parts of the core act on these.
            resource.readers.clear();
            resource.settings.retain(|key, _| !ImageSettings::KEYS.contains(&key.as_str()));
            match self.cache_for(&resource, before.get(&resource.name)) {
                Ok(cache) => {
                    before.remove(&resource.name);
                    self.by_prefix.insert(resource.name.clone(), (resource, cache));
                }
                Err(reason) => {
                    warn!(cache = resource.name, reason, "Cannot start a cache of the catalog");
                    unusable.insert(resource.name, reason);
                }
            }
        }
        // Users may push there now, so nothing more may be stored or evicted.
        before.values().for_each(|(_, removed)| removed.closing.cancel());
        let all: Arc<[_]> = self.by_prefix.values().map(|(_, cache)| Arc::clone(cache)).collect();
        (!all.is_empty() || !unusable.is_empty()).then(|| Caches(all, Arc::new(unusable)))
    }

    fn cache_for(
        &self,
        resource: &api::RepositoryResource,
        before: Option<&(api::RepositoryResource, Arc<Cache>)>,
    ) -> Result<Arc<Cache>, String> {
        if let Some((_, same)) = before.filter(|(before, _)| before == resource) {
            return Ok(Arc::clone(same));
        }
        let config = Config::of_resource(resource)?;
        let own = resource.upstream.as_ref().map(own_upstream).unwrap_or_default();
        let upstream = config.open(own, resource.logins.iter().map(own_upstream).collect())?;
        let closing = match before {
            // A new password must not break the downloads that are under way.
            Some((_, old)) if old.config.url == config.url && !config.offline => {
                old.replaced.cancel();
                old.closing.clone()
            }
            Some((_, old)) => {
                old.closing.cancel();
                self.closing.child_token()
            }
            None => self.closing.child_token(),
        };
        Ok(Cache::start(upstream, &self.registry, &self.spools, (&self.tasks, closing)))
    }
}

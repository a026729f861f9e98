//! Records the deployers of the projects that were pushed to 0.1.0.

use gossamer_events::{self as events, Origin};
use gossamer_oci::{Digest, Reference};
use gossamer_registry::{Condition, DigestMatch, Error, EventsFilter, Registry};
use gossamer_server_access::access::Principal;
use gossamer_server_base::debug;

use super::{Deployer, Deployment, LATEST, brings_groups};

/// The newest events of a project that are searched for its push.
const EVENTS_MAX: usize = 1000;

impl Deployment {
    pub(super) async fn record_from_event(
        &self,
        registry: &Registry,
        manifest: Digest,
    ) -> Result<Option<Deployer>, Error> {
        let Some(user) = self.pusher(registry, manifest).await? else { return Ok(None) };
        let deployer = Deployer { user, stamp: None, deployed_at: 0 };
        // The event will be trimmed. Until then, the next question finds it again if this fails.
        let is_absent = Condition { if_match: None, if_none_match: Some(DigestMatch::Anything) };
        if let Err(error) = self.store(registry, &deployer, is_absent).await {
            debug!(project = %self.project, %error, "Cannot record the deployer that an event names");
        }
        Ok(Some(deployer))
    }

    /// A core of 0.1.0 records nothing, but its event names the user. It does not name groups, so that is enough only
    /// for users with a password.
    async fn pusher(&self, registry: &Registry, manifest: Digest) -> Result<Option<Principal>, Error> {
        let stored = match registry.manifest(&self.project, &Reference::Digest(manifest)).await {
            Err(Error::ManifestUnknown(_)) => return Ok(None),
            stored => stored?,
        };
        if !matches!(stored.manifest.layers(), [layer] if layer.digest == self.bundle) {
            return Ok(None);
        }
        let repository = Some(self.project.clone());
        let filter = EventsFilter { repository, newest_first: true, ..EventsFilter::default() };
        let listed = registry.list_events(&filter, EVENTS_MAX).await?.items;
        let push = listed.into_iter().filter_map(|listed| listed.event).find(|event| {
            [events::Action::ManifestPut, events::Action::TagPut].contains(&event.action)
                && event.digest == manifest
                && event.tag.as_ref().is_some_and(|tag| tag.as_str() == LATEST)
        });
        let Some(Origin::External { principal }) = push.map(|event| event.origin) else { return Ok(None) };
        Ok(principal.parse().ok().filter(|user| !brings_groups(user)))
    }
}

//! Which plugins an event is for: those that claim it, and those that subscribe to it.

use gossamer_events::subscription::Subscribed;
use gossamer_events::{ContentKind, Event, Head, Origin, Summary};
use gossamer_oci::{MediaType, PluginName, RepositoryName, media_type};

use super::Snapshot;

/// Whether this is the media type of an index that does not name the type of what it lists.
pub fn is_index(media_type: &MediaType) -> bool {
    [media_type::IMAGE_INDEX, media_type::DOCKER_MANIFEST_LIST].contains(&media_type.as_str())
}

impl Snapshot {
    /// The plugin in whose path `stored` is. A push below `artifacts/` creates none.
    pub fn plugin_of_path(&self, stored: &RepositoryName) -> Option<PluginName> {
        stored.plugin().filter(|plugin| self.plugins().contains_key(plugin))
    }

    /// Whether the plugin gets the event by a claim. If several plugins claim a media type, each of them does.
    pub fn is_claimed_by(&self, plugin: &PluginName, head: &Head) -> bool {
        let media_type = head.media_type.as_ref();
        let is_claimed = match self.plugin_of_path(&head.repository) {
            // Events without a media type of their own, such as the deletion of a repository, belong to the plugin of
            // the path.
            Some(of_path) => {
                of_path == *plugin && media_type.is_none_or(|own| is_index(own) || self.claims(plugin, own))
            }
            None => media_type.is_some_and(|own| self.claims(plugin, own)),
        };
        if !is_claimed {
            return false;
        }
        let Some(active) = self.plugins().get(plugin).and_then(|plugin| plugin.active.as_ref()) else {
            return true;
        };
        let patterns = &active.announcement.events.repositories;
        let only_subscribes = active.announcement.media_types.is_empty() && self.subscribed(plugin).is_some();
        !only_subscribes
            && (patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(&head.repository)))
    }

    /// Whether the event is for the plugin, as far as its head tells. [`Self::takes`] has the last word.
    pub fn is_for(&self, plugin: &PluginName, head: &Head) -> bool {
        self.is_claimed_by(plugin, head)
            || self.subscribed(plugin).is_some_and(|subscribed| self.selects(subscribed, head))
    }

    /// Whether the plugin claims or subscribes to something that the repository has, or has had of late.
    pub async fn wants(
        &self,
        plugin: &PluginName,
        repository: gossamer_oci::RepositoryName,
        registry: &gossamer_registry::Registry,
    ) -> Result<bool, gossamer_registry::Error> {
        let mut head = Head { sequence: gossamer_events::Sequence::ZERO, repository, media_type: None };
        let subscribed = self.subscribed(plugin).filter(|subscribed| {
            subscribed.subscription.media_types.is_empty() && subscribed.limit.media_types.is_none()
        });
        if subscribed.is_some_and(|of_any_type| self.selects(of_any_type, &head)) {
            return Ok(true);
        }
        for media_type in registry.media_types_in(head.repository.clone()).await? {
            head.media_type = Some(media_type);
            if self.is_for(plugin, &head) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the subscription asks for the event, as far as its head tells.
    pub fn selects(&self, subscribed: &Subscribed, head: &Head) -> bool {
        subscribed.matches(head, self.repository_name(&head.repository))
            && (subscribed.subscription.derived
                || self.kind_of_part(&head.repository) != ContentKind::Derived)
    }

    /// Whether an event that [is for](Self::is_for) the plugin is delivered to it.
    pub fn takes(&self, plugin: &PluginName, event: &Event, summary: &Summary) -> bool {
        let Some(subscribed) = self.subscribed(plugin) else { return true };
        // A subscriber that attaches a report to each artifact would otherwise report on its own reports for ever.
        let is_own = matches!(&event.origin, Origin::Plugin { name } if name == plugin);
        let is_left_out = summary.kind == ContentKind::Derived && !subscribed.subscription.derived;
        let head = event.head();
        // A backfill or a dead letter may be older than the limit.
        let is_allowed = subscribed.is_allowed(&head, &summary.repository);
        (is_allowed && !is_own && !is_left_out) || self.is_claimed_by(plugin, &head)
    }
}

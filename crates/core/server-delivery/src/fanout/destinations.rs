//! Which plugins events are for.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_events::owners::{Seat, Seats};
use gossamer_events::{Head, Holding, Owner};
use gossamer_oci::{MediaType, PluginName, media_type};
use gossamer_server_routing::directory::{Instance, Snapshot};
use gossamer_server_routing::trials::owner;
use gossamer_wire::{EventProtocol, EventsWanted};

/// Which plugins events are for, and which instances receive them. An immutable snapshot, so its answers are
/// consistent.
pub trait Destinations: Send + Sync + 'static {
    /// Returns every plugin that claims media types, whether or not an instance of it is alive. Events for other
    /// plugins wait in the log.
    fn plugins(&self) -> Vec<PluginName>;

    /// Returns the live instances of a plugin, always in the same order.
    fn instances(&self, plugin: &PluginName) -> Vec<Instance>;

    /// Returns how the plugin wants its events.
    fn wanted(&self, plugin: &PluginName) -> EventsWanted;

    /// Returns what the plugin claims.
    #[doc(hidden)]
    fn media_types(&self, _plugin: &PluginName) -> BTreeSet<MediaType> {
        BTreeSet::new()
    }

    /// Returns the event protocol that this instance understands.
    fn protocol(&self, instance: &Instance) -> EventProtocol;

    /// Returns the one plugin that the event is for: the plugin of the path, if it claims the media type; outside
    /// `artifacts/` the plugin that claims the type. `None` if several do, or if the plugin does not want the
    /// repository.
    fn plugin_of(&self, head: &Head) -> Option<PluginName>;

    /// Returns the live instance that is responsible for this key. It is the same on every core.
    fn owner(&self, plugin: &PluginName, key: &str) -> Option<Instance>;
}

/// The destinations, as the ownership core queries them.
pub(super) struct Present<'a, D> {
    pub(super) destinations: &'a D,
    /// Instances that left recently. They own nothing new, and are told to stop if they can be reached. This informs
    /// instances that leave in order, and those that are wrongly thought dead.
    pub(super) departed: &'a BTreeMap<Owner, Instance>,
}

impl Destinations for Snapshot {
    fn plugins(&self) -> Vec<PluginName> {
        let routes = self.table();
        let claiming = routes.routes().filter(|route| !route.media_types.is_empty());
        claiming.map(|route| route.plugin.clone()).collect()
    }

    fn instances(&self, plugin: &PluginName) -> Vec<Instance> {
        Snapshot::instances(self, plugin).to_vec()
    }

    fn wanted(&self, plugin: &PluginName) -> EventsWanted {
        let active = Snapshot::plugins(self).get(plugin).and_then(|plugin| plugin.active.as_ref());
        active.map(|active| active.announcement.events.clone()).unwrap_or_default()
    }

    fn media_types(&self, plugin: &PluginName) -> BTreeSet<MediaType> {
        self.table().plugin(plugin).map(|route| route.media_types.clone()).unwrap_or_default()
    }

    fn protocol(&self, instance: &Instance) -> EventProtocol {
        let announced = Snapshot::plugins(self).get(&instance.plugin).map(|plugin| plugin.announced.iter());
        let found = announced
            .into_iter()
            .flatten()
            .find(|(hint, _)| hint.node == instance.node && hint.announcement == instance.announcement);
        found
            .and_then(|(_, announced)| announced.announcement.as_ref())
            .map(|announcement| announcement.events.protocol)
            .unwrap_or_default()
    }

    fn plugin_of(&self, head: &Head) -> Option<PluginName> {
        let media_type = head.media_type.as_ref();
        let plugin = match head.repository.plugin() {
            // Events without a media type of their own, such as the deletion of a repository or an index that does not
            // name the type of what it lists, belong to the plugin of the path.
            Some(plugin) => media_type
                .is_none_or(|claimed| is_index(claimed) || self.claims(&plugin, claimed))
                .then_some(plugin),
            None => self.claimant(media_type?).cloned(),
        };
        plugin.filter(|plugin| {
            let active = Snapshot::plugins(self).get(plugin).and_then(|plugin| plugin.active.as_ref());
            let patterns = active.map(|active| active.announcement.events.repositories.as_slice());
            let patterns = patterns.unwrap_or_default();
            patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(&head.repository))
        })
    }

    fn owner(&self, plugin: &PluginName, key: &str) -> Option<Instance> {
        owner(self, plugin, key)
    }
}

pub(super) fn is_index(media_type: &MediaType) -> bool {
    [media_type::IMAGE_INDEX, media_type::DOCKER_MANIFEST_LIST].contains(&media_type.as_str())
}

// === impl Present ===

impl<D: Destinations> Seats for Present<'_, D> {
    fn wanted(&self, holding: &Holding) -> Option<Seat> {
        let plugin = holding.subscriber.plugin()?;
        self.destinations.owner(&plugin, &holding.key).map(|instance| seat(&instance))
    }

    fn seat(&self, holding: &Holding, owner: Owner) -> Option<Seat> {
        let plugin = holding.subscriber.plugin()?;
        let present = self.destinations.instances(&plugin).iter().map(seat).find(|seat| seat.owner == owner);
        present.or_else(|| self.departed.get(&owner).map(seat))
    }
}

/// Returns the instance as the ownership core identifies it.
pub(super) fn seat(instance: &Instance) -> Seat {
    Seat { owner: Owner::from_bytes(*instance.node.as_bytes()), life: instance.generation.get() }
}

/// Returns the instance with this seat.
pub(super) fn seated<D: Destinations>(destinations: &D, plugin: &PluginName, at: Seat) -> Option<Instance> {
    destinations.instances(plugin).into_iter().find(|instance| seat(instance) == at)
}

//! Which plugins events are for.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_events::owners::{Seat, Seats};
use gossamer_events::subscription::{EventsFrom, Subscribed};
use gossamer_events::{Event, Head, Holding, Owner, SubscriberName, Summary};
use gossamer_oci::{MediaType, PluginName};
use gossamer_server_routing::directory::{Instance, Snapshot};
use gossamer_server_routing::trials::owner;
use gossamer_wire::EventsWanted;

/// Which plugins events are for, and which instances receive them. An immutable snapshot, so its answers are
/// consistent.
pub trait Destinations: Send + Sync + 'static {
    /// Returns every plugin that claims media types or subscribes, whether or not an instance of it is alive. Events for other
    /// plugins wait in the log.
    fn plugins(&self) -> Vec<PluginName>;

    /// Returns the live instances of a plugin, always in the same order.
    fn instances(&self, plugin: &PluginName) -> Vec<Instance>;

    /// Returns how the plugin wants its events.
    fn wanted(&self, plugin: &PluginName) -> EventsWanted;

    /// Returns where the plugin's events begin if the log does not know it.
    fn events_from(&self, _plugin: &PluginName) -> EventsFrom {
        EventsFrom::Log
    }

    /// Returns what the plugin claims.
    fn media_types(&self, _plugin: &PluginName) -> BTreeSet<MediaType> {
        BTreeSet::new()
    }

    /// Returns the one plugin that claims the event: the plugin of the path, if it claims the media type; outside
    /// the plugins' paths the plugin that claims the type. `None` if several do, or if the plugin does not want the
    /// repository.
    fn plugin_of(&self, head: &Head) -> Option<PluginName>;

    /// Returns the plugin in whose path the event's repository is.
    fn plugin_of_path(&self, head: &Head) -> Option<PluginName> {
        head.repository.plugin()
    }

    /// Whether the event is for the plugin, as far as its head tells.
    fn is_for(&self, plugin: &PluginName, head: &Head) -> bool {
        self.is_claimed_by(plugin, head)
    }

    /// Whether the plugin gets the event by a claim.
    fn is_claimed_by(&self, plugin: &PluginName, head: &Head) -> bool {
        self.plugin_of(head).as_ref() == Some(plugin)
    }

    /// Returns what the plugin subscribes to.
    fn subscribed(&self, _plugin: &PluginName) -> Option<&Subscribed> {
        None
    }

    /// Whether the subscription asks for the event, as far as its head tells.
    fn selects(&self, _subscribed: &Subscribed, _head: &Head) -> bool {
        false
    }

    /// Whether an event that is for the plugin is sent to it, now that all of it is read.
    fn takes(&self, _plugin: &PluginName, _event: &Event, _summary: &Summary) -> bool {
        true
    }

    /// What the event means to users, without the user behind a plugin.
    fn summary(&self, event: &Event) -> Summary {
        Summary::of(event)
    }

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
        let receiving = routes.routes().filter(|route| {
            !route.media_types.is_empty() || Snapshot::subscribed(self, &route.plugin).is_some()
        });
        receiving.map(|route| route.plugin.clone()).collect()
    }

    fn instances(&self, plugin: &PluginName) -> Vec<Instance> {
        // A core that reaches none lets another core deliver.
        Snapshot::instances(self, plugin)
            .iter()
            .filter(|instance| !self.is_unreachable(instance))
            .cloned()
            .collect()
    }

    fn wanted(&self, plugin: &PluginName) -> EventsWanted {
        let active = Snapshot::plugins(self).get(plugin).and_then(|plugin| plugin.active.as_ref());
        active.map(|active| active.announcement.events.clone()).unwrap_or_default()
    }

    fn events_from(&self, plugin: &PluginName) -> EventsFrom {
        let active = Snapshot::plugins(self).get(plugin).and_then(|plugin| plugin.active.as_ref());
        // An announcement with an invalid value was refused when it was pulled.
        active
            .and_then(|active| EventsFrom::of_data(&active.announcement.policy.data).ok())
            .unwrap_or_default()
    }

    fn media_types(&self, plugin: &PluginName) -> BTreeSet<MediaType> {
        self.table().plugin(plugin).map(|route| route.media_types.clone()).unwrap_or_default()
    }

    fn plugin_of_path(&self, head: &Head) -> Option<PluginName> {
        Snapshot::plugin_of_path(self, &head.repository)
    }

    fn plugin_of(&self, head: &Head) -> Option<PluginName> {
        let of_path = Snapshot::plugin_of_path(self, &head.repository);
        let plugin = of_path.or_else(|| self.claimant(head.media_type.as_ref()?).cloned());
        plugin.filter(|plugin| Snapshot::is_claimed_by(self, plugin, head))
    }

    fn is_for(&self, plugin: &PluginName, head: &Head) -> bool {
        Snapshot::is_for(self, plugin, head)
    }

    fn is_claimed_by(&self, plugin: &PluginName, head: &Head) -> bool {
        Snapshot::is_claimed_by(self, plugin, head)
    }

    fn subscribed(&self, plugin: &PluginName) -> Option<&Subscribed> {
        Snapshot::subscribed(self, plugin)
    }

    fn selects(&self, subscribed: &Subscribed, head: &Head) -> bool {
        Snapshot::selects(self, subscribed, head)
    }

    fn takes(&self, plugin: &PluginName, event: &Event, summary: &Summary) -> bool {
        Snapshot::takes(self, plugin, event, summary)
    }

    fn summary(&self, event: &Event) -> Summary {
        Snapshot::summary(self, event)
    }

    fn owner(&self, plugin: &PluginName, key: &str) -> Option<Instance> {
        owner(self, plugin, key).filter(|instance| !self.is_unreachable(instance))
    }
}

// === impl Present ===

impl<D: Destinations> Present<'_, D> {
    /// The run of an instance that can be told to stop; `None` if it is gone.
    pub(super) fn running(&self, subscriber: &SubscriberName, owner: Owner) -> Option<Seat> {
        let plugin = subscriber.plugin()?;
        let present = self.destinations.instances(&plugin).iter().map(seat).find(|seat| seat.owner == owner);
        present.or_else(|| self.departed.get(&owner).map(seat))
    }
}

impl<D: Destinations> Seats for Present<'_, D> {
    fn wanted(&self, holding: &Holding) -> Option<Seat> {
        let plugin = holding.subscriber.plugin()?;
        self.destinations.owner(&plugin, &holding.key).map(|instance| seat(&instance))
    }

    /// An owner that is gone gets a seat of no run, so that it is stopped too: the dispatcher answers in its place.
    fn seat(&self, holding: &Holding, owner: Owner) -> Option<Seat> {
        Some(self.running(&holding.subscriber, owner).unwrap_or(Seat { owner, life: 0 }))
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

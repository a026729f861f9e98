//! Plugins that subscribe and claim nothing, as a core sees them.

use std::collections::BTreeMap;

use gossamer_cluster::rank;
use gossamer_events::subscription::{EventsFrom, Subscribed};
use gossamer_events::{Event, Head, Origin, Summary};
use gossamer_oci::PluginName;
use gossamer_server_routing::directory::Instance;
use gossamer_wire::EventsWanted;

use crate::fanout::Destinations;

#[derive(Clone, Default)]
pub(super) struct Directory {
    pub(super) subscriptions: BTreeMap<PluginName, Subscribed>,
    /// Of all plugins.
    pub(super) instances: Vec<Instance>,
    /// Whether the plugins ask for backfills.
    pub(super) backfill: bool,
    pub(super) events_from: EventsFrom,
}

impl Destinations for Directory {
    fn plugins(&self) -> Vec<PluginName> {
        self.subscriptions.keys().cloned().collect()
    }

    fn instances(&self, plugin: &PluginName) -> Vec<Instance> {
        self.instances.iter().filter(|instance| instance.plugin == *plugin).cloned().collect()
    }

    fn wanted(&self, _: &PluginName) -> EventsWanted {
        EventsWanted { backfill: self.backfill, ..EventsWanted::default() }
    }

    fn events_from(&self, _: &PluginName) -> EventsFrom {
        self.events_from
    }

    fn plugin_of(&self, _: &Head) -> Option<PluginName> {
        None
    }

    fn is_for(&self, plugin: &PluginName, head: &Head) -> bool {
        self.subscribed(plugin).is_some_and(|subscribed| self.selects(subscribed, head))
    }

    fn subscribed(&self, plugin: &PluginName) -> Option<&Subscribed> {
        self.subscriptions.get(plugin)
    }

    fn selects(&self, subscribed: &Subscribed, head: &Head) -> bool {
        subscribed.matches(head, head.repository.as_str())
    }

    fn takes(&self, plugin: &PluginName, event: &Event, _: &Summary) -> bool {
        !matches!(&event.origin, Origin::Plugin { name } if name == plugin)
    }

    fn owner(&self, plugin: &PluginName, key: &str) -> Option<Instance> {
        let instances = self.instances(plugin);
        let ranked = rank(instances.iter().map(|instance| instance.node), key);
        let owner = *ranked.first()?;
        instances.into_iter().find(|instance| instance.node == owner)
    }
}

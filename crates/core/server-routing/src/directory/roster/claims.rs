//! Which plugin was given a media type first, and what prevents a later claim.
//!
//! A register of plugins and media types that cores merge: the earlier time wins, so that all cores end up with the
//! same register, in whatever order they learn of claims.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{MediaType, PluginName};
use serde::Deserialize;

use super::{Kept, Part, Since};

/// What happens to an announcement that claims a media type which another plugin was given first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Conflicts {
    /// It is held back, and its plugin is routed as before.
    #[default]
    Hold,
    /// Both are routed, and requests that are selected by the media type are answered 409.
    Refuse,
}

/// How claims are judged. The rules must be the same on all cores of a mesh, or their tables differ.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    pub conflicts: Conflicts,
    /// Media types that an operator gave to a plugin, whichever claimed them first.
    pub given: BTreeMap<MediaType, PluginName>,
}

/// A media type by which a plugin is routed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub plugin: PluginName,
    pub media_type: MediaType,
    /// When a core first routed by it.
    pub since: Since,
}

/// A claim that takes precedence over another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub media_type: MediaType,
    pub holder: PluginName,
}

/// The register.
#[derive(Debug, Default)]
pub(super) struct Claims {
    rules: Rules,
    since: BTreeMap<MediaType, BTreeMap<PluginName, Since>>,
}

/// Which plugin each media type belongs to, while versions are being chosen.
#[derive(Debug, Default)]
pub(super) struct Holders {
    holds: bool,
    holders: BTreeMap<MediaType, PluginName>,
}

/// Every media type that some plugin would be routed by, with those plugins.
pub(super) type Made = BTreeMap<MediaType, BTreeSet<PluginName>>;

// === impl Claim ===

impl Claim {
    /// Returns the claims of an announcement that its plugin was last routed by, because it still is.
    pub fn remembered(kept: &Kept) -> impl Iterator<Item = Self> {
        let Kept { since, announcement, part } = kept;
        let routed = announcement.media_types.iter().filter(|_| *part == Part::LastGood);
        routed.map(|media_type| Self {
            plugin: announcement.plugin.clone(),
            media_type: media_type.clone(),
            since: *since,
        })
    }
}

// === impl Claims ===

impl Claims {
    pub(super) fn new(rules: Rules) -> Self {
        Self { rules, since: BTreeMap::new() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Claim> {
        self.since.iter().flat_map(|(media_type, plugins)| {
            plugins.iter().map(|(plugin, since)| Claim {
                plugin: plugin.clone(),
                media_type: media_type.clone(),
                since: *since,
            })
        })
    }

    /// Merges a claim that another core, or the last run of this one, routes by.
    pub(super) fn merge(&mut self, claim: Claim) {
        let Claim { plugin, media_type, since } = claim;
        let known = self.since.entry(media_type).or_default().entry(plugin).or_insert(since);
        *known = since.min(*known);
    }

    /// Returns which plugin holds each claimed media type: the one that was first routed by it, otherwise none yet.
    pub(super) fn holders(&self, made: &Made) -> Holders {
        if self.rules.conflicts == Conflicts::Refuse {
            return Holders::default();
        }
        let first = |media_type: &MediaType, claimants: &BTreeSet<PluginName>| {
            if let Some(plugin) = self.rules.given.get(media_type) {
                return Some(plugin.clone());
            }
            let since = self.since.get(media_type)?.iter();
            let standing = since.filter(|(plugin, _)| claimants.contains(*plugin));
            standing.min_by_key(|(plugin, since)| (**since, *plugin)).map(|(plugin, _)| plugin.clone())
        };
        let holders = made
            .iter()
            .filter_map(|(media_type, claimants)| Some((media_type.clone(), first(media_type, claimants)?)));
        Holders { holds: true, holders: holders.collect() }
    }

    /// Records that exactly these are routed now, except for plugins of which not everything is known yet.
    pub(super) fn settle(&mut self, routed: &Made, undecided: &BTreeSet<PluginName>, now: Since) {
        self.since.retain(|media_type, plugins| {
            let claimants = routed.get(media_type);
            plugins.retain(|plugin, _| {
                undecided.contains(plugin) || claimants.is_some_and(|claimants| claimants.contains(plugin))
            });
            !plugins.is_empty()
        });
        for (media_type, plugins) in routed {
            let since = self.since.entry(media_type.clone()).or_default();
            for plugin in plugins {
                since.entry(plugin.clone()).or_insert(now);
            }
        }
    }
}

// === impl Holders ===

impl Holders {
    /// Returns what prevents `plugin` from being routed by these, if anything does.
    pub(super) fn obstacle(&self, plugin: &PluginName, media_types: &[MediaType]) -> Option<Obstacle> {
        let theirs =
            |media_type: &&MediaType| self.holders.get(*media_type).is_some_and(|holder| holder != plugin);
        // The smallest, so that all cores name the same one.
        let media_type = media_types.iter().filter(theirs).min()?;
        Some(Obstacle { media_type: media_type.clone(), holder: self.holders.get(media_type)?.clone() })
    }

    /// Records that `plugin` is routed by these: what belonged to no plugin is now its own.
    pub(super) fn take(&mut self, plugin: &PluginName, media_types: &[MediaType]) {
        if !self.holds {
            return;
        }
        for media_type in media_types {
            self.holders.entry(media_type.clone()).or_insert_with(|| plugin.clone());
        }
    }
}

// === impl Obstacle ===

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { media_type, holder } = self;
        write!(
            f,
            "{holder} was given {media_type} first; any previous version stays active. To get only its \
             events, subscribe to the type with `mesh.subscribe` instead of claiming it. Set `gateway.claims` \
             in the configuration of the cores to give the type to another plugin"
        )
    }
}

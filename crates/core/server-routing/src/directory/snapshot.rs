//! An immutable view of the plugins of the mesh, which selects the plugin for a request.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use gossamer_events::subscription::{Limits, Subscribed, Subscription};
use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::rollout::Canary;
use gossamer_policy::{Claim, Conflict, Input, Mount, Policy, Request, RouteTable, Selected, Selection};
use gossamer_wire::{Announcement, LastGood, MediaTypeClaim, NodeId, PluginRoute, Routes};
use http::StatusCode;
use semver::Version;

use super::reach::{PROBES_TO_CHANGE, Unreachable};
use super::roster::{
    self, Announced, AnnouncementState, Claim as Claimed, Hint, Kept, Since, UnroutedVersion,
};
use crate::decisions::Chosen;
use crate::instance::Instance;
use crate::plans::{PlanTable, Stamp};

/// The policy that a plugin's requests are decided by.
pub type Active = roster::Active<Arc<Policy>>;

/// A version that is held back, with its policy.
pub type Held = roster::Held<Arc<Policy>>;

/// One plugin as this core knows it.
#[derive(Clone, Debug)]
pub struct Plugin {
    /// What decides its requests. It stays when the last instance leaves, so that blobs are still served.
    pub active: Option<Active>,
    /// Everything that is admitted, including the active version: what can be pinned or tried out.
    pub versions: BTreeMap<Version, Active>,
    /// Every node that announces it, with the state of the announcement.
    pub announced: BTreeMap<Hint, Announced>,
    /// The instances that may receive requests and events.
    pub instances: Vec<Instance>,
    /// The announcement that it is routed by while no instance is admitted, and its digest.
    pub last_good: Option<(Digest, Kept)>,
    /// What is admitted, but claims a media type that another plugin was given first.
    pub held: Vec<Held>,
    /// Versions that it is not routed by, because they were refused or held back. While it is away, those that are
    /// remembered.
    pub shelved: Vec<UnroutedVersion>,
}

/// A mount that leads to one repository of its plugin, with the name of that.
pub(super) type RepositoryMount = (Mount, gossamer_oci::RepositoryName);

/// An immutable view of all plugins.
#[derive(Debug)]
pub struct Snapshot {
    table: Arc<RouteTable>,
    plugins: BTreeMap<PluginName, Plugin>,
    mounts: Vec<Mount>,
    repository_mounts: Vec<RepositoryMount>,
    plans: Arc<PlanTable>,
    claimed: Vec<Claimed>,
    /// The plugins that exist, whether or not they have a route here, with the media types that they last had.
    expected: BTreeMap<PluginName, Vec<MediaType>>,
    /// What the active versions subscribe to.
    subscribed: BTreeMap<PluginName, Subscribed>,
    /// The instances of all plugins, including those that cannot be reached.
    admitted: Vec<Instance>,
    unreachable: Unreachable,
}

/// The plugin that handles a request, and the policy that decides how.
#[derive(Clone, Debug)]
pub struct Route {
    pub plugin: PluginName,
    pub version: Version,
    pub policy: Arc<Policy>,
    /// The rule by which it was selected.
    pub by: Selected,
}

/// Why no plugin handles a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoRoute {
    /// 404; 503 if the plugin exists; or 409 if several plugins claim what only one may have.
    pub status: StatusCode,
    /// A sentence for the client.
    pub reason: String,
}

// === impl Snapshot ===

impl Snapshot {
    /// Returns the snapshot before anything is known.
    pub(super) fn empty() -> Self {
        Self::new(BTreeMap::new(), &[], &BTreeMap::new())
    }

    pub(super) fn new(
        known: BTreeMap<PluginName, roster::Plugin<Arc<Policy>>>,
        mounts: &[Mount],
        pins: &BTreeMap<PluginName, Version>,
    ) -> Self {
        let routes = known.values().flat_map(|plugin| &plugin.candidates).map(route);
        let table = Arc::new(RouteTable::build(routes, mounts.iter().cloned(), pins));
        let plugins = known.into_iter().map(|(name, plugin)| {
            let plugin = Plugin::new(&table, &name, plugin);
            (name, plugin)
        });
        let plugins: BTreeMap<_, _> = plugins.collect();
        Self {
            admitted: plugins.values().flat_map(|plugin| plugin.instances.clone()).collect(),
            plugins,
            table,
            mounts: mounts.to_vec(),
            repository_mounts: Vec::new(),
            plans: Arc::default(),
            claimed: Vec::new(),
            expected: BTreeMap::new(),
            subscribed: BTreeMap::new(),
            unreachable: Unreachable::default(),
        }
    }

    /// Adds the mounts of single repositories, on which cores must agree too.
    pub(super) fn mounting(mut self, mounts: &[RepositoryMount]) -> Self {
        if !mounts.is_empty() {
            self.table = Arc::new(RouteTable::clone(&self.table).with(&mounts));
            self.repository_mounts = mounts.to_vec();
        }
        self
    }

    pub fn repository_mounts(&self) -> &[RepositoryMount] {
        &self.repository_mounts
    }

    /// Adds what the active versions subscribe to.
    pub(super) fn subscribing(mut self, limits: &Limits) -> Self {
        for (name, plugin) in &self.plugins {
            let Some(active) = &plugin.active else { continue };
            // An announcement with an invalid subscription was refused when it was pulled.
            if let Ok(Some(subscription)) = Subscription::of_data(&active.announcement.policy.data) {
                self.subscribed.insert(name.clone(), Subscribed { subscription, limit: limits.of(name) });
            }
        }
        self
    }

    /// Returns what the active version of the plugin subscribes to.
    pub fn subscribed(&self, plugin: &PluginName) -> Option<&Subscribed> {
        self.subscribed.get(plugin)
    }

    /// Takes the instances that cannot be reached out of those that receive requests and events.
    pub(super) fn avoiding(mut self, unreachable: Unreachable) -> Self {
        for plugin in self.plugins.values_mut() {
            plugin.instances = unreachable.usable(&plugin.instances);
            for (hint, announced) in &mut plugin.announced {
                if unreachable.from_here.contains(&hint.announcement)
                    && let Some(announcement) = &announced.announcement
                {
                    let reason = format!(
                        "it gossips, but this core cannot reach it at {} over TCP; check firewalls and that address",
                        announcement.service
                    );
                    announced.standing = AnnouncementState::Retrying { attempts: PROBES_TO_CHANGE, reason };
                }
            }
        }
        Self { unreachable, ..self }
    }

    /// Returns the admitted instances of all plugins, whether or not they can be reached.
    pub fn admitted(&self) -> &[Instance] {
        &self.admitted
    }

    /// Whether this core has found that it cannot reach the instance.
    pub fn is_unreachable(&self, instance: &Instance) -> bool {
        self.unreachable.from_here.contains(&instance.announcement)
    }

    /// Whether another core has found that it cannot reach the instance.
    pub fn is_unreachable_elsewhere(&self, instance: &Instance) -> bool {
        self.unreachable.from_elsewhere.contains(&instance.announcement)
    }

    /// Returns what this core tells other cores of the instances that it cannot reach, admitted or not. If it reaches no
    /// instance of a plugin, the fault is likely its own, and it says nothing of that plugin.
    pub fn unreachable_report(&self) -> Bytes {
        let is_reached =
            |plugin: &&Plugin| plugin.instances.iter().any(|instance| !self.is_unreachable(instance));
        let mut report = String::new();
        for (hint, announced) in self.plugins.values().filter(is_reached).flat_map(|plugin| &plugin.announced)
        {
            if matches!(announced.standing, AnnouncementState::Retrying { attempts, .. } if attempts >= PROBES_TO_CHANGE)
            {
                report.push_str(&format!("{}\n", hint.announcement));
            }
        }
        report.into()
    }

    /// Adds the plugins that exist. Those of which nothing else is known are listed without a version.
    pub(super) fn expecting(mut self, expected: BTreeMap<PluginName, Vec<MediaType>>) -> Self {
        for name in expected.keys() {
            if !self.plugins.contains_key(name) {
                self.plugins.insert(name.clone(), Plugin::new(&self.table, name, roster::Plugin::default()));
            }
        }
        Self { expected, ..self }
    }

    /// Returns the plugins that have been routed to, and that no operator has removed or forgotten.
    pub fn expected(&self) -> impl Iterator<Item = &PluginName> {
        self.expected.keys()
    }

    /// Adds what operators are trying out. The digest covers which canaries decide for which requests, and which plans
    /// are known, so that cores also tell each other of plans that change no route.
    pub(super) fn planned(self, plans: Arc<PlanTable>) -> Self {
        let canaries = plans.iter().filter_map(|(name, plan)| {
            let canary = plan.canary.as_ref()?;
            let policy = self.plugins.get(name)?.versions.get(&canary.version)?.policy_digest;
            Some((name.clone(), (canary.percent, policy)))
        });
        let table = RouteTable::clone(&self.table).with_canaries(&canaries.collect());
        let table = Arc::new(if plans.stamps().is_empty() { table } else { table.with(plans.stamps()) });
        Self { table, plans, ..self }
    }

    /// Adds since when plugins are routed by media types, for other cores.
    pub(super) fn claimed(self, claimed: Vec<Claimed>) -> Self {
        Self { claimed, ..self }
    }

    /// Returns all plugins, by name.
    pub fn plugins(&self) -> &BTreeMap<PluginName, Plugin> {
        &self.plugins
    }

    /// Returns a digest that is the same on cores that route alike.
    pub fn digest(&self) -> Digest {
        self.table.digest()
    }

    /// Returns the table behind [`Snapshot::select`], for explanations.
    pub fn table(&self) -> Arc<RouteTable> {
        Arc::clone(&self.table)
    }

    /// Returns announcements that contradict each other.
    pub fn conflicts(&self) -> &[Conflict] {
        self.table.conflicts()
    }

    /// Returns the live instances of a plugin that may receive requests and events.
    pub fn instances(&self, plugin: &PluginName) -> &[Instance] {
        self.plugins.get(plugin).map(|plugin| plugin.instances.as_slice()).unwrap_or_default()
    }

    /// What selects the instance for a request's or a repository's key. Where requests are told apart by one segment, all
    /// that is stored below it goes with them.
    pub fn placement_key<'k>(&self, plugin: &PluginName, key: &'k str) -> &'k str {
        let below = key.strip_prefix("artifacts/").and_then(|rest| rest.splitn(3, '/').nth(2));
        let active = || self.plugins.get(plugin)?.active.as_ref();
        let below = below.filter(|_| active().is_some_and(|active| active.policy.has_flat_repositories()));
        below.and_then(|below| key.strip_suffix(below)?.strip_suffix('/')).unwrap_or(key)
    }

    /// Returns the one plugin that claims a media type; `None` if there is none, or several.
    pub fn claimant(&self, media_type: &MediaType) -> Option<&PluginName> {
        match self.table.claim(media_type) {
            Claim::One(route) => self.table.plugin(&route.plugin).and_then(|_| self.name(&route.plugin)),
            Claim::Nobody | Claim::Several(_) => None,
        }
    }

    /// Whether the active version of `plugin` claims `media_type`.
    pub fn claims(&self, plugin: &PluginName, media_type: &MediaType) -> bool {
        self.table.plugin(plugin).is_some_and(|route| route.media_types.contains(media_type))
    }

    /// Returns the places outside `/artifacts/<plugin>/` that lead to plugins.
    pub fn mounts(&self) -> &[Mount] {
        &self.mounts
    }

    /// Whether a mount begins at exactly this path, on any host.
    pub fn is_mounted(&self, path: &str) -> bool {
        self.mounts.iter().any(|mount| mount.prefix.as_deref().unwrap_or("/") == path)
    }

    /// Returns the mount that the request is below, if its path does not name a plugin.
    pub fn mount(&self, input: &Input) -> Option<&Mount> {
        self.table.mount(&Request { path: &input.path, host: &input.host, media_types: &[] })
    }

    /// Whether an operator gave this path of this host to a plugin, with a mount that names the host. Everything there
    /// belongs to the plugin.
    pub fn is_on_mounted_host(&self, host: &str, path: &str) -> bool {
        let is_any = self.mounts.iter().any(|mount| mount.host.is_some());
        is_any
            && self
                .table
                .mount(&Request { path, host, media_types: &[] })
                .is_some_and(|mount| mount.host.is_some())
    }

    /// Returns the policy with this digest, if it is active or can be tried out.
    pub fn policy(&self, digest: Digest) -> Option<Arc<Policy>> {
        let versions = self.plugins.values().flat_map(|plugin| plugin.versions.values());
        let mut known = self.plugins.values().filter_map(|plugin| plugin.active.as_ref()).chain(versions);
        known.find(|active| active.policy_digest == digest).map(|active| Arc::clone(&active.policy))
    }

    /// Returns what each plugin is routed by while it is away.
    pub(super) fn last_good(&self) -> impl Iterator<Item = (PluginName, (Since, Digest))> {
        let known = self.plugins.iter().filter_map(|(name, plugin)| Some((name, plugin.last_good.as_ref()?)));
        known.map(|(name, (digest, kept))| (name.clone(), (kept.since, *digest)))
    }

    /// Returns the announcement with this digest, if a plugin was last routed by it.
    pub fn announcement(&self, digest: Digest) -> Option<&Arc<Announcement>> {
        let mut known = self.plugins.values().filter_map(|plugin| plugin.last_good.as_ref());
        known.find(|(known, _)| *known == digest).map(|(_, kept)| &kept.announcement)
    }

    /// Returns what this core tells other cores.
    pub fn routes(&self) -> Routes {
        let plugins = self.table.routes().map(|route| PluginRoute {
            plugin: route.plugin.clone(),
            version: route.version.clone(),
            policy: route.policy,
            media_types: route.media_types.iter().cloned().collect(),
            instances: u32::try_from(self.instances(&route.plugin).len()).unwrap_or(u32::MAX),
        });
        let last_good = self.last_good().map(|(plugin, (since, announcement))| LastGood {
            plugin,
            announcement,
            since_ms: since.as_millis(),
        });
        let claims = self.claimed.iter().map(|claim| MediaTypeClaim {
            plugin: claim.plugin.clone(),
            media_type: claim.media_type.clone(),
            since_ms: claim.since.as_millis(),
        });
        let claims = claims.collect();
        let plans = self.plans.register();
        let plugins = plugins.collect();
        let last_good = last_good.collect();
        Routes { digest: self.digest(), plugins, last_good, claims, plans }
    }

    /// Returns the version that decides for a slice of the plugin's repositories, if it is admitted.
    pub fn canary(&self, plugin: &PluginName) -> Option<(&Canary, &Active)> {
        let canary = self.plans.get(plugin)?.canary.as_ref()?;
        Some((canary, self.plugins.get(plugin)?.versions.get(&canary.version)?))
    }

    pub(super) fn plan_stamp(&self, plugin: &PluginName) -> Option<Stamp> {
        self.plans.stamps().get(plugin).copied()
    }

    /// Returns the version that is evaluated alongside the active one, if it is admitted.
    pub fn shadow(&self, plugin: &PluginName) -> Option<&Active> {
        let shadow = self.plans.get(plugin)?.shadow.as_ref()?;
        self.plugins.get(plugin)?.versions.get(shadow)
    }

    /// Returns the state of an announcement, as its node is told.
    pub fn standing(&self, hint: &Hint) -> gossamer_wire::AdmissionStatus {
        let plugin = self.plugins.get(&hint.plugin);
        let announced = plugin.and_then(|plugin| plugin.announced.get(hint));
        match announced.map(|announced| &announced.standing) {
            Some(AnnouncementState::Admitted) => gossamer_wire::AdmissionStatus::Admitted,
            Some(AnnouncementState::Refused { reason }) => {
                gossamer_wire::AdmissionStatus::Refused { reason: reason.clone() }
            }
            Some(AnnouncementState::Retrying { reason, .. })
                if self.unreachable.from_here.contains(&hint.announcement) =>
            {
                gossamer_wire::AdmissionStatus::Refused { reason: reason.clone() }
            }
            Some(AnnouncementState::HeldBack(obstacle)) => {
                gossamer_wire::AdmissionStatus::Refused { reason: obstacle.to_string() }
            }
            Some(
                AnnouncementState::Pulling | AnnouncementState::Retrying { .. } | AnnouncementState::Judging,
            )
            | None => gossamer_wire::AdmissionStatus::Undecided,
        }
    }

    /// Returns every node that is an instance of a plugin.
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.plugins.values().flat_map(|plugin| plugin.announced.keys()).map(|hint| hint.node).collect()
    }

    /// Selects the plugin for a request.
    pub fn select(&self, input: &Input) -> Result<Route, NoRoute> {
        let media_types = media_types(input);
        let request = Request { path: &input.path, host: &input.host, media_types: &media_types };
        match self.table.select(&request) {
            Selection::Route { route, by } => {
                let active = self.plugins.get(&route.plugin).and_then(|plugin| plugin.active.as_ref());
                let active = active.ok_or_else(|| self.unrouted(&route.plugin))?;
                let policy = Arc::clone(&active.policy);
                Ok(Route { plugin: route.plugin.clone(), version: route.version.clone(), policy, by })
            }
            Selection::Unknown { plugin } => Err(self.unrouted(&plugin)),
            Selection::Conflict { media_type, plugins } => {
                let names: Vec<_> = plugins.iter().map(PluginName::as_str).collect();
                let reason = format!("{media_type} is claimed by {}", names.join(" and "));
                Err(NoRoute { status: StatusCode::CONFLICT, reason })
            }
            Selection::Nobody => {
                if let Some(plugin) = self.expected_claimant(&request) {
                    return Err(self.unrouted(plugin));
                }
                let reason = "no path, mount or media type of this request leads to a plugin".to_owned();
                Err(NoRoute { status: StatusCode::NOT_FOUND, reason })
            }
        }
    }

    /// Explains why no version of this plugin handles requests. The cause is for operators, not for clients.
    fn unrouted(&self, plugin: &PluginName) -> NoRoute {
        // Clients take 404 to mean that a package does not exist, and some remember it.
        let exists = self.expected.contains_key(plugin);
        let reason = match self.plugins.get(plugin) {
            Some(_) => format!("the plugin {plugin} is known here, but no version of it is admitted"),
            None if exists => format!("no plugin {plugin} is known here"),
            None => format!(
                "no plugin {plugin} is known here: an administrator adds a format with `gossamer plugin add`"
            ),
        };
        NoRoute {
            status: if exists { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::NOT_FOUND },
            reason,
        }
    }

    /// Returns the plugin without a route to which a media type of the request used to lead.
    fn expected_claimant(&self, request: &Request<'_>) -> Option<&PluginName> {
        if !request.path.starts_with("/artifacts/-/") {
            return None;
        }
        let mut expected = self.expected.iter();
        let claimant =
            expected.find(|(_, claimed)| claimed.iter().any(|one| request.media_types.contains(one)));
        claimant.map(|(plugin, _)| plugin)
    }

    fn name(&self, plugin: &PluginName) -> Option<&PluginName> {
        self.plugins.get_key_value(plugin).map(|(name, _)| name)
    }
}

/// Returns the media types of a request: what it carries, then what it accepts.
pub fn media_types(input: &Input) -> Vec<MediaType> {
    input.media_type.iter().chain(&input.accept).cloned().collect()
}

pub(super) fn route<P>(active: &roster::Active<P>) -> gossamer_policy::Route {
    let announcement = &active.announcement;
    gossamer_policy::Route {
        plugin: announcement.plugin.clone(),
        version: announcement.version.clone(),
        generation: announcement.generation.get(),
        policy: active.policy_digest,
        media_types: announcement.media_types.iter().cloned().collect(),
    }
}

// === impl Plugin ===

impl Plugin {
    fn new(table: &RouteTable, name: &PluginName, known: roster::Plugin<Arc<Policy>>) -> Self {
        let roster::Plugin { candidates, announced, last_good, held, unrouted } = known;
        let chosen = table.plugin(name);
        let versions = versions(&candidates);
        let active = candidates.into_iter().find(|candidate| {
            chosen.is_some_and(|route| {
                route.policy == candidate.policy_digest
                    && route.version == candidate.announcement.version
                    && candidate
                        .announcement
                        .media_types
                        .iter()
                        .all(|claimed| route.media_types.contains(claimed))
            })
        });
        let admitted =
            announced.iter().filter(|(_, announced)| announced.standing == AnnouncementState::Admitted);
        let instances = admitted
            .filter_map(|(hint, announced)| {
                Some(Instance::of(announced.announcement.as_deref()?, hint.announcement))
            })
            .collect();
        let last_good = last_good.map(|kept| (kept.announcement.digest(), kept));
        Self { active, versions, announced, instances, last_good, held, shelved: unrouted }
    }
}

/// Returns the newest generation of each version.
fn versions(candidates: &[Active]) -> BTreeMap<Version, Active> {
    let mut versions: BTreeMap<Version, Active> = BTreeMap::new();
    for candidate in candidates {
        let newest =
            versions.entry(candidate.announcement.version.clone()).or_insert_with(|| candidate.clone());
        let rank = |active: &Active| (active.announcement.generation, active.policy_digest);
        if rank(newest) < rank(candidate) {
            *newest = candidate.clone();
        }
    }
    versions
}

// === impl Route ===

impl Route {
    /// Returns the route as it is recorded with a decision.
    pub fn chosen(&self) -> Chosen {
        let because = match self.by {
            Selected::Path => "the path names it",
            Selected::Mount => "a mount leads to it",
            Selected::MediaType => "it claims the media type",
        };
        Chosen {
            plugin: self.plugin.clone(),
            version: self.version.clone(),
            policy: self.policy.digest(),
            because: because.into(),
        }
    }
}

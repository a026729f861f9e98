//! Starts what a core runs once it is in the cluster, and hands it to the HTTP handlers.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_node::Presence;
use gossamer_server_delivery::fanout::{self, Fanout, retention};
use gossamer_server_gateway::gateway::{Gateway, Memory};
use gossamer_server_http::http::AppState;
use gossamer_server_http::http::admin::Admin;
use tokio::sync::watch;

use super::local::LocalState;
use super::{Background, StartError};
use crate::agents::Agents;
use crate::directory::{self, Directory, Rules, Seal};
use crate::health::{Disk, Health, Meter, Routes, ServedCertificate, Storage};
use crate::http::admin::events::Events;
use crate::http::v2::V2;
use crate::lookups::RegistryLookups;
use crate::proxy::Pool;
use crate::trials::Trials;

/// How long deliveries in progress may take once the core is told to stop. Shorter than the grace period of all
/// background tasks. What is not acknowledged by then is delivered again after the next start.
const DELIVERY_GRACE: Duration = Duration::from_secs(3);

/// The parts of a core that depend on the cluster. Their tasks run in the [`Background`].
pub(super) struct Services {
    cluster: Cluster,
    pub(super) routing: Routing,
    delivery: Delivery,
    agents: Agents,
    /// Set once the core is told to stop.
    pub(super) leaving: Arc<AtomicBool>,
}

/// Which plugin gets a request, and the connections to it.
pub(super) struct Routing {
    directory: Directory,
    pub(super) proxy: Pool,
    trials: Trials,
}

/// The delivery of events to plugins and sinks, and the retention of their log.
struct Delivery {
    fanout: Fanout,
    log: watch::Receiver<Arc<retention::Log>>,
}

// === impl Services ===

impl Services {
    pub(super) async fn start(
        local: &LocalState,
        presence: &Presence,
        background: &Background,
    ) -> Result<Self, StartError> {
        let cluster = presence.cluster().clone();
        let routing = Routing::start(local, presence, background).await?;
        routing.guard_parts(local);
        routing.admit_readers(local);
        let delivery = Delivery::start(local, &routing, background);
        let (agents, follower) = Agents::of(cluster.clone());
        background.tasks().spawn(follower.run(background.closing()));
        Ok(Self { cluster, routing, delivery, agents, leaving: Arc::default() })
    }

    /// What the handlers of both listeners share. `has_seeds` says whether this core expects to meet other members.
    pub(super) fn http_state(
        &self,
        local: &LocalState,
        has_seeds: bool,
        certificate: Option<ServedCertificate>,
    ) -> AppState {
        let gateway = Arc::new(self.routing.gateway(local));
        let v2 = V2 {
            registry: local.registry.clone(),
            access: Arc::clone(&local.access),
            settings: local.settings.registry.api(),
        };
        let admin = Admin {
            cluster: self.cluster.clone(),
            agents: self.agents.clone(),
            gateway: Arc::clone(&gateway),
            issuer: local.issuer.clone(),
            examiner_slot: local.examiner_slot.clone(),
            events: Events::new(self.delivery.fanout.clone(), local.sinks.clone(), Arc::clone(&self.leaving)),
            deletes: local.settings.registry.deletes,
        };
        AppState { v2, gateway, admin: Arc::new(admin), health: self.health(local, has_seeds, certificate) }
    }

    fn health(&self, local: &LocalState, has_seeds: bool, certificate: Option<ServedCertificate>) -> Health {
        let awaited = local.settings.program.awaited.clone();
        Health {
            identity: local.identity.clone(),
            issuer: local.issuer.clone(),
            registry: local.registry.clone(),
            storage: Storage::new(local.settings.backup_overdue_seconds.map(Duration::from_secs)),
            disk: Disk::new(local.layout.root()),
            leaving: Arc::clone(&self.leaving),
            log: self.delivery.log.clone(),
            fanout: self.delivery.fanout.clone(),
            routes: Routes::new(self.cluster.clone(), self.routing.directory.clone(), awaited, has_seeds),
            certificate,
            configuration: local.in_force.clone(),
            meter: Meter::default(),
        }
    }
}

// === impl Routing ===

impl Routing {
    /// Restores the last routes from the disk and the catalog, then follows the cluster.
    async fn start(
        local: &LocalState,
        presence: &Presence,
        background: &Background,
    ) -> Result<Self, StartError> {
        let settings = &local.settings;
        let proxy = Pool::new(
            local.identity.clone(),
            settings.proxy.clone(),
            background.tasks().clone(),
            background.closing(),
        );
        proxy.report_to(presence.cluster().clone());
        let trials = open_trials(local, background)?;
        let cache = local.layout.announcements();
        let mounts = settings.gateway.mounts.iter();
        let config = directory::Config {
            presence: presence.clone(),
            policies: local.policies.clone(),
            proxy: proxy.clone(),
            cache: cache.clone(),
            seal: Seal::new(local.identity.reset_key()),
            mounts: mounts.clone().filter(|mount| mount.repository.is_none()).cloned().collect(),
            pins: settings.gateway.pins.clone(),
            rules: Rules { conflicts: settings.gateway.conflicts, given: settings.gateway.claims.clone() },
            plans: trials.plans().clone(),
            trusted: settings.policies.trusted.iter().copied().collect(),
        };
        let (directory, mut follower) =
            config.open().map_err(|source| StartError::Data { path: cache, source })?;
        follower.limit_subscriptions(settings.gateway.subscriptions.clone());
        follower.imply_media_types(settings.program.bundled.clone());
        follower.mount_repositories(
            mounts.filter_map(|mount| Some((mount.clone(), mount.repository.clone()?))).collect(),
        );
        let recorder = follower.remember_with(&local.registry).await?;
        background.tasks().spawn(recorder.run(background.closing()));
        drop(local.directory.set(directory.clone())); // set only here
        background.tasks().spawn(follower.run(background.closing()));
        Ok(Self { directory, proxy, trials })
    }

    /// Has rights go by what plugins declare of their parts.
    fn guard_parts(&self, local: &LocalState) {
        let directory = self.directory.clone();
        local.access.find_parts_by(move |stored| directory.snapshot().part(stored));
        let directory = self.directory.clone();
        local
            .access
            .find_ambiguous_parts_by(move |stored| directory.snapshot().presents_ambiguous_part(stored));
    }

    /// Lets plugins read what they claim or subscribe to.
    fn admit_readers(&self, local: &LocalState) {
        let (directory, registry) = (self.directory.clone(), local.registry.clone());
        local.access.find_interests_by(Box::new(move |plugin, repository| {
            let (snapshot, registry) = (directory.snapshot(), registry.clone());
            Box::pin(async move { snapshot.wants(&plugin, repository, &registry).await.ok() })
        }));
    }

    fn gateway(&self, local: &LocalState) -> Gateway {
        Gateway {
            directory: self.directory.clone(),
            policies: local.policies.clone(),
            lookups: Arc::new(RegistryLookups::new(local.registry.clone())),
            registry: local.registry.clone(),
            proxy: self.proxy.clone(),
            access: Arc::clone(&local.access),
            decisions: Arc::clone(&local.decisions),
            trials: self.trials.clone(),
            blobs: local.settings.gateway.blobs,
            memory: Memory::default(),
        }
    }
}

/// Resumes the trials of operators.
fn open_trials(local: &LocalState, background: &Background) -> Result<Trials, StartError> {
    let plans = local.layout.rollouts();
    let lookups = Arc::new(RegistryLookups::new(local.registry.clone()));
    let (trials, worker) =
        Trials::open((plans.clone(), local.identity.node()), local.policies.clone(), lookups)
            .map_err(|source| StartError::Data { path: plans, source })?;
    background.tasks().spawn(worker.run(background.closing()));
    Ok(trials)
}

// === impl Delivery ===

impl Delivery {
    fn start(local: &LocalState, routing: &Routing, background: &Background) -> Self {
        let config = fanout::Config {
            log: local.registry.clone(),
            head: local.registry.events_head(),
            destinations: routing.directory.watch(),
            transport: routing.proxy.clone(),
            sinks: local.sinks.subscribers(),
            delivery: local.settings.delivery.clone(),
            grace: DELIVERY_GRACE,
        };
        let access = Arc::clone(&local.access);
        let may_pull: fanout::MayPull = Arc::new(move |plugin, repository| {
            let access = Arc::clone(&access);
            Box::pin(async move { access.may_subscribe(plugin, &repository).await })
        });
        let (fanout, dispatcher) = fanout::start(config, may_pull, background.closing());
        background.tasks().spawn(dispatcher);
        super::webhooks::start(local, &fanout, background);
        drop(local.fanout.set(fanout.clone())); // set only here
        let (trimmer, log) =
            retention::Trimmer::new(local.registry.clone(), local.settings.retention.clone());
        let resources = Arc::clone(&local.resources);
        let trimmer = trimmer.with_default_limits(move || !resources.keeps_all_events());
        background.tasks().spawn(trimmer.run(background.closing()));
        Self { fanout, log }
    }
}

//! Starts a core from its configuration, in the required order.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::Router;
use futures::future::LocalBoxFuture;
use gossamer_cluster::{Cluster, ExaminerSlot};
use gossamer_identity::Identity;
use gossamer_node::{Address, Network, Node, Place, Presence, Start, generation};
use gossamer_policy::Policies;
use gossamer_registry::Registry;
use gossamer_wire::Generation;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use super::reload::{self, Reloadable, Reloader};
use super::{Addresses, Background, Server, Setup, StartError, keep, port};
use crate::access::{Access, AccessError, AdminToken, Administrators};
use crate::admission::Admission;
use crate::agents::Agents;
use crate::binding::OwnRegistry;
use crate::cache::{Caches, Upstream};
use crate::calls::CoreCalls;
use crate::config::{Config, ConfigFile};
use crate::decisions::Decisions;
use crate::directory::{self, Directory, Rules, Seal};
use crate::fanout::{Fanout, retention};
use crate::gateway::Gateway;
use crate::health::{Disk, Health, Routes, Storage};
use crate::http::admin::{Admin, events::Events};
use crate::http::{self, v2::V2};
use crate::issuer::{self, Issuer, entering};
use crate::layout::Layout;
use crate::listeners::{Listener, ListenerKind, descriptors};
use crate::lookups::RegistryLookups;
use crate::proxy::Pool;
use crate::sinks::Sinks;
use crate::trials::Trials;
use crate::{evaluator, fanout, maintenance};

/// How long deliveries in progress may take once the core is told to stop. Shorter than the grace period of all
/// background tasks. What is not acknowledged by then is delivered again after the next start.
const DELIVERY_GRACE: Duration = Duration::from_secs(3);

/// How long a core waits for a route, or for its advertised name to resolve.
const NETWORK_PATIENCE: Duration = Duration::from_secs(30);

/// What a core needs before it joins the cluster.
struct LocalState {
    layout: Layout,
    issuer: Issuer,
    identity: Identity,
    generation: Generation,
    policies: Policies,
    registry: Registry,
    sinks: Sinks,
    access: Arc<Access>,
    admission: Option<Admission>,
    upstreams: Vec<Upstream>,
    decisions: Arc<Decisions>,
    /// Set once the core has joined the cluster.
    directory: Arc<OnceLock<Directory>>,
    /// Set once events are delivered.
    fanout: Arc<OnceLock<Fanout>>,
    /// Set once the core serves.
    admin: Arc<OnceLock<Weak<Router>>>,
    /// Active once the core has joined the cluster.
    examiner_slot: ExaminerSlot,
}

// === impl Setup ===

impl Setup {
    /// Like [`Config::start_joining`]. Boxed, so that the core is compiled in this crate, and optimised even if its
    /// caller is not.
    #[inline(never)]
    pub fn start(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        Box::pin(self.start_in_order(token, own))
    }

    async fn start_in_order(self, token: Option<&str>, own: OwnRegistry) -> Result<Server, StartError> {
        let config = &self.file.config;
        config.access.check(config.listen)?;
        let front =
            config.tls.open()?.map_or(ListenerKind::Public, |tls| ListenerKind::Secured(Arc::new(tls)));
        self.warnings()
            .iter()
            .for_each(|warning| warn!(warning, "The configuration may not do what it seems to"));
        http::metrics::install();
        gossamer_node::traces::start("gossamer-core");
        descriptors::raise_limit();
        let registry = config.open_registry().await?;
        match &self.root {
            Some(root) => {
                token.inspect(|_| warn!("The join token is not used, because there is `ca`"));
                config.enter_below(root).await?;
            }
            None => {
                config
                    .enter(entering::token(token, config.join_file.as_deref())?, own, &self.file.seeds())
                    .await?
            }
        }
        let (file, local) = self.open_local(registry).await?;
        file.serve(local, front).await
    }

    /// Opens everything that is local to this core.
    async fn open_local(self, registry: Registry) -> Result<(ConfigFile, LocalState), StartError> {
        let Self { file, root, administrators, workloads, upstreams } = self;
        let (config, names) = (&file.config, &file.additions.names);
        let (layout, mesh, lifetimes) = (config.layout()?, config.mesh.clone(), config.lifetimes()?);
        let own_name = names.cluster_advertise.iter().filter(|name| name.port() != 0);
        let names = own_name.chain(&names.seeds).map(ToString::to_string).collect();
        let settings = issuer::Settings { names, bundled: file.additions.bundled.clone(), root };
        let opened = spawn_blocking(move || {
            let issuer = Issuer::open_with(&layout.identity(), &mesh, lifetimes, settings)?;
            let generation = generation::begin(&layout.generation())
                .map_err(|source| StartError::Data { path: layout.root().to_owned(), source })?;
            let identity = issuer.own_identity()?;
            let administrators = match administrators {
                Some(supplied) => supplied,
                None => {
                    let own = AdminToken::load_or_create(&layout.admin_token()).map_err(AccessError::from)?;
                    Administrators::of_cores(own, layout.other_admin_tokens())
                }
            };
            Ok::<_, StartError>((layout, generation, issuer, identity, administrators))
        });
        let (layout, generation, issuer, identity, administrators) =
            opened.await.map_err(|_| StartError::BrokenOff)??;
        issuer.admit_workloads(workloads);
        let policies =
            evaluator::config(config.policies.clone()).map_err(StartError::Evaluator)?.start().await?;
        let sinks = config.sinks().await?;
        let Reloadable { rules, admission } = Reloadable::read(&file, &policies)?;
        let access =
            Arc::new(Access::with(rules, &config.access.tokens, administrators, Some(identity.clone())));
        let decisions = Arc::new(Decisions::open(&config.decisions).map_err(|source| StartError::Data {
            path: config.decisions.log.file.clone().unwrap_or_default(),
            source,
        })?);
        let admission = admission.map(|policy| Admission::new(policy, &policies, &registry, &decisions));
        let local = LocalState {
            layout,
            issuer,
            identity,
            generation,
            policies,
            registry,
            sinks,
            access,
            admission,
            upstreams,
            decisions,
            directory: Arc::default(),
            fanout: Arc::default(),
            admin: Arc::default(),
            examiner_slot: ExaminerSlot::default(),
        };
        Ok((file, local))
    }
}

// === impl ConfigFile ===

impl ConfigFile {
    async fn serve(self, mut local: LocalState, front: ListenerKind) -> Result<Server, StartError> {
        let (config, background) = (&self.config, Background::new());
        let place = self.locate(&local.layout).await?;
        let has_seeds = !place.network.seeds.is_empty();
        let public = listen(place.bind_for(Some(config.listen)), config).await?;
        let mesh = listen(place.bind_for(Some(config.mesh_listen)), config).await?;
        let Node { presence, cores, .. } = config.join(&local, place, &background).await?;
        let cluster = presence.cluster().clone();
        let (tasks, closing) = (background.tasks(), || background.closing());
        let proxy = Pool::new(local.identity.clone(), config.proxy.clone(), tasks.clone(), closing());
        proxy.report_to(cluster.clone());
        let trials = open_trials(&local, &background)?;
        let directory = config.follow(&local, &presence, (&proxy, &trials), &background).await?;
        let leaving = Arc::new(AtomicBool::new(false));
        let fanout = config.deliver(&local, &directory, &proxy, &background);
        let (agents, follower) = Agents::of(cluster.clone());
        tasks.spawn(follower.run(closing()));
        let (keeper, log) = retention::Keeper::new(local.registry.clone(), config.retention.clone());
        tasks.spawn(keeper.run(closing()));
        let events = Events::new(fanout.clone(), local.sinks.clone(), Arc::clone(&leaving));
        let routes =
            Routes::new(cluster.clone(), directory.clone(), self.additions.awaited.clone(), has_seeds);
        let state = config.assemble(
            (&local, events, (fanout, log)),
            (&cluster, agents),
            (directory, proxy.clone(), trials),
            (Arc::clone(&leaving), routes),
        );
        keep_identity(&local, &cluster, &background);
        background.run(keep::administrators(Arc::clone(&local.access), local.issuer.clone(), cores));
        config.start_maintenance(&local.registry, &background);
        tasks.spawn(directory::Scanner::of(&state.gateway).run(closing()));
        let addresses =
            Addresses { http: public.address(), mesh: mesh.address(), cluster: cluster.local_addr() };
        let (accepting, connections) = (CancellationToken::new(), TaskTracker::new());
        let kind = ListenerKind::Mesh(local.identity.clone());
        let caches = Caches::start(
            std::mem::take(&mut local.upstreams),
            &local.registry,
            local.layout.root(),
            (tasks, closing()),
        );
        let [for_clients, for_nodes, for_cores] =
            http::routers(state, local.admission.as_ref(), caches.as_ref());
        let _admin = Arc::new(for_cores);
        drop(local.admin.set(Arc::downgrade(&_admin))); // set only here
        connections.spawn(public.serve(front, for_clients, connections.clone(), accepting.clone()));
        connections.spawn(mesh.serve(kind, for_nodes, connections.clone(), accepting.clone()));
        let advertise =
            self.additions.names.mesh_advertise.clone().or(config.mesh_advertise.map(Address::Ip));
        let service = keep::Service { bound: addresses.mesh, advertise };
        let told = service.address(&cluster).await;
        presence.change(|record| record.service = told);
        background.run(service.keep(told, presence.clone(), proxy));
        info!(http = %addresses.http, mesh = %addresses.mesh, cluster = %addresses.cluster, "Core is ready");
        let (registry, grace, reloader) = (local.registry.clone(), config.grace(), self.reloader(local));
        Ok(Server {
            addresses,
            presence,
            cluster,
            registry,
            leaving,
            accepting,
            connections,
            background,
            grace,
            reloader,
            _admin,
        })
    }

    fn seeds(&self) -> Vec<Address> {
        let ips = self.config.cluster.seeds.iter().copied().map(Address::Ip);
        ips.chain(self.additions.names.seeds.iter().cloned()).collect()
    }

    async fn locate(&self, layout: &Layout) -> Result<Place, StartError> {
        let cluster = &self.config.cluster;
        let joined = entering::cores(&layout.identity()).into_iter().map(Address::Ip);
        let network = Network {
            bind: Some(port::again(&layout.cluster_port(), cluster.listen)),
            advertise: self.additions.names.cluster_advertise.clone().or(cluster.advertise.map(Address::Ip)),
            seeds: self.seeds().into_iter().chain(joined).collect(),
            is_core: true,
        };
        network
            .locate(NETWORK_PATIENCE)
            .await
            .map_err(|source| StartError::Listen { address: cluster.listen, source })
    }

    fn reloader(&self, local: LocalState) -> Reloader {
        let LocalState { policies, access, admission, decisions, issuer, .. } = local;
        let file = self.path.as_ref().map(|path| (path.clone(), reload::fixed(path)));
        Reloader { file, listen: self.config.listen, policies, access, admission, decisions, issuer }
    }
}

// === impl Config ===

impl Config {
    /// Starts a core. When this returns, the core is ready: it accepts connections and has restored the routes of the
    /// last run.
    pub async fn start(self) -> Result<Server, StartError> {
        self.start_with(None).await
    }

    /// Like [`start`](Self::start), with a token with which an additional core joins the mesh at its first start.
    pub async fn start_with(self, token: Option<&str>) -> Result<Server, StartError> {
        Setup::from(self).start_in_order(token, OwnRegistry::Allow).await
    }

    /// Like [`start_with`](Self::start_with), and can refuse to join with a registry that is not the mesh's.
    pub fn start_joining(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        Setup::from(self).start(token, own)
    }

    /// Starts the periodic maintenance of the metrics and the registry.
    fn start_maintenance(&self, registry: &Registry, background: &Background) {
        let closing = || background.closing();
        background.tasks().spawn(http::metrics::count(closing()));
        background.tasks().spawn(maintenance::end_idle_uploads(registry.clone(), closing()));
        maintenance::warn_of_rules(registry);
        if self.registry.collect_seconds > 0 {
            let pause = Duration::from_secs(self.registry.collect_seconds);
            background.tasks().spawn(maintenance::collect(registry.clone(), pause, closing()));
        }
        if self.registry.scrub_seconds > 0 {
            let age = Duration::from_secs(self.registry.scrub_seconds);
            let rate = self.registry.scrub_bytes_per_second;
            background.tasks().spawn(maintenance::scrub(registry.clone(), age, rate, closing()));
        }
    }

    /// Comes before anything else is written, because the disk may be full.
    async fn open_registry(&self) -> Result<Registry, StartError> {
        let layout = self.layout()?;
        gossamer_registry::prepare_disk(&layout.registry());
        let registry = self.stores(&layout).open().await?;
        gossamer_registry::prepare_disk(&layout.registry()); // a new registry had no directory before
        Ok(registry)
    }

    /// Opens the sinks. This reads their files but makes no connections.
    pub(super) async fn sinks(&self) -> Result<Sinks, StartError> {
        let config = gossamer_sinks::Config { webhooks: self.webhooks.clone(), nats: self.nats.clone() };
        config.check()?;
        let mesh = self.mesh.clone();
        let opened = spawn_blocking(move || Sinks::open(config, &mesh));
        Ok(opened.await.map_err(|_| StartError::BrokenOff)??)
    }

    async fn join(
        &self,
        local: &LocalState,
        place: Place,
        background: &Background,
    ) -> Result<Node, StartError> {
        let start = Start {
            identity: local.identity.clone(),
            directory: local.layout.root().to_owned(),
            generation: local.generation,
            version: env!("CARGO_PKG_VERSION").parse().ok(),
            place,
            tuning: self.cluster.tuning.clone(),
            examiner_slot: local.examiner_slot.clone(),
        };
        let calls = CoreCalls {
            issuer: local.issuer.clone(),
            directory: Arc::clone(&local.directory),
            fanout: Arc::clone(&local.fanout),
            examiner_slot: local.examiner_slot.clone(),
            admin_token: local.access.administrators().told(),
            admin: Arc::clone(&local.admin),
        };
        let node = start.join(calls, background.tasks(), background.closing()).await?;
        port::keep(&local.layout.cluster_port(), node.presence.cluster().local_addr().port());
        Ok(node)
    }

    /// Restores the last routes, then follows the cluster.
    async fn follow(
        &self,
        local: &LocalState,
        presence: &Presence,
        (proxy, trials): (&Pool, &Trials),
        background: &Background,
    ) -> Result<Directory, StartError> {
        let cache = local.layout.announcements();
        let config = directory::Config {
            presence: presence.clone(),
            policies: local.policies.clone(),
            proxy: proxy.clone(),
            cache: cache.clone(),
            seal: Seal::new(local.identity.reset_key()),
            mounts: self.gateway.mounts.clone(),
            pins: self.gateway.pins.clone(),
            rules: Rules { conflicts: self.gateway.conflicts, given: self.gateway.claims.clone() },
            plans: trials.plans().clone(),
            trusted: self.policies.trusted.iter().copied().collect(),
        };
        let (directory, mut follower) =
            config.open().map_err(|source| StartError::Data { path: cache, source })?;
        follower.remember().await;
        drop(local.directory.set(directory.clone())); // set only here
        background.tasks().spawn(follower.run(background.closing()));
        Ok(directory)
    }

    /// Starts the delivery of events to plugins and sinks.
    fn deliver(
        &self,
        local: &LocalState,
        directory: &Directory,
        proxy: &Pool,
        background: &Background,
    ) -> Fanout {
        let config = fanout::Config {
            log: local.registry.clone(),
            head: local.registry.events_head(),
            destinations: directory.watch(),
            transport: proxy.clone(),
            sinks: local.sinks.subscribers(),
            delivery: self.delivery.clone(),
            grace: DELIVERY_GRACE,
        };
        let (fanout, dispatcher) = config.open();
        background.tasks().spawn(dispatcher.run(background.closing()));
        drop(local.fanout.set(fanout.clone())); // set only here
        fanout
    }

    fn assemble(
        &self,
        (local, events, (fanout, log)): (&LocalState, Events, (Fanout, watch::Receiver<Arc<retention::Log>>)),
        (cluster, agents): (&Cluster, Agents),
        (directory, proxy, trials): (Directory, Pool, Trials),
        (leaving, routes): (Arc<AtomicBool>, Routes),
    ) -> http::AppState {
        let LocalState { registry, policies, access, issuer, .. } = local;
        let gateway = Arc::new(Gateway {
            directory,
            policies: policies.clone(),
            lookups: Arc::new(RegistryLookups::new(registry.clone())),
            registry: registry.clone(),
            proxy,
            access: Arc::clone(access),
            decisions: Arc::clone(&local.decisions),
            trials,
            blobs: self.gateway.blobs,
        });
        let admin = Admin {
            cluster: cluster.clone(),
            agents,
            gateway: Arc::clone(&gateway),
            issuer: issuer.clone(),
            examiner_slot: local.examiner_slot.clone(),
            events,
            deletes: self.registry.deletes,
        };
        let health = Health {
            identity: local.identity.clone(),
            issuer: issuer.clone(),
            registry: registry.clone(),
            storage: Storage::default(),
            disk: Disk::new(local.layout.root()),
            leaving,
            log,
            fanout,
            routes,
        };
        let settings = self.registry.settings();
        let v2 = V2 { registry: registry.clone(), access: Arc::clone(access), settings };
        http::AppState { v2, gateway, admin: Arc::new(admin), health }
    }
}

/// Resumes the trials of operators.
fn open_trials(local: &LocalState, background: &Background) -> Result<Trials, StartError> {
    let (plans, lookups) = (local.layout.rollouts(), RegistryLookups::new(local.registry.clone()));
    let kept = (plans.clone(), local.identity.node());
    let (trials, keeper) = Trials::open(kept, local.policies.clone(), Arc::new(lookups))
        .map_err(|source| StartError::Data { path: plans, source })?;
    background.tasks().spawn(keeper.run(background.closing()));
    Ok(trials)
}

async fn listen(address: SocketAddr, config: &Config) -> Result<Listener, StartError> {
    let bound = Listener::bind(address, config.connections.clone()).await;
    bound.map_err(|source| StartError::Listen { address, source })
}

/// Renews this core's certificate, and tells joining nodes the addresses of the cores.
fn keep_identity(local: &LocalState, cluster: &Cluster, background: &Background) {
    let LocalState { issuer, identity, .. } = local;
    issuer.advertise(keep::addresses(cluster));
    issuer.relay_over(cluster.clone());
    background.tasks().spawn(issuer::own::keep(issuer.clone(), identity.clone(), background.closing()));
    background.tasks().spawn(issuer::sharing::keep(issuer.clone(), cluster.clone(), background.closing()));
    background.run(keep::cores(issuer.clone(), cluster.clone()));
}

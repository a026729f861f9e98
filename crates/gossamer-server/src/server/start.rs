//! Starts a core from its configuration, in the required order.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use gossamer_cluster::{Cluster, Examiner, ExaminerSlot};
use gossamer_identity::Identity;
use gossamer_policy::Policies;
use gossamer_registry::Registry;
use gossamer_wire::{Generation, Record, Role};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use super::{Addresses, Background, Server, StartError, port};
use crate::access::{Access, AccessError, AdminToken, Proofs};
use crate::admission::Admission;
use crate::agents::Agents;
use crate::binding::OwnRegistry;
use crate::calls::CoreCalls;
use crate::config::{Additions, Config, ConfigFile};
use crate::decisions::{self, Decisions};
use crate::directory::{self, Directory, Rules, Seal};
use crate::fanout::{Fanout, retention};
use crate::gateway::Gateway;
use crate::health::{Disk, Health, Storage};
use crate::http::admin::{Admin, events::Events};
use crate::http::{self, v2::V2};
use crate::issuer::{self, Issuer};
use crate::layout::Layout;
use crate::listeners::{Listener, ListenerKind, descriptors};
use crate::lookups::RegistryLookups;
use crate::presence::Presence;
use crate::proxy::Pool;
use crate::sinks::Sinks;
use crate::trials::Trials;
use crate::{evaluator, fanout, generation, maintenance};

/// How long deliveries in progress may take once the core is told to stop. Shorter than the grace period of all
/// background tasks. What is not acknowledged by then is delivered again after the next start.
const DELIVERY_GRACE: Duration = Duration::from_secs(3);

/// What a core needs before it joins the cluster.
struct LocalState {
    layout: Layout,
    issuer: Issuer,
    identity: Identity,
    record: Record,
    policies: Policies,
    registry: Registry,
    sinks: Sinks,
    access: Arc<Access>,
    admission: Option<Admission>,
    decisions: Arc<Decisions>,
    /// Set once the core has joined the cluster.
    directory: Arc<OnceLock<Directory>>,
    /// Set once events are delivered.
    fanout: Arc<OnceLock<Fanout>>,
    /// Active once the core has joined the cluster.
    examiner_slot: ExaminerSlot,
}

impl ConfigFile {
    /// Like [`Config::start_joining`]. Boxed, so that the core is compiled in this crate, and optimised even if its
    /// caller is not.
    #[inline(never)]
    pub fn start(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        Box::pin(self.config.start_in_order(token, own, self.additions))
    }
}

impl Config {
    /// Starts a core. When this returns, the core is ready: it accepts connections and has restored the routes of the
    /// last run.
    pub async fn start(self) -> Result<Server, StartError> {
        self.start_with(None).await
    }

    /// Like [`start`](Self::start), with a token with which an additional core joins the mesh at its first start.
    pub async fn start_with(self, token: Option<&str>) -> Result<Server, StartError> {
        self.start_in_order(token, OwnRegistry::Allow, Additions::default()).await
    }

    /// Like [`start_with`](Self::start_with), and can refuse to join with a registry that is not the mesh's.
    pub fn start_joining(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        ConfigFile::from(self).start(token, own)
    }

    async fn start_in_order(
        mut self,
        token: Option<&str>,
        own: OwnRegistry,
        additions: Additions,
    ) -> Result<Server, StartError> {
        self.access.check(self.listen)?;
        let front = self.tls.open()?.map_or(ListenerKind::Public, |tls| ListenerKind::Secured(Arc::new(tls)));
        http::metrics::install();
        descriptors::raise_limit();
        let grace = self.grace();
        let registry = self.open_registry().await?;
        self.enter(token, own).await?;
        let local = self.open_local(registry, additions).await?;
        let public = listen(self.listen, &self).await?;
        let mesh = listen(self.mesh_listen, &self).await?;
        let cluster = self.join(&local).await?;
        let presence = Presence::new(cluster.clone(), local.record.clone());
        let background = Background::new();
        let proxy = Pool::new(
            local.identity.clone(),
            self.proxy.clone(),
            background.tasks().clone(),
            background.closing(),
        );
        proxy.report_to(cluster.clone());
        let seeds = self.cluster.seeds.clone();
        let examiner = Examiner::new(local.identity.clone(), cluster.watch(), seeds);
        let (examining, closing) = (local.examiner_slot.begin(examiner), background.closing());
        background.tasks().spawn(async move { closing.run_until_cancelled(examining).await });
        let trials = open_trials(&local, &background)?;
        let directory = self.follow(&local, &presence, (&proxy, &trials), &background).await?;
        let leaving = Arc::new(AtomicBool::new(false));
        let fanout = self.deliver(&local, &directory, &proxy, &background);
        let (agents, follower) = Agents::of(cluster.clone());
        background.tasks().spawn(follower.run(background.closing()));
        let (keeper, log) = retention::Keeper::new(local.registry.clone(), self.retention.clone());
        background.tasks().spawn(keeper.run(background.closing()));
        let events = Events::new(fanout.clone(), local.sinks.clone(), Arc::clone(&leaving));
        let state = self.assemble(
            (&local, events, (fanout, log)),
            (&cluster, agents),
            (directory, proxy, trials),
            Arc::clone(&leaving),
        );
        keep_identity(&local, &cluster, &background);
        let hangups = decisions::reopen_on_hangup(Arc::clone(&local.decisions), background.closing());
        background.tasks().spawn(hangups);
        self.start_maintenance(&local.registry, &background);
        background.tasks().spawn(directory::Scanner::of(&state.gateway).run(background.closing()));
        let addresses =
            Addresses { http: public.address(), mesh: mesh.address(), cluster: cluster.local_addr() };
        let (accepting, connections) = (CancellationToken::new(), TaskTracker::new());
        let kind = ListenerKind::Mesh(local.identity.clone());
        let (for_clients, for_nodes) = http::routers(state, local.admission.as_ref());
        connections.spawn(public.serve(front, for_clients, connections.clone(), accepting.clone()));
        connections.spawn(mesh.serve(kind, for_nodes, connections.clone(), accepting.clone()));
        let service = self.mesh_service(addresses);
        presence.change(|record| record.service = Some(service));
        info!(http = %addresses.http, mesh = %addresses.mesh, cluster = %addresses.cluster, "Core is ready");
        let LocalState { registry, .. } = local;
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
        })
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

    /// Opens everything that is local to this core.
    async fn open_local(&self, registry: Registry, additions: Additions) -> Result<LocalState, StartError> {
        let Additions { admission, issuer_token_files } = additions;
        let (data, mesh) = (self.data.clone(), self.mesh.clone());
        let lifetimes = self.lifetimes()?;
        let opened = spawn_blocking(move || {
            let failed = |source| StartError::Data { path: data.clone(), source };
            let layout = Layout::open(&data).map_err(failed)?;
            let issuer = Issuer::open(&layout.identity(), &mesh, lifetimes)?;
            let generation = generation::begin(&layout.generation()).map_err(failed)?;
            let identity = issuer.own_identity()?;
            let admin = AdminToken::load_or_create(&layout.admin_token()).map_err(AccessError::from)?;
            Ok::<_, StartError>((layout, generation, issuer, identity, admin))
        });
        let (layout, generation, issuer, identity, admin) =
            opened.await.map_err(|_| StartError::BrokenOff)??;
        let policies =
            evaluator::config(self.policies.clone()).map_err(StartError::Evaluator)?.start().await?;
        let sinks = self.sinks().await?;
        let proofs = Proofs { admin, identity: Some(identity.clone()) };
        let accepts_certificates = self.tls.client_authorities.is_some();
        let access = Access::for_listener(policies.clone(), &self.access, proofs, accepts_certificates)?;
        let access = Arc::new(access.with_token_files(&self.access, &issuer_token_files)?);
        let decisions = Decisions::open(&self.decisions).map_err(|source| {
            let path = self.decisions.log.file.clone().unwrap_or_default();
            StartError::Data { path, source }
        })?;
        let decisions = Arc::new(decisions);
        let admission = admission.map(|config| config.open(&policies, &registry, &decisions));
        let admission = admission.transpose().map_err(AccessError::from)?;
        let record = first_record(&identity, generation);
        let (directory, fanout, examiner_slot) = (Arc::default(), Arc::default(), ExaminerSlot::default());
        Ok(LocalState {
            layout,
            issuer,
            identity,
            record,
            policies,
            registry,
            sinks,
            access,
            admission,
            decisions,
            directory,
            fanout,
            examiner_slot,
        })
    }

    /// Opens the sinks. This reads their files but makes no connections.
    async fn sinks(&self) -> Result<Sinks, StartError> {
        let config = gossamer_sinks::Config { webhooks: self.webhooks.clone(), nats: self.nats.clone() };
        config.check()?;
        let mesh = self.mesh.clone();
        let opened = spawn_blocking(move || Sinks::open(config, &mesh));
        Ok(opened.await.map_err(|_| StartError::BrokenOff)??)
    }

    async fn join(&self, local: &LocalState) -> Result<Cluster, StartError> {
        let kept = local.layout.cluster_port();
        let config = gossamer_cluster::Config {
            bind: port::again(&kept, self.cluster.listen),
            advertise: self.cluster.advertise,
            seeds: self.cluster.seeds.clone(),
            directory: local.layout.cluster(),
            tuning: self.cluster.tuning.clone(),
        };
        let calls = CoreCalls {
            issuer: local.issuer.clone(),
            directory: Arc::clone(&local.directory),
            fanout: Arc::clone(&local.fanout),
            examiner_slot: local.examiner_slot.clone(),
        };
        let cluster = config.join(local.identity.clone(), local.record.clone(), calls).await?;
        port::keep(&kept, cluster.local_addr().port());
        Ok(cluster)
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
        leaving: Arc<AtomicBool>,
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
        };
        let settings = self.registry.settings();
        let v2 = V2 { registry: registry.clone(), access: Arc::clone(access), settings };
        http::AppState { v2, gateway, admin: Arc::new(admin), health }
    }

    /// The address at which plugins reach the mesh listener.
    fn mesh_service(&self, addresses: Addresses) -> SocketAddr {
        let bound = addresses.mesh;
        match self.mesh_advertise {
            Some(advertise) if advertise.port() == 0 => SocketAddr::new(advertise.ip(), bound.port()),
            Some(advertise) => advertise,
            None if bound.ip().is_unspecified() => SocketAddr::new(addresses.cluster.ip(), bound.port()),
            None => bound,
        }
    }
}

/// What a core gossips of itself before it serves.
fn first_record(identity: &Identity, generation: Generation) -> Record {
    Record {
        node: identity.node(),
        revision: 0,
        generation,
        role: Role::Core,
        version: env!("CARGO_PKG_VERSION").parse().ok(),
        service: None,
        announcement: None,
        route_table: None,
        leaving: false,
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
    issuer.advertise(cores(cluster));
    issuer.relay_over(cluster.clone());
    background.tasks().spawn(issuer::own::keep(issuer.clone(), identity.clone(), background.closing()));
    background.tasks().spawn(issuer::sharing::keep(issuer.clone(), cluster.clone(), background.closing()));
    let (issuer, cluster, closing) = (issuer.clone(), cluster.clone(), background.closing());
    background.tasks().spawn(async move {
        let mut view = cluster.watch();
        while let Some(Ok(())) = closing.run_until_cancelled(view.changed()).await {
            view.mark_unchanged();
            issuer.advertise(cores(&cluster));
        }
    });
}

/// The QUIC addresses of all cores, this one first.
fn cores(cluster: &Cluster) -> Vec<SocketAddr> {
    let view = cluster.view();
    let others = view.others().filter(|member| member.role() == Some(&Role::Core) && !member.is_leaving());
    std::iter::once(cluster.local_addr()).chain(others.map(|member| member.address)).collect()
}

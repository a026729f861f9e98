//! Starts a core, in the required order: what is local, the cluster, the services, and last the listeners.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, OptionFuture};
use gossamer_node::Node;
use gossamer_registry::Registry;
use gossamer_server_browse::search::Search;
use gossamer_server_http::activity::Activity;
use gossamer_server_http::http::AppState;
use gossamer_server_http::http::caches::LiveCaches;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use super::has_other_core;
use super::in_force::InForce;
use super::local::LocalState;
use super::pace::Pace;
use super::reload::Reloader;
use super::services::Services;
use super::{Addresses, Background, Server, Setup, StartError, keep, membership, secret_keys};
use crate::admission::Admission;
use crate::binding::OwnRegistry;
use crate::cache::RunningCaches;
use crate::health::ServedCertificate;
use crate::issuer::{self, Issuer, entering};
use crate::listeners::{Listener, ListenerKind, descriptors};
use crate::settings::Settings;
use crate::{http, maintenance};

impl Setup {
    /// Starts a core, and returns once it accepts connections and has the routes of its last run. With `token`, a further
    /// core joins the mesh at its first start.
    ///
    /// Boxed, so that the core is compiled in this crate, and optimised even if its caller is not.
    #[inline(never)]
    pub fn start(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        Box::pin(self.start_in_order(token, own))
    }

    async fn start_in_order(self, token: Option<&str>, own: OwnRegistry) -> Result<Server, StartError> {
        let settings = &self.settings;
        let listen = self.listen;
        self.check_access()?;
        let in_force = InForce::at_start(settings);
        let certificate = ServedCertificate::open(&settings.tls)?;
        for warning in self.warnings() {
            warn!(warning, "The configuration may not do what it seems to");
        }
        http::metrics::install();
        gossamer_node::traces::start("gossamer-core");
        descriptors::raise_limit();
        let registry = self.enter(token, own).await?;
        let metrics = OptionFuture::from(self.metrics_listen.map(|address| bind(settings, address)))
            .await
            .transpose()?;
        let mut further = Vec::new();
        for address in &self.also_listen {
            further.push(bind(settings, *address).await?.behind(settings.proxies()));
        }
        serve(LocalState::open(self, registry, in_force).await?, listen, certificate, metrics, further).await
    }

    /// Opens the registry, which migrates it, and makes sure that it is that of this core's mesh.
    pub(crate) async fn enter(&self, token: Option<&str>, own: OwnRegistry) -> Result<Registry, StartError> {
        let settings = &self.settings;
        let registry = settings.open_registry().await?;
        match &self.root {
            Some(root) => {
                if token.is_some() {
                    warn!("The join token is not used, because there is `ca`");
                }
                settings.enter_below(root).await?;
            }
            None => settings.enter(entering::token(token, settings.join_file.as_deref())?, own).await?,
        }
        Ok(registry)
    }

    /// The keys with which this core opens the catalog's secrets, once it has [entered](Self::enter). Blocks.
    pub(crate) fn wrapping_keys(self) -> Result<Vec<[u8; 32]>, StartError> {
        let Self { settings, root, .. } = self;
        let issuing = issuer::Settings { names: Vec::new(), bundled: BTreeMap::new(), root };
        let identity = settings.layout()?.identity();
        Ok(Issuer::open_with(&identity, &settings.mesh, settings.lifetimes()?, issuing)?.wrapping_keys())
    }
}

/// Joins the cluster and accepts connections.
async fn serve(
    mut local: LocalState,
    listen: Addresses,
    certificate: Option<ServedCertificate>,
    metrics: Option<Listener>,
    further: Vec<Listener>,
) -> Result<Server, StartError> {
    let background = Background::new();
    let public_kind = watch_certificate(certificate.clone(), &background);
    let place = membership::locate(&local, listen.cluster).await?;
    let has_seeds = !place.network.seeds.is_empty();
    let public =
        bind(&local.settings, place.bind_for(Some(listen.http))).await?.behind(local.settings.proxies());
    let public = if local.settings.program.is_for_own_user { public.for_own_user() } else { public };
    let mesh = bind(&local.settings, place.bind_for(Some(listen.mesh))).await?;
    let Node { presence, cores, .. } = membership::join(&local, place, &background).await?;
    let cluster = presence.cluster().clone();
    let addresses = Addresses { http: public.address(), mesh: mesh.address(), cluster: cluster.local_addr() };

    let services = Services::start(&local, &presence, &background).await?;
    let state = services.http_state(&local, has_seeds, certificate);
    membership::keep_identity(&local, &cluster, &background);
    background.run(keep::administrators(Arc::clone(&local.access), local.issuer.clone(), cores));
    background.run(secret_keys::keep(Arc::clone(&local.resources), cluster.clone()));
    start_maintenance(&local, &background);
    background
        .tasks()
        .spawn(gossamer_server_gateway::overlaps::Scanner::of(&state.gateway).run(background.closing()));
    let subsystems = start_subsystems(&mut local, &state, &background);

    let [for_clients, for_nodes, for_cores] = http::routers(state.clone(), &subsystems, metrics.is_none());
    serve_metrics(metrics, &state, &subsystems, &background);
    let admin = Arc::new(for_cores);
    drop(local.admin.set(Arc::downgrade(&admin))); // set only here
    let health = Arc::new(state.health);
    drop(local.health.set(Arc::downgrade(&health))); // set only here
    let accepting = CancellationToken::new();
    let connections = TaskTracker::new();
    let mesh_kind = ListenerKind::Mesh(local.identity.clone());
    // Plugins need the registry to finish the requests of clients, so their listener closes after those.
    let clients = TaskTracker::new();
    let answered = CancellationToken::new();
    // A reload must be safe at the address that most clients reach.
    let exposed = further.iter().map(Listener::address).find(|address| !address.ip().is_loopback());
    for listener in further {
        info!(address = %listener.address(), "Also serving clients");
        let router = for_clients.clone().layer(axum::Extension(http::FurtherPort(listener.address().port())));
        clients.spawn(listener.serve(public_kind.clone(), router, clients.clone(), accepting.clone()));
    }
    clients.spawn(public.serve(public_kind, for_clients, clients.clone(), accepting.clone()));
    clients.close();
    connections.spawn(mesh.serve(mesh_kind, for_nodes, connections.clone(), answered.clone()));
    let closing = background.closing();
    let own = presence.clone();
    connections.spawn(async move {
        closing.run_until_cancelled(clients.wait()).await;
        own.change(|record| record.leaving = true);
        answered.cancel();
    });

    let service = keep::Service { bound: addresses.mesh, advertise: local.settings.mesh_advertise.clone() };
    let told = service.address(&cluster).await;
    presence.change(|record| record.service = told);
    background.run(service.keep(told, presence.clone(), services.routing.proxy));
    info!(http = %addresses.http, mesh = %addresses.mesh, cluster = %addresses.cluster, "Core is ready");
    Ok(Server {
        addresses,
        presence,
        cluster,
        registry: local.registry.clone(),
        leaving: services.leaving,
        accepting,
        connections,
        background,
        pace: Pace::of(&local.settings),
        reloader: Reloader::new(local, subsystems.admission, exposed.unwrap_or(listen.http)),
        _admin: admin,
        _health: health,
    })
}

fn start_subsystems(local: &mut LocalState, state: &AppState, background: &Background) -> http::Subsystems {
    let search = Search::new(Arc::clone(&state.gateway));
    background.tasks().spawn(Arc::clone(&search).keep_current(background.closing()));
    let activity = Activity::new(Arc::clone(&state.gateway));
    background.run(Arc::clone(&activity).keep_current());
    if local.settings.registry.postgres.is_some() {
        let cluster = state.admin.cluster.clone();
        background.run(Arc::clone(&local.resources).follow(move || has_other_core(&cluster)));
    }
    background.run(Arc::clone(&local.resources).keep_forgetting_ended());
    background.run(Arc::clone(&local.resources).keep_recording_blocked_digests());
    let running =
        RunningCaches::new(&local.registry, local.layout.root(), (background.tasks(), background.closing()));
    let caches = local.caches.get_or_init(|| LiveCaches::new(running, &local.resources)).clone();
    background.run(caches.clone().follow());
    let resources = Arc::clone(&local.resources);
    let guards = state.gateway.guards(move || resources.in_force().guards());
    let resources = Arc::clone(&local.resources);
    let guards = Arc::new(guards.with_layout(move || resources.in_force().layout()));
    background.run(Arc::clone(&guards).follow());
    let admission =
        Admission::new(local.admission.take(), guards, &state.gateway.policies, &state.gateway.decisions);
    http::Subsystems { admission, search, caches, resources: Arc::clone(&local.resources), activity }
}

/// Returns the kind of listener that serves it.
fn watch_certificate(certificate: Option<ServedCertificate>, background: &Background) -> ListenerKind {
    let Some(certificate) = certificate else { return ListenerKind::Public };
    let kind = ListenerKind::Secured(certificate.tls());
    background.run(certificate.watch());
    kind
}

fn serve_metrics(
    listener: Option<Listener>,
    state: &AppState,
    subsystems: &http::Subsystems,
    background: &Background,
) {
    let Some(listener) = listener else { return };
    info!(address = %listener.address(), "Serving metrics");
    let tasks = background.tasks();
    tasks.spawn(listener.serve(
        ListenerKind::Public,
        http::monitoring_all(state, subsystems),
        tasks.clone(),
        background.closing(),
    ));
}

async fn bind(settings: &Settings, address: SocketAddr) -> Result<Listener, StartError> {
    let bound = Listener::bind(address, settings.connections.clone()).await;
    bound.map_err(|source| StartError::Listen { address, source })
}

/// Starts the periodic maintenance of credentials, the metrics and the registry.
fn start_maintenance(local: &LocalState, background: &Background) {
    let registry = &local.registry;
    let settings = &local.settings.registry;
    let tasks = background.tasks();
    tasks.spawn(Arc::clone(&local.access).maintain(background.closing()));
    tasks.spawn(http::metrics::count(background.closing()));
    tasks.spawn(maintenance::end_idle_uploads(registry.clone(), background.closing()));
    tasks.spawn(maintenance::finish_deferred(registry.clone(), background.closing()));
    tasks.spawn(maintenance::limit_deleted(registry.clone(), background.closing()));
    tasks.spawn(maintenance::flush_downloads(registry.clone(), background.closing()));
    tasks.spawn(maintenance::check_presence(registry.clone(), background.closing()));
    if settings.collect_seconds > 0 {
        let pause = Duration::from_secs(settings.collect_seconds);
        let core = local.identity.node().to_string();
        tasks.spawn(maintenance::collect(registry.clone(), core, pause, background.closing()));
    }
    if settings.scrub_seconds > 0 {
        let age = Duration::from_secs(settings.scrub_seconds);
        let rate = settings.scrub_bytes_per_second;
        tasks.spawn(maintenance::scrub(registry.clone(), age, rate, background.closing()));
    }
}

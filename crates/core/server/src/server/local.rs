//! Opens what a core has before it talks to any other node: keys, registry, policies and sinks.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};

use axum::Router;
use gossamer_cluster::ExaminerSlot;
use gossamer_identity::Identity;
use gossamer_node::generation;
use gossamer_policy::Policies;
use gossamer_registry::Registry;
use gossamer_server_http::http::caches::LiveCaches;
use gossamer_server_resources::resources::{self, Carried, Defined, Resources, Surroundings};
use gossamer_wire::Generation;
use tokio::task::spawn_blocking;

use super::in_force::InForce;
use super::reloadable::Reloadable;
use super::{Setup, StartError};
use crate::access::{Access, AccessError, AdminToken, Administrators};
use crate::admission::Compiled;
use crate::decisions::Decisions;
use crate::directory::Directory;
use crate::evaluator;
use crate::fanout::Fanout;
use crate::issuer::{self, Issuer};
use crate::layout::Layout;
use crate::listeners::tls::TlsError;
use crate::lookups::RegistryLookups;
use crate::settings::Settings;
use crate::sinks::Sinks;

/// What a core needs before it joins the cluster.
pub(super) struct LocalState {
    pub(super) settings: Settings,
    pub(super) in_force: Arc<InForce>,
    pub(super) layout: Layout,
    pub(super) issuer: Issuer,
    pub(super) identity: Identity,
    pub(super) generation: Generation,
    pub(super) policies: Policies,
    pub(super) registry: Registry,
    pub(super) sinks: Sinks,
    pub(super) access: Arc<Access>,
    pub(super) resources: Arc<Resources>,
    /// The admission policy, until the core serves.
    pub(super) admission: Option<Compiled>,
    pub(super) decisions: Arc<Decisions>,
    /// Set once the core has joined the cluster.
    pub(super) directory: Arc<OnceLock<Directory>>,
    /// Set once events are delivered.
    pub(super) fanout: Arc<OnceLock<Fanout>>,
    /// Set once the core serves.
    pub(super) admin: Arc<OnceLock<Weak<Router>>>,
    pub(super) health: Arc<OnceLock<Weak<crate::health::Health>>>,
    pub(super) caches: Arc<OnceLock<LiveCaches>>,
    /// Active once the core has joined the cluster.
    pub(super) examiner_slot: ExaminerSlot,
}

/// Who this core is, as its data directory says.
struct Credentials {
    issuer: Issuer,
    identity: Identity,
    generation: Generation,
    administrators: Administrators,
}

impl LocalState {
    pub(super) async fn open(
        setup: Setup,
        registry: Registry,
        in_force: InForce,
    ) -> Result<Self, StartError> {
        let Setup { settings, root, administrators, workloads, carried, .. } = setup;
        let layout = settings.layout()?;
        let issuing = issuer::Settings {
            names: settings.core_names(),
            bundled: settings.program.bundled.clone(),
            root,
        };
        let Credentials { issuer, identity, generation, administrators } =
            Credentials::open(&settings, layout.clone(), issuing, administrators).await?;
        issuer.admit_workloads(workloads);
        let policies = evaluator::start(&settings.policies).await?;
        let sinks = settings.sinks().await?;
        let Reloadable { rules, admission } = Reloadable::read(&settings, &policies)?;
        let access = Access::with(rules, &settings.access.tokens, administrators, Some(identity.clone()))
            .storing_in(registry.clone())
            .watching_authorities(settings.tls.client_authorities.as_deref())
            .map_err(TlsError::from)?;
        access.read_blobs_from(Arc::new(RegistryLookups::new(registry.clone())));
        let access = Arc::new(access);
        let directory = Arc::default();
        let resources = Arc::new(
            open_resources(&settings, &registry, &access, &directory, (issuer.clone(), carried)).await?,
        );
        let caches = Arc::default();
        super::keep_rules::connect(&registry, &resources, &access, &caches, settings.registry.deletes);
        let decisions = Arc::new(Decisions::open(&settings.decisions).map_err(|source| {
            StartError::Data { path: settings.decisions.log.file.clone().unwrap_or_default(), source }
        })?);
        Ok(Self {
            settings,
            in_force: Arc::new(in_force),
            layout,
            issuer,
            identity,
            generation,
            policies,
            registry,
            sinks,
            access,
            resources,
            admission,
            decisions,
            directory,
            fanout: Arc::default(),
            admin: Arc::default(),
            health: Arc::default(),
            caches,
            examiner_slot: ExaminerSlot::default(),
        })
    }
}

/// Comes before any request is answered, or a disabled user would get in meanwhile.
async fn open_resources(
    settings: &Settings,
    registry: &Registry,
    access: &Arc<Access>,
    directory: &Arc<OnceLock<Directory>>,
    (issuer, carried): (Issuer, Carried),
) -> Result<Resources, StartError> {
    let bundled = settings.bundled_names();
    let directory = Arc::clone(directory);
    let formats = move || {
        let snapshot = directory.get().map(Directory::snapshot);
        let known = snapshot.iter().flat_map(|snapshot| snapshot.plugins().keys()).map(ToString::to_string);
        // That plugin has no repositories, and images may have its name.
        known.chain(bundled.iter().cloned()).filter(|name| name != "advisories").collect()
    };
    let defined = Defined {
        other_sinks: settings.other_sinks(),
        forbids_deletes: !settings.registry.deletes,
        limits_event_log: settings.retention.has_limit(),
        bundled: settings.program.bundled.keys().map(ToString::to_string).collect(),
    };
    let wrapping_keys = Box::new(move || issuer.wrapping_keys());
    let withdrawals = resources::Withdrawals::in_data(&settings.data);
    let surroundings =
        Surroundings { formats: Box::new(formats), wrapping_keys, defined, withdrawals, carried };
    match Resources::open(registry.clone(), Arc::clone(access), surroundings).await {
        Ok(resources) => Ok(resources),
        Err(resources::Error::Registry(error)) => Err(error.into()),
        Err(resources::Error::Policy(error)) => Err(AccessError::from(error).into()),
        Err(_) => Err(StartError::BrokenOff),
    }
}

impl Credentials {
    /// Creates what is missing. There is no admin token of this core's own if the operator has `supplied` one.
    async fn open(
        settings: &Settings,
        layout: Layout,
        issuing: issuer::Settings,
        supplied: Option<Administrators>,
    ) -> Result<Self, StartError> {
        let mesh = settings.mesh.clone();
        let lifetimes = settings.lifetimes()?;
        let opened = spawn_blocking(move || {
            let issuer = Issuer::open_with(&layout.identity(), &mesh, lifetimes, issuing)?;
            let generation = generation::begin(&layout.generation())
                .map_err(|source| StartError::Data { path: layout.root().to_owned(), source })?;
            let identity = issuer.own_identity()?;
            let administrators = match supplied {
                Some(supplied) => supplied,
                None => {
                    let own = AdminToken::load_or_create(&layout.admin_token()).map_err(AccessError::from)?;
                    Administrators::of_cores(own, layout.other_admin_tokens())
                }
            };
            Ok(Self { issuer, identity, generation, administrators })
        });
        opened.await.map_err(|_| StartError::BrokenOff)?
    }
}

impl Settings {
    /// Comes before anything else is written, because the disk may be full.
    pub(super) async fn open_registry(&self) -> Result<Registry, StartError> {
        let layout = self.layout()?;
        gossamer_registry::prepare_disk(&layout.registry());
        let registry = self.stores(&layout).open().await?;
        gossamer_registry::prepare_disk(&layout.registry()); // a new registry had no directory before
        Ok(registry)
    }

    /// Opens the sinks. This reads their files but makes no connections.
    pub(super) async fn sinks(&self) -> Result<Sinks, StartError> {
        let config = self.sink_config();
        config.check()?;
        let mesh = self.mesh.clone();
        let opened = spawn_blocking(move || Sinks::open(config, &mesh));
        Ok(opened.await.map_err(|_| StartError::BrokenOff)??)
    }

    /// The names that mean a format before its plugin has joined. Many registries have OCI charts below `helm/`.
    pub(super) fn bundled_names(&self) -> BTreeSet<String> {
        self.program.bundled.keys().map(ToString::to_string).filter(|name| name != "helm").collect()
    }

    /// The DNS names, with ports, by which other nodes can find the cores when their addresses change.
    fn core_names(&self) -> Vec<String> {
        let own = self.cluster.advertise.iter().filter(|address| address.port() != 0);
        own.chain(&self.cluster.seeds).filter(|address| address.is_name()).map(ToString::to_string).collect()
    }
}

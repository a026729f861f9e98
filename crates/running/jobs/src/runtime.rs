//! What a running task or hook can ask its host: the context of its run, over REST and gRPC on one port.

pub(crate) mod answer;
pub(crate) mod callers;
mod grpc;
mod rest;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use gossamer_drivers::manifest::Name;
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcDateTime};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use crate::assets::Assets;
use crate::context::{Context, ContextError, Instance, Instances, UnitId};
use crate::job::{Job, Spec};
use crate::plugin::{Kind, Phase, PluginError, Plugins, Role};
use crate::project::Project;
use crate::template::{self, Values};

/// One job, its project and its plugins. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Runtime(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    spec: Spec,
    plugins: Arc<Plugins>,
    instances: Mutex<Instances>,
    execution_time: OnceLock<UtcDateTime>,
    caller: watch::Sender<callers::Caller>,
}

/// What a task or hook says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub project: String,
    pub job: String,
    pub kind: Kind,
    pub name: String,
    pub scheduled_at: UtcDateTime,
}

/// An instance, with the context of the task or hook that has registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registered {
    pub instance: Instance,
    pub context: Context,
}

/// Why there is no context.
#[derive(Debug, thiserror::Error)]
pub enum RegisterError {
    #[error("project {0} not found")]
    NoProject(String),
    #[error("job {0} not found")]
    NoJob(String),
    #[error("the time is beyond the calendar")]
    Time,
    #[error("{0:?} cannot be the name of a hook")]
    Name(String),
    #[error(transparent)]
    Context(#[from] ContextError),
    #[error("the task's plugin failed")]
    Plugin(#[from] PluginError),
}

/// A server for the time of a run. It stops when it is dropped.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stopping: CancellationToken,
    tasks: TaskTracker,
}

// === impl Runtime ===

impl Runtime {
    pub fn new(project: Project, job: Job, plugins: Plugins) -> Self {
        Self::of(Spec::new(project, job), plugins)
    }

    pub fn of(spec: Spec, plugins: Plugins) -> Self {
        Self::sharing(spec, Arc::new(plugins))
    }

    pub(crate) fn sharing(spec: Spec, plugins: Arc<Plugins>) -> Self {
        Self(Arc::new(Shared {
            spec,
            plugins,
            instances: Mutex::default(),
            execution_time: OnceLock::new(),
            caller: watch::Sender::default(),
        }))
    }

    /// Gives all steps this `EXECUTION_TIME`, whenever they register.
    pub fn fix_execution_time(&self, time: UtcDateTime) {
        self.0.execution_time.get_or_init(|| time);
    }

    pub fn spec(&self) -> &Spec {
        &self.0.spec
    }

    pub fn project(&self) -> &Project {
        &self.0.spec.project
    }

    pub fn job(&self) -> &Job {
        &self.0.spec.job
    }

    pub fn plugins(&self) -> &Plugins {
        &self.0.plugins
    }

    /// Registers a task or hook that begins `now`, and returns its context. With a provider, other machines can ask
    /// for that, so what is made from secrets is left out: a step has it from its start.
    ///
    /// # Errors
    ///
    /// See [`RegisterError`].
    pub async fn register(&self, request: &Request, now: UtcDateTime) -> Result<Registered, RegisterError> {
        let mut registered = self.register_with(request, now, &self.stand_ins(request, "1")).await?;
        if !self.secrets(request).is_empty() {
            let other = self.register_with(request, now, &self.stand_ins(request, "22")).await?;
            registered.context.split_off_differences(&other.context);
        }
        Ok(registered)
    }

    /// The names of the secrets in the templates that a task or hook depends on.
    pub(crate) fn secrets(&self, request: &Request) -> BTreeSet<&str> {
        let hook = self
            .job()
            .hooks
            .iter()
            .find(|hook| request.kind == Kind::Hook && hook.name.as_str() == request.name);
        let configs = hook
            .into_iter()
            .chain([&self.job().task])
            .flat_map(|unit| &unit.config)
            .map(|(_, value)| value.as_str());
        configs
            .chain(self.job().assets.iter().map(|(_, content)| content))
            .flat_map(template::secrets)
            .collect()
    }

    fn stand_ins(&self, request: &Request, value: &str) -> Values {
        self.secrets(request).into_iter().map(|name| (format!("secret.{name}"), value.to_owned())).collect()
    }

    /// Fills in every template of the job without running or registering anything, and returns what is wrong with them.
    pub(crate) fn check_templates(&self, scheduled_at: UtcDateTime) -> Vec<ContextError> {
        let job = self.job();
        let mut errors = Vec::new();
        let Some(instance) = Instance::of(self.spec(), String::new(), scheduled_at, scheduled_at) else {
            return errors;
        };
        for (kind, unit) in
            [(Kind::Task, &job.task)].into_iter().chain(job.hooks.iter().map(|hook| (Kind::Hook, hook)))
        {
            let request = Request {
                project: String::new(),
                job: String::new(),
                kind,
                name: unit.name.to_string(),
                scheduled_at,
            };
            let values =
                instance.values(self.project()).into_iter().chain(self.stand_ins(&request, "1")).collect();
            let unit = UnitId { kind, name: &unit.name };
            let error = Context::filled(job, unit, &instance, &job.assets, values).err();
            errors.extend(error.filter(|error| !errors.contains(error)));
        }
        errors
    }

    /// `secrets` are named as templates name them.
    pub(crate) async fn register_with(
        &self,
        request: &Request,
        now: UtcDateTime,
        secrets: &Values,
    ) -> Result<Registered, RegisterError> {
        let project = self.project();
        let job = self.job();
        let now = self.0.execution_time.get().copied().unwrap_or(now);
        let Request { project: asked_project, job: asked_job, kind, name, scheduled_at } = request;
        // Images pass on the variable PROJECT, which a configuration may have set to something else.
        let has_own = job
            .hooks
            .iter()
            .chain([&job.task])
            .flat_map(|unit| &unit.config)
            .any(|(name, _)| name == "PROJECT");
        if *asked_project != project.name && !has_own {
            return Err(RegisterError::NoProject(asked_project.clone()));
        }
        if asked_job != job.name.as_str() {
            return Err(RegisterError::NoJob(asked_job.clone()));
        }
        let name: Name = match kind {
            // A job has one task, so its clients may leave out the name.
            Kind::Task => job.task.name.clone(),
            Kind::Hook => name.parse().map_err(|_| RegisterError::Name(name.clone()))?,
        };
        let unit = UnitId { kind: *kind, name: &name };
        let registered = self.register_with_task(unit, *scheduled_at, now, secrets).await;
        if registered.is_err() && *kind == Kind::Hook && self.is_for_failures(&name).await {
            // What keeps the task from running must not keep this hook from reporting it.
            return self.register_without_task(&name, *scheduled_at, now, secrets).or(registered);
        }
        registered
    }

    async fn register_with_task(
        &self,
        unit: UnitId<'_>,
        scheduled_at: UtcDateTime,
        now: UtcDateTime,
        secrets: &Values,
    ) -> Result<Registered, RegisterError> {
        let project = self.project();
        let job = self.job();
        let task = self.plugins().get(Kind::Task, &job.task.name).await?;
        let destination = task.destination(job).await?;
        let new = Instance::of(self.spec(), destination, scheduled_at, now).ok_or(RegisterError::Time)?;
        let instance = self.instance(unit.kind, new);
        let assets = task.compile_assets(job, &instance).await?;
        let values = instance.values(project).into_iter().chain(secrets.clone()).collect();
        let context = Context::filled(job, unit, &instance, &assets, values)?;
        Ok(Registered { instance, context })
    }

    /// Registers a hook without the files of the job, and without what cannot be filled in of the task's configuration.
    fn register_without_task(
        &self,
        hook: &Name,
        scheduled_at: UtcDateTime,
        now: UtcDateTime,
        secrets: &Values,
    ) -> Result<Registered, RegisterError> {
        let project = self.project();
        let mut job = self.job().clone();
        let new = Instance::of(self.spec(), String::new(), scheduled_at, now).ok_or(RegisterError::Time)?;
        let instance = self.instance(Kind::Hook, new);
        let values: Values = instance.values(project).into_iter().chain(secrets.clone()).collect();
        job.task.config.retain(|(_, value)| template::render(value, &values).is_ok());
        let unit = UnitId { kind: Kind::Hook, name: hook };
        let context = Context::filled(&job, unit, &instance, &Assets::default(), values)?;
        Ok(Registered { instance, context })
    }

    fn instance(&self, kind: Kind, new: Instance) -> Instance {
        self.0.instances.lock().unwrap_or_else(PoisonError::into_inner).register(kind, new)
    }

    async fn is_for_failures(&self, hook: &Name) -> bool {
        let plugin = self.plugins().get(Kind::Hook, hook).await;
        plugin.is_ok_and(|plugin| matches!(plugin.schema().role, Role::Hook { phase: Phase::Fail, .. }))
    }

    /// Serves [`register`](Self::register) on `address`.
    ///
    /// # Errors
    ///
    /// The address is in use, or not one of this machine.
    pub async fn serve(&self, address: SocketAddr) -> io::Result<Server> {
        self.serve_with(address, axum::Router::new()).await
    }

    /// Like [`serve`](Self::serve), with further routes, which must check their callers themselves.
    ///
    /// # Errors
    ///
    /// The same.
    pub async fn serve_with(&self, address: SocketAddr, more: axum::Router) -> io::Result<Server> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        let stopping = CancellationToken::new();
        let routes = Routes::from(rest::router(self.clone())).add_service(grpc::service(self.clone()));
        let guard = axum::middleware::from_fn_with_state(self.clone(), callers::refuse_others);
        let router = routes.into_axum_router().route_layer(guard).merge(more);
        let serving = axum::serve(listener, router.into_make_service_with_connect_info::<callers::Ends>())
            .with_graceful_shutdown(stopping.clone().cancelled_owned());
        let tasks = TaskTracker::new();
        tasks.spawn(async move {
            // It ends only when it is told to.
            let _ = serving.await;
        });
        Ok(Server { address, stopping, tasks })
    }
}

/// Parses the time for which a run is scheduled.
///
/// # Errors
///
/// The reason, as text.
pub fn parse_time(text: &str) -> Result<UtcDateTime, String> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok().and_then(OffsetDateTime::checked_to_utc);
    time.ok_or_else(|| format!("{text:?} is not a time, such as 2021-05-25T02:00:00Z"))
}

// === impl Server ===

impl Server {
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stopping.cancel();
        self.tasks.close();
    }
}

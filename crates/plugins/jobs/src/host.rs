//! What all projects of an instance share: its settings, drivers and provider.

use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::{env, fmt, io};

use gossamer_compute::{Kind, Provider};
use gossamer_drivers::{Config, Drivers, Secrets, exec};
use gossamer_jobs::plugin::Plugins;
use gossamer_sdk::{Context, PluginError};

use crate::confinement::{self, StepConfinement};
use crate::permits::Permits;
use crate::service_accounts::{self, ServiceAccounts};
use crate::types::ProjectName;
use crate::webhooks::Webhooks;

const PARALLEL: u16 = 8;

/// The settings. Any other with their prefix is a mistake.
const KNOWN: [&str; 7] = [
    // Variable `GOSSAMER_JOBS_PROVIDER`: Where the steps of jobs run: `nomad`, `kubernetes` or `aws-batch`. By default
    // they run on the plugin's machine.
    "GOSSAMER_JOBS_PROVIDER",
    // Variable `GOSSAMER_JOBS_ADDRESS`: The IP address at which steps reach the plugin. By default it is loopback. With
    // a provider, you must set it.
    "GOSSAMER_JOBS_ADDRESS",
    // Variable `GOSSAMER_JOBS_PARALLEL`: How many runs one instance of the plugin has at a time, for all its projects
    // together. The default is 8.
    "GOSSAMER_JOBS_PARALLEL",
    confinement::HIDE,
    confinement::EXPOSE,
    confinement::UNCONFINED,
    service_accounts::SETTING,
];

pub(crate) static PROGRAM: OnceLock<Program> = OnceLock::new();

/// What the program that runs the plugin knows.
#[derive(Clone, Debug)]
pub struct Program {
    executor: exec::Config,
    plugins: fn(&Path) -> Plugins,
    trusted_plugins: Option<FindTrusted>,
    locations: fn() -> Vec<PathBuf>,
}

/// Finds the plugins of a project's directory, and those in the directories of this machine that it may trust.
type FindTrusted = fn(&Path, &dyn Fn(&Path) -> bool) -> Plugins;

pub(crate) struct Host {
    pub(crate) context: Context,
    drivers: Drivers,
    pub(crate) confinement: Arc<StepConfinement>,
    pub(crate) secrets: Secrets,
    pub(crate) webhooks: Webhooks,
    pub(crate) provider: Option<(Kind, Box<dyn Provider>)>,
    pub(crate) service_accounts: ServiceAccounts,
    /// Where steps reach this machine.
    pub(crate) address: IpAddr,
    /// One for each run that goes on.
    pub(crate) permits: Arc<Permits>,
    plugins: fn(&Path) -> Plugins,
    trusted_plugins: Option<FindTrusted>,
}

/// What the environment says.
pub(crate) struct Settings {
    provider: Option<Kind>,
    address: Option<IpAddr>,
    parallel: Option<NonZeroU16>,
    config: Config,
    service_accounts: ServiceAccounts,
}

impl Program {
    /// `plugins` finds those of a project's directory and of this machine.
    pub fn new(executor: exec::Config, plugins: fn(&Path) -> Plugins) -> Self {
        Self { executor, plugins, trusted_plugins: None, locations: Vec::new }
    }

    /// Keeps steps from planting plugins. They cannot change the directories that `locations` returns. `plugins` replaces
    /// the function given to [`new`](Self::new), and looks only in the directories that its second argument accepts.
    #[must_use]
    pub fn guarding(self, locations: fn() -> Vec<PathBuf>, plugins: FindTrusted) -> Self {
        Self { trusted_plugins: Some(plugins), locations, ..self }
    }
}

impl Settings {
    pub(crate) fn from_environment() -> Result<Self, PluginError> {
        let names: Vec<_> = env::vars_os().filter_map(|(name, _)| name.into_string().ok()).collect();
        // Kubernetes describes a service called gossamer-jobs in variables with the same prefix.
        let is_ours = |name: &str| {
            name.strip_prefix("GOSSAMER_JOBS_")
                .is_some_and(|rest| !rest.starts_with("PORT") && !rest.starts_with("SERVICE_"))
        };
        if let Some(name) = names.iter().find(|name| is_ours(name) && !KNOWN.contains(&name.as_str())) {
            return Err(format!("{name} is no setting; there are {}", KNOWN.join(", ")).into());
        }
        let [provider, address, parallel, ..] = KNOWN;
        let (provider, address, parallel) =
            (setting::<Kind>(provider)?, setting::<IpAddr>(address)?, setting::<NonZeroU16>(parallel)?);
        if address.map_or(provider.is_some(), |address| address.is_unspecified()) {
            return Err(
                "set GOSSAMER_JOBS_ADDRESS to the IP address at which the steps of jobs reach this machine"
                    .into(),
            );
        }
        // Variable `GOSSAMER_DRIVERS`: A file like `config/drivers.toml`, with the drivers and the secrets that jobs
        // can use.
        let config = match setting::<PathBuf>("GOSSAMER_DRIVERS")? {
            Some(file) => read(&file).map_err(|error| format!("cannot use {}: {error}", file.display()))?,
            None => Config::default(),
        };
        let service_accounts = setting::<ServiceAccounts>(service_accounts::SETTING)?;
        if service_accounts.is_some() && provider != Some(Kind::Kubernetes) {
            return Err(format!("{} is only for the provider kubernetes", service_accounts::SETTING).into());
        }
        let service_accounts = service_accounts.unwrap_or_default();
        Ok(Self { provider, service_accounts, address, parallel, config })
    }
}

impl Host {
    pub(crate) async fn open(context: Context) -> Result<Self, PluginError> {
        let Program { executor, plugins, trusted_plugins, locations } =
            PROGRAM.get().ok_or("start this plugin with `main_with`")?.clone();
        let Settings { provider, service_accounts, address, parallel, config } =
            Settings::from_environment()?;
        let (drivers, failures) = Drivers::open_on_demand(&config, executor.clone()).await;
        if let Some(failure) = failures.into_iter().next() {
            return Err(failure.into());
        }
        let confinement =
            Arc::new(StepConfinement::open(executor, &config, &context.directory, locations).await?);
        if let Some(error) = confinement.unconfined().find_map(|driver| drivers.get(driver).err()) {
            return Err(format!("{}: {error}", confinement::UNCONFINED).into());
        }
        let provider = match provider {
            Some(kind) => Some((kind, kind.connect().await?)),
            None => None,
        };
        let permits = Arc::new(Permits::new(parallel.map_or(PARALLEL, NonZeroU16::get).into()));
        Ok(Self {
            context,
            drivers,
            confinement,
            secrets: config.secrets,
            webhooks: Webhooks::from_environment(),
            provider,
            service_accounts,
            address: address.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            permits,
            plugins,
            trusted_plugins,
        })
    }

    /// They confine every task, whatever its manifest says. A project with a `home` sees only that and the system's files.
    pub(crate) fn drivers_for(&self, home: Option<PathBuf>) -> Drivers {
        let confinement = Arc::clone(&self.confinement);
        self.drivers
            .clone()
            .checked_by(move |driver, task| confinement.confine(driver, task, home.as_deref()))
    }

    /// Those for the steps of a deployment.
    pub(crate) fn secrets_of_steps(&self, project: &ProjectName, is_by_administrator: bool) -> Secrets {
        if is_by_administrator {
            self.secrets.bound_to_or_unlisted(&project.to_string())
        } else {
            self.secrets_of(project, true)
        }
    }

    pub(crate) fn secrets_of(&self, project: &ProjectName, is_restricted: bool) -> Secrets {
        let name = project.to_string();
        if is_restricted { self.secrets.bound_to(&name) } else { self.secrets.for_project(&name) }
    }

    /// Anew each time, so that what was installed since counts, and a program that has crashed starts again.
    pub(crate) async fn plugins(&self, project: &Path, is_restricted: bool) -> io::Result<Plugins> {
        let project = project.to_owned();
        let find_all = self.plugins;
        let find_trusted = self.trusted_plugins;
        let of_steps = Arc::clone(&self.confinement);
        let find = move || match find_trusted {
            Some(find) => of_steps.trust().map(|is_trusted| find(&project, &is_trusted)),
            None => Ok(find_all(&project)),
        };
        let confinement = Arc::clone(&self.confinement);
        let found = tokio::task::spawn_blocking(find).await??;
        Ok(found.started_by(move |launch| confinement.confine_launch(launch, is_restricted)))
    }

    /// With a directory for each project that this instance has owned. Its path has no links, because a confined step
    /// cannot follow one in a hidden directory, and an agent links a process's directory to that of its predecessor.
    pub(crate) fn projects(&self) -> io::Result<PathBuf> {
        Ok(self.context.directory.canonicalize()?.join("projects"))
    }
}

fn read(file: &Path) -> Result<Config, PluginError> {
    Ok(toml::from_str(&gossamer_sdk::text::read(file)?)?)
}

fn setting<T: FromStr<Err: fmt::Display>>(name: &str) -> Result<Option<T>, String> {
    let text = env::var_os(name).filter(|value| !value.is_empty());
    text.map(|text| text.to_string_lossy().trim().parse().map_err(|error| format!("{name}: {error}")))
        .transpose()
}

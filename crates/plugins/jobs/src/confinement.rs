//! Leaves what tenants run on this machine only the system's files, and what it is given.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, io};

use gossamer_drivers::confinement::{Access, Confinement, Confiner};
use gossamer_drivers::{Config, Error, Task, exec};
use gossamer_goplugin::host::Launch;
use gossamer_node::PrivatePaths;
use gossamer_sdk::{Finding, PluginError};

/// Variable `GOSSAMER_JOBS_HIDE`: Absolute paths to hide from steps, among the system's files or below exposed
/// ones.
pub(crate) const HIDE: &str = "GOSSAMER_JOBS_HIDE";
/// Variable `GOSSAMER_JOBS_EXPOSE`: Absolute paths that all steps may read and change, separated by `:`.
pub(crate) const EXPOSE: &str = "GOSSAMER_JOBS_EXPOSE";
/// Variable `GOSSAMER_JOBS_UNCONFINED`: The drivers whose steps are not confined, separated by commas.
pub(crate) const UNCONFINED: &str = "GOSSAMER_JOBS_UNCONFINED";

/// The variables with which providers and stores of secrets are reached, besides those of AWS.
const CREDENTIALS: [&str; 11] = [
    "AZURE_CLIENT_SECRET",
    "BAO_TOKEN",
    "CONSUL_HTTP_TOKEN",
    "KUBECONFIG",
    "NOMAD_CLIENT_KEY",
    "NOMAD_HTTP_AUTH",
    "NOMAD_TOKEN",
    "OP_CONNECT_TOKEN",
    "OP_SERVICE_ACCOUNT_TOKEN",
    "VAULT_CLIENT_KEY",
    "VAULT_TOKEN",
];

/// The directories of the system in which task plugins are looked for.
const SYSTEM_PLACES: [&str; 2] = ["/usr/bin", "/usr/local/bin"];

/// The confinement of steps, and of the task and hook plugins that are programs.
#[derive(Debug)]
pub(crate) struct StepConfinement {
    confiner: Confiner,
    /// What this instance knows without the other nodes.
    own: PrivatePaths,
    exposed: Vec<PathBuf>,
    sockets: Vec<PathBuf>,
    /// The drivers whose steps the operator lets run without confinement.
    unconfined: BTreeSet<String>,
    /// The variables of this process that hold secrets.
    withheld: Vec<String>,
    /// The files with the logins for images.
    logins: Vec<PathBuf>,
    /// Returns where plugins have been installed.
    locations: fn() -> Vec<PathBuf>,
    /// Whether any secret is bound, so that a project must not run code in another one.
    is_any_bound: bool,
}

impl StepConfinement {
    /// `directory` is the plugin's own, with the projects.
    pub(crate) async fn open(
        executor: exec::Config,
        drivers: &Config,
        directory: &Path,
        locations: fn() -> Vec<PathBuf>,
    ) -> Result<Self, PluginError> {
        let mut own = PrivatePaths::of_process();
        own.hidden.extend(drivers.secret_files());
        // The node's key and database lie beside it.
        own.hidden.extend(std::path::absolute(directory)?.parent().map(Path::to_owned));
        // It may be a link to another place.
        own.hidden.insert(directory.canonicalize()?);
        own.protected.extend(drivers.programs());
        own.installed.extend(env::var_os("GOSSAMER_PLUGINS").map(PathBuf::from));
        let owner = directory.to_owned();
        let recorded = own.clone();
        let record = move || {
            // A step could create what is missing.
            recorded.installed.iter().for_each(|location| drop(std::fs::create_dir_all(location)));
            recorded.record(&owner);
        };
        tokio::task::spawn_blocking(record).await?;
        // These are not recorded, or an agent would keep them from this plugin as well.
        own.hidden.extend(paths(HIDE)?);
        let is_any_bound = drivers.secrets.is_any_bound();
        if is_any_bound {
            own.protected.extend(SYSTEM_PLACES.map(PathBuf::from));
        }
        let confiner = Confiner::probe(executor).await?;
        let settings = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let settings = settings.filter(|name| is_withheld(name));
        let unconfined = env::var(UNCONFINED).unwrap_or_default();
        Ok(Self {
            confiner,
            own,
            exposed: paths(EXPOSE)?,
            sockets: drivers.daemon_sockets(),
            unconfined: unconfined
                .split([',', ' '])
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            withheld: settings.chain(drivers.secret_variables()).collect(),
            logins: drivers.login_files(),
            locations,
            is_any_bound,
        })
    }

    pub(crate) fn unconfined(&self) -> impl Iterator<Item = &str> {
        self.unconfined.iter().map(String::as_str)
    }

    /// Leaves a step its own directories, that of its run, and its project's home. Without that, it is of a project from
    /// before 0.5.0, and sees all but private files. Blocks.
    pub(crate) fn confine(
        &self,
        driver: &str,
        task: &mut Task,
        project_home: Option<&Path>,
    ) -> Result<(), Error> {
        if self.unconfined.contains(driver) {
            return Ok(());
        }
        if let Some(obstacle) = self.confiner.obstacle(driver) {
            let has_no_mechanism = self.confiner.obstacle("exec").is_some();
            if project_home.is_none() && has_no_mechanism && matches!(driver, "exec" | "build-steps") {
                return Ok(());
            }
            let reason = format!("{obstacle}; the operator can allow the step with {UNCONFINED}={driver}");
            return Err(Error::refused("driver", reason));
        }
        let unusable = |error| Error::failed("create the task's directory")(error);
        let common = self.common(project_home.is_some());
        let mut confinement = common.map_err(Error::failed("learn what to hide from the step"))?;
        // buildah looks for them itself, and fails on one that it cannot open.
        confinement.add(if driver == "build-steps" { Access::Visible } else { Access::Hidden }, &self.logins);
        if driver == "exec"
            && let Some(of_project) = project_home
        {
            // Steps of several users could not share one.
            let home = if task.user.is_none() { of_project.to_owned() } else { task.local() };
            std::fs::create_dir_all(&home).map_err(unusable)?;
            confinement.add(Access::Own, [&home]);
            // A run has named the home of the step's user, unless the manifest names another.
            if task.environment.get("HOME").is_none_or(|named| task.home_of_user() == Some(named.into())) {
                task.environment.insert("HOME".to_owned(), home.display().to_string());
            }
        }
        // Its secret lies here, and it must not replace the directories in which this process writes.
        confinement.add(Access::Readable, [&task.directory]);
        for own in [task.home.clone(), task.shared.clone()] {
            std::fs::create_dir_all(&own).map_err(unusable)?;
        }
        let home = task.home.canonicalize().map_err(unusable)?;
        confinement
            .add(Access::Own, [home.join("local"), home, task.shared.canonicalize().map_err(unusable)?]);
        self.confiner.confine(driver, task, confinement)
    }

    /// The program reads what tenants have written, and a step may have put it where plugins are looked for. Blocks.
    pub(crate) fn confine_launch(&self, launch: &mut Launch, is_restricted: bool) -> io::Result<()> {
        if self.unconfined.contains("exec") {
            return Ok(());
        }
        if is_restricted && let Some(obstacle) = self.confiner.obstacle("exec") {
            return Err(io::Error::other(format!(
                "{obstacle}; the operator can allow task plugins with {UNCONFINED}=exec"
            )));
        }
        let mut confinement = self.common(is_restricted)?;
        confinement.add(Access::Hidden, &self.logins);
        self.confiner.confine_launch(launch, confinement, self.withheld.clone())
    }

    /// Returns whether the plugins in a directory may be used. Once a secret is bound, steps must be unable to write
    /// there: a plugin runs in every project that names it, with that project's secrets. Blocks.
    pub(crate) fn trust(&self) -> io::Result<impl Fn(&Path) -> bool + use<>> {
        let guarded = self.is_any_bound.then(|| self.paths()).transpose()?.map(|paths| {
            let all = paths.hidden.iter().chain(&paths.protected).chain(&paths.installed);
            all.filter_map(|path| path.canonicalize().ok()).collect::<BTreeSet<_>>()
        });
        let exposed: BTreeSet<_> = self.exposed.iter().filter_map(|path| path.canonicalize().ok()).collect();
        Ok(move |place: &Path| {
            let Some(guarded) = &guarded else { return true };
            let Ok(real) = place.canonicalize() else { return false };
            // As in a confinement, the longest path counts.
            let nearest = real.ancestors().find(|above| guarded.contains(*above) || exposed.contains(*above));
            nearest.is_some_and(|above| !exposed.contains(above))
        })
    }

    /// Read anew each time, so that a node which has started since counts.
    fn paths(&self) -> io::Result<PrivatePaths> {
        let mut paths = self.own.clone();
        paths.add_machine()?;
        paths.protected.extend((self.locations)().into_iter().filter(|location| location.parent().is_some()));
        Ok(paths)
    }

    fn common(&self, is_restricted: bool) -> io::Result<Confinement> {
        let paths = self.paths()?;
        let mut confinement = if is_restricted { Confinement::of_system() } else { Confinement::default() };
        // A step may run the programs of task plugins.
        confinement.add(Access::Visible, (self.locations)());
        confinement.add(Access::Hidden, paths.hidden.iter().chain(&self.sockets));
        confinement.add(Access::Protected, &paths.protected);
        confinement.add(Access::Readable, &paths.installed);
        confinement.add(Access::Given, &self.exposed);
        Ok(confinement)
    }

    /// Blocks.
    pub(crate) fn finding(&self) -> Option<Finding> {
        let unknown = PrivatePaths::gap();
        let allowed =
            self.unconfined().map(|driver| format!("{UNCONFINED} exempts the steps of the driver {driver}"));
        let evidence: Vec<_> = self.confiner.gap().into_iter().chain(unknown).chain(allowed).collect();
        let advice = "A step that runs here can reach the keys and data of the nodes on this machine, and of other \
            projects. Allow user namespaces for the jobs plugin and exempt no driver, or let a provider run the steps.";
        // Warning `not-confined`: The steps of jobs can reach the files of other nodes on their machine. The evidence
        // says why.
        (!evidence.is_empty()).then(|| Finding::new("not-confined", evidence, advice))
    }
}

/// Whether a variable is a setting of this plugin, or a credential of a provider or a store of secrets.
fn is_withheld(name: &str) -> bool {
    let is_of_aws = name.starts_with("AWS_") && !name.ends_with("_REGION");
    name.starts_with("GOSSAMER_") || name.starts_with("OTEL_") || is_of_aws || CREDENTIALS.contains(&name)
}

/// The paths in a setting, which are separated as in `PATH`.
pub(crate) fn paths(setting: &str) -> Result<Vec<PathBuf>, String> {
    let value = env::var_os(setting).unwrap_or_default();
    let paths: Vec<_> = env::split_paths(&value).filter(|path| !path.as_os_str().is_empty()).collect();
    match paths.iter().find(|path| !path.is_absolute() || path.parent().is_none()) {
        Some(path) => Err(format!("{setting}: {} is not an absolute path below /", path.display())),
        None => Ok(paths),
    }
}

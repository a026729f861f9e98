//! Keeps what tenants run on this machine from the files of nodes and of other projects.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, io};

use gossamer_drivers::confinement::{Access, Confinement, Confiner};
use gossamer_drivers::{Config, Error, Task, exec};
use gossamer_goplugin::host::Launch;
use gossamer_node::PrivatePaths;
use gossamer_sdk::{Finding, PluginError};

pub(crate) const HIDE: &str = "GOSSAMER_JOBS_HIDE";
pub(crate) const EXPOSE: &str = "GOSSAMER_JOBS_EXPOSE";
pub(crate) const UNCONFINED: &str = "GOSSAMER_JOBS_UNCONFINED";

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
}

impl StepConfinement {
    /// `directory` is the plugin's own, with the projects.
    pub(crate) async fn open(
        executor: exec::Config,
        drivers: &Config,
        directory: &Path,
    ) -> Result<Self, PluginError> {
        let mut own = PrivatePaths::of_process();
        own.hidden.extend(drivers.secret_files().chain(paths(HIDE)?));
        // The node's key and database lie beside it.
        own.hidden.extend(std::path::absolute(directory)?.parent().map(Path::to_owned));
        own.protected.extend(drivers.programs());
        own.installed.extend(env::var_os("GOSSAMER_PLUGINS").map(PathBuf::from));
        let owner = directory.to_owned();
        let recorded = own.clone();
        tokio::task::spawn_blocking(move || recorded.record(&owner)).await?;
        let confiner = Confiner::probe(executor).await?;
        let settings = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let settings = settings.filter(|name| name.starts_with("GOSSAMER_") || name.starts_with("OTEL_"));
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
        })
    }

    pub(crate) fn unconfined(&self) -> impl Iterator<Item = &str> {
        self.unconfined.iter().map(String::as_str)
    }

    /// Leaves a step its own directories and that of its run. Blocks.
    pub(crate) fn confine(&self, driver: &str, task: &mut Task) -> Result<(), Error> {
        if self.unconfined.contains(driver) {
            return Ok(());
        }
        if !Confiner::supports(driver) {
            let reason = format!("{driver} cannot confine a step; the operator may allow it in {UNCONFINED}");
            return Err(Error::refused("driver", reason));
        }
        let unusable = |error| Error::failed("create the task's directory")(error);
        let mut confinement = self.common().map_err(Error::failed("learn what to hide from the step"))?;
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
    pub(crate) fn confine_launch(&self, launch: &mut Launch) -> io::Result<()> {
        if self.unconfined.contains("exec") {
            return Ok(());
        }
        self.confiner.confine_launch(launch, self.common()?, self.withheld.clone())
    }

    /// Read anew each time, so that a node which has started since counts.
    fn common(&self) -> io::Result<Confinement> {
        let mut paths = self.own.clone();
        match paths.add_machine() {
            // No node can have recorded anything, as on a read-only disk, and `doctor` says so.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            added => added?,
        }
        let mut confinement = Confinement::default();
        confinement.add(Access::Hidden, paths.hidden.iter().chain(&self.sockets));
        confinement.add(Access::Protected, &paths.protected);
        confinement.add(Access::Readable, &paths.installed);
        confinement.add(Access::Given, &self.exposed);
        Ok(confinement)
    }

    /// Blocks.
    pub(crate) fn finding(&self) -> Option<Finding> {
        let unknown = PrivatePaths::default().add_machine().err();
        let unknown =
            unknown.map(|error| format!("the paths of this machine's other nodes are unknown: {error}"));
        let allowed =
            self.unconfined().map(|driver| format!("{UNCONFINED} exempts the steps of the driver {driver}"));
        let evidence: Vec<_> = self.confiner.gap().into_iter().chain(unknown).chain(allowed).collect();
        let advice = "Whoever may deploy a job can reach the keys and data of the nodes on this machine, and of other \
            projects. Allow user namespaces for the jobs plugin and exempt no driver, or let a provider run the steps.";
        (!evidence.is_empty()).then(|| Finding::new("not-confined", evidence, advice))
    }
}

/// The paths in a setting, which are separated as in `PATH`.
fn paths(setting: &str) -> Result<Vec<PathBuf>, String> {
    let value = env::var_os(setting).unwrap_or_default();
    let paths: Vec<_> = env::split_paths(&value).filter(|path| !path.as_os_str().is_empty()).collect();
    match paths.iter().find(|path| !path.is_absolute() || path.parent().is_none()) {
        Some(path) => Err(format!("{setting}: {} is not an absolute path below /", path.display())),
        None => Ok(paths),
    }
}

//! Keeps a task from the files and processes of others. Its host says which paths it gets; its manifest has no say.
//!
//! ```text
//! Confinement ── Confiner::confine ──► task ──► executor ── fork ── survey ── plan ──► namespaces, or Landlock ── exec
//! ```

mod container;
mod installation;
mod landlock;
mod namespaces;
mod plan;
mod program;
mod survey;
mod system;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use gossamer_goplugin::host::Launch;
use serde::{Deserialize, Serialize};

use crate::executor::record::{self, Files};
use crate::executor::{self, files};
use crate::{Error, Task};

pub use installation::{PathAuthor, installations, is_interpreter};
pub(crate) use program::main as program_main;

/// The key of a task's `config` that carries its confinement to the driver.
const KEY: &str = "$confinement";

const ROOT: &str = "/";

/// What a task may do with a path and all below it. The longest path counts, and for equal paths the later variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Access {
    /// It can be read although the root directory is hidden. It opens nothing that is hidden by its own name, and
    /// nothing as wide as a home or `/tmp`.
    Visible,
    /// It cannot be changed. Below a hidden path it stays hidden.
    Protected,
    /// It can be neither read nor changed.
    Hidden,
    /// It cannot be changed, but is readable even below a hidden path.
    Readable,
    /// It is as it would be without confinement.
    Given,
    /// Like `Given`, for a directory that a task could have replaced. If its path has a link, the task does not start.
    Own,
}

/// The paths that a task is kept from, and the exceptions. Paths that do not exist when it starts are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confinement(BTreeSet<(PathBuf, Access)>);

/// Confines tasks with the best mechanism that this process may use.
#[derive(Clone, Debug)]
pub struct Confiner {
    executor: executor::Config,
    /// Or why each one has failed.
    mechanism: Result<Mechanism, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mechanism {
    /// A mount namespace, which a user namespace locks.
    UserNamespace,
    /// A mount namespace, and none of the capabilities that could undo it.
    MountNamespace,
    Landlock,
}

/// What an executor enforces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Enforced {
    mechanism: Mechanism,
    confinement: Confinement,
}

// === impl Confinement ===

impl Confinement {
    /// Hides all but the system's files. Giving `/` undoes that.
    pub fn of_system() -> Self {
        Self(BTreeSet::from([(ROOT.into(), Access::Hidden)]))
    }

    /// Whether a task sees only the system's files and what it is given.
    pub fn hides_root(&self) -> bool {
        self.0.contains(&(ROOT.into(), Access::Hidden)) && !self.0.contains(&(ROOT.into(), Access::Given))
    }

    /// Relative paths lead from the working directory of this process.
    pub fn add(&mut self, access: Access, paths: impl IntoIterator<Item = impl AsRef<Path>>) {
        let paths = paths.into_iter().filter_map(|path| std::path::absolute(path).ok());
        self.0.extend(paths.map(|path| (path, access)));
    }
}

// === impl Confiner ===

impl Confiner {
    /// Tries the mechanisms, each in a process of its own.
    ///
    /// # Errors
    ///
    /// The executor cannot be started. A machine that allows no mechanism is no error: see [`gap`](Self::gap).
    pub async fn probe(executor: executor::Config) -> io::Result<Self> {
        let mut reasons = Vec::new();
        for (mechanism, name) in [
            (Mechanism::UserNamespace, "a user namespace"),
            (Mechanism::MountNamespace, "a mount namespace"),
            (Mechanism::Landlock, "Landlock"),
        ] {
            match program::refusal(&executor, mechanism).await? {
                None => return Ok(Self { executor, mechanism: Ok(mechanism) }),
                Some(reason) => reasons.push(format!("{name}: {reason}")),
            }
        }
        Ok(Self { executor, mechanism: Err(reasons.join("; ")) })
    }

    /// Returns how tasks can still reach what is hidden from them on this machine, if they can.
    pub fn gap(&self) -> Option<String> {
        match &self.mechanism {
            Err(_) => self.obstacle("exec"),
            Ok(Mechanism::MountNamespace) if landlock::version() < landlock::SIGNALS => {
                Some("without user namespaces or Linux 6.12, processes reach each other's files".to_owned())
            }
            Ok(Mechanism::Landlock) if landlock::version() < landlock::SOCKETS => {
                Some("without namespaces, this kernel cannot hide sockets, such as an agent's".to_owned())
            }
            Ok(_) => None,
        }
    }

    /// Returns why the tasks of `driver` cannot be confined on this machine, if they cannot.
    pub fn obstacle(&self, driver: &str) -> Option<String> {
        match (driver, &self.mechanism) {
            ("container", _) | ("exec", Ok(_)) | ("build-steps", Ok(Mechanism::UserNamespace)) => None,
            ("exec" | "build-steps", Err(reasons)) => {
                Some(format!("this machine allows no way to confine a process ({reasons})"))
            }
            // buildah has to mount.
            ("build-steps", Ok(_)) => Some("build-steps needs user namespaces to be confined".to_owned()),
            _ => Some(format!("the driver {driver} cannot confine its tasks")),
        }
    }

    /// Makes `driver` confine `task`. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if the driver cannot confine, or if the task asks for something that would undo it.
    pub fn confine(&self, driver: &str, task: &mut Task, mut confinement: Confinement) -> Result<(), Error> {
        if let Some(obstacle) = self.obstacle(driver) {
            return Err(Error::refused("driver", obstacle));
        }
        // The host trusts the executor's records, and whoever changes the executor's program runs unconfined.
        confinement.add(Access::Hidden, [record::state(&task.directory)]);
        confinement.add(Access::Readable, [&self.executor.executor]);
        if driver == "container" {
            return container::check(task, &confinement);
        }
        if self.mechanism == Ok(Mechanism::Landlock) && confinement.hides_root() {
            give_temporary_directory(task).map_err(Error::failed("create the task's directory"))?;
        }
        if let Ok(mechanism) = self.mechanism {
            let enforced = serde_json::to_value(Enforced { mechanism, confinement });
            task.config.insert(KEY.to_owned(), enforced.map_err(Error::failed("confine the task"))?);
        }
        Ok(())
    }

    /// Makes a go-plugin program start confined and without the variables in `withheld`.
    ///
    /// # Errors
    ///
    /// A path is not UTF-8.
    pub fn confine_launch(
        &self,
        launch: &mut Launch,
        mut confinement: Confinement,
        withheld: Vec<String>,
    ) -> io::Result<()> {
        let Ok(mechanism) = self.mechanism else { return Ok(()) };
        confinement.add(Access::Readable, [&self.executor.executor, &launch.program]);
        let path = std::env::var("PATH").unwrap_or_default();
        let program = std::path::absolute(&launch.program)?;
        let installed =
            installations(&program.to_string_lossy(), &path, PathAuthor::Operator, Path::new(ROOT));
        confinement.add(Access::Visible, installed);
        program::wrap(launch, &self.executor, Enforced { mechanism, confinement }, withheld)
    }
}

/// Landlock can only deny /tmp, and not replace it.
fn give_temporary_directory(task: &mut Task) -> io::Result<()> {
    let directory = task.home.join("tmp");
    files::create_temporary(&directory)?;
    task.environment.entry("TMPDIR".to_owned()).or_insert(directory.display().to_string());
    Ok(())
}

// === impl Enforced ===

impl Enforced {
    /// Takes out what [`Confiner::confine`] has put into `task`.
    pub(crate) fn take(task: &mut Task) -> Result<Option<Self>, Error> {
        let enforced = task.config.remove(KEY).map(serde_json::from_value).transpose();
        enforced.map_err(|error| Error::refused("config", error.to_string()))
    }

    /// Whether the task has namespaces, which a command beside it has to join.
    pub(crate) fn has_namespaces(&self) -> bool {
        self.mechanism != Mechanism::Landlock
    }

    /// Confines this process, which must have a single thread, and gives it the view that its manifest asks for. It
    /// ends up in `/`: any other directory must be entered afterwards, when it is known to be allowed.
    pub(crate) fn enter(&self, files: &Files) -> io::Result<()> {
        std::env::set_current_dir("/")?;
        let plan = || survey::of(&self.confinement, self.has_namespaces());
        match (self.mechanism, files) {
            // Without a Landlock domain of its own, the command can inspect and signal the task that it joins.
            (Mechanism::UserNamespace, Files::As(_)) => files::enter(files),
            (Mechanism::MountNamespace, Files::As(_)) => {
                files::enter(files)?;
                namespaces::drop_capabilities()
            }
            (Mechanism::UserNamespace, Files::All | Files::Confined { .. }) => {
                namespaces::mount(&plan()?)?;
                files::enter_user_namespace()?;
                landlock::scope_signals()?;
                files::enter(files)
            }
            (Mechanism::MountNamespace, Files::All | Files::Confined { .. }) => {
                namespaces::mount(&plan()?)?;
                files::enter(files)?;
                namespaces::drop_capabilities()?;
                landlock::scope_signals()
            }
            (Mechanism::Landlock, _) => {
                let plan = plan()?;
                files::enter(files)?;
                namespaces::drop_capabilities()?;
                landlock::restrict(&plan)
            }
        }
    }
}

/// For `map_err`: names the path that an error is about.
fn at<E: Into<io::Error>>(path: &Path) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("{}: {error}", path.display()))
    }
}

/// Other processes remove their files at any time, and what is gone needs no protection.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

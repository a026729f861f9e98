//! Resolves credentials: a manifest contains only the names of secrets.

use std::collections::BTreeMap;
use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use tokio::io::AsyncReadExt;

use crate::manifest::Credential;
use crate::{Error, Secret};
use entry::Entry;

mod entry;
#[cfg(test)]
mod tests;

/// The secrets that tasks of this machine can have, by the name that manifests use, such as
/// `secretsmanager:DB_PASSWORD::`. A `*` at the end of a name matches any rest; the longest matching name is used.
///
/// Only secrets that are listed here can be used: authors of manifests must not be able to read any file of the
/// machine. One that has `projects` is only for the jobs of those, which ask through [`for_project`](Self::for_project).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub struct Secrets {
    entries: BTreeMap<String, Entry>,
    #[serde(skip)]
    scope: Option<Arc<Scope>>,
}

/// One run of a job.
#[derive(Debug)]
struct Scope {
    project: String,
    reach: Reach,
    resolved: Mutex<Vec<Secret>>,
}

/// Which secrets a project gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// Those that name it.
    Bound,
    /// Also those that only a provider knows.
    Unlisted,
    /// Also those that are listed without `projects`.
    Unbound,
}

/// The source of a secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Source {
    /// A variable of this process.
    Env(String),
    File(PathBuf),
    /// The output of a program that gets the secret's name as its last argument.
    Command(Vec<String>),
    /// One of the credentials that systemd passes to this service. (systemd.exec(5), `LoadCredential=`)
    Systemd(String),
}

/// Anything longer is a mistake, and does not fit into a variable. (execve(2), 128 KiB)
const BYTES_MAX: u64 = 64 * 1024;

/// How long a program may take to print a secret, for which it may ask a server.
const COMMAND: Duration = Duration::from_secs(30);

// === impl Secrets ===

impl Secrets {
    /// Returns the values of `credentials` by the names of their variables.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] for a secret that is not listed, or is bound to other projects; [`Error::Failed`] for one that
    /// cannot be read now.
    pub async fn resolve(&self, credentials: &[Credential]) -> Result<BTreeMap<String, Secret>, Error> {
        let mut values = BTreeMap::new();
        for Credential { name, secret } in credentials {
            self.check(secret)?;
            let source = self.fitting(secret).find_map(|entry| entry.source.as_ref()).ok_or_else(|| {
                let reason = format!("the secret {secret:?} is not configured on this machine");
                Error::refused(format!("credentials.{name}"), reason)
            })?;
            let value = source.read(secret).await.map_err(Error::failed("read a secret"))?;
            self.scope.iter().for_each(|scope| scope.remember(&value));
            values.insert(name.to_string(), value);
        }
        Ok(values)
    }

    /// The secrets as one run of this project may use them, also those without `projects`. Those that belong to a
    /// project already stay with it.
    #[must_use]
    pub fn for_project(&self, project: &str) -> Self {
        self.scoped(project, Reach::Unbound)
    }

    /// Like [`for_project`](Self::for_project), with only the secrets whose `projects` name it.
    #[must_use]
    pub fn bound_to(&self, project: &str) -> Self {
        self.scoped(project, Reach::Bound)
    }

    /// Like [`bound_to`](Self::bound_to), with the secrets of a provider that are not listed.
    #[must_use]
    pub fn bound_to_or_unlisted(&self, project: &str) -> Self {
        self.scoped(project, Reach::Unlisted)
    }

    fn scoped(&self, project: &str, reach: Reach) -> Self {
        let project = project.to_ascii_lowercase();
        let new = || Arc::new(Scope { project, reach, resolved: Mutex::default() });
        Self { entries: self.entries.clone(), scope: Some(self.scope.clone().unwrap_or_else(new)) }
    }

    fn reach(&self) -> Reach {
        self.scope.as_ref().map_or(Reach::Unbound, |scope| scope.reach)
    }

    /// The values that were resolved since [`for_project`](Self::for_project), so that they can be masked.
    pub fn resolved(&self) -> Vec<Secret> {
        self.scope.iter().flat_map(|scope| scope.resolved().clone()).collect()
    }

    /// Checks the binding of a secret without reading it.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if it is bound to other projects.
    pub fn check(&self, secret: &str) -> Result<(), Error> {
        let project = self.scope.as_ref().map(|scope| scope.project.as_str());
        let allows = |entry: &Entry| {
            entry.allows(project) && (entry.projects.is_some() || self.reach() == Reach::Unbound)
        };
        if self.fitting(secret).next().is_none_or(allows) {
            return Ok(());
        }
        let user = project.map_or("a task outside of a job".to_owned(), |name| format!("the project {name}"));
        let reason = format!(
            "{user} may not use it; the operator can allow that by its `projects` in the drivers file"
        );
        Err(Error::refused(format!("the secret {secret:?}"), reason))
    }

    /// Like [`check`](Self::check), for a secret that a provider reads.
    ///
    /// # Errors
    ///
    /// Also if it is not listed, unless the project may use unlisted secrets and none of a provider is bound: a provider
    /// has several names for one secret, and another name would evade the binding.
    pub fn check_remote(&self, secret: &str) -> Result<(), Error> {
        let is_remote_bound =
            self.entries.values().any(|entry| entry.source.is_none() && entry.projects.is_some());
        if (is_remote_bound || self.reach() == Reach::Bound) && self.fitting(secret).next().is_none() {
            let project = self.scope.as_ref().map_or("NAME", |scope| scope.project.as_str());
            let reason = format!("it must be listed in the drivers file, with `projects = [{project:?}]`");
            return Err(Error::refused(format!("the secret {secret:?}"), reason));
        }
        self.check(secret)
    }

    /// Whether this machine knows where to read a secret.
    pub fn has_source(&self, secret: &str) -> bool {
        self.fitting(secret).any(|entry| entry.source.is_some())
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = &Source> {
        self.entries.values().filter_map(|entry| entry.source.as_ref())
    }

    /// Whether any secret has `projects`.
    pub fn is_any_bound(&self) -> bool {
        self.entries.values().any(|entry| entry.projects.is_some())
    }

    /// The names of all entries, as they are written.
    #[doc(hidden)]
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(String::as_str)
    }

    /// The entries whose names match, the most exact one first.
    fn fitting(&self, secret: &str) -> impl Iterator<Item = &Entry> {
        let fits = |pattern: &str| match pattern.strip_suffix('*') {
            Some(beginning) => secret.starts_with(beginning),
            None => secret == pattern,
        };
        let mut fitting: Vec<_> = self.entries.iter().filter(|(pattern, _)| fits(pattern)).collect();
        fitting.sort_by_key(|(pattern, _)| (pattern.as_str() == secret, pattern.len()));
        fitting.into_iter().rev().map(|(_, entry)| entry)
    }
}

// === impl Scope ===

impl Scope {
    fn remember(&self, value: &Secret) {
        let mut resolved = self.resolved();
        if !resolved.contains(value) {
            resolved.push(value.clone());
        }
    }

    fn resolved(&self) -> MutexGuard<'_, Vec<Secret>> {
        self.resolved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Source ===

impl Source {
    async fn read(&self, secret: &str) -> io::Result<Secret> {
        let text = match self {
            Self::Env(name) => env::var(name).map_err(|error| about(name, io::Error::other(error)))?,
            Self::File(path) => file(path).await?,
            Self::Command(command) => printed(command, secret).await?,
            Self::Systemd(name) => {
                let directory = env::var_os("CREDENTIALS_DIRECTORY")
                    .ok_or_else(|| io::Error::other("systemd passed no credentials to this process"))?;
                file(&PathBuf::from(directory).join(name)).await?
            }
        };
        // Editors and programs end the last line with a line break.
        Ok(Secret::new(gossamer_disk::text::value(&text)))
    }
}

async fn file(path: &Path) -> io::Result<String> {
    let here = |error| about(&path.display().to_string(), error);
    text(tokio::fs::File::open(path).await.map_err(here)?).await.map_err(here)
}

async fn printed(command: &[String], secret: &str) -> io::Result<String> {
    let (program, arguments) =
        command.split_first().ok_or_else(|| io::Error::other("the command is empty"))?;
    let here = |error| about(program, error);
    let mut child = tokio::process::Command::new(program)
        .args(arguments)
        .arg(secret)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(here)?;
    let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let ended = async { Ok((text(output).await?, child.wait().await?)) };
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no answer in {} s", COMMAND.as_secs()));
    let (text, status) = tokio::time::timeout(COMMAND, ended).await.map_err(late).flatten().map_err(here)?;
    if status.success() { Ok(text) } else { Err(here(io::Error::other(status.to_string()))) }
}

async fn text(from: impl tokio::io::AsyncRead + Unpin) -> io::Result<String> {
    let mut bytes = Vec::new();
    if from.take(BYTES_MAX + 1).read_to_end(&mut bytes).await?
        > usize::try_from(BYTES_MAX).unwrap_or(usize::MAX)
    {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("more than {BYTES_MAX} bytes")));
    }
    gossamer_disk::text::decode(&bytes)
}

fn about(what: &str, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what}: {error}"))
}

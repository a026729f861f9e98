//! Prepares a step: its manifest, its files, its secret and its environment.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use gossamer_drivers::manifest::{Argument, Credential, InvalidWord};
use gossamer_drivers::{Error, InvalidTaskId, Manifest, Task, container};
use serde_json::{Value, json};

use super::Run;
use crate::assets::SECRETS_FILE;
use crate::context::Context;
use crate::output;
use crate::plan::Step;
use crate::plugin::{PluginError, Schema, rfc3339};
use crate::runtime::{RegisterError, Request};

#[cfg(test)]
mod tests;

/// Why a step cannot run.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error(transparent)]
    Plugin(#[from] PluginError),
    #[error(transparent)]
    Register(#[from] RegisterError),
    #[error("cannot write the files of the step")]
    Files(#[source] io::Error),
    #[error("cannot capture its output")]
    Output(#[source] io::Error),
    #[error("cannot remove its secret")]
    Forget(#[source] io::Error),
    #[error("its secret for {path} is missing", path = .0.display())]
    Secret(PathBuf, #[source] Error),
    #[error("a program that runs as another user cannot get a secret")]
    SecretOfUser,
    #[error(transparent)]
    Driver(#[from] Error),
    #[error(transparent)]
    Word(#[from] InvalidWord),
    #[error(transparent)]
    Id(#[from] InvalidTaskId),
}

/// The variables of larger values are only in the file with all variables: the kernel limits each to 128 KiB.
/// (execve(2))
const VALUE_BYTES_MAX: usize = 64 * 1024;

/// The file with the secret, in the directory of a step.
const SECRET_FILE: &str = "secret";

/// Where Optimus has `JOB_DIR`, which many images rely on.
const DATA: &str = "/data";

/// For this process's user, and for others who know the name of a file in it.
const PRIVATE: u32 = 0o700;
const PASSABLE: u32 = 0o711;

/// Keeps the tasks of runs in one process apart.
static STARTED: AtomicU64 = AtomicU64::new(0);

impl Run<'_> {
    /// Prepares one run of a step. Each has a context of its own.
    pub(super) async fn prepare(
        &self,
        step: &Step,
        position: usize,
        runs: u32,
    ) -> Result<(Manifest, Task), StepError> {
        let (schema, mut manifest) = self.manifest(step).await?;
        let request = self.request(step);
        let (mut context, hidden) = self.contexts(&request, &schema.role).await?;

        let directory = self.place(step, position);
        let is_container = manifest.image_and_tag.is_some();
        let mode = if manifest.user.is_some() && !is_container { PASSABLE } else { PRIVATE };
        create(&directory, mode).map_err(StepError::Files)?;
        if mode == PASSABLE {
            if hidden != Context::default() {
                return Err(StepError::SecretOfUser);
            }
            let_pass(&self.directory).map_err(StepError::Files)?;
        }
        let secret = self.secret(schema, &manifest, &directory).await?;
        if is_container {
            adapt(&mut manifest, self.address.ip().is_loopback(), secret.as_ref());
        }
        let mut credentials = self.secrets.resolve(&manifest.credentials).await?;
        let variables = hidden.envs.clone().into_iter().filter(fits);
        credentials.extend(variables.map(|(name, value)| (name, gossamer_drivers::Secret::new(value))));
        context.files.extend(hidden.files);
        let id = format!(
            "job-{}-{position}-{runs}-{}",
            std::process::id(),
            STARTED.fetch_add(1, Ordering::Relaxed)
        )
        .parse()?;
        let mut task = Task::new(&manifest, id, directory, &BTreeMap::new(), credentials)?;
        // Hooks find there what the task has left for them.
        task.shared = self.directory.join(super::SHARED_DIRECTORY);
        let local = task.local();
        write(&local, &context, &hidden.envs).map_err(StepError::Files)?;
        let seen = if is_container { container::LOCAL.into() } else { local };
        let secret = secret.map(|Secret { here, there }| if is_container { there } else { here });
        task.environment.extend(self.variables(step, context, &seen, secret.as_deref()));
        if manifest.driver_name() == "exec" {
            // As under cron. Many programs look there anyway when HOME is not set.
            let home = task.home_of_user().unwrap_or(seen);
            task.environment.entry("HOME".to_owned()).or_insert_with(|| home.display().to_string());
        }
        Ok((manifest, task))
    }

    pub async fn manifest(&self, step: &Step) -> Result<(&Schema, Manifest), StepError> {
        let plugin = self.runtime.plugins().get(step.kind, &step.name).await?;
        let version = self.runtime.spec().plugin_versions.get(&(step.kind, step.name.clone()));
        let schema = plugin.schema_at(version.map(String::as_str))?;
        Ok((schema, manifest(schema, self.manifests.get(&step.name))))
    }

    pub(super) fn request(&self, step: &Step) -> Request {
        Request {
            project: self.runtime.project().name.clone(),
            job: self.runtime.job().name.to_string(),
            kind: step.kind,
            name: step.name.to_string(),
            scheduled_at: self.scheduled_at,
        }
    }

    /// Removes the secrets of a step that has ended, as its directory may be kept.
    pub(super) fn forget_secret(&self, step: &Step, position: usize) -> Result<(), StepError> {
        let (place, request) = (self.place(step, position), self.request(step));
        let context = (!self.runtime.secrets(&request).is_empty())
            .then(|| fs::remove_dir_all(context_directory(&place.join("task/local"))?));
        let removed = context.into_iter().chain([fs::remove_file(place.join(SECRET_FILE))]);
        removed
            .filter_map(Result::err)
            .find(|error| error.kind() != io::ErrorKind::NotFound)
            .map_or(Ok(()), |error| Err(StepError::Forget(error)))
    }

    /// The directory of a step, with everything that belongs to it.
    fn place(&self, step: &Step, position: usize) -> PathBuf {
        self.directory.join(format!("{position}-{}", step.name))
    }

    /// Writes the secret that the plugin's image expects, if it expects one. Its name is Optimus's, and the operator's
    /// list of secrets says where it comes from.
    async fn secret(
        &self,
        schema: &Schema,
        manifest: &Manifest,
        directory: &Path,
    ) -> Result<Option<Secret>, StepError> {
        let Some(there) = schema.secret_path.clone() else { return Ok(None) };
        let is_container = manifest.image_and_tag.is_some();
        if manifest.user.is_some() && !is_container {
            return Err(StepError::SecretOfUser);
        }
        let secret = format!("optimus-{}-{}", schema.role.kind(), schema.name);
        let credential = Credential { name: "SECRET".parse()?, secret };
        let resolved = self.secrets.resolve(&[credential]).await;
        let resolved = resolved.map_err(|error| StepError::Secret(there.clone(), error))?;
        let here = directory.join(SECRET_FILE);
        let text = resolved.values().next().map(|secret| secret.expose().to_owned()).unwrap_or_default();
        write_secret(&here, &text).map_err(StepError::Files)?;
        Ok(Some(Secret { here, there }))
    }

    /// Returns the environment of a step: its context, and what it needs to ask for that itself.
    pub(super) fn variables(
        &self,
        step: &Step,
        context: Context,
        job_directory: &Path,
        secret: Option<&Path>,
    ) -> BTreeMap<String, String> {
        let job = self.runtime.job();
        let mut variables: BTreeMap<_, _> = context.envs.into_iter().filter(fits).collect();
        let labels: Vec<_> = job.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let host = self.address.to_string();
        let (kind, name) = (step.kind.to_string(), step.name.to_string());
        let own = [
            ("JOB_NAME", job.name.to_string()),
            ("JOB_LABELS", labels.join(",")),
            ("JOB_DIR", job_directory.display().to_string()),
            ("SCHEDULED_AT", rfc3339(self.scheduled_at)),
            ("OPTIMUS_HOSTNAME", host.clone()),
            ("OPTIMUS_HOST", host),
            // The documentation and the images disagree on these names.
            ("INSTANCE_TYPE", kind.clone()),
            ("INSTANCE_NAME", name.clone()),
            ("TASK_TYPE", kind),
            ("TASK_NAME", name),
        ];
        variables.extend(own.map(|(name, value)| (name.to_owned(), value)));
        variables.entry("PROJECT".to_owned()).or_insert_with(|| self.runtime.project().name.clone());
        let secret = secret.map(|path| path.display().to_string());
        variables.extend(secret.map(|path| ("GOOGLE_APPLICATION_CREDENTIALS".to_owned(), path)));
        variables
    }
}

fn fits((name, value): &(String, String)) -> bool {
    output::is_variable(name) && value.len() <= VALUE_BYTES_MAX && !value.contains('\0')
}

/// The file with a secret, on this machine and in a container.
#[derive(Debug)]
struct Secret {
    here: PathBuf,
    there: PathBuf,
}

/// Returns how to run what `schema` describes. A manifest that names neither an image nor a command gets the plugin's.
fn manifest(schema: &Schema, given: Option<&Manifest>) -> Manifest {
    let given = given.or(schema.manifest.as_ref()).cloned();
    let mut manifest = given.unwrap_or_else(|| Manifest::named(schema.name.clone()));
    if manifest.image_and_tag.is_none() && manifest.command.is_none() {
        manifest.image_and_tag.clone_from(&schema.image);
        let command = schema.command.clone();
        manifest.command = command.map(|command| command.into_iter().map(Argument::Text).collect());
    }
    manifest
}

/// Adds to a container's options what it needs to reach the runtime and its secret.
fn adapt(manifest: &mut Manifest, is_loopback: bool, secret: Option<&Secret>) {
    if is_loopback {
        // Only the machine's own network has the address at which the runtime listens.
        manifest.config.entry("network").or_insert_with(|| "host".into());
    }
    let mut mounts = manifest.config.get("mounts").and_then(Value::as_array).into_iter().flatten();
    if manifest.driver_name() == "container"
        && !mounts.any(|mount| mount.get("target").is_some_and(|target| target == DATA))
    {
        manifest.config.entry("local_also_at").or_insert_with(|| DATA.into());
    }
    if let Some(Secret { here, there }) = secret {
        let mounts = manifest.config.entry("mounts").or_insert_with(|| json!([]));
        if let Value::Array(mounts) = mounts {
            mounts.push(json!({ "source": here, "target": there }));
        }
    }
}

/// Creates a directory, or changes who can enter the one that an earlier run has left.
fn create(directory: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(mode).create(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(mode))
}

/// Lets other users reach what they know the name of in `directory`.
fn let_pass(directory: &Path) -> io::Result<()> {
    let mode = fs::metadata(directory)?.permissions().mode();
    fs::set_permissions(directory, Permissions::from_mode(mode | PASSABLE))
}

/// Writes a secret for a step of any user. The directory above keeps out all others.
fn write_secret(file: &Path, text: &str) -> io::Result<()> {
    fs::write(file, text)?;
    fs::set_permissions(file, Permissions::from_mode(0o644))
}

/// Writes the context for a step of any user, instead of that of an earlier attempt.
fn write(local: &Path, context: &Context, secrets: &BTreeMap<String, String>) -> io::Result<()> {
    let directory = context_directory(local)?;
    match fs::remove_dir_all(&directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    output::write(local, context)?;
    fs::write(directory.join(SECRETS_FILE), output::variables(secrets).0)?;
    let_read(&directory)
}

/// Refuses a link that the step has put in the place of its directory, to have the files of others replaced or removed.
fn context_directory(local: &Path) -> io::Result<PathBuf> {
    if local.is_symlink() {
        return Err(io::Error::other("the step has replaced its directory by a link"));
    }
    Ok(local.join(output::DIRECTORY))
}

fn let_read(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return fs::set_permissions(path, Permissions::from_mode(0o644));
    }
    fs::set_permissions(path, Permissions::from_mode(0o755))?;
    path.read_dir()?.try_for_each(|entry| let_read(&entry?.path()))
}

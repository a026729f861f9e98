//! Converts a task into an executor's order, and refuses what the `exec` driver does not support.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::executor::files;
use crate::executor::groups::{Group, Parent, Parents};
use crate::executor::record::{self, Files, Order, Surroundings};
use crate::executor::user::User;
use crate::manifest::{ComputeEnvironment, Memory, Vcpu};
use crate::task::variables;
use crate::{Error, Task, TaskId};

/// The `config` of a task of the `exec` driver.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Options {
    /// Where the program starts. The default is the task's own directory.
    working_directory: Option<PathBuf>,
    /// Paths that are read-only for the task, including everything below them except its own directory. `/` does not
    /// include /dev, /proc and /sys.
    read_only: Vec<PathBuf>,
    /// Whether the task gets its own /tmp and /var/tmp, which are removed with its directory.
    private_tmp: bool,
}

/// Where programs are searched unless the manifest sets `PATH`.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const CONTAINER: &str = "this driver runs processes of this machine; the container driver supports it";

pub(super) fn prepare(task: Task, parents: &Parents) -> Result<Order, Error> {
    let Task {
        id,
        name: _,
        image,
        command,
        resources: ComputeEnvironment { vcpu, memory, extra_hosts },
        mut environment,
        credentials,
        timeout,
        privileged,
        devices,
        user,
        config,
        directory,
        home,
        shared,
        stdout,
        stderr,
        survival,
    } = task;
    let refuse = |asked: bool, attribute: &str| {
        if asked { Err(Error::refused(attribute, CONTAINER)) } else { Ok(()) }
    };
    refuse(image.is_some(), "image_and_tag")?;
    refuse(!extra_hosts.is_empty(), "compute_environment.extraHosts")?;
    refuse(!devices.is_empty(), "linux_parameters.devices")?;
    refuse(privileged, "privileged")?;
    let options: Options =
        serde_json::from_value(config.into()).map_err(|error| Error::refused("config", error.to_string()))?;
    let mut command = command.unwrap_or_default().into_iter();
    let program =
        command.next().ok_or_else(|| Error::refused("command", "is missing: this driver has no images"))?;

    let local = home.join("local");
    environment.entry("PATH".to_owned()).or_insert_with(|| PATH.to_owned());
    let directories = (local.display().to_string(), shared.display().to_string());
    let variables = variables(environment, directories, credentials);

    let mut surroundings = surroundings(options, user, (&directory, &home, &shared))?;
    limit(&mut surroundings, &id, (vcpu, memory), parents)?;
    Ok(Order {
        program,
        arguments: command.collect(),
        environment: variables.into_iter().collect(),
        surroundings,
        stdin: PathBuf::from(record::NOTHING),
        stdout,
        stderr,
        state: record::state(&directory),
        timeout,
        survival,
        epilogue: None,
        private_port: None,
    })
}

fn surroundings(
    options: Options,
    user: Option<String>,
    (directory, home, shared): (&Path, &Path, &Path),
) -> Result<Surroundings, Error> {
    let Options { working_directory, read_only, private_tmp } = options;
    if user.is_some() && !rustix::process::geteuid().is_root() {
        return Err(Error::refused("user", "only root can run a task as another user"));
    }
    if private_tmp && files::is_temporary(home) {
        let reason = format!("the task's own directory, {}, would be hidden from it", home.display());
        return Err(Error::refused("config.private_tmp", reason));
    }
    if let Some(path) = read_only.iter().find(|path| !path.is_absolute()) {
        return Err(Error::refused(
            "config.read_only",
            format!("{} is not an absolute path", path.display()),
        ));
    }
    let user = user.map(|user| User::find(&user)).transpose();
    let files = if read_only.is_empty() && !private_tmp {
        Files::All
    } else {
        let writable = [directory, home, shared].map(Path::to_owned).to_vec();
        Files::Confined { writable, read_only, private_tmp: private_tmp.then(|| home.join("tmp")) }
    };
    Ok(Surroundings {
        working_directory: working_directory.unwrap_or_else(|| home.join("local")),
        user: user.map_err(|reason| Error::refused("user", reason))?,
        files,
        groups: Vec::new(),
        data_max: None,
        confinement: None,
    })
}

fn limit(
    surroundings: &mut Surroundings,
    id: &TaskId,
    (vcpu, memory): (Option<Vcpu>, Option<Memory>),
    parents: &Parents,
) -> Result<(), Error> {
    let group = format!("gossamer-{id}");
    let mut groups: Vec<Group> = Vec::new();
    if let Some(vcpu) = vcpu {
        let parent = parents.cpu.as_ref().map_err(|why| {
            Error::refused(
                "compute_environment.vcpu",
                format!("cannot create a control group on this machine: {why}"),
            )
        })?;
        groups.push(parent.limit_vcpu(&group, vcpu));
    }
    match (memory, &parents.memory) {
        (Some(memory), Ok(parent)) => groups.push(parent.limit_memory(&group, memory)),
        (Some(memory), Err(_)) => surroundings.data_max = Some(memory.bytes()),
        (None, _) => {}
    }
    match &parents.cpu {
        Ok(parent @ Parent::V1(_)) if vcpu.is_none() => groups.extend(parent.shared()),
        // In version 2 a process is in one group for all resources.
        Ok(parent @ Parent::V2(_)) if groups.is_empty() => groups.extend(parent.shared()),
        Ok(_) | Err(_) => {}
    }
    surroundings.groups = groups;
    Ok(())
}

//! Converts a task into a container and its runner, and refuses what the `container` driver does not support.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Value, json};

use super::runner::{self, Instructions};
use crate::executor;
use crate::executor::record::Order;
use crate::manifest::{ComputeEnvironment, Device, ExtraHost, HostAddress};
use crate::task::variables;
use crate::{Error, Task};

/// The `config` of a task of the `container` driver.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Options {
    /// One of the daemon's networks, `host` or `none`. The default is the daemon's.
    network: Option<String>,
    /// The default is the image's own.
    working_directory: Option<String>,
    /// Whether the container gets an init process, so that signals work as usual and zombies are reaped.
    init: bool,
    /// Files and directories of this machine that the container can read, but not change.
    mounts: Vec<Mount>,
    /// A second place for the task's own directory, for images that expect it there.
    local_also_at: Option<PathBuf>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Mount {
    /// On this machine, where it must exist.
    source: PathBuf,
    /// In the container, where it is created.
    target: PathBuf,
}

pub(super) struct Prepared {
    pub(super) image: String,
    /// The program that the manifest runs in the container.
    pub(super) program: Option<String>,
    /// The body of the request that creates the container.
    pub(super) container: Value,
    pub(super) order: Order,
}

/// Where the task's own directory is mounted in the container. (The names are Nomad's)
pub const LOCAL: &str = "/local";
const SHARED: &str = "/alloc";

pub(super) fn prepare(
    task: Task,
    registry: Option<&str>,
    instructions: &Instructions,
    executor: &executor::Config,
) -> Result<Prepared, Error> {
    let local = task.local();
    let Task {
        id,
        name,
        image,
        command,
        resources: ComputeEnvironment { vcpu, memory, extra_hosts },
        environment,
        credentials,
        timeout,
        privileged,
        devices,
        user,
        config,
        directory: _,
        home: _,
        shared,
        stdout,
        stderr,
        survival,
    } = task;
    let image =
        image.ok_or_else(|| Error::refused("image_and_tag", "is missing: this driver only runs images"))?;
    let image = located(image.as_str(), registry);
    let Options { network, working_directory, init, mounts, local_also_at } =
        serde_json::from_value(config.into()).map_err(|error| Error::refused("config", error.to_string()))?;

    let directories = (LOCAL.to_owned(), SHARED.to_owned());
    let variables = variables(environment, directories, credentials)
        .into_iter()
        .map(|(name, value)| format!("{name}={value}"));
    let is_host = network.as_deref() == Some("host");
    let hosts = extra_hosts.iter().map(|host| extra_host(host, is_host));
    let memory = memory.map(|memory| memory.bytes());
    let program = command.as_ref().and_then(|command| command.first().cloned());

    let binds = [(&local, Path::new(LOCAL)), (&shared, Path::new(SHARED))]
        .into_iter()
        .chain(local_also_at.as_deref().map(|also| (&local, also)));
    let mut container = json!({
        "Image": image,
        "Env": variables.collect::<Vec<_>>(),
        "Labels": { "dev.gossamer.task": id, "dev.gossamer.name": name.as_str() },
        "User": user.unwrap_or_default(),
        "WorkingDir": working_directory.unwrap_or_default(),
        "HostConfig": {
            "Binds": binds.map(|(here, there)| format!("{}:{}", here.display(), there.display())).collect::<Vec<_>>(),
            "Devices": devices.iter().map(device).collect::<Vec<_>>(),
            "ExtraHosts": hosts.collect::<Vec<_>>(),
            "Init": init,
            // The runner receives the output, so the daemon need not store it.
            "LogConfig": { "Type": "none" },
            "Memory": memory.unwrap_or_default(),
            "MemorySwap": memory.unwrap_or_default(),
            "Mounts": mounts.iter().map(mount).collect::<Vec<_>>(),
            "NetworkMode": network.unwrap_or_else(|| "default".to_owned()),
            "NanoCpus": vcpu.map(|vcpu| u64::from(vcpu.millis()) * 1_000_000).unwrap_or_default(),
            "Privileged": privileged,
        },
    });
    if let (Some(command), Some(container)) = (command, container.as_object_mut()) {
        // This is the whole command line, even if the image has an entry point.
        container.insert("Entrypoint".to_owned(), json!(command));
        container.insert("Cmd".to_owned(), json!([]));
    }
    let order = Order::ours(
        executor,
        runner::VARIABLE,
        (instructions, &instructions.end()),
        instructions.state.clone(),
    )?;
    let order = Order { stdout, stderr, timeout, survival, ..order };
    Ok(Prepared { image, program, container, order })
}

/// Creates the directories that are mounted into the container, to which any user of the image may write, and removes
/// what an earlier task left in `state`. `directory` contains them, and keeps out all other users of this machine.
pub(super) fn create_directories(directory: &Path, shared: &[PathBuf], state: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    // A directory that others may list was not made for this task, but chosen by the user, and keeps its mode.
    if fs::metadata(directory)?.permissions().mode() & 0o044 == 0 {
        fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    }
    for directory in shared {
        fs::create_dir_all(directory)?;
        fs::set_permissions(directory, Permissions::from_mode(0o777))?;
    }
    match fs::remove_file(state.join(runner::BEGAN)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Returns `image` with its registry. The first part of a reference is a registry if it looks like a host.
/// (distribution/reference)
fn located(image: &str, registry: Option<&str>) -> String {
    let named =
        image.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']) || first == "localhost");
    match registry {
        Some(registry) if !named => format!("{registry}/{image}"),
        _ => image.to_owned(),
    }
}

fn extra_host(ExtraHost { name, address }: &ExtraHost, is_host: bool) -> String {
    match address {
        HostAddress::Ip(address) => format!("{name}:{address}"),
        // In the host's own network, the host is on the loopback interface.
        HostAddress::Gateway if is_host => format!("{name}:127.0.0.1"),
        HostAddress::Gateway => format!("{name}:host-gateway"),
    }
}

fn mount(Mount { source, target }: &Mount) -> Value {
    json!({ "Type": "bind", "Source": source, "Target": target, "ReadOnly": true })
}

fn device(Device { host_path, container_path }: &Device) -> Value {
    json!({ "PathOnHost": host_path, "PathInContainer": container_path, "CgroupPermissions": "rwm" })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::{create_directories, located};

    #[test]
    fn what_a_container_may_write_nobody_else_gets_at() {
        let home = tempfile::tempdir().unwrap();
        let (directory, local) = (home.path().join("run"), home.path().join("run/task/local"));
        std::fs::create_dir(&directory).unwrap();
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o711)).unwrap();
        create_directories(&directory, std::slice::from_ref(&local), &directory.join("driver")).unwrap();
        let mode = |path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&directory), mode(&local)), (0o700, 0o777));
    }

    #[test]
    fn an_image_without_a_registry_is_the_configured_ones() {
        let ours = Some("127.0.0.1:5000");
        assert_eq!(located("tools/grid:1", ours), "127.0.0.1:5000/tools/grid:1");
        assert_eq!(located("busybox", ours), "127.0.0.1:5000/busybox");
        for named in ["quay.io/x:1", "localhost/x", "host:80/x"] {
            assert_eq!(located(named, ours), named);
        }
        assert_eq!(located("busybox", None), "busybox");
    }
}

//! Converts tasks to Nomad's types, and Nomad's answers to ours.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use time::OffsetDateTime;

use super::proto::driver::driver_capabilities::FsIsolation;
use super::proto::driver::fingerprint_response::HealthState;
use super::proto::driver::{
    AllocatedCpuResources, AllocatedMemoryResources, AllocatedTaskResources, Device, ExitResult,
    FingerprintResponse, LinuxResources, Resources, TaskConfig, TaskStats, WaitTaskResponse,
};
use super::proto::structs::attribute;
use super::schema;
use super::session::{CORE_MHZ, Session};
use crate::driver::{Fingerprint, Health, Usage};
use crate::manifest::{self, ComputeEnvironment, ExtraHost, Image, Memory, Vcpu};
use crate::{Ended, Error, Exit, Secret, Task, TaskId, task};

/// The period over which a limited task's processor time is counted, in microseconds. (The kernel's own default)
const PERIOD: i64 = 100_000;

/// Converts `task` for the driver of `session`. Attributes that the driver does not support are refused.
pub(super) fn task_config(task: Task, session: &Session) -> Result<TaskConfig, Error> {
    let Task {
        id,
        name,
        image,
        command,
        resources: ComputeEnvironment { vcpu, memory, extra_hosts },
        environment,
        credentials,
        timeout: _, // enforced by us
        privileged,
        devices,
        user,
        config,
        directory: _,
        home,
        shared,
        stdout,
        stderr,
        survival: _, // likewise
    } = task;
    let isolated = session.capabilities.fs_isolation != i32::from(FsIsolation::None);
    let refuse = |asked: bool, attribute: &str| {
        let reason = format!("the driver {} does not isolate its tasks", session.name);
        if asked && !isolated { Err(Error::refused(attribute, reason)) } else { Ok(()) }
    };
    refuse(vcpu.is_some(), "compute_environment.vcpu")?;
    refuse(memory.is_some(), "compute_environment.memory")?;
    refuse(!devices.is_empty(), "linux_parameters.devices")?;
    let mapped = MappedAttributes { image, command, extra_hosts, privileged };
    let config = schema::read(&session.schema, &mapped.put(config, session)?, "config");
    let config = config.map_err(|wrong| Error::refused(wrong.path, wrong.reason))?;

    let device = |device: &manifest::Device| Device {
        task_path: device.container_path.display().to_string(),
        host_path: device.host_path.display().to_string(),
        cgroup_permissions: "rwm".to_owned(),
    };
    let text = |path: &Path| path.display().to_string();
    let allocation = allocation(&id);
    let (above, folder) = layout(&home, &shared)?;
    Ok(TaskConfig {
        id: format!("{allocation}/{folder}/{id}"),
        name: folder,
        msgpack_driver_config: rmp_serde::to_vec(&config)
            .map_err(Error::failed("write a driver's config"))?,
        env: variables(environment, credentials, isolated, (&home, &shared)),
        resources: Some(resources(vcpu, memory)),
        devices: devices.iter().map(device).collect(),
        user: user.unwrap_or_default(),
        // Drivers take the last part of the path as the allocation's id.
        alloc_dir: text(&above.join(&allocation)),
        stdout_path: text(&stdout),
        stderr_path: text(&stderr),
        task_group_name: name.to_string(),
        job_name: name.to_string(),
        job_id: name.to_string(),
        alloc_id: allocation,
        namespace: "default".to_owned(),
        ..TaskConfig::default()
    })
}

/// Returns the directory above both, and the name of the task's own in it. Nomad's drivers expect `alloc` next to that.
fn layout<'a>(home: &'a Path, shared: &Path) -> Result<(&'a Path, String), Error> {
    let parts = home.parent().zip(home.file_name().and_then(|name| name.to_str()));
    let parts = parts.filter(|(above, _)| above.join("alloc") == shared);
    let (above, name) = parts
        .ok_or_else(|| Error::refused("shared", "must be called alloc and be next to the task's home"))?;
    Ok((above, name.to_owned()))
}

/// Attributes of a manifest that drivers configure under their own names.
struct MappedAttributes {
    image: Option<Image>,
    command: Option<Vec<String>>,
    extra_hosts: Vec<ExtraHost>,
    privileged: bool,
}

// === impl MappedAttributes ===

impl MappedAttributes {
    /// Adds the requested attributes to `config`. Keys that it already has are kept.
    fn put(self, mut config: Map<String, Value>, session: &Session) -> Result<Map<String, Value>, Error> {
        let Self { image, command, extra_hosts, privileged } = self;
        let mut put = |attribute: &str, key: &str, value: Value| {
            if !schema::has(&session.schema, key) {
                let reason = format!("the driver {} has no {key}", session.name);
                return Err(Error::refused(attribute, reason));
            }
            config.entry(key).or_insert(value);
            Ok(())
        };
        if let Some(image) = image {
            put("image_and_tag", "image", image.as_str().into())?;
        }
        if let Some(command) = command {
            if schema::is_list(&session.schema, "entrypoint") {
                put("command", "entrypoint", json!(command))?;
            } else if let Some((program, arguments)) = command.split_first() {
                put("command", "command", program.as_str().into())?;
                if !arguments.is_empty() {
                    put("command", "args", json!(arguments))?;
                }
            }
        }
        if !extra_hosts.is_empty() {
            let hosts = extra_hosts.iter().map(ExtraHost::to_string).collect::<Vec<_>>();
            put("compute_environment.extraHosts", "extra_hosts", json!(hosts))?;
        }
        if privileged {
            put("privileged", "privileged", true.into())?;
        }
        Ok(config)
    }
}

/// Returns the variables with the task's directories under Nomad's names. Drivers that isolate tasks mount them at the
/// root.
fn variables(
    mut environment: BTreeMap<String, String>,
    credentials: BTreeMap<String, Secret>,
    isolated: bool,
    (home, shared): (&Path, &Path),
) -> HashMap<String, String> {
    let place = |inside: &str, outside: std::path::PathBuf| {
        if isolated { inside.to_owned() } else { outside.display().to_string() }
    };
    let (local, shared) = (place("/local", home.join("local")), place("/alloc", shared.to_owned()));
    let nomads = [
        ("NOMAD_TASK_DIR", local.clone()),
        ("NOMAD_ALLOC_DIR", shared.clone()),
        ("NOMAD_SECRETS_DIR", place("/secrets", home.join("secrets"))),
    ];
    environment.extend(nomads.map(|(name, value)| (name.to_owned(), value)));
    task::variables(environment, (local, shared), credentials).into_iter().collect()
}

fn resources(vcpu: Option<Vcpu>, memory: Option<Memory>) -> Resources {
    let millis = vcpu.map(|vcpu| i64::from(vcpu.millis())).unwrap_or_default();
    let shares = millis * i64::try_from(CORE_MHZ).unwrap_or_default() / 1000;
    let mebibytes = memory.map(|memory| i64::from(memory.mebibytes())).unwrap_or_default();
    Resources {
        allocated_resources: Some(AllocatedTaskResources {
            cpu: Some(AllocatedCpuResources { cpu_shares: shares }),
            // An unlimited task needs an explicit value, because 0 would be a limit.
            memory: Some(AllocatedMemoryResources {
                memory_mb: mebibytes,
                memory_max_mb: if mebibytes > 0 { 0 } else { -1 },
            }),
            networks: Vec::new(),
        }),
        linux_resources: Some(LinuxResources {
            cpu_period: if millis > 0 { PERIOD } else { 0 },
            cpu_quota: millis * PERIOD / 1000,
            cpu_shares: shares,
            memory_limit_bytes: mebibytes << 20,
            ..LinuxResources::default()
        }),
        ports: Vec::new(),
    }
}

/// Returns an allocation id in the form of a UUID, which drivers expect and split. The same task always gets the same
/// id.
fn allocation(id: &TaskId) -> String {
    let digits = hex::encode(Sha256::digest(id.as_str()));
    let part = |from, to| digits.get(from..to).unwrap_or_default();
    format!("{}-{}-{}-{}-{}", part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32))
}

/// Converts the end of a task. Go drivers set `err` when they lose a task, with the exit code 0 or -1. Some
/// also use it to explain a failure, whose exit code is then correct.
pub(super) fn ending(WaitTaskResponse { result, err }: WaitTaskResponse) -> Exit {
    let exit = exit(result);
    let is_lost = !err.is_empty() && (exit.is_success() || exit.ended == Ended::Code(-1));
    if is_lost { Exit { ended: Ended::Unseen, ..exit } } else { exit }
}

pub(super) fn exit(result: Option<ExitResult>) -> Exit {
    let ended = match &result {
        Some(ExitResult { signal, .. }) if *signal != 0 => Ended::Signal(*signal),
        Some(ExitResult { exit_code, .. }) => Ended::Code(*exit_code),
        None => Ended::Unseen,
    };
    Exit { ended, oom_killed: result.is_some_and(|result| result.oom_killed), timed_out: false }
}

pub(super) fn fingerprint(said: FingerprintResponse, session: &Session) -> Fingerprint {
    let health = match said.health() {
        _ if !said.err.is_empty() => Health::Unhealthy,
        HealthState::Undetected => Health::Undetected,
        HealthState::Unhealthy => Health::Unhealthy,
        HealthState::Healthy => Health::Healthy,
    };
    let FingerprintResponse { attributes, health: _, health_description, err } = said;
    let attribute = |(name, value): (String, super::proto::structs::Attribute)| {
        let text = match value.value {
            Some(attribute::Value::FloatVal(value)) => value.to_string(),
            Some(attribute::Value::IntVal(value)) => value.to_string(),
            Some(attribute::Value::StringVal(value)) => value,
            Some(attribute::Value::BoolVal(value)) => value.to_string(),
            None => String::new(),
        };
        (name, format!("{text}{}", value.unit))
    };
    let version = (format!("driver.{}.plugin", session.name), session.version.clone());
    Fingerprint {
        health,
        description: if err.is_empty() { health_description } else { err },
        attributes: attributes.into_iter().map(attribute).chain([version]).collect(),
    }
}

pub(super) fn usage(stats: TaskStats) -> Usage {
    let used = stats.agg_resource_usage.unwrap_or_default();
    let memory = used.memory.unwrap_or_default();
    Usage {
        at: stats
            .timestamp
            .and_then(|at| OffsetDateTime::from_unix_timestamp(at.seconds).ok())
            .unwrap_or_else(OffsetDateTime::now_utc),
        cpu_percent: used.cpu.map(|cpu| cpu.percent).unwrap_or_default(),
        // Which value a driver measures depends on its control groups.
        memory_bytes: memory.rss.max(memory.usage),
    }
}

pub(super) fn duration(duration: Duration) -> prost_types::Duration {
    // A duration that is too large becomes one that is longer than anything waits.
    prost_types::Duration::try_from(duration)
        .unwrap_or(prost_types::Duration { seconds: i64::MAX / 2, nanos: 0 })
}

#[cfg(test)]
mod tests {
    use super::super::proto::driver::{ExitResult, WaitTaskResponse};
    use crate::Ended;

    #[test]
    fn a_task_that_its_driver_has_lost_is_no_success() {
        let ended = |exit_code, signal, err: &str| {
            let result = Some(ExitResult { exit_code, signal, oom_killed: false });
            super::ending(WaitTaskResponse { result, err: err.to_owned() }).ended
        };
        assert_eq!(ended(0, 0, ""), Ended::Code(0));
        assert_eq!(ended(0, 0, "executor: plugin is shut down"), Ended::Unseen);
        assert_eq!(ended(-1, 0, "executor: error waiting on process"), Ended::Unseen);
        assert_eq!(ended(3, 0, "Docker container exited with non-zero exit code: 3"), Ended::Code(3));
        assert_eq!(ended(0, 9, "killed"), Ended::Signal(9));
    }
}

//! A manifest as a parameterized batch job.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Argument, ComputeEnvironment, Credential};
use serde_json::{Value, json};

use super::auxiliary;
use crate::Error;
use crate::manifest::{Refusals, SecretName, path, references, variables, without_nulls};
use crate::step::{MEBIBYTE, Step};

pub(super) const TASK: &str = "main";

/// The key of the job's `Meta` that marks it as ours. Its value is a dollar sign: see [`variable`].
pub(super) const MARK: &str = "gossamer_dollar";

/// The key of the job's `Meta` with the seconds of an `execution_timeout`.
pub(super) const TIMEOUT: &str = "gossamer_timeout";

pub(super) const SECOND: u64 = 1_000_000_000;

/// Nomad counts restarts within an interval. This one never ends.
const INTERVAL: u64 = 100 * 365 * 24 * 3600 * SECOND;

/// What Nomad gives a task that does not say.
const DEFAULT_MEBIBYTES: u64 = 300;

pub(crate) struct Definition {
    pub(crate) job: Value,
    pub(crate) secrets: Vec<Item>,
}

/// An item of a Nomad variable, and the attribute that names it.
pub(crate) struct Item {
    pub(crate) attribute: String,
    pub(crate) path: String,
    pub(crate) key: String,
    pub(crate) is_optional: bool,
}

pub(crate) fn of(manifest: &Manifest) -> Result<Definition, Error> {
    let Manifest {
        name,
        image_and_tag: _, // `driver` takes these four
        privileged: _,
        linux_parameters: _,
        driver: _,
        description,
        command,
        parameters,
        compute_environment: ComputeEnvironment { vcpu, memory: _, extra_hosts: _ },
        environment,
        credentials,
        retry_attempts,
        execution_timeout,
        user,
        config: _,
    } = manifest;
    let mut refusals = Refusals::default();
    let (driver, config) = driver(manifest, &mut refusals);
    let is_fraction = vcpu.is_some_and(|vcpu| vcpu.millis() % 1000 != 0);
    refusals.add_if(is_fraction, "compute_environment.vcpu", "Nomad reserves whole processors");
    let used: BTreeSet<&str> = references(command.as_deref()).collect();
    for name in used.iter().filter(|name| !is_word(name)) {
        refusals.add(
            "command",
            format!("Nomad takes letters, digits and '_' as a parameter's name, not {name:?}"),
        );
    }
    let (optional, required): (Vec<&str>, Vec<&str>) =
        used.iter().partition(|name| parameters.contains_key(**name));
    let timeout = execution_timeout.map(|timeout| timeout.as_secs().to_string());
    let mut meta = BTreeMap::from([(MARK, "$")]);
    meta.extend(timeout.as_deref().map(|seconds| (TIMEOUT, seconds)));
    meta.extend(description.as_deref().map(|description| ("gossamer_description", description)));
    meta.extend(
        parameters
            .iter()
            .filter(|(name, _)| used.contains(name.as_str()))
            .map(|(name, value)| (name.as_str(), value.as_str())),
    );
    let env: BTreeMap<_, _> = variables(environment, credentials)
        .into_iter()
        .map(|(name, value)| (name, variable(value)))
        .collect();
    let (lines, secrets) = secrets(manifest, &mut refusals)?;
    let template = json!({
        "EmbeddedTmpl": lines, "DestPath": "secrets/credentials.env", "Envvars": true, "ChangeMode": "noop", "Perms": "600",
    });
    let task = json!({
        "Name": TASK, "Driver": driver, "Config": config, "User": user, "Env": env, "KillTimeout": 30 * SECOND,
        "KillSignal": "SIGTERM",
        "Resources": resources(manifest)?,
        "Templates": (!secrets.is_empty()).then_some([template]),
    });
    let job = json!({
        "ID": name, "Name": name, "Type": "batch", "Datacenters": ["*"], "Meta": meta,
        "ParameterizedJob": { "Payload": "forbidden", "MetaRequired": required, "MetaOptional": optional },
        "TaskGroups": [group(task, auxiliary::tasks(manifest, driver), *retry_attempts)],
    });
    refusals.or(Definition { job: without_nulls(job), secrets })
}

fn resources(manifest: &Manifest) -> Result<Value, Error> {
    let step = Step::without_mounts(manifest)?;
    // Nomad counts shares in MHz. A processor is taken to have 1000.
    let shares = step.cpu_millis.lower().map(|shares| shares.max(auxiliary::SHARES_MIN));
    let cores =
        manifest.compute_environment.vcpu.filter(|_| shares.is_none()).map(|vcpu| vcpu.millis() / 1000);
    // What is reserved is also the limit, so a mere request must not lower it. Nomad takes no less than 10.
    let memory = step.memory(manifest);
    let least = if memory.limit.is_some() { 10 } else { DEFAULT_MEBIBYTES };
    let mebibytes = memory.upper().map(|bytes| bytes.div_ceil(MEBIBYTE).max(least));
    Ok(json!({ "CPU": shares, "Cores": cores, "MemoryMB": mebibytes }))
}

fn group(main: Value, auxiliary: Vec<Value>, retry_attempts: u32) -> Value {
    let tasks: Vec<_> = [main].into_iter().chain(auxiliary).collect();
    json!({
        "Name": TASK,
        "RestartPolicy": { "Attempts": retry_attempts, "Delay": SECOND, "Interval": INTERVAL, "Mode": "fail" },
        "ReschedulePolicy": { "Attempts": 0, "Unlimited": false },
        // A node that does not answer may still be running the task. Once `LostAfter` has passed, Nomad replaces
        // the allocation despite `Replace`, so it is we who give up on the node.
        "Disconnect": { "Replace": false, "LostAfter": INTERVAL, "Reconcile": "keep_original" },
        "Tasks": tasks,
    })
}

fn driver<'a>(manifest: &'a Manifest, refusals: &mut Refusals) -> (&'a str, Value) {
    let Manifest { image_and_tag: image, privileged, linux_parameters, compute_environment, .. } = manifest;
    refusals.local(
        manifest.driver.as_deref(),
        &["container", "docker", "exec", "raw_exec"],
        &manifest.config,
    );
    let prefix = auxiliary::prefix(manifest).iter().map(|word| literal(word));
    let command: Option<Vec<_>> =
        manifest.command.as_ref().map(|command| prefix.chain(command.iter().map(argument)).collect());
    let hosts: Vec<_> =
        compute_environment.extra_hosts.iter().map(|host| literal(&host.to_string())).collect();
    let driver = manifest.driver_name();
    if !["exec", "raw_exec"].contains(&driver) {
        refusals.add_if(image.is_none(), "image_and_tag", "a container needs an image");
        let text = |path: &std::path::Path| literal(&path.to_string_lossy());
        let devices = linux_parameters.devices.iter();
        let devices: Vec<_> = devices
            .map(|device| json!({ "host_path": text(&device.host_path), "container_path": text(&device.container_path) }))
            .collect();
        let config = json!({
            "image": image.as_ref().map(|image| image.as_str()), "entrypoint": command, "privileged": privileged,
            "devices": (!devices.is_empty()).then_some(devices), "extra_hosts": hosts,
        });
        return ("docker", config);
    }
    for (is_set, path) in [
        (image.is_some(), "image_and_tag"),
        (*privileged, "privileged"),
        (!linux_parameters.devices.is_empty(), "linux_parameters"),
        (!hosts.is_empty(), "compute_environment.extraHosts"),
    ] {
        refusals.add_if(is_set, path, &format!("it is for containers, not for Nomad's {driver} driver"));
    }
    let parts = command.as_deref().and_then(<[_]>::split_first);
    refusals.add_if(parts.is_none(), "command", "without an image, it is needed");
    (
        driver,
        parts
            .map(|(program, arguments)| json!({ "command": program, "args": arguments }))
            .unwrap_or_default(),
    )
}

fn secrets(manifest: &Manifest, refusals: &mut Refusals) -> Result<(String, Vec<Item>), Error> {
    let inherited = Step::of(manifest)?.inherited;
    let read = |credential: &Credential| {
        let is_optional = inherited.iter().any(|name| name == credential.name.as_str());
        secret(manifest.name.as_str(), credential, is_optional, refusals)
    };
    Ok(manifest.credentials.iter().filter_map(read).unzip())
}

/// The line of the template that reads a credential on the client.
fn secret(
    job: &str,
    credential: &Credential,
    is_optional: bool,
    refusals: &mut Refusals,
) -> Option<(String, Item)> {
    let (attribute, variable) = (path(credential), credential.name.as_str());
    let (path, key) = match refusals.secret(credential)? {
        SecretName { name, key: Some(key) } => (name.to_owned(), key),
        SecretName { name, key: None } => (format!("nomad/jobs/{job}"), name),
    };
    let is_path = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_~/".contains(&byte));
    refusals.add_if(!is_path, &attribute, "the path of a Nomad variable has letters, digits and -_~/");
    refusals.add_if(!is_word(variable), &attribute, "Nomad takes letters, digits and '_' as its name");
    let item = format!("(index . {})", json!(key));
    // Without this check, a missing item would be an empty text.
    let complaint = json!(format!("the variable {path} has no {key}"));
    let check = format!("{{{{ if not {item}.Key }}}}{{{{ sprig_fail {complaint} }}}}{{{{ end }}}}");
    let value = format!("{{{{ {item}.Value | toJSON }}}}");
    let with_variable = |text: String| format!("{{{{ with nomadVar \"{path}\" }}}}{text}{{{{ end }}}}");
    let line = if is_optional {
        // Reading waits for ever for a variable that is missing or forbidden. A list leaves both out.
        let read = with_variable(format!("{{{{ if {item}.Key }}}}{variable}={value}{{{{ end }}}}"));
        let if_listed = format!("{{{{ if eq .Path \"{path}\" }}}}{read}{{{{ end }}}}");
        format!("{{{{ range nomadVarList \"{path}\" }}}}{if_listed}{{{{ end }}}}")
    } else {
        with_variable(format!("{check}{variable}={value}"))
    };
    Some((line + "\n", Item { attribute, path, key: key.to_owned(), is_optional }))
}

fn argument(argument: &Argument) -> String {
    match argument {
        Argument::Text(text) => literal(text),
        Argument::Parameter(name) => format!("${{NOMAD_META_{name}}}"),
    }
}

/// A driver's options are HCL templates. Their escape `$${` is ambiguous after another dollar sign.
fn literal(text: &str) -> String {
    if text.contains("${") || text.contains("%{") {
        text.replace('$', "${\"$\"}").replace('%', "${\"%\"}")
    } else {
        text.to_owned()
    }
}

/// Nomad replaces `${NAME}` in variables, in one pass and without an escape.
fn variable(text: &str) -> String {
    text.replace("${", &format!("${{NOMAD_META_{MARK}}}{{"))
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

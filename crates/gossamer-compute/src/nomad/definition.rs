//! A manifest as a parameterized batch job.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Argument, ComputeEnvironment, Credential};
use serde_json::{Value, json};

use crate::Error;
use crate::manifest::{Refusals, SecretName, path, references, variables, without_nulls};

pub(super) const TASK: &str = "main";

/// The key of the job's `Meta` that marks it as ours. Its value is a dollar sign: see [`variable`].
pub(super) const MARK: &str = "gossamer_dollar";

const SECOND: u64 = 1_000_000_000;

/// Nomad counts restarts within an interval. This one never ends.
const INTERVAL: u64 = 100 * 365 * 24 * 3600 * SECOND;

pub(crate) struct Definition {
    pub(crate) job: Value,
    pub(crate) secrets: Vec<Item>,
}

/// An item of a Nomad variable, and the attribute that names it.
pub(crate) struct Item {
    pub(crate) attribute: String,
    pub(crate) path: String,
    pub(crate) key: String,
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
        compute_environment: ComputeEnvironment { vcpu, memory, extra_hosts: _ },
        environment,
        credentials,
        retry_attempts,
        execution_timeout,
        user,
        config: _,
    } = manifest;
    let mut refusals = Refusals::default();
    let (driver, config) = driver(manifest, &mut refusals);
    let reason = "Nomad cannot limit the time of a task; begin the command with timeout(1)";
    refusals.add_if(execution_timeout.is_some(), "execution_timeout", reason);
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
    let mut meta = BTreeMap::from([(MARK, "$")]);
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
    let (lines, secrets): (String, Vec<_>) =
        credentials.iter().filter_map(|credential| secret(name.as_str(), credential, &mut refusals)).unzip();
    let template = json!({
        "EmbeddedTmpl": lines, "DestPath": "secrets/credentials.env", "Envvars": true, "ChangeMode": "noop", "Perms": "600",
    });
    let task = json!({
        "Name": TASK, "Driver": driver, "Config": config, "User": user, "Env": env, "KillTimeout": 30 * SECOND,
        "KillSignal": "SIGTERM",
        "Resources": { "Cores": vcpu.map(|vcpu| vcpu.millis() / 1000), "MemoryMB": memory.map(|memory| memory.mebibytes()) },
        "Templates": (!secrets.is_empty()).then_some([template]),
    });
    let job = json!({
        "ID": name, "Name": name, "Type": "batch", "Datacenters": ["*"], "Meta": meta,
        "ParameterizedJob": { "Payload": "forbidden", "MetaRequired": required, "MetaOptional": optional },
        "TaskGroups": [{
            "Name": TASK,
            "RestartPolicy": { "Attempts": retry_attempts, "Delay": SECOND, "Interval": INTERVAL, "Mode": "fail" },
            "ReschedulePolicy": { "Attempts": 0, "Unlimited": false },
            "Tasks": [task],
        }],
    });
    refusals.or(Definition { job: without_nulls(job), secrets })
}

fn driver<'a>(manifest: &'a Manifest, refusals: &mut Refusals) -> (&'a str, Value) {
    let Manifest { image_and_tag: image, privileged, linux_parameters, compute_environment, .. } = manifest;
    refusals.local(
        manifest.driver.as_deref(),
        &["container", "docker", "exec", "raw_exec"],
        &manifest.config,
    );
    let command: Option<Vec<_>> =
        manifest.command.as_ref().map(|command| command.iter().map(argument).collect());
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

/// The line of the template that reads a credential on the client.
fn secret(job: &str, credential: &Credential, refusals: &mut Refusals) -> Option<(String, Item)> {
    let (attribute, variable) = (path(credential), credential.name.as_str());
    let (path, key) = match refusals.secret(credential)? {
        SecretName { name, key: Some(key) } => (name.to_owned(), key),
        SecretName { name, key: None } => (format!("nomad/jobs/{job}"), name),
    };
    let is_path = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_~/".contains(&byte));
    refusals.add_if(!is_path, &attribute, "the path of a Nomad variable has letters, digits and -_~/");
    refusals.add_if(!is_word(variable), &attribute, "Nomad takes letters, digits and '_' as its name");
    let value = format!("{{{{ (index . {}).Value | toJSON }}}}", json!(key));
    let line = format!("{{{{ with nomadVar \"{path}\" }}}}{variable}={value}{{{{ end }}}}\n");
    Some((line, Item { attribute, path, key: key.to_owned() }))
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

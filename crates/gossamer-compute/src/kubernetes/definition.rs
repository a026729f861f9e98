//! A manifest as the specification of a Job.

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Argument, ComputeEnvironment, ExtraHost, HostAddress};
use serde_json::{Value, json};

use crate::manifest::{Refusals, SecretName, sha256, variables, without_nulls};
use crate::{Error, Parameters};

/// The label of all our objects. Its value is the name of the definition.
pub(super) const LABEL: &str = "gossamer/manifest";

/// The limit of CronJobs.
const NAME_BYTES_MAX: usize = 52;

/// How long a Job and its logs are kept after its end: a week, as in AWS Batch.
const KEPT_SECONDS: u32 = 7 * 24 * 3600;

/// A name that Kubernetes accepts. One that had to be changed gets a digest, so that two never meet.
pub(crate) fn name(given: &str) -> String {
    let mut name = given.to_ascii_lowercase().replace('_', "-").trim_matches('-').to_owned();
    if name != given || name.len() > NAME_BYTES_MAX {
        name.truncate(NAME_BYTES_MAX - 9);
        name.push('-');
        name.extend(sha256(given.as_bytes()).chars().take(8));
    }
    name.trim_start_matches('-').to_owned()
}

/// A CronJob that never fires: the one kind of object that holds a whole Job, and which the server validates as one.
pub(crate) fn cron_job(manifest: &Manifest) -> Result<Value, Error> {
    let name = name(manifest.name.as_str());
    let labels = json!({ LABEL: name });
    let template =
        json!({ "metadata": { "labels": labels }, "spec": specification(manifest, &manifest.parameters)? });
    Ok(without_nulls(json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": { "name": name, "labels": labels, "annotations": { "kubernetes.io/description": manifest.description } },
        "spec": { "suspend": true, "schedule": "0 0 31 2 *", "jobTemplate": template },
    })))
}

pub(crate) fn job(manifest: &Manifest, values: &Parameters) -> Result<Value, Error> {
    let name = name(manifest.name.as_str());
    Ok(without_nulls(json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": { "generateName": format!("{name}-"), "labels": { LABEL: name } },
        "spec": specification(manifest, values)?,
    })))
}

fn specification(manifest: &Manifest, values: &Parameters) -> Result<Value, Error> {
    let Manifest {
        name: _,
        description: _,
        parameters: _,
        environment: _, // `environment` takes these two
        credentials: _,
        image_and_tag,
        command,
        compute_environment: ComputeEnvironment { vcpu, memory, extra_hosts },
        retry_attempts,
        execution_timeout,
        privileged,
        linux_parameters,
        user,
        driver,
        config,
    } = manifest;
    let mut refusals = Refusals::default();
    refusals.local(driver.as_deref(), &["container"], config);
    refusals.add_if(image_and_tag.is_none(), "image_and_tag", "Kubernetes runs only images");
    let id = user.as_ref().and_then(|user| user.parse::<u32>().ok());
    refusals.add_if(user.is_some() && id.is_none(), "user", "Kubernetes takes a number, not a name");
    let devices = || linux_parameters.devices.iter().zip((0..).map(|number| format!("device-{number}")));
    let reason = "in Kubernetes, only a privileged container can open a device of its host";
    refusals.add_if(!privileged && devices().next().is_some(), "linux_parameters", reason);
    let alias = |ExtraHost { name, address }: &ExtraHost| match address {
        HostAddress::Ip(ip) => Some(json!({ "ip": ip, "hostnames": [name] })),
        HostAddress::Gateway => None,
    };
    let aliases: Option<Vec<_>> = extra_hosts.iter().map(alias).collect();
    refusals.add_if(aliases.is_none(), "compute_environment.extraHosts", "Kubernetes has no host-gateway");
    let argument = |argument: &Argument| match argument {
        Argument::Text(text) => literal(text),
        Argument::Parameter(name) => literal(values.get(name).unwrap_or(&argument.to_string())),
    };
    let resources = json!({
        "cpu": vcpu.map(|vcpu| format!("{}m", vcpu.millis())), "memory": memory.map(|memory| format!("{memory}Mi")),
    });
    let mounts = devices().map(|(device, name)| json!({ "name": name, "mountPath": device.container_path }));
    let volumes =
        devices().map(|(device, name)| json!({ "name": name, "hostPath": { "path": device.host_path } }));
    // With a user other than root, the pod passes the level `restricted` of Pod Security.
    let security = match id.filter(|id| *id != 0 && !privileged) {
        Some(id) => json!({
            "runAsUser": id, "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
            "seccompProfile": { "type": "RuntimeDefault" },
        }),
        None => json!({ "runAsUser": id, "privileged": privileged }),
    };
    let container = json!({
        "name": "main", "image": image_and_tag.as_ref().map(|image| image.as_str()),
        "command": command.as_ref().map(|command| command.iter().map(argument).collect::<Vec<_>>()),
        "env": environment(manifest, &mut refusals), "resources": { "requests": resources, "limits": resources },
        "securityContext": security, "volumeMounts": mounts.collect::<Vec<_>>(),
    });
    let pod = json!({
        "restartPolicy": "Never", "containers": [container], "volumes": volumes.collect::<Vec<_>>(), "hostAliases": aliases,
        "activeDeadlineSeconds": execution_timeout.map(|timeout| timeout.as_secs().max(1)),
        "terminationGracePeriodSeconds": 30, "automountServiceAccountToken": false, "enableServiceLinks": false,
    });
    refusals.or(json!({
        "backoffLimit": retry_attempts, "podReplacementPolicy": "Failed", "ttlSecondsAfterFinished": KEPT_SECONDS,
        "template": { "spec": pod },
    }))
}

fn environment(manifest: &Manifest, refusals: &mut Refusals) -> Vec<Value> {
    let plain = variables(&manifest.environment, &manifest.credentials).into_iter();
    let secret = manifest.credentials.iter().filter_map(|credential| {
        let (secret, key) = match refusals.secret(credential)? {
            SecretName { name, key: Some(key) } => (name.to_owned(), key),
            SecretName { name: key, key: None } => (name(manifest.name.as_str()), key),
        };
        Some(json!({ "name": credential.name.as_str(), "valueFrom": { "secretKeyRef": { "name": secret, "key": key } } }))
    });
    plain.map(|(name, value)| json!({ "name": name, "value": literal(value) })).chain(secret).collect()
}

/// Kubernetes replaces `$(NAME)` by a variable, and `$$` by `$`.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

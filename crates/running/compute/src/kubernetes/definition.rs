//! A manifest as the specification of a Job.

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Argument, ComputeEnvironment, ExtraHost, HostAddress};
use serde_json::{Value, json};

use crate::http::variable;
use crate::manifest::{Refusals, SecretName, sha256, variables, without_nulls};
use crate::step::{MEBIBYTE, SecretFile, Step};
use crate::{Error, Parameters};

/// The label of all our objects. Its value is the name of the definition.
pub(super) const LABEL: &str = "gossamer/manifest";

/// The limit of CronJobs.
const NAME_BYTES_MAX: usize = 52;

/// How long a Job and its logs are kept after its end: a week, as in AWS Batch.
const KEPT_SECONDS: u32 = 7 * 24 * 3600;

/// Where a step with a command finds the secret that it copies to its plugin's `secretpath`.
const SECRET_DIRECTORY: &str = "/var/run/secrets/gossamer";

/// Variable `GOSSAMER_KUBERNETES_SERVICE_ACCOUNT`: The service account of the pods. Without the variable, pods have the
/// account `default`, and its token is not mounted.
const SERVICE_ACCOUNT: &str = "GOSSAMER_KUBERNETES_SERVICE_ACCOUNT";
/// Variable `GOSSAMER_KUBERNETES_PULL_SECRETS`: The `imagePullSecrets` of all pods, separated by commas. Without the
/// variable, pods have those of their service account.
const PULL_SECRETS: &str = "GOSSAMER_KUBERNETES_PULL_SECRETS";

/// What the operator gives to all pods.
#[derive(Default)]
pub(crate) struct Settings {
    service_account: Option<String>,
    pull_secrets: Vec<String>,
}

impl Settings {
    pub(super) fn from_env() -> Result<Self, Error> {
        let checked = |setting: &str, name: &str| {
            let invalid = || Error::Settings(format!("{setting}: {name:?} is not a name in Kubernetes"));
            is_name(name).then(|| name.to_owned()).ok_or_else(invalid)
        };
        let listed = variable(PULL_SECRETS);
        let secrets = listed.iter().flat_map(|names| names.split(','));
        Ok(Self {
            service_account: variable(SERVICE_ACCOUNT)
                .map(|name| checked(SERVICE_ACCOUNT, &name))
                .transpose()?,
            pull_secrets: secrets.map(|name| checked(PULL_SECRETS, name.trim())).collect::<Result<_, _>>()?,
        })
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}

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
pub(crate) fn cron_job(manifest: &Manifest, settings: &Settings) -> Result<Value, Error> {
    let name = name(manifest.name.as_str());
    let labels = json!({ LABEL: name });
    let specification = specification(manifest, &manifest.parameters, settings)?;
    let template = json!({ "metadata": { "labels": labels }, "spec": specification });
    Ok(without_nulls(json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": { "name": name, "labels": labels, "annotations": { "kubernetes.io/description": manifest.description } },
        "spec": { "suspend": true, "schedule": "0 0 31 2 *", "jobTemplate": template },
    })))
}

/// It has the whole definition, so what is registered under the same name meanwhile does not matter.
pub(crate) fn job(
    run: &str,
    manifest: &Manifest,
    values: &Parameters,
    settings: &Settings,
) -> Result<Value, Error> {
    let name = name(manifest.name.as_str());
    Ok(without_nulls(json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": { "name": run, "labels": { LABEL: name } },
        "spec": specification(manifest, values, settings)?,
    })))
}

fn specification(manifest: &Manifest, values: &Parameters, settings: &Settings) -> Result<Value, Error> {
    let Manifest {
        name: _,
        description: _,
        parameters: _,
        environment: _, // `environment` takes these two
        credentials: _,
        image_and_tag,
        command,
        compute_environment: ComputeEnvironment { vcpu: _, memory: _, extra_hosts }, // see `resources`
        retry_attempts,
        execution_timeout,
        privileged,
        linux_parameters,
        user,
        driver,
        config,
    } = manifest;
    let step = Step::of(manifest)?;
    let mut refusals = Refusals::default();
    refusals.local(driver.as_deref(), &["container"], config);
    refusals.add_if(image_and_tag.is_none(), "image_and_tag", "Kubernetes runs only images");
    let id = user.as_ref().and_then(|user| user.parse::<u32>().ok());
    refusals.add_if(user.is_some() && id.is_none(), "user", "Kubernetes takes a number, not a name");
    let reason = "in Kubernetes, only a privileged container can open a device of its host";
    refusals.add_if(!privileged && !linux_parameters.devices.is_empty(), "linux_parameters", reason);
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
    let (volumes, mounts) = volumes(manifest, &step);
    let container = json!({
        "name": "main", "image": image_and_tag.as_ref().map(|image| image.as_str()),
        "command": command.as_ref().map(|command| command.iter().map(argument).collect::<Vec<_>>()),
        "env": environment(manifest, &step, &mut refusals), "resources": resources(manifest, &step),
        "securityContext": security(id, *privileged), "volumeMounts": mounts,
    });
    let account = step.service_account.as_ref().or(settings.service_account.as_ref());
    let pull_secrets: Vec<_> = settings.pull_secrets.iter().map(|name| json!({ "name": name })).collect();
    let pod = json!({
        "restartPolicy": "Never", "containers": [container], "volumes": volumes, "hostAliases": aliases,
        "activeDeadlineSeconds": execution_timeout.map(|timeout| timeout.as_secs().max(1)),
        "terminationGracePeriodSeconds": 30, "enableServiceLinks": false,
        // An account that was chosen decides itself whether its token is mounted.
        "serviceAccountName": account, "automountServiceAccountToken": account.is_none().then_some(false),
        "imagePullSecrets": (!pull_secrets.is_empty()).then_some(pull_secrets),
    });
    // Attempts must not overlap. But where none follows, a deleted pod has failed, even if its node never says so.
    let replacement = if *retry_attempts > 0 { "Failed" } else { "TerminatingOrFailed" };
    refusals.or(json!({
        "backoffLimit": retry_attempts, "podReplacementPolicy": replacement, "ttlSecondsAfterFinished": KEPT_SECONDS,
        "template": { "spec": pod },
    }))
}

fn resources(manifest: &Manifest, step: &Step) -> Value {
    let quantities = |millis: Option<u64>, bytes: Option<u64>| {
        let memory = |bytes: u64| {
            if bytes.is_multiple_of(MEBIBYTE) { format!("{}Mi", bytes / MEBIBYTE) } else { bytes.to_string() }
        };
        json!({ "cpu": millis.map(|millis| format!("{millis}m")), "memory": bytes.map(memory) })
    };
    let cpu = step.cpu(manifest);
    let memory = step.memory(manifest);
    json!({ "requests": quantities(cpu.request, memory.request), "limits": quantities(cpu.limit, memory.limit) })
}

/// With a user other than root, the pod passes the level `restricted` of Pod Security.
fn security(user: Option<u32>, privileged: bool) -> Value {
    match user.filter(|id| *id != 0 && !privileged) {
        Some(id) => json!({
            "runAsUser": id, "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
            "seccompProfile": { "type": "RuntimeDefault" },
        }),
        None => json!({ "runAsUser": user, "privileged": privileged }),
    }
}

/// The volumes of the pod, and their mounts.
fn volumes(manifest: &Manifest, step: &Step) -> (Vec<Value>, Vec<Value>) {
    let devices = manifest.linux_parameters.devices.iter().enumerate().map(|(number, device)| {
        let name = format!("device-{number}");
        let volume = json!({ "name": name, "hostPath": { "path": device.host_path } });
        (volume, json!({ "name": name, "mountPath": device.container_path }))
    });
    devices.chain(step.secret_file.iter().map(secret_volume)).unzip()
}

fn secret_volume(file: &SecretFile) -> (Value, Value) {
    let secret = if is_name(&file.secret) { file.secret.clone() } else { name(&file.secret) };
    let key = secret_key(file);
    // A command takes the secret from here or from its credential, so either may be absent.
    let is_copied = file.is_copied;
    // Unless the key is named, a Secret without it yields an empty directory in place of the file.
    let source =
        json!({ "secretName": secret, "items": [{ "key": key, "path": key }], "optional": is_copied });
    let mount = if is_copied {
        json!({ "name": "secret", "readOnly": true, "mountPath": SECRET_DIRECTORY })
    } else {
        // Only the file: its directory may be /tmp.
        json!({ "name": "secret", "readOnly": true, "mountPath": file.path, "subPath": key })
    };
    (json!({ "name": "secret", "secret": source }), mount)
}

/// As in Optimus, the name of the file.
fn secret_key(file: &SecretFile) -> &str {
    file.path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn environment(manifest: &Manifest, step: &Step, refusals: &mut Refusals) -> Vec<Value> {
    let file = step.secret_file.as_ref();
    let copy = file.filter(|file| file.is_copied).map(|file| {
        let path = format!("{SECRET_DIRECTORY}/{}", secret_key(file));
        json!({ "name": format!("{}_FILE", file.variable), "value": path })
    });
    let plain = variables(&manifest.environment, &manifest.credentials).into_iter();
    let secret = manifest.credentials.iter().filter_map(|credential| {
        let (secret, key) = match refusals.secret(credential)? {
            SecretName { name, key: Some(key) } => (name.to_owned(), key),
            SecretName { name: key, key: None } => (name(manifest.name.as_str()), key),
        };
        let file = file.filter(|file| file.variable == credential.name.as_str());
        if file.is_some_and(|file| !file.is_copied) {
            return None;
        }
        let reference = json!({ "name": secret, "key": key, "optional": file.map(|_| true) });
        Some(json!({ "name": credential.name.as_str(), "valueFrom": { "secretKeyRef": reference } }))
    });
    plain
        .map(|(name, value)| json!({ "name": name, "value": literal(value) }))
        .chain(copy)
        .chain(secret)
        .collect()
}

/// Kubernetes replaces `$(NAME)` by a variable, and `$$` by `$`.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

//! A manifest as a job definition for EC2.

use std::collections::BTreeMap;

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::ComputeEnvironment;
use serde_json::{Value, json};

use crate::Error;
use crate::manifest::{Refusals, path, sha256, variables, without_nulls};

/// The tag that marks a definition as ours. Its value is a digest of the definition, which Batch returns with additions.
pub(super) const DIGEST: &str = "gossamer:digest";

pub(super) const EXECUTION_ROLE: &str = "GOSSAMER_BATCH_EXECUTION_ROLE";

#[derive(Default)]
pub(crate) struct Roles {
    /// Reads the secrets and pulls the image.
    pub(crate) execution: Option<String>,
    /// The program's own.
    pub(crate) job: Option<String>,
}

/// `arns` has what Batch calls each secret of the manifest.
pub(crate) fn of(manifest: &Manifest, roles: &Roles, arns: &BTreeMap<&str, String>) -> Result<Value, Error> {
    let Manifest {
        name,
        image_and_tag,
        description,
        command,
        parameters,
        compute_environment: ComputeEnvironment { vcpu, memory, extra_hosts: _ },
        environment,
        credentials,
        retry_attempts,
        execution_timeout,
        privileged,
        linux_parameters,
        user,
        driver: _,
        config: _,
    } = manifest;
    check(manifest, roles)?;
    let plain = variables(environment, credentials);
    let secrets = credentials.iter();
    let secrets =
        secrets.map(|of| json!({ "name": of.name.as_str(), "valueFrom": arns.get(of.secret.as_str()) }));
    let devices = linux_parameters.devices.iter();
    let devices =
        devices.map(|device| json!({ "hostPath": device.host_path, "containerPath": device.container_path }));
    let container = json!({
        "image": image_and_tag.as_ref().map(|image| image.as_str()),
        "command": command.as_ref().map(|command| command.iter().map(ToString::to_string).collect::<Vec<_>>()),
        "resourceRequirements": [
            { "type": "VCPU", "value": vcpu.map(|vcpu| vcpu.to_string()) },
            { "type": "MEMORY", "value": memory.map(|memory| memory.to_string()) },
        ],
        "environment": plain.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect::<Vec<_>>(),
        "secrets": secrets.collect::<Vec<_>>(), "linuxParameters": { "devices": devices.collect::<Vec<_>>() },
        "privileged": privileged, "user": user, "executionRoleArn": roles.execution, "jobRoleArn": roles.job,
    });
    let tagged = |digest: Option<String>| {
        without_nulls(json!({
            "jobDefinitionName": name, "type": "container", "containerProperties": container, "parameters": parameters,
            "retryStrategy": { "attempts": retry_attempts.saturating_add(1) },
            "timeout": execution_timeout.map(|timeout| json!({ "attemptDurationSeconds": timeout.as_secs() })),
            "tags": { "description": description.as_deref().map(tag), DIGEST: digest },
        }))
    };
    Ok(tagged(Some(sha256(tagged(None).to_string().as_bytes()))))
}

fn check(manifest: &Manifest, roles: &Roles) -> Result<(), Error> {
    let Manifest {
        image_and_tag,
        environment,
        credentials,
        retry_attempts,
        execution_timeout,
        driver,
        config,
        ..
    } = manifest;
    let ComputeEnvironment { vcpu, memory, extra_hosts } = &manifest.compute_environment;
    let mut refusals = Refusals::default();
    refusals.local(driver.as_deref(), &["container"], config);
    let plain = variables(environment, credentials);
    for (is_refused, path, reason) in [
        (image_and_tag.is_none(), "image_and_tag", "Batch runs only images"),
        (
            vcpu.is_none_or(|vcpu| vcpu.millis() % 1000 != 0),
            "compute_environment.vcpu",
            "Batch needs a whole number",
        ),
        (
            memory.is_none_or(|memory| memory.mebibytes() < 4),
            "compute_environment.memory",
            "Batch needs at least 4",
        ),
        (!extra_hosts.is_empty(), "compute_environment.extraHosts", "Batch cannot add names of hosts"),
        (*retry_attempts > 9, "retry_attempts", "Batch retries at most 9 times"),
        (
            execution_timeout.is_some_and(|timeout| timeout.as_secs() < 60),
            "execution_timeout",
            "Batch needs at least 60",
        ),
        (
            plain.keys().any(|name| name.starts_with("AWS_BATCH")),
            "environment",
            "names with AWS_BATCH are reserved",
        ),
    ] {
        refusals.add_if(is_refused, path, reason);
    }
    for credential in credentials.iter().filter(|_| roles.execution.is_none()) {
        refusals.add(path(credential), format!("set {EXECUTION_ROLE} to the ARN of a role that may read it"));
    }
    refusals.or(())
}

/// A text within the limits of a tag's value.
fn tag(text: &str) -> String {
    let allowed =
        |letter: char| if letter.is_alphanumeric() || "+-=._:/@".contains(letter) { letter } else { ' ' };
    text.chars().take(256).map(allowed).collect()
}

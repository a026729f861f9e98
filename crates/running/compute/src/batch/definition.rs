//! A manifest as a job definition.

use std::collections::BTreeMap;

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::ComputeEnvironment;
use serde_json::{Value, json};

use super::settings::{EXECUTION_ROLE, PUBLIC_IP, Platform, Settings};
use super::size::Size;
use crate::Error;
use crate::manifest::{Refusals, path, sha256, variables, without_nulls};
use crate::step::Step;

/// The tag that marks a definition as ours. Its value is a digest of the definition, which Batch returns with additions.
pub(super) const DIGEST: &str = "gossamer:digest";

/// `arns` has what Batch calls each secret of the manifest.
pub(crate) fn of(
    manifest: &Manifest,
    settings: &Settings,
    platform: Platform,
    arns: &BTreeMap<&str, String>,
) -> Result<Value, Error> {
    let Manifest {
        name,
        image_and_tag,
        description,
        command,
        parameters,
        compute_environment: ComputeEnvironment { vcpu: _, memory: _, extra_hosts: _ }, // see `check`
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
    let size = check(manifest, settings, platform)?;
    let is_fargate = platform == Platform::Fargate;
    let public_ip = if settings.has_public_ip { "ENABLED" } else { "DISABLED" };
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
            { "type": "VCPU", "value": size.vcpu() },
            { "type": "MEMORY", "value": size.mebibytes.to_string() },
        ],
        "environment": plain.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect::<Vec<_>>(),
        "secrets": secrets.collect::<Vec<_>>(),
        "linuxParameters": (!is_fargate).then(|| json!({ "devices": devices.collect::<Vec<_>>() })),
        "privileged": (!is_fargate).then_some(privileged), "user": user,
        "executionRoleArn": settings.execution_role, "jobRoleArn": settings.job_role,
        "networkConfiguration": is_fargate.then(|| json!({ "assignPublicIp": public_ip })),
    });
    let tagged = |digest: Option<String>| {
        without_nulls(json!({
            "jobDefinitionName": name, "type": "container", "containerProperties": container, "parameters": parameters,
            "platformCapabilities": is_fargate.then_some(["FARGATE"]),
            "retryStrategy": { "attempts": retry_attempts.saturating_add(1) },
            "timeout": execution_timeout.map(|timeout| json!({ "attemptDurationSeconds": timeout.as_secs() })),
            "tags": { "description": description.as_deref().map(tag), DIGEST: digest },
        }))
    };
    Ok(tagged(Some(sha256(tagged(None).to_string().as_bytes()))))
}

pub(super) fn check(manifest: &Manifest, settings: &Settings, platform: Platform) -> Result<Size, Error> {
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
    let is_fargate = platform == Platform::Fargate;
    if is_fargate && settings.execution_role.is_none() {
        return Err(Error::Settings(format!(
            "Fargate needs a role that pulls images and writes logs; set {EXECUTION_ROLE} to its ARN"
        )));
    }
    if !is_fargate && settings.has_public_ip {
        return Err(Error::Settings(format!("{PUBLIC_IP} is only for Fargate")));
    }
    let step = Step::without_mounts(manifest)?;
    let extra_hosts = &manifest.compute_environment.extra_hosts;
    let mut refusals = Refusals::default();
    refusals.local(driver.as_deref(), &["container"], config);
    let plain = variables(environment, credentials);
    for (is_refused, path, reason) in [
        (image_and_tag.is_none(), "image_and_tag", "Batch runs only images"),
        (is_fargate && manifest.privileged, "privileged", "Fargate has no privileged containers"),
        (
            is_fargate && !manifest.linux_parameters.devices.is_empty(),
            "linux_parameters",
            "Fargate has no devices",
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
    for credential in credentials.iter().filter(|_| settings.execution_role.is_none()) {
        refusals.add(path(credential), format!("set {EXECUTION_ROLE} to the ARN of a role that may read it"));
    }
    let size = match platform {
        Platform::Ec2 => Size::on_ec2(manifest, &step, &mut refusals),
        Platform::Fargate => Size::on_fargate(manifest, &step, &mut refusals),
    };
    refusals.or(size)
}

/// A text within the limits of a tag's value.
fn tag(text: &str) -> String {
    let allowed =
        |letter: char| if letter.is_alphanumeric() || "+-=._:/@".contains(letter) { letter } else { ' ' };
    text.chars().take(256).map(allowed).collect()
}

//! Checks the files that an agent or a sidecar reads: its own, those of drivers, and manifests.
//!
//! A program or a secret's file that is missing is a warning, because it is looked for anew at each start of a process.

use std::fs::File;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use gossamer_agent::{Config, Program, Workload};
use gossamer_drivers::Manifest;
use gossamer_identity::renewal::GRACE;
use gossamer_identity::{GrantPattern, Identity};
use gossamer_node::joining::{self, advice};
use gossamer_wire::Role;
use rustix::fs::{Access, access};
use time::OffsetDateTime;

use super::Verdict;
use crate::command::{driver, manifest};

/// The drivers that need no plugin of Nomad.
const BUILT_IN: [&str; 3] = ["exec", "build-steps", "container"];

pub(super) fn check(file: &Path) -> Verdict {
    let config = Config::read(file)?;
    let desired = config.desired()?;
    if let Some(existing) = config.data.ancestors().find(|path| path.exists()) {
        ensure!(existing.is_dir(), "data: {} is not a directory", existing.display());
    }
    let drivers = driver::read(config.drivers.as_deref())?;
    let mut warnings = missing_for(&drivers);
    warnings.extend(check_membership(&config)?);
    for (name, workload) in &desired.workloads {
        let process =
            config.processes.iter().find(|process| process.name == *name && process.installed.is_none());
        let manifest = process.map(|process| process.manifest.as_path());
        let found =
            check_workload(workload, manifest, &drivers).with_context(|| format!("process {name:?}"))?;
        warnings.extend(found.iter().map(|warning| format!("process {name:?}: {warning}")));
    }
    Ok(warnings)
}

pub(super) fn check_drivers(file: &Path) -> Verdict {
    Ok(missing_for(&driver::read(Some(file))?))
}

pub(super) fn check_manifest(file: &Path) -> Verdict {
    let mut warnings = warnings_of(file)?;
    let manifest = Program::read(file)?.manifest;
    warnings.extend(missing_program(&manifest, manifest.driver_name()));
    Ok(warnings)
}

fn check_membership(config: &Config) -> Verdict {
    let token = joining::token(None, config.join_file.as_deref())?;
    if let Some(role) = token.as_ref().map(|token| &token.grant().role) {
        ensure!(
            *role == Role::Agent,
            "join_file has a token for {role}; create one with `gossamer token create --agent`"
        );
    }
    let directory = config.data.join("mesh/identity");
    // The user who checks may not be allowed to read the agent's key.
    let Ok(stored) = Identity::load(&directory) else {
        return Ok(vec![format!("cannot use the certificate in {}", directory.display())]);
    };
    let Some(identity) = stored else {
        let missing = config.join_file.iter().filter(|_| token.is_none());
        return Ok(missing
            .map(|file| format!("the agent has not joined, and there is no token in {}", file.display()))
            .collect());
    };
    if let Some(token) = &token {
        let mesh = identity.id().mesh;
        ensure!(
            *token.mesh() == mesh,
            "the agent belongs to the mesh {mesh}, but its token is for {}",
            token.mesh()
        );
    }
    let ended = identity.validity().not_after;
    if OffsetDateTime::now_utc() <= ended.saturating_add(GRACE) {
        return Ok(Vec::new());
    }
    let text = format!(
        "the agent's certificate expired on {}. {}",
        ended.date(),
        advice::new_token(&identity.peer().grant)
    );
    // Without `join_file` it may be a workload, and only a core knows whether a token still works.
    if config.join_file.is_some() && token.is_none() {
        bail!(text);
    }
    Ok(vec![text])
}

fn check_workload(workload: &Workload, file: Option<&Path>, drivers: &gossamer_drivers::Config) -> Verdict {
    let driver = if workload.sidecar.is_some() { workload.manifest.driver_name() } else { &workload.driver };
    // A plugin of Nomad tells its name only when it runs.
    ensure!(
        BUILT_IN.contains(&driver) || !drivers.nomad.is_empty(),
        "there is no driver {driver:?}; the drivers are {}",
        BUILT_IN.join(", ")
    );
    for credential in &workload.manifest.credentials {
        let secret = &credential.secret;
        drivers.secrets.check(secret)?;
        ensure!(
            drivers.secrets.has_source(secret),
            "the secret {secret:?} is not among the `secrets` of the file in `drivers`"
        );
    }
    for pattern in workload.claim.iter().flat_map(|claim| &claim.media_types) {
        pattern.parse::<GrantPattern>().with_context(|| format!("media_types: {pattern:?}"))?;
    }
    if let Some(file) = workload.sidecar.as_ref().filter(|file| file.exists()) {
        return check_manifest(file);
    }
    let mut warnings = file.map(warnings_of).transpose()?.unwrap_or_default();
    warnings.extend(missing_program(&workload.manifest, driver));
    Ok(warnings)
}

fn warnings_of(file: &Path) -> Verdict {
    Ok(manifest::read_whole(file)??.warnings.iter().map(ToString::to_string).collect())
}

fn missing_for(drivers: &gossamer_drivers::Config) -> Vec<String> {
    let programs = drivers.nomad.iter().filter_map(|plugin| not_executable(&plugin.program));
    let secrets = drivers.secret_files().filter_map(|file| {
        File::open(&file).err().map(|error| format!("cannot read the secret in {}: {error}", file.display()))
    });
    programs.chain(secrets).collect()
}

fn missing_program(manifest: &Manifest, driver: &str) -> Option<String> {
    let program = manifest.command.as_ref()?.first()?.to_string();
    if driver != "exec" || !program.contains('/') {
        return None;
    }
    let directory = manifest.config.get("working_directory")?.as_str()?;
    not_executable(&Path::new(directory).join(program))
}

/// Says nothing of other than absolute paths, which depend on the PATH of the service.
fn not_executable(program: &Path) -> Option<String> {
    let error = access(program, Access::EXEC_OK).err().filter(|_| program.is_absolute())?;
    Some(format!("cannot run {}: {error}", program.display()))
}

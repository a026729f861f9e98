//! Reads the variables of this process as the bundled plugins do.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use gossamer_egress::{Client, Guard, Settings};
use gossamer_node::{Options, joining};

use super::{Verdict, agent};
use crate::{logging, print};

/// What follows `GOSSAMER_` in the settings. The jobs plugin judges the names that begin with `JOBS_` itself.
const NAMES: &str = "ACCOUNTS ADDRESS ADVERTISE AGENT_CONFIG AGE_RECIPIENT BATCH_EXECUTION_ROLE BATCH_JOB_ROLE BATCH_PLATFORM \
                     BATCH_PUBLIC_IP BATCH_QUEUE BIND CONFIG CORES DATA DRIVERS EGRESS_ALLOW EGRESS_CERTS EPHEMERAL \
                     HEALTH HIDING_UPLOADS HOST JOIN JOIN_FILE KUBERNETES_PULL_SECRETS KUBERNETES_SERVICE_ACCOUNT LISTEN LOG \
                     MESH_CA_FILE MESH_CA_PIN NETRC OSTREE_UNSIGNED OWN_REGISTRY PLUGINS POSTGRES_PASSWORD REGISTRY_FILE \
                     SIDECAR_PORT SIDECAR_RESTART SUPERVISED TOKEN TOKEN_FILE WORKLOAD_TOKEN_FILE YUM_NETRC YUM_UNSIGNED";

pub(super) fn is_read(name: &str) -> bool {
    match name.strip_prefix("GOSSAMER_") {
        Some(rest) => {
            rest.starts_with("JOBS_") || is_signing_key(name) || NAMES.split(' ').any(|known| known == rest)
        }
        None => name == "SSL_CERT_FILE" || name.to_ascii_uppercase().ends_with("_PROXY"),
    }
}

/// `GOSSAMER_PLUGIN_SIGNING_KEY`, which yum, ostree and every format read.
fn is_signing_key(name: &str) -> bool {
    name.strip_prefix("GOSSAMER_").is_some_and(|rest| rest.ends_with("_SIGNING_KEY"))
}

/// Prints the verdict for the process that has started this one.
pub(super) fn report() -> anyhow::Result<()> {
    logging::start("warn");
    print::json(&check().map_err(|error| format!("{error:#}")))
}

fn check() -> Verdict {
    let options = Options::from_environment()?;
    joining::token(options.join.as_deref(), options.join_file.as_deref())?;
    if let Some(workload) = &options.workload {
        gossamer_disk::text::read(&workload.token_file)
            .context("cannot read GOSSAMER_WORKLOAD_TOKEN_FILE")?;
    }
    gossamer_plugin_jobs::check_environment().map_err(|error| anyhow!(error))?;
    crate::command::upgrade::refuse_removed_variables()?;
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let mut warnings = Vec::new();
    for variable in variables.filter(|name| is_signing_key(name)) {
        if !["APT", "OSTREE", "YUM"].iter().any(|plugin| variable == format!("GOSSAMER_{plugin}_SIGNING_KEY"))
        {
            warnings
                .push(format!("{variable} is no setting of Gossamer, unless your own format has that name"));
        } else if let Some(keys) = path(&variable) {
            check_signing_keys(&keys).context(variable)?;
            let warning =
                |_: &str, evidence: Vec<String>, advice: &str| format!("{}. {advice}", evidence.join("; "));
            warnings.extend(gossamer_openpgp::SigningKeys::new(keys).findings(warning));
        }
    }
    let guard = Guard::from_env().context("GOSSAMER_EGRESS_ALLOW")?;
    let client = Client::with(guard, Settings::from_env()?)?;
    warnings.extend(client.findings(|_, evidence, advice| format!("{}. {advice}", evidence.join("; "))));
    if let Some(drivers) = path("GOSSAMER_DRIVERS") {
        warnings.extend(agent::check_drivers(&drivers)?);
    }
    Ok(warnings)
}

fn path(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Signs with the key, or with each one below a directory.
fn check_signing_keys(path: &Path) -> anyhow::Result<()> {
    let unusable = || format!("cannot sign with {}", path.display());
    if !path.is_dir() {
        let key = gossamer_disk::text::read(path).with_context(unusable)?;
        return gossamer_openpgp::sign(&key, b"").map(drop).with_context(unusable);
    }
    for entry in path.read_dir().with_context(unusable)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() || entry.path().extension().is_some_and(|end| end == "asc") {
            check_signing_keys(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_variable_of_the_reference_is_known() {
        let path = "../../docs/reference/settings.md";
        let page = std::fs::read_to_string(path).unwrap();
        let first_cells = page.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next());
        let variables: Vec<_> = first_cells.filter(|name| name.starts_with("GOSSAMER_")).collect();
        assert!(variables.contains(&"GOSSAMER_NETRC"));
        for variable in variables {
            assert!(super::is_read(variable), "`config check` calls {variable} no setting");
        }
    }
}

//! `gossamer init --renew`: issues the self-signed certificate of an earlier `init` again.

use std::path::Path;

use anyhow::Context as _;
use gossamer_identity::renew_self_signed;
use gossamer_server::Settings;
use serde_json::json;

use crate::cli::Output;
use crate::print;

pub(super) fn run(directory: &Path, more_hosts: &[String], output: Output) -> anyhow::Result<()> {
    let file = directory.join("core.toml");
    let settings = Settings::read(&file)?;
    let (certificate, key) = settings
        .tls_files()
        .with_context(|| format!("{} has no `tls`, so there is nothing to renew", file.display()))?;
    let hosts = renew_self_signed(more_hosts, certificate, key)
        .with_context(|| format!("cannot renew {} with {}", certificate.display(), key.display()))?;
    if output == Output::Json {
        return print::json(&json!({ "ca": certificate, "hosts": hosts }));
    }
    let certificate = certificate.display();
    println!("Renewed {certificate} for {}. A running core serves it from now on.", hosts.join(", "));
    println!("Every client needs the new file, as in `gossamer login --ca {certificate}`.");
    Ok(())
}

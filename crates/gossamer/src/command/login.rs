//! `gossamer login` and `gossamer logout`.

use std::path::Path;

use anyhow::Context as _;
use reqwest::Method;
use serde_json::json;

use super::user::password;
use crate::api::{self, Api};
use crate::cli::{self, Output};
use crate::exit::{Class, Failure};
use crate::logins::{Login, Logins};
use crate::print;

/// Remembers nothing that the core has not accepted.
pub(super) async fn log_in(options: cli::Login, address: &str, output: Output) -> anyhow::Result<()> {
    let cli::Login { url, user, password_file, token_file, ca } = options;
    let (address, mut logins) = (api::normal(url.as_deref().unwrap_or(address)), Logins::read()?);
    let read = |path: &Path| {
        gossamer_disk::text::read(path).with_context(|| format!("cannot read {}", path.display()))
    };
    let known_ca = logins.cores.get(&address).and_then(|login| login.ca.clone());
    let ca = ca.as_deref().map(read).transpose()?.or(known_ca);
    let token = match user {
        Some(user) => Some(format!("{user}:{}", password::read_known(password_file.as_deref())?)),
        None => token_file.as_deref().map(read).transpose()?.map(|token| token.trim().to_owned()),
    };
    if address.starts_with("http://") && !api::is_loopback(&address) {
        eprintln!("gossamer: {address} has no TLS, so others in the network can read the credentials");
    }
    let login = Login { token, ca };
    let api = Api::with(&address, login.clone())?;
    api.send(api.request(Method::GET, "/api/v1/version")).await?;
    logins.cores.insert(address.clone(), login);
    logins.current = Some(address.clone());
    let file = logins.write()?;
    match output {
        Output::Text => println!("Logged in to {address}. The credentials are in {}.", file.display()),
        Output::Json => print::json(&json!({ "address": address, "file": file }))?,
    }
    Ok(())
}

pub(super) fn log_out(address: &str, output: Output) -> anyhow::Result<()> {
    let (address, mut logins) = (api::normal(address), Logins::read()?);
    logins
        .cores
        .remove(&address)
        .ok_or_else(|| Failure::new(Class::NotFound, format!("not logged in to {address}")))?;
    logins.current.take_if(|current| *current == address);
    logins.write()?;
    match output {
        Output::Text => println!("Logged out of {address}."),
        Output::Json => print::json(&json!({ "address": address }))?,
    }
    Ok(())
}

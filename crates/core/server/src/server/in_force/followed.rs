//! The files that a running core reads again by itself, and whether it can use what they say now.

use std::error::Error;
use std::path::Path;

use gossamer_access::ldap::Directory;
use gossamer_access::oidc::Issuers;
use gossamer_node::Chain;

use crate::access::Administrators;
use crate::settings::Settings;
use crate::sinks::Sinks;

/// Returns why the core cannot use the file at a path, which the settings name.
type Check = fn(&Settings, &Path) -> Result<(), String>;

/// None if the file of `key` is read only when its section is adopted. Each check opens the file as the core does.
pub(super) fn check_of(key: &str) -> Option<Check> {
    Some(match key {
        "access.admin_token_file" => |_, path| outcome(Administrators::supplied(path)),
        "access.issuers.jwks" | "access.issuers.token_file" => issuers,
        "access.ldap.bind_password_file"
        | "access.ldap.ca"
        | "access.ldap.certificate"
        | "access.ldap.key" => directories,
        "access.sso.client_secret_file" => secret,
        "join.issuers.jwks" | "join.issuers.token_file" => {
            |settings, _| outcome(settings.join.workloads().open())
        }
        "nats.ca_file" | "nats.certificate_file" | "nats.credentials_file" | "nats.key_file" => sinks,
        "registry.postgres.password_file" => |_, path| super::text(path).map(drop),
        "tls.certificate" | "tls.client_authorities" | "tls.key" => {
            |settings, _| outcome(settings.tls.open())
        }
        _ => return None,
    })
}

fn issuers(settings: &Settings, _: &Path) -> Result<(), String> {
    let issuers = &settings.access.issuers;
    // The addresses were checked when the issuers were adopted.
    outcome(Issuers::with_local(issuers.to_vec(), |_| true))
}

fn directories(settings: &Settings, _: &Path) -> Result<(), String> {
    settings.access.ldap.iter().try_for_each(|config| outcome(Directory::open(config)))
}

fn sinks(settings: &Settings, _: &Path) -> Result<(), String> {
    outcome(Sinks::open(settings.sink_config(), &settings.mesh))
}

fn secret(_: &Settings, path: &Path) -> Result<(), String> {
    let is_empty = super::text(path)?.trim().is_empty();
    if is_empty { Err(format!("{} is empty", path.display())) } else { Ok(()) }
}

fn outcome<T>(opened: Result<T, impl Error>) -> Result<(), String> {
    opened.map(drop).map_err(|error| Chain(&error).to_string())
}

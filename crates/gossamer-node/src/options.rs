//! How a plugin process is configured: where to join, and which addresses to listen on.

use std::env;
use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::{Address, Deployment};

/// How a plugin process is configured: where to join, and which addresses to listen on.
#[derive(Clone, Default)]
pub struct Options {
    /// The join token, needed once: afterwards the data directory holds the certificate.
    pub join: Option<String>,
    /// A file that holds the join token; used if `join` is not set.
    pub join_file: Option<PathBuf>,
    /// The directory for the key, the certificate, the inbox and the plugin's own state. Default: `gossamer-{plugin}`
    /// in the working directory.
    pub data: Option<PathBuf>,
    /// The TCP address where cores reach the plugin. Default: a free port.
    pub listen: Option<SocketAddr>,
    /// The UDP address for the cluster. Default: a free port.
    pub bind: Option<SocketAddr>,
    /// The address that serves health and metrics over plain HTTP, without authentication. Default: none.
    pub health: Option<SocketAddr>,
    /// The log filter, such as `info` or `gossamer_sdk=debug,warn`. Default: `info`.
    pub log: Option<String>,
}

/// An environment variable has an invalid value.
#[derive(Debug, thiserror::Error)]
#[error("{variable} is not {expected}")]
pub struct InvalidOptions {
    pub(crate) variable: &'static str,
    pub(crate) expected: &'static str,
}

// === impl Options ===

impl Options {
    /// Reads `GOSSAMER_JOIN`, `GOSSAMER_JOIN_FILE`, `GOSSAMER_DATA`, `GOSSAMER_LISTEN`, `GOSSAMER_BIND`,
    /// `GOSSAMER_HEALTH` and `GOSSAMER_LOG`, and checks the variables of a [`Deployment`].
    pub fn from_environment() -> Result<Self, InvalidOptions> {
        Deployment::from_environment()?;
        Self::from_variables(variable)
    }

    fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<Self, InvalidOptions> {
        let text = |name| text(name, variable(name));
        let address = |name| {
            let invalid = |expected| InvalidOptions { variable: name, expected };
            let resolve = |text: String| {
                let address: Address = text.parse().map_err(|_| invalid("an address and a port"))?;
                address.resolve_first().map_err(|_| invalid("a name that this machine can resolve"))
            };
            text(name)?.map(resolve).transpose()
        };
        Ok(Self {
            join: text("GOSSAMER_JOIN")?,
            join_file: variable("GOSSAMER_JOIN_FILE").map(PathBuf::from),
            data: variable("GOSSAMER_DATA").map(PathBuf::from),
            listen: address("GOSSAMER_LISTEN")?,
            bind: address("GOSSAMER_BIND")?,
            health: address("GOSSAMER_HEALTH")?,
            log: text("GOSSAMER_LOG")?,
        })
    }

    /// Replaces the options that are given here.
    pub fn with(self, join_file: Option<PathBuf>, data: Option<PathBuf>) -> Self {
        Self { join_file: join_file.or(self.join_file), data: data.or(self.data), ..self }
    }
}

/// An empty variable counts as unset.
pub(crate) fn variable(name: &'static str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

pub(crate) fn text(
    variable: &'static str,
    value: Option<OsString>,
) -> Result<Option<String>, InvalidOptions> {
    value.map(OsString::into_string).transpose().map_err(|_| InvalidOptions { variable, expected: "text" })
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { join: _, join_file, data, listen, bind, health, log } = self; // the token is a secret
        f.debug_struct("Options")
            .field("join_file", join_file)
            .field("data", data)
            .field("listen", listen)
            .field("bind", bind)
            .field("health", health)
            .field("log", log)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;

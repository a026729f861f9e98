//! Starts a program so that only its sidecar can reach it: at a private port, or else at a Unix socket.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use gossamer_drivers::{Driver, Error, Handle, PrivatePort, Task};
use tracing::warn;

use super::address::Address;
use super::client::Connector;
use crate::confinement::ALLOWED_BY;

/// Variable `GOSSAMER_SIDECAR_PORT`: With `private`, a sidecar gives its program no port that other users of the machine
/// can reach. With `open`, it does not try to keep them out. An agent sets it by `confine`.
const VARIABLE: &str = "GOSSAMER_SIDECAR_PORT";

/// Whether the other users of the machine may reach the program's port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortRule {
    Private,
    PrivateIfPossible,
    Open,
}

/// How the sidecar reaches one run of its program.
pub(super) struct Way {
    pub(super) connector: Connector,
    /// With what to do about it, if the program has got a socket that it has not asked for.
    pub(super) why_no_port: Option<String>,
    /// The address may lead through it.
    _socket_directory: Option<File>,
}

impl PortRule {
    pub(crate) fn variable(self) -> Option<(String, String)> {
        let value = match self {
            Self::Private => "private",
            Self::PrivateIfPossible => return None,
            Self::Open => "open",
        };
        Some((VARIABLE.to_owned(), value.to_owned()))
    }

    pub(super) fn from_environment() -> Self {
        match std::env::var(VARIABLE).as_deref() {
            Ok("open") => Self::Open,
            Ok("") | Err(_) => Self::PrivateIfPossible,
            Ok(_) => Self::Private,
        }
    }
}

impl Way {
    pub(super) fn to(address: Address) -> io::Result<Self> {
        let (address, directory) = address.shortened()?;
        Ok(Self {
            connector: Connector { address, private_port: None },
            why_no_port: None,
            _socket_directory: directory,
        })
    }

    /// `socket` is where the program may listen instead, if its port cannot be private.
    pub(super) async fn start(
        &mut self,
        driver: &dyn Driver,
        task: Task,
        rule: PortRule,
        socket: Option<PathBuf>,
    ) -> Result<Handle, Error> {
        let (Address::Loopback(address), false) = (&self.connector.address, rule == PortRule::Open) else {
            return self.start_here(driver, task).await;
        };
        let port = PrivatePort::new(*address, rand::random());
        let mut private = task.clone();
        let started = match port.give(driver.name(), &mut private) {
            Ok(()) => self.start_here(driver, private).await,
            Err(error) => Err(error),
        };
        let Err(error @ Error::NoPrivatePort(_)) = started else {
            self.connector.private_port = Some(port);
            return started;
        };
        if rule == PortRule::PrivateIfPossible {
            warn!(%error, "Other users of this machine can reach the program; have it listen at a Unix socket");
            return self.start_here(driver, task).await;
        }
        let reason = format!("{error}. Have it listen at a Unix socket, or, {ALLOWED_BY}");
        let (Some(socket), "exec") = (socket, driver.name()) else {
            return Err(Error::refused("mesh.address", reason));
        };
        let unusable = Error::failed("create the directory of its socket");
        let way = Self::to(Address::Socket(socket)).map_err(unusable)?;
        *self = Self { why_no_port: Some(reason), ..way };
        self.start_here(driver, task).await
    }

    async fn start_here(&self, driver: &dyn Driver, mut task: Task) -> Result<Handle, Error> {
        let address = &self.connector.address;
        address.clear().map_err(Error::failed("remove its earlier socket"))?;
        let (name, value) = address.variable();
        task.environment.entry(name.to_owned()).or_insert(value);
        driver.start(task).await
    }
}

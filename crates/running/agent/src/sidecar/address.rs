//! The local address at which a program listens.

use std::fmt;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::Deserialize;

/// Where a program speaks plain HTTP: on the loopback interface or on a unix socket, where nobody else can eavesdrop.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Address {
    /// For example `127.0.0.1:8080`.
    Loopback(SocketAddr),
    /// For example `unix:/run/notes.sock`.
    Socket(PathBuf),
}

/// The text is not an address at which a program may speak plain HTTP.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAddress {
    #[error("{0:?} is not an address: write 127.0.0.1:8080 or unix:/run/notes.sock")]
    Unreadable(String),
    #[error("{0} is not on the loopback interface: others could read the program's plain HTTP there")]
    NotLoopback(SocketAddr),
    /// The kernel's limit on the path of a socket.
    #[error("the path {} is longer than {SOCKET_BYTES_MAX} bytes", .0.display())]
    TooLong(PathBuf),
}

/// The size of Linux's `sun_path`, without the terminating zero.
const SOCKET_BYTES_MAX: usize = 107;

// === impl Address ===

impl Address {
    /// Returns a loopback address with a port that is currently free.
    pub fn free() -> std::io::Result<Self> {
        Ok(Self::Loopback(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?))
    }

    /// Resolves the relative path of a socket against `directory`.
    pub fn within(self, directory: &Path) -> Self {
        match self {
            Self::Socket(path) => Self::Socket(directory.join(path)),
            Self::Loopback(_) => self,
        }
    }

    /// The path of a socket in a deep directory is too long for the kernel. Returns one that leads through this process's
    /// descriptor of the directory, and that descriptor.
    pub(super) fn shortened(self) -> std::io::Result<(Self, Option<File>)> {
        let Self::Socket(path) = &self else { return Ok((self, None)) };
        if path.as_os_str().len() <= SOCKET_BYTES_MAX {
            return Ok((self, None));
        }
        let Some((directory, name)) = path.parent().zip(path.file_name()) else {
            return Ok((self, None));
        };
        std::fs::create_dir_all(directory)?;
        let opened = File::open(directory)?;
        let short = Path::new(&format!("/proc/{}/fd/{}", std::process::id(), opened.as_raw_fd())).join(name);
        Ok((Self::Socket(short), Some(opened)))
    }

    /// Whether two instances would both want it. A relative path leads into each one's own directory.
    pub(crate) fn is_exclusive(&self) -> bool {
        match self {
            Self::Loopback(_) => true,
            Self::Socket(path) => path.is_absolute(),
        }
    }

    /// Removes the socket that a killed program has left behind, because the next one could not bind it.
    pub(super) fn clear(&self) -> std::io::Result<()> {
        let Self::Socket(path) = self else { return Ok(()) };
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// The environment variable that tells the program where to listen: `PORT`, as on most platforms, or `SOCKET`.
    pub fn variable(&self) -> (&'static str, String) {
        match self {
            Self::Loopback(address) => ("PORT", address.port().to_string()),
            Self::Socket(path) => ("SOCKET", path.display().to_string()),
        }
    }
}

impl FromStr for Address {
    type Err = InvalidAddress;

    fn from_str(text: &str) -> Result<Self, InvalidAddress> {
        if let Some(path) = text.strip_prefix("unix:") {
            let path = PathBuf::from(path);
            let length = path.as_os_str().len();
            return match length {
                0 => Err(InvalidAddress::Unreadable(text.to_owned())),
                _ if length > SOCKET_BYTES_MAX => Err(InvalidAddress::TooLong(path)),
                _ => Ok(Self::Socket(path)),
            };
        }
        let bare = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
        let numeric = bare.strip_prefix("localhost:").map(|port| format!("127.0.0.1:{port}"));
        let address: SocketAddr = numeric
            .as_deref()
            .unwrap_or(bare)
            .parse()
            .map_err(|_| InvalidAddress::Unreadable(text.to_owned()))?;
        if address.ip().is_loopback() {
            Ok(Self::Loopback(address))
        } else {
            Err(InvalidAddress::NotLoopback(address))
        }
    }
}

impl TryFrom<String> for Address {
    type Error = InvalidAddress;

    fn try_from(text: String) -> Result<Self, InvalidAddress> {
        text.parse()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loopback(address) => write!(f, "http://{address}"),
            Self::Socket(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests;

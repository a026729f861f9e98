//! Addresses as people and platforms write them: an IP address or a DNS name, with a port.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;
use std::time::Duration;
use std::{fmt, io};

use serde::Deserialize;
use tokio::time::timeout;
use tracing::debug;

/// A resolver that has lost its first server answers after five seconds.
const RESOLVE_MAX: Duration = Duration::from_secs(6);

/// RFC 1035, section 2.3.4.
const NAME_BYTES_MAX: usize = 254;

/// `10.0.0.7:5002`, `[fd00::7]:5002` or `core.example:5002`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub enum Address {
    Ip(SocketAddr),
    Name { host: String, port: u16 },
}

/// The text is not an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not an address: write HOST:PORT, such as core.example:5002, 10.0.0.7:5002 or [fd00::7]:5002"
)]
pub struct InvalidAddress(String);

// === impl Address ===

impl Address {
    /// Like `parse`, for a text that may lack the port.
    pub fn with_default_port(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        match bare.parse::<IpAddr>() {
            Ok(ip) => Ok(Self::Ip(SocketAddr::new(ip, port))),
            Err(_) if is_name(text) => Ok(Self::Name { host: text.to_ascii_lowercase(), port }),
            Err(_) => text.parse(),
        }
    }

    pub fn port(&self) -> u16 {
        match self {
            Self::Ip(address) => address.port(),
            Self::Name { port, .. } => *port,
        }
    }

    pub fn is_name(&self) -> bool {
        matches!(self, Self::Name { .. })
    }

    /// What the name stands for now: at least one address, IPv4 first. Blocks.
    pub fn resolve_now(&self) -> io::Result<Vec<SocketAddr>> {
        let (host, port) = match self {
            Self::Ip(address) => return Ok(vec![*address]),
            Self::Name { host, port } => (host.as_str(), *port),
        };
        let unknown =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot resolve {host}: {error}"));
        let mut found: Vec<_> = (host, port).to_socket_addrs().map_err(unknown)?.collect();
        found.sort_by_key(SocketAddr::is_ipv6);
        if found.is_empty() { Err(unknown(io::ErrorKind::NotFound.into())) } else { Ok(found) }
    }

    /// The first of [`resolve_now`](Self::resolve_now), for an address to listen on.
    pub fn resolve_first(&self) -> io::Result<SocketAddr> {
        self.resolve_now()?.first().copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// [`resolve_now`](Self::resolve_now), on another thread and within a time limit.
    pub async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        if !self.is_name() {
            return self.resolve_now();
        }
        // Not a task of the runtime, which would wait for the resolver before the process exits.
        let (address, (answer, answered)) = (self.clone(), tokio::sync::oneshot::channel());
        std::thread::Builder::new().spawn(move || answer.send(address.resolve_now()))?;
        let late = || io::Error::new(io::ErrorKind::TimedOut, format!("cannot resolve {self} in time"));
        timeout(RESOLVE_MAX, answered).await.map_err(|_| late())?.map_err(|_| late())?
    }
}

/// What all of them stand for now, in their order and each once. Names that do not resolve are left out.
pub(crate) async fn resolve_all(addresses: &[Address]) -> Vec<SocketAddr> {
    let mut all = Vec::new();
    for found in futures::future::join_all(addresses.iter().map(Address::resolve)).await {
        for address in found.inspect_err(|error| debug!(%error, "A name is left out")).unwrap_or_default() {
            if !all.contains(&address) {
                all.push(address);
            }
        }
    }
    all
}

/// Underscores are not for hosts, but Compose has them. A last label of digits is a mistyped IP address.
fn is_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let mut labels = text.strip_suffix('.').unwrap_or(text).rsplit('.');
    let is_last = |label: &str| is_label(label) && !label.bytes().all(|byte| byte.is_ascii_digit());
    text.len() <= NAME_BYTES_MAX && labels.next().is_some_and(is_last) && labels.all(is_label)
}

impl FromStr for Address {
    type Err = InvalidAddress;

    fn from_str(text: &str) -> Result<Self, InvalidAddress> {
        let named = || {
            let (host, port) = text.rsplit_once(':').filter(|(host, _)| is_name(host))?;
            Some(Self::Name { host: host.to_ascii_lowercase(), port: port.parse().ok()? })
        };
        // A template that writes `[$(POD_IP)]:PORT` does not know the family.
        let bracketed = || text.strip_prefix('[')?.replacen("]:", ":", 1).parse().ok().map(SocketAddr::V4);
        text.parse()
            .ok()
            .or_else(bracketed)
            .map(Self::Ip)
            .or_else(named)
            .ok_or_else(|| InvalidAddress(text.to_owned()))
    }
}

impl TryFrom<String> for Address {
    type Error = InvalidAddress;

    fn try_from(text: String) -> Result<Self, InvalidAddress> {
        text.parse()
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self::Ip(address)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(address) => address.fmt(f),
            Self::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;

    #[test]
    fn what_platforms_write_is_read_and_typing_errors_are_not() {
        for (text, read) in [
            ("10.0.0.7", "10.0.0.7:9"),
            ("fd00::7", "[fd00::7]:9"),
            ("[fd00::7]", "[fd00::7]:9"),
            ("[10.0.0.7]:1", "10.0.0.7:1"),
            ("[fd00::7]:1", "[fd00::7]:1"),
            ("Mesh.default.svc.", "mesh.default.svc.:9"),
            ("shop_core_1:5002", "shop_core_1:5002"),
        ] {
            assert_eq!(Address::with_default_port(text, 9).unwrap().to_string(), read);
        }
        for text in ["", ":1", "10.0.0.256:1", "10.0.7", "a..b:1", "a:65536", "a:", "http://a:1", "a b:1"] {
            assert!(Address::with_default_port(text, 9).is_err(), "{text:?}");
        }
        assert!("core".parse::<Address>().is_err(), "the port is missing");
    }

    #[test]
    fn whatever_is_read_is_written_so_that_it_reads_the_same() {
        let (mut rng, mut read) = (SmallRng::seed_from_u64(1), 0);
        for _ in 0..20_000 {
            let parts = ["a", "F", "0", "1", ".", ":", "::", "[", "]", "-", "é"];
            let text: String =
                (0..rng.random_range(0..9)).map(|_| *parts.choose(&mut rng).unwrap()).collect();
            if let Ok(address) = Address::with_default_port(&text, 9) {
                assert_eq!(address.to_string().parse(), Ok(address), "{text:?}");
                read += 1;
            }
        }
        assert!(read > 500, "{read}");
    }
}

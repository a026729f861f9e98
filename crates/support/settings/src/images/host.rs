//! An address at which the names of images need no prefix.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use serde::Deserialize;

/// `NAME`, `NAME:PORT` or `:PORT`. What it leaves out matches anything.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Host {
    /// In lower case.
    pub name: Option<String>,
    pub port: Option<u16>,
}

impl Host {
    /// The hosts that match a request, the closest first. `listener` is the port at which it has arrived.
    pub fn matching(self, listener: Option<u16>) -> impl Iterator<Item = Self> {
        let of_port = |port| Self { name: None, port: Some(port) };
        let whole = self.port.map(|_| self.clone());
        let of_name = Self { name: self.name, port: None };
        [whole, self.port.map(of_port), listener.map(of_port), Some(of_name)].into_iter().flatten()
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("\"{text:.80}\" is no host: write docker.example.org, example.org:8082 or :8082");
        let (name, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((name, port)) => {
                (name, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(invalid)?))
            }
            None => (text, None),
        };
        let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
        let address = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let is_valid = match address {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => {
                name.len() <= 253 && name.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
            }
        };
        // A number alone is meant as a port.
        if !is_valid || (port.is_none() && name.bytes().all(|it| it.is_ascii_digit())) {
            return Err(invalid());
        }
        Ok(Self { name: Some(name).filter(|name| !name.is_empty()), port })
    }
}

impl TryFrom<String> for Host {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.as_deref().unwrap_or_default())?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

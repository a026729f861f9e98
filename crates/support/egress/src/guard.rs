//! Which addresses may be reached: public ones, and those that the operator allows.
//!
//! Anyone who can configure or influence the host name of a request must not be able to make this process talk to what
//! only it can reach: itself, its network, a cloud's metadata service. The guard checks addresses, not names.
//! Connections use a resolver that returns only addresses which the guard has allowed, so a name that resolves
//! differently the second time (DNS rebinding) gains nothing.

mod resolver;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;
use serde::Deserialize;

pub use resolver::GuardedResolver;

/// Allows public addresses and the given exceptions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guard {
    allowed: Vec<Network>,
}

/// An address range in CIDR notation: `10.1.0.0/16`, `fd00::/8`, or one address.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Network(IpNet);

/// The address must not be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{address} is {kind}; add its network to the allowed ones to reach it: --upstream-allow of a repository, GOSSAMER_EGRESS_ALLOW of the plugin, its agent or the command, or `allow` of a webhook or cache"
)]
pub struct Forbidden {
    pub address: IpAddr,
    pub kind: &'static str,
}

/// The text is not a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a network must be an address and a prefix length, such as 10.1.0.0/16, with no bit set after the prefix"
)]
pub struct InvalidNetwork;

/// IPv4 networks that are not public (RFC 6890 and its registry, and addresses that clouds use internally).
const V4: &[(Ipv4Addr, u8, &str)] = &[
    (Ipv4Addr::new(0, 0, 0, 0), 8, "reserved for this network"),
    (Ipv4Addr::new(10, 0, 0, 0), 8, "private"),
    (Ipv4Addr::new(100, 64, 0, 0), 10, "carrier-grade NAT"),
    (Ipv4Addr::new(127, 0, 0, 0), 8, "loopback"),
    (Ipv4Addr::new(169, 254, 0, 0), 16, "link-local, which includes cloud metadata services"),
    (Ipv4Addr::new(172, 16, 0, 0), 12, "private"),
    (Ipv4Addr::new(192, 0, 0, 0), 24, "reserved for protocols"),
    (Ipv4Addr::new(192, 0, 2, 0), 24, "reserved for documentation"),
    (Ipv4Addr::new(192, 88, 99, 0), 24, "a 6to4 relay"),
    (Ipv4Addr::new(192, 168, 0, 0), 16, "private"),
    (Ipv4Addr::new(198, 18, 0, 0), 15, "reserved for benchmarks"),
    (Ipv4Addr::new(198, 51, 100, 0), 24, "reserved for documentation"),
    (Ipv4Addr::new(203, 0, 113, 0), 24, "reserved for documentation"),
    (Ipv4Addr::new(224, 0, 0, 0), 4, "multicast"),
    (Ipv4Addr::new(240, 0, 0, 0), 4, "reserved"),
    (Ipv4Addr::new(168, 63, 129, 16), 32, "internal to a cloud"),
];

/// IPv6 networks within 2000::/3 that are not public. Nothing outside 2000::/3 is public either.
const V6: &[(Ipv6Addr, u8, &str)] = &[
    (Ipv6Addr::new(0x2001, 0, 0, 0, 0, 0, 0, 0), 23, "reserved for protocols"),
    (Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0), 32, "reserved for documentation"),
    (Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 0), 20, "reserved for documentation"),
];

// === impl Guard ===

impl Guard {
    pub fn allowing(allowed: impl Into<Vec<Network>>) -> Self {
        Self { allowed: allowed.into() }
    }

    /// Allows every address, for URLs that only the operator chooses.
    pub fn open() -> Self {
        let all = |address| Network(IpNet::new_assert(address, 0));
        Self::allowing([all(Ipv4Addr::UNSPECIFIED.into()), all(Ipv6Addr::UNSPECIFIED.into())])
    }

    /// With the exceptions in `GOSSAMER_EGRESS_ALLOW`, separated by commas; none by default.
    pub fn from_env() -> Result<Self, InvalidNetwork> {
        // Variable `GOSSAMER_EGRESS_ALLOW`: The private networks that plugins and `gossamer plugin install` may reach,
        // such as `10.1.0.0/16,fd00::/8`.
        let text = std::env::var("GOSSAMER_EGRESS_ALLOW").unwrap_or_default();
        let networks = text.split(',').map(str::trim).filter(|network| !network.is_empty());
        Ok(Self { allowed: networks.map(str::parse).collect::<Result<_, _>>()? })
    }

    /// Also allows these addresses, for a host that the operator named in person.
    #[must_use]
    pub fn and(mut self, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.allowed.extend(addresses.into_iter().map(Network::from));
        self
    }

    pub(crate) fn and_networks(mut self, networks: Vec<Network>) -> Self {
        self.allowed.extend(networks);
        self
    }

    /// Whether the address may be reached.
    pub fn check(&self, address: IpAddr) -> Result<(), Forbidden> {
        let forbidden = |kind| Forbidden { address, kind };
        if self.allowed.iter().any(|network| network.contains(address)) {
            return Ok(());
        }
        match address {
            IpAddr::V4(v4) => v4_kind(v4).map_or(Ok(()), |kind| Err(forbidden(kind))),
            IpAddr::V6(v6) => match embedded(v6) {
                Some(v4) => self.check(IpAddr::V4(v4)).map_err(|inner| forbidden(inner.kind)),
                None => v6_kind(v6).map_or(Ok(()), |kind| Err(forbidden(kind))),
            },
        }
    }
}

fn v4_kind(address: Ipv4Addr) -> Option<&'static str> {
    let within = |(network, bits, _): &&(Ipv4Addr, u8, &str)| {
        ipnet::Ipv4Net::new_assert(*network, *bits).contains(&address)
    };
    V4.iter().find(within).map(|(.., kind)| *kind)
}

fn v6_kind(address: Ipv6Addr) -> Option<&'static str> {
    let within = |(network, bits, _): &&(Ipv6Addr, u8, &str)| {
        ipnet::Ipv6Net::new_assert(*network, *bits).contains(&address)
    };
    let [first, ..] = address.segments();
    match first {
        _ if address.is_loopback() => Some("loopback"),
        _ if address.is_unspecified() => Some("unspecified"),
        0xfc00..=0xfdff => Some("private"),
        0xfe80..=0xfeff => Some("link-local"),
        0xff00.. => Some("multicast"),
        0x2000..=0x3fff => V6.iter().find(within).map(|(.., kind)| *kind),
        _ => Some("reserved"),
    }
}

/// The IPv4 address embedded in an IPv6 address: mapped (RFC 4291), translated (RFC 6052) or 6to4 (RFC 3056).
fn embedded(address: Ipv6Addr) -> Option<Ipv4Addr> {
    let from = |high: u16, low: u16| Ipv4Addr::from((u32::from(high) << 16) | u32::from(low));
    match address.segments() {
        [0, 0, 0, 0, 0, 0xffff, high, low] | [0x64, 0xff9b, 0, 0, 0, 0, high, low] => Some(from(high, low)),
        [0x2002, high, low, ..] => Some(from(high, low)),
        _ => None,
    }
}

// === impl Network ===

impl Network {
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }
}

/// The network of one address.
impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        Self(address.into())
    }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Self, InvalidNetwork> {
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.parse().map_err(|_| InvalidNetwork)?;
        let Some(bits) = bits else { return Ok(address.into()) };
        let network = bits.parse().ok().and_then(|bits| IpNet::new(address, bits).ok());
        network.filter(|network| network.network() == address).map(Self).ok_or(InvalidNetwork)
    }
}

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error: InvalidNetwork| format!("{text:?}: {error}"))
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

#[cfg(test)]
mod tests;

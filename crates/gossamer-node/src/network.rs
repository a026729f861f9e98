//! The address at which others reach this node, while the network comes, goes and changes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_wire::Role;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::address::{Address, resolve_all};

/// Hosts that no network has (RFC 5737, RFC 3849), so the default routes lead there.
const ELSEWHERE: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)), 1),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 1),
];

/// How often a node checks its address. That takes a few system calls, and a query only if it advertises a name.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The same for one of an agent's many processes, while it sees a core.
const SUPERVISED_CHECK_EVERY: Duration = Duration::from_secs(10);

/// Every how many checks a node that waits for a network says so.
const WARN_EVERY: u32 = 10;

/// What the operator has said about a node's addresses.
#[derive(Clone, Debug, Default)]
pub struct Network {
    /// `None` for any port, on every interface or, in a mesh on loopback, only there.
    pub bind: Option<SocketAddr>,
    /// What others dial. Port 0 stands for the bound one.
    pub advertise: Option<Address>,
    /// Where cores may be.
    pub seeds: Vec<Address>,
    /// Without a route to a seed, a core takes the default route. Any other node waits for one.
    pub is_core: bool,
}

/// A node's IP address, and how it was found.
#[derive(Clone, Debug)]
pub struct Place {
    pub network: Network,
    pub ip: IpAddr,
}

// === impl Network ===

impl Network {
    /// Finds the node's address, and waits for a route or a name that is not there yet.
    ///
    /// # Errors
    /// Says what is missing once `patience` is over.
    pub async fn locate(self, patience: Duration) -> io::Result<Place> {
        let (began, mut checks) = (Instant::now(), 0_u32);
        loop {
            match self.candidates().await {
                Ok(Candidates { first, .. }) => return Ok(Place { network: self, ip: first }),
                Err(error) if began.elapsed() >= patience => return Err(error),
                Err(error) if checks.is_multiple_of(WARN_EVERY) => warn!(%error, "Waiting for the network"),
                Err(_) => {}
            }
            checks = checks.wrapping_add(1);
            sleep(CHECK_EVERY).await;
        }
    }

    async fn candidates(&self) -> io::Result<Candidates> {
        let bound = self.bind.map(|bind| bind.ip()).filter(|ip| !ip.is_unspecified());
        let found = match (&self.advertise, bound) {
            (Some(Address::Ip(address)), _) => vec![address.ip()],
            (Some(name @ Address::Name { host, .. }), _) => {
                let mut found: Vec<_> = name.resolve().await?.iter().map(SocketAddr::ip).collect();
                // Debian gives a host's own name the address 127.0.1.1.
                if found.iter().all(IpAddr::is_loopback) && host != "localhost" && bound.is_none() {
                    found = self.outward().await.map_or(found, |ip| vec![ip]);
                }
                // A name may stand for all cores, or for a NAT in front of this one.
                let own: Vec<_> = found.iter().copied().filter(|ip| is_local(*ip)).collect();
                if own.is_empty() { found } else { own }
            }
            (None, Some(ip)) => vec![ip],
            (None, None) => self.outward().await.into_iter().collect(),
        };
        let first = found.first().copied().ok_or_else(|| self.no_route())?;
        Ok(Candidates { first, all: found })
    }

    /// Our own address on the route to the first seed that has one.
    async fn outward(&self) -> Option<IpAddr> {
        let (names, ips): (Vec<_>, Vec<_>) = self.seeds.iter().cloned().partition(Address::is_name);
        // Addresses come from the cores themselves, so they are of the family in which these listen.
        for seeds in [ips, names] {
            if let Some(ip) = resolve_all(&seeds).await.iter().find_map(source_towards) {
                return Some(ip);
            }
        }
        if !self.is_core {
            return self.seeds.is_empty().then_some(Ipv4Addr::LOCALHOST.into());
        }
        let [v4, v6] = ELSEWHERE;
        let prefers_v6 = self.bind.is_some_and(|bind| bind.is_ipv6());
        if prefers_v6 { [v6, v4] } else { [v4, v6] }.iter().find_map(source_towards)
    }

    fn no_route(&self) -> io::Error {
        let seeds: Vec<_> = self.seeds.iter().map(ToString::to_string).collect();
        let reason = if self.is_core {
            "no route tells at which address others reach this core: set `cluster.advertise`".to_owned()
        } else {
            format!("there is no route to {}", seeds.join(", "))
        };
        io::Error::new(io::ErrorKind::NetworkUnreachable, reason)
    }
}

/// The addresses that would be right; `first` is the best.
struct Candidates {
    first: IpAddr,
    all: Vec<IpAddr>,
}

// === impl Place ===

impl Place {
    /// The address to bind for `wanted`. `0.0.0.0` stands for every interface, so without IPv4 it becomes `[::]`.
    pub fn bind_for(&self, wanted: Option<SocketAddr>) -> SocketAddr {
        let any = if self.ip.is_ipv4() {
            IpAddr::from(Ipv4Addr::UNSPECIFIED)
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        match wanted {
            Some(wanted) if wanted.ip() == Ipv4Addr::UNSPECIFIED => SocketAddr::new(any, wanted.port()),
            Some(wanted) => wanted,
            None if self.ip.is_loopback() && self.network.advertise.is_none() => SocketAddr::new(self.ip, 0),
            None => SocketAddr::new(any, 0),
        }
    }

    /// What others dial for a socket that is bound to `bound`, while the node's address is `ip`.
    pub fn advertised(&self, bound: SocketAddr, ip: IpAddr) -> SocketAddr {
        match self.network.advertise.as_ref().map(Address::port) {
            None if !bound.ip().is_unspecified() => bound,
            None | Some(0) => SocketAddr::new(ip, bound.port()),
            Some(port) => SocketAddr::new(ip, port),
        }
    }

    /// Moves the node when its address is no longer right. Never returns.
    pub(crate) async fn follow(&self, cluster: &Cluster) {
        let Network { bind, advertise, is_core, .. } = &self.network;
        let is_named = advertise.as_ref().is_some_and(Address::is_name);
        let is_bound = self.bind_for(*bind).ip().is_unspecified();
        if !is_named && (advertise.is_some() || !is_bound) {
            return std::future::pending().await;
        }
        let (is_supervised, mut views) = (crate::settings::is_supervised(), cluster.watch());
        loop {
            let next = tokio::time::Instant::now() + CHECK_EVERY;
            if is_supervised {
                let lost = views.wait_for(|view| view.having(&Role::Core).next().is_none());
                drop(tokio::time::timeout(SUPERVISED_CHECK_EVERY, lost).await);
            }
            tokio::time::sleep_until(next).await;
            let present = cluster.local_addr();
            let is_cut_off = !is_core && cluster.view().having(&Role::Core).next().is_none();
            // A new route, such as a VPN's, is no reason to leave an address that works.
            if !is_named && !is_cut_off && is_local(present.ip()) {
                continue;
            }
            let Ok(Candidates { all, .. }) = self.network.candidates().await else { continue };
            // The sockets are of one family.
            let next = all.iter().find(|ip| ip.is_ipv4() == present.is_ipv4());
            if let Some(ip) = next.filter(|_| !all.contains(&present.ip())) {
                info!(from = %present.ip(), to = %ip, "The address of this node has changed");
                cluster.move_to(SocketAddr::new(*ip, present.port()));
            }
        }
    }
}

/// Connecting a UDP socket sends nothing.
fn source_towards(target: &SocketAddr) -> Option<IpAddr> {
    let any = if target.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    // IPv6 falls back on addresses that no other host can dial, until the real one is confirmed.
    let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let is_usable =
        !ip.is_unspecified() && !is_link_local && (!ip.is_loopback() || target.ip().is_loopback());
    is_usable.then_some(ip)
}

fn is_local(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[tokio::test]
    async fn in_a_mesh_on_loopback_a_node_listens_only_there() {
        for seed in ["127.0.0.1:4100", "localhost:4100"] {
            let network = Network { seeds: vec![seed.parse().unwrap()], ..Network::default() };
            let place = network.locate(Duration::ZERO).await.unwrap();
            assert_eq!(place.bind_for(None), address("127.0.0.1:0"));
        }
    }

    #[test]
    fn others_dial_what_is_advertised_else_what_is_bound_else_the_address_of_the_route() {
        let ip = address("192.0.2.1:0").ip();
        for (advertise, bound, dialled) in [
            (None, "0.0.0.0:7", "192.0.2.1:7"),
            (None, "192.0.2.9:7", "192.0.2.9:7"),
            (Some("nat:0"), "192.0.2.9:7", "192.0.2.1:7"),
            (Some("nat:8"), "[::]:7", "192.0.2.1:8"),
        ] {
            let network =
                Network { advertise: advertise.map(|text| text.parse().unwrap()), ..Network::default() };
            assert_eq!(Place { network, ip }.advertised(address(bound), ip), address(dialled));
        }
    }
}

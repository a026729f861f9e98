//! Ports for servers that must have the same one after a restart, or cannot be asked which one the kernel gave them.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::net::TcpSocket;

/// Servers with well-known ports have lower ones.
const FIRST: u32 = 10_000;

/// A port of this machine, for TCP and UDP, that nobody else is given even while nothing listens there. A port that the
/// kernel chose may go to another process as soon as it is free, and tests start many of them.
pub fn reserve() -> u16 {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let span = first_of_kernel().saturating_sub(FIRST).max(1_000);
    // Test processes that run at the same time begin in different places.
    let start = std::process::id().wrapping_mul(7_919) % span;
    let ports = std::iter::repeat_with(|| FIRST + (start + COUNT.fetch_add(1, Ordering::Relaxed)) % span);
    let mut free = ports.take(span as usize).filter_map(|port| u16::try_from(port).ok()).filter(is_free);
    free.next().expect("a port is free")
}

/// The lowest port that the kernel chooses on its own.
fn first_of_kernel() -> u32 {
    let range = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    range.split_whitespace().next().and_then(|first| first.parse().ok()).unwrap_or(32_768)
}

fn is_free(port: &u16) -> bool {
    let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, *port));
    // It must not listen: a child that another thread is starting has a copy for a moment, which would keep the port.
    let tcp = TcpSocket::new_v4().unwrap();
    tcp.set_reuseaddr(true).unwrap();
    tcp.bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

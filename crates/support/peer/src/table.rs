//! Searches the list of all sockets. (proc_net(5))

use std::fs;
use std::net::{IpAddr, SocketAddr};

use crate::Peer;

pub(crate) fn find(local: SocketAddr, remote: SocketAddr) -> Option<Peer> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|file| {
        let table = fs::read_to_string(file).ok()?;
        table.lines().find_map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            let [_, source, destination, _, _, _, _, user, _, inode, ..] = fields.as_slice() else {
                return None;
            };
            let peer = Peer { user: user.parse().ok()?, inode: inode.parse().ok()? };
            (address(source)? == remote && address(destination)? == local).then_some(peer)
        })
    })
}

/// The kernel prints each four bytes of an address as a number of this machine.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..host.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(host.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let host = match <[u8; 4]>::try_from(bytes) {
        Ok(short) => IpAddr::from(short),
        Err(long) => IpAddr::from(<[u8; 16]>::try_from(long).ok()?),
    };
    Some(SocketAddr::new(host.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

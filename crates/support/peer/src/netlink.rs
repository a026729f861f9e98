//! Looks one socket up by its addresses. (sock_diag(7))

use std::net::{IpAddr, SocketAddr};

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

use crate::Peer;

const BY_FAMILY: u16 = 20;
const IS_REQUEST: u16 = 1;
const TCP: u8 = 6;

/// The size of `nlmsghdr` and `inet_diag_req_v2` together.
const REQUEST_BYTES: u32 = 72;

// Where `nlmsghdr` and `inet_diag_msg` have their fields in an answer.
const KIND_AT: usize = 4;
const DESTINATION_PORT_AT: usize = 22;
const USER_AT: usize = 80;
const INODE_AT: usize = 84;

pub(crate) fn find(local: SocketAddr, remote: SocketAddr) -> Option<Peer> {
    let protocol = Some(netlink::SOCK_DIAG);
    let socket =
        socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol).ok()?;
    send(&socket, &request(remote, local)?, SendFlags::empty()).ok()?;
    let mut answer = [0; 1024];
    // The kernel has answered before `send` returns.
    recv(&socket, &mut answer, RecvFlags::DONTWAIT).ok()?;
    let is_found = u16::from_ne_bytes(field(&answer, KIND_AT)?) == BY_FAMILY;
    // Without such a connection, the kernel names whoever listens at the address.
    let is_connected = u16::from_be_bytes(field(&answer, DESTINATION_PORT_AT)?) == local.port();
    let user = u32::from_ne_bytes(field(&answer, USER_AT)?);
    let inode = u32::from_ne_bytes(field(&answer, INODE_AT)?);
    (is_found && is_connected).then_some(Peer { user, inode })
}

fn request(source: SocketAddr, destination: SocketAddr) -> Option<Vec<u8>> {
    let family = if source.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let mut bytes = Vec::new();
    bytes.extend(REQUEST_BYTES.to_ne_bytes());
    bytes.extend(BY_FAMILY.to_ne_bytes());
    bytes.extend(IS_REQUEST.to_ne_bytes());
    let sequence_and_sender = [0; 8];
    bytes.extend(sequence_and_sender);
    bytes.extend([u8::try_from(family.as_raw()).ok()?, TCP, 0, 0]);
    let all_states = [u8::MAX; 4];
    bytes.extend(all_states);
    bytes.extend(source.port().to_be_bytes());
    bytes.extend(destination.port().to_be_bytes());
    for address in [source.ip(), destination.ip()] {
        match address {
            IpAddr::V4(address) => bytes.extend(address.octets().into_iter().chain([0; 12])),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
    }
    let any_interface = [0; 4];
    bytes.extend(any_interface);
    let no_cookie = [u8::MAX; 8];
    bytes.extend(no_cookie);
    Some(bytes)
}

fn field<const N: usize>(answer: &[u8], at: usize) -> Option<[u8; N]> {
    answer.get(at..)?.first_chunk().copied()
}

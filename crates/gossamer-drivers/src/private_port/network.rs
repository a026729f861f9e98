//! The executor's part: a thread in a network of its own, which makes the sockets of the task's port and of its host.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::net::sockopt::socket_peercred;
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, sendmsg,
    socket_with,
};
use rustix::thread::{CapabilitySet, UnshareFlags, capabilities, unshare_unsafe};

use super::PrivatePort;
use super::binding::Bindings;
use crate::error::checked;
use crate::executor::files;

/// After a failure that may repeat at once, such as a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// Gives the port to the programs that this thread starts from now on. The process must have no other thread.
pub(crate) fn open(port: &PrivatePort, host: i32) -> io::Result<()> {
    let requests = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&port.name)?)?;
    let needed = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::SYS_PTRACE;
    if !capabilities(None)?.effective.contains(needed) {
        files::enter_user_namespace().map_err(about("a user namespace"))?;
    }
    let (tell, entered) = mpsc::channel();
    let (give, given) = mpsc::channel();
    let address = port.address;
    thread::Builder::new().spawn(move || {
        drop(tell.send(enter()));
        if let Ok(bindings) = given.recv() {
            serve(&bindings, &requests, address, host);
        }
    })?;
    entered.recv().map_err(io::Error::other)?.map_err(about("a network namespace"))?;
    // Only now, so that a failure leaves no filter behind that nobody answers.
    give.send(Bindings::intercept().map_err(about("seccomp"))?).map_err(|_| io::ErrorKind::BrokenPipe.into())
}

fn about(what: &'static str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{what}: {error}"))
}

/// Moves this thread into a new network, which has only loopback. (network_namespaces(7), netdevice(7))
#[expect(unsafe_code, reason = "rustix leaves other threads to its callers, and does not wrap this request")]
fn enter() -> io::Result<()> {
    // SAFETY: file descriptors stay shared with the other thread.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    let mut ifr_name = [0; libc::IFNAMSIZ];
    ifr_name
        .iter_mut()
        .zip(b"lo")
        .for_each(|(place, letter)| *place = libc::c_char::from_ne_bytes([*letter]));
    let ifru_flags = libc::c_short::try_from(libc::IFF_UP).map_err(io::Error::other)?;
    let request = libc::ifreq { ifr_name, ifr_ifru: libc::__c_anonymous_ifr_ifru { ifru_flags } };
    // SAFETY: the kernel reads one `ifreq`.
    checked(unsafe {
        libc::syscall(libc::SYS_ioctl, socket.as_raw_fd(), libc::SIOCSIFFLAGS, &raw const request)
    })
    .map(drop)
}

fn serve(bindings: &Bindings, requests: &UnixListener, address: std::net::SocketAddr, host: i32) {
    loop {
        let mut watched = [PollFd::new(bindings, PollFlags::IN), PollFd::new(requests, PollFlags::IN)];
        let served = poll(&mut watched, None).map_err(io::Error::from).and_then(|_| {
            let [is_binding, is_requested] =
                watched.each_ref().map(|one| one.revents().contains(PollFlags::IN));
            if is_binding {
                bindings.answer(address.port())?;
            }
            if is_requested { hand_over(requests, address, host) } else { Ok(()) }
        });
        if served.is_err() {
            thread::sleep(PAUSE);
        }
    }
}

fn hand_over(requests: &UnixListener, address: std::net::SocketAddr, host: i32) -> io::Result<()> {
    let (client, _) = requests.accept()?;
    if socket_peercred(&client)?.pid.as_raw_nonzero().get() != host {
        return Ok(());
    }
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket: OwnedFd =
        socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    let sockets = [socket.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    sendmsg(&client, &[IoSlice::new(&[0])], &mut control, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
    Ok(())
}

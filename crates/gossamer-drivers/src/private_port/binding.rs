//! Holds up each `bind` of a task, and replaces the socket that is about to get its port. (seccomp_unotify(2))
//!
//! This is no guard against the task: a program that evades it only opens its own port, and its host cannot reach it.

use std::fs::{self, File};
use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};
use std::os::unix::fs::FileExt as _;

use libc::{seccomp_data, seccomp_notif, seccomp_notif_addfd, seccomp_notif_resp, sock_filter, sock_fprog};
use rustix::fs::OFlags;
use rustix::net::sockopt::{set_socket_reuseaddr, set_socket_reuseport, set_tcp_nodelay};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

use crate::error::checked;

// The values of linux/filter.h.
const LOAD_WORD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

// The requests of linux/seccomp.h.
const RECEIVE: u32 = 0xc050_2100;
const SEND: u32 = 0xc018_2101;
const ADD_DESCRIPTOR: u32 = 0x4018_2103;
const GO_ON: u32 = 1;
const REPLACE: u32 = 1;

/// The calls that wait for an answer.
pub(super) struct Bindings(OwnedFd);

impl Bindings {
    /// For this thread and the programs that it starts.
    #[expect(unsafe_code, reason = "neither rustix nor libc wraps seccomp")]
    pub(super) fn intercept() -> io::Result<Self> {
        let number = u32::try_from(libc::SYS_bind).map_err(io::Error::other)?;
        let place = u32::try_from(offset_of!(seccomp_data, nr)).map_err(io::Error::other)?;
        let mut steps = [
            sock_filter { code: LOAD_WORD, jt: 0, jf: 0, k: place },
            sock_filter { code: JUMP_IF_EQUAL, jt: 0, jf: 1, k: number },
            sock_filter { code: RETURN, jt: 0, jf: 0, k: libc::SECCOMP_RET_USER_NOTIF },
            sock_filter { code: RETURN, jt: 0, jf: 0, k: libc::SECCOMP_RET_ALLOW },
        ];
        let len = u16::try_from(steps.len()).map_err(io::Error::other)?;
        let filter = sock_fprog { len, filter: steps.as_mut_ptr() };
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: the kernel reads the filter with its steps, and returns a descriptor that nothing else owns.
        let bindings = unsafe {
            let listener =
                libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const filter);
            Self(OwnedFd::from_raw_fd(checked(listener)?))
        };
        // Before Linux 5.9 this request is unknown. Since then, only the call that it names is.
        match bindings.replace(0, 0, bindings.as_fd(), 0) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                Err(io::Error::other("it needs Linux 5.9"))
            }
            Ok(()) | Err(_) => Ok(bindings),
        }
    }

    /// Lets the next call go on: with a socket of this thread's network, if it is for `port`.
    pub(super) fn answer(&self, port: u16) -> io::Result<()> {
        let data = seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
        let mut call = seccomp_notif { id: 0, pid: 0, flags: 0, data };
        self.request(RECEIVE, &mut call)?;
        let replaced = family_at(&call, port).map_or(Ok(()), |family| self.replace_socket(&call, family));
        // If it went on with its own socket, everybody could connect.
        let error = replaced.err().map(|error| -error.raw_os_error().unwrap_or(libc::EIO));
        let flags = if error.is_some() { 0 } else { GO_ON };
        self.request(SEND, &mut seccomp_notif_resp { id: call.id, val: 0, error: error.unwrap_or(0), flags })
    }

    fn replace_socket(&self, call: &seccomp_notif, family: AddressFamily) -> io::Result<()> {
        let [number, ..] = call.data.args;
        let about = fs::read_to_string(format!("/proc/{}/fdinfo/{number}", call.pid))?;
        let flags =
            about.lines().find_map(|line| u32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
        let flags = OFlags::from_bits_retain(flags.unwrap_or_default());
        let mut own = SocketFlags::CLOEXEC;
        own.set(SocketFlags::NONBLOCK, flags.contains(OFlags::NONBLOCK));
        let socket = socket_with(family, SocketType::STREAM, own, None)?;
        // The options that servers set before they bind. In this network, none can do harm.
        set_socket_reuseaddr(&socket, true)?;
        set_socket_reuseport(&socket, true)?;
        set_tcp_nodelay(&socket, true)?;
        let number = u32::try_from(number).map_err(io::Error::other)?;
        self.replace(call.id, number, socket.as_fd(), (flags & OFlags::CLOEXEC).bits())
    }

    fn replace(&self, id: u64, newfd: u32, by: BorrowedFd<'_>, newfd_flags: u32) -> io::Result<()> {
        let srcfd = by.as_raw_fd().cast_unsigned();
        self.request(
            ADD_DESCRIPTOR,
            &mut seccomp_notif_addfd { id, flags: REPLACE, srcfd, newfd, newfd_flags },
        )
    }

    #[expect(unsafe_code, reason = "neither rustix nor libc wraps seccomp")]
    fn request<T>(&self, request: u32, argument: &mut T) -> io::Result<()> {
        // SAFETY: each request of this file comes with the type that the kernel reads or writes for it.
        checked(unsafe { libc::syscall(libc::SYS_ioctl, self.0.as_raw_fd(), request, &raw mut *argument) })
            .map(drop)
    }
}

impl AsFd for Bindings {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The family of the address, if the call binds a TCP socket to `port`.
fn family_at(call: &seccomp_notif, port: u16) -> Option<AddressFamily> {
    let [number, address, ..] = call.data.args;
    // The addresses of both families begin with these two fields.
    let mut fields = [[0; 2]; 2];
    File::open(format!("/proc/{}/mem", call.pid))
        .ok()?
        .read_exact_at(fields.as_flattened_mut(), address)
        .ok()?;
    let [family, wanted] = fields;
    let family = AddressFamily::from_raw(u16::from_ne_bytes(family));
    if ![AddressFamily::INET, AddressFamily::INET6].contains(&family) || u16::from_be_bytes(wanted) != port {
        return None;
    }
    let mut name = [0; 32];
    let socket = format!("/proc/{}/fd/{number}", call.pid);
    rustix::fs::getxattr(socket, "system.sockprotoname", &mut name).ok()?;
    (name.starts_with(b"TCP") || name.starts_with(b"MPTCP")).then_some(family)
}

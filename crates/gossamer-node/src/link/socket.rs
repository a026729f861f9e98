//! Reads what the kernel has counted on a TCP connection.

use tokio::net::TcpStream;

use super::progress::Tcp;

/// `None` if the kernel keeps no such counts.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix has neither TCP_INFO nor SIOCOUTQ")]
pub(super) fn counters(socket: &TcpStream) -> Option<Tcp> {
    use std::os::fd::AsRawFd as _;
    use std::time::Duration;

    let descriptor = socket.as_raw_fd();
    // SAFETY: the struct consists of integers. An older kernel leaves the fields that it does not know at zero.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the socket is open while it is borrowed, and the kernel writes at most `length` bytes to `info`.
    let status = unsafe {
        libc::getsockopt(
            descriptor,
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut length,
        )
    };
    // Bytes of the TLS handshake have been acknowledged, so zero means that they were not counted.
    if status != 0 || info.tcpi_bytes_acked == 0 {
        return None;
    }

    // This is read second, so that an acknowledgement between the two calls cannot make `bytes_written` too large.
    let mut bytes_unacked: libc::c_int = 0;
    // SAFETY: the socket is open, and SIOCOUTQ, which has the number of TIOCOUTQ, writes one `int`.
    let status = unsafe { libc::ioctl(descriptor, libc::TIOCOUTQ, &raw mut bytes_unacked) };
    if status != 0 {
        return None;
    }
    Some(Tcp {
        segments_received: info.tcpi_data_segs_in,
        segments_delivered: info.tcpi_delivered,
        bytes_written: info.tcpi_bytes_acked + u64::try_from(bytes_unacked).ok()?,
        bytes_acked: info.tcpi_bytes_acked,
        round_trip: Duration::from_micros(u64::from(info.tcpi_rtt)),
    })
}

/// On other systems, only the bytes that are read show progress.
#[cfg(not(target_os = "linux"))]
pub(super) fn counters(_socket: &TcpStream) -> Option<Tcp> {
    None
}

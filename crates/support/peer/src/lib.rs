#![doc = include_str!("../README.md")]

mod netlink;
mod table;

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// An open socket of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    pub user: u32,
    inode: u32,
}

impl Peer {
    /// The socket at `remote` that is connected to `local`. None if it is in another network, or has been closed.
    pub fn of(local: SocketAddr, remote: SocketAddr) -> Option<Self> {
        let [local, remote] = [local, remote].map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()));
        // Sandboxes such as gVisor have only the table, which takes a thousand times as long.
        let found = netlink::find(local, remote).or_else(|| table::find(local, remote));
        // What is left of a closed socket seems to be root's.
        found.filter(|peer| peer.inode != 0)
    }

    /// Whether it is root's, or of the user who runs this process.
    pub fn is_own_user(self) -> bool {
        [0, rustix::process::geteuid().as_raw()].contains(&self.user)
    }

    /// Whether this process has the socket open.
    ///
    /// # Errors
    ///
    /// The process is gone, or may not be inspected.
    pub fn is_held_by(self, pid: i32) -> io::Result<bool> {
        let socket = PathBuf::from(format!("socket:[{}]", self.inode));
        for descriptor in fs::read_dir(format!("/proc/{pid}/fd"))? {
            match descriptor?.path().read_link() {
                Ok(target) if target == socket => return Ok(true),
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn both_ways_find_an_open_socket_and_a_closed_one_is_nobodys() {
        for (listening, connecting) in [("127.0.0.1", "127.0.0.1"), ("127.0.0.1", "::ffff:127.0.0.1")] {
            let listener = TcpListener::bind((listening, 0)).unwrap();
            let local = listener.local_addr().unwrap();
            let client = TcpStream::connect((connecting, local.port())).unwrap();
            let (_server, remote) = listener.accept().unwrap();
            let peer = Peer::of(local, remote).unwrap();
            assert_eq!([netlink::find(local, remote), table::find(local, remote)], [Some(peer); 2]);
            assert_eq!(peer.user, rustix::process::geteuid().as_raw());
            assert!(peer.is_held_by(rustix::process::getpid().as_raw_nonzero().get()).unwrap());
            drop(client);
            assert_eq!(Peer::of(local, remote), None);
            let elsewhere = SocketAddr::new(local.ip(), 1);
            assert_eq!(Peer::of(elsewhere, local), None, "a listener is no peer");
        }
    }
}

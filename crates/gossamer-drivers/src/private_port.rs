//! A port at which only the host of a task can reach it. The rest of the task's network stays that of the machine.
//!
//! ```text
//! task ── bind(PORT) ──► seccomp ──► executor: puts a socket of its private network in the place of the task's
//! host ── connect ─────► executor: hands over another socket of that network ── connect(PORT) ──► task
//! ```

mod binding;
pub(crate) mod network;

use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use serde::{Deserialize, Serialize};
use tokio::io::Interest;
use tokio::net::{TcpSocket, TcpStream, UnixStream};

use crate::{Error, Task};

/// The key of a task's `config` that carries its port to the driver.
const KEY: &str = "$private_port";

/// The address at which a task is to listen, and the way there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivatePort {
    address: SocketAddr,
    /// The name of the abstract socket at which the executor hands out sockets.
    name: String,
}

impl PrivatePort {
    /// `unique` tells this port from those of all other tasks, and must not be predictable.
    pub fn new(address: SocketAddr, unique: u128) -> Self {
        Self { address, name: format!("gossamer-port-{unique:032x}") }
    }

    /// Asks the driver `exec` for this port. Its `start` fails with [`Error::NoPrivatePort`] if the machine allows none.
    ///
    /// # Errors
    ///
    /// The same, for any other driver.
    pub fn give(&self, driver: &str, task: &mut Task) -> Result<(), Error> {
        if driver != "exec" {
            return Err(Error::NoPrivatePort(format!("the driver {driver} has none")));
        }
        task.config.insert(KEY.to_owned(), serde_json::json!(self));
        Ok(())
    }

    pub(crate) fn take(task: &mut Task) -> Result<Option<Self>, Error> {
        let port = task.config.remove(KEY).map(serde_json::from_value).transpose();
        port.map_err(|error| Error::refused("config", error.to_string()))
    }

    /// Connects to the task. Only the process that has started it can.
    ///
    /// # Errors
    ///
    /// The connection is refused if the task does not listen, or has ended.
    pub async fn connect(&self) -> io::Result<TcpStream> {
        let executor = UnixStream::connect(format!("\0{}", self.name)).await?;
        // Once the executor has ended, anybody can take its name.
        if executor.peer_cred()?.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let socket = executor.async_io(Interest::READABLE, || receive(&executor)).await?;
        TcpSocket::from_std_stream(socket.into()).connect(self.address).await
    }
}

fn receive(executor: &UnixStream) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    match recvmsg(executor, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC) {
        // An executor that ends resets the connections which it has not taken.
        Ok(_) | Err(rustix::io::Errno::CONNRESET) => {}
        Err(error) => return Err(error.into()),
    }
    let socket = control.drain().find_map(|message| {
        if let RecvAncillaryMessage::ScmRights(mut sockets) = message { sockets.next() } else { None }
    });
    socket.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
}

//! Notifies the process that started this one, with systemd's protocol (sd_notify(3)), which the agent supports too.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tracing::debug;

/// Pause between attempts to notify while the supervisor is away, such as an agent that is restarting.
const PAUSE: Duration = Duration::from_millis(500);

/// Notifies the supervisor of this process. Cheap to clone; does nothing if there is no `NOTIFY_SOCKET`.
#[derive(Clone, Debug, Default)]
pub struct Notifier {
    to: Option<Arc<(UnixDatagram, SocketAddr)>>,
    /// How often the supervisor expects a sign of life.
    watchdog: Option<Duration>,
}

/// Reports the state of this process to its supervisor, as one line for people.
pub fn tell_status(status: &str) {
    Notifier::from_environment().try_notify(&format!("STATUS={status}"));
}

/// Reports to the supervisor that this process is ready. Plugins do this by themselves.
pub fn tell_ready() {
    Notifier::from_environment().try_notify("READY=1");
}

// === impl Notifier ===

impl Notifier {
    /// Reads `NOTIFY_SOCKET` and `WATCHDOG_USEC`.
    pub fn from_environment() -> Self {
        let Some(name) = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else {
            return Self::default();
        };
        let usec = env::var("WATCHDOG_USEC").ok().and_then(|text| text.parse().ok());
        Self::to(&name, usec.map(Duration::from_micros))
    }

    pub(crate) fn to(name: &OsStr, watchdog: Option<Duration>) -> Self {
        match connect(name) {
            Ok(to) => Self { to: Some(Arc::new(to)), watchdog },
            Err(error) => {
                debug!(%error, "NOTIFY_SOCKET is not a usable socket");
                Self::default()
            }
        }
    }

    /// Sends one message, and retries until it arrives.
    pub async fn notify(&self, state: &str) {
        while let Err(error) = self.send(state) {
            debug!(%error, state, "The supervisor was not reached, will retry");
            sleep(PAUSE).await;
        }
    }

    /// Sends one message, without retrying.
    pub fn try_notify(&self, state: &str) {
        drop(self.send(state));
    }

    /// Sends the watchdog's signs of life for as long as this runs, if they are expected.
    pub async fn feed_watchdog(&self) {
        let Some(period) = self.watchdog else { return std::future::pending().await };
        loop {
            self.try_notify("WATCHDOG=1");
            sleep(period / 2).await;
        }
    }

    fn send(&self, state: &str) -> io::Result<()> {
        let Some(to) = &self.to else { return Ok(()) };
        let (socket, address) = &**to;
        socket.send_to_addr(state.as_bytes(), address).map(drop)
    }
}

/// A name that begins with `@` is in the kernel's abstract namespace.
fn connect(name: &OsStr) -> io::Result<(UnixDatagram, SocketAddr)> {
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(hidden) => SocketAddr::from_abstract_name(hidden)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?; // a supervisor that does not listen must not block us
    Ok((socket, address))
}

#[cfg(test)]
mod tests;

//! Who may ask for the context of a run: its step. Images for Optimus send no token, so the connection has to tell.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;

use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use axum::serve::IncomingStream;
use gossamer_drivers::{Status, descendants};
use gossamer_peer::Peer;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::Runtime;

/// The step that runs now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Caller {
    #[default]
    Nobody,
    /// It may ask before its driver has told its process.
    Starting,
    /// The processes below this executor.
    Processes(i32),
    /// What a daemon runs, with the first of its processes if that is known.
    Container(Option<i32>),
    /// A provider runs it on any machine and as any user.
    Anybody,
}

/// Lets a step ask until this is dropped.
pub(crate) struct Admitted<'a>(&'a watch::Sender<Caller>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Ends {
    local: Option<SocketAddr>,
    remote: SocketAddr,
}

impl Caller {
    /// The caller for a task that has started.
    pub(crate) fn of(driver: &str, status: Option<Status>) -> Self {
        let Some(Status { pid, attributes, .. }) = status else { return Self::Nobody };
        if !matches!(driver, "exec" | "build-steps") {
            return Self::Container(attributes.get("pid").and_then(|pid| pid.parse().ok()).or(pid));
        }
        pid.and_then(parent).map_or(Self::Nobody, Self::Processes)
    }

    /// Blocks.
    fn is_at(self, Ends { local, remote }: Ends) -> bool {
        let Some(peer) = local.and_then(|local| Peer::of(local, remote)) else {
            // A container may have a network of its own.
            let is_elsewhere = !remote.ip().to_canonical().is_loopback();
            return self == Self::Anybody || (is_elsewhere && matches!(self, Self::Container(_)));
        };
        let host = std::process::id().cast_signed();
        let is_other_user = !peer.is_own_user();
        // The processes of another user cannot be inspected.
        let has = |pid: i32| {
            peer.is_held_by(pid).unwrap_or_else(|_| is_other_user && user_of(pid) == Some(peer.user))
        };
        match self {
            Self::Anybody => true,
            _ if has(host) => true,
            Self::Nobody | Self::Starting => false,
            Self::Processes(executor) => descendants(executor).any(has),
            Self::Container(first) => {
                let mut own = first.into_iter().flat_map(|pid| descendants(pid).chain([pid]));
                let is_of_other_step = || descendants(host).any(|pid| peer.is_held_by(pid).unwrap_or(false));
                // Docker without root connects through a process of its user.
                own.any(has) || (peer.is_own_user() && !is_of_other_step())
            }
        }
    }
}

impl Runtime {
    pub(crate) fn admit(&self, caller: Caller) -> Admitted<'_> {
        let admitted = Admitted(&self.0.caller);
        admitted.replace(caller);
        admitted
    }
}

impl Admitted<'_> {
    pub(crate) fn replace(&self, caller: Caller) {
        self.0.send_replace(caller);
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.replace(Caller::Nobody);
    }
}

impl Connected<IncomingStream<'_, TcpListener>> for Ends {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        Self { local: stream.io().local_addr().ok(), remote: *stream.remote_addr() }
    }
}

pub(super) async fn refuse_others(
    State(runtime): State<Runtime>,
    ConnectInfo(ends): ConnectInfo<Ends>,
    request: Request,
    next: Next,
) -> Response {
    let mut caller = runtime.0.caller.subscribe();
    let caller = caller.wait_for(|caller| *caller != Caller::Starting).await.map(|caller| *caller);
    let caller = caller.unwrap_or_default();
    if tokio::task::spawn_blocking(move || caller.is_at(ends)).await.unwrap_or(false) {
        return next.run(request).await;
    }
    super::rest::refusal(StatusCode::FORBIDDEN, "only the running step of this job can ask for its context")
}

fn parent(pid: i32) -> Option<i32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
}

fn user_of(pid: i32) -> Option<u32> {
    fs::metadata(format!("/proc/{pid}")).ok().map(|about| about.uid())
}

//! The catalog that several cores share: PostgreSQL, with the same statements as SQLite.
//!
//! A writing transaction holds an advisory lock from begin to commit. As with SQLite, there is therefore one writer at
//! a time among all cores: sequences have no gaps and follow the order of commits, transactions never deadlock, and
//! what a change has checked still holds when it commits. The cost arises once per group of changes, not once per
//! change.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use gossamer_events::Sequence;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::task::unconstrained;
use tracing::warn;

use super::sql::Database;
use crate::{Cause, SharedCatalog};

mod connection;
mod conninfo;
mod failure;
mod listener;
mod migrate;
mod pooler;
mod servers;
mod session;
mod settings;
mod tls;
mod watchdog;

use connection::PostgresConnection;
use servers::Servers;

pub(super) use migrate::{KNOWN, migrate, version};
use settings::Settings;

/// The address of the database, and the threads that communicate with it. These are separate, so that any thread may
/// block while it waits for an answer.
#[derive(Clone)]
pub(super) struct Postgres {
    shared: Arc<Shared>,
}

struct Shared {
    servers: Arc<Servers>,
    runtime: Option<Runtime>,
}

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Writer,
    Reader,
    /// A writer whose statements may take any time, to change the schema.
    Migrator,
    /// Reads and writes without time limits, to move a registry.
    Mover,
}

/// Whether the settings can be used.
pub(crate) fn check(catalog: &SharedCatalog) -> Result<(), Cause> {
    Postgres::new(catalog).map(drop)
}

// === impl Postgres ===

impl Postgres {
    /// Checks the settings; does not connect yet.
    pub(super) fn new(catalog: &SharedCatalog) -> Result<Self, Cause> {
        let mut settings =
            Settings::parse(&catalog.url).map_err(|error| format!("the URL of postgres: {error}"))?;
        if let Some(password) = catalog.password()? {
            settings.driver.password(password);
        }
        settings.password_file.clone_from(&catalog.password_file);
        match (&mut settings.tls, &catalog.ca) {
            (Some(tls), Some(ca)) if tls.roots.as_ref().is_some_and(|roots| roots != ca) => {
                return Err("`ca` and sslrootcert name different files; keep one of them".into());
            }
            (Some(tls), Some(ca)) => tls.roots = Some(ca.clone()),
            (None, Some(_)) => warn!("`ca` of postgres has no effect with sslmode=disable"),
            (_, None) => {}
        }
        let servers = Arc::new(Servers::new(settings));
        let runtime = runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("postgres")
            .enable_all()
            .build()?;
        Ok(Self { shared: Arc::new(Shared { servers, runtime: Some(runtime) }) })
    }

    /// A connection, which is opened on first use.
    pub(super) fn connection(&self, role: Role) -> Box<dyn Database> {
        Box::new(PostgresConnection::new(self.clone(), role))
    }

    /// Keeps `head` up to date with the commits of all cores.
    pub(super) fn listen(&self, head: watch::Sender<Sequence>) {
        if let Some(runtime) = &self.shared.runtime {
            runtime.spawn(listener::listen(Arc::clone(&self.shared.servers), head));
        }
    }

    fn servers(&self) -> &Servers {
        &self.shared.servers
    }

    /// Blocks the thread until the future is ready. Its sockets and timers belong to the database's own threads.
    fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        crate::blocking::in_place(|| {
            let _entered = self.shared.runtime.as_ref().map(Runtime::enter);
            // A task that is blocked here never gets a new budget.
            park(unconstrained(future))
        })
    }
}

// === impl SharedCatalog ===

impl SharedCatalog {
    /// Identifies the database, without secrets.
    pub(crate) fn place(&self) -> String {
        Settings::parse(&self.url).map_or_else(|_| "postgresql".to_owned(), |settings| settings.place())
    }
}

// === impl Shared ===

impl Drop for Shared {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Wakes a thread.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

#[expect(clippy::disallowed_methods, reason = "only called where the thread may block")]
fn park<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    loop {
        match future.as_mut().poll(&mut context) {
            Poll::Ready(answer) => return answer,
            Poll::Pending => thread::park(),
        }
    }
}

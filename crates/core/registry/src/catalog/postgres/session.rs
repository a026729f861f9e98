//! One open connection to one server.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_postgres::config::SslMode;
use tokio_postgres::{AsyncMessage, Client, Connection, Error, NoTls, Socket};
use tracing::debug;

use super::failure::of_login;
use super::settings::{Server, Settings};
use super::{pooler, tls};
use crate::config::read_password;
use crate::outage::{Outage, Reason};

/// How long a dropped session may take to log out. The driver would wait for a frozen backend for ever.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// Receives the payloads of notifications.
pub(super) type OnNotification = Arc<dyn Fn(&str) + Send + Sync>;

pub(super) struct Session {
    pub(super) client: Client,
    pub(super) server: Server,
    /// The process ID of the backend. `None` behind a pooler, where nothing may outlast a transaction: no setting, no
    /// prepared statement and no `LISTEN`.
    pub(super) backend: Option<i32>,
    pub(super) is_standby: bool,
    pub(super) is_read_only: bool,
    _open: oneshot::Sender<()>,
}

impl Session {
    pub(super) async fn open(
        settings: &Settings,
        server: &Server,
        notify: Option<OnNotification>,
    ) -> Result<Self, Outage> {
        let mut config = settings.driver.clone();
        // If the file is gone, the password from the start may still be right. `doctor` names the file.
        if let Some(Ok(password)) = settings.password_file.as_deref().map(read_password) {
            config.password(password);
        }
        config.host(&server.host).port(server.port);
        if let Some(address) = server.address {
            config.hostaddr(address);
        }
        let tls = settings.tls.as_ref().filter(|_| !server.is_socket()).map(tls::connector);
        let tls = tls.transpose().map_err(|error| Outage::database(Reason::Tls, error))?;
        let login = async {
            let (client, _open) = match tls {
                Some(tls) => drive(config.ssl_mode(SslMode::Require).connect(tls).await?, notify),
                None => drive(config.ssl_mode(SslMode::Disable).connect(NoTls).await?, notify),
            };
            let sql = "SELECT pg_backend_pid(), pg_is_in_recovery(), current_setting('transaction_read_only')::bool";
            let row = client.query_typed_one(sql, &[]).await?;
            let (backend, is_standby, is_read_only) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
            let backend = pooler::is_direct(&client, backend).await.then_some(backend);
            Ok::<_, Error>(Self { client, server: server.clone(), backend, is_standby, is_read_only, _open })
        };
        // The driver's own timeout ends when TCP is connected, which the kernel does even for a frozen server.
        timeout(settings.connect_max, login)
            .await
            .map_err(|_| timed_out(settings.connect_max))?
            .map_err(of_login)
    }
}

pub(super) fn timed_out(limit: Duration) -> Outage {
    Outage::database(Reason::Unresponsive, format!("no answer within {limit:?}"))
}

/// Runs the connection until it ends or the sender is dropped.
fn drive<T: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    (client, mut connection): (Client, Connection<Socket, T>),
    notify: Option<OnNotification>,
) -> (Client, oneshot::Sender<()>) {
    let (open, dropped) = oneshot::channel();
    let messages = async move {
        while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
            match (message, &notify) {
                (Ok(AsyncMessage::Notification(notification)), Some(notify)) => {
                    notify(notification.payload())
                }
                (Ok(_), _) => {}
                (Err(error), _) => return debug!(%error, "A connection to the catalog ended"),
            }
        }
    };
    let closed = async {
        let _dropped = dropped.await;
        sleep(CLOSE_MAX).await;
    };
    Handle::current().spawn(async {
        select(pin!(messages), pin!(closed)).await;
    });
    (client, open)
}

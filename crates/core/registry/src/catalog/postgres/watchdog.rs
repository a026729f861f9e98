//! Tells a frozen backend from a slow statement, by asking the server on a second connection. Neither TCP nor
//! `statement_timeout` notices a process that is stopped, or a proxy that has lost its other side.

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::types::Type;

use super::failure::of_statement;
use super::servers::Servers;
use super::session::{Session, timed_out};
use crate::catalog::sql::Result;
use crate::outage::{Outage, Reason};

/// How long a statement waits before and between two inspections.
const INSPECT_AFTER: Duration = Duration::from_secs(4);

/// How long a backend may show no sign of work. More than one inspection, as its answer may be on the way.
const STALLED_MAX: Duration = Duration::from_secs(7);

/// The same for work without a time limit, which is costly to start again.
const STALLED_UNLIMITED_MAX: Duration = Duration::from_secs(60);

impl Servers {
    /// Waits for an answer on `session`: while its backend works, and at most for about `limit`.
    pub(super) async fn answer<T>(
        &self,
        session: &Session,
        limit: Option<Duration>,
        answer: impl Future<Output = std::result::Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        match select(pin!(answer), pin!(self.frozen(session, limit))).await {
            Either::Left((answered, _)) => answered.map_err(of_statement),
            Either::Right((outage, _)) => {
                self.replace_sessions();
                Err(outage.into())
            }
        }
    }

    async fn frozen(&self, session: &Session, limit: Option<Duration>) -> Outage {
        let stalled_max = limit.map_or(STALLED_UNLIMITED_MAX, |_| STALLED_MAX);
        let began = Instant::now();
        let mut worked = began;
        loop {
            sleep(INSPECT_AFTER).await;
            if let Some(limit) = limit.filter(|limit| began.elapsed() > *limit) {
                return timed_out(limit);
            }
            // Boxed, so that the future of every statement stays small.
            if !Box::pin(self.is_stalled(session)).await {
                worked = Instant::now();
            } else if worked.elapsed() > stalled_max {
                return timed_out(stalled_max);
            }
        }
    }

    /// Whether the server is silent, or says that the backend is not running a statement. A refusal proves neither.
    async fn is_stalled(&self, session: &Session) -> bool {
        let second = match Session::open(&self.settings, &session.server, None).await {
            Ok(second) => second,
            Err(outage) => return outage.reason() == Reason::Unresponsive,
        };
        let Some(backend) = session.backend else { return false };
        let sql =
            "SELECT 1 FROM pg_stat_activity WHERE pid = $1 AND wait_event IS DISTINCT FROM 'ClientRead'";
        match timeout(self.settings.connect_max, second.client.query_typed(sql, &[(&backend, Type::INT4)]))
            .await
        {
            Ok(working) => working.is_ok_and(|rows| rows.is_empty()),
            Err(_) => true,
        }
    }
}

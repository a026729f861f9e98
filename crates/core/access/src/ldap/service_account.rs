//! Binds as the service account, so that a password which the directory has rejected cannot lock that account.

use std::collections::HashMap;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use url::Url;

use super::connection::{Connection, Unbound};
use super::entry::PasswordState;
use super::{Failure, Rejected, Step, Verdict};

const WITHHELD: &str = "the password in bind_password_file was rejected with \"invalid credentials\", and sending it \
    again could lock the account. Put the right one into the file. If this one is right after all, send the core SIGHUP";

#[derive(Debug)]
pub(super) struct ServiceAccount {
    /// For all servers, since they may add up their counts.
    rejected: Rejected,
    /// Binds that are under way together would all count. A server that hangs must not hold up the others.
    turns: HashMap<Url, Mutex<()>>,
}

impl ServiceAccount {
    pub(super) fn new(servers: &[Url]) -> Self {
        let turns = servers.iter().map(|url| (url.clone(), Mutex::default()));
        Self { rejected: Rejected::default(), turns: turns.collect() }
    }

    pub(super) async fn bind(
        &self,
        connection: &mut Connection,
        dn: &str,
        password: &str,
    ) -> Result<(), Failure> {
        let url = connection.url().clone();
        let failed = |cause: &str| {
            Step::ServiceAccount
                .fails(Verdict::Unavailable, format_args!("{url}: cannot bind as {dn}: {cause}"))
        };
        let turn = self.turns.get(&url).ok_or_else(|| failed("this server is not among `urls`"))?;
        let _turn =
            timeout_at(connection.deadline(), turn.lock()).await.map_err(|_| failed("no answer in time"))?;

        // Only a bind could read the account's entry.
        let state = PasswordState::default();
        let now = Instant::now().into_std();
        self.rejected.check((dn, &state), password, now).map_err(|_| failed(WITHHELD))?;
        match connection.bind(dn, password, connection.deadline()).await {
            Ok(()) => {
                self.rejected.forget(dn, password);
                Ok(())
            }
            Err(Unbound { verdict, may_count, cause }) => {
                // A server that is only slow must not keep everybody out after it has recovered.
                if may_count && verdict == Verdict::Refused {
                    self.rejected.note((dn, &state), password, verdict, now);
                }
                Err(failed(&cause))
            }
        }
    }
}

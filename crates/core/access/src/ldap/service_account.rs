//! Binds as the service account, so that a password which the directory has rejected cannot lock that account.

use std::collections::HashMap;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use url::Url;

use super::connection::{Connection, Unbound};
use super::entry::PasswordState;
use super::{Failure, HEAD_START, Rejected, Step, Verdict};

const WITHHELD: &str = "the password in bind_password_file was rejected with \"invalid credentials\", and sending it \
    again could lock the account. Put the right one into the file. If this one is right after all, send the core SIGHUP";

/// One server may only lag behind a new password. Servers may add up their counts, so no third is asked.
const REJECTING_SERVERS_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct ServiceAccount {
    /// By the server's URL.
    rejected: Rejected,
    /// Binds that are under way together would all count.
    turn: Mutex<()>,
    /// A server that hangs must not hold up the others, so a bind that has waited long takes only its server's turn.
    turns: HashMap<Url, Mutex<()>>,
}

impl ServiceAccount {
    pub(super) fn new(servers: &[Url]) -> Self {
        let turns = servers.iter().map(|url| (url.clone(), Mutex::default()));
        Self { rejected: Rejected::default(), turn: Mutex::default(), turns: turns.collect() }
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
        let _among_all = timeout(HEAD_START, self.turn.lock()).await;
        let turn = self.turns.get(&url).ok_or_else(|| failed("this server is not among `urls`"))?;
        let _turn =
            timeout_at(connection.deadline(), turn.lock()).await.map_err(|_| failed("no answer in time"))?;

        // Only a bind could read the account's entry.
        let state = PasswordState::default();
        let now = Instant::now().into_std();
        let has_rejected =
            |server: &&Url| self.rejected.check((server.as_str(), &state), password, now).is_err();
        let rejecting: Vec<_> = self.turns.keys().filter(has_rejected).collect();
        if rejecting.contains(&&url) || rejecting.len() >= REJECTING_SERVERS_MAX {
            return Err(failed(WITHHELD));
        }
        match connection.bind(dn, password, connection.deadline()).await {
            Ok(()) => {
                // The password is right, so a server that has rejected it may have caught up.
                self.turns.keys().for_each(|server| self.rejected.forget(server.as_str(), password));
                Ok(())
            }
            Err(Unbound { verdict, may_count, cause }) => {
                // A server that is only slow must not keep everybody out after it has recovered.
                if may_count && verdict == Verdict::Refused {
                    self.rejected.note((url.as_str(), &state), password, verdict, now);
                }
                Err(failed(&cause))
            }
        }
    }
}

//! Joins the mesh, and joins again when the agent's token file has a new token.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use gossamer_drivers::Drivers;
use gossamer_identity::Identity;
use gossamer_node::{Health, joining, tell_status};
use gossamer_sdk::member::Member;
use gossamer_sdk::{Chain, Options, RunError};
use gossamer_wire::Role;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use super::{Mesh, RequestHandler};
use crate::announcing;

/// When an agent that could not join tries again, and how often it looks for a new token.
const JOIN_AGAIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_secs(1);

const NOT_FOR_AGENT: &str = "it is not from `gossamer token create --agent`";

/// The content of the token file, if it can be read.
type Text = Option<Vec<u8>>;

impl Mesh {
    pub(crate) fn set_join_file(&self, file: Option<PathBuf>) {
        self.join_file.send_replace(file);
    }

    /// Joins, however long that takes, and then announces `drivers`. Processes are looked after in the meantime.
    pub(crate) async fn join(self, data: PathBuf, handler: RequestHandler, drivers: Drivers) {
        let mut options = Options::from_environment().unwrap_or_default(); // checked at the start
        // An agent has its token in the file that its configuration names.
        options.join = None;
        options.data = None;
        // Held across the attempts, so that /readyz can say what is missing. An attempt reports a failure to listen.
        let health = Health::hold(options.health).await.ok();
        let mut pause = JOIN_AGAIN;
        loop {
            let tried = self.token_text().await;
            options.join_file.clone_from(&self.join_file.borrow());
            // It would make a plugin or a core of the agent.
            let is_for_other = matches!(joining::token(None, options.join_file.as_deref()), Ok(Some(token)) if token.grant().role != Role::Agent);
            if is_for_other && super::node(&data).is_some() {
                warn!(reason = NOT_FOR_AGENT, "The agent cannot use its new token");
                options.join_file = None;
            }
            let member = match Member::join(&data, &options, handler.clone()).await {
                Ok(member) => Arc::new(member),
                Err(error) => {
                    self.report_failure(&error, health.as_ref());
                    drop(timeout(pause, self.until_replaced(&tried)).await);
                    pause = (2 * pause).min(JOIN_AGAIN);
                    continue;
                }
            };
            info!(node = %member.identity.node(), "The agent has joined the mesh");
            if self.failure.send_replace(None).is_some() {
                tell_status("has joined the mesh");
            }
            self.member.send_replace(Some(Arc::clone(&member)));
            tokio::select! {
                ended = announcing::keep(&member, &drivers) => {
                    return debug!(error = %Chain(&ended), "The agent no longer announces its drivers");
                }
                () = self.until_certified_anew(&data, &member.identity, tried) => {}
            }
            // Cores know a grant by the certificate that a connection began with.
            let Some(member) = self.member.send_replace(None) else { return };
            info!("The agent has used a new token, and joins again");
            member.leave().await;
            // Its port may be in use for a moment longer.
            pause = LOOK_EVERY;
        }
    }

    fn report_failure(&self, error: &RunError, health: Option<&Health>) {
        // Its own text speaks of a plugin.
        let error = if let RunError::Identity(error) = error {
            Chain(error).to_string()
        } else {
            Chain(error).to_string()
        };
        warn!(error, "The agent cannot join the mesh, so its processes get no tokens");
        let failure = format!("the agent cannot join the mesh: {error}");
        health.iter().for_each(|health| health.not_serving(&failure));
        tell_status(&failure);
        self.failure.send_replace(Some(failure));
    }

    /// A token that cannot be used changes nothing.
    async fn until_certified_anew(&self, data: &Path, identity: &Identity, mut tried: Text) {
        loop {
            self.until_replaced(&tried).await;
            tried = self.token_text().await;
            let used = tokio::select! {
                used = self.use_token(data, identity) => used,
                () = self.until_replaced(&tried) => continue,
            };
            if used == Ok(true) {
                return;
            }
            let reason = used.err().inspect(|reason| warn!(reason, "The agent cannot use its new token"));
            self.failure.send_replace(
                reason.map(|reason| format!("the new token in join_file has no effect: {reason}")),
            );
        }
    }

    /// Stores a new certificate. False if the file is gone or empty.
    async fn use_token(&self, data: &Path, identity: &Identity) -> Result<bool, String> {
        let file = self.join_file.borrow().clone();
        let token = joining::token(None, file.as_deref()).map_err(|error| Chain(&error).to_string())?;
        let Some(token) = token else { return Ok(false) };
        if token.grant().role != Role::Agent {
            return Err(NOT_FOR_AGENT.to_owned());
        }
        let stored = joining::join(&data.join("identity"), Some(&token))
            .await
            .map_err(|error| Chain(&error).to_string())?;
        if stored.validity() == identity.validity() && stored.peer().grant == identity.peer().grant {
            return Err(
                "it has expired or was used, or its cores do not answer; see the agent's log".to_owned()
            );
        }
        Ok(true)
    }

    async fn until_replaced(&self, tried: &Text) {
        while self.token_text().await == *tried {
            sleep(LOOK_EVERY).await;
        }
    }

    async fn token_text(&self) -> Text {
        let file = self.join_file.borrow().clone()?;
        tokio::fs::read(file).await.ok()
    }
}

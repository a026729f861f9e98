//! A webhook with its secret and its authorities.

use gossamer_egress::{Guard, Settings, Trust};
use gossamer_events::Sequence;
use gossamer_failure::chain;
use time::OffsetDateTime;

use super::{Webhook, WebhookConfig};
use crate::signature::Secrets;

/// All that its delivery depends on.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredWebhook {
    pub config: WebhookConfig,
    /// Without one, requests are not signed.
    pub secret: Option<String>,
    pub authority: Option<String>,
    pub takes_derived: bool,
    /// Its team, and the patterns of that team's repositories.
    pub team: Option<(String, Vec<String>)>,
    pub created: OffsetDateTime,
    /// The end of the log when it was created.
    pub begins_after: Sequence,
    /// Why nothing may be sent.
    pub obstacle: Option<String>,
}

impl StoredWebhook {
    /// Checks what depends on neither a connection nor the environment.
    pub fn check(&self) -> Result<(), String> {
        if self.config.timeout_ms == 0 {
            return Err("timeout_ms must be at least 1".to_owned());
        }
        if let Some(address) = self.config.literal()
            && let Err(forbidden) = Guard::allowing(self.config.allow.clone()).check(address)
        {
            return Err(format!(
                "{address} is {}: an administrator must add its network to `allow`",
                forbidden.kind
            ));
        }
        self.signing()?;
        self.trust().map(drop)
    }

    /// Blocks while it reads the certificates of the system.
    pub fn open(&self, mesh: &str) -> Result<Webhook, String> {
        if let Some(obstacle) = &self.obstacle {
            return Err(obstacle.clone());
        }
        let mut settings = Settings::from_env().map_err(|error| chain(&error))?;
        if self.team.is_some() {
            settings = settings.without_logins();
        }
        let opened = self.config.clone().open_with(mesh, self.signing()?, settings, self.trust()?);
        opened.map_err(|error| chain(&error))
    }

    fn signing(&self) -> Result<Option<Secrets>, String> {
        let secrets = self.secret.as_deref().map(Secrets::parse).transpose();
        secrets.map_err(|error| format!("cannot use the secret: {error}"))
    }

    fn trust(&self) -> Result<Option<Trust>, String> {
        let trust = self.authority.as_deref().map(Trust::only).transpose();
        trust.map_err(|error| format!("cannot use the authority: {error}"))
    }
}

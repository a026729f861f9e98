//! Asks providers again about the users who have a session, an access token or jobs, so that these follow the directory.

use std::time::Duration;

use futures::future::join_all;
use gossamer_access::oidc::code_flow::FlowError;
use gossamer_node::Chain;
use gossamer_server_base::{info, warn};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Provider, SignedIn};
use crate::access::access_tokens::AccessToken;
use crate::access::store::Stored;
use crate::access::{Access, Rules, StoreError, now};

/// How long the other cores leave a user to the one that asks. Providers end a grant whose refresh token is used twice.
const LEASE_SECONDS: u64 = 120;

const STORE_AGAIN: Duration = Duration::from_secs(2);

const LOOK_SECONDS_MAX: u64 = 30;

/// Users about whom a core asks at the same time.
const PARALLEL_MAX: usize = 8;

impl Access {
    /// Finishes the questions that it has begun, because their answers replace the refresh tokens.
    pub(in crate::access) async fn recheck_users(&self, closing: &CancellationToken) {
        while !closing.is_cancelled() {
            let rules = self.rules.load_full();
            let shortest =
                rules.providers.iter().filter_map(|provider| provider.config.recheck_seconds()).min();
            if shortest.is_some() {
                let _logged = self.recheck_due(&rules, closing).await;
            }
            let seconds =
                shortest.map_or(LOOK_SECONDS_MAX, |seconds| (seconds / 4).clamp(1, LOOK_SECONDS_MAX));
            closing.run_until_cancelled(sleep(Duration::from_secs(seconds))).await;
        }
    }

    async fn recheck_due(&self, rules: &Rules, closing: &CancellationToken) -> Result<(), StoreError> {
        let mut after = String::new();
        loop {
            let mut page = self.store.page::<SignedIn>(None, &after).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after.clone_from(&last.id);
            page.retain(|stored| stored.record.next_check <= now());
            for users in page.chunks_mut(PARALLEL_MAX) {
                if closing.is_cancelled() {
                    return Ok(());
                }
                let rechecks: Vec<_> = users.iter_mut().map(|stored| self.recheck(rules, stored)).collect();
                join_all(rechecks).await.into_iter().collect::<Result<(), _>>()?;
            }
        }
    }

    async fn recheck(&self, rules: &Rules, stored: &mut Stored<SignedIn>) -> Result<(), StoreError> {
        let Ok(provider) = rules.provider_of(&stored.id) else { return Ok(()) };
        let Some((token, seconds)) =
            stored.record.refresh_token.clone().zip(provider.config.recheck_seconds())
        else {
            return Ok(());
        };
        let is_needed = now() < stored.record.sessions_end
            || self.has_valid_token(&stored.id).await?
            || self.has_jobs(&stored.id).await?;
        stored.record.next_check = now() + LEASE_SECONDS;
        if !is_needed {
            stored.record.end();
        }
        if !self.store.update(stored).await? || !is_needed {
            return Ok(());
        }
        let user = &mut stored.record;
        match user.refresh(provider, &token).await {
            Ok(()) => provider.failure.store(None),
            Err(error @ FlowError::Provider(_)) => {
                warn!(user = user.name, error = %Chain(&error), "Cannot ask the provider about a user");
                let until = now() + seconds + LEASE_SECONDS;
                provider.failure.store(Some((Chain(&error).to_string(), until).into()));
            }
            Err(
                error @ (FlowError::Ended
                | FlowError::Claims(_)
                | FlowError::Excluded { .. }
                | FlowError::TooManyGroups),
            ) => {
                info!(user = user.name, reason = %error, "Ended the sessions of a user, and suspended the access tokens");
                user.end();
            }
        }
        let lease_end = std::mem::replace(&mut user.next_check, now() + seconds);
        // It gives way to a sign-in that came meanwhile.
        loop {
            match self.store.update(stored).await {
                Err(_) if now() < lease_end => sleep(STORE_AGAIN).await,
                stored => return stored.map(drop),
            }
        }
    }

    async fn has_valid_token(&self, owner: &str) -> Result<bool, StoreError> {
        Ok(self
            .store
            .page::<AccessToken>(Some(owner), "")
            .await?
            .iter()
            .any(|token| now() < token.record.expires))
    }
}

impl SignedIn {
    async fn refresh(&mut self, provider: &Provider, token: &str) -> Result<(), FlowError> {
        let mut grant = provider.client.refresh(token).await?;
        // Whatever fails from here on, the provider may accept only the new one.
        self.refresh_token = grant.refresh_token.take().or(self.refresh_token.take());
        let fresh = Self::confirmed_now(provider, provider.client.user(&grant, None, now()).await?);
        if fresh.name != self.name || fresh.stamp != self.stamp {
            return Err(FlowError::Ended);
        }
        *self = Self {
            id: self.id.take(),
            sessions_end: self.sessions_end,
            refresh_token: self.refresh_token.take(),
            ..fresh
        };
        Ok(())
    }

    fn end(&mut self) {
        self.id = None;
        self.refresh_token = None;
    }
}

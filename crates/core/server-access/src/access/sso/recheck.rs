//! Asks providers and directories again about the users who have a session, an access token or jobs.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use gossamer_access::oidc::code_flow::FlowError;
use gossamer_node::Chain;
use gossamer_server_base::warn;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::census::Census;
use super::{Issuer, Provider, SignedIn};
use crate::access::access_tokens::AccessToken;
use crate::access::store::Stored;
use crate::access::{Access, Rules, StoreError, now};

/// How long the other cores leave a user to the one that asks. Providers end a grant whose refresh token is used twice.
const LEASE_SECONDS: u64 = 120;

const STORE_AGAIN: Duration = Duration::from_secs(2);

const LOOK_SECONDS_MAX: u64 = 30;

/// Users about whom a core asks at the same time.
const PARALLEL_MAX: usize = 8;

/// By the name of the issuer.
pub(in crate::access) type Censuses = HashMap<String, Census>;

impl Access {
    /// Finishes the questions that it has begun, because their answers replace the refresh tokens.
    pub(in crate::access) async fn recheck_users(&self, closing: &CancellationToken) {
        while !closing.is_cancelled() {
            let rules = self.rules.load_full();
            let shortest = rules.rechecked_issuers().filter_map(Issuer::recheck_seconds).min();
            if shortest.is_some() {
                let _logged = self.recheck_due(&rules, closing).await;
            }
            let seconds =
                shortest.map_or(LOOK_SECONDS_MAX, |seconds| (seconds / 4).clamp(1, LOOK_SECONDS_MAX));
            closing.run_until_cancelled(sleep(Duration::from_secs(seconds))).await;
        }
    }

    /// Counts the users who have access, at each issuer that is asked again.
    pub(super) async fn censuses(&self, rules: &Rules) -> Result<Censuses, StoreError> {
        let mut censuses = Censuses::new();
        if rules.rechecked_issuers().next().is_none() {
            return Ok(censuses);
        }
        let mut after = String::new();
        loop {
            let page = self.store.page::<SignedIn>(None, &after).await?;
            let Some(last) = page.last() else { return Ok(censuses) };
            after.clone_from(&last.id);
            for stored in &page {
                if let Ok(issuer) = rules.issuer_of(&stored.id)
                    && let Some(seconds) = issuer.recheck_seconds()
                    && stored.record.holds(issuer)
                {
                    let census = censuses.entry(issuer.name().to_owned()).or_default();
                    census.add(&stored.record, seconds, now());
                }
            }
        }
    }

    async fn recheck_due(&self, rules: &Rules, closing: &CancellationToken) -> Result<(), StoreError> {
        let censuses = self.censuses(rules).await?;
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
                let rechecks: Vec<_> =
                    users.iter_mut().map(|stored| self.recheck(rules, &censuses, stored)).collect();
                join_all(rechecks).await.into_iter().collect::<Result<(), _>>()?;
            }
        }
    }

    async fn recheck(
        &self,
        rules: &Rules,
        censuses: &Censuses,
        stored: &mut Stored<SignedIn>,
    ) -> Result<(), StoreError> {
        let Ok(issuer) = rules.issuer_of(&stored.id) else { return Ok(()) };
        let Some(seconds) = issuer.recheck_seconds().filter(|_| stored.record.id.is_some()) else {
            return Ok(());
        };
        let is_needed = now() < stored.record.sessions_end
            || self.has_valid_token(&stored.id).await?
            || self.has_jobs(&stored.id).await?;
        stored.record.next_check = now() + LEASE_SECONDS;
        if !is_needed {
            // The refresh token stays, because the next sign-in may bring none.
            stored.record.id = None;
        }
        if !self.store.update(stored).await? || !is_needed {
            return Ok(());
        }
        let user = &mut stored.record;
        match issuer {
            Issuer::Provider(provider) => user.ask_provider(provider, censuses.get(issuer.name())).await,
            Issuer::Directory(directory) => user.ask_directory(directory).await,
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
    async fn ask_provider(&mut self, provider: &Provider, census: Option<&Census>) {
        if let Some(token) = self.refresh_token.clone()
            && let Err(error) = self.refresh(provider, &token).await
        {
            self.note_error(&error, census.is_some_and(Census::is_provider_working));
        }
    }

    async fn refresh(&mut self, provider: &Provider, token: &str) -> Result<(), FlowError> {
        let mut grant = provider.client.refresh(token).await?;
        // Whatever fails from here on, the provider may accept only the new one.
        self.refresh_token = grant.refresh_token.take().or(self.refresh_token.take());
        let fresh = Self::confirmed_now(provider, provider.client.user(&grant, None, now()).await?);
        if fresh.name != self.name || fresh.stamp != self.stamp {
            return Err(FlowError::Ended("the refresh token is for another name now".to_owned()));
        }
        *self = Self {
            id: self.id.take(),
            sessions_end: self.sessions_end,
            refresh_token: self.refresh_token.take(),
            ..fresh
        };
        Ok(())
    }

    fn note_error(&mut self, error: &FlowError, is_provider_working: bool) {
        let reason = Chain(error).to_string();
        let is_strike = match error {
            FlowError::Provider(_) => false,
            FlowError::Ambiguous(_) => is_provider_working,
            FlowError::Ended(_)
            | FlowError::Claims(_)
            | FlowError::Excluded { .. }
            | FlowError::TooManyGroups => return self.end(&reason),
        };
        if self.note_failure(reason.clone(), is_strike) {
            warn!(
                user = self.name,
                reason, "Suspended a user whom the provider does not confirm, while it confirms others"
            );
        } else if !self.is_suspended() {
            warn!(user = self.name, error = reason, "Cannot ask the provider about a user");
        }
    }
}

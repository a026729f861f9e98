//! Gives the jobs that a user of single sign-on has deployed the groups that the provider names now.

use serde::{Deserialize, Serialize};

use crate::access::login::{Credential, Login};
use crate::access::principal::LDAP;
use crate::access::store::Record;
use crate::access::{Access, Principal, Refusal, RefusalKind, StoreError, UserKind, now};

/// How long the provider is asked about a user after their jobs have last needed their rights.
const ASKED_SECONDS: u64 = 30 * 24 * 60 * 60;

/// A record of its own, because a change of the user's would make a running recheck drop its refresh token.
#[derive(Serialize, Deserialize)]
struct HasJobs {
    owner: String,
    until: u64,
}

impl Record for HasJobs {
    const KIND: &str = "jobs";
    const OUTLASTS_OUTAGE: bool = true;

    fn owner(&self) -> &str {
        &self.owner
    }

    fn kept_until(&self) -> u64 {
        self.until
    }
}

impl Access {
    /// What tells a deployer who has used single sign-on from a later namesake. None for all other deployers. There is no
    /// login if a plugin acts for the user.
    pub async fn deployer_stamp(
        &self,
        principal: &Principal,
        login: Option<&Login>,
    ) -> Result<Option<String>, String> {
        let is_of_issuer = matches!(principal.owner(), Principal::User(user) if user.kind == UserKind::Oidc);
        // Only those who have signed in can have access tokens, and a directory's user has no other way in.
        let has_signed_in = principal.restrictions().is_some()
            || principal.name().starts_with(LDAP)
            || login.is_some_and(|login| matches!(login.credential, Credential::SignIn(_)));
        if !is_of_issuer || (login.is_some() && !has_signed_in) {
            return Ok(None);
        }
        match self.signed_in(&principal.name()).await {
            Ok(user) => {
                self.note_jobs(&user.name).await.map_err(|error| error.to_string())?;
                Ok(Some(user.stamp.clone()))
            }
            Err(refusal) if has_signed_in || refusal.kind == RefusalKind::Unavailable => {
                Err(refusal.into_reason())
            }
            Err(_) => Ok(None),
        }
    }

    /// Like [`current`](Self::current), for a deployer with that stamp. Fails while the provider does not confirm them,
    /// since they may sign in again.
    pub async fn current_signed_in(
        &self,
        deployer: &Principal,
        stamp: &str,
    ) -> Result<Option<Principal>, Refusal> {
        let name = deployer.name();
        if self.rules.load().issuer_of(&name).is_err() {
            return Ok(None);
        }
        if self.rules.load().managed.is_disabled(deployer) {
            return Ok(None);
        }
        let user = self.signed_in(&name).await?;
        if user.stamp != stamp || self.rules.load().admit(&user.principal()).is_err() {
            return Ok(None);
        }
        let _logged = self.note_jobs(&name).await;
        Ok(user.principal().restricted_to(deployer.restrictions().cloned()))
    }

    /// Like [`current`](Self::current), for a deployer without a stamp. Their jobs never get a later namesake's rights.
    pub async fn current_deployer(
        &self,
        deployer: &Principal,
        deployed_at: u64,
    ) -> Result<Option<Principal>, String> {
        let has_passed_on = self.has_passed_on(&deployer.name(), deployed_at).await;
        let has_passed_on = has_passed_on.map_err(|error| error.to_string())?;
        Ok(self.current(deployer).filter(|_| !has_passed_on))
    }

    pub(super) async fn has_jobs(&self, owner: &str) -> Result<bool, StoreError> {
        Ok(self.store.get::<HasJobs>(owner).await?.is_some_and(|stored| now() < stored.record.until))
    }

    async fn note_jobs(&self, owner: &str) -> Result<(), StoreError> {
        if self
            .store
            .recent::<HasJobs>(owner)
            .await?
            .is_some_and(|known| now() + ASKED_SECONDS / 2 < known.until)
        {
            return Ok(());
        }
        self.store.put(owner, HasJobs { owner: owner.to_owned(), until: now() + ASKED_SECONDS }).await
    }
}

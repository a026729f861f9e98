//! Binds each name of single sign-on or of a directory to the first person who comes with it, so that a later namesake gets no roles.
//!
//! A person is a stamp of the provider's own id for them. A name that passes on, also an account's, is *opened*.

mod bound;
mod grants;
mod migrations;
#[cfg(test)]
mod tests;

use futures::future::try_join_all;

use self::bound::BoundName;
use super::access_tokens::AccessToken;
use super::sso::SignedIn;
use super::{Access, Refusal, RefusalKind, StoreError, now};

/// A second attempt finds the outcome of the first. A further one is needed only if an administrator came between.
const ATTEMPTS_MAX: usize = 4;

/// Names that are opened at the same time, which lets the catalog commit them together.
const PARALLEL_MAX: usize = 32;

// === requests ===

impl Access {
    /// Binds the name unless it is bound, and refuses all but its person. The provider has named them at `issued`.
    pub(super) async fn claim_name(&self, name: &str, person: &str, issued: u64) -> Result<(), Refusal> {
        for _ in 0..ATTEMPTS_MAX {
            if self.store.recent::<BoundName>(name).await?.is_some_and(|bound| bound.is_of(person)) {
                return Ok(());
            }
            self.try_to_bind(name, person, issued).await.map_err(|refusal| refusal.of_account(name))?;
            self.store.forget::<BoundName>(name);
        }
        Err(Refusal::new(
            RefusalKind::Unavailable,
            "catalog",
            format_args!("{name} keeps changing: try again"),
        ))
    }

    /// Changes nothing if another core comes first.
    async fn try_to_bind(&self, name: &str, person: &str, issued: u64) -> Result<(), Refusal> {
        let Some(mut stored) = self.bound_name(name).await? else {
            return Ok(self.store.insert(name, &BoundName::first(name, person)).await?);
        };
        if !stored.record.is_of(person) {
            stored.record.pass_to(person, issued)?;
            self.store.update(&mut stored).await?;
        }
        Ok(())
    }

    /// Whether the name is open or another person's.
    pub(super) async fn has_lost_name(&self, name: &str, person: &str) -> Result<bool, StoreError> {
        let has_lost = self.store.recent::<BoundName>(name).await?.is_some_and(|bound| !bound.is_of(person));
        if has_lost {
            // They may be about to get it at another core, and to come here next.
            self.store.forget::<BoundName>(name);
        }
        Ok(has_lost)
    }

    /// Why [`claim_name`](Self::claim_name) would refuse the person.
    pub(super) async fn why_name_is_taken(
        &self,
        name: &str,
        person: &str,
    ) -> Result<Option<String>, StoreError> {
        let bound = self.store.get::<BoundName>(name).await?.map(|stored| stored.record);
        let Some(mut bound) = bound.filter(|bound| !bound.is_of(person)) else { return Ok(None) };
        Ok(bound.pass_to(person, now()).err().map(Refusal::into_reason))
    }

    /// Whether what was done under the name at `time` may have been another person's doing.
    pub(super) async fn has_passed_on(&self, name: &str, time: u64) -> Result<bool, StoreError> {
        Ok(self.store.recent::<BoundName>(name).await?.is_some_and(|bound| bound.was_opened_after(time)))
    }
}

// === administration ===

/// The caller checks the right, and records what it has done. Names are those of principals.
impl Access {
    /// Whether anybody has ever had this name of single sign-on.
    pub async fn knows_name(&self, name: &str) -> Result<bool, StoreError> {
        Ok(self.bound_name(name).await?.is_some())
    }

    /// The next person who comes with the name gets it.
    pub async fn open_name(&self, name: &str) -> Result<(), StoreError> {
        self.store.put(name, BoundName::open(name, now())).await
    }

    /// Opens all bound names that begin with `prefix`, such as `oidc/company/`, and counts them.
    pub async fn open_names_of(&self, prefix: &str) -> Result<usize, StoreError> {
        self.adopt_names_once().await?;
        let mut after = prefix.to_owned();
        let mut count = 0;
        loop {
            let mut page = self.store.page::<BoundName>(None, &after).await?;
            page.retain(|stored| stored.id.starts_with(prefix));
            let Some(last) = page.last() else { return Ok(count) };
            after.clone_from(&last.id);
            page.retain(|stored| !stored.record.is_open());
            for names in page.chunks(PARALLEL_MAX) {
                let opening: Vec<_> = names.iter().map(|stored| self.open_name(&stored.id)).collect();
                count += try_join_all(opening).await?.len();
            }
        }
    }

    /// Removes the access tokens and the sign-in of a deleted user, and then opens their name.
    pub async fn release_name(&self, name: &str) -> Result<(), StoreError> {
        for token in self.store.page::<AccessToken>(Some(name), "").await? {
            self.store.remove::<AccessToken>(&token.id).await?;
        }
        self.store.remove::<SignedIn>(name).await?;
        self.open_name(name).await
    }
}

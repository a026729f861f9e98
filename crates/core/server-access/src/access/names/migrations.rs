//! Binds the names with which people have signed in up to 0.3.0, which had no bindings.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::bound::BoundName;
use crate::access::access_tokens::AccessToken;
use crate::access::sso::SignedIn;
use crate::access::store::{Record, Stored};
use crate::access::{Access, StoreError};

const ADOPT_AGAIN: Duration = Duration::from_secs(60);

impl Access {
    /// Binds the names that the catalog knows, before their sign-ins and tokens expire and take that knowledge along.
    pub(in crate::access) async fn adopt_names(&self) {
        while !self.rules.load().providers.is_empty() && self.adopt_names_once().await.is_err() {
            sleep(ADOPT_AGAIN).await;
        }
    }

    pub(super) async fn adopt_names_once(&self) -> Result<(), StoreError> {
        let mut names = self.owners::<SignedIn>().await?;
        names.extend(self.owners::<AccessToken>().await?);
        for name in names.iter().filter(|name| name.starts_with("oidc/")) {
            self.bound_name(name).await?;
        }
        Ok(())
    }

    async fn owners<T: Record>(&self) -> Result<BTreeSet<String>, StoreError> {
        let mut owners = BTreeSet::new();
        let mut after = String::new();
        loop {
            let page = self.store.page::<T>(None, &after).await?;
            let Some(last) = page.last() else { return Ok(owners) };
            after.clone_from(&last.id);
            owners.extend(page.iter().map(|stored| stored.record.owner().to_owned()));
        }
    }

    /// A name without a record is first bound to whoever is known to have had it last.
    pub(super) async fn bound_name(&self, name: &str) -> Result<Option<Stored<BoundName>>, StoreError> {
        if let Some(stored) = self.store.get(name).await? {
            return Ok(Some(stored));
        }
        let Some(person) = self.last_person(name).await? else { return Ok(None) };
        self.store.insert(name, &BoundName::first(name, &person)).await?;
        self.store.get(name).await
    }

    pub(super) async fn last_person(&self, name: &str) -> Result<Option<String>, StoreError> {
        if let Some(stored) = self.store.get::<SignedIn>(name).await? {
            return Ok(Some(stored.record.stamp));
        }
        let tokens = self.store.page::<AccessToken>(Some(name), "").await?;
        let newest = tokens.into_iter().max_by_key(|stored| stored.record.created);
        Ok(newest.map(|stored| stored.record.stamp))
    }
}

//! Stores what cores know of credentials with the registry, so that it is shared, moved and backed up like the rest.
//! The directory keeps its records of plugins in the same table.

use crate::catalog::Change;
pub use crate::catalog::credentials::{CredentialChange, CredentialQuery, CredentialRow};
use crate::{Error, Registry};

impl Registry {
    pub async fn credentials(&self, query: CredentialQuery) -> Result<Vec<CredentialRow>, Error> {
        self.query(move |catalog| catalog.credentials(&query)).await
    }

    /// Returns whether a row was changed. The change is durable.
    pub async fn change_credential(&self, change: CredentialChange) -> Result<bool, Error> {
        Ok(self.inner.catalog.apply(Change::Credential(change)).await?.count > 0)
    }
}

//! The last password that was right on a connection, so that its further requests need not check it again.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_access::KnownUser;
use gossamer_oci::Digest;

use super::{Access, Authenticated, AuthenticationError, Credentials, Principal, UserKind, lasting};

/// In the extensions of each request of one connection.
#[derive(Clone, Default)]
pub struct LastLogin(Arc<Mutex<Option<Login>>>);

struct Login {
    /// Of the header. A proxy sends the requests of many users over one connection.
    authorization: Digest,
    known: KnownUser,
    principal: Principal,
}

impl LastLogin {
    /// Like [`Access::authenticate`]. A login holds until the accounts are read again, so it ends with its password.
    pub async fn authenticate(
        &self,
        access: &Access,
        header: &str,
    ) -> Result<Authenticated, AuthenticationError> {
        if !header.starts_with("Basic ") {
            return Box::pin(access.authenticate(header)).await;
        }
        let authorization = Digest::sha256(header.as_bytes());
        if let Some(login) = self.lock().as_ref().filter(|login| login.authorization == authorization) {
            let current = access.rules.load().find(login.known.account.name.as_str());
            if current.is_some_and(|current| Arc::ptr_eq(&current.account, &login.known.account)) {
                return Ok(lasting(login.principal.clone()));
            }
        }
        // Before the check: afterwards it could be the account with a newer password than the one that was checked.
        let known = match Credentials::parse(header) {
            Some(Credentials::Basic { name, .. }) => access.rules.load().find(&name),
            Some(Credentials::Bearer(_)) | None => None,
        };
        let authenticated = Box::pin(access.authenticate(header)).await?;
        let principal = authenticated.principal.clone();
        let is_by_password = matches!(&principal, Principal::User(user) if user.kind == UserKind::Password);
        *self.lock() =
            known.filter(|_| is_by_password).map(|known| Login { authorization, known, principal });
        Ok(authenticated)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Login>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

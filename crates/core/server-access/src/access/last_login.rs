//! The last password that was right on a connection, so that its further requests need not check it again.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_access::KnownUser;
use gossamer_oci::Digest;

use super::{Access, Credentials, Login, Principal, Refusal, UserKind};

/// In the extensions of each request of one connection.
#[derive(Clone, Default)]
pub struct LastLogin(Arc<Mutex<Option<Checked>>>);

struct Checked {
    /// Of the header. A proxy sends the requests of many users over one connection.
    authorization: Digest,
    known: KnownUser,
    login: Login,
}

impl LastLogin {
    /// Like [`Access::identify`]. A login holds until the accounts are read again, so it ends with its password.
    pub async fn authenticate(
        &self,
        access: &Access,
        header: &str,
        client: Option<IpAddr>,
    ) -> Result<Login, Refusal> {
        if !header.starts_with("Basic ") {
            return Box::pin(access.identify(header, client)).await;
        }
        let authorization = Digest::sha256(header.as_bytes());
        if let Some(last) = self.lock().as_ref().filter(|last| last.authorization == authorization) {
            let current = access.rules.load().find(last.known.account.name.as_str());
            if current.is_some_and(|current| Arc::ptr_eq(&current.account, &last.known.account)) {
                return Ok(last.login.clone());
            }
        }
        // Before the check: afterwards it could be the account with a newer password than the one that was checked.
        let known = match Credentials::parse(header) {
            Some(Credentials::Basic { name, .. }) => access.rules.load().find(&name),
            Some(Credentials::Bearer(_)) | None => None,
        };
        let login = Box::pin(access.identify(header, client)).await?;
        let is_by_password =
            matches!(&login.principal, Principal::User(user) if user.kind == UserKind::Password);
        *self.lock() = known.filter(|_| is_by_password).map(|known| Checked {
            authorization,
            known,
            login: login.clone(),
        });
        Ok(login)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Checked>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! The tokens that package clients get for a password, and give up when they log out.

use std::net::IpAddr;

use gossamer_oci::RepositoryName;
use gossamer_server_base::random;

use super::{AccessToken, Listed, NewToken, Secret, TokenError};
use crate::access::{Access, Action, Login, Principal, Refusal, RefusalKind, StoreError};

/// Of one owner. A job that logs in at each run must neither fail one day nor crowd out the owner's other tokens.
const LOGINS_MAX: usize = 500;

/// Owns the tokens of a core that is open and has no accounts.
const OPEN_ROBOT: &str = "dev";

impl Access {
    /// Like [`by_password`](Self::by_password). An open core without accounts takes any, because npm publishes only with
    /// a token.
    pub async fn by_package_login(
        &self,
        name: &str,
        password: &str,
        client: Option<IpAddr>,
    ) -> Result<Login, Refusal> {
        let checked = self.by_password(name, password, client).await;
        let is_unchecked = checked.as_ref().is_err_and(|refusal| refusal.kind == RefusalKind::Wrong)
            && Secret::parse(password).is_none()
            && !self.rules.load().has_accounts()
            && self.rules.load().directories.all.is_empty();
        if is_unchecked && self.may_everywhere(&Principal::Anonymous, Action::Administer).await {
            return Ok(Login::stamped(Principal::Anonymous, None));
        }
        checked
    }

    /// A token for one repository of a plugin, and its text.
    pub async fn create_login_token(
        &self,
        login: &Login,
        repository: &RepositoryName,
    ) -> Result<(Listed, String), TokenError> {
        let suffix = random::hex(6).ok_or_else(TokenError::no_randomness)?;
        let new = NewToken {
            name: format!("login-{suffix}"),
            robot: login.principal.is_anonymous().then(|| OPEN_ROBOT.to_owned()),
            repositories: vec![format!("{repository}/**")],
            rights: ["pull", "push", "delete"].map(str::to_owned).into(),
            ttl_seconds: None,
        };
        let (mut listed, text) = self.new_token(login, new).await?;
        listed.token.is_of_login = true;
        self.limit_logins(&listed.token.owner).await?;
        self.insert(&listed.id, &listed.token).await?;
        Ok((listed, text))
    }

    /// Revokes those that have been unused for the longest time, so that there is room for one more.
    pub(super) async fn limit_logins(&self, owner: &str) -> Result<(), StoreError> {
        let mut tokens = self.store.page::<AccessToken>(Some(owner), "").await?;
        tokens.retain(|stored| stored.record.is_of_login);
        tokens.sort_by_key(|stored| {
            std::cmp::Reverse(stored.record.last_used.unwrap_or(stored.record.created))
        });
        for stored in tokens.iter().skip(LOGINS_MAX - 1) {
            self.store.remove::<AccessToken>(&stored.id).await?;
        }
        Ok(())
    }

    /// Revokes the token with this text if a login has made it. Any other may be shared, and yarn logs out by itself.
    pub async fn revoke_login_token(&self, text: &str) -> Result<Option<Listed>, StoreError> {
        let Some(Secret { id, hash }) = Secret::parse(text) else { return Ok(None) };
        let token = self.store.get::<AccessToken>(id).await?.map(|stored| stored.record);
        let Some(token) = token.filter(|token| token.hash == hash && token.is_of_login) else {
            return Ok(None);
        };
        self.revoke(id, &token).await?;
        Ok(Some(Listed { id: id.to_owned(), token, ended: Some("revoked".to_owned()), warning: None }))
    }
}

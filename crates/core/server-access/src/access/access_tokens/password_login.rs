//! The token that `gossamer login` keeps in place of a local user's password.

use gossamer_server_base::random;

use super::{DAY_SECONDS, NewToken, TokenError};
use crate::access::{Access, Login, Principal, UserKind};

impl Access {
    /// Returns its text, and the seconds for which it lasts. None unless the login is by the password of an account.
    pub async fn create_token_for_password(
        &self,
        login: &Login,
    ) -> Result<Option<(String, u64)>, TokenError> {
        let is_account = matches!(&login.principal, Principal::User(user) if user.kind == UserKind::Password);
        // A session or such a token must not outlast its end by making another.
        if !is_account || login.until.is_some() {
            return Ok(None);
        }
        let seconds = u64::from(self.rules.load().token_days_max) * DAY_SECONDS;
        let suffix = random::hex(6).ok_or_else(TokenError::no_randomness)?;
        let new = NewToken {
            name: format!("login-{suffix}"),
            robot: None,
            repositories: vec!["**".to_owned()],
            rights: ["*", "administer", "deploy"].map(str::to_owned).into(),
            ttl_seconds: Some(seconds),
        };
        let (mut listed, text) = self.new_token(login, new).await?;
        listed.token.is_of_login = true;
        listed.token.is_for_password = true;
        self.limit_logins(&listed.token.owner).await?;
        self.insert(&listed.id, &listed.token).await?;
        Ok(Some((text, seconds)))
    }
}

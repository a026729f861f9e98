//! Tokens for the links with which a browser downloads one file, since a link can carry no header.

use gossamer_access::jws::Refused;
use gossamer_access::scope::{Kind, Scope};
use gossamer_access::token::Use;
use gossamer_oci::Digest;

use super::sessions::bearer;
use super::{Access, IssueError, Login, Refusal, now};

/// Enough for a browser to ask where to save the file. A download that has begun may take longer.
const LINK_SECONDS: u64 = 60;

/// Begins the name of such a token's only scope. That grants nothing.
const LINK: &str = "link:";

fn scope(target: &str) -> Scope {
    let name = format!("{LINK}{}", Digest::sha256(target.as_bytes()).hex());
    Scope { kind: Kind::Registry, name, actions: Vec::new() }
}

pub(super) fn is_link(scope: &Scope) -> bool {
    scope.kind == Kind::Registry && scope.name.starts_with(LINK)
}

impl Access {
    /// A token that stands for the login in requests for `target`, and its lifetime in seconds. None for a login that
    /// can have no token.
    pub fn issue_link(&self, login: &Login, target: &str) -> Result<Option<(String, u64)>, IssueError> {
        let Some((tokens, mut bearer)) = self.tokens.as_ref().zip(bearer(login)) else { return Ok(None) };
        let end = now() + LINK_SECONDS;
        bearer.until = Some(bearer.until.map_or(end, |until| until.min(end)));
        let issued = tokens.issue(Use::Access, bearer, vec![scope(target)])?;
        Ok(Some((issued.token, issued.seconds)))
    }

    /// The login as it is now. It ends with the session and the credential for which the token was issued.
    pub async fn by_link(&self, token: &str, target: &str) -> Result<Login, Refusal> {
        let claims = self.tokens.as_ref().ok_or(Refused::Issuer)?.verify(token, Use::Access)?;
        if claims.access != [scope(target)] || now() >= claims.exp {
            return Err(Refused::Claim("access").into());
        }
        self.admit(self.issued_to(&claims).await?)
    }
}

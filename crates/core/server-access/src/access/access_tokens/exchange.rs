//! Gives a build a token of a team's robot in exchange for its OIDC token, which lasts only minutes.

use gossamer_access::oidc;
use gossamer_server_base::random;
use gossamer_wildcard::Syntax;
use serde_json::{Map, Value};

use super::{Listed, NewToken, TokenError};
use crate::access::principal::ROBOT;
use crate::access::teams::Binding;
use crate::access::{Access, Principal, Refusal, User, authentication, now};

const SECONDS_MAX: u64 = 60 * 60;

/// An OIDC token that a configured issuer has signed.
pub struct Workload {
    pub principal: Principal,
    issuer: String,
    claims: Map<String, Value>,
}

impl Workload {
    fn meets(&self, Binding { issuer, claims, .. }: &Binding) -> bool {
        let has = |(path, wanted): (&String, &String)| {
            // As in a rule, other characters are special only beside a star.
            let matches = |found: String| {
                found == *wanted || (wanted.contains('*') && Syntax::Rule.matches(wanted, &found))
            };
            oidc::claim(&self.claims, path).is_some_and(matches)
        };
        *issuer == self.issuer && !claims.is_empty() && claims.iter().all(has)
    }
}

impl Access {
    /// The caller logs a refusal.
    pub async fn workload(&self, text: &str) -> Result<Workload, Refusal> {
        let rules = self.rules.load_full();
        let token = authentication::parse(text.trim())?;
        let holder =
            rules.issuers.verify(&token, now()).await.map_err(|error| Refusal::from(error).explained())?;
        let issuer = holder.issuer.clone();
        let principal = Principal::User(User::of_issuer(holder).into());
        self.admit_holder(&principal, &token).await?;
        Ok(Workload { principal, issuer, claims: token.claims().clone() })
    }

    /// `robot` is `TEAM/NAME`. The token has the rights of the robot's role.
    pub async fn exchange(
        &self,
        workload: &Workload,
        robot: &str,
        ttl_seconds: Option<u64>,
    ) -> Result<(Listed, String), TokenError> {
        let seconds = ttl_seconds.unwrap_or(SECONDS_MAX);
        if seconds > SECONDS_MAX {
            return Err(TokenError::Invalid("an exchanged token lasts an hour at most".to_owned()));
        }
        let owner = [ROBOT, robot].concat();
        let managed = self.managed();
        let bound =
            managed.teams.robot(&owner).filter(|it| it.bindings.iter().any(|one| workload.meets(one)));
        let Some(bound) = bound else {
            return Err(TokenError::NoBinding(format!(
                "no binding of {owner:.200} accepts this token of {}: compare its claims with `gossamer team show`",
                workload.principal.name()
            )));
        };
        managed
            .check_issued(&owner, now())
            .map_err(|refusal| TokenError::Forbidden(refusal.into_reason()))?;
        let new = NewToken {
            name: format!("exchanged-{}", random::hex(6).ok_or_else(TokenError::no_randomness)?),
            robot: Some(robot.to_owned()),
            repositories: vec!["**".to_owned()],
            rights: bound.role.right_words(),
            ttl_seconds: Some(seconds),
        };
        let (mut listed, text) = self.make_token(new, (owner, bound.stamp.clone()), &workload.principal)?;
        listed.token.is_exchanged = true;
        self.insert(&listed.id, &listed.token).await?;
        Ok((listed, text))
    }
}

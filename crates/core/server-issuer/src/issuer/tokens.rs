//! Creates, lists and revokes the join tokens in this core's ledger.

use std::time::Duration;

use gossamer_identity::{Grant, GrantPattern, JoinToken, OpenToken, Pin, TokenId, Uses};
use gossamer_server_base::info;
use gossamer_wire::Role;
use time::OffsetDateTime;

use super::{Issuer, IssuerState, TOKEN_LIFETIME_MAX, TokenError};

/// How long a token is valid, for how many nodes, and whether it has the DNS names of the cores.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    pub ttl: Duration,
    pub uses: Uses,
    pub has_names: bool,
}

/// The grant of `role`, as an operator writes it. `plugins` are those of an agent.
pub fn grant(role: Role, plugins: &[String], media_types: &[String]) -> Result<Grant, String> {
    let patterns = media_types.iter().map(|text| text.parse().map_err(|error| format!("{text:?}: {error}")));
    let plugin = |name: &String| {
        GrantPattern::of_plugin(name).map_err(|_| format!("{name:?} is not a valid plugin name"))
    };
    Ok(Grant { role, media_types: patterns.chain(plugins.iter().map(plugin)).collect::<Result<_, _>>()? })
}

// === impl Issuer ===

impl Issuer {
    /// Creates a token that lets one node join with `grant`, for at most [`TOKEN_LIFETIME_MAX`].
    pub async fn create_token(&self, grant: Grant, ttl: Duration) -> Result<JoinToken, TokenError> {
        self.create_token_with(grant, Terms { ttl, uses: Uses::ONCE, has_names: false }).await
    }

    /// The caller limits the lifetime of a token with several uses.
    pub async fn create_token_with(&self, grant: Grant, terms: Terms) -> Result<JoinToken, TokenError> {
        self.run_blocking(move |state| state.create_token(grant, terms)).await.ok_or(TokenError::Stopped)?
    }

    pub async fn tokens(&self) -> Vec<OpenToken> {
        let list = |state: &IssuerState| state.ledger(|file| file.ledger().list(OffsetDateTime::now_utc()));
        self.run_blocking(list).await.unwrap_or_default()
    }

    /// Returns whether this core knows the token. Nodes that have joined with it stay.
    pub async fn revoke(&self, id: TokenId) -> Result<bool, TokenError> {
        let revoke =
            move |state: &IssuerState| state.ledger(|file| file.update(|ledger| Ok(ledger.revoke(id))));
        let revoked: Result<bool, TokenError> = self.run_blocking(revoke).await.ok_or(TokenError::Stopped)?;
        revoked.inspect(|is_known| info!(token = %id, is_known, "Token revoked"))
    }
}

// === impl IssuerState ===

impl IssuerState {
    fn create_token(&self, grant: Grant, terms: Terms) -> Result<JoinToken, TokenError> {
        let Terms { ttl, uses, has_names } = terms;
        if ttl > TOKEN_LIFETIME_MAX && uses == Uses::ONCE {
            return Err(TokenError::TooLong);
        }
        if grant.media_types.len() > Grant::MEDIA_TYPES_MAX {
            return Err(TokenError::TooBroad);
        }
        let cores = self.cores.load().to_vec();
        if cores.is_empty() {
            return Err(TokenError::NoAddress);
        }
        let authority = self.authority.load();
        if grant.role == Role::Core && !authority.is_root() && self.settings.root.is_none() {
            return Err(TokenError::NotTheRoot);
        }
        let mesh = authority.mesh().clone();
        let pin = authority.pin();
        let older =
            authority.roots().iter().filter_map(|root| Pin::of(root).ok().filter(|older| *older != pin));
        let token = JoinToken::new(self.node, cores, mesh, pin, grant)?.with_older_pins(older.collect());
        let token = if has_names { token.with_names(self.settings.names.clone()) } else { token };
        let now = OffsetDateTime::now_utc();
        self.ledger(|ledger| {
            ledger.update(|ledger| ledger.create_for(&token, uses, now + ttl, now).map_err(TokenError::from))
        })?;
        info!(token = %token.id(), role = %token.grant().role, ttl_s = ttl.as_secs(), ?uses, "Token created");
        Ok(token)
    }
}

//! Which join tokens are valid: a pure ledger with two phases, attest and confirm.

mod file;

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::Digest;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::join_token::SecretHash;
use crate::{Grant, JoinToken, Pin, Secret, TokenId};

pub use file::{LedgerFile, LedgerFileError};

/// Tokens that may be open at once. Each takes about 500 bytes in a file that is rewritten at every change.
const TOKENS_MAX: usize = 1024;

/// The tokens of a mesh until they expire. Holds hashes instead of secrets; reads no clock and does no I/O.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ledger {
    tokens: BTreeMap<TokenId, Entry>,
    /// The roots that each token pins.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pins: BTreeMap<TokenId, Vec<Pin>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    secret: SecretHash,
    grant: Grant,
    #[serde(with = "time::serde::timestamp")]
    expires: OffsetDateTime,
    state: State,
}

/// The state of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Open,
    /// Tied to one key, whose requests may be repeated until the node has confirmed.
    Attested {
        key: Digest,
        certificate: Option<Digest>,
    },
    /// Used. Remembers what for, so that a confirmation may be repeated.
    Burnt {
        certificate: Digest,
    },
    /// Lets in as many keys as `uses_max` says. Each may ask again.
    Limited {
        uses_max: u16,
        keys: BTreeSet<Digest>,
    },
    /// Lets in every key, and counts the requests.
    Unlimited {
        uses: u64,
    },
    Revoked,
}

/// How many nodes a token lets in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uses {
    Limited(u16),
    Unlimited,
}

/// A token that still lets a node in. Has no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenToken {
    pub id: TokenId,
    pub grant: Grant,
    pub expires: OffsetDateTime,
    pub uses: Uses,
    pub used: u64,
    /// The token works only while the mesh trusts one of these roots. Empty if they are unknown.
    #[doc(hidden)]
    pub pins: Vec<Pin>,
}

/// Too many tokens are open. Nothing was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{TOKENS_MAX} tokens are open; wait until some are used or expire")]
pub struct LedgerFull;

/// Why a token was refused. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenRefused {
    /// Also returned for a wrong secret, so that a stranger learns nothing about ids.
    #[error("the token is unknown, or its secret is wrong")]
    Unknown,
    #[error("the token has expired")]
    Expired,
    #[error("the token has been used")]
    Used,
    #[error("the token is in use by another key")]
    OtherKey,
    #[error("the token was not used for this certificate")]
    OtherCertificate,
}

// === impl Uses ===

impl Uses {
    pub const ONCE: Self = Self::Limited(1);
}

// === impl Ledger ===

impl Ledger {
    /// Opens a token until `expires`. Also forgets tokens that have expired.
    pub fn create(
        &mut self,
        token: &JoinToken,
        expires: OffsetDateTime,
        now: OffsetDateTime,
    ) -> Result<(), LedgerFull> {
        self.create_for(token, Uses::ONCE, expires, now)
    }

    /// Like [`create`](Self::create), for a token that lets several nodes in.
    pub fn create_for(
        &mut self,
        token: &JoinToken,
        uses: Uses,
        expires: OffsetDateTime,
        now: OffsetDateTime,
    ) -> Result<(), LedgerFull> {
        self.tokens.retain(|_, entry| now < entry.expires);
        if self.tokens.len() >= TOKENS_MAX {
            // Used and revoked tokens are kept only to say so.
            self.tokens.retain(|_, entry| !matches!(entry.state, State::Burnt { .. } | State::Revoked));
        }
        if self.tokens.len() >= TOKENS_MAX {
            return Err(LedgerFull);
        }
        let secret = token.secret().hash();
        let state = match uses {
            Uses::ONCE => State::Open,
            Uses::Limited(uses_max) => State::Limited { uses_max, keys: BTreeSet::new() },
            Uses::Unlimited => State::Unlimited { uses: 0 },
        };
        let entry = Entry { secret, grant: token.grant().clone(), expires, state };
        self.tokens.insert(token.id(), entry);
        self.pins.retain(|id, _| self.tokens.contains_key(id));
        self.pins.insert(token.id(), token.pins());
        Ok(())
    }

    /// Records `pins` for the tokens whose pins are unknown, because an older release has written the ledger.
    #[doc(hidden)]
    pub fn assume_pins(&mut self, pins: &[Pin]) {
        for id in self.tokens.keys() {
            self.pins.entry(*id).or_insert_with(|| pins.to_vec());
        }
    }

    /// Ties the token to the key with this digest and returns what the token grants. The same key may come again, for
    /// example after a lost answer or a crash; another key may not.
    pub fn attest(
        &mut self,
        id: TokenId,
        secret: &Secret,
        key: Digest,
        now: OffsetDateTime,
    ) -> Result<Grant, TokenRefused> {
        let entry = self.entry(id, secret)?;
        if now >= entry.expires {
            return Err(TokenRefused::Expired);
        }
        match &mut entry.state {
            State::Open => entry.state = State::Attested { key, certificate: None },
            State::Attested { key: first, certificate: _ } if *first == key => {}
            State::Attested { .. } => return Err(TokenRefused::OtherKey),
            State::Limited { uses_max, keys }
                if keys.len() < usize::from(*uses_max) || keys.contains(&key) =>
            {
                keys.insert(key);
            }
            State::Unlimited { uses } => *uses = uses.saturating_add(1),
            State::Burnt { .. } | State::Limited { .. } | State::Revoked => return Err(TokenRefused::Used),
        }
        Ok(entry.grant.clone())
    }

    /// Records the certificate that was issued for an attested token. The latest one counts.
    pub fn issued(&mut self, id: TokenId, issued: Digest) {
        if let Some(Entry { state: State::Attested { certificate, .. }, .. }) = self.tokens.get_mut(&id) {
            *certificate = Some(issued);
        }
    }

    /// Burns the token, since its node has stored the certificate. May be repeated, and may follow the token's expiry
    /// as long as the ledger remembers the token.
    pub fn confirm(&mut self, id: TokenId, secret: &Secret, certificate: Digest) -> Result<(), TokenRefused> {
        let entry = self.entry(id, secret)?;
        let led_to = match &entry.state {
            State::Open => None,
            State::Limited { .. } | State::Unlimited { .. } | State::Revoked => return Ok(()),
            State::Attested { certificate, .. } => *certificate,
            State::Burnt { certificate } => Some(*certificate),
        };
        if led_to != Some(certificate) {
            return Err(TokenRefused::OtherCertificate);
        }
        entry.state = State::Burnt { certificate };
        Ok(())
    }

    /// The number of tokens that still let a node in.
    pub fn open(&self, now: OffsetDateTime) -> usize {
        self.list(now).len()
    }

    /// The tokens that still let a node in.
    pub fn list(&self, now: OffsetDateTime) -> Vec<OpenToken> {
        let open = self.tokens.iter().filter(|(_, entry)| now < entry.expires).filter_map(|(id, entry)| {
            let (uses, used) = match &entry.state {
                State::Open | State::Attested { .. } => (Uses::ONCE, 0),
                State::Limited { uses_max, keys } if keys.len() < usize::from(*uses_max) => {
                    (Uses::Limited(*uses_max), keys.len() as u64)
                }
                State::Unlimited { uses } => (Uses::Unlimited, *uses),
                State::Burnt { .. } | State::Limited { .. } | State::Revoked => return None,
            };
            let pins = self.pins.get(id).cloned().unwrap_or_default();
            Some(OpenToken { id: *id, grant: entry.grant.clone(), expires: entry.expires, uses, used, pins })
        });
        open.collect()
    }

    /// Lets nobody else in with the token. Returns whether the ledger knows it.
    pub fn revoke(&mut self, id: TokenId) -> bool {
        self.tokens.get_mut(&id).map(|entry| entry.state = State::Revoked).is_some()
    }

    /// Whether this is the secret of a revoked token.
    pub fn is_revoked(&self, id: TokenId, secret: &Secret) -> bool {
        self.tokens
            .get(&id)
            .is_some_and(|entry| entry.secret.matches(secret) && entry.state == State::Revoked)
    }

    fn entry(&mut self, id: TokenId, secret: &Secret) -> Result<&mut Entry, TokenRefused> {
        let entry = self.tokens.get_mut(&id).ok_or(TokenRefused::Unknown)?;
        if entry.secret.matches(secret) { Ok(entry) } else { Err(TokenRefused::Unknown) }
    }
}

#[cfg(test)]
mod tests;

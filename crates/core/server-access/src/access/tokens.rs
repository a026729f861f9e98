//! Tokens issued by the cores of this mesh: signed with a core's key, and verified against the root of the mesh.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use gossamer_access::jws::{Refused, Unverified};
use gossamer_access::scope::{Kind, Scope};
use gossamer_access::token::{self, Claims, Use};
use gossamer_identity::{Identity, SignError};
use gossamer_oci::Digest;
use gossamer_wire::Role;
use time::OffsetDateTime;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::config::TokensConfig;

/// Verified tokens kept in memory. Clients send one with every request of a pull, and verifying takes about 300 µs.
const VERIFIED_MAX: usize = 4_096;

/// How long a verified token is trusted before its signature is checked again. After that, tokens signed by an evicted
/// core are refused.
const BELIEVED_SECONDS: u64 = 10;

/// How long a login to the console lasts.
pub(super) const SESSION_SECONDS: u64 = 8 * 60 * 60;

/// A token with this scope has all rights of its holder. The token server never grants it.
const SESSION: &str = "session";

/// Random bytes in the id of a token.
pub(super) const ID_BYTES: usize = 16;

/// The token server, which also verifies the tokens issued by other cores of this mesh.
#[derive(Debug)]
pub struct Tokens {
    identity: Identity,
    issuer: String,
    service: String,
    realm: String,
    seconds: u64,
    refresh_seconds: u64,
    verified: Mutex<HashMap<Digest, Verified>>,
}

#[derive(Clone, Debug)]
struct Verified {
    claims: Arc<Claims>,
    until: u64,
}

/// The principal that a token is issued to.
#[derive(Clone, Debug)]
pub(super) struct Bearer {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) groups: Vec<String>,
    pub(super) stamp: Option<String>,
    /// When the credentials expire, in seconds since 1970.
    pub(super) until: Option<u64>,
    /// The session with which the token ends.
    pub(super) session: Option<String>,
    /// In place of the usual lifetime of a session.
    pub(super) session_seconds: Option<u64>,
}

/// A newly issued token.
#[derive(Clone)]
pub struct Issued {
    pub token: String,
    pub seconds: u64,
    pub issued_at: OffsetDateTime,
}

/// Why no token was issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    #[error("cannot sign a token")]
    Sign(#[from] SignError),
    #[error("the system returned no random bytes")]
    NoRandomness,
}

// === impl Tokens ===

impl Tokens {
    pub(super) fn new(config: &TokensConfig, identity: Identity) -> Self {
        let realm = config.realm.as_ref().map(ToString::to_string).unwrap_or_default();
        let mesh = identity.id().mesh.to_string();
        let service = config.service.clone().unwrap_or_else(|| mesh.clone());
        let issuer = format!("gossamer:{mesh}");
        let TokensConfig { seconds, refresh_seconds, .. } = *config;
        Self { identity, issuer, service, realm, seconds, refresh_seconds, verified: Mutex::default() }
    }

    /// The URL of the token server. Empty if none is configured.
    pub fn realm(&self) -> &str {
        &self.realm
    }

    /// The audience of the tokens.
    pub fn service(&self) -> &str {
        &self.service
    }

    /// Whether refresh tokens are issued.
    pub(crate) fn refreshes(&self) -> bool {
        self.refresh_seconds > 0
    }

    pub(super) fn issue(&self, usage: Use, holder: Bearer, access: Vec<Scope>) -> Result<Issued, IssueError> {
        let lifetime = match usage {
            Use::Access if access.iter().any(is_session) => holder.session_seconds.unwrap_or(SESSION_SECONDS),
            Use::Access => self.seconds,
            Use::Refresh => self.refresh_seconds,
        };
        let now = OffsetDateTime::now_utc();
        let iat = seconds(now);
        let exp = holder.until.map_or(iat + lifetime, |until| until.min(iat + lifetime));
        let id = gossamer_server_base::random::hex(ID_BYTES).ok_or(IssueError::NoRandomness)?;
        let claims = Claims {
            iss: self.issuer.clone(),
            aud: self.service.clone(),
            sub: holder.name,
            iat,
            nbf: iat,
            exp,
            jti: holder.session.map(|session| format!("{session}.{id}")).unwrap_or(id),
            kind: holder.kind,
            groups: holder.groups,
            stamp: holder.stamp,
            access,
        };
        let message = token::message(usage, &self.identity.chain(), &claims);
        let signature = self.identity.sign(message.as_bytes())?;
        let token = token::signed(&message, &signature);
        Ok(Issued { token, seconds: exp.saturating_sub(iat), issued_at: now })
    }

    /// The claims of a token issued by a core of this mesh.
    pub(super) fn verify(&self, text: &str, usage: Use) -> Result<Arc<Claims>, Refused> {
        let now = OffsetDateTime::now_utc();
        // Refresh tokens are used rarely, and only at the token server, so they are not remembered.
        let key = Digest::sha256(text.as_bytes());
        if usage == Use::Access
            && let Some(claims) = self.remembered(&key, seconds(now))
        {
            return Ok(claims);
        }
        let token = Unverified::parse(text)?;
        let chain: Vec<_> = token::chain(&token)?.into_iter().map(CertificateDer::from).collect();
        let signer = self.identity.signer(&chain, now).map_err(|_| Refused::Key)?;
        if signer.peer.id.role != Role::Core {
            return Err(Refused::Key);
        }
        let proof = (usage, signer.key.as_slice());
        let claims = Arc::new(token::verify(token, proof, &self.issuer, &self.service, seconds(now))?);
        if usage == Use::Access {
            self.remember(key, Arc::clone(&claims), seconds(now));
        }
        Ok(claims)
    }

    fn remembered(&self, key: &Digest, now: u64) -> Option<Arc<Claims>> {
        let verified = self.verified.lock().unwrap_or_else(PoisonError::into_inner);
        verified.get(key).filter(|verified| now < verified.until).map(|verified| Arc::clone(&verified.claims))
    }

    fn remember(&self, key: Digest, claims: Arc<Claims>, now: u64) {
        let mut verified = self.verified.lock().unwrap_or_else(PoisonError::into_inner);
        if verified.len() >= VERIFIED_MAX {
            verified.retain(|_, verified| now < verified.until);
        }
        if verified.len() >= VERIFIED_MAX {
            verified.clear();
        }
        let until = claims.exp.min(now + BELIEVED_SECONDS);
        verified.insert(key, Verified { claims, until });
    }
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Issued(..)")
    }
}

pub(super) fn session() -> Scope {
    Scope { kind: Kind::Registry, name: SESSION.to_owned(), actions: Vec::new() }
}

/// The token server leaves out scopes without actions, so none of its tokens is one.
pub(super) fn is_session(scope: &Scope) -> bool {
    scope.kind == Kind::Registry && scope.name == SESSION && scope.actions.is_empty()
}

/// The session that a token is, or was issued to.
pub(super) fn session_id(claims: &Claims) -> Option<&str> {
    let own = claims.access.iter().any(is_session).then_some(claims.jti.as_str());
    claims.jti.split_once('.').map(|(session, _)| session).or(own)
}

fn seconds(at: OffsetDateTime) -> u64 {
    u64::try_from(at.unix_timestamp()).unwrap_or_default()
}

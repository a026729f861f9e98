//! What a check of credentials results in: a login, or a refusal with its reason.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;

use gossamer_access::jws::Refused;
use gossamer_oci::Digest;
use gossamer_oci::refusal::Code;
use gossamer_server_base::warn;
use metrics::counter;

use super::{Principal, StoreError};

/// Who has sent a request, and by what that is known.
#[derive(Clone, Debug)]
pub struct Login {
    pub principal: Principal,
    /// When the credential expires, in seconds since 1970.
    pub until: Option<u64>,
    pub(super) credential: Credential,
    /// The id of the session, if the request came with one.
    pub(super) session: Option<String>,
}

/// The credential with which every token ends that is issued to a login. An access token is named by the principal.
#[derive(Clone, Debug)]
pub(super) enum Credential {
    /// The principal's usual one, with a value that changes when it is replaced, if that is known.
    Stamped(Option<Arc<str>>),
    /// A sign-in at a provider, by its id.
    SignIn(String),
}

/// Why credentials were not accepted.
#[derive(Debug)]
pub struct Refusal {
    pub kind: RefusalKind,
    /// None if the status says all that the sender may know.
    pub code: Option<Code>,
    /// For metrics.
    word: &'static str,
    reason: String,
    /// Only the log gets it.
    cause: Option<String>,
    account: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// The sender is not told why.
    Wrong,
    /// They were once right, so the sender may know the reason.
    Ended,
    /// Too many passwords wait to be checked.
    Busy,
    /// The catalog, the provider or the directory does not answer.
    Unavailable,
}

/// A short hash of these parts.
pub(super) fn stamp<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    let text: String = parts.into_iter().flat_map(|part| [part, "\0"]).collect();
    Digest::sha256(text.as_bytes()).hex().chars().take(32).collect()
}

// === impl Login ===

impl Login {
    pub(super) fn stamped(principal: Principal, stamp: Option<String>) -> Self {
        Self { principal, until: None, credential: Credential::Stamped(stamp.map(Arc::from)), session: None }
    }
}

// === impl Refusal ===

impl Refusal {
    pub fn new(kind: RefusalKind, word: &'static str, reason: impl Display) -> Self {
        Self { kind, code: None, word, reason: reason.to_string(), cause: None, account: None }
    }

    pub fn wrong(word: &'static str, reason: impl Display) -> Self {
        Self::new(RefusalKind::Wrong, word, reason)
    }

    pub(super) fn ended(reason: impl Display) -> Self {
        Self::new(RefusalKind::Ended, Refused::Revoked.word(), reason)
    }

    pub(super) fn disabled() -> Self {
        Self::ended("an administrator has disabled the user").with_code(Code::UserDisabled)
    }

    pub(super) fn with_code(self, code: Code) -> Self {
        Self { code: Some(code), ..self }
    }

    pub(super) fn caused_by(self, cause: impl Display) -> Self {
        Self { cause: Some(cause.to_string()), ..self }
    }

    pub(super) fn of_account(self, account: impl Into<String>) -> Self {
        Self { account: Some(account.into()), ..self }
    }

    /// Tells the sender of a well-signed token that it is too old, or meant for somebody else.
    pub(super) fn explained(self) -> Self {
        let is_about_claims = [Refused::Expired.word(), Refused::Audience.word()].contains(&self.word);
        if is_about_claims { Self { kind: RefusalKind::Ended, ..self } } else { self }
    }

    /// What the sender is told.
    pub fn detail(&self) -> String {
        const INVALID: &str = "these credentials are not valid";
        match self.kind {
            RefusalKind::Wrong => INVALID.to_owned(),
            RefusalKind::Ended => format!("{INVALID}: {}", self.reason),
            RefusalKind::Busy | RefusalKind::Unavailable => self.reason.clone(),
        }
    }

    pub fn into_reason(self) -> String {
        self.reason
    }

    /// Logs and counts it.
    pub fn log(&self, client: Option<SocketAddr>) {
        counter!("gossamer_access_refused_total", "reason" => self.word).increment(1);
        warn!(
            account = self.account.as_deref(),
            client = client.map(display),
            reason = self.reason,
            cause = self.cause.as_deref(),
            "Refused credentials"
        );
    }
}

impl From<Refused> for Refusal {
    fn from(reason: Refused) -> Self {
        let more = [
            (Refused::Claim("require"), "its claims are not those that `require` of its issuer demands"),
            (
                Refused::Claim("groups"),
                "its groups are not a list of at most 2048 texts of at most 256 bytes",
            ),
        ];
        let text = more
            .iter()
            .find(|(known, _)| *known == reason)
            .map_or(reason.to_string(), |(_, text)| (*text).to_owned());
        Self::wrong(reason.word(), format_args!("the token is refused: {text}"))
    }
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::new(
            RefusalKind::Unavailable,
            "catalog",
            format_args!("cannot check these credentials now: {error}"),
        )
    }
}

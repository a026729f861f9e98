//! Why the issuer does not open, creates no token, or issues no certificate, and what the client is told.

use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::{
    AuthorityError, EvictionsFileError, Grant, InvalidJoinToken, InvalidSigningRequest, IssueError, KeyError,
    LedgerFileError, LedgerFull, ReattestRefused, TokenRefused,
};
use gossamer_node::Chain;
use gossamer_server_base::{error, warn};
use gossamer_wire::{InvalidMessage, NodeId};

use super::TOKEN_LIFETIME_MAX;

/// Why a core cannot issue.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    #[error("this core's key is unusable")]
    Key(#[from] KeyError),
    #[error(transparent)]
    Ledger(#[from] LedgerFileError),
    #[error(transparent)]
    Evictions(#[from] EvictionsFileError),
}

/// Why no token was created. The ledger is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    #[error("a token is valid for at most {} days", TOKEN_LIFETIME_MAX.as_secs() / 86_400)]
    TooLong,
    #[error(
        "a token grants at most {} media types and plugin names in all. Bundled plugins need no media types, and a \
         trailing `*` covers several types or names",
        Grant::MEDIA_TYPES_MAX
    )]
    TooBroad,
    /// An intermediate can certify nodes, but no authorities below itself.
    #[error("only the core that holds the root can create tokens for additional cores")]
    NotTheRoot,
    #[error("this core does not yet know where it can be reached")]
    NoAddress,
    #[error(transparent)]
    Full(#[from] LedgerFull),
    #[error(transparent)]
    Ledger(#[from] LedgerFileError),
    #[error("the system provides no randomness")]
    Random(#[from] getrandom::Error),
    #[error("the core is stopping")]
    Stopped,
}

/// Why no certificate was issued, or none was confirmed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificateError {
    #[error("the request is malformed")]
    Message(#[from] InvalidMessage),
    #[error(transparent)]
    Token(#[from] InvalidJoinToken),
    #[error(transparent)]
    Request(#[from] InvalidSigningRequest),
    #[error("a core must send a second signing request, for its CA key")]
    NoAuthorityKey,
    #[error(transparent)]
    Refused(#[from] TokenRefused),
    #[error(transparent)]
    Reattest(#[from] ReattestRefused),
    #[error("the token was revoked; create another with `gossamer token create`")]
    Revoked,
    #[error("the node {0} was evicted; it can join again only with an empty data directory")]
    Evicted(NodeId),
    #[error("the core {0}, which issued the certificate, was evicted; request a new one with it")]
    IssuerEvicted(NodeId),
    #[error(
        "the core {0}, which issued the certificate, was evicted, and this core did not know the node \
         before; give the node a new token"
    )]
    Unmet(NodeId),
    #[error("the core {0}, which created the token, was evicted; create a new token on another core")]
    MakerEvicted(NodeId),
    /// Only that core's ledger knows whether the token was used.
    #[error(
        "the core {0}, which created the token, cannot be reached: start it, or create one on another core"
    )]
    MakerAway(NodeId),
    #[error("only cores may ask this")]
    NotACore,
    #[error("the caller's certificate expired too long ago; the node needs a new token")]
    Ended,
    #[error(transparent)]
    Ledger(#[from] LedgerFileError),
    #[error(transparent)]
    Evictions(#[from] EvictionsFileError),
    #[error(transparent)]
    Issue(#[from] IssueError),
}

// === impl CertificateError ===

impl CertificateError {
    /// Logs the whole error, and tells the client what it can do about it.
    pub(super) fn refuse(self) -> Refusal {
        let kind = match &self {
            Self::Message(_) | Self::Token(_) | Self::Request(_) | Self::NoAuthorityKey => {
                RefusalKind::Invalid
            }
            Self::Refused(_) | Self::Reattest(_) | Self::Ended | Self::Revoked => RefusalKind::Forbidden,
            Self::Evicted(_) | Self::NotACore | Self::IssuerEvicted(_) => RefusalKind::Forbidden,
            Self::Unmet(_) | Self::MakerEvicted(_) => RefusalKind::Forbidden,
            Self::MakerAway(_) => {
                warn!(error = %self, "No certificate issued");
                return Refusal::new(RefusalKind::Unavailable, self.to_string());
            }
            Self::Ledger(_) | Self::Evictions(_) | Self::Issue(_) => RefusalKind::Unavailable,
        };
        metrics::counter!("gossamer_identity_refused_total").increment(1);
        if kind == RefusalKind::Unavailable {
            error!(error = %Chain(&self), "Cannot issue certificates");
            return Refusal::new(kind, "the issuer cannot issue certificates at the moment");
        }
        warn!(error = %Chain(&self), "No certificate issued");
        Refusal::new(kind, self.to_string())
    }
}

/// The response of a core that is stopping.
pub(super) fn stopped() -> Refusal {
    Refusal::new(RefusalKind::Unavailable, "the core is stopping")
}

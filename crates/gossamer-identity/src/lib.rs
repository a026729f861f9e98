#![doc = include_str!("../README.md")]

mod admission;
mod authority;
mod certificate;
mod credentials;
mod evictions;
mod files;
mod grant;
mod identity;
mod join_token;
mod key;
mod known_nodes;
mod ledger;
mod peer;
mod pin;
pub mod renewal;
mod roots;
mod self_signed;
mod signing_request;
mod spiffe;
mod statement;
mod tls;
mod validity;

#[cfg(test)]
mod testing;

pub use admission::{NotAdmitted, admit, admit_as};
pub use authority::{
    Authority, AuthorityError, AuthorityKey, INTERMEDIATE_LIFETIME, InvalidRoot, IssueError,
    OwnIdentityError, ReattestRefused, RotateError, SuppliedRoot,
};
pub use certificate::InvalidCertificate;
pub use credentials::{Credentials, CredentialsError};
pub use evictions::{Evictions, EvictionsFile, EvictionsFileError};
pub use grant::{Grant, GrantPattern, InvalidGrantPattern};
pub use identity::{Identity, InvalidCredentials, LoadError};
pub use join_token::{InvalidJoinToken, JoinToken, Secret, TokenId};
pub use key::{KeyError, NodeKey};
pub use known_nodes::KnownNodes;
pub use ledger::{Ledger, LedgerFile, LedgerFileError, LedgerFull, OpenToken, TokenRefused, Uses};
pub use peer::Peer;
pub use pin::{InvalidPin, Pin};
pub use roots::UntrustedRoot;
pub use self_signed::{read_self_signed, renew_self_signed, write_self_signed};
pub use signing_request::{InvalidSigningRequest, SigningRequest};
pub use spiffe::{InvalidSpiffeId, SpiffeId};
pub use statement::{NotVouched, SignError, Signer};
pub use tls::{ClientAuth, TlsError, pinned_client_config, pinned_client_config_except, server_name};
pub use validity::Validity;

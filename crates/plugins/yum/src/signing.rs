//! Why generated metadata cannot be signed.

use gossamer_openpgp::SigningKeyError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SignError {
    #[error(transparent)]
    Key(#[from] SigningKeyError),
    #[error("its metadata is signed, but GOSSAMER_YUM_SIGNING_KEY names no key for it")]
    Missing,
    #[error("signing ended unexpectedly")]
    Interrupted,
}

//! Whether a core's answer to a joining node matches the node's token.

use gossamer_wire::{JoinResponse, Role};

use crate::certificate::{Certificate, InvalidCertificate};
use crate::identity::InvalidCredentials;
use crate::roots::{self, UntrustedRoot};
use crate::tls::Trust;
use crate::{Credentials, Identity, JoinToken, NodeKey, Pin};

/// Why the answer was not accepted. Nothing was stored.
#[derive(Debug, thiserror::Error)]
pub enum NotAdmitted {
    #[error("the core certified something other than what the token grants")]
    NotAsGranted,
    #[error("the core's answer does not contain the root that the token pins")]
    NotThePinnedRoot,
    #[error(transparent)]
    UntrustedRoot(#[from] UntrustedRoot),
    #[error("the new certificate cannot be used")]
    Invalid(#[from] InvalidCredentials),
}

/// The identity that `response` gives to `key`, checked against everything that the token says.
pub fn admit(key: NodeKey, token: &JoinToken, response: &JoinResponse) -> Result<Identity, NotAdmitted> {
    let node = key.node();
    let credentials = Credentials::from_response(response);
    lead_to_the_pinned(&credentials, &token.pins())?;
    let identity = Identity::new(key, credentials)?;
    let (peer, granted) = (identity.peer(), token.grant());
    if peer.id.mesh != *token.mesh() || peer.id.node != node || peer.grant != *granted {
        return Err(NotAdmitted::NotAsGranted);
    }
    Ok(identity)
}

/// Like [`admit`], for a node that has no token: it knows the pins of the roots, and the role that it asked for.
pub fn admit_as(
    key: NodeKey,
    (role, pins): (&Role, &[Pin]),
    response: &JoinResponse,
) -> Result<Identity, NotAdmitted> {
    let node = key.node();
    let credentials = Credentials::from_response(response);
    lead_to_the_pinned(&credentials, pins)?;
    let identity = Identity::new(key, credentials)?;
    let id = identity.id();
    if id.node == node && id.role == *role { Ok(identity) } else { Err(NotAdmitted::NotAsGranted) }
}

/// Trusts only the pinned roots directly: the chain must lead to one of them, and any other root must be certified by
/// one of them.
fn lead_to_the_pinned(credentials: &Credentials, pins: &[Pin]) -> Result<(), NotAdmitted> {
    let Credentials { chain, roots } = credentials;
    let pinned = roots.iter().filter(|root| Pin::of(root).is_ok_and(|pin| pins.contains(&pin)));
    let pinned: Vec<_> = pinned.cloned().collect();
    if pinned.is_empty() {
        return Err(NotAdmitted::NotThePinnedRoot);
    }
    roots::vouch(roots, &pinned, chain)?;
    let leaf = chain.first().ok_or(InvalidCertificate::Empty).map_err(InvalidCredentials::from)?;
    let issued = Certificate::parse(leaf).map_err(InvalidCredentials::from)?.validity().not_before;
    let trust = Trust::new(&pinned).map_err(InvalidCredentials::Roots)?;
    Ok(trust.verify_chain(chain, issued).map_err(InvalidCredentials::Chain)?)
}

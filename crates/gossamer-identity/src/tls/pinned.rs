//! TLS for a node that has nothing but a token: it knows the mesh's CA by its pin.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_tls::{ServerChain, ServerCheck};
use gossamer_wire::{NodeId, Role};
use rustls::{CertificateError, ClientConfig, Error};

use super::verify::{self, Trust, Unwelcome};
use super::{Bases, TlsError, finish, verified_by};
use crate::Pin;
use crate::certificate::Certificate;

/// Accepts a core whose chain ends in the pinned CA.
#[derive(Debug)]
struct PinnedVerifier {
    pin: Pin,
    shunned: BTreeSet<NodeId>,
}

/// For dialling a core before having a certificate: shows none, and accepts only a core whose chain ends
/// in a CA with this pin.
pub fn pinned_client_config(pin: Pin, alpns: &[&[u8]]) -> Result<Arc<ClientConfig>, TlsError> {
    pinned_client_config_except(pin, alpns, BTreeSet::new())
}

/// Like [`pinned_client_config`], but refuses these cores and every node with a certificate from one of them.
pub fn pinned_client_config_except(
    pin: Pin,
    alpns: &[&[u8]],
    shunned: BTreeSet<NodeId>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let config = verified_by(&Bases::new()?, PinnedVerifier { pin, shunned }).with_no_client_auth();
    Ok(Arc::new(finish(config, alpns)))
}

// === impl PinnedVerifier ===

impl ServerCheck for PinnedVerifier {
    /// A root is trusted for its pin alone. Forging one with the same public key is useless, because the leaf must be
    /// signed by that key.
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        let ServerChain { leaf, intermediates, now, .. } = *chain;
        let root = intermediates
            .iter()
            .find(|certificate| Pin::of(certificate) == Ok(self.pin))
            .ok_or(CertificateError::UnknownIssuer)?;
        let trust = Trust::new(std::slice::from_ref(root)).map_err(|_| CertificateError::BadEncoding)?;
        trust.verify_server(leaf, intermediates, now)?;
        let certificate = Certificate::parse(leaf).map_err(Unwelcome::from)?;
        let (id, issuers) = verify::named(&certificate, intermediates)?;
        verify::barred(&id, &issuers, |node| self.shunned.contains(&node))?;
        match id.role {
            Role::Core => Ok(()),
            Role::Plugin(_) | Role::Agent => Err(Unwelcome::NotACore { id }.into()),
        }
    }
}

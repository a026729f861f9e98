#![doc = include_str!("../README.md")]

use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

#[cfg(test)]
mod tests;

/// A client's decision about the certificate of a server.
pub trait ServerCheck: Debug + Send + Sync + 'static {
    /// `Ok` accepts the certificate. Nothing about it has been verified before, not even its encoding or its dates.
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error>;
}

/// A server's decision about the certificate of a client.
pub trait ClientCheck: Debug + Send + Sync + 'static {
    /// `Ok` accepts the certificate. Nothing about it has been verified before, not even its encoding or its dates.
    fn check_client(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error>;

    /// Whether a client without a certificate is refused.
    fn requires_certificate(&self) -> bool {
        true
    }
}

/// The certificates that a server has shown, with the name and the time for which they should be valid.
#[derive(Debug)]
#[non_exhaustive]
pub struct ServerChain<'a> {
    pub leaf: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
    /// The name that the client has dialled.
    pub name: &'a ServerName<'a>,
    pub now: UnixTime,
    ocsp: &'a [u8],
}

#[derive(Debug)]
struct Verifier<C: ?Sized> {
    check: Box<C>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Accepts a server whose certificate passes `check`, and whose handshake is signed with that certificate's key.
pub fn server_verifier(check: impl ServerCheck, provider: &CryptoProvider) -> Arc<dyn ServerCertVerifier> {
    let check: Box<dyn ServerCheck> = Box::new(check);
    Arc::new(Verifier { check, algorithms: provider.signature_verification_algorithms })
}

/// Accepts a client whose certificate passes `check`, and whose handshake is signed with that certificate's key.
pub fn client_verifier(check: impl ClientCheck, provider: &CryptoProvider) -> Arc<dyn ClientCertVerifier> {
    let check: Box<dyn ClientCheck> = Box::new(check);
    Arc::new(Verifier { check, algorithms: provider.signature_verification_algorithms })
}

// === impl ServerChain ===

impl ServerChain<'_> {
    /// Asks another verifier about this chain, such as that of rustls or of the system.
    pub fn verify_with(&self, verifier: &dyn ServerCertVerifier) -> Result<(), Error> {
        verifier.verify_server_cert(self.leaf, self.intermediates, self.name, self.ocsp, self.now).map(drop)
    }
}

// === impl Verifier ===

impl ServerCertVerifier for Verifier<dyn ServerCheck> {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check.check_server(&ServerChain { leaf, intermediates, name, now, ocsp })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier<dyn ClientCheck> {
    fn client_auth_mandatory(&self) -> bool {
        self.check.requires_certificate()
    }

    /// Hints help a client to choose among its certificates, and our clients have only one.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check.check_client(leaf, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

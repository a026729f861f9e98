//! AutoMTLS: each side creates a throw-away certificate and trusts only the other side's.
//!
//! Go peers sign with P-521, use an authority's certificate as a leaf, and are identified only by its bytes. So this
//! does not verify a chain: the presented certificate must be the expected one, byte for byte, and its key must have
//! signed this handshake.

use std::fmt;
use std::sync::Arc;

use gossamer_tls::{ClientCheck, ServerChain, ServerCheck, client_verifier, server_verifier};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
};
use rustls::crypto::aws_lc_rs;
use rustls::{CertificateError, ClientConfig, OtherError, ServerConfig};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use time::{Duration, OffsetDateTime};
use tokio_rustls::{TlsAcceptor, TlsConnector};

#[cfg(test)]
mod tests;

/// gRPC runs over HTTP/2, and recent Go peers refuse a connection that does not announce it.
const ALPN: &[u8] = b"h2";

/// Clocks differ, so a certificate is valid from this long before it was created, as in go-plugin.
const SKEW: Duration = Duration::seconds(30);

/// As long as in go-plugin: the certificates are never renewed, and are lost when their process exits.
const LIFETIME: Duration = Duration::hours(262_980);

/// One side's throw-away certificate with its key.
pub struct Credentials {
    certificate: CertificateDer<'static>,
    key: PrivatePkcs8KeyDer<'static>,
}

/// Client and server settings for one pair of peers. Roles swap on brokered connections, so each side needs both.
#[derive(Clone)]
pub struct Tls {
    pub(crate) connector: TlsConnector,
    pub(crate) acceptor: TlsAcceptor,
}

/// Why credentials cannot be created or used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("cannot create a certificate")]
    Make(#[source] rcgen::Error),
    #[error("not a certificate or key in PEM")]
    Pem(#[source] rustls_pki_types::pem::Error),
    #[error("the certificate cannot be used")]
    Use(#[source] rustls::Error),
}

// === impl Credentials ===

impl Credentials {
    /// Creates new credentials: ECDSA P-256, for `localhost`.
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Make`] if the system provides no randomness.
    pub fn generate() -> Result<Self, CredentialsError> {
        let key = KeyPair::generate().map_err(CredentialsError::Make)?;
        let mut params = CertificateParams::new(["localhost".to_owned()]).map_err(CredentialsError::Make)?;
        params.distinguished_name.push(DnType::CommonName, "localhost");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyAgreement,
            KeyUsagePurpose::KeyCertSign,
        ];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        let now = OffsetDateTime::now_utc();
        (params.not_before, params.not_after) = (now - SKEW, now + LIFETIME);
        let certificate = params.self_signed(&key).map_err(CredentialsError::Make)?;
        Ok(Self {
            certificate: certificate.der().clone(),
            key: PrivatePkcs8KeyDer::from(key.serialize_der()),
        })
    }

    /// Parses the output of [`Credentials::to_pem`].
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Pem`].
    pub fn from_pem(pem: &str) -> Result<Self, CredentialsError> {
        Ok(Self {
            certificate: CertificateDer::from_pem_slice(pem.as_bytes()).map_err(CredentialsError::Pem)?,
            key: PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(CredentialsError::Pem)?,
        })
    }

    /// Returns the certificate and the private key, for a file that only its owner can read.
    pub fn to_pem(&self) -> String {
        let key = ::pem::Pem::new("PRIVATE KEY", self.key.secret_pkcs8_der());
        format!("{}{}", self.certificate_pem(), ::pem::encode(&key))
    }

    /// Returns the certificate as a host passes it to the plugin, in `PLUGIN_CLIENT_CERT`.
    pub fn certificate_pem(&self) -> String {
        ::pem::encode(&::pem::Pem::new("CERTIFICATE", self.certificate.as_ref()))
    }

    /// Returns the certificate as a plugin passes it to the host, in field 5 of the handshake.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns settings that accept a peer with the certificate `peer`, and no other.
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Use`].
    pub fn trusting(&self, peer: CertificateDer<'static>) -> Result<Tls, CredentialsError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let pinned = Pinned { peer };
        let chain = || vec![self.certificate.clone()];
        let key = || PrivateKeyDer::Pkcs8(self.key.clone_key());

        let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(CredentialsError::Use)?
            .dangerous()
            .with_custom_certificate_verifier(server_verifier(pinned.clone(), &provider))
            .with_client_auth_cert(chain(), key())
            .map_err(CredentialsError::Use)?;
        client.alpn_protocols = vec![ALPN.to_vec()];

        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(CredentialsError::Use)?
            .with_client_cert_verifier(client_verifier(pinned, &provider))
            .with_single_cert(chain(), key())
            .map_err(CredentialsError::Use)?;
        server.alpn_protocols = vec![ALPN.to_vec()];

        Ok(Tls {
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
        })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(..)")
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls(..)")
    }
}

// === impl Pinned ===

/// Accepts a single certificate.
#[derive(Clone, Debug)]
struct Pinned {
    peer: CertificateDer<'static>,
}

impl Pinned {
    fn expect(&self, presented: &CertificateDer<'_>) -> Result<(), rustls::Error> {
        if presented.as_ref() == self.peer.as_ref() {
            return Ok(());
        }
        let other = OtherError(Arc::new(CertificateMismatch));
        Err(rustls::Error::InvalidCertificate(CertificateError::Other(other)))
    }
}

/// Another program answered at the plugin's address.
#[derive(Debug, thiserror::Error)]
#[error("the peer's certificate is not the one that was exchanged")]
struct CertificateMismatch;

impl ServerCheck for Pinned {
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), rustls::Error> {
        self.expect(chain.leaf)
    }
}

impl ClientCheck for Pinned {
    fn check_client(
        &self,
        leaf: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<(), rustls::Error> {
        self.expect(leaf)
    }
}

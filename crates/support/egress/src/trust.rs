//! Which servers a client trusts: those below given authorities, and one whose self-signed certificate is given.

use std::sync::{Arc, OnceLock};

use gossamer_tls::{ServerChain, ServerCheck, server_verifier};
use reqwest::ClientBuilder;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};

/// What [`Trust::in_this_process`] has set.
static OF_PROCESS: OnceLock<Trust> = OnceLock::new();

/// Certificates that a client trusts, as curl's `--cacert` does. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Trust(ClientConfig);

/// Why a text names nobody to trust.
#[derive(Debug, thiserror::Error)]
pub enum InvalidTrust {
    #[error("it contains no certificate in PEM format")]
    Empty,
    #[error("it contains a certificate that cannot be used")]
    Malformed(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Accepts a server by the given certificates, or else by the system's.
#[derive(Debug)]
struct GivenRoots {
    given: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
    system: Option<rustls_platform_verifier::Verifier>,
}

// === impl Trust ===

impl Trust {
    /// Trusts the certificates in `pem`, and no others.
    pub fn only(pem: &str) -> Result<Self, InvalidTrust> {
        Self::new(pem, false)
    }

    /// Trusts the certificates in `pem` and the system's.
    pub fn also(pem: &str) -> Result<Self, InvalidTrust> {
        Self::new(pem, true)
    }

    /// Trusts the file that `SSL_CERT_FILE` names, if there is a usable one.
    pub fn from_environment() -> Option<Self> {
        Self::also(&gossamer_disk::text::read(std::env::var_os("SSL_CERT_FILE")?).ok()?).ok()
    }

    /// Makes every [`Client`](crate::Client) that this process creates from now on use this. Only the first call counts.
    pub fn in_this_process(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    pub(crate) fn of_process() -> Option<Self> {
        OF_PROCESS.get().cloned().or_else(Self::from_environment)
    }

    pub(crate) fn of_system() -> Result<Self, InvalidTrust> {
        let provider = Arc::new(default_provider());
        Self::by(Arc::new(rustls_platform_verifier::Verifier::new(provider).map_err(malformed)?))
    }

    pub fn apply(&self, builder: ClientBuilder) -> ClientBuilder {
        builder.tls_backend_preconfigured(self.0.clone())
    }

    /// For other protocols than HTTP. Trusts only `authorities`, or without them what HTTP clients do. `own` is the
    /// client's certificate and key. All are in PEM format.
    pub fn client_config(
        authorities: Option<&str>,
        own: Option<(&str, &str)>,
    ) -> Result<ClientConfig, Box<dyn std::error::Error + Send + Sync>> {
        let trust = match authorities {
            Some(pem) => Self::only(pem)?,
            None => Self::of_process().map_or_else(Self::of_system, Ok)?,
        };
        let Some((chain, key)) = own else { return Ok(trust.0) };
        let certified = crate::settings::certified(chain, key)?;
        Ok(trust.presenting(Arc::new(SingleCertAndKey::from(certified))).0)
    }

    /// The same, with a certificate of the client.
    pub(crate) fn presenting(&self, own: Arc<dyn rustls::client::ResolvesClientCert>) -> Self {
        let mut config = self.0.clone();
        config.client_auth_cert_resolver = own;
        // Servers on OpenSSL that ask for certificates fail a resumption unless they were set up for it.
        config.resumption = rustls::client::Resumption::disabled();
        Self(config)
    }

    fn new(pem: &str, has_system: bool) -> Result<Self, InvalidTrust> {
        let given: Vec<_> =
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(malformed)?;
        if given.is_empty() {
            return Err(InvalidTrust::Empty);
        }
        let provider = Arc::new(default_provider());
        let mut roots = RootCertStore::empty();
        // Bundles of a system often have an ancient certificate or two.
        roots.add_parsable_certificates(given.iter().cloned());
        let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        let system = has_system.then(|| rustls_platform_verifier::Verifier::new(Arc::clone(&provider)).ok());
        let check =
            GivenRoots { given, chains: chains.build().map_err(malformed)?, system: system.flatten() };
        Self::by(server_verifier(check, &provider))
    }

    fn by(verifier: Arc<dyn ServerCertVerifier>) -> Result<Self, InvalidTrust> {
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions();
        let builder = builder.map_err(malformed)?.dangerous().with_custom_certificate_verifier(verifier);
        Ok(Self(builder.with_no_client_auth()))
    }
}

fn malformed(error: impl std::error::Error + Send + Sync + 'static) -> InvalidTrust {
    InvalidTrust::Malformed(Box::new(error))
}

// === impl GivenRoots ===

impl ServerCheck for GivenRoots {
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        match (chain.verify_with(self.chains.as_ref()), &self.system) {
            // `openssl req -x509` marks a self-signed certificate as an authority, which rustls refuses for a server,
            // after it has checked the dates.
            (Err(Error::InvalidCertificate(CertificateError::Other(_))), _)
                if self.given.iter().any(|given| given == chain.leaf) =>
            {
                verify_server_name(&ParsedCertificate::try_from(chain.leaf)?, chain.name)
            }
            (Err(error), Some(system)) => chain.verify_with(system).map_err(|_| error),
            (verified, _) => verified,
        }
    }
}

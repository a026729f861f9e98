//! TLS connections to the database: with the workspace's single provider, and always verifying the certificate.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use gossamer_tls::{ServerChain, ServerCheck, server_verifier};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::settings::TlsSettings;
use crate::Cause;

/// Verifies against a file of certificates, as libpq does.
#[derive(Debug)]
struct RootFile {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    checks_name: bool,
}

/// Reads the files anew, so that renewed certificates need no restart.
pub(super) fn connector(settings: &TlsSettings) -> Result<MakeRustlsConnect, Cause> {
    let provider = Arc::new(default_provider());
    let newest = [&rustls::version::TLS13];
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(if settings.needs_tls13 { &newest } else { rustls::DEFAULT_VERSIONS })?
        .dangerous()
        .with_custom_certificate_verifier(verifier(settings, Arc::clone(&provider))?);
    let mut config = match &settings.identity {
        Some((certificate, key)) => {
            let key = read::<PrivateKeyDer<'_>>(key, "unencrypted private key")?.swap_remove(0);
            // Not `with_client_auth_cert`, which refuses the version 1 certificates that `openssl x509 -req` makes.
            let key = provider.key_provider.load_private_key(key)?;
            let identity = CertifiedKey::new(read(certificate, "certificate")?, key);
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
        None => builder.with_no_client_auth(),
    };
    config.enable_sni = settings.sends_name;
    config.alpn_protocols.extend(settings.is_direct.then(|| b"postgresql".to_vec()));
    Ok(MakeRustlsConnect::new(config))
}

fn verifier(
    settings: &TlsSettings,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ServerCertVerifier>, Cause> {
    static SYSTEM: OnceLock<Result<Arc<rustls_platform_verifier::Verifier>, Error>> = OnceLock::new();
    let Some(path) = &settings.roots else {
        // Anyone can get a certificate for some name from the system's authorities.
        if !settings.checks_name || settings.revoked.is_some() {
            return Err("sslmode=verify-ca and sslcrl need a file of authorities: set sslrootcert".into());
        }
        return Ok(SYSTEM
            .get_or_init(|| rustls_platform_verifier::Verifier::new(provider).map(Arc::new))
            .clone()?);
    };
    let trusted = read::<CertificateDer<'_>>(path, "certificate")?;
    let mut roots = RootCertStore::empty();
    for certificate in &trusted {
        roots.add(certificate.clone())?;
    }
    let revoked = settings.revoked.as_deref().map(|path| read(path, "revocation list")).transpose()?;
    let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let chains = chains.with_crls(revoked.unwrap_or_default()).build()?;
    Ok(server_verifier(RootFile { chains, trusted, checks_name: settings.checks_name }, &provider))
}

/// The items of one kind in a PEM file: at least one.
fn read<T: PemObject>(path: &Path, what: &str) -> Result<Vec<T>, Cause> {
    let text = gossamer_disk::text::read(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let items = T::pem_slice_iter(text.as_bytes());
    let items = items.collect::<Result<Vec<_>, _>>().ok().filter(|items| !items.is_empty());
    Ok(items.ok_or_else(|| format!("{} contains no {what} in PEM format", path.display()))?)
}

impl ServerCheck for RootFile {
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext, Other};
        match chain.verify_with(self.chains.as_ref()) {
            // The name is checked last, so the chain is valid.
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {}
            // `openssl req -x509` marks a self-signed certificate as an authority, which rustls refuses for a server,
            // after it has checked the dates.
            Err(Error::InvalidCertificate(Other(_)))
                if self.trusted.iter().any(|known| known == chain.leaf) => {}
            verified => return verified,
        }
        if self.checks_name {
            verify_server_name(&ParsedCertificate::try_from(chain.leaf)?, chain.name)?;
        }
        Ok(())
    }
}

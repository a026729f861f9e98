//! TLS for clients: a certificate that is reloaded when it changes, and optional client certificates.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use gossamer_access::certificate::{NameFrom, holder};
use gossamer_access::{WatchError, Watched};
use gossamer_identity::Validity;
use gossamer_server_access::access::{Principal, Refusal, User, UserKind};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, version};

use super::connection::{Connection, Ended, Origin};
use super::redirect;

/// The `[tls]` table of the configuration. Without a certificate, clients connect over plain HTTP.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The certificate that the core shows to clients, with its intermediate certificates. Example:
    /// `"/etc/gossamer/tls.pem"`.
    pub certificate: Option<PathBuf>,
    /// The private key of `tls.certificate`. Example: `"/etc/gossamer/tls.key"`.
    pub key: Option<PathBuf>,
    /// The certificate authorities that issue client certificates. Without this key, the core asks no client for a
    /// certificate. Example: `"/etc/gossamer/clients.pem"`.
    pub client_authorities: Option<PathBuf>,
    /// Whether a client must have a certificate. Without `tls.certificate` this key has no effect, and the core warns.
    pub clients: Clients,
    /// The field of a client certificate that gives the client its name, as in `certificate/NAME`. The certificate's
    /// organizational units become the client's groups.
    pub name_from: NameFrom,
}

/// Whether a client needs a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Clients {
    /// Clients without a certificate can authenticate in another way.
    #[default]
    Optional,
    Required,
}

/// Why clients cannot be served over TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("tls.certificate and tls.key must be set together")]
    Half,
    #[error("tls.client_authorities needs tls.certificate, because client certificates need TLS")]
    NoServer,
    #[error("tls.clients = \"required\" needs tls.client_authorities")]
    NoAuthorities,
    #[error(transparent)]
    Files(#[from] WatchError),
}

/// The current TLS configuration, and the rule that maps client certificates to names.
#[derive(Debug)]
pub struct Tls {
    server: Watched<Served>,
    name_from: NameFrom,
}

/// What the files contained when they were last usable.
struct Served {
    config: Arc<ServerConfig>,
    validities: Vec<Validity>,
    chain: Vec<CertificateDer<'static>>,
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

// === impl Config ===

impl Config {
    /// Reads the files. Returns `None` if TLS is not configured.
    pub fn open(&self) -> Result<Option<Tls>, TlsError> {
        let Self { certificate, key, client_authorities, clients, name_from } = self.clone();
        let mut files = match (certificate, key) {
            (Some(certificate), Some(key)) => vec![certificate, key],
            (None, None) if client_authorities.is_some() => return Err(TlsError::NoServer),
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(TlsError::Half),
        };
        if clients == Clients::Required && client_authorities.is_none() {
            return Err(TlsError::NoAuthorities);
        }
        files.extend(client_authorities);
        let server = Watched::open(files, move |contents| server(contents, clients))?;
        Ok(Some(Tls { server, name_from }))
    }
}

// === impl Tls ===

impl Tls {
    /// Those of the certificates that clients get now, the core's own first.
    pub fn validities(&self) -> Vec<Validity> {
        self.server.get().validities.clone()
    }

    /// In DER, as clients get it.
    pub fn chain(&self) -> Vec<Vec<u8>> {
        self.server.get().chain.iter().map(|certificate| certificate.to_vec()).collect()
    }
}

/// Builds the configuration from the certificate, the key and, if there is a third file, the client authorities.
fn server(contents: &[Vec<u8>], clients: Clients) -> Result<Served, Cause> {
    let [certificate, key, authorities @ ..] = contents else { return Err("files are missing".into()) };
    let chain = certificates(certificate)?;
    let validities = chain.iter().filter_map(Validity::of_certificate).collect();
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|_| "its key file has no key in PEM without a passphrase")?;
    let provider = Arc::new(default_provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])?;
    let mut config = match authorities.first() {
        None => builder.with_no_client_auth().with_single_cert(chain, key)?,
        Some(authorities) => {
            let mut roots = RootCertStore::empty();
            for authority in certificates(authorities)? {
                roots.add(authority)?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            let verifier = match clients {
                Clients::Optional => verifier.allow_unauthenticated().build()?,
                Clients::Required => verifier.build()?,
            };
            let mut config = builder.with_client_cert_verifier(verifier).with_single_cert(chain, key)?;
            // A resumed session would skip the check of the certificate, including its expiry.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            config
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Served { config: Arc::new(config), validities, chain: certificates(certificate)? })
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Cause> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>()?;
    if certificates.is_empty() { Err("the file contains no certificate".into()) } else { Ok(certificates) }
}

/// Serves one connection, on behalf of the user in the client certificate if there is one.
pub(super) async fn serve(stream: TcpStream, connection: Connection, tls: &Tls) -> Result<(), Ended> {
    let acceptor = TlsAcceptor::from(Arc::clone(&tls.server.get().config));
    let log = |error: &io::Error| {
        let client = connection.origin.client;
        Refusal::wrong("certificate", format_args!("the client certificate is refused: {error}"))
            .log(Some(client));
    };
    let deadline = Instant::now() + connection.config.header_timeout();
    if timeout_at(deadline, redirect::is_plain(&stream)).await?? {
        return timeout_at(deadline, Box::pin(redirect::serve(stream))).await?;
    }
    let accepted = timeout_at(deadline, acceptor.accept(stream)).await?;
    let stream = accepted.inspect_err(|error| {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        if matches!(cause, Some(tokio_rustls::rustls::Error::InvalidCertificate(_))) {
            log(error);
        }
    })?;
    let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let principal = leaf.map(|leaf| principal(leaf, tls.name_from)).transpose().inspect_err(log)?;
    let certificate_end =
        leaf.and_then(|leaf| gossamer_access::certificate::expiry(leaf)).map(super::CertificateEnd);
    let origin = Origin { principal, certificate_end, is_secured: true, ..connection.origin };
    Connection { origin, ..connection }.serve(Box::new(stream)).await
}

fn principal(leaf: &CertificateDer<'_>, from: NameFrom) -> Result<Principal, io::Error> {
    let holder = holder(leaf, from).map_err(io::Error::other)?;
    let groups = holder.groups.into_iter().map(|unit| format!("certificate/{unit}")).collect();
    Ok(Principal::User(Arc::new(User { kind: UserKind::Certificate, name: holder.name, groups })))
}

//! Handshakes in memory, in each version of TLS that is compiled in.

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ALL_VERSIONS, CertificateError, ClientConfig, ClientConnection, Connection, ServerConfig,
    ServerConnection, SupportedProtocolVersion,
};

use super::*;

/// Accepts the certificates that it lists.
#[derive(Clone, Debug)]
struct Known {
    certificates: Vec<CertificateDer<'static>>,
    is_required: bool,
}

impl Known {
    fn of(peers: &[&CertifiedKey]) -> Self {
        Self { certificates: peers.iter().flat_map(|peer| peer.cert.clone()).collect(), is_required: true }
    }

    fn check(&self, leaf: &CertificateDer<'_>) -> Result<(), Error> {
        let is_known = self.certificates.iter().any(|known| known == leaf);
        if is_known { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }
}

impl ServerCheck for Known {
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        self.check(chain.leaf)
    }
}

impl ClientCheck for Known {
    fn check_client(
        &self,
        leaf: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<(), Error> {
        self.check(leaf)
    }

    fn requires_certificate(&self) -> bool {
        self.is_required
    }
}

fn peer() -> CertifiedKey {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    CertifiedKey::new(
        vec![made.cert.der().clone()],
        default_provider().key_provider.load_private_key(key).unwrap(),
    )
}

/// Returns the first error of either side.
fn handshake(
    version: &'static SupportedProtocolVersion,
    known: &Known,
    client: Option<&CertifiedKey>,
    server: &CertifiedKey,
) -> Result<(), Error> {
    let provider = Arc::new(default_provider());
    let shown = |peer: &CertifiedKey| Arc::new(SingleCertAndKey::from(peer.clone()));
    let dialling = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[version])?
        .dangerous()
        .with_custom_certificate_verifier(server_verifier(known.clone(), &provider));
    let dialling = match client {
        Some(client) => dialling.with_client_cert_resolver(shown(client)),
        None => dialling.with_no_client_auth(),
    };
    let listening = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[version])?
        .with_client_cert_verifier(client_verifier(known.clone(), &provider))
        .with_cert_resolver(shown(server));
    let name = ServerName::try_from("localhost").unwrap();
    let mut sender = Connection::from(ClientConnection::new(Arc::new(dialling), name)?);
    let mut receiver = Connection::from(ServerConnection::new(Arc::new(listening))?);
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut flight = Vec::new();
        while sender.wants_write() {
            sender.write_tls(&mut flight).unwrap();
        }
        assert!(!flight.is_empty(), "the handshake is stuck");
        let mut unread = flight.as_slice();
        while !unread.is_empty() {
            receiver.read_tls(&mut unread).unwrap();
            receiver.process_new_packets()?;
        }
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

#[test]
fn the_checks_decide_about_certificates() {
    let [client, server, stranger] = [peer(), peer(), peer()];
    let known = Known::of(&[&client, &server]);
    let unknown = Err(CertificateError::UnknownIssuer.into());
    for version in ALL_VERSIONS {
        assert_eq!(handshake(version, &known, Some(&client), &server), Ok(()));
        assert_eq!(handshake(version, &known, Some(&stranger), &server), unknown);
        assert_eq!(handshake(version, &known, Some(&client), &stranger), unknown);
    }
}

#[test]
fn an_accepted_certificate_is_useless_without_its_key() {
    let owner = peer();
    let with_other_key = CertifiedKey::new(owner.cert.clone(), peer().key);
    let known = Known::of(&[&owner]);
    let unsigned = Err(CertificateError::BadSignature.into());
    for version in ALL_VERSIONS {
        assert_eq!(handshake(version, &known, Some(&with_other_key), &owner), unsigned);
        assert_eq!(handshake(version, &known, Some(&owner), &with_other_key), unsigned);
    }
}

#[test]
fn an_optional_certificate_is_checked_if_it_is_shown() {
    let server = peer();
    let required = Known::of(&[&server]);
    let optional = Known { is_required: false, ..required.clone() };
    for version in ALL_VERSIONS {
        assert_eq!(handshake(version, &required, None, &server), Err(Error::NoCertificatesPresented));
        assert_eq!(handshake(version, &optional, None, &server), Ok(()));
        assert_eq!(
            handshake(version, &optional, Some(&peer()), &server),
            Err(CertificateError::UnknownIssuer.into())
        );
    }
}

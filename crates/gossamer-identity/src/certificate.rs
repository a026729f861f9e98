//! Reads the few fields of an X.509 certificate that the mesh needs.

use gossamer_wire::NodeId;
use rustls::SignatureScheme;
use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::Oid;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

use crate::spiffe::{InvalidSpiffeId, SpiffeId};
use crate::validity::Validity;
use crate::{Grant, InvalidGrantPattern};
use crate::{grant, key, tls};

/// Why a certificate is not a mesh certificate. Says nothing about who signed it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCertificate {
    #[error("the chain is empty")]
    Empty,
    #[error("not an X.509 certificate in DER")]
    Malformed,
    /// SPIFFE X509-SVID, section 2: exactly one URI, and it is the SPIFFE id.
    #[error("the certificate has {uris} URI names instead of one")]
    UriCount { uris: usize },
    #[error("the certificate does not name a node of a mesh")]
    SpiffeId(#[from] InvalidSpiffeId),
    #[error("the grant in the certificate is malformed")]
    GrantMalformed,
    #[error("the grant in the certificate is malformed")]
    Grant(#[from] InvalidGrantPattern),
}

/// A parsed certificate that borrows its DER.
pub(crate) struct Certificate<'a>(X509Certificate<'a>);

// === impl Certificate ===

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a CertificateDer<'_>) -> Result<Self, InvalidCertificate> {
        match X509Certificate::from_der(der) {
            Ok(([], certificate)) => Ok(Self(certificate)),
            Ok(_) | Err(_) => Err(InvalidCertificate::Malformed),
        }
    }

    /// DER of the `SubjectPublicKeyInfo`.
    pub(crate) fn public_key_info(&self) -> &[u8] {
        self.0.public_key().raw
    }

    /// The bits of the public key: for P-256 an uncompressed point.
    pub(crate) fn public_key(&self) -> &[u8] {
        &self.0.public_key().subject_public_key.data
    }

    /// The id under which a node with this key joined.
    pub(crate) fn node_of_key(&self) -> NodeId {
        key::node_of(&self.0.public_key().subject_public_key.data)
    }

    /// The core that has the key of this authority, according to its subject.
    pub(crate) fn core(&self) -> Option<NodeId> {
        self.0.subject().iter_organizational_unit().next()?.as_str().ok()?.parse().ok()
    }

    /// Whether it may certify others.
    pub(crate) fn is_authority(&self) -> bool {
        self.0.is_ca()
    }

    /// Whether it may certify other authorities.
    pub(crate) fn may_delegate(&self) -> bool {
        let constraints = self.0.basic_constraints().ok().flatten();
        constraints.is_some_and(|found| found.value.ca && found.value.path_len_constraint != Some(0))
    }

    /// Whether it claims to be a root.
    pub(crate) fn is_self_issued(&self) -> bool {
        self.0.subject().as_raw() == self.0.issuer().as_raw()
    }

    /// Whether the key of `issuer` signed it. Every authority of a mesh signs with ECDSA P-256 and SHA-256.
    pub(crate) fn is_signed_by(&self, issuer: &Certificate<'_>) -> bool {
        let key = &issuer.0.public_key().subject_public_key.data;
        let (signed, signature) = (self.0.tbs_certificate.as_ref(), &self.0.signature_value.data);
        let known = tls::provider().signature_verification_algorithms.mapping;
        let algorithms = known.iter().filter(|(scheme, _)| *scheme == SignatureScheme::ECDSA_NISTP256_SHA256);
        let mut algorithms = algorithms.flat_map(|(_, algorithms)| algorithms.iter());
        algorithms.any(|algorithm| algorithm.verify_signature(key, signed, signature).is_ok())
    }

    /// To the second, like the dates in the certificate.
    pub(crate) fn validity(&self) -> Validity {
        let validity = self.0.validity();
        Validity {
            not_before: validity.not_before.to_datetime(),
            not_after: validity.not_after.to_datetime(),
        }
    }

    /// The only URI among the subject alternative names.
    pub(crate) fn uri(&self) -> Result<&str, InvalidCertificate> {
        let names = self.0.subject_alternative_name().map_err(|_| InvalidCertificate::Malformed)?;
        let names = names.map_or(&[][..], |extension| &extension.value.general_names);
        let uris: Vec<&str> = names.iter().filter_map(uri_of).collect();
        match uris.as_slice() {
            [uri] => Ok(uri),
            _ => Err(InvalidCertificate::UriCount { uris: uris.len() }),
        }
    }

    pub(crate) fn spiffe_id(&self) -> Result<SpiffeId, InvalidCertificate> {
        Ok(self.uri()?.parse()?)
    }

    /// What the node may claim. A certificate without the extension grants no media type.
    pub(crate) fn grant(&self) -> Result<Grant, InvalidCertificate> {
        let role = self.spiffe_id()?.role;
        let oid = Oid::from(grant::OID).map_err(|_| InvalidCertificate::GrantMalformed)?;
        let extension = self.0.get_extension_unique(&oid).map_err(|_| InvalidCertificate::GrantMalformed)?;
        let media_types = match extension {
            Some(extension) => grant::decode(extension.value)?,
            None => Vec::new(),
        };
        Ok(Grant { role, media_types })
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of name is no URI, also future ones")]
fn uri_of<'a>(name: &'a GeneralName<'_>) -> Option<&'a str> {
    match name {
        GeneralName::URI(uri) => Some(uri),
        _ => None,
    }
}

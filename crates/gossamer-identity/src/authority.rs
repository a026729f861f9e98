//! The certificate authority of a mesh, on its cores: the root on the first, an intermediate on each further one.

mod certificates;
mod own;
mod probe;
mod reattest;
mod rotate;
mod store;
mod supplied;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use gossamer_oci::{Algorithm, Digest, Hasher};
use gossamer_wire::{MeshName, NodeId};
use rcgen::{Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use time::OffsetDateTime;

use crate::certificate::{Certificate, InvalidCertificate};
use crate::credentials::CredentialsError;
use crate::identity::InvalidCredentials;
use crate::key::{self, KeyError, NodeKey};
use crate::roots::UntrustedRoot;
use crate::signing_request::InvalidSigningRequest;
use crate::tls::TlsError;
use crate::{Credentials, Grant, Identity, Pin, SigningRequest, SpiffeId, Validity};

pub use own::OwnIdentityError;
pub use reattest::ReattestRefused;
pub use rotate::RotateError;
pub use store::AuthorityKey;
pub use supplied::{InvalidRoot, SuppliedRoot};

/// How long an additional core may issue before the root certifies it again, which happens at half of that.
pub const INTERMEDIATE_LIFETIME: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// Issues the certificates of one mesh. Holds the CA key and never prints it.
#[derive(Debug)]
pub struct Authority {
    mesh: MeshName,
    issuer: Issuer<'static, KeyPair>,
    /// The certificate of the CA key, followed by those that link it to older roots.
    certificates: Vec<CertificateDer<'static>>,
    roots: Vec<CertificateDer<'static>>,
    pin: Pin,
}

/// Why there is no authority. No existing key or certificate was changed.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    #[error("the CA key is unusable")]
    Key(#[from] KeyError),
    #[error("the CA certificate is unusable")]
    Certificate(#[from] CredentialsError),
    #[error("{path} exists, but the CA key next to it is missing; restore it or start a new mesh elsewhere")]
    KeyLost { path: PathBuf },
    #[error("the CA certificate does not belong to the mesh {mesh}")]
    OtherMesh { mesh: MeshName },
    #[error("the CA certificate does not match the CA key")]
    OtherKey,
    /// Checked by signature: matching names prove nothing.
    #[error("the CA certificate does not lead to any of the roots")]
    NoRoot,
    #[error(transparent)]
    UntrustedRoot(#[from] UntrustedRoot),
    #[error("the roots cannot be trusted")]
    Roots(#[from] TlsError),
    #[error("cannot test the CA key")]
    Probe(#[from] IssueError),
    #[error("the CA certificate is malformed")]
    Malformed(#[from] InvalidCertificate),
    #[error("cannot use or make the CA certificate")]
    Issuer(#[from] rcgen::Error),
}

/// Why no certificate was issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    #[error(transparent)]
    Request(#[from] InvalidSigningRequest),
    #[error("a grant has at most {} media types", Grant::MEDIA_TYPES_MAX)]
    GrantTooLong,
    /// An intermediate cannot certify another one.
    #[error("only the core that holds the root can certify further cores")]
    NotTheRoot,
    #[error("the CA certificate is malformed")]
    Malformed(#[from] InvalidCertificate),
    #[error("the CA certificate has expired")]
    Ended,
    #[error("the system cannot provide random numbers")]
    Random(#[from] getrandom::Error),
    #[error("cannot sign the certificate")]
    Sign(#[from] rcgen::Error),
    #[error("cannot make a signing request")]
    Key(#[from] KeyError),
    #[error("the issued certificate cannot be used")]
    Unusable(#[from] InvalidCredentials),
}

// === impl Authority ===

impl Authority {
    /// `certificates` start with the one of `pair`, which leads to one of `roots`.
    fn new(
        mesh: &MeshName,
        pair: KeyPair,
        certificates: Vec<CertificateDer<'static>>,
        roots: Vec<CertificateDer<'static>>,
    ) -> Result<Self, AuthorityError> {
        let own = certificates.first().ok_or(InvalidCertificate::Empty)?;
        let parsed = Certificate::parse(own)?;
        if parsed.uri()? != SpiffeId::of_mesh(mesh) {
            return Err(AuthorityError::OtherMesh { mesh: mesh.clone() });
        }
        if parsed.public_key_info() != rcgen::PublicKeyData::subject_public_key_info(&pair) {
            return Err(AuthorityError::OtherKey);
        }
        let validity = parsed.validity();
        let issuer = Issuer::from_ca_cert_der(own, pair)?;
        let leaf = probe::leaf(mesh, &issuer, validity)?;
        let root = probe::root_of(leaf, (&certificates, &roots), validity)?.ok_or(AuthorityError::NoRoot)?;
        let pin = Pin::of(root)?;
        Ok(Self { mesh: mesh.clone(), issuer, certificates, roots, pin })
    }

    pub fn mesh(&self) -> &MeshName {
        &self.mesh
    }

    /// X.509, DER: every root that the mesh currently trusts.
    pub fn roots(&self) -> &[CertificateDer<'static>] {
        &self.roots
    }

    /// X.509, DER: the certificate of the CA key, followed by those that link it to older roots.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// The cores that hold the keys of these roots, according to the roots. Evicting them is useless: with such a key a
    /// core can certify any node.
    pub fn root_holders(&self) -> BTreeSet<NodeId> {
        self.roots.iter().filter_map(|root| Certificate::parse(root).ok()?.core()).collect()
    }

    /// SHA-256 over the roots, in their order. Equal if two cores trust the same roots.
    pub fn roots_digest(&self) -> Digest {
        let mut hasher = Hasher::new(Algorithm::Sha256);
        self.roots.iter().for_each(|root| hasher.update(root));
        hasher.finish()
    }

    /// A PKCS #10 request, DER, for the next certificate of the CA key; see [`delegate`](Self::delegate).
    pub fn signing_request(&self) -> Result<Vec<u8>, KeyError> {
        key::signing_request(self.issuer.key())
    }

    /// The pin of the root that leads to what this authority issues.
    pub fn pin(&self) -> Pin {
        self.pin
    }

    /// Whether this is the root authority, which certifies the others.
    pub fn is_root(&self) -> bool {
        self.certificates.first().is_some_and(|own| self.roots.contains(own))
    }

    /// A secret that only holders of the root's key can derive. None for an intermediate.
    #[doc(hidden)]
    pub fn wrapping_key(&self) -> Option<[u8; 32]> {
        self.is_root().then(|| crate::key::wrapping_key(self.issuer.key()))
    }

    /// The period in which the CA certificate itself is valid.
    pub fn validity(&self) -> Result<Validity, InvalidCertificate> {
        let own = self.certificates.first().ok_or(InvalidCertificate::Empty)?;
        Ok(Certificate::parse(own)?.validity())
    }

    /// The period in which the newest of the roots is valid.
    pub fn root_validity(&self) -> Result<Validity, InvalidCertificate> {
        let newest = self.roots.first().ok_or(InvalidCertificate::Empty)?;
        Ok(Certificate::parse(newest)?.validity())
    }

    /// Certifies that the key of `request` belongs to `node`, with `grant`. The certificate is valid for the period
    /// `validity`, but no longer than the CA certificate, without which its chain would lead nowhere. The caller must
    /// have checked that the node is entitled to it.
    pub fn issue(
        &self,
        request: &SigningRequest,
        node: NodeId,
        grant: &Grant,
        validity: Validity,
    ) -> Result<Credentials, IssueError> {
        let id = SpiffeId { mesh: self.mesh.clone(), role: grant.role.clone(), node };
        let not_after = validity.not_after.min(self.validity()?.not_after);
        if not_after <= validity.not_before {
            return Err(IssueError::Ended);
        }
        let leaf = certificates::leaf(&id, grant, Validity { not_after, ..validity })?;
        let leaf = leaf.signed_by(request.public_key(), &self.issuer)?;
        let chain = std::iter::once(leaf.into()).chain(self.intermediates().iter().cloned()).collect();
        Ok(Credentials { chain, roots: self.roots.clone() })
    }

    /// Certifies the CA key of the further core `node`, which may then issue certificates for nodes, but certify no
    /// further authority. The certificate names the core, so that evicting the core also invalidates everything that it
    /// issued. Returns X.509, DER, including the certificates that link it to older roots.
    pub fn delegate(
        &self,
        request: &SigningRequest,
        node: NodeId,
        validity: Validity,
    ) -> Result<Vec<CertificateDer<'static>>, IssueError> {
        if !self.is_root() {
            return Err(IssueError::NotTheRoot);
        }
        let intermediate = certificates::intermediate(&self.mesh, node, request.public_key(), validity)?;
        let intermediate = intermediate.signed_by(request.public_key(), &self.issuer)?;
        Ok(std::iter::once(intermediate.into()).chain(self.intermediates().iter().cloned()).collect())
    }

    /// An identity for an existing key, without a token: for the core itself, and for tests.
    pub fn enrol(
        &self,
        key: NodeKey,
        grant: &Grant,
        lifetime: Duration,
        now: OffsetDateTime,
    ) -> Result<Identity, IssueError> {
        let request = SigningRequest::parse(&key.signing_request()?)?;
        let credentials = self.issue(&request, key.node(), grant, Validity::starting(now, lifetime))?;
        Ok(Identity::new(key, credentials)?)
    }

    /// The certificates between a leaf and a root, nearest to the leaf first. A root itself is never among them.
    fn intermediates(&self) -> &[CertificateDer<'static>] {
        intermediates(&self.certificates, &self.roots)
    }
}

fn intermediates<'a>(
    certificates: &'a [CertificateDer<'static>],
    roots: &[CertificateDer<'static>],
) -> &'a [CertificateDer<'static>] {
    match certificates.split_first() {
        Some((own, rest)) if roots.contains(own) => rest,
        Some(_) | None => certificates,
    }
}

#[cfg(test)]
mod tests;

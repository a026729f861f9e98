//! A root that the operator supplies to every core. Each core certifies its own authority with it, so none is special.

use std::io;
use std::path::{Path, PathBuf};

use gossamer_wire::{MeshName, NodeId};
use rcgen::{Issuer, KeyPair, PublicKeyData};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use time::OffsetDateTime;

use super::{Authority, AuthorityError, AuthorityKey, INTERMEDIATE_LIFETIME, IssueError, certificates};
use crate::certificate::Certificate;
use crate::{NodeKey, Pin, SigningRequest, Validity, key};

/// The certificate and key of any CA, such as one of openssl, Helm or cert-manager. The key is never stored or printed.
#[derive(Debug)]
pub struct SuppliedRoot {
    mesh: MeshName,
    issuer: Issuer<'static, KeyPair>,
    root: CertificateDer<'static>,
    pin: Pin,
    validity: Validity,
}

/// Why the files cannot be the root of a mesh.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRoot {
    #[error("cannot read {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} contains no certificate in PEM", .0.display())]
    NoCertificate(PathBuf),
    #[error("{} contains no unencrypted key in PEM of RSA with 2048 bits or more, ECDSA or Ed25519", .0.display())]
    NoKey(PathBuf),
    #[error("the key is not that of the certificate")]
    OtherKey,
    #[error("the certificate may not certify other authorities: it needs CA:TRUE, and no path length of 0")]
    NotAnAuthority,
    #[error("the certificate expired at {0}")]
    Expired(OffsetDateTime),
    #[error(
        "what it signs is not valid in a mesh; it must have no name constraints, and no attribute twice in its subject"
    )]
    Unusable(#[source] AuthorityError),
}

impl SuppliedRoot {
    /// Reads the first certificate and the first key in these files, and tests them.
    pub fn read(mesh: &MeshName, certificate: &Path, key: &Path) -> Result<Self, InvalidRoot> {
        let read = |path: &Path| {
            gossamer_disk::text::read(path).map_err(|source| InvalidRoot::File { path: path.into(), source })
        };
        let no_certificate = || InvalidRoot::NoCertificate(certificate.into());
        let root =
            CertificateDer::from_pem_slice(read(certificate)?.as_bytes()).map_err(|_| no_certificate())?;
        let pair = PrivateKeyDer::from_pem_slice(read(key)?.as_bytes()).ok();
        let pair = pair.and_then(|der| KeyPair::try_from(&der).ok());
        let pair = pair.ok_or_else(|| InvalidRoot::NoKey(key.into()))?;
        let parsed = Certificate::parse(&root).map_err(|_| no_certificate())?;
        let validity = parsed.validity();
        if parsed.public_key() != pair.der_bytes() {
            return Err(InvalidRoot::OtherKey);
        }
        if !parsed.may_delegate() {
            return Err(InvalidRoot::NotAnAuthority);
        }
        if validity.not_after <= OffsetDateTime::now_utc() {
            return Err(InvalidRoot::Expired(validity.not_after));
        }
        let pin = Pin::of(&root).map_err(|_| no_certificate())?;
        let issuer =
            Issuer::from_ca_cert_der(&root, pair).map_err(|error| InvalidRoot::Unusable(error.into()))?;
        let supplied = Self { mesh: mesh.clone(), issuer, root, pin, validity };
        supplied.probe().map_err(InvalidRoot::Unusable)?;
        Ok(supplied)
    }

    pub fn pin(&self) -> Pin {
        self.pin
    }

    /// Like [`Authority::wrapping_key`].
    #[doc(hidden)]
    pub fn wrapping_key(&self) -> [u8; 32] {
        key::wrapping_key(self.issuer.key())
    }

    /// The core that made this root, if a core did.
    pub fn maker(&self) -> Option<NodeId> {
        Certificate::parse(&self.root).ok()?.core()
    }

    /// Like [`Authority::delegate`], from now on.
    pub fn delegate(
        &self,
        request: &SigningRequest,
        core: NodeId,
    ) -> Result<Vec<CertificateDer<'static>>, IssueError> {
        self.certify(request.public_key(), core)
    }

    /// Certifies the CA key in this identity directory anew, which is created if it is missing. A directory that holds
    /// this very root is left as it is. The caller must have checked that it holds no other.
    pub fn install(&self, directory: &Path) -> Result<Authority, AuthorityError> {
        let held = Authority::open(directory, &self.mesh).ok().flatten();
        if let Some(held) = held.filter(|held| held.is_root() && held.pin() == self.pin) {
            return Ok(held);
        }
        let (key, core) =
            (AuthorityKey::load_or_create(directory)?, NodeKey::load_or_create(directory)?.node());
        let request = SigningRequest::parse(&key.signing_request()?).map_err(IssueError::from)?;
        key.install(&self.mesh, self.delegate(&request, core)?, vec![self.root.clone()])
    }

    fn certify(
        &self,
        key: &impl PublicKeyData,
        core: NodeId,
    ) -> Result<Vec<CertificateDer<'static>>, IssueError> {
        let Validity { not_before, not_after } =
            Validity::starting(OffsetDateTime::now_utc(), INTERMEDIATE_LIFETIME);
        let not_after = not_after.min(self.validity.not_after);
        if not_after <= not_before {
            return Err(IssueError::Ended);
        }
        let intermediate =
            certificates::intermediate(&self.mesh, core, key, Validity { not_before, not_after })?;
        Ok(vec![intermediate.signed_by(key, &self.issuer)?.into()])
    }

    fn probe(&self) -> Result<(), AuthorityError> {
        let pair = key::generate_pair()?;
        let certificates = self.certify(&pair, key::node_of(pair.der_bytes()))?;
        Authority::new(&self.mesh, pair, certificates, vec![self.root.clone()]).map(drop)
    }
}

//! The pin of a certificate authority: the hash of its public key, short enough for a token.

use std::fmt;
use std::str::FromStr;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::certificate::{Certificate, InvalidCertificate};

/// SHA-256 over the DER of a CA's `SubjectPublicKeyInfo` (RFC 7469, section 2.4). Text form: 64 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Pin([u8; 32]);

/// The text is not a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a pin has 64 hexadecimal digits")]
pub struct InvalidPin;

// === impl Pin ===

impl Pin {
    /// The pin of the authority that this certificate describes.
    pub fn of(authority: &CertificateDer<'_>) -> Result<Self, InvalidCertificate> {
        let certificate = Certificate::parse(authority)?;
        Ok(Self(Sha256::digest(certificate.public_key_info()).into()))
    }

    /// The pins of the certificates in a text in PEM. `None` unless it has some, and only valid ones.
    pub fn all_in(pem: &str) -> Option<Vec<Self>> {
        let pins = CertificateDer::pem_slice_iter(pem.as_bytes()).map(|der| Self::of(&der.ok()?).ok());
        pins.collect::<Option<Vec<_>>>().filter(|pins| !pins.is_empty())
    }
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pin({self})")
    }
}

impl FromStr for Pin {
    type Err = InvalidPin;

    fn from_str(text: &str) -> Result<Self, InvalidPin> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| InvalidPin)?;
        Ok(Self(bytes))
    }
}

impl TryFrom<String> for Pin {
    type Error = InvalidPin;

    fn try_from(text: String) -> Result<Self, InvalidPin> {
        text.parse()
    }
}

impl From<Pin> for String {
    fn from(pin: Pin) -> Self {
        pin.to_string()
    }
}

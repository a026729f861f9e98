//! Checksums as upstreams state them, in any of the usual algorithms. Pure.

use std::fmt;

use gossamer_oci::{Algorithm, Digest, Hasher};
use serde::{Deserialize, Serialize};
use sha2::digest::DynDigest;

/// By falling strength, with the number of digits.
const ALGORITHMS: [(&str, usize); 6] =
    [("sha512", 128), ("sha384", 96), ("sha256", 64), ("sha224", 56), ("sha1", 40), ("md5", 32)];

/// An algorithm and a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    algorithm: String,
    hex: String,
}

/// The algorithm is unknown, or the value is not one of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a checksum is MD5, SHA-1 or SHA-2, in hex")]
pub struct InvalidChecksum;

/// Compares content with a checksum as it passes.
pub struct Verifier {
    expected: String,
    state: State,
}

enum State {
    /// Several times as fast as the others.
    Registry(Box<Hasher>),
    Other(Box<dyn DynDigest + Send + Sync>),
}

impl Checksum {
    /// `sha` is an old name of SHA-1.
    pub fn new(algorithm: &str, hex: &str) -> Result<Self, InvalidChecksum> {
        let (algorithm, hex) =
            (algorithm.to_ascii_lowercase().replace('-', ""), hex.trim().to_ascii_lowercase());
        let algorithm = if algorithm == "sha" { "sha1".to_owned() } else { algorithm };
        let is_valid =
            ALGORITHMS.contains(&(&algorithm, hex.len())) && hex.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid.then_some(Self { algorithm, hex }).ok_or(InvalidChecksum)
    }

    pub fn algorithm(&self) -> &str {
        &self.algorithm
    }

    pub fn hex(&self) -> &str {
        &self.hex
    }

    /// Greater for a stronger algorithm.
    pub fn strength(&self) -> usize {
        self.hex.len()
    }

    /// The digest under which the registry stores such content, if this tells it.
    pub fn digest(&self) -> Option<Digest> {
        (self.algorithm == "sha256").then(|| self.to_string().parse().ok())?
    }

    pub fn verifier(&self) -> Verifier {
        let state = match self.algorithm.as_str() {
            "sha512" => State::Registry(Box::new(Hasher::new(Algorithm::Sha512))),
            "sha256" => State::Registry(Box::new(Hasher::new(Algorithm::Sha256))),
            "sha384" => State::Other(Box::<sha2::Sha384>::default()),
            "sha224" => State::Other(Box::<sha2::Sha224>::default()),
            "sha1" => State::Other(Box::<sha1::Sha1>::default()),
            _ => State::Other(Box::<md5::Md5>::default()),
        };
        Verifier { expected: self.hex.clone(), state }
    }

    pub fn is_of(&self, content: &[u8]) -> bool {
        let mut verifier = self.verifier();
        verifier.update(content);
        verifier.matches()
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.algorithm, self.hex)
    }
}

impl Verifier {
    pub fn update(&mut self, content: &[u8]) {
        match &mut self.state {
            State::Registry(hasher) => hasher.update(content),
            State::Other(hasher) => hasher.update(content),
        }
    }

    pub fn matches(self) -> bool {
        match self.state {
            State::Registry(hasher) => hasher.finish().hex() == self.expected,
            State::Other(mut hasher) => {
                let mut found = vec![0; hasher.output_size()];
                hasher.finalize_into_reset(&mut found).is_ok() && hex::encode(found) == self.expected
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 1321 and FIPS 180.
    #[test]
    fn each_algorithm_knows_its_own_value() {
        for (algorithm, hex) in [
            ("MD5", "900150983CD24FB0D6963F7D28E17F72"),
            ("sha", "a9993e364706816aba3e25717850c26c9cd0d89d"),
            ("sha224", "23097d223405d8228642a477bda255b32aadbce4bda0b3f7e36c9da7"),
            ("sha-256", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
        ] {
            let checksum = Checksum::new(algorithm, hex).unwrap();
            assert!(checksum.is_of(b"abc") && !checksum.is_of(b"abd"), "{algorithm}");
            assert_eq!(Checksum::new("sha512", hex), Err(InvalidChecksum));
        }
    }
}

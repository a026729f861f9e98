//! Content digests, `algorithm:hex`, with the two algorithms that the registry supports.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::digest::{Context, SHA256, SHA512};
use serde::{Deserialize, Serialize};

/// Hexadecimal digits of the longest hash.
const DIGITS_MAX: usize = 128;

/// A hash algorithm for content addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Algorithm {
    Sha256,
    Sha512,
}

/// The hash of some content. A value of this type is always well formed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(Bytes);

#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Bytes {
    Sha256([u8; 32]),
    Sha512([u8; 64]),
}

/// Computes a digest over content that arrives in pieces.
///
/// It uses the code of AWS-LC, which has vector instructions for processors without SHA extensions.
#[derive(Clone)]
pub struct Hasher {
    algorithm: Algorithm,
    context: Context,
}

/// Why a text is not a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDigest {
    #[error("a digest must have the form algorithm:hex")]
    NoAlgorithm,
    #[error(transparent)]
    Algorithm(#[from] InvalidAlgorithm),
    #[error("a {algorithm} digest must have {} lower-case hexadecimal digits", algorithm.length() * 2)]
    Hex { algorithm: Algorithm },
}

/// The algorithm is neither `sha256` nor `sha512`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the digest algorithm must be sha256 or sha512")]
pub struct InvalidAlgorithm;

// === impl Algorithm ===

impl Algorithm {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sha256 => "sha256",
            Self::Sha512 => "sha512",
        }
    }

    /// Bytes in a digest of this algorithm.
    pub fn length(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Algorithm {
    type Err = InvalidAlgorithm;

    fn from_str(text: &str) -> Result<Self, InvalidAlgorithm> {
        match text {
            "sha256" => Ok(Self::Sha256),
            "sha512" => Ok(Self::Sha512),
            _ => Err(InvalidAlgorithm),
        }
    }
}

// === impl Digest ===

impl Digest {
    pub fn sha256(content: &[u8]) -> Self {
        Self::of(Algorithm::Sha256, content)
    }

    pub fn of(algorithm: Algorithm, content: &[u8]) -> Self {
        let mut hasher = Hasher::new(algorithm);
        hasher.update(content);
        hasher.finish()
    }

    pub fn algorithm(&self) -> Algorithm {
        match self.0 {
            Bytes::Sha256(_) => Algorithm::Sha256,
            Bytes::Sha512(_) => Algorithm::Sha512,
        }
    }

    /// The hash itself: 32 bytes for SHA-256, 64 for SHA-512.
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Bytes::Sha256(bytes) => bytes,
            Bytes::Sha512(bytes) => bytes,
        }
    }

    /// The part after the colon, in lower case.
    pub fn hex(&self) -> String {
        self.digits(&mut [0; DIGITS_MAX]).to_owned()
    }

    /// Several digests are spelled for every download, so this allocates nothing.
    fn digits<'b>(&self, buffer: &'b mut [u8; DIGITS_MAX]) -> &'b str {
        let bytes = self.as_bytes();
        let digits = buffer.get_mut(..2 * bytes.len()).unwrap_or_default();
        hex::encode_to_slice(bytes, digits).ok(); // the lengths match
        str::from_utf8(digits).unwrap_or_default()
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.algorithm(), self.digits(&mut [0; DIGITS_MAX]))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Digest {
    type Err = InvalidDigest;

    fn from_str(text: &str) -> Result<Self, InvalidDigest> {
        let (algorithm, encoded) = text.split_once(':').ok_or(InvalidDigest::NoAlgorithm)?;
        let algorithm = algorithm.parse()?;
        let decoded = match algorithm {
            Algorithm::Sha256 => decode(encoded).map(Bytes::Sha256),
            Algorithm::Sha512 => decode(encoded).map(Bytes::Sha512),
        };
        decoded.map(Self).ok_or(InvalidDigest::Hex { algorithm })
    }
}

/// Without a branch per digit, which no processor can predict in a hash.
fn decode<const LENGTH: usize>(encoded: &str) -> Option<[u8; LENGTH]> {
    let (pairs, []) = encoded.as_bytes().as_chunks::<2>() else { return None };
    let is_valid = encoded
        .bytes()
        .fold(true, |all, digit| all & (digit.is_ascii_digit() | (digit.wrapping_sub(b'a') < 6)));
    let value = |digit: u8| (digit & 0xf) + 9 * (digit >> 6);
    let pairs: &[[u8; 2]; LENGTH] = pairs.try_into().ok().filter(|_| is_valid)?;
    Some(pairs.map(|[high, low]| (value(high) << 4) | value(low)))
}

impl TryFrom<String> for Digest {
    type Error = InvalidDigest;

    fn try_from(text: String) -> Result<Self, InvalidDigest> {
        text.parse()
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.to_string()
    }
}

// === impl Hasher ===

impl Hasher {
    pub fn new(algorithm: Algorithm) -> Self {
        let context = Context::new(match algorithm {
            Algorithm::Sha256 => &SHA256,
            Algorithm::Sha512 => &SHA512,
        });
        Self { algorithm, context }
    }

    pub fn update(&mut self, content: &[u8]) {
        self.context.update(content);
    }

    pub fn finish(self) -> Digest {
        let hash = self.context.finish();
        Digest(match self.algorithm {
            Algorithm::Sha256 => Bytes::Sha256(array(hash.as_ref())),
            Algorithm::Sha512 => Bytes::Sha512(array(hash.as_ref())),
        })
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Hasher").field(&self.algorithm).finish()
    }
}

/// A hash has the length of its algorithm.
fn array<const LENGTH: usize>(hash: &[u8]) -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    bytes.iter_mut().zip(hash).for_each(|(place, byte)| *place = *byte);
    bytes
}

#[cfg(test)]
mod tests;

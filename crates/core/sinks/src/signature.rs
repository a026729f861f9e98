//! Signatures that prove to a receiver that a request is authentic and recent: Standard Webhooks
//! (<https://github.com/standard-webhooks/standard-webhooks>, symmetric, version `v1`).
//!
//! HMAC-SHA256 signs `<webhook-id>.<webhook-timestamp>.<body>`. `webhook-signature` has one `v1,<base64>` per secret,
//! separated by spaces. A receiver
//! 1. rejects a `webhook-timestamp` (seconds since 1970) more than five minutes from its own clock,
//! 2. computes the HMAC over the body as received and compares it in constant time,
//! 3. remembers each `webhook-id` for as long as it accepts old timestamps, and answers 2xx to one that it has seen.
//!
//! [`verify`] does the first two.

use std::fmt;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

pub const ID: &str = "webhook-id";
pub const TIMESTAMP: &str = "webhook-timestamp";
pub const SIGNATURE: &str = "webhook-signature";

/// Maximum difference between a receiver's clock and ours, in seconds.
pub const TOLERANCE_SECONDS: i64 = 300;

const PREFIX: &str = "whsec_";
const VERSION: &str = "v1,";

/// Shorter secrets could be guessed, longer ones are a mistake (Standard Webhooks: 24 to 64 bytes).
const SECRET_BYTES_MIN: usize = 24;
const SECRET_BYTES_MAX: usize = 512;

/// During a rotation there are two secrets; many more are a mistake.
const SECRETS_MAX: usize = 4;

/// The secrets shared with a receiver. Each of them signs every request.
#[derive(Clone)]
pub struct Secrets(Vec<hmac::Key>);

/// Why a text has no usable secrets. The messages never quote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSecret {
    #[error("it contains no secret: write one line, either whsec_ and base64, or any text")]
    Empty,
    #[error("a secret must have {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes")]
    Length,
    #[error("the text after whsec_ is not base64")]
    Base64,
    #[error("it contains more than {SECRETS_MAX} secrets")]
    TooMany,
}

/// Why a request cannot be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSignature {
    #[error("{TIMESTAMP} is not a number of seconds")]
    Malformed,
    #[error("{TIMESTAMP} differs from this clock by more than {TOLERANCE_SECONDS} s")]
    Stale,
    #[error("no signature in {SIGNATURE} matches this secret and body")]
    Forged,
}

// === impl Secrets ===

impl Secrets {
    /// One secret per line; empty lines are ignored. `whsec_` is followed by base64; any other text is the secret
    /// itself.
    pub fn parse(text: &str) -> Result<Self, InvalidSecret> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
        match keys.len() {
            0 => Err(InvalidSecret::Empty),
            1..=SECRETS_MAX => Ok(Self(keys)),
            _ => Err(InvalidSecret::TooMany),
        }
    }

    /// The value of [`SIGNATURE`].
    pub fn sign(&self, id: &str, timestamp: i64, body: &[u8]) -> String {
        let timestamp = timestamp.to_string();
        let signatures: Vec<_> = self
            .0
            .iter()
            .map(|key| format!("{VERSION}{}", STANDARD.encode(tag(key, id, &timestamp, body))))
            .collect();
        signatures.join(" ")
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secrets({})", self.0.len())
    }
}

/// Verifies the three headers and the body as a receiver does, at `now` seconds since 1970.
pub fn verify(
    secrets: &Secrets,
    (id, timestamp, signatures): (&str, &str, &str),
    body: &[u8],
    now: i64,
) -> Result<(), InvalidSignature> {
    let at: i64 = timestamp.parse().map_err(|_| InvalidSignature::Malformed)?;
    if now.abs_diff(at) > TOLERANCE_SECONDS.unsigned_abs() {
        return Err(InvalidSignature::Stale);
    }
    let given = signatures.split(' ').filter_map(|text| STANDARD.decode(text.strip_prefix(VERSION)?).ok());
    let is_by = |key: &hmac::Key, given: &[u8]| {
        verify_slices_are_equal(&tag(key, id, timestamp, body), given).is_ok()
    };
    let mut given = given;
    let found = given.any(|given| secrets.0.iter().any(|key| is_by(key, &given)));
    if found { Ok(()) } else { Err(InvalidSignature::Forged) }
}

fn key(line: &str) -> Result<hmac::Key, InvalidSecret> {
    let decoded;
    let bytes = match line.strip_prefix(PREFIX) {
        Some(encoded) => {
            decoded = STANDARD.decode(encoded).map_err(|_| InvalidSecret::Base64)?;
            decoded.as_slice()
        }
        None => line.as_bytes(),
    };
    if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&bytes.len()) {
        return Err(InvalidSecret::Length);
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, bytes))
}

fn tag(key: &hmac::Key, id: &str, timestamp: &str, body: &[u8]) -> Vec<u8> {
    let mut context = hmac::Context::with_key(key);
    for part in [id.as_bytes(), b".", timestamp.as_bytes(), b".", body] {
        context.update(part);
    }
    context.sign().as_ref().to_vec()
}

#[cfg(test)]
mod tests;

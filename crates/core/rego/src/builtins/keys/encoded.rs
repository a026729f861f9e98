//! Keys in DER: public ones as in certificates, private ones by PKCS #1, PKCS #8 and SEC 1.

use aws_lc_rs::agreement::{self, PrivateKey};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use num_bigint::BigUint;

use super::der::{self, BITS, EXPLICIT, Element, INTEGER, OCTETS, Reader, SEQUENCE};
use super::{Curve, Key};
use crate::builtins::{OrUndefined, Outcome, Stop, require};

const RSA: &[i64] = &[1, 2, 840, 113_549, 1, 1, 1];
const ECDSA: &[i64] = &[1, 2, 840, 10_045, 2, 1];
const ED25519: &[i64] = &[1, 3, 101, 112];

const RARE: Stop = Stop::Unsupported("keys other than RSA with two primes, P-256, P-384, P-521 and Ed25519");

/// A `SubjectPublicKeyInfo`.
pub(crate) fn public(info: Element<'_>) -> Outcome<Key> {
    let mut info = info.open(SEQUENCE)?;
    let mut algorithm = info.any()?.open(SEQUENCE)?;
    let (kind, bytes) = (algorithm.any()?.identifier()?, info.next(BITS)?.aligned_bits()?);
    match kind.as_slice() {
        RSA => {
            require(algorithm.any()?.raw == [der::NULL, 0])?;
            let mut numbers = Reader(&bytes).any()?.open(SEQUENCE)?;
            let (n, e) = (positive(&mut numbers)?, positive(&mut numbers)?);
            require(e.bits() < 64).map(|()| Key::Rsa { n, e, private: None })
        }
        ECDSA => Key::ecdsa(curve(algorithm.any()?)?, bytes, None),
        ED25519 => require(algorithm.0.is_empty() && bytes.len() == 32)
            .map(|()| Key::Ed25519 { public: bytes, seed: None }),
        _ => Err(RARE),
    }
}

fn positive(numbers: &mut Reader<'_>) -> Outcome<BigUint> {
    numbers.next(INTEGER)?.integer()?.to_biguint().filter(|number| number.bits() > 0).or_undefined()
}

fn curve(name: Element<'_>) -> Outcome<Curve> {
    match name.identifier()?.as_slice() {
        [1, 2, 840, 10_045, 3, 1, 7] => Ok(Curve::P256),
        [1, 3, 132, 0, 34] => Ok(Curve::P384),
        [1, 3, 132, 0, 35] => Ok(Curve::P521),
        [1, 3, 132, 0, 33] => Err(RARE),
        _ => Err(Stop::Undefined),
    }
}

pub(crate) fn pkcs1(bytes: &[u8]) -> Outcome<Key> {
    let mut numbers = der::only(bytes)?.open(SEQUENCE)?;
    require(numbers.next(INTEGER)?.small()? <= 1)?;
    let mut next = || positive(&mut numbers);
    let (n, e, private) = (next()?, next()?, [next()?, next()?, next()?, next()?, next()?, next()?]);
    if !numbers.0.is_empty() || n.bits() > 16_384 || private.iter().chain([&e]).any(|number| *number > n) {
        return Err(RARE);
    }
    let ([d, p, q, d_p, d_q, q_inverse], one) = (&private, BigUint::from(1u8));
    require(p * q == n && n.bit(0) && *p > one && *q > one && e.bit(0) && (2..32).contains(&e.bits()))?;
    let inverts = |exponent: &BigUint, prime: &BigUint| exponent * &e % (prime - 1u8) == one;
    require(
        inverts(d, p) && inverts(d, q) && inverts(d_p, p) && inverts(d_q, q) && q_inverse * q % p == one,
    )?;
    Ok(Key::Rsa { n, e, private: Some(Box::new(private)) })
}

pub(crate) fn pkcs8(bytes: &[u8]) -> Outcome<Key> {
    let mut fields = Reader(bytes).any()?.open(SEQUENCE)?;
    fields.next(INTEGER)?.small()?;
    let (mut algorithm, inner) = (fields.any()?.open(SEQUENCE)?, fields.next(OCTETS)?.content);
    match algorithm.any()?.identifier()?.as_slice() {
        RSA => pkcs1(inner),
        ECDSA => sec1(inner, algorithm.any().ok()),
        ED25519 => {
            require(algorithm.0.is_empty()).and_then(|()| ed25519(Reader(inner).next(OCTETS)?.content))
        }
        [1, 3, 101, 110] => Err(RARE),
        _ => Err(Stop::Undefined),
    }
}

pub(super) fn ed25519(seed: &[u8]) -> Outcome<Key> {
    require(seed.len() == 32)?;
    let public = Ed25519KeyPair::from_seed_unchecked(seed).or_undefined()?.public_key().as_ref().to_vec();
    Ok(Key::Ed25519 { public, seed: Some(seed.to_vec()) })
}

/// `named` is the curve, if that is given outside.
pub(crate) fn sec1(bytes: &[u8], named: Option<Element<'_>>) -> Outcome<Key> {
    let mut fields = Reader(bytes).any()?.open(SEQUENCE)?;
    require(fields.next(INTEGER)?.small()? == 1)?;
    let mut scalar = BigUint::from_bytes_be(fields.next(OCTETS)?.content).to_bytes_le();
    let inner = fields.optional(EXPLICIT)?.map(|name| der::only(name.content)).transpose()?;
    let public = fields.optional(EXPLICIT + 1)?.map(|point| Reader(point.content).next(BITS)?.bits());
    if !fields.0.is_empty() || public.is_some_and(|public| public.is_err()) {
        return Err(Stop::Unsupported("an EC key with a malformed public key or further fields"));
    }
    let curve = curve(named.or(inner).or_undefined()?)?;
    require(scalar.len() <= curve.bytes())?;
    scalar.resize(curve.bytes(), 0);
    scalar.reverse();
    let algorithm = match curve {
        Curve::P256 => &agreement::ECDH_P256,
        Curve::P384 => &agreement::ECDH_P384,
        Curve::P521 => &agreement::ECDH_P521,
    };
    let point = PrivateKey::from_private_key(algorithm, &scalar)
        .or_undefined()?
        .compute_public_key()
        .or_undefined()?;
    Key::ecdsa(curve, point.as_ref().to_vec(), Some(scalar))
}

//! Certificates, signing requests and private keys, in the shape that Go's structures have in JSON.
//!
//! Nothing here verifies a chain: that needs the present time.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use num_bigint::BigUint;
use regorus::Value;

use super::keys::der::{self, Reader};
use super::keys::{Key, encoded, jwk, pem};
use super::types::STRING;
use super::values::{array_of, object_of};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, Stop, builtin, encoding, numbers, require};

mod certificate;
mod extensions;
mod names;

use certificate::Certificate;

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("crypto.parse_private_keys", &[STRING], |call| match call.text(0)? {
        "" => Ok(Value::Null),
        text => {
            private_keys(call.budget, text)?.iter().map(key).collect::<Outcome<Vec<_>>>().map(Value::from)
        }
    }),
    builtin("crypto.x509.parse_certificate_request", &[STRING], request),
    builtin("crypto.x509.parse_certificates", &[STRING], certificates),
    builtin("crypto.x509.parse_keypair", &[STRING, STRING], key_pair),
    builtin("crypto.x509.parse_rsa_private_key", &[STRING], |call| {
        let text = call.text(0)?;
        require(!text.is_empty())?;
        private_keys(call.budget, &lossy(&unwrapped(text, "-----BEGIN")?))?
            .first()
            .map_or(Ok(Value::Null), jwk::of)
    }),
];

/// What reading one private key costs of the budget.
const KEY_STEPS: usize = 1 << 20;

/// The fields of one of Go's structures.
type Fields = Vec<(&'static str, Value)>;

pub(super) fn public_key(certificate: &[u8]) -> Outcome<Key> {
    Certificate::parse(der::only(certificate)?).map(|certificate| certificate.key)
}

/// The text itself if it begins with `start`, and else what it says in base64.
fn unwrapped(text: &str, start: &str) -> Outcome<Vec<u8>> {
    if text.starts_with(start) { Ok(text.into()) } else { encoding::base64(text) }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn certificates(call: &mut Call<'_>) -> Outcome {
    let mut bytes = unwrapped(call.text(0)?, "-----BEGIN")?;
    call.budget.bytes(bytes.len() * 8)?;
    if bytes.starts_with(b"-----BEGIN") {
        let text = lossy(&bytes);
        let blocks = pem::all(&text).map(|block| require(block.label == "CERTIFICATE").map(|()| block.bytes));
        bytes = blocks.collect::<Outcome<Vec<_>>>()?.concat();
    }
    let shown = Reader(&bytes).rest()?.into_iter().map(|element| {
        let Certificate { mut fields, uris, .. } = Certificate::parse(element)?;
        fields.push(("URIStrings", list(uris.into_iter().map(Value::from))));
        Ok(object_of(fields))
    });
    shown.collect::<Outcome<Vec<_>>>().map(Value::from)
}

fn request(call: &mut Call<'_>) -> Outcome {
    let bytes = unwrapped(call.text(0)?, "-----BEGIN CERTIFICATE REQUEST-----")?;
    call.budget.bytes(bytes.len() * 8)?;
    let bytes = match pem::first(&lossy(&bytes)) {
        Some((block, _)) => require(block.label == "CERTIFICATE REQUEST").map(|()| block.bytes)?,
        None => bytes,
    };
    certificate::request(der::only(&bytes)?).map(object_of)
}

fn private_keys(budget: &mut Budget, text: &str) -> Outcome<Vec<Key>> {
    let text = encoding::base64(text).map_or_else(|_| text.to_owned(), |bytes| lossy(&bytes));
    budget.steps(text.matches("-----BEGIN").count(), KEY_STEPS)?;
    let keys = pem::all(&text).filter_map(|block| match block.label {
        "RSA PRIVATE KEY" => Some(encoded::pkcs1(&block.bytes)),
        "PRIVATE KEY" => Some(encoded::pkcs8(&block.bytes)),
        "EC PRIVATE KEY" => Some(encoded::sec1(&block.bytes, None)),
        _ => None,
    });
    keys.collect()
}

/// A chain and the private key of its first certificate.
fn key_pair(call: &mut Call<'_>) -> Outcome {
    let blocks = |index, wanted: fn(&str) -> bool| {
        let bytes = unwrapped(call.text(index)?, "-----BEGIN ")?;
        let found = || {
            pem::all(&lossy(&bytes)).filter(|block| wanted(block.label)).map(|block| block.bytes).collect()
        };
        Outcome::Ok(if bytes.starts_with(b"-----BEGIN ") { found() } else { vec![bytes] })
    };
    let chain: Vec<Vec<u8>> = blocks(0, |label| label == "CERTIFICATE")?;
    let private = blocks(1, |label| label == "PRIVATE KEY" || label.ends_with(" PRIVATE KEY"))?;
    call.budget.steps(1, KEY_STEPS)?;
    let (leaf, private) =
        (Certificate::parse(der::only(chain.first().or_undefined()?)?)?, private.first().or_undefined()?);
    let parsed = [encoded::pkcs1(private), encoded::pkcs8(private), encoded::sec1(private, None)];
    let private = parsed.into_iter().find(|parsed| *parsed != Err(Stop::Undefined)).or_undefined()??;
    require(private.clone().public() == leaf.key)?;
    let mut fields = vec![
        ("Certificate", array_of(chain.iter().map(|certificate| bytes(certificate)))),
        ("PrivateKey", key(&private)?),
        ("Leaf", object_of(leaf.fields)),
    ];
    fields.extend(nulls("SupportedSignatureAlgorithms OCSPStaple SignedCertificateTimestamps"));
    Ok(object_of(fields))
}

// === Go's JSON ===

fn bytes(bytes: &[u8]) -> Value {
    STANDARD.encode(bytes).into()
}

/// An empty list is null.
fn list(items: impl IntoIterator<Item = Value>) -> Value {
    let items: Vec<_> = items.into_iter().collect();
    if items.is_empty() { Value::Null } else { items.into() }
}

fn nulls(names: &'static str) -> impl Iterator<Item = (&'static str, Value)> {
    names.split(' ').map(|name| (name, Value::Null))
}

fn key(key: &Key) -> Outcome {
    let number = |number: &BigUint| numbers::of_integer(&number.clone().into());
    let of_bytes = |bytes: &[u8]| number(&BigUint::from_bytes_be(bytes));
    match key {
        Key::Rsa { n, e, private } => {
            let mut fields = vec![("N", number(n)?), ("E", number(e)?)];
            if let Some([d, p, q, d_p, d_q, q_inverse]) = private.as_deref() {
                let precomputed = [
                    ("Dp", number(d_p)?),
                    ("Dq", number(d_q)?),
                    ("Qinv", number(q_inverse)?),
                    ("CRTValues", Value::new_array()),
                ];
                fields.extend([
                    ("D", number(d)?),
                    ("Primes", array_of([number(p)?, number(q)?])),
                    ("Precomputed", object_of(precomputed)),
                ]);
            }
            Ok(object_of(fields))
        }
        Key::Ecdsa { curve, point, private } => {
            let (x, y) = point.split_at(1).1.split_at(curve.bytes());
            let private = private.as_deref().map(of_bytes).transpose()?.map(|scalar| ("D", scalar));
            Ok(object_of(
                [("Curve", Value::new_object()), ("X", of_bytes(x)?), ("Y", of_bytes(y)?)]
                    .into_iter()
                    .chain(private),
            ))
        }
        Key::Ed25519 { public, seed } => Ok(bytes(&[seed.as_deref().unwrap_or_default(), public].concat())),
        Key::Secret(_) | Key::Other => Ok(Value::Null),
    }
}

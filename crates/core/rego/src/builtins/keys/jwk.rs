//! JSON Web Keys (RFC 7517), read and written.

use num_bigint::BigUint;
use regorus::Value;
use regorus::value::Object;

use super::{Algorithm, Curve, Key, Named, encoded};
use crate::builtins::values::{self, object_of};
use crate::builtins::{Budget, OrUndefined, Outcome, Stop, encoding, json, require};

const RSA_PRIVATE: [&str; 6] = ["d", "p", "q", "dp", "dq", "qi"];

/// Further algorithms that OPA's library knows. A key for any other spoils its whole set.
const OTHER_ALGORITHMS: &str = "none ES256K Ed25519 RSA1_5 RSA-OAEP RSA-OAEP-256 RSA-OAEP-384 RSA-OAEP-512 A128KW A192KW \
    A256KW dir ECDH-ES ECDH-ES+A128KW ECDH-ES+A192KW ECDH-ES+A256KW A128GCMKW A192GCMKW A256GCMKW PBES2-HS256+A128KW \
    PBES2-HS384+A192KW PBES2-HS512+A256KW A128CBC-HS256 A192CBC-HS384 A256CBC-HS512 A128GCM A192GCM A256GCM";

/// One key or a set.
pub(crate) fn parse(budget: &mut Budget, text: &str) -> Outcome<Vec<Named>> {
    json::read::check(text)?;
    let document = json::read::parse(text)?;
    let listed = values::object(&document)?.get(&"keys".into()).map(values::array).transpose()?;
    let keys = listed.unwrap_or(std::slice::from_ref(&document));
    budget.steps(keys.len(), 1 << 14)?;
    keys.iter().map(|key| named(values::object(key)?)).collect()
}

fn named(fields: &Object) -> Outcome<Named> {
    let text = |name: &str| fields.get(&name.into()).map_or(Ok(""), values::text);
    let (id, algorithm) = (text("kid")?, text("alg")?);
    let known =
        Algorithm::named(algorithm).is_some() || OTHER_ALGORITHMS.split(' ').any(|other| other == algorithm);
    require(known || !fields.contains_key(&"alg".into()))?;
    text("use")?;
    Ok(Named { key: key(fields)?, id: id.to_owned(), algorithm: algorithm.to_owned() })
}

fn key(fields: &Object) -> Outcome<Key> {
    // Either alphabet, with or without padding.
    let bytes = |name: &str| {
        let text = values::text_field(fields, name)?;
        encoding::base64url(&if text.contains(['-', '_']) {
            text.to_owned()
        } else {
            text.replace('+', "-").replace('/', "_")
        })
    };
    let number = |name: &str| bytes(name).map(|bytes| BigUint::from_bytes_be(&bytes));
    let private = fields.contains_key(&"d".into()).then(|| bytes("d")).transpose()?;
    match (values::text_field(fields, "kty")?, values::text_field(fields, "crv")) {
        ("oct", _) => bytes("k").and_then(|secret| require(!secret.is_empty()).map(|()| Key::Secret(secret))),
        ("RSA", _) => {
            let (n, e) = (number("n")?, number("e")?);
            require(n.bits() > 0 && e.bit(0) && (2..64).contains(&e.bits()))?;
            Ok(Key::Rsa {
                n,
                e,
                private: private.map(|_| Box::new(RSA_PRIVATE.map(|name| number(name).unwrap_or_default()))),
            })
        }
        ("EC", Ok(name)) => {
            let curve = Curve::ALL.into_iter().find(|curve| curve.name() == name).or_undefined()?;
            let (x, y) = (bytes("x")?, bytes("y")?);
            require(x.len() == y.len() && private.as_ref().is_none_or(|private| private.len() == x.len()))?;
            Key::ecdsa(curve, [vec![4], x, y].concat(), private)
        }
        ("OKP", Ok("Ed25519")) => {
            let public = Key::Ed25519 {
                public: bytes("x").ok().filter(|x| x.len() == 32).or_undefined()?,
                seed: None,
            };
            let key = private.map_or(Ok(public.clone()), |seed| encoded::ed25519(&seed))?;
            require(key.clone().public() == public).map(|()| key)
        }
        ("OKP", Ok("X25519")) => require(bytes("x")?.len() == 32).map(|()| Key::Other),
        _ => Err(Stop::Undefined),
    }
}

/// The JWK of a private key.
pub(crate) fn of(key: &Key) -> Outcome {
    let field = |name: &'static str, bytes: &[u8]| (name, Value::from(encoding::unpadded(bytes)));
    Ok(match key {
        Key::Rsa { n, e, private: Some(private) } => {
            let numbers = [("n", n), ("e", e)].into_iter().chain(RSA_PRIVATE.into_iter().zip(private.iter()));
            object_of(
                numbers
                    .map(|(name, number)| field(name, &number.to_bytes_be()))
                    .chain([("kty", "RSA".into())]),
            )
        }
        Key::Ecdsa { curve, point, private: Some(private) } => {
            let (x, y) = point.split_at(1).1.split_at(curve.bytes());
            object_of([
                ("kty", "EC".into()),
                ("crv", curve.name().into()),
                field("x", x),
                field("y", y),
                field("d", private),
            ])
        }
        Key::Ed25519 { public, seed: Some(seed) } => object_of([
            ("kty", "OKP".into()),
            ("crv", "Ed25519".into()),
            field("x", public),
            field("d", seed),
        ]),
        Key::Secret(_) | Key::Rsa { .. } | Key::Ecdsa { .. } | Key::Ed25519 { .. } | Key::Other => {
            return Err(Stop::Undefined);
        }
    })
}

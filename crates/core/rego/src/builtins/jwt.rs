//! JSON Web Tokens in compact form: decoding, verifying and signing.

use regorus::Value;
use regorus::value::Object;

use super::keys::{self, Algorithm, Hash, Key, Named};
use super::types::{OBJECT, STRING, Type};
use super::values::{self, array_of};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, builtin, encoding, json, require};

mod constraints;
mod key_set;

const TWO: &[Type] = &[STRING, STRING];

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("io.jwt.decode", &[STRING], |call| decode(call.text(0)?)),
    builtin("io.jwt.decode_verify", &[STRING, OBJECT], constraints::decode_verify),
    builtin("io.jwt.encode_sign", &[OBJECT, OBJECT, OBJECT], |call| {
        let texts = call.arguments.iter().map(|argument| json::write::compact(call.budget, argument));
        let [header, payload, key] =
            <[String; 3]>::try_from(texts.collect::<Outcome<Vec<_>>>()?).or_undefined()?;
        sign(call.budget, &header, &payload, &key)
    }),
    builtin("io.jwt.encode_sign_raw", &[STRING, STRING, STRING], |call| {
        let (header, payload, key) = (call.text(0)?, call.text(1)?, call.text(2)?);
        sign(call.budget, header, payload, key)
    }),
    builtin("io.jwt.verify_eddsa", TWO, |call| verify(call, Algorithm::Ed25519)),
    builtin("io.jwt.verify_es256", TWO, |call| verify(call, Algorithm::Ecdsa(Hash::Sha256))),
    builtin("io.jwt.verify_es384", TWO, |call| verify(call, Algorithm::Ecdsa(Hash::Sha384))),
    builtin("io.jwt.verify_es512", TWO, |call| verify(call, Algorithm::Ecdsa(Hash::Sha512))),
    builtin("io.jwt.verify_hs256", TWO, |call| verify_secret(call, Hash::Sha256)),
    builtin("io.jwt.verify_hs384", TWO, |call| verify_secret(call, Hash::Sha384)),
    builtin("io.jwt.verify_hs512", TWO, |call| verify_secret(call, Hash::Sha512)),
    builtin("io.jwt.verify_ps256", TWO, |call| verify(call, Algorithm::Pss(Hash::Sha256))),
    builtin("io.jwt.verify_ps384", TWO, |call| verify(call, Algorithm::Pss(Hash::Sha384))),
    builtin("io.jwt.verify_ps512", TWO, |call| verify(call, Algorithm::Pss(Hash::Sha512))),
    builtin("io.jwt.verify_rs256", TWO, |call| verify(call, Algorithm::Pkcs1(Hash::Sha256))),
    builtin("io.jwt.verify_rs384", TWO, |call| verify(call, Algorithm::Pkcs1(Hash::Sha384))),
    builtin("io.jwt.verify_rs512", TWO, |call| verify(call, Algorithm::Pkcs1(Hash::Sha512))),
];

/// The parts of a token, still encoded.
struct Token<'a> {
    /// Header and payload, with the dot between them.
    signed: &'a str,
    header: &'a str,
    payload: &'a str,
    signature: &'a str,
}

/// The fields of a header that matter for verification. A missing one is empty.
struct Header<'a> {
    algorithm: &'a str,
    key_id: &'a str,
    content_type: &'a str,
    /// Whether it marks a field as critical that is not understood.
    critical: bool,
}

impl<'a> Token<'a> {
    fn split(text: &'a str) -> Outcome<Self> {
        let (signed, signature) = text.rsplit_once('.').or_undefined()?;
        let (header, payload) =
            signed.split_once('.').filter(|(_, payload)| !payload.contains('.')).or_undefined()?;
        Ok(Self { signed, header, payload, signature })
    }

    /// Encrypted tokens are not read.
    fn header(&self) -> Outcome<Object> {
        object(&decoded(self.header)?)
            .and_then(|header| require(!header.contains_key(&"enc".into())).map(|()| header))
    }
}

/// As in Go's JSON, every byte that is not UTF-8 becomes a replacement character.
fn decoded(part: &str) -> Outcome<String> {
    let bytes = encoding::base64url(part)?;
    Ok(bytes
        .utf8_chunks()
        .map(|chunk| chunk.valid().to_owned() + &"\u{fffd}".repeat(chunk.invalid().len()))
        .collect())
}

fn object(text: &str) -> Outcome<Object> {
    values::object(&json::read::parse(text)?).cloned()
}

impl<'a> Header<'a> {
    fn of(fields: &'a Object) -> Outcome<Self> {
        let text = |name: &str| fields.get(&name.into()).map_or(Ok(""), values::text);
        text("typ")?;
        let mut critical = false;
        if let Some(listed) = fields.get(&"crit".into()) {
            let names: Vec<_> =
                values::array(listed)?.iter().map_while(|name| values::text(name).ok()).collect();
            require(!names.is_empty())?;
            let unknown = |name: &&str| !matches!(*name, "alg" | "kid" | "typ" | "cty" | "crit");
            critical = names.into_iter().filter(unknown).any(|name| fields.contains_key(&name.into()));
        }
        Ok(Self { algorithm: text("alg")?, key_id: text("kid")?, content_type: text("cty")?, critical })
    }

    /// The key that the header names, or else all that are not meant for another algorithm.
    fn candidates<'k>(&self, keys: &'k [Named]) -> Vec<&'k Key> {
        match keys.iter().find(|named| !self.key_id.is_empty() && named.id == self.key_id) {
            Some(named) => vec![&named.key],
            None => keys
                .iter()
                .filter(|named| named.algorithm.is_empty() || named.algorithm == self.algorithm)
                .map(|named| &named.key)
                .collect(),
        }
    }
}

/// Header, payload and signature. A token that contains another stands for that one.
fn decode(text: &str) -> Outcome {
    let token = Token::split(text)?;
    let (header, payload) = (token.header()?, decoded(token.payload)?);
    if header.get(&"cty".into()).map(values::text).transpose()? == Some("JWT") {
        return decode(payload.trim_matches(['"', '\'']));
    }
    let signature = hex::encode(encoding::base64url(token.signature)?);
    Ok(array_of([Value::from(header), object(&payload)?.into(), signature.into()]))
}

fn verify_secret(call: &mut Call<'_>, hash: Hash) -> Outcome {
    let (token, key) = (Token::split(call.text(0)?)?, Key::Secret(call.text(1)?.into()));
    let signature = encoding::base64url(token.signature)?;
    keys::verify(call.budget, &[&key], Algorithm::Hmac(hash), token.signed, &signature).map(Value::from)
}

/// Checks only the signature, by `algorithm`, whatever the header says. A private key verifies nothing here.
fn verify(call: &mut Call<'_>, algorithm: Algorithm) -> Outcome {
    let (token, keys) = (Token::split(call.text(0)?)?, call.text(1)?);
    let keys = key_set::parse(call.budget, keys)?;
    let (signature, header) = (encoding::base64url(token.signature)?, token.header()?);
    let mut candidates = Header::of(&header)?.candidates(&keys);
    candidates.retain(|key| !key.is_private());
    keys::verify(call.budget, &candidates, algorithm, token.signed, &signature).map(Value::from)
}

fn sign(budget: &mut Budget, header: &str, payload: &str, key: &str) -> Outcome {
    let key = keys::jwk::parse(budget, key)?.into_iter().next().or_undefined()?.key;
    json::read::check(header)?;
    let fields = object(header)?;
    let algorithm = Algorithm::named(values::text_field(&fields, "alg")?).or_undefined()?;
    if values::text_field(&fields, "typ").unwrap_or("JWT") == "JWT" {
        json::read::check(payload)?;
    }
    let signed =
        format!("{}.{}", encoding::unpadded(header.as_bytes()), encoding::unpadded(payload.as_bytes()));
    let signature = encoding::unpadded(&keys::sign(budget, &key, algorithm, &signed)?);
    budget.text(format!("{signed}.{signature}"))
}

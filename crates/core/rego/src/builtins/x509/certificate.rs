//! The fields of a certificate (RFC 5280) and of a signing request (RFC 2986).

use num_bigint::Sign;
use regorus::Value;

use super::extensions::{self, Extension};
use super::{Fields, bytes, key, list, names, nulls};
use crate::builtins::keys::der::{BITS, EXPLICIT, Element, IMPLICIT, INTEGER, Reader, SEQUENCE, SET};
use crate::builtins::keys::{Key, encoded};
use crate::builtins::values::{array_of, object_of};
use crate::builtins::{OrUndefined, Outcome, Stop, numbers, require};

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const EXTENSION_REQUEST: &[i64] = &[1, 2, 840, 113_549, 1, 9, 14];

pub(super) struct Certificate {
    pub(super) fields: Fields,
    pub(super) key: Key,
    pub(super) uris: Vec<String>,
}

impl Certificate {
    pub(super) fn parse(whole: Element<'_>) -> Outcome<Self> {
        let (signed, algorithm, mut fields) = envelope(whole)?;
        let mut parts = signed.open(SEQUENCE)?;
        let version = parts
            .optional(EXPLICIT)?
            .map(|version| Reader(version.content).next(INTEGER)?.small())
            .transpose()?
            .unwrap_or(0);
        let serial = parts.next(INTEGER)?.integer()?;
        require(
            (0..3).contains(&version) && serial.sign() != Sign::Minus && parts.any()?.raw == algorithm.raw,
        )?;
        let (issuer, mut validity) = (parts.any()?, parts.any()?.open(SEQUENCE)?);
        fields.extend([
            ("RawTBSCertificate", bytes(signed.raw)),
            ("Version", (version + 1).into()),
            ("SerialNumber", numbers::of_integer(&serial)?),
            ("RawIssuer", bytes(issuer.raw)),
            ("Issuer", names::distinguished(issuer)?),
            ("NotBefore", moment(validity.any()?)?),
            ("NotAfter", moment(validity.any()?)?),
        ]);
        let key = subject(&mut parts, &mut fields)?;
        parts.optional(IMPLICIT + 1)?;
        parts.optional(IMPLICIT + 2)?;
        let listed = parts.optional(EXPLICIT + 3)?.filter(|_| version == 2);
        let extensions = listed
            .map(|listed| Extension::all(Reader(listed.content).any()?))
            .transpose()?
            .unwrap_or_default();
        let uris = extensions::show(&extensions, &mut fields)?;
        extensions::interpret(&extensions, &mut fields)?;
        Ok(Self { fields, key, uris })
    }
}

pub(super) fn request<'a>(whole: Element<'a>) -> Outcome<Fields> {
    let (signed, _, mut fields) = envelope(whole)?;
    let mut parts = signed.open(SEQUENCE)?;
    fields.extend([
        ("RawTBSCertificateRequest", bytes(signed.raw)),
        ("Version", parts.next(INTEGER)?.small()?.into()),
    ]);
    subject(&mut parts, &mut fields)?;
    let (mut attributes, mut extensions) = (Vec::new(), Vec::new());
    for attribute in parts.any()?.open(EXPLICIT)?.rest()? {
        // Go skips an attribute that it cannot read.
        let read = |mut parts: Reader<'a>| Ok((parts.any()?.identifier()?, parts.any()?.open(SET)?.rest()?));
        let Ok((kind, values)) = attribute.open(SEQUENCE).and_then(read) else { continue };
        if let Some(first) = values.first().filter(|_| kind == EXTENSION_REQUEST) {
            extensions.extend(Extension::all(*first)?);
        }
        // Go shows only the attributes whose values look like names.
        match values.into_iter().map(|value| pairs(value).map(Value::from)).collect::<Outcome<Vec<_>>>() {
            Ok(values) => attributes.push(object_of([("Type", array_of(kind)), ("Value", values.into())])),
            Err(stop) => require(stop == Stop::Undefined).map_err(|_| stop)?,
        }
    }
    fields.push(("Attributes", list(attributes)));
    extensions::show(&extensions, &mut fields)?;
    Ok(fields)
}

fn pairs(sequence: Element<'_>) -> Outcome<Vec<Value>> {
    let pair = |pair: Element<'_>| {
        let mut pair = pair.open(SEQUENCE)?;
        Ok(object_of([
            ("Type", array_of(pair.any()?.identifier()?)),
            ("Value", names::any_value(pair.any()?)?),
        ]))
    };
    sequence.open(SEQUENCE)?.rest()?.into_iter().map(pair).collect()
}

/// What is signed, by which algorithm, and the fields of the signature.
fn envelope(whole: Element<'_>) -> Outcome<(Element<'_>, Element<'_>, Fields)> {
    let mut parts = whole.open(SEQUENCE)?;
    let (signed, algorithm, signature) = (parts.any()?, parts.any()?, parts.next(BITS)?.aligned_bits()?);
    let mut fields = vec![
        ("Raw", bytes(whole.raw)),
        ("RawSignatureAlgorithm", bytes(algorithm.raw)),
        ("Signature", bytes(&signature)),
        ("SignatureAlgorithm", signature_algorithm(algorithm)?.into()),
    ];
    fields.extend(nulls("ExtraExtensions"));
    Ok((signed, algorithm, fields))
}

/// Reads the subject and its key.
fn subject(parts: &mut Reader<'_>, fields: &mut Fields) -> Outcome<Key> {
    let (name, info) = (parts.any()?, parts.any()?);
    let public = encoded::public(info)?;
    let kind = match public {
        Key::Rsa { .. } => 1,
        Key::Ecdsa { .. } => 3,
        Key::Ed25519 { .. } => 4,
        Key::Secret(_) | Key::Other => 0,
    };
    fields.extend([
        ("RawSubject", bytes(name.raw)),
        ("Subject", names::distinguished(name)?),
        ("RawSubjectPublicKeyInfo", bytes(info.raw)),
        ("PublicKeyAlgorithm", kind.into()),
        ("PublicKey", key(&public)?),
    ]);
    Ok(public)
}

/// Go's number for the algorithm, or 0.
fn signature_algorithm(algorithm: Element<'_>) -> Outcome<i64> {
    let mut parts = algorithm.open(SEQUENCE)?;
    let (name, parameters) = (parts.any()?.identifier()?, parts.rest()?);
    Ok(match name.as_slice() {
        [1, 2, 840, 113_549, 1, 1, 4] => 2,
        [1, 2, 840, 113_549, 1, 1, 5] | [1, 3, 14, 3, 2, 29] => 3,
        [1, 2, 840, 113_549, 1, 1, hash @ 11..=13] => hash - 7,
        [1, 2, 840, 113_549, 1, 1, 10] => {
            parameters.first().and_then(|parameters| pss(*parameters).ok()).unwrap_or(0)
        }
        [1, 2, 840, 10_040, 4, 3] => 7,
        [2, 16, 840, 1, 101, 3, 4, 3, 2] => 8,
        [1, 2, 840, 10_045, 4, 1] => 9,
        [1, 2, 840, 10_045, 4, 3, hash @ 2..=4] => hash + 8,
        [1, 3, 101, 112] if parameters.is_empty() => 16,
        _ => 0,
    })
}

/// Go has a number for RSASSA-PSS only with one hash throughout, and a salt of its length.
fn pss(parameters: Element<'_>) -> Outcome<i64> {
    let mut parts = parameters.open(SEQUENCE)?;
    let mut field = |number: u8| parts.any()?.open(EXPLICIT + number)?.any();
    let (hash, mut mask, salt) =
        (field(0)?.open(SEQUENCE)?.any()?, field(1)?.open(SEQUENCE)?, field(2)?.small()?);
    require(
        mask.any()?.identifier()? == [1, 2, 840, 113_549, 1, 1, 8]
            && mask.any()?.open(SEQUENCE)?.any()?.raw == hash.raw,
    )?;
    match hash.identifier()?.as_slice() {
        [2, 16, 840, 1, 101, 3, 4, 2, hash @ 1..=3] if salt == 16 + 16 * hash => Ok(12 + hash),
        _ => Err(Stop::Undefined),
    }
}

fn moment(element: Element<'_>) -> Outcome {
    let text = std::str::from_utf8(element.content).or_undefined()?;
    let century = match element.tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        GENERALIZED_TIME => "",
        _ => return Err(Stop::Undefined),
    };
    require(
        text.contains(['Z', '+', '-'])
            && text.bytes().all(|byte| byte.is_ascii_digit() || b"Z+-".contains(&byte)),
    )?;
    if century.len() + text.len() != 15 || text.contains(['+', '-']) {
        return Err(Stop::Unsupported("a validity that is not given in UTC and to the second"));
    }
    Ok(gossamer_gotime::parse("20060102150405Z", &format!("{century}{text}"))?.0.timestamp().into())
}

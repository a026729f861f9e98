//! `io.jwt.decode_verify`: checks the signature and the claims of a token against constraints.

use regorus::Value;
use regorus::value::Object;

use super::{Header, Token, decoded, key_set, object};
use crate::builtins::keys::{self, Algorithm, Key, Named};
use crate::builtins::values::{self, array_of};
use crate::builtins::{Budget, Call, Clock, OrUndefined, Outcome, Stop, encoding, require};

/// An empty text constrains nothing.
#[derive(Default)]
struct Constraints<'a> {
    keys: Vec<Named>,
    algorithm: &'a str,
    issuer: &'a str,
    audience: &'a str,
    /// In seconds since 1970.
    time: Option<f64>,
}

pub(super) fn decode_verify(call: &mut Call<'_>) -> Outcome {
    let (token, constraints) = (call.text(0)?, call.object(1)?);
    let constraints = Constraints::of(call.budget, constraints)?;
    Ok(match constraints.open(call.budget, token)? {
        Some((header, claims)) if constraints.hold(&claims, call.clock)? => {
            array_of([Value::from(true), header.into(), claims.into()])
        }
        Some(_) | None => array_of([Value::from(false), Value::new_object(), Value::new_object()]),
    })
}

fn float(value: &Value) -> Outcome<f64> {
    value.as_number().or_undefined()?.format_decimal().parse().or_undefined()
}

impl<'a> Constraints<'a> {
    fn of(budget: &mut Budget, given: &'a Object) -> Outcome<Self> {
        let (mut constraints, mut sources) = (Self::default(), 0);
        for (name, value) in given.iter() {
            match (values::text(name)?, values::text(value)) {
                ("cert", Ok(keys)) => {
                    (constraints.keys, sources) = (key_set::parse(budget, keys)?, sources + 1)
                }
                ("secret", Ok("")) => {}
                ("secret", Ok(secret)) => {
                    (constraints.keys, sources) = (vec![Key::Secret(secret.into()).into()], sources + 1)
                }
                ("alg", Ok(algorithm)) => constraints.algorithm = algorithm,
                ("iss", Ok(issuer)) => constraints.issuer = issuer,
                ("aud", Ok(audience)) => constraints.audience = audience,
                ("time", _) if float(value)? >= 0.0 => constraints.time = Some(float(value)? / 1e9),
                _ => return Err(Stop::Undefined),
            }
        }
        require(sources == 1).map(|()| constraints)
    }

    /// The header and the claims of the innermost token, if all signatures are right.
    fn open(&self, budget: &mut Budget, text: &str) -> Outcome<Option<(Object, Object)>> {
        let token = Token::split(text)?;
        let fields = token.header()?;
        let header = Header::of(&fields)?;
        if header.algorithm.is_empty() || header.critical || !["", header.algorithm].contains(&self.algorithm)
        {
            return Ok(None);
        }
        let signature = encoding::base64url(token.signature)?;
        let Some(algorithm) = Algorithm::named(header.algorithm) else {
            return Algorithm::unknown(header.algorithm).map(|()| None);
        };
        let mut candidates = header.candidates(&self.keys);
        candidates.retain(|key| key.fits_signature(&signature));
        if !keys::verify(budget, &candidates, algorithm, token.signed, &signature)? {
            return Ok(None);
        }
        let payload = decoded(token.payload)?;
        if header.content_type.eq_ignore_ascii_case("JWT") {
            self.open(budget, &payload)
        } else {
            Ok(Some((fields, object(&payload)?)))
        }
    }

    fn hold(&self, claims: &Object, clock: Clock<'_>) -> Outcome<bool> {
        let claim = |name: &str| claims.get(&name.into());
        if !self.issuer.is_empty() && claim("iss").map(values::text).transpose()? != Some(self.issuer) {
            return Ok(false);
        }
        let audiences = claim("aud").map(|named| values::array(named).unwrap_or(std::slice::from_ref(named)));
        if !audiences.map_or(self.audience.is_empty(), |audiences| audiences.contains(&self.audience.into()))
        {
            return Ok(false);
        }
        let now = || self.time.map_or_else(|| float(&clock().or_undefined()?).map(|now| now / 1e9), Ok);
        if let Some(end) = claim("exp")
            && float(end)? <= now()?
        {
            return Ok(false);
        }
        claim("nbf").map_or(Ok(true), |start| Ok(float(start)? <= now()?))
    }
}

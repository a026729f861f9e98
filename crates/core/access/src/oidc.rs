//! Verifies tokens of other issuers: OpenID Connect, and any other issuer that publishes its keys as a JWK set.

mod claims;
pub mod code_flow;
mod config;
mod fetch;
mod keys;

use std::sync::Arc;

use serde_json::{Map, Value};

pub use claims::Required;
pub use config::{Algorithm, InvalidIssuer, Issuer};
pub use fetch::{FetchError, Source};
pub use keys::Keys;

use crate::jws::{self, Refused, Unverified};
use claims::find;

/// Maximum length of a subject, in bytes.
const SUBJECT_BYTES_MAX: usize = 256;

/// Maximum number of groups in one token, and maximum length of a group's name.
const GROUPS_MAX: usize = 2_048;
const GROUP_BYTES_MAX: usize = 256;

/// The holder of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The configured name of the issuer.
    pub issuer: String,
    /// The issuer's name for the holder.
    pub subject: String,
    pub groups: Vec<String>,
    /// When the token expires, in seconds since 1970.
    pub expires: u64,
}

/// All trusted issuers.
#[derive(Debug, Default)]
pub struct Issuers {
    sources: Vec<Arc<Source>>,
}

// === impl Issuers ===

impl Issuers {
    /// Fails if the configuration is invalid. Does not contact any issuer yet.
    pub fn new(issuers: Vec<Issuer>) -> Result<Self, InvalidIssuer> {
        Self::checked(issuers, Issuer::check)
    }

    /// Like [`Issuers::new`], for schedulers. Their keys may also come over plain HTTP from this machine.
    pub fn of_workloads(issuers: Vec<Issuer>) -> Result<Self, InvalidIssuer> {
        Self::with_local(issuers, |_| true)
    }

    /// Like [`Issuers::of_workloads`], for the issuers whose names `may_be_local` accepts.
    pub fn with_local(
        issuers: Vec<Issuer>,
        may_be_local: impl Fn(&str) -> bool,
    ) -> Result<Self, InvalidIssuer> {
        Self::checked(issuers, |issuer| match issuer.check() {
            Err(InvalidIssuer::NotHttps { .. })
                if issuer.is_plain_on_loopback() && may_be_local(&issuer.name) =>
            {
                Ok(())
            }
            checked => checked,
        })
    }

    fn checked(
        issuers: Vec<Issuer>,
        check: impl Fn(&Issuer) -> Result<(), InvalidIssuer>,
    ) -> Result<Self, InvalidIssuer> {
        for (index, issuer) in issuers.iter().enumerate() {
            check(issuer)?;
            let others = issuers.iter().take(index);
            if others.clone().any(|other| other.name == issuer.name || other.issuer == issuer.issuer) {
                return Err(InvalidIssuer::Repeated(issuer.name.clone()));
            }
        }
        let sources = issuers.into_iter().map(|issuer| Source::new(issuer).map(Arc::new));
        Ok(Self { sources: sources.collect::<Result<_, _>>()? })
    }

    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Whether an issuer has this name in the configuration.
    pub fn contains(&self, name: &str) -> bool {
        self.source(name).is_some()
    }

    pub fn source(&self, name: &str) -> Option<&Arc<Source>> {
        self.sources.iter().find(|source| source.issuer().name == name)
    }

    /// Returns the holder of the token, if one of the issuers made it and it is valid at `now` (seconds since 1970).
    /// May fetch the issuer's keys.
    pub async fn verify(&self, token: &Unverified<'_>, now: u64) -> Result<Holder, Refused> {
        // The unverified issuer selects the keys and is used for nothing else.
        let claimed = token.claims().get("iss").and_then(Value::as_str).ok_or(Refused::Claim("iss"))?;
        let source = self.sources.iter().find(|source| source.issuer().issuer == claimed);
        let source = source.ok_or(Refused::Issuer)?;
        let kid = key_id(token)?;
        let keys = source.keys(kid).await.ok_or(Refused::NoKeys)?;
        verify(token, source.issuer(), &keys, now)
    }
}

/// Like [`Issuers::verify`], with the given keys of `issuer`.
pub fn verify(token: &Unverified<'_>, issuer: &Issuer, keys: &Keys, now: u64) -> Result<Holder, Refused> {
    let claims = signed_claims(token, issuer, keys)?;
    jws::check_audience(&claims, &issuer.audience)?;
    let expires = jws::check_times(&claims, now, issuer.leeway_seconds)?;
    if unmet_requirement(&claims, issuer).is_some() {
        return Err(Refused::Claim("require"));
    }
    holder(&claims, issuer, expires)
}

/// The claim with this name or dotted path, as text. A list or an object has none.
pub fn claim(claims: &Map<String, Value>, path: &str) -> Option<String> {
    find(claims, path).and_then(claims::scalar)
}

/// The claims of a token, if `issuer` has signed it.
fn signed_claims(
    token: &Unverified<'_>,
    issuer: &Issuer,
    keys: &Keys,
) -> Result<Map<String, Value>, Refused> {
    // Certificates in the header are ignored: only the issuer's published keys count.
    let algorithm = token.algorithm()?;
    if !issuer.allows(algorithm) {
        return Err(Refused::Algorithm);
    }
    let candidates = keys.find(key_id(token)?, algorithm);
    if candidates.is_empty() {
        return Err(Refused::Key);
    }
    let verified = candidates.into_iter().find_map(|key| token.clone().verify(key, algorithm).ok());
    let claims = verified.ok_or(Refused::Signature)?;
    if claims.get("iss").and_then(Value::as_str) != Some(issuer.issuer.as_str()) {
        return Err(Refused::Issuer);
    }
    Ok(claims)
}

fn unmet_requirement<'a>(claims: &Map<String, Value>, issuer: &'a Issuer) -> Option<&'a String> {
    let differs = |claim, expected| find(claims, claim).and_then(claims::scalar).as_ref() != Some(expected);
    issuer.require.iter().find_map(|(claim, expected)| differs(claim, expected).then_some(claim))
}

fn holder(claims: &Map<String, Value>, issuer: &Issuer, expires: u64) -> Result<Holder, Refused> {
    let subject = find(claims, &issuer.subject_claim).and_then(Value::as_str);
    let subject =
        subject.filter(|text| is_plain(text, SUBJECT_BYTES_MAX)).ok_or(Refused::Claim("subject"))?;
    let groups = match &issuer.groups_claim {
        Some(claim) => groups(find(claims, claim))?,
        None => Vec::new(),
    };
    Ok(Holder { issuer: issuer.name.clone(), subject: subject.to_owned(), groups, expires })
}

/// The ID of the key. It must be a text if it is present.
fn key_id<'a>(token: &'a Unverified<'_>) -> Result<Option<&'a str>, Refused> {
    match token.header("kid") {
        None if token.has_header("kid") => Err(Refused::Header("kid")),
        kid => Ok(kid),
    }
}

/// Reads one group, a list of groups, or none.
fn groups(value: Option<&Value>) -> Result<Vec<String>, Refused> {
    let invalid = Refused::Claim("groups");
    let group = |value: &Value| {
        let text = value.as_str().filter(|text| is_plain(text, GROUP_BYTES_MAX));
        text.map(str::to_owned).ok_or(invalid)
    };
    match value {
        None | Some(Value::Null) => Ok(Vec::new()),
        Some(Value::Array(values)) if values.len() > GROUPS_MAX => Err(invalid),
        Some(Value::Array(values)) => values.iter().map(group).collect(),
        Some(value) => Ok(vec![group(value)?]),
    }
}

/// Whether a text is safe for a log and for a policy's input.
fn is_plain(text: &str, bytes_max: usize) -> bool {
    !text.is_empty() && text.len() <= bytes_max && !text.chars().any(char::is_control)
}

#[cfg(test)]
mod tests;

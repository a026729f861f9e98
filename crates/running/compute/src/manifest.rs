//! What the definitions of all providers need from a manifest.

use std::collections::BTreeMap;

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Argument, Credential, Problem, Variable};
use serde_json::{Map, Value};

use crate::{Error, Parameters, step};

/// The attributes that a provider cannot honour.
#[derive(Default)]
pub(crate) struct Refusals(Vec<Problem>);

/// `[secretsmanager:]NAME[:KEY[::]]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SecretName<'a> {
    pub(crate) name: &'a str,
    pub(crate) key: Option<&'a str>,
}

impl Refusals {
    pub(crate) fn add(&mut self, path: impl Into<String>, reason: impl Into<String>) {
        self.0.push(Problem { path: path.into(), reason: reason.into() });
    }

    pub(crate) fn add_if(&mut self, is_refused: bool, path: &str, reason: &str) {
        if is_refused {
            self.add(path, reason);
        }
    }

    /// Refuses the options of local drivers, and any driver but those named.
    pub(crate) fn local(&mut self, driver: Option<&str>, drivers: &[&str], config: &Map<String, Value>) {
        let reason = format!("this provider has only {}", drivers.join(", "));
        self.add_if(driver.is_some_and(|driver| !drivers.contains(&driver)), "driver", &reason);
        self.add_if(
            config.keys().any(|key| key != step::KEY),
            "config",
            "it is for a driver on this machine",
        );
    }

    pub(crate) fn secret<'a>(&mut self, credential: &'a Credential) -> Option<SecretName<'a>> {
        let name = SecretName::parse(&credential.secret);
        let reason = "write NAME or NAME:KEY; only AWS Batch knows an ARN or a version";
        self.add_if(name.is_none(), &path(credential), reason);
        name
    }

    pub(crate) fn or<T>(self, accepted: T) -> Result<T, Error> {
        if self.0.is_empty() { Ok(accepted) } else { Err(Error::Refused(self.0)) }
    }
}

impl<'a> SecretName<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut fields = text.strip_prefix("secretsmanager:").unwrap_or(text).split(':');
        let name = fields.next().filter(|name| !name.is_empty())?;
        let key = fields.next().filter(|key| !key.is_empty());
        fields.all(str::is_empty).then_some(Self { name, key })
    }
}

pub(crate) fn path(credential: &Credential) -> String {
    format!("credentials.{}", credential.name)
}

/// The later of two variables wins, and a credential wins over both.
pub(crate) fn variables<'a>(all: &'a [Variable], secret: &[Credential]) -> BTreeMap<&'a str, &'a str> {
    let plain =
        all.iter().filter(|variable| secret.iter().all(|credential| credential.name != variable.name));
    plain.map(|Variable { name, value }| (name.as_str(), value.as_str())).collect()
}

pub(crate) fn references(command: Option<&[Argument]>) -> impl Iterator<Item = &str> {
    command.into_iter().flatten().filter_map(|argument| match argument {
        Argument::Parameter(name) => Some(name.as_str()),
        Argument::Text(_) => None,
    })
}

/// The value of each parameter of the command.
pub(crate) fn values(manifest: &Manifest, given: &Parameters) -> Result<Parameters, Error> {
    let value = |name: &str| match given.get(name).or_else(|| manifest.parameters.get(name)) {
        Some(value) => Ok((name.to_owned(), value.clone())),
        None => Err(Error::refused("command", format!("no value for the parameter {name:?}"))),
    };
    references(manifest.command.as_deref()).map(value).collect()
}

/// The name of the one run with this key, which every provider accepts.
pub(crate) fn run_name(manifest: &Manifest, key: &str) -> String {
    let letters = manifest.name.as_str().chars().filter(char::is_ascii_alphanumeric).take(30);
    let name: String = letters.chain(['-']).chain(sha256(key.as_bytes()).chars().take(24)).collect();
    name.trim_start_matches('-').to_ascii_lowercase()
}

/// Ten hexadecimal digits, by which a run is found again if the answer to its start is lost.
pub(crate) fn random_id() -> Result<String, Error> {
    let mut bytes = [0; 5];
    aws_lc_rs::rand::fill(&mut bytes).map_err(Error::settings)?;
    Ok(hex::encode(bytes))
}

/// The object without its null members, at any depth.
pub(crate) fn without_nulls(mut value: Value) -> Value {
    fn strip(value: &mut Value) {
        if let Value::Object(members) = value {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(strip);
        } else if let Value::Array(items) = value {
            items.iter_mut().for_each(strip);
        }
    }
    strip(&mut value);
    value
}

pub(crate) fn sha256(content: &[u8]) -> String {
    hex::encode(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, content))
}

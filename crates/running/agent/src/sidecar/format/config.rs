//! `mesh.format` of a manifest, and the variables that configure a format's host.

use std::num::NonZeroU16;
use std::time::Duration;

use gossamer_format::Description;
use gossamer_sdk::Declaration;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::unpack::Unpack;

const ANSWER_SECONDS: u16 = 30;

const EGRESS_VARIABLES: [&str; 8] = [
    "GOSSAMER_EGRESS_ALLOW",
    "GOSSAMER_EGRESS_CERTS",
    "GOSSAMER_NETRC",
    "SSL_CERT_FILE",
    "ALL_PROXY",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];

/// A format's description without its name and version, and how the sidecar calls its functions.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct FormatConfig {
    description: Description,
    pub(super) contract: Contract,
    pub(super) unpack: Vec<Unpack>,
    pub(super) answer_max: Duration,
}

/// The calls that a program is written for. It gets no function, argument or field of a later version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Contract {
    V1,
    /// Adds the function `reinspect`, and the `parts` of a body.
    V2,
}

/// Whether the host reads this variable: it makes a format's outgoing requests and signatures.
pub(crate) fn is_host_variable(name: &str) -> bool {
    EGRESS_VARIABLES.iter().any(|known| known.eq_ignore_ascii_case(name))
        || (name.starts_with("GOSSAMER_") && name.contains("_SIGNING_"))
}

impl FormatConfig {
    pub(crate) fn description(&self, Declaration { name, version, .. }: &Declaration) -> Description {
        let mut description = self.description.clone();
        (description.name, description.version) = (name.to_string(), version.to_string());
        if description.label.is_empty() {
            description.label = name.to_string();
        }
        description
    }
}

/// Not `flatten`, with which unknown keys would pass.
impl TryFrom<Value> for FormatConfig {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let Value::Object(mut keys) = value else { return Err("format: expected a table".to_owned()) };
        if let Some(key) = ["name", "version"].into_iter().find(|key| keys.contains_key(*key)) {
            return Err(format!("format.{key}: a format has the {key} of its plugin; remove this key"));
        }
        let contract = match take(&mut keys, "contract")?.unwrap_or(1_u32) {
            1 => Contract::V1,
            2 => Contract::V2,
            other => {
                return Err(format!(
                    "format.contract: this gossamer knows 1 and 2, but not {other}; upgrade it"
                ));
            }
        };
        let unpack: Vec<Unpack> = take(&mut keys, "unpack")?.unwrap_or_default();
        unpack.iter().try_for_each(Unpack::check).map_err(|reason| format!("format.unpack: {reason}"))?;
        if contract < Contract::V2 && unpack.iter().any(|rule| rule.part.is_some()) {
            return Err("format.unpack: part needs \"contract\": 2".to_owned());
        }
        let seconds = take(&mut keys, "answer_seconds")?.map_or(ANSWER_SECONDS, NonZeroU16::get);
        let description = serde_json::from_value(keys.into()).map_err(|error| format!("format: {error}"))?;
        Ok(Self { description, contract, unpack, answer_max: Duration::from_secs(seconds.into()) })
    }
}

fn take<T: DeserializeOwned>(keys: &mut Map<String, Value>, key: &str) -> Result<Option<T>, String> {
    keys.remove(key).map(serde_json::from_value).transpose().map_err(|error| format!("format.{key}: {error}"))
}

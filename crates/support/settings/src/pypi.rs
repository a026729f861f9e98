//! The settings that pypi has, and what its policy is told of them.

use gossamer_oci::Digest;
use serde_json::{Map, Value, json};

use crate::{Invalid, Setting, Settings};

/// The policy asks for this if it can serve fetched files itself.
pub(crate) const UPSTREAM_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1+json";
/// Rules may withhold something, so the policy leaves fetched files to the plugin.
pub(crate) const RESTRICTED_TYPE: &str = "application/vnd.gossamer.pypi.upstream.restricted.v1+json";
/// Some local projects are merged, or this is a group, so the policy leaves pages to the plugin.
const MERGED_TYPE: &str = "application/vnd.gossamer.pypi.upstream.merged.v1+json";
/// PyPI tells its clients the same.
const REFRESH_SECONDS: u32 = 600;

pub fn defaults() -> Settings {
    Settings { refresh_seconds: REFRESH_SECONDS, ..Settings::default() }
}

/// Reads what a client has sent.
pub fn read(mut fields: Map<String, Value>) -> Result<Settings, Invalid> {
    for (key, empty) in [("changing", json!([])), ("options", json!({}))] {
        if fields.remove(key).is_some_and(|value| value != empty) {
            return Err(Invalid::Unsupported { kind: "pypi", key: key.to_owned() });
        }
    }
    fields.entry("refresh_seconds").or_insert(REFRESH_SECONDS.into());
    serde_json::from_value(fields.into()).map_err(Invalid::Json)
}

/// The settings as clients get them.
pub fn shown(settings: &Settings) -> Map<String, Value> {
    let mut fields = settings.fields();
    fields.remove("options");
    if settings.merged.is_empty() {
        fields.remove("merged");
    }
    fields
}

/// The tags of fetched files depend on this, so it must stay the same for every URL.
pub fn cache_key(url: &str) -> Digest {
    Digest::sha256(json!({ "url": url }).to_string().as_bytes())
}

/// The answers to the policy's lookups, by the type that it asks for. The stub has them as annotations.
pub(crate) fn for_policy(setting: &Setting) -> Vec<(String, String)> {
    let answer = |kind: &str, url: &str| (kind.to_owned(), cache_key(url).to_string());
    let Ok(settings) = setting.packages() else { return vec![answer(RESTRICTED_TYPE, "")] };
    let mut answers = Vec::new();
    if let Some(url) = &settings.upstream {
        answers.push(answer(if restricts(settings) { RESTRICTED_TYPE } else { UPSTREAM_TYPE }, url));
    }
    if (settings.upstream.is_some() && !settings.merged.is_empty()) || !settings.includes.is_empty() {
        answers.push(answer(MERGED_TYPE, ""));
    }
    answers
}

/// Whether the policy cannot tell by itself which fetched file to serve.
fn restricts(settings: &Settings) -> bool {
    settings.minimum_age_seconds > 0
        || !settings.reserved.is_empty()
        || !settings.merged.is_empty()
        || settings.cache_of.is_some()
        || !settings.includes.is_empty()
}

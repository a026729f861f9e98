//! The form in which pypi stores settings: one layer with the upstream's URL, and one with the other keys, its rules.

use gossamer_oci::{Descriptor, Manifest};
use serde_json::{Map, Value, json};

use crate::{Invalid, Settings};

/// The type of the layer with the document `{"url": …}`. The policy looks for it.
pub const SETTING_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1+json";

/// The type of the same document while rules may withhold something. The policy then leaves fetched files to the plugin.
/// Policies and instances that know no rules find no upstream, and so serve nothing of it.
pub const RESTRICTED_TYPE: &str = "application/vnd.gossamer.pypi.upstream.restricted.v1+json";

/// A layer of its own, because fetched files are tagged by the document's digest.
pub const RULES_TYPE: &str = "application/vnd.gossamer.pypi.upstream.rules.v1+json";

/// Tells the policy that some local projects are merged, or that this is a group. It then leaves pages to the plugin.
pub const MERGED_TYPE: &str = "application/vnd.gossamer.pypi.upstream.merged.v1+json";

/// PyPI tells its clients the same.
const REFRESH_SECONDS: u32 = 600;

pub fn defaults() -> Settings {
    Settings { refresh_seconds: REFRESH_SECONDS, ..Settings::default() }
}

pub fn document_layer(manifest: &Manifest) -> Option<&Descriptor> {
    manifest
        .layers()
        .iter()
        .find(|layer| [SETTING_TYPE, RESTRICTED_TYPE].contains(&layer.media_type.as_str()))
}

/// Reads stored rules, or what a client has sent.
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
    let mut fields = json!(settings).as_object().cloned().unwrap_or_default();
    fields.remove("options");
    if settings.merged.is_empty() {
        fields.remove("merged");
    }
    fields
}

/// The content of the layer with the rules.
pub fn rules(settings: &Settings) -> Map<String, Value> {
    let mut fields = shown(settings);
    fields.remove("upstream");
    fields
}

//! Reads the forms in which the package formats and pypi have stored settings up to 0.4.0. No other code knows them.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::GzDecoder;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Descriptor, Manifest};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::Blobs;
use crate::pypi::{RESTRICTED_TYPE, UPSTREAM_TYPE};

/// The type of pypi's layer with all keys but the URL.
const RULES_TYPE: &str = "application/vnd.gossamer.pypi.upstream.rules.v1+json";
/// No release has read more.
const BYTES_MAX: u64 = 16 << 20;

/// What a format has said of the file `settings`.
#[derive(Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    facts: Value,
    /// Large facts, with gzip and base64.
    packed: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PypiUpstream {
    url: String,
    format: Option<u32>,
}

pub(crate) fn in_facts(manifest: &Manifest) -> Result<Value, String> {
    let text = manifest.layers().first().and_then(|layer| layer.annotations.get(FACTS));
    let File { format, facts, packed } = parse(text.ok_or("its manifest has no settings")?.as_bytes())?;
    require_first(format)?;
    let Some(packed) = packed else { return Ok(facts) };
    let compressed = STANDARD.decode(packed).map_err(|error| error.to_string())?;
    serde_json::from_reader(GzDecoder::new(compressed.as_slice()).take(BYTES_MAX))
        .map_err(|error| error.to_string())
}

pub(crate) fn pypi_layers(manifest: &Manifest) -> impl Iterator<Item = &Descriptor> {
    let found = [layer(manifest, &[UPSTREAM_TYPE, RESTRICTED_TYPE]), layer(manifest, &[RULES_TYPE])];
    found.into_iter().flatten().filter(|layer| layer.size <= BYTES_MAX)
}

pub(crate) fn in_pypi_layers(manifest: &Manifest, blobs: &Blobs) -> Result<Value, String> {
    let content = |layer: &Descriptor| {
        blobs.get(&layer.digest).ok_or_else(|| format!("its layer of the type {} is lost", layer.media_type))
    };
    let upstream = layer(manifest, &[UPSTREAM_TYPE, RESTRICTED_TYPE]);
    let mut fields: Map<String, Value> = match (layer(manifest, &[RULES_TYPE]), upstream) {
        (Some(rules), _) => parse(content(rules)?)?,
        (None, Some(_)) => Map::new(),
        (None, None) => return Err(format!("it has no layer of the type {UPSTREAM_TYPE}")),
    };
    fields.remove("upstream");
    if let Some(upstream) = upstream {
        let PypiUpstream { url, format } = parse(content(upstream)?)?;
        require_first(format.unwrap_or(1))?;
        // Its exact text is the key of what was fetched.
        fields.insert("upstream".to_owned(), url.into());
    }
    Ok(fields.into())
}

fn layer<'a>(manifest: &'a Manifest, types: &[&str]) -> Option<&'a Descriptor> {
    manifest.layers().iter().find(|layer| types.contains(&layer.media_type.as_str()))
}

fn require_first(format: u32) -> Result<(), String> {
    if format == 1 { Ok(()) } else { Err(format!("they have the format {format} of a newer release")) }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| error.to_string())
}

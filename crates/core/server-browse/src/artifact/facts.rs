//! Reads what files and configs say of themselves. Pure. Whoever may push has written them, so they can be anything.

use std::collections::BTreeMap;
use std::io::Read as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::bufread::GzDecoder;
use gossamer_server_base::origins::shortened;
use serde::Deserialize;
use serde_json::Value;

use crate::content::platforms::platform;

/// The most JSON that is read for one artifact.
pub(super) const BYTES_MAX: u64 = 1 << 20;

const IMAGE_CONFIGS: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

pub(super) type Facts = BTreeMap<String, Value>;

/// What `gossamer-format` puts around the facts of any format.
#[derive(Deserialize)]
struct Wrapped {
    format: u32,
    checksums: Value,
    facts: Value,
    #[serde(default)]
    published: Value,
    #[serde(default)]
    description: Value,
    #[serde(default)]
    group: Value,
    /// The facts with gzip and base64.
    packed: Option<String>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Config {
    pub(super) platform: Option<String>,
    pub(super) labels: BTreeMap<String, String>,
    /// For each layer, the step of the build that has made it.
    pub(super) steps: Vec<Option<String>>,
    pub(super) facts: Facts,
}

/// `None` if they are damaged, or inflate to more than [`BYTES_MAX`].
pub(super) fn of_file(json: &str) -> Option<Facts> {
    let Ok(Wrapped { format: 1, checksums, facts, published, description, group, packed }) =
        serde_json::from_str(json)
    else {
        return serde_json::from_str(json).ok();
    };
    let own = packed.map_or(Some(facts), |packed| unpack(&packed))?;
    let mut all = if let Value::Object(own) = own {
        Facts::from_iter(own)
    } else {
        Facts::from([("facts".to_owned(), own)])
    };
    all.entry("description".to_owned()).or_insert(description);
    all.entry("group".to_owned()).or_insert(group);
    // The host has established these, so a package cannot claim others.
    all.extend([("published".to_owned(), published), ("checksums".to_owned(), checksums)]);
    all.retain(|_, value| !value.is_null());
    Some(all)
}

/// Leaves only the origins of the URLs in each text that has `start`.
pub(super) fn shorten(value: &mut Value, start: &str) {
    match value {
        Value::String(text) => shorten_text(text, start),
        Value::Array(items) => items.iter_mut().for_each(|item| shorten(item, start)),
        Value::Object(fields) => fields.values_mut().for_each(|field| shorten(field, start)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

pub(super) fn shorten_text(text: &mut String, start: &str) {
    if text.contains(start) {
        *text = shortened(text).into_owned();
    }
}

fn unpack(packed: &str) -> Option<Value> {
    let packed = BASE64_STANDARD.decode(packed).ok()?;
    let mut json = Vec::new();
    GzDecoder::new(packed.as_slice()).take(BYTES_MAX).read_to_end(&mut json).ok()?;
    serde_json::from_slice(&json).ok()
}

/// All of any other config than an image's, such as a chart's, is facts.
pub(super) fn of_config(media_type: &str, config: &Value) -> Config {
    let entries = |value: Option<&Value>| {
        Facts::from_iter(value.and_then(Value::as_object).cloned().unwrap_or_default())
    };
    if !IMAGE_CONFIGS.contains(&media_type) {
        return Config { facts: entries(Some(config)), ..Config::default() };
    }
    let mut facts = entries(config.get("config"));
    let labels = entries(facts.remove("Labels").as_ref());
    for (key, name) in [("created", "Created"), ("author", "Author")] {
        facts.extend(config.get(key).map(|value| (name.to_owned(), value.clone())));
    }
    let history = config.get("history").and_then(Value::as_array).into_iter().flatten();
    let steps = history.filter(|step| step.get("empty_layer") != Some(&Value::Bool(true)));
    Config {
        platform: platform(config),
        labels: labels
            .into_iter()
            .filter_map(|(key, value)| Some((key, value.as_str()?.to_owned())))
            .collect(),
        steps: steps.map(|step| Some(step.get("created_by")?.as_str()?.to_owned())).collect(),
        facts,
    }
}

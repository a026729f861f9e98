//! A cache as a resource of the catalog.

use gossamer_egress::OwnUpstream;
use gossamer_server_api::api;
use gossamer_settings::images::ImageSettings;
use serde_json::{Map, Value, json};

use super::Config;

/// The keys of a cache that its `upstream` does not cover.
const KEYS: [&str; 10] = [
    "age_exceptions",
    "at_root",
    "bytes_max",
    "default_namespace",
    "keep_days",
    "keep_deleted_tags",
    "minimum_age_seconds",
    "mirror_of",
    "offline",
    "tag_seconds",
];

/// What the code that makes requests takes.
pub fn own_upstream(settings: &api::UpstreamSettings) -> OwnUpstream {
    OwnUpstream {
        url: settings.url.clone(),
        username: settings.username.clone(),
        secret: settings.secret.clone().map(|secret| secret.0),
        client_certificate: settings.client_certificate.clone(),
        client_key: settings.client_key.clone().map(|key| key.0),
        authority: settings.authority.clone(),
        allow: settings.allow.clone(),
    }
}

impl Config {
    /// Checks all but the login and the certificates. The error does not name the cache.
    pub fn of_resource(resource: &api::RepositoryResource) -> Result<Self, String> {
        let upstream = resource.upstream.as_ref().ok_or("a cache needs an upstream")?;
        let parse = |table: &Map<String, Value>| serde_json::from_value::<Self>(table.clone().into());
        let mut table = Map::new();
        table.insert("prefix".to_owned(), json!(resource.name));
        table.insert("url".to_owned(), json!(upstream.url));
        table.insert("allow".to_owned(), json!(upstream.allow));
        let mut config = parse(&table).map_err(|error| error.to_string())?;
        // One by one, because serde does not name the key of a wrong value.
        for (key, value) in
            resource.settings.iter().filter(|(key, _)| !ImageSettings::KEYS.contains(&key.as_str()))
        {
            if !KEYS.contains(&key.as_str()) {
                return Err(format!("a cache of images has no setting {key:.80}, only {}", KEYS.join(", ")));
            } else if value.is_null() {
                return Err(format!("{key} has no value: for its default, leave it out"));
            }
            table.insert(key.clone(), value.clone());
            config = parse(&table).map_err(|error| format!("{key}: {error}"))?;
        }
        config.check()?;
        Ok(config)
    }
}

//! A cache as a resource of the catalog, which passes the same checks as a `[[caches]]` table.

use gossamer_egress::{Network, OwnUpstream};
use gossamer_server_api::api;
use gossamer_settings::images::ImageSettings;
use serde_json::{Map, Value, json};

use super::Config;
use super::config::{keep_days, tag_seconds};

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
        let keys = config.settings().map(|(key, ..)| key);
        // One by one, because serde does not name the key of a wrong value.
        for (key, value) in
            resource.settings.iter().filter(|(key, _)| !ImageSettings::KEYS.contains(&key.as_str()))
        {
            if !keys.contains(&key.as_str()) {
                return Err(format!("a cache of images has no setting {key:.80}, only {}", keys.join(", ")));
            } else if value.is_null() {
                return Err(format!("{key} has no value: for its default, leave it out"));
            }
            table.insert(key.clone(), value.clone());
            config = parse(&table).map_err(|error| format!("{key}: {error}"))?;
        }
        config.check()?;
        Ok(config)
    }

    /// As the API shows a table of the file.
    pub fn to_resource(&self) -> api::RepositoryResource {
        let mut upstream = api::UpstreamSettings::default();
        upstream.url.clone_from(&self.url);
        upstream.allow = self.allow.iter().map(|network: &Network| format!("{network:?}")).collect();
        let changed = self.settings().into_iter().filter(|(_, value, default)| value != default);
        let mut resource = api::RepositoryResource::default();
        resource.name = self.prefix.to_string();
        resource.upstream = Some(upstream);
        resource.settings = changed.map(|(key, value, _)| (key.to_owned(), value)).collect();
        resource.revision = Some("file".to_owned());
        resource.source = Some("file".to_owned());
        resource
    }

    /// The keys that `upstream` does not cover, each with its value and its default.
    fn settings(&self) -> [(&'static str, Value, Value); 10] {
        [
            ("age_exceptions", json!(self.age_exceptions), json!([])),
            ("at_root", json!(self.at_root), json!(false)),
            ("bytes_max", json!(self.bytes_max), Value::Null),
            ("default_namespace", json!(self.default_namespace), Value::Null),
            ("keep_days", json!(self.keep_days), json!(keep_days())),
            ("keep_deleted_tags", json!(self.keep_deleted_tags), json!(false)),
            ("minimum_age_seconds", json!(self.minimum_age_seconds), json!(0)),
            ("mirror_of", json!(self.mirror_of), json!([])),
            ("offline", json!(self.offline), json!(false)),
            ("tag_seconds", json!(self.tag_seconds), json!(tag_seconds())),
        ]
    }
}

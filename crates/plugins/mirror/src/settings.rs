//! The properties of a mirror: its upstreams, and when it follows them.

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::layout::FileName;
use gossamer_sdk::{Digest, DocumentError, RegistryClient, matches_pattern, sync};
use serde::{Deserialize, Deserializer, Serialize};
use url::Url;

/// The type of the stub of the properties.
pub(crate) const SETTINGS_TYPE: &str = "application/vnd.gossamer.mirror.properties.v1+json";
/// The properties with their revision. None if they were never set.
pub(crate) async fn stored(
    registry: &RegistryClient,
    repository: &str,
) -> Result<Option<(Digest, Properties)>, DocumentError> {
    sync::settings::read(registry, repository).await
}

const CONFIGS_MAX: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Properties {
    pub(crate) mirror: bool,
    pub(crate) mirror_configs: Vec<Config>,
    /// Kept for Beskar's clients. The links of pages are relative, so they hold behind every prefix.
    web_config: Option<WebConfig>,
    pub(crate) sync_every_seconds: u64,
    /// The share of its files that a sync may delete without confirmation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_delete_percent: Option<u8>,
    /// Whether a sync goes on without the files that it cannot read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skip_unreadable: bool,
}

/// Absent properties stay as they are.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Change {
    mirror: Option<bool>,
    mirror_configs: Option<Vec<Config>>,
    web_config: Option<WebConfig>,
    sync_every_seconds: Option<u64>,
    max_delete_percent: Option<u8>,
    skip_unreadable: Option<bool>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WebConfig {
    prefix: String,
}

/// One upstream, as the API has it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    url: String,
    http_url: String,
    destination: String,
    #[serde(deserialize_with = "or_null")]
    exclusions: Vec<String>,
}

/// One upstream, checked.
#[derive(Clone)]
pub(crate) struct Source {
    /// Its position among the upstreams.
    pub(crate) config: u64,
    pub(crate) url: Url,
    /// With rsync, where the content is downloaded from. With another mirror, where its list is.
    pub(crate) http_url: Option<Url>,
    /// Empty, or a directory with its slash.
    destination: String,
    pub(crate) exclusions: Vec<String>,
}

/// Go writes an empty list as `null`.
fn or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Properties {
    pub(crate) fn safeguards(&self) -> Result<sync::Safeguards, ApiError> {
        sync::Safeguards::new(self.max_delete_percent, self.skip_unreadable)
    }

    pub(crate) fn changed(self, change: Change) -> Result<Self, ApiError> {
        let changed = Self {
            mirror: change.mirror.unwrap_or(self.mirror),
            mirror_configs: change.mirror_configs.unwrap_or(self.mirror_configs),
            web_config: change.web_config.or(self.web_config),
            sync_every_seconds: change.sync_every_seconds.unwrap_or(self.sync_every_seconds),
            max_delete_percent: change.max_delete_percent.or(self.max_delete_percent),
            skip_unreadable: change.skip_unreadable.unwrap_or(self.skip_unreadable),
        };
        changed.safeguards()?;
        sync::check_interval(changed.sync_every_seconds)?;
        for source in sources(&changed.mirror_configs)? {
            if source.http_url.iter().chain([&source.url]).any(|url| url.password().is_some()) {
                let advice = "give credentials to `gossamer repo set`, or pass them to sync:config";
                return Err(ApiError::InvalidArgument(format!(
                    "a URL has a password, which everyone who may pull could read: {advice}"
                )));
            }
        }
        Ok(changed)
    }
}

pub(crate) fn sources(configs: &[Config]) -> Result<Vec<Source>, ApiError> {
    if configs.len() > CONFIGS_MAX {
        return Err(ApiError::InvalidArgument(format!("a mirror has at most {CONFIGS_MAX} upstreams")));
    }
    (0..)
        .zip(configs)
        .map(|(position, config)| config.source(position).map_err(ApiError::InvalidArgument))
        .collect()
}

impl Config {
    fn source(&self, config: u64) -> Result<Source, String> {
        let parse = |text: &str, schemes: &[&str]| match text.trim().parse::<Url>() {
            Ok(url) if schemes.contains(&url.scheme()) && url.has_host() => Ok(url),
            Ok(_) | Err(_) => Err(format!(
                "the URL of an upstream begins with {}:// and names a host",
                schemes.join(":// or ")
            )),
        };
        let url = parse(&self.url, &["rsync", "http", "https"])?;
        if url.scheme() == "rsync" && url.path().trim_matches('/').is_empty() {
            return Err("an rsync URL names a module: rsync://HOST/MODULE/PATH".to_owned());
        }
        if self.exclusions.iter().any(|pattern| {
            pattern.is_empty() || pattern.contains(char::is_control) || pattern.starts_with("+ ")
        }) {
            return Err("an exclusion is a pattern, such as *.iso or /debug/".to_owned());
        }
        let destination = match self.destination.trim_matches('/') {
            "" | "." => String::new(),
            path => format!(
                "{}/",
                path.parse::<FileName>().map_err(|error| format!("destination: {error}"))?.as_str()
            ),
        };
        let http_url =
            (!self.http_url.is_empty()).then(|| parse(&self.http_url, &["http", "https"])).transpose()?;
        let exclusions = self
            .exclusions
            .iter()
            .map(|pattern| pattern.strip_prefix("- ").unwrap_or(pattern).to_owned())
            .collect();
        Ok(Source { config, url, http_url, destination, exclusions })
    }
}

impl Source {
    /// The name in the mirror of a path of this upstream.
    pub(crate) fn name(&self, path: &str) -> String {
        format!("{}{path}", self.destination)
    }

    /// The path at which this upstream would have a name of the mirror.
    pub(crate) fn path<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(&self.destination)
    }

    pub(crate) fn is_rsync(&self) -> bool {
        self.url.scheme() == "rsync"
    }

    /// As in rsync: a pattern matches the end of a path, or with a leading slash all of it; with a trailing slash only a
    /// directory. What is below an excluded directory is excluded, too.
    pub(crate) fn excludes(&self, path: &str, is_directory: bool) -> bool {
        let above = path.match_indices('/').filter_map(|(end, _)| Some((path.get(..end)?, true)));
        above.chain([(path, is_directory)]).any(|(path, is_directory)| {
            self.exclusions.iter().filter(|pattern| is_directory || !pattern.ends_with('/')).any(|pattern| {
                let pattern = pattern.trim_end_matches('/');
                match pattern.strip_prefix('/') {
                    Some(whole) => matches_pattern(whole, path),
                    None => matches_pattern(pattern, path) || matches_pattern(&format!("**/{pattern}"), path),
                }
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusions_mean_what_they_mean_to_rsync() {
        let exclusions = ["*.iso", "/debug/", "os/images"].map(str::to_owned).into();
        let source = Config { url: "https://a.example".to_owned(), exclusions, ..Config::default() }
            .source(0)
            .unwrap();
        for (path, is_excluded) in [
            ("a/b.iso", true),
            ("debug/a", true),
            ("debug", false),
            ("a/debug/b", false),
            ("9/os/images/x", true),
            ("chaos/images", false),
        ] {
            assert_eq!(source.excludes(path, false), is_excluded, "{path}");
        }
    }
}

//! `plugins.yaml`: which plugins to install, and from where. `config/plugins.yaml` shows every key.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use gossamer_oci::PluginName;
use serde::Deserialize;
use serde_saphyr::Spanned;
use url::Url;

use crate::credentials::{Account, Secret, decode};
use crate::go::{DEFAULT_TIMEOUT, names};
use crate::plan::{Desired, Wanted};
use crate::provider::{Cloud, Provider};
use crate::{InvalidPlatform, Platform, Version};

/// A valid configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The directory of the installed plugins.
    pub location: Option<PathBuf>,
    pub(crate) entries: BTreeMap<PluginName, Entry>,
}

/// A plugin and its provider.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) provider: Provider,
    /// Below the provider's URL or bucket; `{os}` and `{arch}` stand for the platform.
    pub(crate) path: String,
    /// The branch, tag or commit, for `git` and `go`.
    pub(crate) reference: Option<String>,
    version: Option<Version>,
    platforms: BTreeSet<Platform>,
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InvalidConfig {
    #[error("cannot read {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", path.display())]
    Yaml { path: PathBuf, reason: String },
    #[error("{}: line {line}: {key}: {reason}", path.display())]
    Value { path: PathBuf, line: u64, key: String, reason: String },
}

// === the document, with the keys of the Optimus RFC ===

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    plugins: Section,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    install_location: Option<String>,
    #[serde(default)]
    providers: Vec<ProviderEntry>,
    #[serde(default)]
    plugins: Vec<PluginEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProviderEntry {
    #[serde(rename = "type")]
    kind: Spanned<String>,
    name: Spanned<String>,
    url: Option<Spanned<String>>,
    bucket: Option<Spanned<String>>,
    region: Option<Spanned<String>>,
    auth: Option<Spanned<String>>,
    service_account: Option<Spanned<String>>,
    timeout: Option<Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PluginEntry {
    provider: Spanned<String>,
    output: Spanned<String>,
    path: Spanned<String>,
    config: Option<Settings>,
}

/// The RFC leaves this section open, so unknown keys are allowed here.
#[derive(Default, Deserialize)]
struct Settings {
    version: Option<Spanned<String>>,
    #[serde(rename = "ref")]
    reference: Option<Spanned<String>>,
    platforms: Option<Vec<Spanned<String>>>,
}

/// A wrong value, the key that has it, and its line.
struct Wrong {
    line: u64,
    key: String,
    reason: String,
}

fn wrong<T>(value: &Spanned<T>, key: &str, reason: impl ToString) -> Wrong {
    Wrong { line: value.referenced.line(), key: key.to_owned(), reason: reason.to_string() }
}

// === impl Config ===

impl Config {
    /// Reads a configuration. Paths in it are relative to it.
    pub fn read(path: &Path) -> Result<Self, InvalidConfig> {
        let file = |source| InvalidConfig::File { path: path.to_owned(), source };
        let text = gossamer_disk::text::read(path).map_err(file)?;
        let whole = std::path::absolute(path).map_err(file)?;
        // Snippets of the document in error messages could show secrets.
        let options = serde_saphyr::options! { with_snippet: false };
        let document: Document = serde_saphyr::from_str_with_options(&without_tabs(&text), options)
            .map_err(|error| InvalidConfig::Yaml { path: path.to_owned(), reason: error.to_string() })?;
        Self::parse(document.plugins, whole.parent().unwrap_or(Path::new("/"))).map_err(
            |Wrong { line, key, reason }| InvalidConfig::Value { path: path.to_owned(), line, key, reason },
        )
    }

    fn parse(section: Section, directory: &Path) -> Result<Self, Wrong> {
        let Section { install_location, providers, plugins } = section;
        let mut known = BTreeMap::new();
        for (number, entry) in providers.into_iter().enumerate() {
            let at = format!("plugins.providers[{number}]");
            let name = entry.name.value.clone();
            if known.contains_key(&name) {
                return Err(wrong(&entry.name, &format!("{at}.name"), "another provider has this name"));
            }
            let provider = entry.provider(directory);
            let provider = provider.map_err(|wrong| Wrong { key: format!("{at}.{}", wrong.key), ..wrong })?;
            known.insert(name, provider);
        }
        let mut entries = BTreeMap::new();
        for (number, plugin) in plugins.into_iter().enumerate() {
            let output = plugin.output.clone();
            let entry = plugin.entry(&known).and_then(|(name, entry)| match entries.insert(name, entry) {
                Some(_) => Err(wrong(&output, "output", "another plugin has this name")),
                None => Ok(()),
            });
            entry.map_err(|wrong| Wrong {
                key: format!("plugins.plugins[{number}].{}", wrong.key),
                ..wrong
            })?;
        }
        let location = install_location.map(|location| directory.join(expand(&location)));
        Ok(Self { location, entries })
    }

    /// What it asks for.
    pub fn desired(&self) -> Desired {
        let wanted = |entry: &Entry| Wanted {
            version: entry.version.clone(),
            source: entry.provider.describe(&entry.path, entry.reference.as_deref()),
            universal: entry.is_universal(),
            platforms: entry.platforms.clone(),
        };
        self.entries.iter().map(|(name, entry)| (name.clone(), wanted(entry))).collect()
    }
}

/// Expands tabs in the indentation, which YAML forbids and the sample in the RFC has.
fn without_tabs(text: &str) -> String {
    let line = |line: &str| {
        let body = line.trim_start_matches([' ', '\t']);
        let indent = line.len().saturating_sub(body.len());
        let width = line.bytes().take(indent).fold(0, |column, byte| match byte {
            b'\t' => column / 4 * 4 + 4,
            _ => column + 1,
        });
        format!("{}{body}\n", " ".repeat(width))
    };
    text.lines().map(line).collect()
}

/// Replaces `~/` with the home directory.
fn expand(location: &str) -> PathBuf {
    match (location.strip_prefix("~/"), std::env::var_os("HOME")) {
        (Some(rest), Some(home)) => PathBuf::from(home).join(rest),
        (Some(_), None) | (None, _) => PathBuf::from(location),
    }
}

// === impl ProviderEntry ===

impl ProviderEntry {
    fn provider(mut self, directory: &Path) -> Result<Provider, Wrong> {
        let provider = match self.kind.value.as_str() {
            "url" => {
                Provider::Url { base: self.url(&["http", "https"])?.into(), auth: self.auth(directory)? }
            }
            "file" => {
                let url = self.required_url()?;
                let place = url.value.strip_prefix("file://").unwrap_or(&url.value);
                Provider::File { directory: directory.join(expand(place)), shown: place.to_owned() }
            }
            "s3" => self.bucket(Cloud::S3, directory)?,
            "gcs" => self.bucket(Cloud::Gcs, directory)?,
            "git" => {
                let url = self.required_url()?;
                if url.value.starts_with('-') || has_credentials(&url.value) {
                    return Err(wrong(
                        &url,
                        "url",
                        "must be a URL without credentials, which belong in `auth`",
                    ));
                }
                // A path is relative to the configuration, as everywhere in it.
                let is_path = !url.value.contains(':');
                let place = if is_path {
                    directory.join(&url.value).display().to_string()
                } else {
                    url.value.clone()
                };
                Provider::Git { url: place, shown: url.value, auth: self.auth(directory)? }
            }
            "oci" => Provider::Oci { base: self.url(&["http", "https"])?, auth: self.auth(directory)? },
            "go" => self.go(directory)?,
            _ => return Err(wrong(&self.kind, "type", "must be url, file, s3, gcs, git, go or oci")),
        };
        let rest = [
            ("url", &self.url),
            ("bucket", &self.bucket),
            ("region", &self.region),
            ("auth", &self.auth),
            ("service_account", &self.service_account),
            ("timeout", &self.timeout),
        ];
        match rest.into_iter().find_map(|(key, value)| Some((key, value.as_ref()?))) {
            Some((key, value)) => {
                Err(wrong(value, key, format!("has no meaning for the type {}", self.kind.value)))
            }
            None => Ok(provider),
        }
    }

    fn required_url(&mut self) -> Result<Spanned<String>, Wrong> {
        self.url.take().ok_or_else(|| wrong(&self.kind, "url", "is missing"))
    }

    fn url(&mut self, schemes: &[&str]) -> Result<Url, Wrong> {
        let text = self.required_url()?;
        let url: Url = text.value.parse().map_err(|error| wrong(&text, "url", error))?;
        if !schemes.contains(&url.scheme()) {
            return Err(wrong(&text, "url", format!("must begin with {}://", schemes.join(":// or "))));
        }
        if has_credentials(&text.value) {
            return Err(wrong(&text, "url", "must not have credentials, which belong in `auth`"));
        }
        // Often a secret, too, and it would end up in the lock.
        if url.query().is_some() || url.fragment().is_some() {
            return Err(wrong(&text, "url", "must not have a query, because paths are added to it"));
        }
        if self.kind.value == "oci" && url.path() != "/" {
            return Err(wrong(
                &text,
                "url",
                "must be that of the registry; its repositories belong in `path`",
            ));
        }
        Ok(url)
    }

    fn auth(&mut self, directory: &Path) -> Result<Option<Secret>, Wrong> {
        let Some(text) = self.auth.take() else { return Ok(None) };
        let secret = Secret::reference(&text.value, directory);
        let reason = "must be env:NAME or file:PATH, which holds a token or user:password";
        secret.map(Some).ok_or_else(|| wrong(&text, "auth", reason))
    }

    fn go(&mut self, directory: &Path) -> Result<Provider, Wrong> {
        if let Some(text) =
            self.url.as_ref().filter(|text| text.value.contains([',', '|']) || !text.value.contains("://"))
        {
            return Err(wrong(
                text,
                "url",
                "must be the URL of one module proxy; the package belongs in `path`",
            ));
        }
        let proxy = if self.url.is_some() { Some(self.url(&["http", "https", "file"])?) } else { None };
        let is_secure = proxy.as_ref().is_some_and(|proxy| proxy.scheme() == "https");
        if let Some(text) = self.auth.as_ref().filter(|_| !is_secure) {
            return Err(wrong(text, "auth", "needs a `url` with https://, since go sends it nowhere else"));
        }
        let timeout = match self.timeout.take() {
            None => DEFAULT_TIMEOUT,
            Some(text) => {
                gossamer_disk::duration::parse(&text.value).filter(|timeout| !timeout.is_zero()).ok_or_else(
                    || wrong(&text, "timeout", "must be a duration above zero, such as 90s or 15m"),
                )?
            }
        };
        Ok(Provider::Go { proxy, auth: self.auth(directory)?, timeout })
    }

    fn bucket(&mut self, cloud: Cloud, directory: &Path) -> Result<Provider, Wrong> {
        let bucket = self.bucket.take().ok_or_else(|| wrong(&self.kind, "bucket", "is missing"))?.value;
        let endpoint = if self.url.is_some() { Some(self.url(&["http", "https"])?) } else { None };
        let region = if cloud == Cloud::S3 { self.region.take().map(|region| region.value) } else { None };
        let account = match self.service_account.take() {
            None => Account::Anonymous,
            Some(text) if text.value == "ambient" => Account::Ambient,
            Some(text) => match Secret::reference(&text.value, directory) {
                Some(secret) => Account::Key(secret),
                None if decode(&text.value).is_some() => Account::Key(Secret::Given(text.value)),
                None => {
                    let reason = "must be base64, env:NAME, file:PATH or ambient";
                    return Err(wrong(&text, "service_account", reason));
                }
            },
        };
        Ok(Provider::Bucket { cloud, bucket, endpoint, region, account })
    }
}

/// Tokens are often given as the name of the user. For ssh, that is no secret.
fn has_credentials(url: &str) -> bool {
    let is_secret = |url: Url| {
        let is_web = matches!(url.scheme(), "http" | "https");
        url.password().is_some() || is_web && !url.username().is_empty()
    };
    url.parse().is_ok_and(is_secret)
}

// === impl PluginEntry ===

impl PluginEntry {
    fn entry(self, providers: &BTreeMap<String, Provider>) -> Result<(PluginName, Entry), Wrong> {
        let Self { provider, output, path, config } = self;
        let name = output.value.parse().map_err(|error| wrong(&output, "output", error))?;
        let known = providers.get(&provider.value);
        let known = known.ok_or_else(|| {
            let reason = format!("there is no provider named {:?}", provider.value);
            wrong(&provider, "provider", reason)
        })?;
        let Settings { version, reference, platforms } = config.unwrap_or_default();
        let parsed = version.as_ref().map(|version| {
            version.value.parse::<Version>().map_err(|error| wrong(version, "config.version", error))
        });
        let parsed = parsed.transpose()?;
        let fill = |text: &Spanned<String>, key: &str| match &parsed {
            None if text.value.contains("{version}") => {
                Err(wrong(text, key, "has {version}, so `config` must have a version"))
            }
            None => Ok(text.value.clone()),
            Some(version) => Ok(text.value.replace("{version}", &version.to_string())),
        };
        let filled = fill(&path, "path")?;
        if filled.split('/').any(|part| part == "..") || filled.starts_with('/') {
            return Err(wrong(&path, "path", "must be a path below the provider's place"));
        }
        let reference = match reference {
            Some(text) if !matches!(known, Provider::Git { .. } | Provider::Go { .. }) => {
                return Err(wrong(&text, "config.ref", "has a meaning only for git and go"));
            }
            Some(text) if text.value.starts_with('-') => {
                return Err(wrong(&text, "config.ref", "must be a branch, tag or commit"));
            }
            Some(text) => Some(fill(&text, "config.ref")?),
            None => None,
        };
        let platform = |text: Spanned<String>| match text.value.parse() {
            Ok(platform) if platform != Platform::Any => Ok(platform),
            Ok(_) | Err(InvalidPlatform) => Err(wrong(&text, "config.platforms", InvalidPlatform)),
        };
        let platforms = platforms.into_iter().flatten().map(platform).collect::<Result<_, _>>()?;
        let entry = Entry { provider: known.clone(), path: filled, reference, version: parsed, platforms };
        if entry.is_built() {
            return Ok((name, entry.with_go_query().map_err(|reason| wrong(&path, "path", reason))?));
        }
        Ok((name, entry))
    }
}

// === impl Entry ===

impl Entry {
    /// An image index can have an artifact for each platform under one name.
    fn is_universal(&self) -> bool {
        !Platform::is_in(&self.path) && !matches!(self.provider, Provider::Oci { .. }) && !self.is_built()
    }

    /// Whether its artifacts are compiled here.
    pub(crate) fn is_built(&self) -> bool {
        matches!(self.provider, Provider::Go { .. })
    }

    /// Leaves the package in `path`, and puts the version to ask go for into `reference`.
    fn with_go_query(self) -> Result<Self, &'static str> {
        let (package, query) = match (self.path.split_once('@'), self.reference) {
            (Some(_), Some(_)) => return Err("has a version after @, so `config` must not have a ref"),
            (Some((package, query)), None) => (package, Some(query.to_owned())),
            (None, reference) => {
                (self.path.as_str(), reference.or_else(|| self.version.as_ref().map(names::query_for)))
            }
        };
        if !names::is_package(package) {
            return Err("must be the import path of one main package, such as example.org/plugins/neo");
        }
        if !query.as_deref().is_none_or(names::is_query) {
            return Err("must have a version, a branch, a commit or `latest` after @ or in `config.ref`");
        }
        if query.iter().zip(&self.version).any(|(query, version)| names::contradicts(query, version)) {
            return Err("asks for another version than `config.version` names; remove one of the two");
        }
        Ok(Self { path: package.to_owned(), reference: query, ..self })
    }
}

#[cfg(test)]
mod tests;

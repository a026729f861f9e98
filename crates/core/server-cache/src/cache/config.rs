//! The settings of a cache, and their checks.

use std::net::IpAddr;

use gossamer_egress::{Client, Guard, Network, OwnSettings, OwnUpstream, RemoteRegistry, Settings};
use gossamer_oci::RepositoryName;
use http::uri::Authority;
use serde::Deserialize;
use url::{Host, Url};

/// One pull-through cache.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The name under which the cache appears. With the prefix `hub`, a pull of `hub/shop/app` fetches `shop/app` from
    /// the upstream. Nobody can push below the prefix. Example: `"hub"`.
    pub prefix: RepositoryName,
    /// The upstream registry, without a path. Example: `"https://registry.example.org"`.
    pub url: String,
    /// Is put before names without a slash, so that `hub/alpine` fetches `library/alpine`. Example: `"library"`.
    pub default_namespace: Option<RepositoryName>,
    /// Private networks that the cache may reach. An address that is written in `url` needs no entry. Example:
    /// `["10.1.0.0/16"]`.
    #[serde(default)]
    pub allow: Vec<Network>,
    /// How long the cache serves a tag before it asks the upstream again. With 0, it asks at every pull.
    #[serde(default = "tag_seconds")]
    pub tag_seconds: u32,
    /// Images that nobody has pulled for this many days are evicted; 0 for never.
    #[serde(default = "keep_days")]
    pub keep_days: u16,
    /// When the cache grows beyond this size, the images that were pulled longest ago are evicted. Example:
    /// `107374182400`.
    pub bytes_max: Option<u64>,
    /// Goes on serving a stored tag, with its signatures, after the upstream has deleted it. The image can still be
    /// evicted.
    #[serde(default)]
    pub(super) keep_deleted_tags: bool,
    /// The registries for which containerd may use this cache as a mirror. Example: `["registry.example.org"]`.
    #[serde(default)]
    pub(super) mirror_of: Vec<String>,
    /// Also serves names without the prefix, which dockerd's `registry-mirrors` needs. Only one cache can have this.
    #[serde(default)]
    pub(super) at_root: bool,
    /// Serves only what is stored, evicts nothing, and never asks the upstream.
    #[serde(default)]
    pub(super) offline: bool,
    /// A new image is withheld until the cache has known it for this long. A stored tag stays at its image meanwhile.
    #[serde(default)]
    pub(super) minimum_age_seconds: u32,
    /// The images that follow their tags at once, without the prefix: `NAME` or `NAME:TAG`, each with `*`. Example:
    /// `["library/alpine:3.*"]`.
    #[serde(default)]
    pub(super) age_exceptions: Vec<String>,
}

/// A cache whose settings have been checked.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) config: Config,
    pub(super) remote: RemoteRegistry,
    pub(super) has_login: bool,
    pub(super) pulls: RepositoryName,
}

pub(super) fn tag_seconds() -> u32 {
    60
}

pub(super) fn keep_days() -> u16 {
    30
}

impl Config {
    /// What follows the prefix in a name.
    pub(super) fn below<'n>(&self, repository: &'n RepositoryName) -> Option<&'n str> {
        repository.as_str().strip_prefix(self.prefix.as_str())?.strip_prefix('/')
    }

    /// Why one core cannot have both.
    pub fn conflict(&self, other: &Self) -> Option<&'static str> {
        let is_mirrored = |host: &String| self.mirror_of.iter().any(|own| own.eq_ignore_ascii_case(host));
        if self.prefix == other.prefix || other.below(&self.prefix).is_some() {
            Some("its prefix is that of another cache, or below it")
        } else if self.below(&other.prefix).is_some() {
            Some("the prefix of another cache is below its own")
        } else if self.at_root && other.at_root {
            Some("another cache has at_root, too")
        } else {
            other
                .mirror_of
                .iter()
                .any(is_mirrored)
                .then_some("another cache has the same registry in mirror_of")
        }
    }

    /// Returns its URL, and the repository of its notes.
    pub(super) fn check(&self) -> Result<(Url, RepositoryName), &'static str> {
        let pulls =
            format!("{}/{}", self.prefix, super::NOTES).parse().map_err(|_| "its prefix is too long")?;
        if self.prefix.as_str().split('/').next() == Some("artifacts") {
            return Err("names below artifacts/ belong to plugins");
        }
        if self.bytes_max == Some(0) {
            return Err("bytes_max = 0 would keep nothing; for no limit, leave it out");
        }
        if self
            .mirror_of
            .iter()
            .any(|host| host.contains(['@', '*', ',']) || host.parse::<Authority>().is_err())
        {
            return Err("mirror_of has registries as in the names of images, such as registry.example.org");
        }
        if self.age_exceptions.iter().any(|name| name.contains('@') || name.is_empty()) {
            return Err("an exception from the minimum age is NAME or NAME:TAG, such as library/alpine:3");
        }
        Ok((self.url()?, pulls))
    }

    /// `own` are the login and the certificates for the upstream, and `others` those for where that leads. Contacts nobody.
    pub(super) fn open(&self, own: OwnUpstream, others: Vec<OwnUpstream>) -> Result<Upstream, String> {
        let (url, pulls) = self.check()?;
        // The operator has chosen this address, but not those that the upstream redirects to.
        let named: Vec<IpAddr> = match url.host() {
            Some(Host::Ipv4(address)) => vec![address.into()],
            Some(Host::Ipv6(address)) => vec![address.into()],
            Some(Host::Domain("localhost")) => {
                vec![[127, 0, 0, 1].into(), std::net::Ipv6Addr::LOCALHOST.into()]
            }
            Some(Host::Domain(_)) | None => Vec::new(),
        };
        let guard = Guard::allowing(self.allow.clone()).and(named);
        let client = Settings::from_env().and_then(|settings| Client::with(guard, settings));
        let client = client.map_err(|error| gossamer_node::Chain(&error).to_string())?;
        // The registry's client sends the login, since it may have to exchange it for tokens.
        let login = own.authorization();
        let servers = std::iter::once(OwnUpstream { secret: None, ..own }).chain(others).collect();
        let client = client.with_own(&OwnSettings { is_of_team: false, servers })?;
        Ok(Upstream {
            config: self.clone(),
            has_login: login.is_some(),
            remote: RemoteRegistry::new(client, url, login),
            pulls,
        })
    }

    fn url(&self) -> Result<Url, &'static str> {
        let url = self.url.trim().parse::<Url>().ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("url begins with https:// or http://")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("url has credentials; give them with --upstream-user");
        }
        let is_root = matches!(url.path().trim_matches('/'), "" | "v2") && url.query().is_none();
        is_root.then_some(url).ok_or("url names a registry, without a path")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(prefix: &str, url: &str, more: &str) -> Config {
        toml::from_str(&format!("prefix = {prefix:?}\nurl = {url:?}\n{more}")).unwrap()
    }

    const GOOD: &str = "https://registry.example/v2/";

    #[test]
    fn a_mistake_is_named() {
        for (prefix, url, more, reason) in [
            ("hub", "registry.example", "", "begins with"),
            ("hub", "https://a:secret@registry.example", "", "--upstream-user"),
            ("hub", "https://registry.example/library", "", "without a path"),
            ("artifacts/hub", GOOD, "", "belong to plugins"),
            ("hub", GOOD, "mirror_of = ['https://a.example']", "mirror_of"),
        ] {
            let error = config(prefix, url, more).check().unwrap_err();
            assert!(error.contains(reason) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn two_caches_do_not_serve_the_same_names() {
        for (one, other, more, reason) in [
            ("hub", "hub", "", "another cache"),
            ("hub", "hub/a", "", "another cache"),
            ("a", "b", "at_root = true", "at_root, too"),
            ("a", "b", "mirror_of = ['a.example']", "the same registry"),
        ] {
            assert!(config(one, GOOD, more).conflict(&config(other, GOOD, more)).unwrap().contains(reason));
        }
        assert_eq!(config("hub", GOOD, "").conflict(&config("hubble", GOOD, "")), None);
    }
}

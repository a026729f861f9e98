//! The names without a prefix under which containerd and dockerd ask a mirror.

use gossamer_oci::RepositoryName;

use super::{Cache, Caches};

/// The repository of a cache that a name stands for.
#[derive(Debug)]
pub struct Alias {
    pub repository: RepositoryName,
    /// False if a local repository with that name, or one of a cache, comes first.
    pub is_exclusive: bool,
}

impl Caches {
    /// The prefix of each cache, and whether its options say that clients have it as a mirror.
    pub fn prefixes(&self) -> Vec<(RepositoryName, bool)> {
        let is_mirror = |cache: &Cache| cache.config.at_root || !cache.config.mirror_of.is_empty();
        self.0.iter().map(|cache| (cache.config.prefix.clone(), is_mirror(cache))).collect()
    }

    /// `namespace` is the parameter `ns`: the registry in the name of the image.
    pub fn alias(&self, name: &RepositoryName, namespace: Option<&str>) -> Option<Alias> {
        let named = |cache: &Cache| {
            namespace.is_some_and(|wanted| {
                cache.config.mirror_of.iter().any(|host| host.eq_ignore_ascii_case(wanted))
            })
        };
        let implied = |cache: &Cache| match namespace {
            Some(wanted) => {
                cache.config.mirror_of.is_empty() && cache.is_known_as(&wanted.to_ascii_lowercase())
            }
            None => cache.config.at_root && !name.as_str().starts_with("artifacts/"),
        };
        let cache = self
            .0
            .iter()
            .find(|cache| named(cache))
            .or_else(|| self.0.iter().find(|cache| implied(cache)))?;
        if !named(cache) && self.of(name).is_some() {
            return None;
        }
        Some(Alias {
            repository: format!("{}/{name}", cache.config.prefix).parse().ok()?,
            is_exclusive: named(cache),
        })
    }
}

impl Cache {
    fn is_known_as(&self, namespace: &str) -> bool {
        let host = self.upstream.base().authority();
        // Docker's own registry has this label before the name by which images know it.
        [host, host.trim_start_matches("registry-1."), self.config.prefix.as_str()].contains(&namespace)
    }
}

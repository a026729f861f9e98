//! Has upstreams and caches checked by the code that will use them.

use gossamer_server_api::api;
use gossamer_server_cache::cache::{Config, own_upstream};

use super::Error;

/// Each pull looks through all of them.
const CACHES_MAX: usize = 256;

pub(super) fn upstream(upstream: &api::UpstreamSettings) -> Result<(), Error> {
    own_upstream(upstream).check().map_err(Error::Invalid)
}

pub(super) fn cache(cache: &api::RepositoryResource) -> Result<(), Error> {
    Config::of_resource(cache).map(drop).map_err(Error::Invalid)
}

pub(super) fn among_caches(catalog: &[api::RepositoryResource]) -> Result<(), Error> {
    if catalog.len() > CACHES_MAX {
        return Err(Error::invalid(format!("there can be {CACHES_MAX} caches of images at most")));
    }
    let mut earlier: Vec<Config> = Vec::new();
    for cache in catalog {
        let name = &cache.name;
        let config =
            Config::of_resource(cache).map_err(|why| Error::invalid(format!("the cache {name}: {why}")))?;
        for other in &earlier {
            if let Some(reason) = config.conflict(other) {
                return Err(Error::Conflict(format!(
                    "the cache {name}: {reason} (see the cache {})",
                    other.prefix
                )));
            }
        }
        earlier.push(config);
    }
    Ok(())
}

//! Mounts of single repositories, with which the URLs of another server keep working.

use gossamer_policy::Mount;
use gossamer_registry::identity::layouts::python_path;
use http::Request;

use super::input::Mounted;
use super::{Gateway, input, rewrite};

impl Gateway {
    /// Gives such a request the repository's own path, so that all checks see that. Returns whether it was one.
    pub fn resolve_repository_mount<B>(&self, request: &mut Request<B>) -> bool {
        let path = request.uri().path();
        if path.starts_with("/artifacts/") {
            return false;
        }
        let snapshot = self.directory.snapshot();
        let host = input::host(request.uri(), request.headers()).map(input::without_port).unwrap_or_default();
        let of_repositories =
            snapshot.repository_mounts().iter().map(|(mount, repository)| (mount, Some(repository)));
        let all = snapshot.mounts().iter().map(|mount| (mount, None)).chain(of_repositories);
        let covering =
            all.filter_map(|(mount, repository)| Some((mount, repository, below(mount, host, path)?)));
        let closest = covering.max_by_key(|(mount, ..)| (mount.host.is_some(), prefix(mount).len()));
        let Some((mount, Some(repository), rest)) = closest else { return false };
        let plugin = mount.plugin.as_str();
        let path = format!("/artifacts/{plugin}/{repository}/{}", own_path(plugin, rest));
        let Ok(uri) = rewrite::with_path(request.uri(), &path) else { return false };
        *request.uri_mut() = uri;
        request
            .extensions_mut()
            .insert(Mounted { prefix: prefix(mount).to_owned(), has_host: mount.host.is_some() });
        true
    }
}

fn prefix(mount: &Mount) -> &str {
    mount.prefix.as_deref().unwrap_or_default().trim_end_matches('/')
}

/// The rest of a path that the mount covers, without a first slash. Only a mounted host takes the core's own paths.
fn below<'a>(mount: &Mount, host: &str, path: &'a str) -> Option<&'a str> {
    let is_covered = match &mount.host {
        Some(mounted) => mounted.eq_ignore_ascii_case(host),
        None => {
            mount.prefix.is_some()
                && !path.starts_with("/api/v1/")
                && path != "/v2"
                && !path.starts_with("/v2/")
        }
    };
    let rest = path.strip_prefix(prefix(mount)).filter(|_| is_covered)?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// Our path below a repository for that of Nexus or Artifactory. Pure.
fn own_path(plugin: &str, path: &str) -> String {
    match plugin {
        "static" => format!("file/{path}"),
        "yum" => format!("repo/{path}"),
        // Nexus has the index at the top, and crates beside it.
        "cargo" if path.starts_with("crates/") => format!("api/v1/{path}"),
        "cargo" if path.starts_with("v1/crates/") => format!("api/{path}"),
        "cargo" if !path.starts_with("index/") && !path.starts_with("api/") => format!("index/{path}"),
        "pypi" if !path.starts_with("simple/") => python_path(path).unwrap_or_else(|| path.to_owned()),
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::own_path;

    #[test]
    fn the_paths_of_other_servers_become_ours() {
        for (plugin, theirs, ours) in [
            ("npm", "@s/p/-/@s/p-1.0.0.tgz", "@s/p/-/@s/p-1.0.0.tgz"),
            ("static", "file/a", "file/file/a"),
            ("cargo", "se/rd/serde", "index/se/rd/serde"),
            ("cargo", "index/config.json", "index/config.json"),
            ("cargo", "crates/a/1.0.0/download", "api/v1/crates/a/1.0.0/download"),
            (
                "pypi",
                "packages/a-b/1/A_b-1-2-py3-none-any.whl.metadata",
                "simple/a-b/A_b-1-2-py3-none-any.whl.metadata",
            ),
            ("pypi", "packages/packages/0a/1b/2c/a.b-2fa-1.0.tar.gz", "simple/a-b-2fa/a.b-2fa-1.0.tar.gz"),
            ("pypi", "simple/a-1/", "simple/a-1/"),
            ("pypi", "", ""),
        ] {
            assert_eq!(own_path(plugin, theirs), ours);
        }
    }
}

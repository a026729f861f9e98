//! The headers between core and plugin that a forwarded request and a remembered index both depend on.

use gossamer_oci::PluginName;
use gossamer_policy::Mount;
use gossamer_server_base::headers::{BASE_URL, REPOSITORY_URL, escape};
use http::request::Parts;
use http::{HeaderName, HeaderValue};

use super::input::{Mounted, used_url};

/// What a group says of each of its members, for `explain`.
pub(super) const MEMBERS: &str = "gossamer-members";

/// What a plugin is told of the guards and the admission policy.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Judging {
    /// Who must see a file before the client does.
    pub(super) judge: Option<&'static str>,
    /// The state of what guards leave out of indexes.
    pub(super) hiding: Option<String>,
}

/// The headers with the URLs by which the client has reached the plugin and the repository.
pub(super) fn urls(head: &Parts, plugin: &PluginName) -> Vec<(HeaderName, HeaderValue)> {
    let Some(used) = used_url(&head.uri, &head.headers, &head.extensions) else { return Vec::new() };
    let base = match head.extensions.get::<Mount>() {
        Some(mount) => format!("{used}{}", mount.prefix.as_deref().unwrap_or_default().trim_end_matches('/')),
        None => format!("{used}/artifacts/{plugin}"),
    };
    let mut urls = vec![(BASE_URL, escape(&base))];
    if let Some(Mounted { prefix, .. }) = head.extensions.get() {
        urls.push((REPOSITORY_URL, escape(&format!("{used}{prefix}"))));
    }
    urls
}

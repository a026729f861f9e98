//! What `gossamer doctor` says about the proxies and credentials of a process. It names hosts, never users or passwords.

use crate::netrc::Netrc;
use crate::{Client, Settings};

const UNUSED_ADVICE: &str = "No repository gets these. Run `gossamer upgrade` with this variable while the registry is \
    stopped, or give them with `gossamer repo set --upstream-user`. Then remove the variable.";

const PROXY_ADVICE: &str = "Requests that are meant for it go to their hosts directly, or fail. Write \
    http://USER:PASSWORD@HOST:PORT with special characters percent-encoded, and restart the process.";

impl Client {
    /// For a process that fetches for repositories: its own logins, and the proxies that cannot be used. `finding`
    /// makes one of a cause, its evidence and advice. Blocks.
    pub fn findings<F>(&self, finding: impl Fn(&str, Vec<String>, &str) -> F) -> Vec<F> {
        let mut unused = Vec::new();
        if let Some(path) = self.routes.settings.netrc_path() {
            let netrc = Netrc::parse(&gossamer_disk::text::read(path).unwrap_or_default());
            unused.extend(netrc.0.iter().map(|entry| format!("{} in {}", entry.name(), path.display())));
        }
        let proxy =
            Settings::unusable_proxy().map(|name| format!("{name} is not the URL of an http or https proxy"));
        // Warning `login-unused`: A core or a format has logins in `GOSSAMER_NETRC`, which serve no repository.
        // Warning `proxy-invalid`: `HTTPS_PROXY` or a similar variable is not the URL of an http or https proxy.
        // Requests go directly to their hosts, or fail.
        let all =
            [("login-unused", unused, UNUSED_ADVICE), ("proxy-invalid", Vec::from_iter(proxy), PROXY_ADVICE)];
        let found = all.into_iter().filter(|(_, evidence, _)| !evidence.is_empty());
        found.map(|(cause, evidence, advice)| finding(cause, evidence, advice)).collect()
    }
}

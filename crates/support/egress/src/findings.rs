//! What `gossamer doctor` says about the proxies and credentials of a process. It names hosts, never users or passwords.

use crate::netrc::Netrc;
use crate::{Client, Settings};

const UNBOUND_ADVICE: &str = "No repository gets these. Add `repositories PATTERN,PATTERN` \
    to each login, and a file `repositories` beside each certificate; docs/reference/older-ways.md has examples.";

const INVALID_ADVICE: &str =
    "Correct the file, which needs no restart. Until then no repository gets these logins.";

const PROXY_ADVICE: &str = "Requests that are meant for it go to their hosts directly, or fail. Write \
    http://USER:PASSWORD@HOST:PORT with special characters percent-encoded, and restart the process.";

impl Client {
    /// The credentials that are bound to no repository, and the logins and proxies that cannot be used. `finding`
    /// makes one of a cause, its evidence and advice. Blocks.
    pub fn findings<F>(&self, finding: impl Fn(&str, Vec<String>, &str) -> F) -> Vec<F> {
        let settings = &self.routes.settings;
        let mut unbound = Vec::new();
        let mut invalid = Vec::new();
        if let Some(path) = settings.netrc_path() {
            let file = path.display();
            match gossamer_disk::text::read(path).map(|text| Netrc::parse(&text)) {
                Ok(netrc) => {
                    unbound.extend(netrc.unbound().map(|name| format!("{name} in {file}")));
                    invalid.extend(netrc.invalid().map(|(name, why)| format!("{name} in {file}: {why}")));
                }
                Err(error) => invalid.push(format!("cannot read {file}: {error}")),
            }
        }
        unbound
            .extend(settings.unbound_certificates().map(|host| format!("the client certificate for {host}")));
        let proxy =
            Settings::unusable_proxy().map(|name| format!("{name} is not the URL of an http or https proxy"));
        // Warning `login-invalid`: The file of logins for upstreams cannot be read, or binds a login to repositories in
        // a way that cannot be understood.
        // Warning `login-unbound`: A login or a client certificate for an upstream names no repository, so none gets it.
        // Bind it to the repositories that need it.
        // Warning `proxy-invalid`: `HTTPS_PROXY` or a similar variable is not the URL of an http or https proxy.
        // Requests go directly to their hosts, or fail.
        let all = [
            ("login-invalid", invalid, INVALID_ADVICE),
            ("login-unbound", unbound, UNBOUND_ADVICE),
            ("proxy-invalid", Vec::from_iter(proxy), PROXY_ADVICE),
        ];
        let found = all.into_iter().filter(|(_, evidence, _)| !evidence.is_empty());
        found.map(|(cause, evidence, advice)| finding(cause, evidence, advice)).collect()
    }
}

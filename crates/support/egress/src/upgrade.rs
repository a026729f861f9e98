//! Which logins and client certificates of a process 0.4.0 gave to which repository, so that an upgrade can store them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;

use url::Url;

use crate::binding::Binding;
use crate::netrc::{Entry, Netrc};
use crate::settings::{CertificateFiles, entries};
use crate::{InvalidSettings, OwnUpstream};

/// What was in `GOSSAMER_NETRC` and `GOSSAMER_EGRESS_CERTS`.
#[derive(Default)]
pub struct ProcessLogins {
    netrc: Netrc,
    file: String,
    certificates: Vec<ClientCertificate>,
    /// The names of those that a repository has got.
    taken: RefCell<BTreeSet<String>>,
}

struct ClientCertificate {
    /// `HOST` or `HOST:PORT`.
    server: String,
    chain: String,
    key: String,
    binding: Option<Binding>,
}

#[derive(Clone, Copy)]
struct Repository<'a> {
    name: &'a str,
    is_of_team: bool,
}

impl Repository<'_> {
    /// A cache of images has one login for all its names, so the binding must cover them all.
    fn is_covered_by(self, binding: &Binding) -> bool {
        if self.name.starts_with("artifacts/") {
            return binding.covers(self.name);
        }
        ["0", "z/0/z"].iter().all(|below| binding.covers(&format!("{}/{below}", self.name)))
    }
}

impl ProcessLogins {
    /// Blocks.
    pub fn read(netrc: Option<&Path>, certificates: Option<&Path>) -> Result<Self, InvalidSettings> {
        let mut logins = Self::default();
        if let Some(path) = netrc {
            let text =
                gossamer_disk::text::read(path).map_err(InvalidSettings::in_file("the logins", path))?;
            logins.netrc = Netrc::parse(&text);
            logins.file = path.display().to_string();
        }
        let Some(directory) = certificates else { return Ok(logins) };
        for (server, path) in
            entries(directory).map_err(InvalidSettings::in_file("the certificates", directory))?
        {
            let files =
                CertificateFiles::read(&path).map_err(InvalidSettings::in_file("the certificates", &path))?;
            let binding = files.patterns.as_deref().map(|text| {
                let lines = text.lines().filter_map(|line| line.split('#').next());
                Binding::of(
                    lines.flat_map(|line| line.split([',', ' ', '\t'])).filter(|word| !word.is_empty()),
                )
            });
            let binding = binding.transpose().map_err(InvalidSettings::in_file("the certificates", &path))?;
            if !files.chain.is_empty() {
                let server = server.to_ascii_lowercase();
                logins.certificates.push(ClientCertificate {
                    server,
                    chain: files.chain,
                    key: files.key,
                    binding,
                });
            }
        }
        Ok(logins)
    }

    /// What a repository has got for the servers of these URLs, and what is bound to it for others. What was not bound may
    /// have served any redirect, but nothing tells where those led.
    pub fn take_for(&self, name: &str, is_of_team: bool, urls: &[Url]) -> Vec<OwnUpstream> {
        let repository = Repository { name, is_of_team };
        let is_bound =
            |binding: Option<&Binding>| binding.is_some_and(|binding| repository.is_covered_by(binding));
        let hosts = self
            .netrc
            .0
            .iter()
            .filter(|entry| is_bound(entry.binding()))
            .filter_map(|entry| entry.host.as_ref());
        let servers =
            self.certificates.iter().filter(|it| is_bound(it.binding.as_ref())).map(|it| &it.server);
        let others =
            hosts.chain(servers).filter_map(|server| format!("https://{server}").parse::<Url>().ok());
        let is_new = |other: &Url| urls.iter().all(|url| url.host_str() != other.host_str());
        let mut found = Vec::new();
        for (url, is_upstream) in
            urls.iter().map(|url| (url.clone(), true)).chain(others.filter(is_new).map(|url| (url, false)))
        {
            let mut server = OwnUpstream { url: url.to_string(), ..OwnUpstream::default() };
            if let Some(entry) = self.login(repository, &url, is_upstream) {
                self.taken.borrow_mut().insert(self.name_of(entry));
                server.username = Some(entry.login.user.clone());
                server.secret = Some(entry.login.password.clone());
            }
            if let Some(certificate) = self.certificate(repository, &url) {
                self.taken.borrow_mut().insert(certificate.name());
                server.client_certificate = Some(certificate.chain.clone());
                server.client_key = Some(certificate.key.clone());
            }
            if server.secret.is_some() || server.client_key.is_some() {
                found.push(server);
            }
        }
        found
    }

    /// Names those that no repository has got from any of these processes.
    pub fn unused<'a>(processes: impl Iterator<Item = &'a Self> + Clone) -> BTreeSet<String> {
        let mut unused = BTreeSet::new();
        for process in processes.clone() {
            unused.extend(process.netrc.0.iter().map(|entry| process.name_of(entry)));
            unused.extend(process.certificates.iter().map(ClientCertificate::name));
        }
        processes.for_each(|process| unused.retain(|name| !process.taken.borrow().contains(name)));
        unused
    }

    /// The host's entries came before those of `default`, and among each a bound one before an unbound one.
    fn login(&self, repository: Repository<'_>, url: &Url, has_default: bool) -> Option<&Entry> {
        let find = |host: Option<&str>| {
            let entries =
                || self.netrc.0.iter().filter(|entry| entry.is_for(host) && !entry.login.password.is_empty());
            let bound = entries()
                .find(|entry| entry.binding().is_some_and(|binding| repository.is_covered_by(binding)));
            bound.or_else(|| entries().find(|entry| entry.is_unbound() && !repository.is_of_team))
        };
        find(Some(url.host_str()?)).or_else(|| if has_default { find(None) } else { None })
    }

    fn certificate(&self, repository: Repository<'_>, url: &Url) -> Option<&ClientCertificate> {
        let host = url.host_str()?;
        let find = |server: &str| self.certificates.iter().find(|certificate| certificate.server == server);
        let certificate = find(&format!("{host}:{}", url.port_or_known_default()?)).or_else(|| find(host))?;
        let binding = certificate.binding.as_ref();
        let may_present = binding.map_or(!repository.is_of_team, |binding| repository.is_covered_by(binding));
        (may_present && url.scheme() == "https").then_some(certificate)
    }

    fn name_of(&self, entry: &Entry) -> String {
        format!("{} of {}", entry.name(), self.file)
    }
}

impl ClientCertificate {
    fn name(&self) -> String {
        format!("the client certificate for {}", self.server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_gets_the_logins_that_it_has_used_and_no_other() {
        let netrc = Netrc::parse(
            "machine a.example login common password p
            machine a.example login shop password p repositories artifacts/yum/shop/**
            machine cdn.example login cdn password p repositories artifacts/yum/shop/**
            machine hub.example login part password p repositories hub/shop/**
            machine idle.example login idle password p",
        );
        let logins = ProcessLogins { netrc, ..ProcessLogins::default() };
        for (repository, is_of_team, url, expected) in [
            ("artifacts/yum/shop", true, "https://a.example/os", "shop cdn"),
            ("artifacts/yum/os", false, "rsync://a.example/os", "common"),
            ("artifacts/yum/blog", true, "https://a.example/os", ""),
            ("artifacts/yum/os", false, "https://b.example/os", ""),
            ("hub", false, "https://hub.example", ""),
        ] {
            let got = logins.take_for(repository, is_of_team, &[url.parse().unwrap()]);
            let users: Vec<_> = got.into_iter().filter_map(|server| server.username).collect();
            assert_eq!(users.join(" "), expected, "{repository} {url}");
        }
        let unused = Vec::from_iter(ProcessLogins::unused([&logins].into_iter()));
        assert!(
            unused.len() == 2 && unused[0].contains("hub.example") && unused[1].contains("idle.example"),
            "{unused:?}"
        );
    }
}

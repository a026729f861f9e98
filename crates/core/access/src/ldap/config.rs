//! The entries of `[[access.ldap]]`.

use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;

use serde::Deserialize;
use url::{Host, Url};

/// Each gets a second before the next is asked, and a login has five.
const URLS_MAX: usize = 4;

const RECHECK_SECONDS: NonZeroU32 = NonZeroU32::new(300).unwrap();

/// A directory whose users log in with their password.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// Your name for the directory, as in the principals `ldap/NAME/USER` and `group/NAME/GROUP`. Example:
    /// `"company"`.
    pub name: String,
    /// Which attributes have names, groups and the state of an account. Example: `"openldap"`.
    pub kind: Kind,
    /// Up to four servers with the same entries. `ldaps://` uses TLS, and `ldap://` StartTLS. Only a loopback address
    /// without `ca` and `certificate` is reached without encryption. Example: `["ldaps://ldap.example.org"]`.
    pub urls: Vec<Url>,
    /// The entry below which users and groups are searched. Example: `"dc=example,dc=org"`.
    pub base: String,
    /// The entry below which groups are searched, in place of `base`. Example: `"ou=groups,dc=example,dc=org"`.
    pub group_base: Option<String>,
    /// Only the users who match this LDAP filter may log in. Example: `"(employeeType=staff)"`.
    pub filter: Option<String>,
    /// The attribute with a user's name, which users must not be able to change. Without this key, it is `uid`, or in
    /// Active Directory `sAMAccountName`. Example: `"cn"`.
    pub name_attribute: Option<String>,
    /// The service account with which the core searches. Without this key, it searches anonymously. Example:
    /// `"cn=gossamer,dc=example,dc=org"`.
    pub bind_dn: Option<String>,
    /// A file whose first line is the service account's password. The core reads the file for every use. Example:
    /// `"/run/secrets/ldap"`.
    pub bind_password_file: Option<PathBuf>,
    /// A PEM file with the certificate authorities to trust for the servers, in place of the system's. Example:
    /// `"/etc/gossamer/ldap-ca.pem"`.
    pub ca: Option<PathBuf>,
    /// A PEM file with a client certificate, if the servers demand one. Example: `"/etc/gossamer/ldap-client.pem"`.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the key of that certificate. Example: `"/etc/gossamer/ldap-client.key"`.
    pub key: Option<PathBuf>,
    /// How often the core asks the directory whether each user may still log in, and which groups they have. It
    /// remembers a right password for as long, and for five minutes at most.
    #[serde(default = "default_recheck_seconds")]
    pub recheck_seconds: NonZeroU32,
    /// How long a user's sessions and access tokens keep working after the directory last confirmed the user.
    #[serde(default = "default_unconfirmed_seconds_max")]
    pub unconfirmed_seconds_max: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Kind {
    Openldap,
    ActiveDirectory,
}

impl Config {
    pub(super) fn check(&self) -> Result<(), String> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        let is_word = |text: &str| !text.is_empty() && text.bytes().all(is_plain);
        let bases = [Some(&self.base), self.group_base.as_ref()];
        let mistakes = [
            (!is_word(&self.name), "a name may contain only letters, digits, - and _"),
            (!(1..=URLS_MAX).contains(&self.urls.len()), "urls must name one to four servers"),
            (
                !self.urls.iter().all(is_server),
                "each of urls must be ldaps://HOST or ldap://HOST, with a port if needed and nothing else. HOST is a \
                 name or an IPv4 address",
            ),
            (
                bases.into_iter().flatten().any(|base| !base.contains('=')),
                "base and group_base must be DNs, such as dc=example,dc=org",
            ),
            (
                self.filter.as_ref().is_some_and(|filter| !is_filter(filter)),
                "filter must be one LDAP filter in parentheses, such as (employeeType=staff)",
            ),
            (
                self.filter.as_ref().is_some_and(|filter| has_placeholder(filter)),
                "filter takes no placeholder for the user's name, which is searched in name_attribute",
            ),
            (!self.name_attribute.as_deref().is_none_or(is_word), "name_attribute must name one attribute"),
            (self.bind_dn.as_ref().is_some_and(|dn| dn.trim().is_empty()), "bind_dn is empty"),
            (
                self.bind_dn.is_some() != self.bind_password_file.is_some(),
                "a service account needs both bind_dn and bind_password_file",
            ),
            (
                self.certificate.is_some() != self.key.is_some(),
                "a client certificate needs both certificate and key",
            ),
            (
                self.unconfirmed_seconds_max <= self.recheck_seconds.get(),
                "unconfirmed_seconds_max must be more than recheck_seconds",
            ),
        ];
        match mistakes.into_iter().find(|(applies, _)| *applies) {
            Some((_, mistake)) => Err(mistake.to_owned()),
            None => Ok(()),
        }
    }

    /// Its DN and its password.
    pub(super) fn service_account(&self) -> Result<Option<(&str, String)>, String> {
        let Some((dn, path)) = self.bind_dn.as_deref().zip(self.bind_password_file.as_ref()) else {
            return Ok(None);
        };
        let text = gossamer_disk::text::read(path);
        let text = text.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        match text.lines().next() {
            Some(password) if !password.is_empty() => Ok(Some((dn, password.to_owned()))),
            Some(_) | None => Err(format!("the first line of {} is empty", path.display())),
        }
    }

    /// Whether the server is reached without TLS.
    pub(super) fn is_plain(&self, url: &Url) -> bool {
        let host = url.host_str().unwrap_or_default();
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
        url.scheme() == "ldap" && is_loopback && self.ca.is_none() && self.certificate.is_none()
    }

    pub(super) fn name_attribute(&self) -> &str {
        self.name_attribute.as_deref().unwrap_or(match self.kind {
            Kind::Openldap => "uid",
            Kind::ActiveDirectory => "sAMAccountName",
        })
    }

    pub(super) fn group_base(&self) -> &str {
        self.group_base.as_deref().unwrap_or(&self.base)
    }
}

/// `ldap3` cannot check a certificate for an IPv6 address.
fn is_server(url: &Url) -> bool {
    let has_host = matches!(url.host(), Some(Host::Domain(name)) if !name.is_empty());
    let has_more = !url.username().is_empty()
        || url.password().is_some()
        || !["", "/"].contains(&url.path())
        || url.query().is_some();
    ["ldap", "ldaps"].contains(&url.scheme()) && has_host && !has_more
}

fn is_filter(text: &str) -> bool {
    text.starts_with('(') && ldap3::parse_filter(text).is_ok()
}

/// Other programs put the name in its place. Here it would match nobody.
fn has_placeholder(filter: &str) -> bool {
    ["=%s", "=%u", "={", "=${"].iter().any(|placeholder| filter.contains(placeholder))
}

fn default_recheck_seconds() -> NonZeroU32 {
    RECHECK_SECONDS
}

fn default_unconfirmed_seconds_max() -> u32 {
    14 * 24 * 60 * 60
}

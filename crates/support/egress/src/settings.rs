//! What the operator sets for all outgoing requests of a process: proxies, certificates and credentials.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs};

use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use url::Url;

use crate::binding;
use crate::netrc::Netrc;
use crate::{InvalidTrust, Trust, is_loopback};

/// Variable `GOSSAMER_EGRESS_CERTS`: A directory of certificates for upstreams, laid out like Docker's `certs.d`: it
/// has a directory for each `HOST` or `HOST:PORT`, with certificate authorities. A client certificate there serves only
/// requests that are for no repository.
const CERTS: &str = "GOSSAMER_EGRESS_CERTS";
/// Variable `GOSSAMER_NETRC`: A file with the logins for imports, installs of plugins and feeds of advisories, in lines such as
/// `machine mirror.example.org login ada password secret`.
const NETRC: &str = "GOSSAMER_NETRC";
const PROXIES: [&str; 6] =
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The default has no proxy, no certificate and no credentials. Cheap to clone.
#[derive(Clone, Default)]
pub struct Settings {
    proxies: Option<Arc<Matcher>>,
    /// By `host` or `host:port`.
    hosts: Arc<BTreeMap<String, Certificates>>,
    netrc: Option<PathBuf>,
    is_loopback_direct: bool,
    /// For whom requests are made. Only without one do they get the credentials of the process.
    pub(crate) repository: Option<Arc<str>>,
    /// A team gets no credentials of the process.
    pub(crate) is_of_team: bool,
}

/// What is in the directory of one host.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    pub(crate) trust: Option<Trust>,
    /// The client's certificate.
    own: Option<Arc<dyn ResolvesClientCert>>,
    user: User,
}

/// Who may present a client's certificate.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum User {
    #[default]
    Process,
    /// The one repository that has these settings.
    Repository,
    /// It has been bound to repositories, which take it only from their settings now.
    Nobody,
}

/// A client's certificate that is read again for each connection, so that a new one needs no restart.
#[derive(Debug)]
struct Rotated {
    directory: PathBuf,
    /// For the moment in which only one of certificate and key has been replaced.
    first: Arc<dyn ResolvesClientCert>,
}

/// A variable of the environment cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {what}")]
pub struct InvalidSettings {
    what: String,
    source: Cause,
}

// === impl Settings ===

impl Settings {
    /// Reads `HTTPS_PROXY` and its relatives, `GOSSAMER_EGRESS_CERTS` and `GOSSAMER_NETRC`. Blocks.
    pub fn from_env() -> Result<Self, InvalidSettings> {
        let hosts = variable(CERTS).map(|directory| hosts(Path::new(&directory))).transpose()?;
        let proxies = Some(Arc::new(Matcher::from_env()));
        Self { proxies, hosts: Arc::new(hosts.unwrap_or_default()), ..Self::default() }.netrc_in(NETRC)
    }

    /// Takes credentials from the file that this variable names, if it is set.
    fn netrc_in(self, name: &str) -> Result<Self, InvalidSettings> {
        let Some(path) = variable(name).map(PathBuf::from) else { return Ok(self) };
        gossamer_disk::text::read(&path).map_err(InvalidSettings::in_file(name, &path))?;
        Ok(Self { netrc: Some(path), ..self })
    }

    /// Uses these texts in PEM format for the host of `url`, unless all are empty: authorities to trust, and the
    /// client's certificate and key.
    pub fn certificates_for(
        self,
        url: &Url,
        authorities: &str,
        chain: &str,
        key: &str,
    ) -> Result<Self, InvalidSettings> {
        if [authorities, chain, key].concat().is_empty() {
            return Ok(self);
        }
        let host = host_and_port(url);
        let certificates = Certificates::parse(authorities, chain, key)
            .map_err(|error| InvalidSettings::new(&format!("the certificates for {host}"), error))?;
        let mut hosts = Arc::unwrap_or_clone(self.hosts);
        hosts.insert(host, certificates);
        Ok(Self { hosts: Arc::new(hosts), ..self })
    }

    /// For requests to this URL's origin alone. What a repository has takes the place of the process's.
    pub(crate) fn with_own_certificates(
        &self,
        url: &Url,
        trust: Option<Trust>,
        identity: Option<CertifiedKey>,
    ) -> Result<Self, InvalidTrust> {
        let mut certificates = self.certificates(url).map(|(_, common)| common.clone()).unwrap_or_default();
        certificates.trust = trust.or(certificates.trust);
        if let Some(identity) = identity {
            let trust = certificates.trust.or_else(Trust::of_process).map_or_else(Trust::of_system, Ok)?;
            certificates.trust = Some(trust);
            certificates.own = Some(Arc::new(SingleCertAndKey::from(identity)));
            certificates.user = User::Repository;
        }
        Ok(Self { hosts: Arc::new([(host_and_port(url), certificates)].into()), ..self.clone() })
    }

    /// For a team's request that is for no repository, and so gets no credentials.
    #[must_use]
    pub fn without_logins(self) -> Self {
        Self { repository: None, is_of_team: true, ..self }
    }

    /// Never sends requests for this machine to a proxy, not even to one on this machine.
    #[must_use]
    pub fn loopback_direct(self) -> Self {
        Self { is_loopback_direct: true, ..self }
    }

    /// Whether requests for this URL go to a proxy.
    pub fn is_proxied(&self, url: &Url) -> bool {
        self.proxy(url).is_some()
    }

    pub(crate) fn proxy(&self, url: &Url) -> Option<Intercept> {
        let origin = url.origin().ascii_serialization().parse().ok()?;
        let proxy = self.proxies.as_ref()?.intercept(&origin)?;
        let is_here = || proxy.uri().to_string().parse().is_ok_and(|proxy| is_loopback(&proxy));
        (!is_loopback(url) || !self.is_loopback_direct && is_here()).then_some(proxy)
    }

    /// The name of the proxy's variable that is set to something which is no proxy, if there is one.
    pub(crate) fn unusable_proxy() -> Option<&'static str> {
        let anywhere = http::Uri::from_static("https://example.org");
        PROXIES.into_iter().find(|name| {
            variable(name).is_some_and(|value| {
                let proxy = Matcher::builder()
                    .all(value.to_string_lossy().as_ref())
                    .build_lossy()
                    .intercept(&anywhere);
                // A `#` or `/` in a password leaves a port that is no number, which only `Url` notices.
                let url = proxy.and_then(|proxy| Url::parse(&proxy.uri().to_string()).ok());
                !url.is_some_and(|url| matches!(url.scheme(), "http" | "https"))
            })
        })
    }

    pub(crate) fn certificates(&self, url: &Url) -> Option<(&String, &Certificates)> {
        let host = url.host_str()?;
        let with_port = format!("{host}:{}", url.port_or_known_default()?);
        self.hosts.get_key_value(&with_port).or_else(|| self.hosts.get_key_value(host))
    }

    /// The credentials of the process are for the operator's own requests, such as those of an import.
    pub(crate) fn takes_those_of_process(&self) -> bool {
        self.repository.is_none() && !self.is_of_team
    }

    /// The client certificate for this URL, if the repository may present it.
    pub(crate) fn own_certificate(&self, url: &Url) -> Option<&Arc<dyn ResolvesClientCert>> {
        let (_, Certificates { own, user, .. }) = self.certificates(url)?;
        let may_present =
            *user == User::Repository || (*user == User::Process && self.takes_those_of_process());
        if may_present { own.as_ref() } else { None }
    }

    /// Says so if there is a client certificate for this URL that the repository may not present.
    pub(crate) fn withheld_certificate(&self, url: &Url) -> Option<String> {
        let (host, certificates) = self.certificates(url)?;
        let is_withheld =
            url.scheme() == "https" && certificates.own.is_some() && self.own_certificate(url).is_none();
        is_withheld.then(|| self.withholding(&format!("the client certificate for {host}")))
    }

    /// The sentence for an error message.
    pub(crate) fn withholding(&self, what: &str) -> String {
        let user = self.repository.as_deref().unwrap_or("this request");
        format!(
            "{what} was withheld from {user}, because a repository takes logins only from its settings: see `gossamer repo set --help`"
        )
    }

    pub(crate) fn netrc_path(&self) -> Option<&Path> {
        self.netrc.as_deref()
    }

    /// Read each time, so that a new password needs no restart.
    pub(crate) async fn netrc(&self) -> Result<Netrc, InvalidSettings> {
        let Some(path) = &self.netrc else { return Ok(Netrc::default()) };
        let text = tokio::fs::read(path).await.and_then(|bytes| gossamer_disk::text::decode(&bytes));
        Ok(Netrc::parse(&text.map_err(InvalidSettings::in_file("the credentials", path))?))
    }
}

fn host_and_port(url: &Url) -> String {
    format!("{}:{}", url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default())
}

fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

fn hosts(directory: &Path) -> Result<BTreeMap<String, Certificates>, InvalidSettings> {
    let mut hosts = BTreeMap::new();
    for (name, path) in entries(directory).map_err(InvalidSettings::in_file(CERTS, directory))? {
        let mut certificates = Certificates::read(&path).map_err(InvalidSettings::in_file(CERTS, &path))?;
        if let Some(first) = certificates.own {
            certificates.own = Some(Arc::new(Rotated { directory: path, first }));
        }
        hosts.insert(name.to_ascii_lowercase(), certificates);
    }
    Ok(hosts)
}

/// Without hidden entries, such as those of a Kubernetes volume.
pub(crate) fn entries(directory: &Path) -> std::io::Result<BTreeMap<String, PathBuf>> {
    let named = |entry: fs::DirEntry| (entry.file_name().to_string_lossy().into_owned(), entry.path());
    let mut all: BTreeMap<_, _> =
        fs::read_dir(directory)?.map(|entry| entry.map(named)).collect::<Result<_, _>>()?;
    all.retain(|name, _| !name.starts_with('.'));
    Ok(all)
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("hosts", &self.hosts.keys()).finish_non_exhaustive()
    }
}

// === impl CertificateFiles ===

/// The texts in the directory of one host, which has the layout of Docker's `certs.d`.
pub(crate) struct CertificateFiles {
    authorities: String,
    pub(crate) chain: String,
    pub(crate) key: String,
    /// The file with which 0.4.0 bound the client's certificate to repositories.
    pub(crate) patterns: Option<String>,
}

impl CertificateFiles {
    pub(crate) fn read(directory: &Path) -> Result<Self, Cause> {
        if !directory.is_dir() {
            return Err("it has a directory for each host, with ca.crt, or client.cert and client.key".into());
        }
        let (mut authorities, mut chain, mut key) = (String::new(), String::new(), String::new());
        let mut files = entries(directory)?;
        let patterns = files.remove(binding::KEYWORD).map(gossamer_disk::text::read).transpose()?;
        for (name, path) in files {
            let text = match name.rsplit_once('.') {
                Some((_, "crt")) => &mut authorities,
                Some((_, "cert")) if chain.is_empty() => &mut chain,
                Some((_, "key")) if key.is_empty() => &mut key,
                _ => {
                    return Err(format!(
                        "expected any number of *.crt, one *.cert and one *.key, not {name}"
                    )
                    .into());
                }
            };
            *text += &(gossamer_disk::text::read(path)? + "\n");
        }
        Ok(Self { authorities, chain, key, patterns })
    }
}

// === impl Certificates ===

impl Certificates {
    fn read(directory: &Path) -> Result<Self, Cause> {
        let CertificateFiles { authorities, chain, key, patterns } = CertificateFiles::read(directory)?;
        let user = if patterns.is_some() { User::Nobody } else { User::Process };
        Ok(Self { user, ..Self::parse(&authorities, &chain, &key)? })
    }

    fn parse(authorities: &str, chain: &str, key: &str) -> Result<Self, Cause> {
        let trust = (!authorities.is_empty()).then(|| Trust::also(authorities)).transpose()?;
        if chain.is_empty() != key.is_empty() {
            return Err("a client's certificate needs both a *.cert and a *.key".into());
        }
        if chain.is_empty() {
            return Ok(Self { trust, own: None, user: User::Process });
        }
        let certified = certified(chain, key)?;
        let trust = trust.or_else(Trust::of_process).map_or_else(Trust::of_system, Ok)?;
        Ok(Self {
            trust: Some(trust),
            own: Some(Arc::new(SingleCertAndKey::from(certified))),
            user: User::Process,
        })
    }
}

pub(crate) fn certified(chain: &str, key: &str) -> Result<CertifiedKey, Cause> {
    let certificates = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
        .map_err(|_| "its *.key has no key without a passphrase")?;
    Ok(CertifiedKey::from_der(certificates, key, &default_provider())?)
}

// === impl Rotated ===

impl ResolvesClientCert for Rotated {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let files = entries(&self.directory).unwrap_or_default();
        let read =
            |ending| gossamer_disk::text::read(files.iter().find(|(name, _)| name.ends_with(ending))?.1).ok();
        let current = read(".cert").zip(read(".key")).and_then(|(chain, key)| certified(&chain, &key).ok());
        current.map(Arc::new).or_else(|| self.first.resolve(issuers, schemes))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

// === impl InvalidSettings ===

impl InvalidSettings {
    pub(crate) fn new(what: &str, source: impl Into<Cause>) -> Self {
        Self { what: what.to_owned(), source: source.into() }
    }

    pub(crate) fn in_file<E: Into<Cause>>(what: &str, path: &Path) -> impl FnOnce(E) -> Self {
        let what = format!("{what}, {}", path.display());
        move |source| Self { what, source: source.into() }
    }
}

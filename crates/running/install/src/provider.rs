//! Providers: where plugins come from, and how a path at one becomes something to download.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gossamer_egress::{Client, Guard, Settings};
use gossamer_oci::{Digest, Reference, RepositoryName};
use url::{Host, Url};

use crate::config::Entry;
use crate::credentials::{Account, Credentials, Secret};
use crate::download::Remote;
use crate::git::Export;
use crate::go::Build;
use crate::go::names::LATEST;
use crate::objects;
use crate::registry::Registry;
use crate::{Error, Platform};

/// A place that has artifacts.
#[derive(Clone, Debug)]
pub(crate) enum Provider {
    Url { base: String, auth: Option<Secret> },
    File { directory: PathBuf, shown: String },
    Bucket { cloud: Cloud, bucket: String, endpoint: Option<Url>, region: Option<String>, account: Account },
    Git { url: String, shown: String, auth: Option<Secret> },
    Go { proxy: Option<Url>, auth: Option<Secret>, timeout: Duration },
    Oci { base: Url, auth: Option<Secret> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cloud {
    S3,
    Gcs,
}

/// An artifact that was found.
#[derive(Debug)]
pub(crate) struct Located {
    pub(crate) remote: Remote,
    /// The name of the file.
    pub(crate) file: String,
    /// What a name such as a tag meant, if that is known already.
    pub(crate) revision: Option<String>,
    /// Its digest, if the provider vouches for it.
    pub(crate) digest: Option<Digest>,
}

// === impl Provider ===

impl Provider {
    /// The text that identifies a path at this provider in the lock. It never has secrets.
    pub(crate) fn describe(&self, path: &str, reference: Option<&str>) -> String {
        match self {
            Self::Url { base, .. } => format!("{}/{path}", base.trim_end_matches('/')),
            Self::File { shown, .. } => format!("file:{}/{path}", shown.trim_end_matches('/')),
            Self::Bucket { cloud: Cloud::S3, bucket, .. } => format!("s3://{bucket}/{path}"),
            Self::Bucket { cloud: Cloud::Gcs, bucket, .. } => format!("gs://{bucket}/{path}"),
            Self::Git { shown, .. } => format!("git+{shown}@{}#{path}", reference.unwrap_or("HEAD")),
            Self::Go { proxy: None, .. } => format!("go:{path}@{}", reference.unwrap_or(LATEST)),
            Self::Go { proxy: Some(proxy), .. } => {
                format!("go+{}#{path}@{}", proxy.as_str().trim_end_matches('/'), reference.unwrap_or(LATEST))
            }
            Self::Oci { base, .. } => {
                let port = base.port().map(|port| format!(":{port}")).unwrap_or_default();
                format!("oci://{}{port}/{path}", base.host_str().unwrap_or_default())
            }
        }
    }
}

// === impl Entry ===

impl Entry {
    /// Finds the artifact for `platform`. `revision` is the one to use, if the lock has one.
    pub(crate) async fn locate(&self, platform: &Platform, revision: Option<&str>) -> Result<Located, Error> {
        let path = platform.fill(&self.path);
        let place = platform.fill(&self.provider.describe(&self.path, self.reference.as_deref()));
        let file = path.rsplit('/').next().unwrap_or_default().to_owned();
        let remote = match &self.provider {
            Provider::Url { auth, .. } => {
                let url: Url = place.parse().map_err(|error| Error::unsuitable(&place, error))?;
                let file = url.path_segments().and_then(|mut parts| parts.next_back()).unwrap_or_default();
                let file = file.to_owned();
                let http = client(&url).await?;
                let remote =
                    Remote::Http { http: Box::new(http), url, credentials: Credentials::of(auth.as_ref())? };
                return Ok(Located { remote, file, revision: None, digest: None });
            }
            Provider::File { directory, .. } => Remote::File(directory.join(&path)),
            Provider::Bucket { cloud, bucket, endpoint, region, account } => {
                let bucket = objects::Bucket { cloud: *cloud, name: bucket, region: region.as_deref() };
                Remote::Object { store: bucket.open(endpoint.as_ref(), account)?, path, place }
            }
            Provider::Git { url, auth, .. } => {
                let credentials = Credentials::of(auth.as_ref())?;
                let (reference, commit) = (self.reference.clone(), revision.map(str::to_owned));
                Remote::Git(Export { url: url.clone(), credentials, reference, commit, path, place })
            }
            Provider::Go { proxy, auth, timeout } => Remote::Go(Box::new(Build {
                proxy: proxy.clone(),
                credentials: Credentials::of(auth.as_ref())?,
                package: path,
                query: self.reference.as_deref().unwrap_or(LATEST).to_owned(),
                locked: revision
                    .map(str::parse)
                    .transpose()
                    .map_err(|reason| Error::unsuitable(&place, reason))?,
                platform: platform.clone(),
                timeout: *timeout,
                place: format!("{place} for {platform}"),
            })),
            Provider::Oci { base, auth } => {
                let registry = Registry::open(base, Credentials::of(auth.as_ref())?).await?;
                let (repository, reference) =
                    split(&path).map_err(|error| Error::unsuitable(&place, error))?;
                return Arc::new(registry).locate(repository, &reference, platform).await;
            }
        };
        Ok(Located { remote, file, revision: None, digest: None })
    }
}

/// Splits `repository:tag`, `repository@digest` and `repository:tag@digest`, in which the digest counts. Without either,
/// the tag is `latest`.
pub(crate) fn split(text: &str) -> Result<(RepositoryName, Reference), crate::Cause> {
    let (tagged, digest) =
        text.split_once('@').map_or((text, None), |(tagged, digest)| (tagged, Some(digest)));
    let (name, tag) =
        tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((tagged, "latest"));
    Ok((name.parse()?, digest.unwrap_or(tag).parse()?))
}

/// A client that may reach the host that the user names, wherever it is. Redirects may lead to the same host, to public
/// addresses, and to those in `GOSSAMER_EGRESS_ALLOW`.
pub(crate) async fn client(url: &Url) -> Result<Client, Error> {
    let settings =
        Settings::from_env().map_err(|error| Error::unsent(url.as_str())(error.into()))?.loopback_direct();
    let addresses: Vec<IpAddr> = match url.host() {
        Some(Host::Ipv4(address)) => vec![address.into()],
        Some(Host::Ipv6(address)) => vec![address.into()],
        Some(Host::Domain(name)) => {
            let found =
                tokio::net::lookup_host((name, url.port_or_known_default().unwrap_or_default())).await;
            match found {
                Err(_) if settings.is_proxied(url) => Vec::new(),
                found => found.map_err(Error::download(name))?.map(|address| address.ip()).collect(),
            }
        }
        None => return Err(Error::unsuitable(url.as_str(), "its URL has no host")),
    };
    let guard = Guard::from_env().map_err(|error| Error::unsuitable("GOSSAMER_EGRESS_ALLOW", error))?;
    Client::with(guard.and(addresses), settings).map_err(|error| Error::unsuitable(url.as_str(), error))
}

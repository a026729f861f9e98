//! A client of OCI registries: ours and others.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures::StreamExt as _;
use gossamer_egress::{MANIFEST_TYPES, RemoteRegistry};
use gossamer_oci::{Descriptor, Digest, Manifest, MediaType, Reference, RepositoryName};
use reqwest::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, LOCATION};
use reqwest::{Body, Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use tokio_util::io::ReaderStream;
use url::Url;

use crate::credentials::Credentials;
use crate::download::{Remote, Reply, range, reply};
use crate::provider::{Located, client};
use crate::{Error, Platform};

/// The annotation with the name of a file.
pub(crate) const TITLE: &str = "org.opencontainers.image.title";

/// A registry with one pair of credentials.
#[derive(Debug)]
pub(crate) struct Registry {
    remote: RemoteRegistry,
    base: Url,
}

/// The platforms of an image index.
#[derive(Deserialize)]
struct Index {
    manifests: Vec<Child>,
}

#[derive(Deserialize)]
struct Child {
    digest: Digest,
    platform: Option<ChildPlatform>,
}

#[derive(Deserialize)]
struct ChildPlatform {
    os: String,
    architecture: String,
}

// === impl Registry ===

impl Registry {
    pub(crate) async fn open(base: &Url, credentials: Option<Credentials>) -> Result<Self, Error> {
        let credentials = credentials.as_ref().map(Credentials::header);
        Ok(Self {
            remote: RemoteRegistry::new(client(base).await?, base.clone(), credentials).patient(),
            base: base.clone(),
        })
    }

    /// Finds the only layer of an artifact, in an index the one for `platform`.
    pub(crate) async fn locate(
        self: Arc<Self>,
        repository: RepositoryName,
        reference: &Reference,
        platform: &Platform,
    ) -> Result<Located, Error> {
        let place = format!("{repository} at {reference}");
        let (mut digest, mut manifest, content) = self.manifest(&repository, reference).await?;
        if !manifest.children().is_empty() {
            let index: Index =
                serde_json::from_slice(&content).map_err(|error| Error::unsuitable(&place, error))?;
            let child = index.manifests.into_iter().find(|child| child.is_for(platform));
            let child =
                child.ok_or_else(|| Error::unsuitable(&place, format!("it has nothing for {platform}")))?;
            (digest, manifest, _) = self.manifest(&repository, &Reference::Digest(child.digest)).await?;
        }
        let [layer] = manifest.layers() else {
            let reason = format!("it has {} layers instead of one", manifest.layers().len());
            return Err(Error::unsuitable(&place, reason));
        };
        let name = repository.as_str().rsplit('/').next().unwrap_or_default();
        let file = layer.annotations.get(TITLE).map_or(name, String::as_str).to_owned();
        let layer = layer.digest;
        let remote = Remote::Blob { registry: self, repository, digest: layer };
        Ok(Located { remote, file, revision: Some(digest.to_string()), digest: Some(layer) })
    }

    /// A manifest with its digest and its text.
    pub(crate) async fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<(Digest, Manifest, Vec<u8>), Error> {
        let place = format!("{}v2/{repository}/manifests/{reference}", self.base);
        let path = format!("/v2/{repository}/manifests/{reference}");
        let response =
            self.send(Method::GET, &path, |request| Ok(request.header(ACCEPT, MANIFEST_TYPES))).await?;
        let media_type: Option<MediaType> = header(response.headers(), CONTENT_TYPE.as_str())
            .and_then(|text| text.split(';').next()?.parse().ok());
        let content = read(reply(response, 0, &place)?, Manifest::SIZE_MAX, &place).await?;
        let digest = match reference {
            Reference::Tag(_) => Digest::sha256(&content),
            Reference::Digest(expected) => *expected,
        };
        if Digest::of(digest.algorithm(), &content) != digest {
            return Err(Error::unsuitable(&place, "the registry sent another manifest"));
        }
        let manifest = Manifest::parse(&content, media_type.as_ref());
        Ok((digest, manifest.map_err(|error| Error::unsuitable(&place, error))?, content))
    }

    pub(crate) async fn blob(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        from: u64,
    ) -> Result<Reply, Error> {
        let path = format!("/v2/{repository}/blobs/{digest}");
        let response = self.send(Method::GET, &path, |request| Ok(range(request, from, None))).await?;
        reply(response, from, &format!("{repository}@{digest}"))
    }

    /// The whole content of a small blob.
    pub(crate) async fn small_blob(
        &self,
        repository: &RepositoryName,
        blob: &Descriptor,
    ) -> Result<Vec<u8>, Error> {
        let place = format!("{repository}@{}", blob.digest);
        let content = read(self.blob(repository, &blob.digest, 0).await?, Manifest::SIZE_MAX, &place).await?;
        if Digest::of(blob.digest.algorithm(), &content) != blob.digest {
            return Err(Error::unsuitable(&place, "the registry sent another blob"));
        }
        Ok(content)
    }

    /// Uploads a file, unless the repository has it already.
    pub(crate) async fn push_blob(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        file: &Path,
    ) -> Result<(), Error> {
        let blob = format!("/v2/{repository}/blobs/{digest}");
        if self.send(Method::HEAD, &blob, Ok).await?.status() == StatusCode::OK {
            return Ok(());
        }
        let started = self.send(Method::POST, &format!("/v2/{repository}/blobs/uploads/"), Ok).await?;
        let place = format!("{}v2/{repository}", self.base);
        let started = expect(started, StatusCode::ACCEPTED, &place)?;
        let mut location = header(started.headers(), LOCATION.as_str())
            .and_then(|location| started.url().join(&location).ok())
            .ok_or_else(|| Error::unsuitable(&place, "the registry named no place for the upload"))?;
        location.query_pairs_mut().append_pair("digest", &digest.to_string());
        let body = |request: RequestBuilder| {
            let file = std::fs::File::open(file)?;
            let size = file.metadata()?.len();
            let stream = ReaderStream::with_capacity(tokio::fs::File::from_std(file), 256 << 10);
            Ok(request.header(CONTENT_LENGTH, size).body(Body::wrap_stream(stream)))
        };
        let stored = self.send(Method::PUT, location.as_str(), body).await?;
        expect(stored, StatusCode::CREATED, &place).map(drop)
    }

    pub(crate) async fn push_manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
        manifest: &str,
    ) -> Result<(), Error> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        let body = |request: RequestBuilder| {
            let media_type = gossamer_oci::media_type::IMAGE_MANIFEST;
            Ok(request.header(CONTENT_TYPE, media_type).body(manifest.to_owned()))
        };
        let stored = self.send(Method::PUT, &path, body).await?;
        expect(stored, StatusCode::CREATED, &format!("{}v2/{repository}", self.base)).map(drop)
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        finish: impl Fn(RequestBuilder) -> io::Result<RequestBuilder>,
    ) -> Result<Response, Error> {
        let place = self.base.join(path).map_err(|error| Error::unsuitable(path, error))?;
        self.remote.send(method, path, finish).await.map_err(Error::unsent(place.as_str()))
    }
}

fn header(headers: &HeaderMap, name: &str) -> Option<String> {
    headers.get(name)?.to_str().ok().map(str::to_owned)
}

fn expect(response: Response, status: StatusCode, place: &str) -> Result<Response, Error> {
    if response.status() == status {
        return Ok(response);
    }
    Err(Error::Refused { place: place.to_owned(), status: response.status().as_u16() })
}

async fn read(reply: Reply, bytes_max: usize, place: &str) -> Result<Vec<u8>, Error> {
    let mut body = reply.body;
    let mut content = Vec::new();
    while let Some(piece) = body.next().await {
        content.extend_from_slice(&piece.map_err(Error::download(place))?);
        if content.len() > bytes_max {
            return Err(Error::unsuitable(place, format!("the answer has more than {bytes_max} bytes")));
        }
    }
    Ok(content)
}

// === impl Child ===

impl Child {
    fn is_for(&self, platform: &Platform) -> bool {
        self.platform.as_ref().is_some_and(|ChildPlatform { os, architecture }| match platform {
            Platform::Any => false,
            Platform::Of { os: wanted_os, arch } => os == wanted_os && architecture == arch,
        })
    }
}

//! A client of OCI registries: ours and others.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures::StreamExt as _;
use gossamer_egress::RemoteRegistry;
use gossamer_oci::push::{BlobPush, Step};
use gossamer_oci::{Descriptor, Digest, Manifest, MediaType, Reference, RepositoryName};
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, LOCATION};
use reqwest::{Body, Method, RequestBuilder, Response};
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
        let response = self.remote.manifest(Method::GET, repository.as_str(), reference).await;
        let response = response.map_err(Error::unsent(&place))?;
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
        let place = format!("{repository}@{digest}");
        let response = self.remote.fetch(Method::GET, &path, move |request| range(request, from, None)).await;
        reply(response.map_err(Error::unsent(&place))?, from, &place)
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
        let mut push = BlobPush::new(repository.as_str(), *digest);
        while let Some(step) = push.step() {
            let content = push.wants_content().then_some(file);
            let body = |request| match content {
                Some(file) => with_file(request, file),
                None => Ok(request),
            };
            let answer = self.send_step(repository, &step, body).await?;
            push.advance(answer.status(), location(&answer).as_deref())
                .map_err(|error| Error::unsuitable(&self.place(repository), error))?;
        }
        Ok(())
    }

    pub(crate) async fn push_manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
        manifest: &str,
    ) -> Result<(), Error> {
        let step = Step::put_manifest(repository, reference, gossamer_oci::media_type::IMAGE_MANIFEST);
        self.send_step(repository, &step, |request| Ok(request.body(manifest.to_owned()))).await.map(drop)
    }

    /// Sends a step of a push. Any answer to a probe is accepted, since a registry may let us push but not pull.
    async fn send_step(
        &self,
        repository: &RepositoryName,
        step: &Step,
        body: impl Fn(RequestBuilder) -> io::Result<RequestBuilder>,
    ) -> Result<Response, Error> {
        let finish = |request: RequestBuilder| match &step.content_type {
            Some(content_type) => body(request.header(CONTENT_TYPE, content_type)),
            None => body(request),
        };
        let answer = self.send(step.method.clone(), &step.target, finish).await?;
        if step.is_probe() || answer.status() == step.success {
            return Ok(answer);
        }
        Err(Error::Refused { place: self.place(repository), status: answer.status().as_u16() })
    }

    fn place(&self, repository: &RepositoryName) -> String {
        format!("{}v2/{repository}", self.base)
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

/// The URL at which an upload continues. It may be on another host, to which [`RemoteRegistry`] sends no credentials.
fn location(answer: &Response) -> Option<String> {
    let mut url = answer.url().join(&header(answer.headers(), LOCATION.as_str())?).ok()?;
    url.set_fragment(None);
    Some(url.into())
}

/// Opens the file anew for each attempt.
fn with_file(request: RequestBuilder, file: &Path) -> io::Result<RequestBuilder> {
    let file = std::fs::File::open(file)?;
    let size = file.metadata()?.len();
    let stream = ReaderStream::with_capacity(tokio::fs::File::from_std(file), 256 << 10);
    Ok(request.header(CONTENT_LENGTH, size).body(Body::wrap_stream(stream)))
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

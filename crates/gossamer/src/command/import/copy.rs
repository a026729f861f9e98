//! Copies tags from another registry, with all that they refer to and all that refers to them.

use std::cell::Cell;
use std::fmt::Display;

use anyhow::Context as _;
use gossamer_egress::{RemoteRegistry, read};
use gossamer_oci::push::Step;
use gossamer_oci::{Algorithm, Descriptor, Digest, Manifest, MediaType};
use reqwest::header::{CONTENT_TYPE, IF_NONE_MATCH};
use reqwest::{Body, Method, Response};

use crate::api::Api;
use crate::command::transfer::{self, digest};

/// How deep indexes and referrers may be nested.
const DEPTH_MAX: u8 = 16;

pub(super) struct Copier<'a> {
    pub(super) source: RemoteRegistry,
    pub(super) target: &'a Api,
    overwrite: bool,
    /// Until the source shows that it lacks that API. Its referrers have tags then.
    has_referrers: Cell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Copied,
    Present,
    /// The tag points at something else here.
    Kept,
}

impl<'a> Copier<'a> {
    pub(super) fn new(source: RemoteRegistry, target: &'a Api, overwrite: bool) -> Self {
        Self { source, target, overwrite, has_referrers: Cell::new(true) }
    }

    pub(super) async fn tag(&self, repository: &str, tag: &str) -> anyhow::Result<Outcome> {
        let mut outcome = Outcome::Copied;
        if let Some(here) = self.digest_here(repository, tag).await? {
            let there = match digest(&succeeded(self.source.manifest(Method::HEAD, repository, &tag).await?)?)
            {
                Some(there) => there,
                None => Digest::sha256(&self.fetch(repository, &tag).await?.0),
            };
            outcome = self.compare(here, there);
            if outcome == Outcome::Present {
                self.referrers(repository, &here, 0).await?;
            }
        }
        if outcome == Outcome::Copied {
            self.manifest(repository, tag, 0).await?;
        }
        Ok(outcome)
    }

    /// What happens to a tag that both have.
    pub(super) fn compare(&self, here: Digest, there: Digest) -> Outcome {
        match (here == there, self.overwrite) {
            (true, _) => Outcome::Present,
            (false, true) => Outcome::Copied,
            (false, false) => Outcome::Kept,
        }
    }

    pub(super) async fn digest_here(
        &self,
        repository: &str,
        reference: &str,
    ) -> anyhow::Result<Option<Digest>> {
        transfer::resolve(self.target, repository, reference).await
    }

    pub(super) async fn fetch(
        &self,
        repository: &str,
        reference: &impl Display,
    ) -> anyhow::Result<(Vec<u8>, Manifest)> {
        let answer = succeeded(self.source.manifest(Method::GET, repository, reference).await?)?;
        let media_type: Option<MediaType> =
            answer.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.parse().ok());
        let content = read(answer, Manifest::SIZE_MAX).await?;
        let manifest = Manifest::parse(&content, media_type.as_ref())
            .context("the source's manifest cannot be stored")?;
        Ok((content.into(), manifest))
    }

    async fn manifest(&self, repository: &str, reference: &str, depth: u8) -> anyhow::Result<()> {
        anyhow::ensure!(depth < DEPTH_MAX, "its manifests are nested more than {DEPTH_MAX} deep");
        let (content, manifest) = self.fetch(repository, &reference).await?;
        for blob in manifest.blobs() {
            self.blob(repository, repository, blob)
                .await
                .with_context(|| format!("cannot copy {}", blob.digest))?;
        }
        for child in manifest.children() {
            self.by_digest(repository, &child.digest, depth).await?;
        }
        let digest = Digest::of(
            reference.parse().map_or(Algorithm::Sha256, |digest: Digest| digest.algorithm()),
            &content,
        );
        self.put(repository, reference, manifest.media_type().as_str(), content).await?;
        self.referrers(repository, &digest, depth).await
    }

    async fn by_digest(&self, repository: &str, digest: &Digest, depth: u8) -> anyhow::Result<()> {
        match self.digest_here(repository, &digest.to_string()).await? {
            Some(_) => Box::pin(self.referrers(repository, digest, depth + 1)).await,
            None => Box::pin(self.manifest(repository, &digest.to_string(), depth + 1)).await,
        }
    }

    async fn referrers(&self, repository: &str, subject: &Digest, depth: u8) -> anyhow::Result<()> {
        if !self.has_referrers.get() || depth >= DEPTH_MAX {
            return Ok(());
        }
        match self
            .source
            .list::<Descriptor>(&format!("/v2/{repository}/referrers/{subject}"), "manifests")
            .await?
        {
            Ok(referrers) => {
                for referrer in referrers {
                    self.by_digest(repository, &referrer.digest, depth).await?;
                }
            }
            Err(status) if matches!(status.as_u16(), 400 | 404..=406 | 501) => self.has_referrers.set(false),
            Err(status) => anyhow::bail!("the source answers {status} for its referrers"),
        }
        Ok(())
    }

    pub(super) async fn put(
        &self,
        repository: &str,
        reference: &str,
        media_type: &str,
        content: Vec<u8>,
    ) -> anyhow::Result<()> {
        let mut request = self.target.request_for(&Step::put_manifest(repository, reference, media_type));
        if !self.overwrite && !reference.contains(':') {
            request = request.header(IF_NONE_MATCH, "*");
        }
        self.target.send(request.body(content)).await.map(drop)
    }

    /// Streams a blob from the source, unless the target has it.
    pub(super) async fn blob(&self, from: &str, to: &str, blob: &Descriptor) -> anyhow::Result<()> {
        let content = async || {
            let answer =
                self.source.send(Method::GET, &format!("/v2/{from}/blobs/{}", blob.digest), Ok).await?;
            Ok(Body::wrap_stream(succeeded(answer)?.bytes_stream()))
        };
        transfer::push_blob(self.target, to, blob, content).await
    }
}

pub(super) fn succeeded(answer: Response) -> anyhow::Result<Response> {
    anyhow::ensure!(answer.status().is_success(), "the source answers {}", answer.status());
    Ok(answer)
}

//! Copies tags from another registry, with all that they refer to and all that refers to them.

use std::cell::Cell;
use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use futures::TryStreamExt as _;
use gossamer_egress::{
    MANIFEST_TYPES, RemoteRegistry, SendError, Status, is_manifest_type, read_error, read_manifest,
};
use gossamer_oci::push::Step;
use gossamer_oci::{Algorithm, Descriptor, Digest, Manifest, attachments};
use gossamer_server::api::PUSHED_HEADER;
use gossamer_settings::calls::DOCUMENT_HEADER;
use gossamer_settings::stub::is_stub;
use gossamer_settings::{Blobs, Encoded, Place};
use reqwest::header::{ACCEPT, IF_MATCH, IF_NONE_MATCH};
use reqwest::{Body, Method, RequestBuilder, Response, StatusCode};
use time::OffsetDateTime;

use super::dates;
use crate::api::Api;
use crate::command::transfer::{self, digest};

/// How deep indexes and referrers may be nested.
const DEPTH_MAX: u8 = 16;

/// What follows an image's digest in the tags of its attachments. The bare digest tags an index of referrers.
const ATTACHMENT_ENDINGS: [&str; 4] = [".sig", ".att", ".sbom", ""];

pub(super) struct Copier<'a> {
    pub(super) source: Rc<RemoteRegistry>,
    /// The path that precedes `/v2` at the source, and what precedes its names here.
    place: (String, String),
    pub(super) target: &'a Api,
    pub(super) overwrite: bool,
    /// When the tag was pushed, if the source's list says that.
    pub(super) pushed: Option<OffsetDateTime>,
    /// The repository into which a manifest was last copied.
    pub(super) changed: Cell<Option<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Copied,
    Present,
    /// The tag points at something else here.
    Kept,
}

pub(super) struct Fetched {
    digest: Digest,
    content: Vec<u8>,
    pub(super) manifest: Manifest,
    /// When it was pushed, if the source says that.
    pushed: Option<OffsetDateTime>,
}

/// The way through the manifests that one tag leads to.
struct Walk<'a> {
    copier: &'a Copier<'a>,
    repository: &'a str,
    /// The manifests that are here with all their parts.
    whole: HashSet<Digest>,
    /// Those of them whose referrers and subject have yet to be looked at, with their depth.
    open: Vec<(Digest, Option<Digest>, u8)>,
}

#[derive(Debug)]
pub(super) struct Refusal(pub(super) Status, pub(super) Option<String>);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the source answers {}", self.0)?;
        self.1.iter().try_for_each(|reason| write!(f, ": {reason}"))
    }
}

impl<'a> Copier<'a> {
    pub(super) fn new(source: RemoteRegistry, target: &'a Api, overwrite: bool) -> Self {
        Self::below(Rc::new(source), Default::default(), target, overwrite)
    }

    /// For one of the registries of a server that has several.
    pub(super) fn below(
        source: Rc<RemoteRegistry>,
        place: (String, String),
        target: &'a Api,
        overwrite: bool,
    ) -> Self {
        Self { source, place, target, overwrite, pushed: None, changed: Cell::default() }
    }

    /// The source's path for something of a repository.
    fn there(&self, repository: &str, rest: fmt::Arguments<'_>) -> String {
        let (root, prefix) = &self.place;
        format!("{root}/v2/{}/{rest}", repository.strip_prefix(prefix).unwrap_or(repository))
    }

    async fn manifest(
        &self,
        method: Method,
        repository: &str,
        reference: &str,
    ) -> Result<Response, SendError> {
        let path = self.there(repository, format_args!("manifests/{reference}"));
        self.source
            .fetch(method, &path, |request| {
                request.header(ACCEPT, MANIFEST_TYPES).header(PUSHED_HEADER, "?").header(DOCUMENT_HEADER, "1")
            })
            .await
    }

    /// Also returns what the tag names at the source. If it names `earlier` here, this command may move it.
    pub(super) async fn tag(
        &self,
        repository: &str,
        tag: &str,
        earlier: Option<Digest>,
    ) -> anyhow::Result<(Outcome, Digest)> {
        let mut walk = Walk { copier: self, repository, whole: HashSet::new(), open: Vec::new() };
        let here = self.digest_here(repository, tag).await?;
        if let Some(place) = Place::at(repository, tag)
            && let Some(copied) = self.settings(&place, here, earlier).await?
        {
            return Ok(copied);
        }
        if let Some(here) = here {
            let there = self.digest_there(repository, tag, here.algorithm()).await?;
            match self.compare(here, there) {
                // It may have got a signature since, or lost a blob.
                Outcome::Present => {
                    walk.by_digest(here, 0).await?;
                    return walk.related(tag).await.map(|()| (Outcome::Present, there));
                }
                Outcome::Kept if earlier != Some(here) => return Ok((Outcome::Kept, there)),
                Outcome::Kept | Outcome::Copied => {}
            }
        }
        let mut fetched = self.fetch(repository, tag).await?;
        fetched.pushed = self.pushed.or(fetched.pushed);
        let there = fetched.digest;
        walk.copy(fetched, Some((tag, here)), 0).await?;
        walk.related(tag).await.map(|()| (Outcome::Copied, there))
    }

    /// Like [`tag`](Self::tag), for the settings of a format, which are compared by their stubs. None for those of a plugin
    /// that keeps its own.
    async fn settings(
        &self,
        place: &Place,
        here: Option<Digest>,
        earlier: Option<Digest>,
    ) -> anyhow::Result<Option<(Outcome, Digest)>> {
        let (part, tag) = (place.part.as_str(), place.tag.as_str());
        let Fetched { content, manifest, .. } = self.fetch(part, tag).await?;
        anyhow::ensure!(
            !is_stub(&manifest),
            "the source has only a stub of these settings: import from the registry that has them"
        );
        if !place.is_meant_by(&manifest) {
            return Ok(None);
        }
        let mut blobs = Blobs::new();
        for layer in place.layers_needed(&manifest) {
            let path = self.there(part, format_args!("blobs/{}", layer.digest));
            let answer = succeeded(self.source.fetch(Method::GET, &path, |request| request).await?).await?;
            blobs.insert(
                layer.digest,
                gossamer_egress::read(answer, usize::try_from(layer.size)?).await?.to_vec(),
            );
        }
        let setting = place.read(&manifest, &content, &blobs);
        let there = place.stub(&setting).digest;
        match here.map(|here| self.compare(here, there)) {
            Some(Outcome::Present) => return Ok(Some((Outcome::Present, there))),
            Some(Outcome::Kept) if earlier != here => return Ok(Some((Outcome::Kept, there))),
            Some(Outcome::Kept | Outcome::Copied) | None => {}
        }
        self.put(part, (tag, here), Encoded::MEDIA_TYPE, place.document(&setting).content).await?;
        Ok(Some((Outcome::Copied, there)))
    }

    /// Copies an image to which no tag leads.
    pub(super) async fn untagged(&self, repository: &str, digest: Digest) -> anyhow::Result<Outcome> {
        Ok(self.walk_from(repository, digest).await?.0)
    }

    /// Copies an image without the rest of its repository, and so also the tags of its attachments, such as cosign's.
    pub(super) async fn named(&self, repository: &str, digest: Digest) -> anyhow::Result<Outcome> {
        let (mut outcome, visited) = self.walk_from(repository, digest).await?;
        let subjects = BTreeSet::from_iter(visited.iter().map(attachments::name_of));
        // Not every source lists the tags of attachments, and only a list shows those with a prefix.
        let listed =
            self.source.list::<String>(&self.there(repository, format_args!("tags/list")), "tags").await?;
        let is_attached = |tag: &String| {
            tag.parse()
                .is_ok_and(|tag| attachments::named_after(&tag).is_some_and(|it| subjects.contains(it)))
        };
        let mut tags: BTreeSet<_> = listed.unwrap_or_default().into_iter().filter(is_attached).collect();
        for subject in &subjects {
            tags.extend(ATTACHMENT_ENDINGS.map(|ending| format!("{subject}{ending}")));
        }
        for tag in tags {
            if self.manifest(Method::HEAD, repository, &tag).await?.status() == StatusCode::NOT_FOUND {
                continue;
            }
            let copied = self.tag(repository, &tag, None).await;
            if copied.with_context(|| format!("cannot copy its attachment {tag}"))?.0 == Outcome::Kept {
                outcome = Outcome::Kept;
            }
        }
        Ok(outcome)
    }

    /// Also returns all manifests that belong to the image.
    async fn walk_from(
        &self,
        repository: &str,
        digest: Digest,
    ) -> anyhow::Result<(Outcome, HashSet<Digest>)> {
        let is_here = self.digest_here(repository, &digest.to_string()).await?.is_some();
        let mut walk = Walk { copier: self, repository, whole: HashSet::new(), open: Vec::new() };
        walk.by_digest(digest, 0).await?;
        walk.related("").await?;
        Ok((if is_here { Outcome::Present } else { Outcome::Copied }, walk.whole))
    }

    /// Copies one manifest that a proxy has stored into a cache, with the blobs that the proxy can supply. Its
    /// platforms are left alone: the proxy lists those that it has.
    pub(super) async fn cached(&self, repository: &str, reference: &str) -> anyhow::Result<Outcome> {
        let Fetched { digest, content, manifest, .. } = self.fetch(repository, reference).await?;
        for blob in manifest.config().into_iter().chain(manifest.layers()) {
            found(self.blob(repository, repository, blob).await)?;
        }
        let is_here =
            async |reference: &str| anyhow::Ok(self.digest_here(repository, reference).await?.is_some());
        if is_here(reference).await? && is_here(&digest.to_string()).await? {
            return Ok(Outcome::Present);
        }
        self.put(repository, (reference, None), manifest.media_type().as_str(), content).await?;
        Ok(Outcome::Copied)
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

    async fn digest_there(
        &self,
        repository: &str,
        tag: &str,
        algorithm: Algorithm,
    ) -> anyhow::Result<Digest> {
        let answer = self.manifest(Method::HEAD, repository, tag).await?;
        match digest(&answer).filter(|told| answer.status().is_success() && told.algorithm() == algorithm) {
            Some(there) => Ok(there),
            None => Ok(Digest::of(algorithm, &self.fetch(repository, tag).await?.content)),
        }
    }

    pub(super) async fn fetch(&self, repository: &str, reference: &str) -> anyhow::Result<Fetched> {
        parse(succeeded(self.manifest(Method::GET, repository, reference).await?).await?, reference).await
    }

    /// `reference` must name `here` until then, unless tags are overwritten.
    pub(super) async fn put(
        &self,
        repository: &str,
        (reference, here): (&str, Option<Digest>),
        media_type: &str,
        content: Vec<u8>,
    ) -> anyhow::Result<()> {
        self.target
            .send(self.put_request(repository, (reference, here), media_type).body(content))
            .await
            .map(drop)
    }

    fn put_request(
        &self,
        repository: &str,
        (reference, here): (&str, Option<Digest>),
        media_type: &str,
    ) -> RequestBuilder {
        let request = self.target.request_for(&Step::put_manifest(repository, reference, media_type));
        let request = match here {
            _ if self.overwrite || reference.contains(':') => request,
            Some(here) => request.header(IF_MATCH, format!("\"{here}\"")),
            None => request.header(IF_NONE_MATCH, "*"),
        };
        self.changed.set(Some(repository.to_owned()));
        request
    }

    /// Streams a blob from the source, unless the target has it.
    pub(super) async fn blob(&self, from: &str, to: &str, blob: &Descriptor) -> anyhow::Result<()> {
        // The upload would only say that it has failed, as if the target were at fault.
        let broken = Arc::new(OnceLock::new());
        let content = async || {
            let path = self.there(from, format_args!("blobs/{}", blob.digest));
            let answer = succeeded(self.source.fetch(Method::GET, &path, |request| request).await?).await?;
            let (url, broken) = (answer.url().clone(), Arc::clone(&broken));
            let note = move |error: &_| drop(broken.set(SendError::lost(&url, error).to_string()));
            Ok(Body::wrap_stream(answer.bytes_stream().inspect_err(note)))
        };
        let pushed = transfer::push_blob(self.target, to, blob, content).await;
        pushed.map_err(|error| broken.get().cloned().map_or(error, anyhow::Error::msg))
    }
}

impl Walk<'_> {
    async fn by_digest(&mut self, digest: Digest, depth: u8) -> anyhow::Result<()> {
        if self.whole.contains(&digest) {
            return Ok(());
        }
        anyhow::ensure!(depth < DEPTH_MAX, "its manifests are nested more than {DEPTH_MAX} deep");
        let (copier, repository, reference) = (self.copier, self.repository, digest.to_string());
        // From here if admission allows that: the source may count pulls.
        let request = copier.target.request(Method::GET, &format!("/v2/{repository}/manifests/{digest}"));
        let is_here = copier.digest_here(repository, &reference).await?.is_some();
        let fetched = if is_here && let Ok(answer) = copier.target.send(request).await {
            parse(answer, &reference).await?
        } else {
            copier.fetch(repository, &reference).await?
        };
        Box::pin(self.copy(fetched, (!is_here).then_some((&reference, None)), depth)).await
    }

    /// Copies the parts of a manifest, and then stores it under `name` if there is one.
    async fn copy(
        &mut self,
        fetched: Fetched,
        name: Option<(&str, Option<Digest>)>,
        depth: u8,
    ) -> anyhow::Result<()> {
        let Fetched { digest, content, manifest, pushed } = fetched;
        let mut lacking = Vec::new();
        let blobs = manifest.config().into_iter().chain(manifest.layers()).map(|blob| (blob, false));
        for (part, is_child) in blobs.chain(manifest.children().iter().map(|child| (child, true))) {
            let copied = self
                .part(part, is_child, depth)
                .await
                .with_context(|| format!("cannot copy {}", part.digest))?;
            match (copied, is_child) {
                (false, true) => lacking.push(part.digest.to_string()),
                (false, false) if part.media_type.is_distributable() => {
                    anyhow::bail!("the source lacks its blob {}", part.digest)
                }
                (true, _) | (false, false) => {}
            }
        }
        if let Some((name, here)) = name {
            let date =
                dates::of_image(self.copier.target, (self.repository, name), &manifest, pushed).await?;
            // By its tag alone, it would get another digest, and lose its referrers.
            let is_plain = digest.algorithm() == Algorithm::Sha256 || name.contains(':');
            let name = if is_plain { name.to_owned() } else { format!("{digest}?tag={name}") };
            // A core may be set to take an index without all its platforms.
            let request =
                self.copier.put_request(self.repository, (&name, here), manifest.media_type().as_str());
            let request = date.into_iter().fold(request, |request, date| request.header(PUSHED_HEADER, date));
            let put = self.copier.target.send(request.body(content)).await.map(drop);
            if lacking.is_empty() {
                put
            } else {
                put.context(format!("the source lacks {}", lacking.join(", ")))
            }?;
        }
        self.whole.insert(digest);
        self.open.push((digest, manifest.subject().map(|subject| subject.digest), depth));
        Ok(())
    }

    /// False if neither has it. An index may list manifests and blobs, and a push does not go by their types.
    async fn part(&mut self, part: &Descriptor, is_child: bool, depth: u8) -> anyhow::Result<bool> {
        let is_manifest = is_child && is_manifest_type(part.media_type.as_str());
        if is_manifest && found(self.by_digest(part.digest, depth + 1).await)? {
            return Ok(true);
        }
        Ok(found(self.copier.blob(self.repository, self.repository, part).await)?
            || (is_child && !is_manifest && found(self.by_digest(part.digest, depth + 1).await)?))
    }

    /// Copies the referrers of all that was visited, and the manifests that it is about, which may have no tag.
    async fn related(&mut self, tag: &str) -> anyhow::Result<()> {
        if let Some(subject) =
            tag.split('.').next().and_then(|digest| digest.replacen('-', ":", 1).parse().ok())
        {
            found(self.by_digest(subject, 1).await)
                .with_context(|| format!("cannot copy its subject {subject}"))?;
        }
        while let Some((digest, subject, depth)) = self.open.pop() {
            if let Some(subject) = subject {
                found(self.by_digest(subject, depth + 1).await)
                    .with_context(|| format!("cannot copy its subject {subject}"))?;
            }
            let path = self.copier.there(self.repository, format_args!("referrers/{digest}"));
            let referrers: Vec<Descriptor> = match self.copier.source.list(&path, "manifests").await? {
                Ok(referrers) => referrers,
                // They have tags then. It says nothing about other repositories, or even other subjects.
                Err(status) if matches!(status.as_u16(), 400 | 404..=406 | 501) => continue,
                Err(status) => anyhow::bail!("the source answers {status} for its referrers"),
            };
            for Descriptor { digest, .. } in referrers {
                self.by_digest(digest, depth + 1)
                    .await
                    .with_context(|| format!("cannot copy its referrer {digest}"))?;
            }
        }
        Ok(())
    }
}

async fn parse(answer: Response, reference: &str) -> anyhow::Result<Fetched> {
    let expected = reference.parse().ok().or_else(|| digest(&answer));
    let pushed = dates::stated(answer.headers());
    let (content, media_type) = read_manifest(answer, Manifest::SIZE_MAX).await?;
    let manifest = Manifest::parse(&content, media_type.parse().ok().as_ref())
        .context("the source's manifest cannot be stored")?;
    let digest = Digest::of(expected.as_ref().map_or(Algorithm::Sha256, Digest::algorithm), &content);
    anyhow::ensure!(
        expected.is_none_or(|expected| expected == digest),
        "the source's manifest does not match its digest"
    );
    Ok(Fetched { digest, content: content.into(), manifest, pushed })
}

/// False if the source does not have the very thing that was to be copied.
fn found(copied: anyhow::Result<()>) -> anyhow::Result<bool> {
    match copied {
        Err(error)
            if error
                .downcast_ref()
                .is_some_and(|Refusal(status, _)| status.code() == StatusCode::NOT_FOUND) =>
        {
            Ok(false)
        }
        copied => copied.map(|()| true),
    }
}

/// Whether the source refuses to serve what was to be copied.
pub(super) fn is_forbidden(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(|Refusal(status, _)| forbids(status))
}

pub(super) async fn succeeded(answer: Response) -> anyhow::Result<Response> {
    if answer.status().is_success() {
        return Ok(answer);
    }
    let status = Status::of(&answer);
    // The reason tells a missing right from a policy's refusal.
    let reason = if forbids(&status) { read_error(answer).await } else { None };
    anyhow::bail!(Refusal(status, reason.map(|reason| crate::print::visible(&reason).to_string())))
}

/// Harbor's policies answer 412.
fn forbids(status: &Status) -> bool {
    matches!(status.code(), StatusCode::FORBIDDEN | StatusCode::PRECONDITION_FAILED)
}

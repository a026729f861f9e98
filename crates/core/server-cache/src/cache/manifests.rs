//! Fetches manifests, and asks the upstream whether tags have moved.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_egress::{Reporter, read_manifest};
use gossamer_oci::{Algorithm, Digest, Manifest, Reference, Tag};
use gossamer_registry::{Condition, Error, PutManifest, StoredManifest};
use gossamer_server_base::headers::DOCKER_CONTENT_DIGEST;
use gossamer_server_base::warn;
use http::{Method, StatusCode};
use time::OffsetDateTime;
use tokio::time::{Instant, timeout};

use super::Proxied;
use super::attachments::subject_of;
use super::completion::Occasion;
use super::miss::{CHECKS, MANIFESTS, Miss, REST, REVALIDATION_MAX};
use super::pulls::{Mark, hashed};

/// How long a client waits for what is not stored, and how long the request goes on without it.
const WAIT_MAX: Duration = Duration::from_secs(60);
const FETCH_MAX: Duration = Duration::from_secs(180);

/// How much longer a client waits once the upstream has answered, for the image to which the tag may have moved.
const MOVE_MAX: Duration = Duration::from_secs(9);

const STALE: &str = "stale";

/// Begins the further tag of a note, whose time is when the upstream was found to have deleted a tag of that image.
const DELETED_PREFIX: &str = "deleted.";

type Outcome = Result<Digest, Miss>;

enum State {
    Missing,
    Stale(Arc<StoredManifest>),
    Current(Digest),
}

impl Proxied {
    /// The manifest that a client should get, once the registry has it.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn manifest<'a>(&'a self, reference: &'a Reference) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let found = match self.resolve(reference).await {
                Err(miss) => self.in_spite_of(miss, reference).await.map(|digest| (digest, STALE)),
                found => found,
            };
            self.count("manifest", found.as_ref().map_or_else(Miss::outcome, |(_, outcome)| outcome));
            let (digest, outcome) = found?;
            if outcome == STALE {
                self.pulled_again(&digest).await?;
            }
            self.complete_later(Occasion::Manifest(digest));
            Ok(digest)
        })
    }

    /// Whether the upstream still serves this manifest.
    pub(super) async fn can_fetch(&self, digest: &Digest) -> Result<bool, Miss> {
        let reference = Reference::from(*digest);
        let answer = self.upstream.manifest(Method::HEAD, &self.remote, &reference).await?;
        // A policy stops it. The answer to a `HEAD` has no body that could confirm that.
        if answer.status() == StatusCode::PRECONDITION_FAILED {
            return Ok(false);
        }
        match self.checked(answer, &reference).await {
            Err(miss) if miss.is_final() => Ok(false),
            checked => checked.map(|_| true),
        }
    }

    /// Whether the upstream has a repository of this name. `asked` is a manifest that it may have.
    pub fn is_at_upstream<'a>(&'a self, asked: Option<&'a Reference>) -> BoxFuture<'a, Result<bool, Miss>> {
        Box::pin(async move {
            if let Some(reference) = asked {
                match self.resolve(reference).await {
                    Err(miss) if miss.is_final() => {}
                    Err(Miss::Withheld(_)) => return Ok(true),
                    found => return found.map(|_| true),
                }
            }
            match self.tags(false).await {
                Ok(tags) => Ok(!tags.is_empty()),
                Err(Miss::Refused(reason)) if self.is_locked_out().await => Err(Miss::Unavailable(reason)),
                Err(miss) if miss.is_final() => Ok(false),
                Err(miss) => Err(miss),
            }
        })
    }

    /// Stores a manifest that another proxy has fetched. What the upstream itself has said of a tag stays.
    pub async fn import(&self, reference: &Reference, manifest: &StoredManifest) -> Result<(), Miss> {
        let is_known = self.stored(reference).await?.is_some();
        let reference = if is_known { manifest.digest.into() } else { reference.clone() };
        self.store(&reference, manifest).await.map(drop)
    }

    async fn in_spite_of(&self, miss: Miss, reference: &Reference) -> Outcome {
        if matches!(miss, Miss::Unknown(_)) {
            let kept = self.stored(reference).await?.filter(|_| self.cache.config.keep_deleted_tags);
            return kept.map(|stored| stored.digest).ok_or(miss);
        }
        // Clients that look for signatures give up the pull at any other error.
        let Some(tag) = reference.tag() else { return Err(miss) };
        let was_missing = match subject_of(tag) {
            Some(subject) => self.cache.marked(&self.local, &subject, Mark::Attachments).await?.is_some(),
            None => false,
        };
        if was_missing || self.is_deleted(tag).await? {
            return Err(Miss::Unknown(format!("the upstream had no {reference} when it last answered")));
        }
        Err(miss)
    }

    /// Whether the upstream's last word on a stored tag was that it has none. The tag stays, for `keep_deleted_tags`.
    pub(super) async fn is_deleted(&self, tag: &Tag) -> Result<bool, Error> {
        let registry = &self.cache.registry;
        if self.cache.config.keep_deleted_tags {
            return Ok(false);
        }
        let Some(deleted) = registry.tag_time(&self.cache.pulls, &self.note_of_deletion(tag)?).await? else {
            return Ok(false);
        };
        Ok(registry.tag_time(&self.local, tag).await?.is_some_and(|confirmed| confirmed < deleted))
    }

    fn note_of_deletion(&self, tag: &Tag) -> Result<Tag, Error> {
        hashed(DELETED_PREFIX, &format!("{}:{tag}", self.local))
    }

    async fn note_deletion(&self, reference: &Reference, stored: &Digest) {
        let Some(tag) = reference.tag() else { return };
        let noting = async { self.cache.put_note(&self.local, stored, self.note_of_deletion(tag)?).await };
        if let Err(error) = noting.await {
            warn!(repository = %self.local, %tag, %error, "Cannot note a deleted tag, which an outage would bring back");
        }
    }

    /// What the upstream has under this name, or while it fails what is stored. With the outcome for metrics.
    pub(super) fn resolve<'a>(
        &'a self,
        reference: &'a Reference,
    ) -> BoxFuture<'a, Result<(Digest, &'static str), Miss>> {
        Box::pin(async move {
            let (stored, patience) = match self.state(reference).await? {
                State::Current(digest) => return Ok((digest, "hit")),
                State::Missing => (None, WAIT_MAX),
                State::Stale(stored) if self.cache.config.offline => return Ok((stored.digest, STALE)),
                State::Stale(stored) if self.has_just_failed() => (Some(stored), Duration::ZERO),
                State::Stale(stored) => (Some(stored), REVALIDATION_MAX),
            };
            let known = stored.as_ref().map(|stored| stored.digest);
            let update = |this: Self, reporter| this.update(reference.clone(), stored, reporter);
            let result = match self.join(&self.cache.manifests, reference.clone(), update) {
                Ok(mut flight) => flight.result_within(patience).await.unwrap_or_else(|| Err(self.silent())),
                Err(busy) => Err(busy),
            };
            match (result, known) {
                (Ok(digest), _) => Ok((digest, if known == Some(digest) { "hit" } else { "fetched" })),
                (Err(miss @ (Miss::Unknown(_) | Miss::Withheld(_))), _) | (Err(miss), None) => Err(miss),
                (Err(_), Some(known)) => Ok((known, STALE)),
            }
        })
    }

    pub(super) async fn stored(&self, reference: &Reference) -> Result<Option<Arc<StoredManifest>>, Error> {
        match self.cache.registry.manifest(&self.local, reference).await {
            Err(Error::ManifestUnknown(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// What is current counts as pulled. A stale tag may have left its manifest.
    async fn state(&self, reference: &Reference) -> Result<State, Error> {
        let oldest = OffsetDateTime::now_utc() - self.cache.freshness();
        let Some(stored) = self.stored(reference).await? else {
            return Ok(match self.take_manifest(reference).await? {
                Some(taken) if reference.tag().is_some() => State::Stale(taken),
                Some(taken) => State::Current(taken.digest),
                None => State::Missing,
            });
        };
        if let Some(tag) = reference.tag()
            && self.cache.registry.tag_time(&self.local, tag).await?.is_none_or(|confirmed| confirmed < oldest)
            // What was pushed before there was a cache is not replaced.
            && self.cache.last_pull(&self.local, &stored.digest).await?.is_some()
        {
            return Ok(if self.is_deleted(tag).await? { State::Missing } else { State::Stale(stored) });
        }
        self.pulled_again(&stored.digest).await?;
        Ok(State::Current(stored.digest))
    }

    async fn update(
        self,
        reference: Reference,
        stored: Option<Arc<StoredManifest>>,
        reporter: Reporter<Outcome>,
    ) {
        let began = Instant::now();
        let mut kind = CHECKS;
        let current =
            timeout(FETCH_MAX, self.current(&reference, stored.as_ref(), &reporter, &mut kind)).await;
        let current = current.unwrap_or_else(|_| Err(self.silent()));
        let result = match (current, &stored) {
            (Ok(new), Some(old))
                if new.digest != old.digest && self.is_too_young(&reference, &new.digest).await =>
            {
                self.store(&reference, old).await
            }
            (Ok(new), Some(old))
                if new.digest != old.digest && reference.tag().and_then(subject_of).is_none() =>
            {
                self.record(kind, None).await;
                return self.move_tag(&reference, (old, &new), reporter, began).await;
            }
            (Ok(new), None) if self.is_back_too_early(&reference, &new.digest).await => Err(Miss::Unknown(
                format!("the upstream has deleted {reference}, and its new image lacks the minimum age"),
            )),
            (Ok(new), None) => self.admit(&reference, &new).await,
            (Ok(manifest), Some(_)) => {
                self.note_sight(&reference, &manifest.digest).await;
                self.store(&reference, &manifest).await
            }
            (Err(miss @ Miss::Unknown(_)), Some(old)) => {
                self.note_deletion(&reference, &old.digest).await;
                Err(miss)
            }
            // The name is right, since the upstream has served it.
            (Err(Miss::Refused(reason)), Some(_)) => Err(Miss::Unavailable(reason)),
            (Err(miss), _) => Err(miss),
        };
        let validity = self.record(kind, result.as_ref().err()).await;
        match result.as_ref().err().filter(|_| stored.is_some()) {
            Some(Miss::Unknown(_)) if self.cache.config.keep_deleted_tags => {
                reporter.finish(result, self.cache.freshness())
            }
            Some(Miss::Unknown(_) | Miss::Withheld(_)) | None => reporter.finish(result, validity),
            Some(miss) => {
                warn!(repository = %self.local, %reference, reason = %miss, "Serving a tag that may have moved");
                reporter.finish(result, REST);
                self.look_for_outage().await;
            }
        }
    }

    /// Stores what is not stored under this name, or what the upstream had deleted.
    async fn admit(&self, reference: &Reference, new: &StoredManifest) -> Outcome {
        if self.stored(reference).await?.is_none() {
            self.require_age(reference, &new.digest).await?;
        }
        self.note_sight(reference, &new.digest).await;
        self.store(reference, new).await
    }

    /// What the upstream has. Sets `kind` to that of the last request.
    async fn current(
        &self,
        reference: &Reference,
        stored: Option<&Arc<StoredManifest>>,
        reporter: &Reporter<Outcome>,
        kind: &mut &'static str,
    ) -> Result<Arc<StoredManifest>, Miss> {
        // Registries that limit pulls do not count a `HEAD`, and most tags of signatures do not exist.
        if stored.is_some() || reference.tag().and_then(subject_of).is_some() {
            let answer = self.upstream.manifest(Method::HEAD, &self.remote, reference).await?;
            // It does not know `HEAD`, or only the body says what the status means.
            let needs_get = matches!(answer.status().as_u16(), 400 | 405 | 412 | 501);
            match self.checked(answer, reference).await {
                Ok(answer) => {
                    reporter.extend(MOVE_MAX);
                    let digest = answer.headers().get(DOCKER_CONTENT_DIGEST);
                    let digest: Option<Digest> = digest.and_then(|value| value.to_str().ok()?.parse().ok());
                    if let Some(digest) = digest
                        && let Some(known) = self.stored(&digest.into()).await?
                    {
                        return Ok(known);
                    }
                    if let Some((digest, stored)) = digest.zip(stored)
                        && self.is_too_young(reference, &digest).await
                    {
                        return Ok(Arc::clone(stored));
                    }
                }
                Err(_) if needs_get => {}
                Err(miss @ Miss::Unknown(_)) if stored.is_some() => {
                    return self.ensure_registry().await.and(Err(miss));
                }
                Err(miss) => return Err(miss),
            }
        }
        *kind = MANIFESTS;
        match self.fetch(reference).await {
            Err(miss @ Miss::Unknown(_)) if stored.is_some() => self.ensure_registry().await.and(Err(miss)),
            fetched => fetched.map(Arc::new),
        }
    }

    async fn fetch(&self, reference: &Reference) -> Result<StoredManifest, Miss> {
        let invalid =
            |reason| Miss::Unavailable(format!("the upstream's manifest {reference} is invalid: {reason}"));
        let answer = self.upstream.manifest(Method::GET, &self.remote, reference).await?;
        let answer = self.checked(answer, reference).await?;
        let (content, media_type) =
            read_manifest(answer, self.cache.registry.limits().manifest_bytes_max).await?;
        let manifest = Manifest::parse(&content, media_type.parse().ok().as_ref());
        let manifest = manifest.map_err(|error| invalid(error.to_string()))?;
        let digest = Digest::of(reference.digest().map_or(Algorithm::Sha256, Digest::algorithm), &content);
        if reference.digest().is_some_and(|expected| *expected != digest) {
            return Err(invalid(format!("it hashes to {digest}")));
        }
        Ok(StoredManifest { digest, content, manifest })
    }

    pub(super) async fn store(&self, reference: &Reference, manifest: &StoredManifest) -> Outcome {
        // A note would let eviction take a manifest that somebody has pushed.
        if self.stored(&manifest.digest.into()).await?.is_none() {
            self.cache.note_pull(&self.local, &manifest.digest).await?;
        } else {
            self.pulled_again(&manifest.digest).await?;
        }
        let put = PutManifest {
            repository: self.local.clone(),
            reference: manifest.digest.into(),
            tags: reference.tag().cloned().into_iter().collect(),
            content_type: Some(manifest.manifest.media_type().clone()),
            condition: Condition::default(),
            kept: Vec::new(),
            content: manifest.content.clone(),
            author: self.cache.author(),
        };
        Ok(self.cache.registry.put_sparse_manifest(put).await?.digest)
    }
}

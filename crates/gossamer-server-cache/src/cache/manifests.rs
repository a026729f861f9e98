//! Fetches manifests, and asks the upstream whether tags have moved.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_oci::{Algorithm, Digest, Manifest, MediaType, Reference};
use gossamer_registry::{Condition, Error, PutManifest, StoredManifest};
use gossamer_server_base::headers::DOCKER_CONTENT_DIGEST;
use gossamer_server_base::warn;
use http::Method;
use http::header::CONTENT_TYPE;
use time::OffsetDateTime;
use tokio::time::timeout;

use super::{Miss, Proxied};

/// How long a client waits for the upstream although there is something to give it.
const REVALIDATION_MAX: Duration = Duration::from_secs(3);

/// How long it waits otherwise.
const FETCH_MAX: Duration = Duration::from_secs(60);

enum State {
    Missing,
    Stale(Arc<StoredManifest>),
    Current,
}

impl Proxied {
    /// Returns once the registry has what the client should get.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn manifest<'a>(&'a self, reference: &'a Reference) -> BoxFuture<'a, Result<(), Miss>> {
        Box::pin(async move {
            let oldest =
                OffsetDateTime::now_utc() - Duration::from_secs(self.cache.config.tag_seconds.into());
            if let State::Current = self.state(reference, oldest).await? {
                return Ok(());
            }
            let turn = self.cache.flights.lock(format!("{}/manifests/{reference}", self.local));
            let _turn = timeout(FETCH_MAX, turn).await.map_err(|_| self.silent())?;
            match self.state(reference, oldest).await? {
                State::Current => Ok(()),
                State::Missing => {
                    timeout(FETCH_MAX, self.fetch(reference)).await.map_err(|_| self.silent())?
                }
                State::Stale(_) if self.cache.has_just_failed() => Ok(()),
                State::Stale(stored) => match self.revalidate(reference, &stored).await {
                    result @ (Ok(()) | Err(Miss::Unknown(_))) => result,
                    Err(miss) => {
                        warn!(repository = %self.local, %reference, reason = %miss, "Serving a tag that may have moved");
                        if !matches!(miss, Miss::Refused(_)) {
                            self.cache.note_failure();
                        }
                        Ok(())
                    }
                },
            }
        })
    }

    /// A tag is stale if the upstream last confirmed it before `oldest`. Counts as a pull.
    async fn state(&self, reference: &Reference, oldest: OffsetDateTime) -> Result<State, Error> {
        let registry = &self.cache.registry;
        let stored = match registry.manifest(&self.local, reference).await {
            Err(Error::ManifestUnknown(_)) => return Ok(State::Missing),
            stored => stored?,
        };
        // What was pushed before there was a cache is not replaced.
        let is_cached = self.cache.pulled_again(&self.local, &stored.digest).await?;
        let Some(tag) = reference.tag().filter(|_| is_cached) else { return Ok(State::Current) };
        let is_current =
            registry.tag_time(&self.local, tag).await?.is_some_and(|confirmed| confirmed >= oldest);
        Ok(if is_current { State::Current } else { State::Stale(stored) })
    }

    /// With a `HEAD`, which registries that limit pulls do not count.
    async fn revalidate(&self, reference: &Reference, stored: &StoredManifest) -> Result<(), Miss> {
        let asked = self.upstream.manifest(Method::HEAD, &self.remote, reference);
        let answer =
            self.checked(timeout(REVALIDATION_MAX, asked).await.map_err(|_| self.silent())??, reference)?;
        if answer
            .headers()
            .get(DOCKER_CONTENT_DIGEST)
            .is_some_and(|digest| *digest == stored.digest.to_string())
        {
            return self.store(reference, stored).await;
        }
        timeout(3 * REVALIDATION_MAX, self.fetch(reference)).await.map_err(|_| self.silent())?
    }

    async fn fetch(&self, reference: &Reference) -> Result<(), Miss> {
        let cache = &self.cache;
        let invalid =
            |reason| Miss::Unavailable(format!("the upstream's manifest {reference} is invalid: {reason}"));
        let answer =
            self.checked(self.upstream.manifest(Method::GET, &self.remote, reference).await?, reference)?;
        let media_type: Option<MediaType> =
            answer.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.parse().ok());
        let content = gossamer_egress::read(answer, cache.registry.limits().manifest_bytes_max).await?;
        let manifest =
            Manifest::parse(&content, media_type.as_ref()).map_err(|error| invalid(error.to_string()))?;
        let digest = Digest::of(reference.digest().map_or(Algorithm::Sha256, Digest::algorithm), &content);
        if reference.digest().is_some_and(|expected| *expected != digest) {
            return Err(invalid(format!("it hashes to {digest}")));
        }
        // A note would let eviction take a manifest that somebody has pushed.
        if let Err(Error::ManifestUnknown(_)) = cache.registry.manifest(&self.local, &digest.into()).await {
            cache.note_pull(&self.local, &digest).await?;
        }
        self.store(reference, &StoredManifest { digest, content, manifest }).await?;
        cache.grown.notify_one();
        Ok(())
    }

    async fn store(&self, reference: &Reference, manifest: &StoredManifest) -> Result<(), Miss> {
        let put = PutManifest {
            repository: self.local.clone(),
            reference: reference.clone(),
            tags: Vec::new(),
            content_type: Some(manifest.manifest.media_type().clone()),
            condition: Condition::default(),
            kept: Vec::new(),
            content: manifest.content.clone(),
            author: self.cache.author(),
        };
        Ok(self.cache.registry.put_sparse_manifest(put).await.map(drop)?)
    }
}

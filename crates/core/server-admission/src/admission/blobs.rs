//! Judges a blob by the manifests that name it: it is admitted if any of them can be pulled, by its digest or by a tag.
//! Guards refuse a manifest that would free a refused blob in this way.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_oci::refusal::Code;
use gossamer_oci::{Digest, Manifest, RepositoryName, media_type};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::{Action, Principal};
use http::StatusCode;
use http::request::Parts;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::artifact::{find, unread};
use super::{Admission, Question, Refusal, Source};
use crate::problem::Problem;

/// The artifact type under which the policy sees a blob that no manifest names.
pub(crate) const UNNAMED_TYPE: &str = "application/vnd.gossamer.blob.v1";

/// Bounds on the search for a manifest that admits a blob.
pub(super) const MANIFESTS_MAX: usize = 10_000;
const SEARCH_MAX: Duration = Duration::from_secs(20);

const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Beyond this, all are forgotten.
const EXPECTED_MAX: usize = 16_384;

/// A user wants the content of a blob.
#[derive(Clone, Copy)]
pub struct BlobQuestion<'a> {
    pub principal: &'a Principal,
    pub repository: &'a RepositoryName,
    pub digest: &'a Digest,
    /// Then a blob that no manifest names yet may be the user's own upload, and is admitted.
    pub may_push: bool,
}

/// The manifest by which each blob was last admitted. It is judged first, since thousands of images can share a layer.
#[derive(Default)]
pub(super) struct Expected(Mutex<HashMap<(RepositoryName, Digest), Digest>>);

impl Expected {
    fn lock(&self) -> MutexGuard<'_, HashMap<(RepositoryName, Digest), Digest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Admission {
    /// Notes that a manifest was admitted, so that its blobs need no search. It admits nothing by itself.
    pub fn expect_blobs(&self, repository: &RepositoryName, stored: &StoredManifest) {
        let mut expected = self.0.expected.lock();
        if expected.len() > EXPECTED_MAX {
            expected.clear();
        }
        expected
            .extend(stored.manifest.blobs().map(|blob| ((repository.clone(), blob.digest), stored.digest)));
    }

    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn check_blob<'a>(
        &'a self,
        head: &'a Parts,
        question: BlobQuestion<'a>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            if is_known_to_all(question.digest) || !self.applies_to(head, question.repository).await {
                return Ok(());
            }
            // A client asks for all layers at once, and must not fail because they wait for each other.
            let searching = async {
                loop {
                    match self.search(head, question).await {
                        Err(refusal) if refusal.problem.code() == Code::AdmissionBusy => {
                            sleep(BUSY_PAUSE).await
                        }
                        found => return found,
                    }
                }
            };
            timeout(SEARCH_MAX, searching).await.unwrap_or_else(|_| Err(undecided()))
        })
    }

    async fn search(&self, head: &Parts, question: BlobQuestion<'_>) -> Result<(), Refusal> {
        let BlobQuestion { principal, repository, digest, may_push } = question;
        let mut refusal = None;
        let expected = self.0.expected.lock().get(&(repository.clone(), *digest)).copied();
        if let Some(manifest) = expected
            && self.admits(head, question, manifest, &mut refusal).await?
        {
            return Ok(());
        }
        let parents = self.0.registry.parents(repository, digest, MANIFESTS_MAX).await.map_err(unread)?;
        for &manifest in &parents {
            if Some(manifest) != expected && self.admits(head, question, manifest, &mut refusal).await? {
                return Ok(());
            }
        }
        match refusal {
            _ if parents.len() == MANIFESTS_MAX => Err(undecided()),
            Some(refusal) => Err(refusal),
            None if may_push && repository.plugin().is_none() => Ok(()),
            None => {
                let size = self.0.registry.blob(repository, digest).await.map_or(0, |blob| blob.size());
                let manifest = &unnamed(digest, size)?;
                let question = Question { principal, action: Action::Pull, repository, tags: &[], manifest };
                if may_push {
                    // It may be the user's own upload, but another part may have it as a refused package.
                    return self.ask_guards(head, question, Source::Nothing).await.map(drop);
                }
                self.check(head, question).await
            }
        }
    }

    /// Keeps the first refusal, or a later failure: without that, the blob might have been admitted.
    async fn admits(
        &self,
        head: &Parts,
        question: BlobQuestion<'_>,
        manifest: Digest,
        kept: &mut Option<Refusal>,
    ) -> Result<bool, Problem> {
        let BlobQuestion { principal, repository, .. } = question;
        let Some(manifest) = &find(&self.0.registry, repository, manifest.into()).await? else {
            return Ok(false);
        };
        // An index can list any digest, but has no blobs.
        if manifest.manifest.blobs().all(|blob| blob.digest != *question.digest) {
            return Ok(false);
        }
        let question = Question { principal, action: Action::Pull, repository, tags: &[], manifest };
        if self.admits_manifest(head, question, kept).await {
            return Ok(true);
        }
        let tags = self.0.registry.tags_of(repository, &manifest.digest).await.map_err(unread)?;
        for tags in tags.chunks(1) {
            if self.admits_manifest(head, Question { tags, ..question }, kept).await {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn admits_manifest(
        &self,
        head: &Parts,
        question: Question<'_>,
        kept: &mut Option<Refusal>,
    ) -> bool {
        let Err(refusal) = self.check(head, question).await else {
            self.expect_blobs(question.repository, question.manifest);
            return true;
        };
        if kept.is_none() || !refusal.is_denial() {
            *kept = Some(refusal);
        }
        false
    }
}

/// Every file has one of these as its config, and everybody knows their content.
pub(super) fn is_known_to_all(digest: &Digest) -> bool {
    static KNOWN: LazyLock<[Digest; 2]> = LazyLock::new(|| [&b""[..], b"{}"].map(Digest::sha256));
    KNOWN.contains(digest)
}

fn unnamed(digest: &Digest, size: u64) -> Result<StoredManifest, Problem> {
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": media_type::IMAGE_MANIFEST,
        "config": { "mediaType": UNNAMED_TYPE, "digest": Digest::sha256(b""), "size": 0 },
        "layers": [{ "mediaType": media_type::OCTET_STREAM, "digest": digest, "size": size }],
    });
    let content = manifest.to_string().into_bytes();
    let media_type = media_type::IMAGE_MANIFEST.parse().ok();
    let manifest = Manifest::parse(&content, media_type.as_ref()).map_err(|error| unread(error.into()))?;
    Ok(StoredManifest { digest: Digest::sha256(&content), content: content.into(), manifest })
}

fn undecided() -> Refusal {
    let detail = "admission cannot judge all manifests that name this blob; get its manifest first";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail).with_code(Code::Undecidable).into()
}

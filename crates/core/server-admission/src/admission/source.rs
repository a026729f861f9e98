//! Shows the policy a copy that is not made yet, by reading from its source.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_oci::attachments::named_after;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_policy::{Answer, BlobRead, BlobReference, BlobText, Lookup, LookupError, Lookups};

use super::Question;

/// What of an artifact is still in another repository than the one in question.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    Nothing,
    Blobs(&'a RepositoryName),
    /// Also its tags, referrers and indexes, and all that the policy looks up beside it.
    Everything(&'a RepositoryName),
    /// Its blobs, its attachments and the manifests below it. They count in addition to what the target has.
    Coming(Coming<'a>),
}

/// What a promotion or a snapshot brings along with an artifact.
#[derive(Clone, Copy)]
pub struct Coming<'a> {
    pub from: &'a RepositoryName,
    /// Of the indexes above the artifact, only those come along that are among these.
    pub manifests: &'a BTreeSet<Digest>,
}

/// Looks in the source for what the target lacks and the policy can know from the artifact: a digest, or the tag of an
/// attachment. Other tags are those of the target alone.
struct Completed {
    lookups: Arc<dyn Lookups>,
    target: RepositoryName,
    source: RepositoryName,
}

struct Redirected {
    lookups: Arc<dyn Lookups>,
    target: RepositoryName,
    source: RepositoryName,
    /// None for everything.
    only: Option<Vec<Digest>>,
}

impl<'a> Source<'a> {
    /// The repository that has the blobs of an artifact that is, or will be, in `target`.
    pub(super) fn of_blobs(self, target: &'a RepositoryName) -> &'a RepositoryName {
        match self {
            Self::Nothing => target,
            Self::Blobs(source) | Self::Everything(source) => source,
            Self::Coming(coming) => coming.from,
        }
    }

    /// The repository that has its tags, its referrers and the manifests above and below it.
    pub(crate) fn of_manifests(self, target: &'a RepositoryName) -> &'a RepositoryName {
        match self {
            Self::Nothing | Self::Blobs(_) | Self::Coming(_) => target,
            Self::Everything(source) => source,
        }
    }

    pub(super) fn coming(self) -> Option<Coming<'a>> {
        if let Self::Coming(coming) = self { Some(coming) } else { None }
    }

    pub(super) fn lookups(self, lookups: &Arc<dyn Lookups>, question: Question<'_>) -> Arc<dyn Lookups> {
        let lookups = Arc::clone(lookups);
        let (source, only) = match self {
            Self::Nothing => return lookups,
            Self::Blobs(source) => {
                (source, Some(question.manifest.manifest.blobs().map(|blob| blob.digest).collect()))
            }
            Self::Everything(source) => (source, None),
            Self::Coming(coming) => {
                let target = question.repository.clone();
                return Arc::new(Completed { lookups, target, source: coming.from.clone() });
            }
        };
        Arc::new(Redirected { lookups, target: question.repository.clone(), source: source.clone(), only })
    }
}

impl Lookups for Redirected {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        let mut lookup = lookup.clone();
        let repository = match &mut lookup {
            Lookup::BlobDigest { reference, .. } | Lookup::Manifest { reference } => {
                &mut reference.repository
            }
            Lookup::Tags { repository } => repository,
        };
        if *repository == self.target && self.only.is_none() {
            repository.clone_from(&self.source);
        }
        self.lookups.answer(&lookup)
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        let mut reference = reference.clone();
        if reference.repository == self.target
            && self.only.as_ref().is_none_or(|only| only.contains(&reference.digest))
        {
            reference.repository.clone_from(&self.source);
        }
        self.lookups.read_blob(&reference)
    }
}

impl Lookups for Completed {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        let answer = self.lookups.answer(lookup)?;
        let mut lookup = lookup.clone();
        let (Lookup::BlobDigest { reference, .. } | Lookup::Manifest { reference }) = &mut lookup else {
            return Ok(answer);
        };
        let is_missing = matches!(answer, Answer::BlobDigest(None) | Answer::Manifest(None));
        let may_come = reference.reference.tag().is_none_or(|tag| named_after(tag).is_some());
        if !is_missing || !may_come || reference.repository != self.target {
            return Ok(answer);
        }
        reference.repository.clone_from(&self.source);
        self.lookups.answer(&lookup)
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        let here = self.lookups.read_blob(reference);
        if reference.repository != self.target {
            return here;
        }
        let in_source = BlobReference { repository: self.source.clone(), digest: reference.digest };
        BlobRead::Pending(Box::pin(either(here, self.lookups.read_blob(&in_source))))
    }
}

/// The second read begins only if the first finds no blob.
async fn either(first: BlobRead, second: BlobRead) -> BlobText {
    match text(first).await? {
        Some(found) => Ok(Some(found)),
        None => text(second).await,
    }
}

async fn text(read: BlobRead) -> BlobText {
    match read {
        BlobRead::Ready(text) => text,
        BlobRead::Pending(reading) => reading.await,
    }
}

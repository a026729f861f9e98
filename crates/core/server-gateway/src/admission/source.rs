//! Shows the policy a copy that is not made yet, by reading from its source.

use std::sync::Arc;

use gossamer_oci::{Digest, RepositoryName};
use gossamer_policy::{Answer, BlobRead, BlobReference, Lookup, LookupError, Lookups};

use super::Question;

/// What of an artifact is still in another repository than the one in question.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    Nothing,
    Blobs(&'a RepositoryName),
    /// Also its tags, referrers and indexes, and all that the policy looks up beside it.
    Everything(&'a RepositoryName),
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
        }
    }

    /// The repository that has its tags, its referrers and the manifests above and below it.
    pub(super) fn of_manifests(self, target: &'a RepositoryName) -> &'a RepositoryName {
        match self {
            Self::Nothing | Self::Blobs(_) => target,
            Self::Everything(source) => source,
        }
    }

    pub(super) fn lookups(self, lookups: &Arc<dyn Lookups>, question: Question<'_>) -> Arc<dyn Lookups> {
        let lookups = Arc::clone(lookups);
        let (source, only) = match self {
            Self::Nothing => return lookups,
            Self::Blobs(source) => {
                (source, Some(question.manifest.manifest.blobs().map(|blob| blob.digest).collect()))
            }
            Self::Everything(source) => (source, None),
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

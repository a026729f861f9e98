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

impl Source<'_> {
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

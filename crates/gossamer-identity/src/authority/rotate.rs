//! Rotation of the root: the old root certifies the new one, so that nodes that trust either trust both.

use std::path::Path;
use std::time::Duration;

use time::OffsetDateTime;

use super::{Authority, AuthorityError, IssueError, certificates, store};
use crate::NodeKey;
use crate::key::{self, KeyError};

/// The old root and the new one. A third would need longer chains than a root allows.
const ROOTS_MAX: usize = 2;

/// Why there is no new root. Nothing was changed, unless stated otherwise.
#[derive(Debug, thiserror::Error)]
pub enum RotateError {
    #[error("the root is held by another core: send this to the first core of the mesh")]
    NotTheRoot,
    #[error("the last rotation is not finished: the mesh still trusts the previous root")]
    Overlapping,
    #[error("cannot make a key")]
    Key(#[from] KeyError),
    #[error("cannot make the new root")]
    Issue(#[from] IssueError),
    #[error("cannot make the new root")]
    Sign(#[from] rcgen::Error),
    /// The next start continues with whichever root was written completely.
    #[error("cannot store the new root")]
    Store(#[from] AuthorityError),
}

// === impl Authority ===

impl Authority {
    /// The authority with a new root, stored in `directory`; the old root's key is deleted. What it issues leads to
    /// both roots, through a certificate of the new root that the old one signed.
    pub fn rotate(&self, directory: &Path, now: OffsetDateTime) -> Result<Self, RotateError> {
        if !self.is_root() {
            return Err(RotateError::NotTheRoot);
        }
        if self.roots.len() >= ROOTS_MAX {
            return Err(RotateError::Overlapping);
        }
        let (pair, core) = (key::generate_pair()?, NodeKey::load_or_create(directory)?.node());
        let root = certificates::root(&self.mesh, core, &pair, now)?;
        let crossed = certificates::crossed(&self.mesh, core, &pair, now)?.signed_by(&pair, &self.issuer)?;
        let roots = std::iter::once(root.clone()).chain(self.roots.iter().cloned()).collect();
        let next = Self::new(&self.mesh, pair, vec![root, crossed.into()], roots)?;
        store::replace_root(directory, &next)?;
        Ok(next)
    }

    /// When the roots before this authority's own are no longer trusted, if both are trusted for `overlap`. `None` if
    /// there are none, or if another core holds the root.
    pub fn retires(&self, overlap: Duration) -> Option<OffsetDateTime> {
        let overlap = time::Duration::try_from(overlap).unwrap_or(time::Duration::MAX);
        let overlaps = self.is_root() && self.roots.len() > 1;
        self.validity().ok().filter(|_| overlaps).map(|validity| validity.issued().saturating_add(overlap))
    }

    /// The authority without the roots that preceded its own, once `overlap` has passed since the rotation. `None` if
    /// there is nothing to retire yet.
    pub fn retire(
        &self,
        directory: &Path,
        overlap: Duration,
        now: OffsetDateTime,
    ) -> Result<Option<Self>, AuthorityError> {
        let is_due = self.retires(overlap).is_some_and(|due| now >= due);
        let Some(own) = self.certificates.first().filter(|_| is_due) else { return Ok(None) };
        let own = vec![own.clone()];
        Self::install(directory, &self.mesh, own.clone(), own).map(Some)
    }
}

//! What an upstream adds to an index, without local names and young versions.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use time::OffsetDateTime;

use super::indexes::{Found, UpstreamIndex};
use super::{FETCHED, Inner, Remote, names};
use crate::host::store::{Rows, part};
use crate::{Error, File, Kind, Lookup, Result};

#[derive(Default)]
pub(in crate::host) struct Offer {
    found: Option<Found>,
    /// For each of its files.
    is_shown: Vec<bool>,
    /// What a client is told if nothing is left.
    refusal: Option<Error>,
}

impl Offer {
    pub(in crate::host) fn files(&self) -> impl Iterator<Item = &File> {
        let all = self.found.iter().flat_map(|found| &found.index.files);
        all.zip(&self.is_shown).filter(|(_, is_shown)| **is_shown).map(|(file, _)| file)
    }

    /// With the same settings and local files, versions only appear as time passes, so their number tells which.
    pub(in crate::host) fn state(&self) -> String {
        format!("{:?} {}", self.found.as_ref().map(|found| found.digest), self.files().count())
    }

    /// An index that is empty at the upstream, as that of a Go module without tags, is empty here.
    pub(in crate::host) fn require_any(&self, package: &str) -> Result<()> {
        match &self.refusal {
            Some(refusal)
                if self.files().all(|file| file.version.is_empty() || file.kind == Kind::Pointer) =>
            {
                Err(refusal.clone())
            }
            None if self.found.is_none() => Err(Error::not_found(package)),
            Some(_) | None => Ok(()),
        }
    }
}

impl Remote {
    /// `own` has the rows of the lookup's package, or of all.
    pub(in crate::host) async fn offer(&self, lookup: &Lookup, own: &Rows) -> Result<Offer> {
        let Lookup { package, upstream: Some(name), .. } = lookup else { return Ok(Offer::default()) };
        let local: BTreeSet<_> = own.all.iter().map(|row| row.file.package.as_str()).collect();
        let is_public = |package: &str| self.is_public_among(package, |name| local.contains(name));
        if !is_public(package) || (self.0.host.description.nests_names && !self.is_public(package).await?) {
            return Ok(Offer { refusal: Some(names::hidden(package)), ..Offer::default() });
        }
        let found = tokio::time::timeout(super::INDEX_WAIT, self.index(name, package)).await;
        let found = match found.unwrap_or_else(|_| Err(super::slow())) {
            Err(error) if error.status() == 404 && !package.is_empty() => return Ok(Offer::default()),
            Err(error) if error.status() == 404 => {
                return Err(Error::new(502, "the upstream has no index; check its URL"));
            }
            Err(error) if lookup.or_fetched => self.fetched(package).await?.ok_or(error)?,
            found => found?,
        };
        let versions: BTreeSet<_> =
            own.all.iter().map(|row| (&row.file.package, &row.file.version)).collect();
        let (now, mut public, mut offer) = (OffsetDateTime::now_utc(), HashMap::new(), Offer::default());
        for file in &found.index.files {
            let is_free = *public.entry(&file.package).or_insert_with(|| is_public(&file.package))
                && !versions.contains(&(&file.package, &file.version));
            let refusal = self.require_age(file, now).err().filter(|_| is_free);
            offer.is_shown.push(is_free && refusal.is_none());
            match refusal {
                Some(refusal) if lookup.version.as_ref() == Some(&file.version) => return Err(refusal),
                refusal => offer.refusal = offer.refusal.or(refusal),
            }
        }
        Ok(Offer { found: Some(found), ..offer })
    }

    async fn fetched(&self, package: &str) -> Result<Option<Found>> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let rows = host.rows(&part(repository, FETCHED)?, package, prefix).await?;
        let mut index = UpstreamIndex::default();
        for file in rows.files().filter(|file| !file.version.is_empty()) {
            index.files.push(File { name: file.name.replacen(prefix, "", 1), ..file.clone() });
        }
        Ok((!index.files.is_empty()).then(|| Found {
            digest: rows.fingerprint,
            index: Arc::new(index),
            failure: None,
        }))
    }
}

//! What an upstream adds to an index, without local names, young versions and refused ones.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use gossamer_guards::calls::DownloadQuery;
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::dating::{self, Age};
use super::status::Topic;
use super::stored_index::UpstreamIndex;
use super::waiting::{FAILED_FOR, Fallback};
use super::{Remote, age};
use crate::host::memory::Memory;
use crate::host::store::Rows;
use crate::{Error, File, Kind, Lookup, Result};

const WITHDRAWN_CHECKED_EVERY: Duration = Duration::from_secs(60);

/// What the upstream has for a lookup. It is cheap to find out.
pub(in crate::host) enum Supply {
    /// With the reason.
    Nothing(Option<Error>),
    Index(Digest),
    /// The stored files, in place of an index that cannot be had.
    Fetched(Vec<File>),
}

/// What clients may see of a [`Supply`].
#[derive(Default)]
pub(in crate::host) struct Offer {
    pub(in crate::host) files: Vec<File>,
    /// The packages and names of the files that are too young.
    pub(in crate::host) withheld: Vec<(String, String)>,
    /// When it may change although the supply does not.
    pub(in crate::host) expires: Option<OffsetDateTime>,
    /// What a client is told if no version is left. Without it, an empty index is an answer.
    pub(super) if_empty: Option<Error>,
    /// Set if the version that the client asks about is withheld.
    pub(in crate::host) of_version: Option<Error>,
    /// Set if the guards refuse all that the client asks about.
    pub(in crate::host) refused: Option<Box<DownloadQuery>>,
    memory: Option<Memory>,
}

impl Supply {
    /// Differs for supplies that do.
    pub(in crate::host) fn state(&self) -> String {
        match self {
            Self::Nothing(reason) => format!("{reason:?}"),
            Self::Index(digest) => digest.to_string(),
            Self::Fetched(files) => crate::host::store::hashed(&format!("{files:?}")),
        }
    }
}

impl Offer {
    pub(in crate::host) fn nothing(reason: Error) -> Self {
        Self { if_empty: Some(reason), ..Self::default() }
    }

    /// What the client gets in place of an index.
    pub(in crate::host) fn refusal(&self, may_be_empty: bool) -> Option<Error> {
        let is_enough = may_be_empty || self.files.iter().any(is_version);
        self.of_version.clone().or_else(|| self.if_empty.clone().filter(|_| !is_enough))
    }

    /// A task must not wait for a part of the budget while it holds one.
    pub(in crate::host) fn release_memory(&mut self) {
        self.memory = None;
    }

    /// Takes all but the files from the offer of a later upstream.
    pub(in crate::host) fn add_conditions(&mut self, later: Self) {
        self.expires = self.expires.into_iter().chain(later.expires).min();
        self.if_empty = self.if_empty.take().or(later.if_empty);
        self.of_version = self.of_version.take().or(later.of_version);
        self.refused = self.refused.take().or(later.refused);
        self.memory = later.memory;
    }

    pub(super) fn expire_at(&mut self, time: OffsetDateTime) {
        self.expires = Some(self.expires.map_or(time, |other| other.min(time)));
    }
}

impl Remote {
    /// `own` has the rows of the lookup's package, or of all.
    pub(in crate::host) async fn supply(&self, lookup: &Lookup, own: &Rows) -> Result<Supply> {
        let Lookup { package, upstream: Some(name), .. } = lookup else { return Ok(Supply::Nothing(None)) };
        let is_public = if self.host.description.nests_names || self.host.is_embedded() {
            self.is_public(package).await?
        } else {
            self.is_public_among(package, |_| !own.all.is_empty())
        };
        if !is_public {
            return Ok(Supply::Nothing(Some(self.hidden(package))));
        }
        let name = self.index_name(name, package);
        let mut fetched = Vec::new();
        if lookup.or_fetched && self.latest(&name).is_none() {
            fetched = self.fetched_files(package).await?;
            fetched.retain(is_version);
        }
        // A group's index of all packages can do without one member.
        let has_fallback = !fetched.is_empty() || (self.is_member && package.is_empty());
        match self.index(&name, if has_fallback { Fallback::Guess } else { Fallback::Nothing }).await {
            Ok(digest) => Ok(Supply::Index(digest)),
            Err(error) if error.is_miss() && package.is_empty() => {
                self.note_absence(&name.name, own)?;
                Ok(Supply::Nothing(Some(error)))
            }
            Err(error) if error.is_miss() => {
                Ok(Supply::Nothing(Some(Error::new(404, format!("{package} does not exist: {error}")))))
            }
            Err(error) if fetched.is_empty() => Err(error),
            Err(_) => Ok(Supply::Fetched(fetched)),
        }
    }

    /// An upstream may lack the index of one platform. But if its URL is wrong, clients get a list that looks complete.
    fn note_absence(&self, index: &str, own: &Rows) -> Result<()> {
        let reason = Error::new(502, format!("the upstream has no {index}; check its URL"));
        let is_required = self.host.description.whole_indexes.iter().any(|name| name == index);
        if is_required || self.last_served.lock().is_ok_and(|served| served.is_none()) {
            self.record(Topic::Indexes, index, Some(&reason));
        }
        if is_required && own.all.is_empty() && !self.has_only_stored() { Err(reason) } else { Ok(()) }
    }

    pub(in crate::host) async fn offer(&self, supply: Supply, lookup: &Lookup, own: &Rows) -> Result<Offer> {
        let mut offer = Offer::default();
        let mut index = match supply {
            Supply::Nothing(reason) => {
                return Ok(Offer::nothing(reason.unwrap_or_else(|| Error::not_found(&lookup.package))));
            }
            Supply::Fetched(files) => UpstreamIndex { files, ..UpstreamIndex::default() },
            Supply::Index(digest) => self.dated_index(digest, lookup, &mut offer).await?,
        };
        let is_whole = lookup.upstream.as_ref().is_some_and(|name| self.host.description.is_whole(name));
        if is_whole && !lookup.package.is_empty() {
            index.files.retain(|file| file.package == lookup.package);
            if index.files.is_empty() {
                return Ok(Offer::nothing(Error::not_found(&lookup.package)));
            }
        }
        self.hide_local(&mut index.files, own);
        if self.settings.frozen && !self.host.format.locks_unfetched_versions() {
            let mut fetched = self.fetched_files(&lookup.package).await?;
            fetched.retain(|file| !self.host.format.is_metadata(file));
            hide_unfetched(&mut index.files, &fetched);
        }
        if self.may_withhold() {
            self.hide_young(&mut index, lookup, &mut offer);
        }
        self.yank_vanished(&mut index.files, &lookup.package)?;
        let mut withdrawn = self.stored_withdrawn(index.withdrawn, lookup, &mut offer).await?;
        self.hide_local(&mut withdrawn, own);
        index.files.append(&mut withdrawn);
        self.outdate_changed(&mut index.files)?;
        let files = self.hide_refused(index.files, lookup, &mut offer).await?;
        Ok(Offer { files, ..offer })
    }

    async fn stored_withdrawn(
        &self,
        withdrawn: Vec<File>,
        lookup: &Lookup,
        offer: &mut Offer,
    ) -> Result<Vec<File>> {
        let mut files = self.listed_again(withdrawn, &lookup.package).await?;
        if files.is_empty() {
            return Ok(files);
        }
        let now = OffsetDateTime::now_utc();
        // A clean-up may delete them, which changes no index.
        offer.expire_at(now + self.refresh().min(WITHDRAWN_CHECKED_EVERY));
        hide_unfetched(&mut files, &self.fetched_files(&lookup.package).await?);
        files.retain(|file| self.withheld_until(file, now).is_none());
        Ok(files)
    }

    /// The index with the dates that a client needs. If some are still open, it is sorted.
    async fn dated_index(&self, digest: Digest, lookup: &Lookup, offer: &mut Offer) -> Result<UpstreamIndex> {
        let (memory, index) = self.load_index(digest).await?;
        let ages = self.ages(&index);
        if !ages.iter().any(|age| age.is_open()) {
            offer.memory = Some(memory);
            return Ok(index);
        }
        let fallback = if has_old(&index.files, &ages) { Fallback::Stored } else { Fallback::Nothing };
        drop((index, memory));
        let name = self.index_name(lookup.upstream.as_deref().unwrap_or_default(), &lookup.package);
        let dated = self.date(&name, digest, fallback).await;
        let (memory, index) = self.load_index(self.latest(&name).unwrap_or(digest)).await?;
        // Old versions must not pass for young ones.
        if !has_old(&index.files, &self.ages(&index)) {
            dated?;
        }
        offer.memory = Some(memory);
        // So that the search goes on, if it has ended early.
        offer.expire_at(OffsetDateTime::now_utc() + self.refresh().max(FAILED_FOR));
        self.sorted(index).await
    }

    fn hide_local(&self, files: &mut Vec<File>, own: &Rows) {
        let mut local = HashMap::<_, HashSet<_>>::new();
        for file in own.all.iter().map(|row| &row.file) {
            local.entry(file.package.as_str()).or_default().insert(file.version.as_str());
        }
        let mut public = HashMap::new();
        files.retain(|File { package, version, .. }| {
            let is_public = || self.is_public_among(package, |name| local.contains_key(name));
            let mut own_versions = local.get(package.as_str()).into_iter().flatten();
            *public.entry(package.clone()).or_insert_with(is_public)
                && !own_versions.any(|own| self.host.is_same_version(own, version))
        });
    }

    fn hide_young(&self, index: &mut UpstreamIndex, lookup: &Lookup, offer: &mut Offer) {
        let now = OffsetDateTime::now_utc();
        let mut superseded = dating::superseded(&index.files, &self.ages(index)).into_iter();
        index.files.retain_mut(|file| {
            if superseded.next() == Some(true) {
                file.published = None;
                return true;
            }
            let Some(until) = self.withheld_until(file, now) else { return true };
            offer.expire_at(until);
            offer.withheld.push((file.package.clone(), file.name.clone()));
            if lookup.version.as_ref() == Some(&file.version) {
                offer.of_version = Some(age::withheld(file, until));
            }
            // Python's installers ask other indexes after an empty page, and give up after 403.
            if !self.host.is_embedded() && !lookup.or_empty {
                offer.if_empty.get_or_insert_with(|| age::withheld(file, until));
            }
            false
        });
        // Its file for one platform may be younger than that for another.
        if index.files.iter().any(|file| is_version(file) && lookup.version.as_ref() == Some(&file.version)) {
            offer.of_version = None;
        }
    }
}

pub(super) fn is_version(file: &File) -> bool {
    !file.version.is_empty() && file.kind != Kind::Pointer
}

fn has_old(files: &[File], ages: &[Age]) -> bool {
    files.iter().zip(ages).any(|(file, age)| *age == Age::Old && is_version(file))
}

/// So that clients of a snapshot choose among what it has. An entry without a URL stands for its whole version.
fn hide_unfetched(files: &mut Vec<File>, fetched: &[File]) {
    let names: HashSet<_> = fetched.iter().map(|file| &file.name).collect();
    let versions: HashSet<_> = fetched.iter().map(|file| (&file.package, &file.version)).collect();
    files.retain(|file| {
        let has_version = file.url.is_none() && versions.contains(&(&file.package, &file.version));
        !is_version(file) || has_version || names.contains(&file.name)
    });
}

//! One pass over the upstreams of a mirror: lists them, stages what has changed, and notes what each name had.

mod downloads;
mod removals;

use std::io;

use futures::FutureExt as _;
use gossamer_egress::Client;
use gossamer_sdk::files::FileFormat as _;
use gossamer_sdk::sync::{Inventory, Progress, Staging};
use gossamer_sdk::{Context, Digest, Manifest, PluginError, Tag};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::entry::{DIRECTORY, Details, Entry, LINK, REGULAR, ancestors};
use crate::http::crawl::Crawl;
use crate::listing::Listing;
use crate::plugin::{Format, Repository};
use crate::settings::Source;
use crate::{http, rsync};

/// A larger file is not written twice within a second, with the same size.
const REWRITTEN_BYTES_MAX: u64 = 1 << 20;

/// With more entries, a `HEAD` for each in every pass could take longer than the upstream rests.
const ASKED_AGAIN_MAX: u64 = 1_000;

/// Pages show minutes and clocks differ, so a page may hide the change of a file that is not this old.
const SETTLED_SECONDS: i64 = 600;

/// What all passes of a sync have in common.
pub(crate) struct Run<'a> {
    pub(crate) context: &'a Context,
    /// With the credentials of the repository.
    pub(crate) client: Client,
    pub(crate) repository: &'a Repository,
    pub(crate) sources: &'a [Source],
    pub(crate) progress: &'a Progress,
}

pub(crate) struct Pass<'a> {
    run: &'a Run<'a>,
    pub(crate) staging: Staging,
    found: Inventory<(String, Found)>,
    /// One for each upstream, once all is staged.
    listings: Vec<Listing>,
    /// Seconds since 1970.
    began: i64,
}

/// What an upstream had under a name. Times do not count: they may change while the content does not.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Found {
    File(Digest),
    Directory,
    Link(String),
    Unreadable(String),
    /// Listed but not served, or the reverse. Healthy upstreams have such names, so they are only reported.
    Stray(String),
    /// A file that is not downloaded yet, or that was no longer what was listed.
    Unknown,
}

impl<'a> Pass<'a> {
    pub(crate) fn new(run: &'a Run<'a>) -> Result<Self, PluginError> {
        Ok(Self {
            run,
            staging: Staging::new(run.context, run.repository.content())?,
            found: Inventory::new(run.context)?,
            listings: Vec::new(),
            began: OffsetDateTime::now_utc().unix_timestamp(),
        })
    }

    pub(crate) async fn stage(mut self, previous: Option<&Self>) -> Result<Self, PluginError> {
        let mut listings = Vec::new();
        let work = async {
            let describes = previous.is_some() || !self.staging.is_first().await?;
            for source in self.run.sources {
                let earlier = previous.and_then(|pass| pass.listings.get(listings.len()));
                let settled = previous.map(|pass| pass.began - SETTLED_SECONDS);
                let listing = self.list(source, describes, earlier.zip(settled)).await?;
                if source.config == 0 {
                    self.run.progress.reset();
                }
                let missing = Inventory::new(self.run.context)?;
                for entry in listing.entries.values() {
                    if let Some(entry) = self.claim(source, entry?).await? {
                        self.compare(source, entry, previous, &missing).await?;
                    }
                }
                self.download(source, &listing, earlier, &missing).boxed().await?;
                listings.push(listing);
            }
            Ok(())
        };
        self.staging.during(work.boxed()).await?;
        self.listings = listings;
        Ok(self)
    }

    /// Only lists. Returns the names that are not published as they are listed.
    pub(crate) async fn plan(&self) -> Result<Vec<String>, PluginError> {
        let published = Inventory::new(self.run.context)?;
        for entry in self.staging.published().await? {
            let entry = entry?;
            published
                .insert(entry.tag.as_str(), &Details::in_manifest(&entry.manifest).unwrap_or_default())?;
            tokio::task::consume_budget().await;
        }
        let mut added = Vec::new();
        for source in self.run.sources {
            for entry in self.list(source, true, None).await?.entries.values() {
                let Some(Entry { path, details }) = self.claim(source, entry?).await? else { continue };
                let name = source.name(&path);
                let tag = tag(&name)?;
                self.staging.keep(&tag)?;
                if !published.get(tag.as_str())?.is_some_and(|known| known.is_same(&details)) {
                    added.push(name);
                }
                tokio::task::consume_budget().await;
            }
        }
        Ok(added)
    }

    /// Whether it has found exactly what is published.
    pub(crate) async fn is_unchanged(&self) -> Result<bool, PluginError> {
        for entry in self.found.values() {
            if matches!(entry?.1, Found::Unreadable(_) | Found::Unknown) {
                return Ok(false);
            }
            tokio::task::consume_budget().await;
        }
        Ok(!self.staging.is_first().await? && self.staging.is_unchanged().await?)
    }

    /// The first name for which two passes have not found the same.
    pub(crate) async fn difference(&self, other: &Self) -> io::Result<Option<String>> {
        let mut others = other.found.values();
        for entry in self.found.values() {
            tokio::task::consume_budget().await;
            let (name, found) = entry?;
            let Some((other_name, other)) = others.next().transpose()? else { return Ok(Some(name)) };
            let is_same = match (&found, &other) {
                (Found::Unreadable(_), Found::Unreadable(_)) | (Found::Stray(_), Found::Stray(_)) => true,
                _ => found == other && found != Found::Unknown,
            };
            if name != other_name || !is_same {
                return Ok(Some(name.min(other_name)));
            }
        }
        Ok(others.next().transpose()?.map(|(name, _)| name))
    }

    /// Also notes what cannot be listed.
    async fn list(
        &self,
        source: &Source,
        describes: bool,
        earlier: Option<(&Listing, i64)>,
    ) -> Result<Listing, PluginError> {
        let Run { client, context, .. } = self.run;
        let listing = if source.is_rsync() {
            rsync::Daemon { client, context, source }.list().boxed().await?
        } else if let Some(listing) = http::records::list(client, context, source).boxed().await? {
            listing
        } else {
            let earlier = earlier
                .filter(|(listing, _)| listing.entries.count().is_ok_and(|count| count > ASKED_AGAIN_MAX));
            Crawl { client, source, describes, earlier }.list(context).boxed().await?
        };
        // An upstream that is being set up, or a wrong path, must not empty the mirror.
        let has_files =
            listing.entries.values().any(|entry| entry.is_ok_and(|entry| entry.details.kind() != DIRECTORY));
        if !has_files && listing.unreadable.count()? == 0 {
            return Err(format!("{} lists no file", source.url.host_str().unwrap_or_default()).into());
        }
        for unreadable in listing.unreadable.values() {
            let (path, reason) = unreadable?;
            let name = source.name(&path);
            if !source.excludes(&path, false)
                && matches!(self.found(&name)?, None | Some(Found::Directory | Found::Stray(_)))
            {
                self.skip(name, reason)?;
            }
        }
        for vacant in listing.vacant.values() {
            let (path, remark) = vacant?;
            let name = source.name(&path);
            if self.found(&name)?.is_none() {
                self.note(name, Found::Stray(remark))?;
            }
        }
        Ok(listing)
    }

    /// Gives an entry its name in the mirror. None for devices and the like, and if an earlier upstream has the name.
    async fn claim(&self, source: &Source, mut entry: Entry) -> Result<Option<Entry>, PluginError> {
        let found = match entry.details.kind() {
            REGULAR => Found::Unknown,
            DIRECTORY => Found::Directory,
            LINK => Found::Link(entry.details.link.clone()),
            _ => return Ok(None),
        };
        let name = source.name(&entry.path);
        if entry.path == "."
            || source.excludes(&entry.path, found == Found::Directory)
            || !matches!(self.found(&name)?, None | Some(Found::Stray(_)))
        {
            return Ok(None);
        }
        if let Err(error) = name.parse::<gossamer_sdk::layout::FileName>() {
            return Ok(self.skip(name, format!("its name cannot be stored: {error}")).map(|()| None)?);
        }
        if source.config > 0 && self.is_hidden(&name)? {
            let published = self.staging.published_at(&tag(&name)?).await?;
            if published.as_ref().and_then(Details::in_manifest).is_some_and(|old| old.config < source.config)
            {
                return Ok(None);
            }
        }
        self.note(name, found)?;
        entry.details.config = source.config;
        Ok(Some(entry))
    }

    /// Stages an entry that has changed, or if it has content, notes that this is missing.
    async fn compare(
        &self,
        source: &Source,
        entry: Entry,
        previous: Option<&Self>,
        missing: &Inventory<Entry>,
    ) -> Result<(), PluginError> {
        let Entry { path, details } = &entry;
        let name = source.name(path);
        self.run.progress.found(1);
        // Times have whole seconds, so what was written during the last pass may have been written again unnoticed.
        let is_recent = details.size <= Some(REWRITTEN_BYTES_MAX)
            && previous.is_some_and(|pass| (pass.began..=self.began).contains(&details.modified));
        let is_current = |manifest: &Manifest| {
            !is_recent && Details::in_manifest(manifest).is_some_and(|stored| stored.is_same(details))
        };
        let current = self.staging.current(&tag(&name)?, is_current).await?;
        match (current.as_ref().and_then(|manifest| manifest.layers().first()), details.kind()) {
            (Some(layer), REGULAR) => self.note(name, Found::File(layer.digest))?,
            (Some(_), _) => {}
            (None, REGULAR) => return Ok(missing.insert(path, &entry)?),
            (None, _) => self.put(&name, details, None).await?,
        }
        self.run.progress.stored();
        Ok(())
    }

    async fn put(
        &self,
        name: &str,
        details: &Details,
        content: Option<(Digest, u64)>,
    ) -> Result<(), PluginError> {
        let (tag, image) = details.image(&name.parse()?, content)?;
        self.staging.add(tag, image).await
    }

    /// Leaves an unreadable entry as it is published.
    fn skip(&self, name: String, reason: String) -> io::Result<()> {
        self.staging.keep(&tag(&name)?)?;
        self.note(name, Found::Unreadable(reason))
    }

    /// Whether it is unreadable, or a directory above it is.
    fn is_hidden(&self, name: &str) -> io::Result<bool> {
        ancestors(name).chain([name]).try_fold(false, |is_hidden, name| {
            Ok(is_hidden || matches!(self.found(name)?, Some(Found::Unreadable(_))))
        })
    }

    fn note(&self, name: String, found: Found) -> io::Result<()> {
        self.found.insert(format!("/{name}"), &(name, found))
    }

    fn found(&self, name: &str) -> io::Result<Option<Found>> {
        Ok(self.found.get(format!("/{name}"))?.map(|(_, found)| found))
    }
}

fn tag(name: &str) -> io::Result<Tag> {
    Format::tag(name).ok_or_else(|| io::Error::other("no tag for a name"))
}

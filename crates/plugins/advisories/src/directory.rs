//! Finds and fetches the news in the directory of one ecosystem.
//!
//! It compares the whole list with what is stored. Stopping at the newest known time would miss a record that a mirror
//! gets late.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, stream};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_guards::Advisory;
use tokio::task::spawn_blocking;
use zip::ZipArchive;

use crate::feed::{Feed, Fetched};
use crate::osv;
use crate::table::{Ids, News, Table};

/// The directory of records that no longer have an ecosystem.
pub(crate) const WITHOUT_ECOSYSTEM: &str = "[EMPTY]";

const LIST: &str = "modified_id.csv";
const ARCHIVE: &str = "all.zip";

const RECORD_BYTES_MAX: u64 = 64 << 20;
const LIST_BYTES_MAX: u64 = 256 << 20;
const ARCHIVE_BYTES_MAX: u64 = 16 << 30;
const RECORDS_MAX: usize = 5_000_000;

/// More news than this are taken from the archive.
const SINGLE_MAX: usize = 1000;

/// A list may state times more exactly than the records do.
const TOLERANCE_MICROS: i64 = 1_000_000;

/// The records that were read so far.
pub(crate) type Progress = AtomicU64;

#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) feed: &'a Feed,
    pub(crate) directory: &'a str,
    pub(crate) progress: &'a Arc<Progress>,
}

/// A site without internet may copy only the archives.
pub(crate) enum Index {
    List(File),
    Archive(File),
}

pub(crate) struct Update {
    pub(crate) table: Table,
    /// Each begins with the name of a file. One bad record does not keep the others from taking effect.
    pub(crate) failures: Vec<String>,
    /// Whether a record was older than the list says, as while a mirror is being written.
    pub(crate) is_behind: bool,
    /// When each record of the table was modified.
    known: HashMap<String, i64>,
    /// The records that were read by earlier rules.
    outdated: Ids,
}

impl Reader<'_> {
    /// Without `tries_archive`, a directory that has no list counts as missing, which saves a request.
    pub(crate) async fn index(
        self,
        validator: Option<&str>,
        tries_archive: bool,
    ) -> anyhow::Result<Fetched<Index>> {
        let list = self.feed.get(self.directory, LIST, validator, LIST_BYTES_MAX).await?;
        if !matches!(list, Fetched::Missing) || !tries_archive {
            return Ok(list.map(Index::List));
        }
        Ok(self.feed.get(self.directory, ARCHIVE, validator, ARCHIVE_BYTES_MAX).await?.map(Index::Archive))
    }

    /// With `is_outdated`, it reads also the records that have not changed.
    pub(crate) async fn update(
        self,
        table: Table,
        index: Index,
        is_outdated: bool,
    ) -> anyhow::Result<Update> {
        let mut update = spawn_blocking(move || Update::of(table)).await??;
        if is_outdated {
            update.outdated = update.known.keys().cloned().collect();
        }
        let list = match index {
            Index::List(list) => list,
            Index::Archive(archive) => return self.unpack(update, archive).await,
        };
        let mut due = spawn_blocking(move || osv::list(&text(list, LIST_BYTES_MAX)?)).await?.context(LIST)?;
        let is_first = update.known.is_empty();
        ensure!(
            is_first || !due.is_empty() || self.directory == WITHOUT_ECOSYSTEM,
            "{LIST} has become empty"
        );
        update.table.unlisted = update.known.keys().filter(|id| !due.contains_key(*id)).cloned().collect();
        due.retain(|id, time| update.lacks(id, *time));
        if !is_first && due.len() <= SINGLE_MAX {
            update = self.fetch_each(update, &mut due).await?;
        }
        if (is_first || !due.is_empty())
            && let Some(archive) = self.feed.find(self.directory, ARCHIVE, ARCHIVE_BYTES_MAX).await?
        {
            update = self.unpack(update, archive).await?;
            due.retain(|id, time| update.lacks(id, *time - TOLERANCE_MICROS));
        }
        update = self.fetch_each(update, &mut due).await?;
        update.failures.extend(due.keys().map(|id| format!("{id}.json: it is listed, but missing")));
        update.failures.sort();
        update.failures.dedup();
        Ok(update)
    }

    async fn unpack(self, update: Update, archive: File) -> anyhow::Result<Update> {
        let progress = Arc::clone(self.progress);
        spawn_blocking(move || update.with_archive(archive, &progress)).await?.context(ARCHIVE)
    }

    /// Leaves those in `due` that have no file of their own.
    async fn fetch_each(self, mut update: Update, due: &mut HashMap<String, i64>) -> anyhow::Result<Update> {
        let fetch = |(id, time): (String, i64)| async move {
            let file = self.feed.find(self.directory, &format!("{id}.json"), RECORD_BYTES_MAX).await;
            (id, time, file)
        };
        let mut fetches =
            stream::iter(std::mem::take(due)).map(fetch).buffer_unordered(DOWNLOADS_MAX).boxed();
        let mut news = News::default();
        while let Some((id, listed, file)) = fetches.next().await {
            let Some(file) = file? else {
                due.insert(id, listed);
                continue;
            };
            let directory = self.directory.to_owned();
            let record = spawn_blocking(move || record(&directory, file)).await?;
            update.add(&mut news, &format!("{id}.json"), record)?;
            update.is_behind |= update.lacks(&id, listed - TOLERANCE_MICROS);
            self.progress.fetch_add(1, Ordering::Relaxed);
        }
        Ok(spawn_blocking(move || update.table.merge(news).map(|()| update)).await??)
    }
}

impl Update {
    fn of(table: Table) -> anyhow::Result<Self> {
        Ok(Self {
            known: table.times()?,
            outdated: Ids::new(),
            table,
            failures: Vec::new(),
            is_behind: false,
        })
    }

    fn lacks(&self, id: &str, time: i64) -> bool {
        self.known.get(id).is_none_or(|known| *known < time) || self.outdated.contains(id)
    }

    fn with_archive(mut self, file: File, progress: &Progress) -> anyhow::Result<Self> {
        let mut archive = ZipArchive::new(BufReader::new(file))?;
        let mut news = News::default();
        for index in 0..archive.len() {
            let member = archive.by_index(index)?;
            let name = String::from_utf8_lossy(member.name_raw()).into_owned();
            if name.ends_with(".json") && !name.starts_with("__MACOSX/") {
                self.add(&mut news, &name, record(&self.table.directory, member))?;
                progress.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.table.merge(news)?;
        Ok(self)
    }

    fn add(
        &mut self,
        news: &mut News,
        file: &str,
        record: anyhow::Result<Vec<Advisory>>,
    ) -> anyhow::Result<()> {
        ensure!(self.known.len() < RECORDS_MAX, "it has more than {RECORDS_MAX} records");
        let advisories = record.unwrap_or_else(|error| {
            self.failures.push(format!("{file}: {error:#}"));
            Vec::new()
        });
        // An archive is often older than the single records.
        if let Some(Advisory { id, modified, .. }) = advisories.first()
            && self.known.get(id).is_none_or(|known| known <= modified)
        {
            self.known.insert(id.clone(), *modified);
            self.outdated.remove(id);
            news.add(&self.table.directory, &advisories)?;
        }
        Ok(())
    }
}

fn record(directory: &str, file: impl Read) -> anyhow::Result<Vec<Advisory>> {
    osv::record(directory, &text(file, RECORD_BYTES_MAX)?)
}

fn text(file: impl Read, bytes_max: u64) -> anyhow::Result<String> {
    let mut content = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut content)?;
    ensure!(content.len() as u64 <= bytes_max, "it has more than {bytes_max} bytes");
    Ok(gossamer_sdk::text::decode(&content)?)
}

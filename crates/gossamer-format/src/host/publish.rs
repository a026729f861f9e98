//! Carries out uploads, edits and deletions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_sdk::budget::{self, UPLOADS};
use gossamer_sdk::files::calls::released::Released;
use gossamer_sdk::files::calls::{Commit, Unmet};
use gossamer_sdk::{Attempt, Digest, without_quota};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::changes::{self, Plan};
use super::group::GROUP;
use super::released::as_file;
use super::row::Row;
use super::store::{Repository, Rows};
use super::{Shared, content, functions, headers, notes, row};
use crate::{Content, Document, Error, File, Format, Request, Result, Upload};

/// The header with which an import keeps a file's date.
pub const PUBLISHED: &str = gossamer_sdk::files::calls::PUBLISHED_HEADER;
/// Of one repository, each with its body on disk. Other clients wait.
const UPLOADS_AT_ONCE: usize = 64;
/// A body that its format streams counts as one of at most this size, so that four are inspected at once.
const STREAMED_BYTES: u64 = 4 << 20;
/// An edit takes at most this many times the size of its request.
const EDIT_FACTOR: u64 = 16;
/// Changes to a package wait for each other, so only another instance, or a promotion, causes a second attempt.
const ATTEMPTS_MAX: u32 = 30;
const DISCARDING_MAX: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(10);

impl Shared {
    pub(super) async fn write(
        self: &Arc<Self>,
        repository: &Repository,
        request: Arc<Request>,
        body: Body,
    ) -> Result<Document> {
        let bytes_max = self.description.upload_bytes_max.unwrap_or(content::FILE_BYTES_MAX);
        if request.header("content-length").parse().is_ok_and(|length: u64| length > bytes_max) {
            return Err(content::too_long(bytes_max));
        }
        if !request.header("content-range").is_empty() {
            return Err(Error::invalid("upload a file as a whole, without Content-Range"));
        }
        let published = stated_time(request.header(PUBLISHED))?;
        let _upload = self.permits.acquire(format!("uploads {repository}"), UPLOADS_AT_ONCE).await;
        let mut body = self.receive_upload(body, bytes_max).await?;

        let size = body.metadata()?.len();
        let held = if self.format.streams_uploads() { size.min(STREAMED_BYTES) } else { size };
        let mut memory = UPLOADS.reserve(budget::inspection_bytes(held)).await;
        let algorithms = self.description.checksums.clone();
        let through = request.header(GROUP).to_owned();
        let is_retry = !request.header("gossamer-retry").is_empty();
        let inspect = move |format: &dyn Format| {
            let mut upload = format.inspect(&request, &mut body)?;
            upload.reply.as_ref().map(headers::of_document).transpose()?; // before anything is stored
            changes::prepare(&mut upload, published.unwrap_or_else(now))?;
            memory.shrink_to(weight(&upload, size));
            upload.files.iter_mut().try_for_each(|file| content::measure(file, &body, &algorithms))?;
            Ok((Arc::new(upload), Arc::new(body), memory))
        };
        let (upload, body, _memory) = self.call(inspect).await?;
        // A yank, a deprecation, a deletion or a tag such as `latest` adds no content.
        if upload.edit.is_some() {
            self.admit(repository, &upload, &through).await?;
            without_quota(Box::pin(self.publish(repository, &upload, &body, is_retry))).await?;
        } else if !upload.files.is_empty() {
            let adding = Attempt::run(|| async {
                self.admit(repository, &upload, &through).await?;
                // An import states the date. It may bring patched packages of others, so it reserves nothing.
                let namespace = match published {
                    Some(_) => None,
                    None => self.namespace_to_reserve(repository, &upload.package).await?,
                };
                Box::pin(self.publish(repository, &upload, &body, is_retry)).await?;
                if let Some(namespace) = namespace {
                    Box::pin(self.reserve(repository, &namespace)).await;
                }
                Ok(())
            });
            if let Err(refusal) = adding.await {
                return Err(self.for_uploader(refusal, repository, &upload).await);
            }
        }
        Ok(upload.reply.clone().unwrap_or(Document { status: Some(201), ..Document::default() }))
    }

    async fn admit(
        self: &Arc<Self>,
        repository: &Repository,
        upload: &Arc<Upload>,
        through: &str,
    ) -> Result<()> {
        if upload.files.is_empty() {
            return Ok(());
        }
        self.require_retained(repository, upload).await?;
        self.admit_trees(repository, &upload.files).await?;
        self.admit_name(repository, &upload.package, &upload.files, through).await.map(drop)
    }

    /// A client that takes 409 for success gets it only if the repository has the version.
    async fn for_uploader(&self, refusal: Error, repository: &Repository, upload: &Upload) -> Error {
        if refusal.status() != 409 || !self.format.skips_conflicts() {
            return refusal;
        }
        let has =
            |rows: Arc<Rows>| upload.files.iter().all(|new| rows.files().any(|file| file.name == new.name));
        match self.rows(repository.content(), &upload.package, "").await.map(has) {
            Ok(true) => refusal,
            Ok(false) => Error::new(422, refusal),
            Err(error) => error,
        }
    }

    async fn receive_upload(&self, body: Body, bytes_max: u64) -> Result<fs::File> {
        let mut chunks = body.into_data_stream().map_err(|_| Error::invalid("the upload was cut off")).fuse();
        let spooled = content::spool(&self.context.directory, chunks.by_ref().boxed(), bytes_max).await;
        // A client that is still sending would show a broken connection in place of the full disk.
        if spooled.as_ref().is_err_and(|error| error.status() == 507) {
            tokio::time::timeout(DISCARDING_MAX, chunks.try_for_each(async |_| Ok(()))).await.ok();
        }
        spooled
    }

    async fn publish(
        &self,
        repository: &Repository,
        upload: &Arc<Upload>,
        body: &Arc<fs::File>,
        is_retry: bool,
    ) -> Result<()> {
        let (part, package) = (repository.content(), &upload.package);
        let mut stored = BTreeSet::new();
        let mut lock = None;
        for attempt in 0..ATTEMPTS_MAX {
            let rows = self.rows_for(repository, upload).await?;
            let is_repair = attempt == 0 && self.store_again(part, &upload.files, &rows, body).await?;
            // In a retry, the instance that had the request first has committed it, and its client has heard nothing.
            if (is_retry || is_repair) && changes::is_published(&upload.files, &rows.all) {
                return Ok(());
            }
            let (revision, planned) = (rows.revision, Arc::clone(upload));
            let plan = self.call(move |format| plan(format, &planned, &rows)).await?;
            let due: Vec<_> = plan
                .contents
                .iter()
                .filter(|file| stored.insert(file.checksum("sha256").to_owned()))
                .collect();
            let pushes: Vec<_> =
                due.iter().map(|file| content::push(&self.context.registry, part, file, body)).collect();
            futures::future::try_join_all(pushes).await?;
            // Not before, so that a large file delays no other.
            if lock.is_none() {
                lock = self.permits.acquire(format!("package {repository} {package}"), 1).await;
            }
            if self.apply(repository, (package, revision), plan).await? {
                return Ok(());
            }
            tokio::time::sleep(PAUSE * attempt).await;
        }
        Err(busy(package))
    }

    /// What an upload is checked against. If that is only its own names, it costs the same in a package of any size.
    async fn rows_for(&self, repository: &Repository, upload: &Upload) -> Result<Arc<Rows>> {
        let rows_of = |prefix| self.rows(repository.content(), &upload.package, prefix);
        let Some((first, others)) = upload.files.split_first().filter(|_| !self.format.compares_uploads())
        else {
            return self.rows_to_compare(repository, upload).await;
        };
        // The commit fails if anything has changed since the first list.
        let first = rows_of(&first.name).await?;
        let mut all = first.all.clone();
        for file in others {
            all.extend(rows_of(&file.name).await?.all.iter().cloned());
        }
        Ok(Arc::new(Rows { all, ..*first }))
    }

    /// A format also compares an upload with the files that have gone without a tombstone.
    async fn rows_to_compare(&self, repository: &Repository, upload: &Upload) -> Result<Arc<Rows>> {
        if upload.files.is_empty() {
            return self.rows(repository.content(), &upload.package, &upload.prefix).await;
        }
        let rows = self.rows_ever(repository, &upload.package).await?;
        let is_compared = |row: &&Row| {
            // The core judges the record of an uploaded name, and says how to free it.
            let is_judged = row.tag.is_none() && upload.files.iter().any(|file| file.name == row.file.name);
            !is_judged && !row.file.version.is_empty() && row.file.name.starts_with(&upload.prefix)
        };
        Ok(Arc::new(Rows { all: rows.all.iter().filter(is_compared).cloned().collect(), ..*rows }))
    }

    /// Deletes a package or one version, and returns the number of files and their versions. Unless it is exact, a
    /// version can name a group.
    pub(super) async fn delete(
        &self,
        repository: &Repository,
        package: &str,
        (version, is_exact): (Option<&str>, bool),
        forgets: bool,
    ) -> Result<(usize, BTreeSet<String>)> {
        let _lock = self.permits.acquire(format!("package {repository} {package}"), 1).await;
        let is_named = |file: &File| {
            version.is_none_or(|version| file.is_of(version) && (!is_exact || file.version == version))
        };
        let deleted = self.delete_files(repository, package, &is_named, forgets).await?;
        let mut count = deleted.len();
        if forgets {
            // A record does not know its group. That of the package has no version, so it goes only with all of them.
            let is_meant =
                |record: &Released| is_named(&as_file(record)) || deleted.contains_key(record.name.as_str());
            let freed = self.forget_released(repository.content(), package, is_meant).await?;
            if count == 0 {
                count = freed;
            }
        }
        if count > 0 {
            return Ok((count, deleted.into_values().filter(|version| !version.is_empty()).collect()));
        }
        if !self.leased_settings(repository).await?.includes.is_empty() {
            return Err(Error::new(
                404,
                format!("this group has not stored that itself: delete {package} in its member"),
            ));
        }
        Err(Error::not_found(version.map_or(package.into(), |version| format!("{package} {version}"))))
    }

    /// Returns the version of each file, by its name. If it `forgets`, it leaves no tombstones, and deletes those that there are.
    async fn delete_files(
        &self,
        repository: &Repository,
        package: &str,
        is_named: &(dyn Fn(&File) -> bool + Sync),
        forgets: bool,
    ) -> Result<BTreeMap<String, String>> {
        for attempt in 0..ATTEMPTS_MAX {
            let rows = self.rows(repository.content(), package, "").await?;
            let named: Vec<_> =
                rows.all.iter().filter(|row| is_named(&row.file) && (forgets || !row.is_deleted)).collect();
            let names = named.iter().map(|row| (row.file.name.clone(), row.file.version.clone())).collect();
            let plan = changes::of_deletion(named, forgets)?;
            if self.apply(repository, (package, rows.revision), plan).await? {
                return Ok(names);
            }
            tokio::time::sleep(PAUSE * attempt).await;
        }
        Err(busy(package))
    }

    /// False if the package has changed since it was listed.
    pub(super) async fn apply(
        &self,
        repository: &Repository,
        (package, revision): (&str, Digest),
        plan: Plan,
    ) -> Result<bool> {
        let mut revision = Some((package.parse().map_err(Error::invalid)?, revision));
        let has_content = !plan.contents.is_empty();
        for changes in plan.into_commits()? {
            let mut commit: Commit = self.commit("file")?;
            commit.changes = changes;
            commit.package_revisions.extend(revision.take());

            let committing = self.context.registry.commit_files(repository.content(), &commit);
            let Err(error) = (if has_content { committing.await } else { without_quota(committing).await })
            else {
                continue;
            };
            if let Some(Unmet::Change(position)) = error.unmet()
                && let Some(name) = commit.changes.get(position).map(|change| change.name().as_str())
                && let Some(other) = self.as_plugin.file(repository.content(), commit.naming, name).await?
                && other.package.is_none_or(|other| other.as_str() != package)
            {
                return Err(Error::conflict(format!("{name} already exists, and is no file of {package}")));
            }
            return if error.unmet().is_some() { Ok(false) } else { Err(error.into()) };
        }
        Ok(true)
    }
}

/// About the memory that an inspected upload takes until it is committed.
fn weight(upload: &Upload, body_bytes: u64) -> u64 {
    let mut bytes = if upload.edit.is_some() { EDIT_FACTOR * body_bytes } else { 0 };
    for file in &upload.files {
        bytes += row::weight(file) as u64;
        if let Content::Bytes(content) = &file.content {
            bytes += content.len() as u64;
        }
    }
    bytes
}

fn plan(format: &dyn Format, upload: &Upload, rows: &Rows) -> Result<Plan> {
    if let Some(edit) = &upload.edit {
        let mut files: Vec<_> = rows.files().cloned().collect();
        functions::sort(format, &mut files)?;
        return changes::of_edit(upload, format.edit(edit, &files)?, &rows.all, now());
    }
    let plan = changes::of_upload(&upload.files, &rows.all)?;
    if !plan.contents.is_empty() {
        format.check(&plan.contents, &rows.all.iter().map(|row| row.file.clone()).collect::<Vec<_>>())?;
    }
    Ok(plan)
}

/// The time in the header [`PUBLISHED`]. The answer repeats it, so that the client knows that it was heeded.
pub fn stated_time(header: &str) -> Result<Option<OffsetDateTime>> {
    if header.is_empty() {
        return Ok(None);
    }
    let invalid = |_| Error::invalid(format!("{PUBLISHED} must be a time such as 2024-05-01T12:00:00Z"));
    let time = OffsetDateTime::parse(header, &Rfc3339).map_err(invalid)?;
    notes::set(PUBLISHED, header);
    Ok(Some(time.min(now())))
}

fn now() -> OffsetDateTime {
    OffsetDateTime::now_utc().truncate_to_millisecond()
}

pub(super) fn busy(package: &str) -> Error {
    Error::new(503, format!("{package} keeps changing; try again"))
}

//! A file of the upstream: found, dated, verified and stored before a client gets any of it.

use std::fs;
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use gossamer_egress::SendError;
use gossamer_sdk::files::calls::Expected;
use gossamer_sdk::{Digest, RepositoryName, escape};
use reqwest::Method;
use time::OffsetDateTime;
use tracing::info;

use super::fetch::{failed, is_packed, require_ok, unusable};
use super::{FETCHED, FETCHES_AT_ONCE, Inner, REVALIDATION_MAX, Remote, dates, slow};
use crate::host::content::{self, FILE_BYTES_MAX};
use crate::host::row::{self, Row};
use crate::host::store::{hashed, part};
use crate::{Content, Download, Error, Facts, File, Format, Kind, Listing, Result, Source, archive};

/// Larger facts are those of an index, which has them itself.
const FACTS_BYTES_MAX: usize = 1024;

impl Remote {
    pub(in crate::host) async fn file(&self, download: &Download) -> Result<(RepositoryName, Row)> {
        let ((), kept) = futures::try_join!(
            self.require_public(&download.package, &download.version),
            self.kept(&download.name)
        )?;
        let row = match kept {
            Some(kept) if kept.file.kind != Kind::Mutable => kept,
            kept => self.current(download, kept).await?,
        };
        if !self.is_checked(&download.package, &row.file.package) {
            self.require_public(&row.file.package, &row.file.version).await?;
        }
        self.require_age(&row.file, OffsetDateTime::now_utc())?;
        Ok((part(&self.0.repository, FETCHED)?, row))
    }

    /// Stores the content of a fetched file that the registry has lost. The upstream must still have the same bytes.
    pub(in crate::host) async fn fetch_again(&self, download: &Download, digest: Digest) -> Result<()> {
        let flights = &self.0.host.proxy.files;
        let what = format!("lost {digest}");
        let mut flight = self.join(flights, &what, |this| {
            let download = download.clone();
            async move { this.pull_again(&download, digest).await.map(|()| ((), Duration::ZERO)) }.boxed()
        })?;
        let result = flight.result().await.unwrap_or_else(|| Err(slow()));
        flights.forget(&self.flight_key(&what));
        result
    }

    async fn pull_again(&self, download: &Download, digest: Digest) -> Result<()> {
        let Inner { host, repository, .. } = &*self.0;
        let _permit = host.permits.acquire(format!("files {repository}"), FETCHES_AT_ONCE).await;
        let is_listed = matches!(download.source, Source::Listing);
        let listed = if is_listed { self.listed(&download.name).await? } else { None };
        let mut file = self.locate(download, listed).await?;
        file.checksums.insert("sha256".to_owned(), digest.hex());
        let (file, body, _) = self.download(file).await?;
        content::push(&host.as_plugin, &part(repository, FETCHED)?, &file, &Arc::new(body)).await
    }

    async fn kept(&self, name: &str) -> Result<Option<Row>> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        host.row(&part(repository, FETCHED)?, &format!("{prefix}{name}")).await
    }

    /// A file that is not stored, or may have changed.
    async fn current(&self, download: &Download, mut kept: Option<Row>) -> Result<Row> {
        let (name, mut listed) = (&download.name, None);
        if matches!(download.source, Source::Listing) {
            listed = self.listed(name).await?;
        }
        // An outdated one is of no use in an outage: it contradicts the index that clients have.
        if let Some(listed) = &listed
            && let Some(kept) = kept.take().filter(|kept| kept.file.group == listed.group)
        {
            return Ok(kept);
        }
        let (flights, what) =
            (&self.0.host.proxy.files, format!("{name} {:?}", listed.as_ref().map(|file| &file.group)));
        let mut flight = self.join(flights, &what, |this| {
            let download = download.clone();
            async move { this.pull(&download, listed).await.map(|validity| ((), validity)) }.boxed()
        })?;
        let result =
            if kept.is_some() { flight.result_within(REVALIDATION_MAX).await } else { flight.result().await };
        match (result.unwrap_or_else(|| Err(slow())), kept) {
            (Err(error), Some(kept)) if error.status() != 404 => Ok(kept),
            (Err(error), _) => {
                // Clients try again at once, and have nothing else.
                if error.status() != 404 {
                    flights.forget(&self.flight_key(&what));
                }
                match &download.fallback {
                    Some(other) if self.kept(other).await?.is_some() => Err(Error::not_found(name)),
                    Some(_) | None => Err(error),
                }
            }
            (Ok(()), _) => self.kept(name).await?.ok_or_else(|| {
                flights.forget(&self.flight_key(&what));
                Error::new(503, format!("{name} has just been deleted; try again"))
            }),
        }
    }

    /// Returns for how long the stored file is current.
    async fn pull(&self, download: &Download, listed: Option<File>) -> Result<Duration> {
        let Inner { host, repository, .. } = &*self.0;
        let name = &download.name;
        let _permit = host.permits.acquire(format!("files {repository}"), FETCHES_AT_ONCE).await;
        // Another request's fetch may have ended since this one has looked.
        if self.kept(name).await?.is_some_and(|kept| kept.file.kind != Kind::Mutable) {
            return Ok(Duration::ZERO);
        }
        let is_listed_index = listed.as_ref().is_some_and(|file| file.kind == Kind::Mutable);
        let validity = if listed.is_some() { Duration::ZERO } else { self.refresh() };
        let failure = |error: &Error| {
            if error.status() >= 500 {
                self.record("files", name, Some(error));
            }
        };
        let file = self.locate(download, listed).await.inspect_err(failure)?;
        self.require_age(&file, OffsetDateTime::now_utc())?;
        let mut fetched = self.download(file).await;
        if let Some(other) = &download.fallback
            && fetched.as_ref().is_err_and(|error| error.status() == 404)
            && self.kept(name).await?.is_some()
            && self.open(&File::new(other, "", "")).await.is_err()
        {
            fetched = Err(super::vanished());
        }
        self.record("files", name, fetched.as_ref().err());
        if is_listed_index && fetched.as_ref().is_err_and(|error| error.status() != 404) {
            host.proxy.revalidate(); // the upstream has probably changed since its listing was fetched
        }
        let (file, body, listing) = fetched?;
        let validity = if file.kind == Kind::Mutable { validity } else { Duration::ZERO };
        let kept = self.keep(file, body, listing).await;
        // That a policy refuses a package is no fault.
        let is_fault = |error: &&Error| error.status() != 403 || error.is_of_quota();
        self.record("storage", name, kept.as_ref().err().filter(is_fault));
        kept.map(|()| validity)
    }

    /// All that the upstream says of a file.
    async fn locate(&self, download: &Download, listed: Option<File>) -> Result<File> {
        let Download { name, package, version, source, .. } = download;
        let unlisted = Source::Path { index: None };
        let source = if matches!(source, Source::Listing) && listed.is_none() { &unlisted } else { source };
        let (mut file, index) = match source {
            Source::Index(index) => {
                let is_wanted = |file: &File| file.name == *name && file.kind != Kind::Pointer;
                let found = self.index_with(index, package, is_wanted).await?;
                let file = found.index.files.iter().find(|file| is_wanted(file)).cloned();
                (
                    file.ok_or_else(|| found.failure.clone().unwrap_or_else(|| Error::not_found(name)))?,
                    Some(found),
                )
            }
            Source::Path { index } => {
                let asked = File::new(name, package, version);
                let find =
                    move |format: &dyn Format, upstream: &_| format.upstream_file(asked.clone(), upstream);
                let file = self.ask(&mut self.exchange(), find).await?;
                let index = match index {
                    // Only an index can show that a version is younger than its author says.
                    Some(index)
                        if self.has_minimum_age(&file) && self.0.host.description.authors_choose_times =>
                    {
                        match self.index_with(index, package, |other| other.version == file.version).await {
                            Err(error) if error.status() == 404 => None,
                            found => Some(found?),
                        }
                    }
                    Some(index) => self.last(index).await?,
                    None => None,
                };
                (file, index)
            }
            Source::Listing | Source::Local => (listed.ok_or_else(|| Error::not_found(name))?, None),
        };
        if !self.is_checked(package, &file.package) {
            self.require_public(&file.package, &file.version).await?;
        }
        (file.name, file.content) = (name.clone(), Content::Body);
        if !file.version.is_empty() {
            file.published =
                Some(self.published(&file, index.as_ref().map(|found| &found.index.dates)).await?);
        }
        Ok(file)
    }

    async fn published(&self, file: &File, dates: Option<&dates::Dates>) -> Result<OffsetDateTime> {
        let now = OffsetDateTime::now_utc().truncate_to_second();
        let seen = dates.and_then(|dates| dates.time(file));
        let stated = match seen.or(file.published) {
            Some(time) if !dates.is_some_and(|dates| dates.is_open(file)) => Some(time),
            Some(_) | None => self.stated_time(&File { published: None, ..file.clone() }).await?,
        };
        match stated.filter(|stated| *stated <= now).into_iter().chain(seen).min() {
            Some(time) => Ok(time),
            None => self.sighting(file, now).await,
        }
    }

    /// When the version was first asked for while the upstream had it.
    async fn sighting(&self, file: &File, now: OffsetDateTime) -> Result<OffsetDateTime> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let name = format!("{prefix}sightings/{}", hashed(&dates::key(file)));
        if let Some(time) = host.row(repository.metadata(), &name).await?.and_then(|row| row.file.published) {
            return Ok(time);
        }
        self.open(file).await?;
        let sighting = File {
            published: Some(now),
            group: dates::SIGHTING.into(),
            ..File::new(name, &file.package, "")
        };
        let mut put = row::put(&row::of_content(sighting, b""))?;
        put.expected = Some(Expected::AbsentOrSame);
        host.as_plugin.commit_files(repository.metadata(), &host.commit("index")?.with(put)).await?;
        Ok(now)
    }

    async fn open(&self, file: &File) -> Result<reqwest::Response> {
        let url =
            file.url.clone().unwrap_or_else(|| escape::path(&file.name).to_string().replace("%40", "@"));
        let answer = self.send(self.request(Method::GET, &url)?, !file.checksums.is_empty()).await?;
        let answer = answer.ok_or_else(|| Error::not_found(&file.name))?;
        require_ok(&answer)?;
        Ok(answer)
    }

    async fn download(&self, mut file: File) -> Result<(File, fs::File, Option<Listing>)> {
        let host = &self.0.host;
        let answer = self.open(&file).await?;
        let (url, is_packed) = (answer.url().clone(), is_packed(&answer)?);
        let chunks = answer.bytes_stream().map_err(|error| failed(&SendError::lost(&url, &error)));
        let bytes_max = file.size.filter(|_| !is_packed).unwrap_or(u64::MAX).min(FILE_BYTES_MAX);
        let mut body =
            content::spool(&host.context.directory, chunks.boxed(), bytes_max).await.map_err(unusable)?;
        let (algorithms, directory) = (host.description.checksums.clone(), host.context.directory.clone());
        let verified = host.call(move |format| {
            if is_packed {
                body = decoded(&file, body, &directory)?;
            }
            if file.checksums.is_empty() && !file.name.ends_with(".html") && is_web_page(&body)? {
                return Err(Error::invalid(format!("it has sent a web page for {}", file.name)));
            }
            content::measure(&mut file, &body, &algorithms)?;
            body.rewind()?;
            let listing = format.verify(&file, &mut body)?;
            Ok((file, body, listing))
        });
        verified.await.map_err(unusable)
    }

    async fn keep(&self, mut file: File, body: fs::File, listing: Option<Listing>) -> Result<()> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let is_same = |kept: Row| kept.file.checksums == file.checksums && kept.file.group == file.group;
        if file.kind == Kind::Mutable && self.kept(&file.name).await?.is_some_and(is_same) {
            return Ok(());
        }
        // First, so that a client finds all that it has been told of.
        if let Some(listing) = listing {
            self.store_listing(listing).await?;
        }
        if file.facts.as_str().len() > FACTS_BYTES_MAX {
            file.facts = Facts::default();
        }
        let part = part(repository, FETCHED)?;
        let mut put = row::put(&File { name: format!("{prefix}{}", file.name), ..file.clone() })?;
        put.expected = (file.kind != Kind::Mutable).then_some(Expected::AbsentOrSame);
        content::push(&host.as_plugin, &part, &file, &Arc::new(body)).await?;
        match host.as_plugin.commit_files(&part, &host.commit(FETCHED)?.with(put)).await {
            Err(error) if error.unmet().is_none() => return Err(error.into()),
            Err(_) => {} // another instance was first, and its bytes stay
            Ok(_) => {
                info!(%repository, file = file.name, size = file.size, "Downloaded a file from its upstream")
            }
        }
        Ok(())
    }
}

/// A body with `Content-Encoding: gzip`. Some servers say that of a file that is compressed by itself.
fn decoded(file: &File, mut body: fs::File, directory: &Path) -> Result<fs::File> {
    let is_the_file = if file.checksums.is_empty() {
        file.name.ends_with("gz")
    } else {
        content::measure(&mut file.clone(), &body, &[]).is_ok()
    };
    if is_the_file {
        return Ok(body);
    }
    let (mut plain, size) = (tempfile::tempfile_in(directory)?, body.metadata()?.len());
    body.rewind()?;
    archive::decompress(&mut body, size, &mut |unpacked| {
        let size = std::io::copy(&mut unpacked.take(FILE_BYTES_MAX + 1), &mut plain)?;
        if size > FILE_BYTES_MAX { Err(content::too_long(FILE_BYTES_MAX)) } else { Ok(()) }
    })?;
    Ok(plain)
}

/// Such as that of a proxy which wants a login.
fn is_web_page(mut body: &fs::File) -> Result<bool> {
    let mut beginning = Vec::new();
    body.rewind()?;
    body.take(256).read_to_end(&mut beginning)?;
    let text = String::from_utf8_lossy(&beginning).to_lowercase();
    Ok(["<!doctype html", "<html"]
        .iter()
        .any(|start| text.trim_start_matches('\u{feff}').trim_start().starts_with(start)))
}

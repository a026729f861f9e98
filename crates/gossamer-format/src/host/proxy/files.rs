//! A request for a file of the upstream: served from the registry, or found, dated, downloaded and stored first.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::{Reporter, Spool};
use gossamer_sdk::Code;
use gossamer_sdk::files::calls::Expected;
use gossamer_sdk::{Attempt, Digest, RepositoryName};
use reqwest::StatusCode;
use tracing::info;

use super::age::is_judged;
use super::download::{Arriving, Received, Verified};
use super::exchange::Exchange;
use super::served::Pin;
use super::status::Topic;
use super::waiting::Fallback;
use super::{Remote, misses, oci, vanished};
use crate::host::requests::late;
use crate::host::row::Row;
use crate::host::scratch::Weighed;
use crate::{Content, Download, Error, File, Format, Kind, Result, Source};

/// How much longer clients wait once the upstream has shown that what is stored is outdated.
const UPDATE_WAIT: Duration = Duration::from_secs(15);

/// Where the content of a file is.
pub(in crate::host) enum Found {
    /// In this part.
    Stored(RepositoryName, Box<Row>),
    Arriving(Arriving),
}

/// The fetch of one file.
struct Pull<'a> {
    remote: &'a Remote,
    reporter: &'a Reporter<Result<Option<Arriving>>>,
    download: Download,
    /// Its entry in a listing.
    listed: Option<File>,
    stored: Option<Row>,
    /// Whether the client gets nothing before the file is stored and judged.
    is_held: bool,
    /// By which the request has found that the name is the upstream's.
    attempt: Option<Attempt>,
    /// Whether clients are getting the file as it arrives.
    is_followed: AtomicBool,
}

/// A file that is yet to be stored.
struct Fetched {
    verified: Verified,
    spool: Spool,
    arriving: Option<Arriving>,
}

/// What the upstream calls the stored content of a file that changes.
struct Etag(String);

impl Weighed for Etag {
    fn bytes(&self) -> usize {
        self.0.len()
    }
}

// === impl Remote ===

impl Remote {
    pub(in crate::host) async fn file(&self, download: &Download) -> Result<Found> {
        let Download { name, package, version, .. } = download;
        let ((), mut stored) =
            futures::try_join!(self.require_public(package, version), self.fetched_file(package, name))?;
        if stored.as_ref().is_none_or(|row| row.file.may_change(&self.settings)) {
            if let Some(arriving) = self.make_current(download, stored).await? {
                return Ok(Found::Arriving(arriving));
            }
            stored = self.fetched_file(package, name).await?;
        }
        let Some(mut row) = stored else {
            self.outdate_answers();
            return Err(Error::new(503, format!("{name} has just been deleted; try again")));
        };
        self.require_public_file(download, &row.file).await?;
        self.date_stored(&mut row, download).await;
        self.require_age(&row.file)?;
        Ok(Found::Stored(self.fetched_part(package)?, Box::new(row)))
    }

    /// Stores the content of a fetched file that the registry has lost. The upstream must still have the same bytes.
    pub(in crate::host) async fn fetch_again(&self, download: &Download, digest: Digest) -> Result<()> {
        let download = download.clone();
        let what = format!("lost {digest}");
        let fetching = self.obtain(&self.host.proxy.files, &what, Fallback::Nothing, move |this, _| {
            async move {
                let _turn = this.turn("files", Fallback::Nothing).await;
                let (mut file, received) = this.locate(&download, this.listed_for(&download).await?).await?;
                file.checksums.insert("sha256".to_owned(), digest.hex());
                let received = match received {
                    Some(received) => received,
                    None => this.download(&file).await?,
                };
                this.push(&this.verify(file, received).await?).await?;
                Ok((None, Duration::ZERO))
            }
            .boxed()
        });
        fetching.await.map(drop).inspect_err(|_| self.host.proxy.files.forget(&self.key(&what)))
    }

    async fn listed_for(&self, download: &Download) -> Result<Option<File>> {
        if matches!(download.source, Source::Listing) { self.listed(&download.name).await } else { Ok(None) }
    }

    /// Returns None once the registry has the best that can be had.
    async fn make_current(&self, download: &Download, stored: Option<Row>) -> Result<Option<Arriving>> {
        let listed = self.listed_for(download).await?;
        let content = listed.as_ref().map(|file| &file.group);
        if content.is_some() && content == stored.as_ref().map(|row| &row.file.group) {
            return Ok(None);
        }
        let what = misses::of_file(&download.name, content.map_or("", String::as_str));
        // A file that contradicts its listing is of no use to a client.
        let has_stored = stored.is_some() && listed.is_none();
        let notes_misses = !has_stored && !matches!(download.source, Source::Index(_));
        let was_missing = notes_misses && self.is_missing(&what).await?;
        let fallback = if has_stored {
            Fallback::Stored
        } else if was_missing || self.has_substitute(download).await? {
            Fallback::Guess
        } else {
            Fallback::Nothing
        };

        let is_held = if fallback == Fallback::Nothing {
            self.judge_unfetched(download).boxed().await?
        } else {
            is_judged()
        };
        let flights = &self.host.proxy.files;
        let flight = format!("{what} {} {is_held}{}", download.package, self.age_key());
        let download = download.clone();
        let attempt = Attempt::current();
        let result = self.obtain(flights, &flight, fallback, move |remote, reporter| {
            async move {
                let _turn = remote.turn("files", fallback).await;
                let stored = remote.fetched_file(&download.package, &download.name).await?;
                let is_followed = AtomicBool::new(false);
                let pull = Pull { remote, reporter, download, listed, stored, is_held, attempt, is_followed };
                let result = pull.run().await;
                if notes_misses {
                    remote.note_presence(&what, was_missing, result.as_ref().err()).await;
                }
                result
            }
            .boxed()
        });
        match (result.await, fallback) {
            (Err(error), _) if error.is_miss() => Err(error),
            (Err(_), Fallback::Stored) => Ok(None),
            (Err(error), Fallback::Guess) => Err(misses::as_before(error)),
            (Err(error), Fallback::Nothing) => {
                // The request may only have joined the download that has lost.
                if error.code() == Code::Conflict && error.status() == 503 {
                    Attempt::lose();
                }
                // Clients try again at once, and have nothing else.
                flights.forget(&self.key(&flight));
                Err(error)
            }
            (Ok(arriving), _) => Ok(arriving),
        }
    }

    /// Whether the file is stored that clients ask for after a 404.
    async fn has_substitute(&self, download: &Download) -> Result<bool> {
        let Some(other) = &download.fallback else { return Ok(false) };
        Ok(self.fetched_file(&download.package, other).await?.is_some())
    }

    /// All that the upstream says of a file, and its content if that has come on the way.
    async fn locate(&self, download: &Download, listed: Option<File>) -> Result<(File, Option<Received>)> {
        let Download { name, package, version, source, .. } = download;
        let is_excepted = self.settings.checksum_exceptions.contains(name);
        let mut exchange = Exchange::default();
        let mut file = match (source, listed) {
            (_, Some(listed)) => listed,
            (Source::Local, None) => return Err(Error::not_found(name)),
            (Source::Index(index), None) => {
                let listed = self.find_listed(&self.index_name(index, package), name).await?;
                listed.ok_or_else(|| Error::not_found(name))?.file
            }
            (Source::Path { .. } | Source::Listing, None) => {
                let asked = File::new(name, package, version);
                exchange.wanted = Some(asked.clone());
                let find =
                    move |format: &dyn Format, upstream: &_| format.upstream_file(asked.clone(), upstream);
                match self.ask(&mut exchange, find).await {
                    // The file is there, and its checksum cannot even be read.
                    Err(_) if is_excepted && exchange.received.is_some() => File::new(name, package, version),
                    found => found?.0,
                }
            }
        };
        self.require_public_file(download, &file).await?;
        file.name.clone_from(name);
        file.content = Content::Body;
        if is_excepted {
            file.checksums.clear();
            file.size = None;
        }
        if oci::is_layer(&file) {
            self.find_layer(&mut file).boxed().await?;
        }
        let received = exchange.received.filter(|_| file.url.is_none());
        Ok((file, received))
    }

    /// A request does not always tell the package and the version of its file.
    pub(super) async fn require_public_file(&self, download: &Download, file: &File) -> Result<()> {
        if self.is_checked(&download.package, &file.package) {
            return Ok(());
        }
        self.require_public(&file.package, &file.version).await
    }
}

// === impl Pull ===

impl Pull<'_> {
    /// Also returns for how long the upstream need not be asked again.
    async fn run(self) -> Result<(Option<Arriving>, Duration)> {
        let Self { remote, download, .. } = &self;
        // Another request's fetch may have ended since this one has looked.
        if self.stored.as_ref().is_some_and(|row| !row.file.may_change(&remote.settings)) {
            return Ok((None, Duration::ZERO));
        }
        let fetched = self.fetch().await;
        // That the repository's own rules refuse a file says nothing about the upstream.
        if !fetched.as_ref().is_err_and(|error| matches!(error.status(), 403 | 404)) {
            remote.record(Topic::Files, &download.name, fetched.as_ref().err());
        }
        let is_listed_index = self.listed.as_ref().is_some_and(|file| file.kind == Kind::Mutable);
        if is_listed_index && remote.is_up() && fetched.as_ref().is_err_and(|error| !error.is_miss()) {
            remote.outdate_answers(); // the upstream has probably changed since its listing was fetched
        }
        let Some(Fetched { verified, spool, arriving }) = fetched? else {
            return Ok((None, remote.refresh()));
        };
        let is_refreshed = verified.file.may_change(&remote.settings) && self.listed.is_none();
        let arriving =
            arriving.filter(|_| verified.listing.is_none() && self.stored.is_none() && !self.is_held);
        let File { package, version, .. } = verified.file.clone();
        let stored = self.store(verified).await;
        if stored.is_err() && self.attempt.as_ref().is_some_and(Attempt::has_lost) {
            return Err(late().with_code(Code::Conflict));
        }
        if let (Ok(()), Some(arriving)) = (&stored, &arriving)
            && !version.is_empty()
        {
            let part = remote.fetched_part(&package)?;
            arriving.part.get_or_init(|| part);
        }
        spool.finish();
        match (stored, arriving) {
            (Ok(()), _) => Ok((None, if is_refreshed { remote.refresh() } else { Duration::ZERO })),
            // A full disk or a full quota stops only writes.
            (Err(error), Some(arriving))
                if matches!(error.status(), 503 | 507)
                    || error.code() == Code::Quota
                    || remote.host.is_embedded() =>
            {
                Ok((Some(arriving), Duration::ZERO))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// None if the upstream still has what is stored.
    async fn fetch(&self) -> Result<Option<Fetched>> {
        let Self { remote, download, .. } = self;
        let (mut file, mut received) = match remote.locate(download, self.listed.clone()).await {
            Err(error) if error.is_miss() && self.stored.is_some() && !download.version.is_empty() => {
                return Err(vanished());
            }
            located => located?,
        };
        let needs_date = remote.needs_date(&file);
        if needs_date {
            let published =
                remote.published(&file, download, Exchange::after(&file, received.as_ref())).await?;
            file.published = match published {
                Some(published) => Some(published),
                None => Some(remote.sighting(&file, self.stored.is_some(), received.is_some()).await?),
            };
            remote.require_age(&file)?;
        }
        let pin = if file.version.is_empty() { None } else { remote.pin(&file.package, &file.name).await? };
        if received.is_none() {
            received = remote.extract(&file).boxed().await;
        }
        if received.is_none() {
            received = self.receive(&file, pin.as_ref()).await?;
        }
        let Some(received) = received else { return Ok(None) };
        if !needs_date && !file.version.is_empty() {
            let exchange = Exchange::after(&file, Some(&received)).closed();
            file.published = remote.published(&file, download, exchange).await.unwrap_or_default();
        }
        let has_content = self.stored.as_ref().is_some_and(|row| row.file.size != Some(0));
        if has_content && received.size() == 0 && file.checksums.is_empty() {
            return Err(Error::new(502, "the upstream has sent an empty file in place of the stored one"));
        }
        let etag = received.etag.clone().filter(|_| file.may_change(&remote.settings));
        let arriving = received.arriving(Some(received.size()));
        let (verified, spool) = self.verify(file, received, pin).await?;
        if let Some(etag) = etag {
            remote.host.scratch.put(&self.etag_key(&verified.file), Etag(etag));
        }
        Ok(Some(Fetched { verified, spool, arriving }))
    }

    /// A file that was served keeps its content, unless the upstream's signed index names another.
    async fn verify(&self, file: File, received: Received, pin: Option<Pin>) -> Result<(Verified, Spool)> {
        let remote = self.remote;
        if self.listed.is_none() {
            return remote.verify_pinned(file, received, pin).await;
        }
        let (verified, spool) = remote.verify_pinned(file, received, None).await?;
        if let Some(pin) = pin
            && pin.check(&verified.file).is_err()
        {
            remote.unpin(&verified.file.package, pin).await?;
        }
        Ok((verified, spool))
    }

    /// None if the upstream still has what is stored.
    async fn receive(&self, file: &File, pin: Option<&Pin>) -> Result<Option<Received>> {
        let remote = self.remote;
        let stored = self.stored.as_ref().filter(|_| self.listed.is_none());
        let etag = stored.and_then(|row| remote.host.scratch.get::<Etag>(&self.etag_key(&row.file)));
        let answer = match remote.open(file, etag.as_ref().map(|etag| etag.0.as_str())).await {
            Err(error) if error.is_miss() && stored.is_some() && !self.has_moved().await => {
                return Err(vanished());
            }
            answer => answer?,
        };
        if answer.status() == StatusCode::NOT_MODIFIED {
            remote.note_answer();
            return Ok(None);
        }
        // Content that may differ from what was served is checked first, so that the client learns why it is refused.
        let is_expected = pin.is_none_or(|pin| pin.check(file).is_ok());
        let is_passed_on = self.streams() && self.stored.is_none() && !self.is_held && is_expected;
        let pass_on = |arriving| {
            if is_passed_on {
                self.is_followed.store(true, Ordering::Relaxed);
                self.reporter.report(Ok(Some(arriving)));
            }
        };
        remote.receive(file, answer, pass_on).await.map(Some)
    }

    /// Whether the upstream has the file that clients ask for after a 404.
    async fn has_moved(&self) -> bool {
        let Some(other) = &self.download.fallback else { return false };
        self.remote.open(&File::new(other, "", ""), None).await.is_ok()
    }

    fn etag_key(&self, file: &File) -> String {
        self.remote.key(&format!("{} {}", file.name, file.checksum("sha256")))
    }

    /// A request that follows the download cannot be repeated. It asks for the source of the name again at the end.
    async fn put(&self, file: File, expected: Option<Expected>) -> Result<()> {
        let putting = self.remote.put_fetched(vec![(file, expected)]);
        match self.attempt.clone() {
            Some(attempt) if !self.is_followed.load(Ordering::Relaxed) => attempt.scope(putting).await,
            Some(_) | None => putting.await,
        }
    }

    /// The clients of pypi and static give up on silence, and do not all follow redirects.
    fn streams(&self) -> bool {
        self.remote.host.is_embedded() || self.remote.host.description.streams_downloads
    }

    async fn store(&self, mut verified: Verified) -> Result<()> {
        let remote = self.remote;
        if let Some(listing) = verified.listing.as_ref().filter(|_| self.listed.is_none()) {
            verified.file.group = listing.group();
        }
        let file = verified.file.clone();
        let is_same = |row: &Row| row.file.checksums == file.checksums && row.file.group == file.group;
        if self.stored.as_ref().is_some_and(is_same) {
            return Ok(());
        }
        self.reporter.extend(UPDATE_WAIT);
        let stored = if verified.listing.is_some() {
            let edition = remote.complete_edition(verified).await;
            let edition =
                edition.inspect_err(|error| remote.record(Topic::Files, &file.name, Some(error)))?;
            // Indexes that must agree cannot be passed on one by one.
            gossamer_sdk::without_quota(remote.store_edition(edition)).await
        } else {
            let expected =
                (self.stored.is_none() && file.kind != Kind::Mutable).then_some(Expected::AbsentOrSame);
            match remote.push(&verified).await {
                Ok(()) => self.put(verified.file, expected).await,
                failed => failed,
            }
        };
        if self.attempt.as_ref().is_some_and(Attempt::has_lost) {
            return stored;
        }
        // That a policy refuses a package is no fault.
        let is_fault = |error: &&Error| error.status() != 403 || error.code() == Code::Quota;
        remote.record(Topic::Storage, &file.name, stored.as_ref().err().filter(is_fault));
        stored?;
        info!(repository = %remote.repository, file = file.name, size = file.size, "Downloaded a file from its upstream");
        Ok(())
    }
}

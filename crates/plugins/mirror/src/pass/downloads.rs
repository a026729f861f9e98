//! Downloads the files that a pass lacks, and stages those that are what was listed.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::{DOWNLOADS_MAX, Fetch};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{ClientError, Digest, PluginError};
use reqwest::{Method, StatusCode};
use tracing::warn;
use url::Url;

use super::{Found, Pass, Run, tag};
use crate::entry::{Details, Entry, REGULAR, is_index};
use crate::http::{self, Served};
use crate::listing::{Download, Listing};
use crate::rsync::Daemon;
use crate::settings::Source;

/// The longest error message that a server may send with the status 200.
const MESSAGE_BYTES_MAX: u64 = 4096;

impl Pass<'_> {
    pub(super) async fn download(
        &self,
        source: &Source,
        listing: &Listing,
        earlier: Option<&Listing>,
        missing: &Inventory<Entry>,
    ) -> Result<(), PluginError> {
        let entries = stream::iter(missing.values()).err_into();
        if !source.is_rsync() {
            let download = |entry| self.over_http(source, entry, listing, earlier);
            return entries.try_for_each_concurrent(DOWNLOADS_MAX, download).boxed().await;
        }
        if let Some(base) = &source.http_url {
            let is_failing = AtomicBool::new(false);
            let download = |entry| self.in_place_of_rsync(source, (base, &is_failing), entry, missing);
            entries.try_for_each_concurrent(DOWNLOADS_MAX, download).boxed().await?;
            if let files @ 1.. = missing.count()? {
                warn!(
                    files,
                    "The server at http_url does not have these files as rsync lists them, so rsync fetches them"
                );
            }
        }
        let Run { client, context, .. } = self.run;
        let store =
            |entry, download| self.store(source, entry, download).map(|stored| stored.map(drop)).boxed();
        Daemon { client, context, source }.download(missing, &store).await
    }

    async fn over_http(
        &self,
        source: &Source,
        mut entry: Entry,
        listing: &Listing,
        earlier: Option<&Listing>,
    ) -> Result<(), PluginError> {
        let Entry { path, details: listed } = entry.clone();
        let name = source.name(&path);
        let url = http::below(&source.url, &path);
        let answer = http::get(&self.run.client, &url).await?;
        let reason = match Served::of(&answer, &url) {
            // A cache has sent an older one. To skip it would mix two states, too.
            Served::File(served)
                if listing.is_crawled
                    && is_index(&path)
                    && (1..listed.modified).contains(&served.modified) =>
            {
                return Ok(());
            }
            Served::File(served) if listed.fits(served.size) => {
                // These headers belong to the content, whatever has happened since the HEAD.
                if listing.is_crawled && served.is_comparable() {
                    entry.details =
                        Details { config: source.config, size: served.size.or(listed.size), ..served };
                    listing.entries.insert(&path, &entry)?;
                }
                if self.store(source, entry, Download::Content(http::body(answer))).await? {
                    return Ok(());
                }
                "its download breaks off"
            }
            Served::File(_) | Served::Directory => "it has another size than is listed",
            // No HEAD has come before this.
            Served::Nothing(remark)
                if listing.is_crawled
                    && earlier.is_none()
                    && http::is_gone(&answer)
                    && self.staging.is_first().await? =>
            {
                self.staging.keep(&tag(&name)?)?;
                return Ok(self.note(name, Found::Stray(remark))?);
            }
            Served::Nothing(reason) => return Ok(self.skip(name, reason)?),
        };
        listing.failed.insert(&path, &listed)?;
        // The first time, it may just have changed.
        if let Some(earlier) = earlier
            && earlier.failed.get(&path)? == Some(listed)
        {
            self.skip(name, reason.to_owned())?;
        }
        Ok(())
    }

    /// The web server may be ahead of the daemon or behind it. Then the file stays `missing`, as all do once the server
    /// keeps failing.
    async fn in_place_of_rsync(
        &self,
        source: &Source,
        (base, is_failing): (&Url, &AtomicBool),
        entry: Entry,
        missing: &Inventory<Entry>,
    ) -> Result<(), PluginError> {
        if is_failing.load(Ordering::Relaxed) {
            return Ok(());
        }
        let path = entry.path.clone();
        let url = http::below(base, &path);
        let answer = http::ask(&self.run.client, Method::GET, &url, Fetch::PATIENT).await?;
        is_failing.fetch_or(http::is_failing(&answer), Ordering::Relaxed);
        let is_as_listed = match Served::of(&answer, &url) {
            Served::File(Details { modified: 0, size, .. }) => entry.details.fits(size) && !is_index(&path),
            Served::File(Details { modified, size, .. }) => {
                entry.details.fits(size) && modified == entry.details.modified
            }
            Served::Nothing(reason) if answer.status() == StatusCode::UNAUTHORIZED => {
                return Err(format!("cannot download {path:?}: {reason}").into());
            }
            Served::Nothing(_) | Served::Directory => false,
        };
        if is_as_listed && self.store(source, entry, Download::Content(http::body(answer))).await? {
            missing.remove(path)?;
        }
        Ok(())
    }

    /// Whether other content is published under this name, which came with a time or an entity tag.
    async fn had_other(&self, name: &str, content: Digest) -> Result<bool, PluginError> {
        Ok(self.staging.published_at(&tag(name)?).await?.is_some_and(|old| {
            Details::in_manifest(&old)
                .is_some_and(|details| details.kind() == REGULAR && details.is_comparable())
                && old.layers().iter().all(|layer| layer.digest != content)
        }))
    }

    /// Returns false if the file has not arrived.
    async fn store(&self, source: &Source, entry: Entry, download: Download) -> Result<bool, PluginError> {
        let Entry { path, details } = entry;
        let name = source.name(&path);
        let stored = match download {
            Download::Content(content) => self.staging.blob(content).await,
            Download::Unreadable(reason) => return Ok(self.skip(name, reason).map(|()| false)?),
        };
        let (digest, size) = match stored {
            Ok(blob) if details.fits(Some(blob.1)) => blob,
            // A download cannot continue if the file has changed. The next pass begins it anew.
            Ok(_) | Err(ClientError::Content) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        if !source.is_rsync()
            && !details.is_comparable()
            && size <= MESSAGE_BYTES_MAX
            && self.had_other(&name, digest).await?
        {
            let reason =
                "a short answer without the time that it had, such as an error message, is sent in its place";
            return Ok(self.skip(name, reason.to_owned()).map(|()| true)?);
        }
        self.put(&name, &Details { size: Some(size), ..details }, Some((digest, size))).await?;
        self.note(name, Found::File(digest))?;
        self.run.progress.stored();
        Ok(true)
    }
}

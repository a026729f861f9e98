//! Lists a server by following the links of its pages, level by level.

use std::io;

use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::{Client, DOWNLOADS_MAX, read};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{Context, Digest, PluginError};
use reqwest::header::LINK;
use reqwest::{Response, StatusCode};
use url::Url;

use super::page::Page;
use super::{PAGE_BYTES_MAX, Served, below, details, get, head, header, is_gone, refusal};
use crate::entry::{DIRECTORY, Details, Entry, REGULAR, is_index};
use crate::listing::{ENTRIES_MAX, Listing};
use crate::settings::Source;

/// Pages of one directory.
const PAGES_MAX: usize = 1_000;

/// A link to a directory above would otherwise be followed for ever.
const DEPTH_MAX: usize = 32;

pub(crate) struct Crawl<'a> {
    pub(crate) client: &'a Client,
    pub(crate) source: &'a Source,
    /// Whether to ask for the size and time of each file. That is of no use if all will be downloaded.
    pub(crate) describes: bool,
    /// The listing of the pass before, and a time. For files that are older, an unchanged page saves the `HEAD`.
    pub(crate) earlier: Option<(&'a Listing, i64)>,
}

impl Crawl<'_> {
    pub(crate) async fn list(&self, context: &Context) -> Result<Listing, PluginError> {
        let listing = Listing { is_crawled: true, ..Listing::new(context)? };
        let mut level = Inventory::new(context)?;
        level.insert("/", &String::new())?;
        for _ in 0..DEPTH_MAX {
            let paths = Inventory::new(context)?;
            let directories = stream::iter(level.values()).err_into();
            directories
                .try_for_each_concurrent(DOWNLOADS_MAX, |directory| self.enter(directory, &listing, &paths))
                .boxed()
                .await?;
            level = Inventory::new(context)?;
            let paths = stream::iter(paths.values()).err_into();
            paths
                .try_for_each_concurrent(DOWNLOADS_MAX, |path| self.visit(path, &listing, &level))
                .boxed()
                .await?;
            if level.count()? == 0 {
                return Ok(listing);
            }
            if listing.entries.count()? >= ENTRIES_MAX {
                break;
            }
        }
        let deepest = level.values().next().transpose()?.unwrap_or_default();
        Err(format!("the upstream has more than {DEPTH_MAX} levels or {ENTRIES_MAX} entries, at {deepest:.300}; exclude links that lead in a circle").into())
    }

    async fn enter(
        &self,
        directory: String,
        listing: &Listing,
        paths: &Inventory<String>,
    ) -> Result<(), PluginError> {
        match (self.read_pages(&directory, listing, paths).await?, directory.strip_suffix('/')) {
            (None, _) => Ok(()),
            (Some(reason), Some(path)) => Ok(listing.cannot_read(path, reason)?),
            (Some(reason), None) => {
                Err(format!("the upstream lists no file at {}: {reason}", self.source.url).into())
            }
        }
    }

    /// Adds what a directory has to `paths`. Returns the reason if it cannot be listed.
    async fn read_pages(
        &self,
        directory: &str,
        listing: &Listing,
        paths: &Inventory<String>,
    ) -> Result<Option<String>, PluginError> {
        let mut url = below(&self.source.url, directory);
        for number in 0..PAGES_MAX {
            let answer = get(self.client, &url).await?;
            if answer.status() != StatusCode::OK {
                return Ok(Some(refusal(&answer)));
            }
            let mut place = answer.url().clone();
            place.set_path(answer.url().path().trim_end_matches("index.html"));
            let leads_up = place.origin() == url.origin()
                && place.path() != url.path()
                && url.path().starts_with(place.path());
            if leads_up || !place.path().ends_with('/') {
                return Ok(Some(format!("it redirects to {}", place.path())));
            }
            let next = next_page(&answer);
            let is_file = details(&answer).is_comparable();
            let html = read(answer, PAGE_BYTES_MAX).await?;
            let page = match Page::read(&html, &place) {
                Ok(page) => page,
                Err(reason) => return Ok(Some(reason.to_owned())),
            };
            if page.is_blank() && is_file {
                return Ok(Some(
                    "it has an empty file, such as an index.html, in place of a list".to_owned(),
                ));
            } else if page.is_blank() && !directory.is_empty() {
                let remark = "its page is blank, and is taken for an empty list";
                listing.vacant.insert(directory, &(directory.to_owned(), remark.to_owned()))?;
            } else if number == 0 && next.is_none() && page.next.is_none() && page.is_dated() {
                listing
                    .dated_pages
                    .insert(format!("/{}", directory.trim_end_matches('/')), &Digest::sha256(&html))?;
            }
            for path in page.names.iter().map(|name| format!("{directory}{name}")) {
                paths.insert(path.trim_end_matches('/'), &path)?;
            }
            let Some(next) = next.or(page.next) else { return Ok(None) };
            // The URL that was asked for may have a login.
            url.set_query(next.query());
        }
        Ok(Some(format!("its list has more than {PAGES_MAX} pages")))
    }

    /// The details from the pass before, if the page of the file's directory shows that they still hold.
    fn unchanged(&self, path: &str, listing: &Listing) -> io::Result<Option<Details>> {
        let Some((earlier, time)) = self.earlier.filter(|_| !is_index(path)) else { return Ok(None) };
        let key = format!("/{}", path.rsplit_once('/').map_or("", |(directory, _)| directory));
        let page = listing.dated_pages.get(&key)?;
        if page.is_none() || page != earlier.dated_pages.get(&key)? || earlier.failed.get(path)?.is_some() {
            return Ok(None);
        }
        Ok(earlier
            .entries
            .get(path)?
            .map(|entry| entry.details)
            .filter(|details| (1..time).contains(&details.modified)))
    }

    async fn visit(
        &self,
        link: String,
        listing: &Listing,
        next_level: &Inventory<String>,
    ) -> Result<(), PluginError> {
        tokio::task::consume_budget().await;
        let path = link.trim_end_matches('/');
        let served = if self.source.excludes(path, link.ends_with('/')) {
            return Ok(());
        } else if link.ends_with('/') {
            Served::Directory
        } else if let Some(details) = self.unchanged(path, listing)? {
            Served::File(details)
        } else if self.describes {
            let url = below(&self.source.url, path);
            let answer = head(self.client, &url).await?;
            if is_gone(&answer) {
                return Ok(listing.vacant.insert(path, &(path.to_owned(), refusal(&answer)))?);
            }
            Served::of(&answer, &url)
        } else {
            Served::File(Details { mode: REGULAR | 0o644, ..Details::default() })
        };
        let details = match served {
            Served::File(details) => details,
            Served::Nothing(reason) => return Ok(listing.cannot_read(path, reason)?),
            Served::Directory if self.source.excludes(path, true) => return Ok(()),
            Served::Directory => {
                next_level.insert(path, &format!("{path}/"))?;
                Details { mode: DIRECTORY | 0o755, ..Details::default() }
            }
        };
        Ok(listing.entries.insert(path, &Entry { path: path.to_owned(), details })?)
    }
}

/// The target of `Link: <…>; rel="next"`.
fn next_page(answer: &Response) -> Option<Url> {
    let mut links = header(answer, &LINK)?.split('<').filter_map(|link| link.split_once('>'));
    let (target, _) = links.find(|(_, parameters)| parameters.replace('"', "").contains("rel=next"))?;
    answer.url().join(target).ok()
}

//! Upstreams over HTTP: another mirror, which has a list of its files, or any server with pages of its directories.

pub(crate) mod crawl;
mod page;
pub(crate) mod records;

use std::time::UNIX_EPOCH;

use axum::body::Body;
use futures::TryStreamExt as _;
use gossamer_egress::{Client, Fetch, Status, read};
use gossamer_sdk::{PluginError, escape};
use percent_encoding::percent_decode_str;
use reqwest::header::{ACCEPT, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, ETAG, HeaderName, LAST_MODIFIED};
use reqwest::{Method, Response, StatusCode};
use url::Url;

use self::page::Page;
use crate::entry::{Details, REGULAR, is_index};

/// Files with these endings may be pages that the server makes up.
const PAGES: [&str; 8] = ["asp", "aspx", "cgi", "htm", "html", "jsp", "php", "shtml"];

/// The page of a directory with some hundred thousand files.
const PAGE_BYTES_MAX: usize = 64 << 20;

/// What a server has at the path of a file.
pub(crate) enum Served {
    File(Details),
    Directory,
    /// The reason.
    Nothing(String),
}

pub(crate) fn below(base: &Url, path: &str) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}/{}", base.path().trim_end_matches('/'), escape::path(path)));
    url
}

/// An answer that says something about this path. That the server is busy or broken is an error.
pub(crate) async fn get(client: &Client, url: &Url) -> Result<Response, PluginError> {
    let answer = ask(client, Method::GET, url, Fetch::PATIENT).await?;
    if is_failing(&answer) {
        return Err(format!("{} for {}", refusal(&answer), url.path()).into());
    }
    Ok(answer)
}

pub(crate) fn is_failing(answer: &Response) -> bool {
    matches!(answer.status().as_u16(), 408 | 429 | 500..)
}

pub(crate) fn is_gone(answer: &Response) -> bool {
    [StatusCode::NOT_FOUND, StatusCode::GONE].contains(&answer.status())
}

async fn head(client: &Client, url: &Url) -> Result<Response, PluginError> {
    match ask(client, Method::HEAD, url, Fetch::BRIEF).await {
        Ok(answer) if answer.status() == StatusCode::OK => Ok(answer),
        Ok(_) | Err(_) => get(client, url).await, // signed URLs are for one method
    }
}

pub(crate) async fn ask(
    client: &Client,
    method: Method,
    url: &Url,
    how: Fetch,
) -> Result<Response, PluginError> {
    let mut request = client.request(method, url)?.header(ACCEPT, "text/html, */*;q=0.8");
    if url.path().ends_with('/') || is_index(url.path()) {
        request = request.header(CACHE_CONTROL, "no-cache");
    }
    Ok(client.fetch(request, how).await.map_err(|error| format!("cannot get {}: {error}", url.path()))?)
}

pub(crate) fn body(answer: Response) -> Body {
    Body::from_stream(answer.bytes_stream().map_err(reqwest::Error::without_url))
}

/// What is sent for a file that is no longer listed. None if it is gone.
pub(crate) async fn doubt_removal(
    client: &Client,
    base: &Url,
    path: &str,
) -> Result<Option<Served>, PluginError> {
    let url = below(base, path);
    let answer = head(client, &url).await?;
    if is_gone(&answer) {
        return Ok(None);
    }
    if answer.status() != StatusCode::OK || is_page(&answer) {
        let absent = get(client, &below(base, &format!("{path}.absent"))).await?;
        if means_absent(&answer, absent).await? {
            return Ok(None);
        }
    }
    Ok(Some(Served::of(&answer, &url)))
}

/// Whether an answer is like that for a name which nobody has. Buckets answer 403 then, and some sites a page.
async fn means_absent(answer: &Response, absent: Response) -> Result<bool, PluginError> {
    let [found, usual] = [answer, &absent].map(details);
    let is_alike = found.is_same(&usual) || !found.is_comparable() && !usual.is_comparable();
    if answer.status() != absent.status() || !is_alike {
        return Ok(false);
    }
    // A page that passes for a list may have been sent in place of the directory's, too.
    let directory = absent.url().join(".")?;
    Ok(absent.status() != StatusCode::OK
        || Page::read(&read(absent, PAGE_BYTES_MAX).await?, &directory).is_err())
}

impl Served {
    pub(crate) fn of(answer: &Response, asked: &Url) -> Self {
        if answer.status() != StatusCode::OK {
            return Self::Nothing(refusal(answer));
        }
        let name = last_component(asked);
        let is_renamed = last_component(answer.url()) != name;
        let extension = name.rsplit_once('.').map(|(_, extension)| extension);
        let details = details(answer);
        if answer.url().path().ends_with('/') && !is_renamed {
            return Self::Directory;
        }
        let may_be_page = extension.is_some_and(|extension| PAGES.contains(&extension));
        if is_page(answer) && !may_be_page && (is_renamed || !details.is_comparable()) {
            return Self::Nothing(
                "a page, such as that of a login or an error, is sent in its place".to_owned(),
            );
        }
        Self::File(details)
    }
}

fn details(answer: &Response) -> Details {
    let modified = header(answer, &LAST_MODIFIED)
        .and_then(|time| httpdate::parse_http_date(time).ok()?.duration_since(UNIX_EPOCH).ok());
    let modified = modified.map_or(0, |since| since.as_secs().cast_signed());
    // Servers behind one name have different entity tags for the same file, unless it is a digest.
    let etag = header(answer, &ETAG).filter(|etag| modified == 0 || etag.starts_with("\"sha256:"));
    Details {
        mode: REGULAR | 0o644,
        modified,
        size: header(answer, &CONTENT_LENGTH).and_then(|size| size.parse().ok()),
        etag: etag.unwrap_or_default().to_owned(),
        ..Details::default()
    }
}

fn refusal(answer: &Response) -> String {
    format!("{} answered {}", answer.url().host_str().unwrap_or_default(), Status::of(answer))
}

fn is_page(answer: &Response) -> bool {
    header(answer, &CONTENT_TYPE).is_some_and(|media_type| media_type.starts_with("text/html"))
}

fn header<'a>(answer: &'a Response, name: &HeaderName) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

fn last_component(url: &Url) -> String {
    let last = url.path().trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    percent_decode_str(last).decode_utf8_lossy().into_owned()
}

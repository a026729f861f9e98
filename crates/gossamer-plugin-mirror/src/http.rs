//! Upstreams over HTTP: another mirror, which has a list of its files, or any server with pages of its directories.

use std::collections::BTreeSet;
use std::fmt;
use std::io::BufReader;
use std::time::UNIX_EPOCH;

use axum::body::Body;
use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::{Client, Status, read};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{BodyReader, Context, PluginError, escape};
use html5gum::{Token, Tokenizer};
use percent_encoding::percent_decode_str;
use reqwest::header::{ACCEPT, CONTENT_LENGTH, ETAG, LAST_MODIFIED};
use reqwest::{Method, Response, StatusCode};
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use url::Url;

use crate::entry::{DIRECTORY, Details, Entry, REGULAR, Record};
use crate::settings::Source;
use crate::sync::{DOWNLOADS_MAX, ENTRIES_MAX};

/// The page of a directory with some hundred thousand files.
const PAGE_BYTES_MAX: usize = 64 << 20;

/// A link to a directory above would otherwise be followed for ever.
const DEPTH_MAX: usize = 32;

const WEB: &str = "/artifacts/mirror/web/v1/";

fn below(base: &Url, path: &str) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}/{}", base.path().trim_end_matches('/'), escape::path(path)));
    url
}

async fn ask(client: &Client, method: Method, url: &Url) -> Result<Response, PluginError> {
    Ok(client.send(client.request(method, url)?.header(ACCEPT, "text/html, */*;q=0.8")).await?)
}

fn expect_ok(answer: Response, url: &Url) -> Result<Response, PluginError> {
    if answer.status() == StatusCode::OK {
        return Ok(answer);
    }
    Err(format!("{} answered {} for {}", url.host_str().unwrap_or_default(), Status::of(&answer), url.path())
        .into())
}

/// Passes the content of a file to `store`, again if the download fails: large trees rarely arrive without a fault.
pub(crate) async fn download<F: Future<Output = Result<(), PluginError>>>(
    client: &Client,
    base: &Url,
    entry: Entry,
    store: &impl Fn(Entry, Body) -> F,
) -> Result<(), PluginError> {
    let (url, mut pauses) = (below(base, &entry.path), [100, 1_000].into_iter());
    loop {
        let attempt = async {
            let content = expect_ok(ask(client, Method::GET, &url).await?, &url)?
                .bytes_stream()
                .map_err(reqwest::Error::without_url);
            store(entry.clone(), Body::from_stream(content)).await
        };
        match (attempt.await, pauses.next()) {
            (Ok(()), _) => return Ok(()),
            (Err(error), None) => return Err(format!("cannot download {:?}: {error}", entry.path).into()),
            (Err(_), Some(pause)) => tokio::time::sleep(std::time::Duration::from_millis(pause)).await,
        }
    }
}

pub(crate) async fn list(
    (client, context): (&Client, &Context),
    source: &Source,
    entries: &Inventory<Entry>,
) -> Result<(), PluginError> {
    let name =
        source.url.path().trim_end_matches('/').split_once(WEB).filter(|(_, name)| !name.contains('/'));
    let Some((prefix, name)) = name else { return crawl((client, context), source, entries).await };
    let mut api = source.url.clone();
    api.set_path(&format!("{prefix}/artifacts/mirror/api/v1/repository/file:list"));
    let api = source.http_url.as_ref().unwrap_or(&api);
    let request = client
        .request(Method::GET, api)?
        .json(&serde_json::json!({ "repository": format!("artifacts/mirror/{name}") }));
    let answer = client.send(request).await?;
    // Here the API needs more than the right to pull.
    if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&answer.status()) {
        return crawl((client, context), source, entries).await;
    }
    let (content, entries) =
        (expect_ok(answer, api)?.bytes_stream().map_err(reqwest::Error::without_url), entries.clone());
    let read = move |reader| {
        Records(&entries).deserialize(&mut serde_json::Deserializer::from_reader(BufReader::new(reader)))
    };
    Ok(BodyReader::run(Body::from_stream(content), read)
        .await?
        .map_err(|error| format!("cannot read the upstream's list: {error}"))?)
}

/// Follows the links of pages, level by level, and asks for the size and time of each file.
async fn crawl(
    (client, context): (&Client, &Context),
    source: &Source,
    entries: &Inventory<Entry>,
) -> Result<(), PluginError> {
    let mut level = Inventory::new(context)?;
    level.insert("/", &String::new())?;
    for _ in 0..DEPTH_MAX {
        let next = &Inventory::new(context)?;
        for directory in level.values() {
            let directory = directory?;
            let url = below(&source.url, &directory);
            let answer = expect_ok(ask(client, Method::GET, &url).await?, &url)?;
            let (place, directory) = (answer.url().clone(), &directory);
            let names = children(&read(answer, PAGE_BYTES_MAX).await?, &place);
            let visit = |name: String| async move {
                let path = format!("{directory}{}", name.trim_end_matches('/'));
                if source.excludes(&path, name.ends_with('/')) {
                    return Ok(());
                }
                let is_directory = Some(Details { mode: DIRECTORY | 0o755, ..Details::default() });
                let details = if name.ends_with('/') {
                    is_directory
                } else {
                    describe(client, &below(&source.url, &path)).await?
                };
                let Some(details) = details else { return Ok(()) };
                if details.kind() == DIRECTORY {
                    next.insert(&path, &format!("{path}/"))?;
                }
                Ok::<_, PluginError>(entries.insert(&path, &Entry { path: path.clone(), details })?)
            };
            stream::iter(names.into_iter().map(Ok))
                .try_for_each_concurrent(DOWNLOADS_MAX, visit)
                .boxed()
                .await?;
        }
        match (next.count()?, entries.count()?) {
            (0, _) => return Ok(()),
            (_, ENTRIES_MAX..) => break,
            _ => level = next.clone(),
        }
    }
    Err(format!("the upstream has more than {DEPTH_MAX} levels or {ENTRIES_MAX} entries; exclude links that lead in a circle").into())
}

/// None for a link that leads nowhere.
async fn describe(client: &Client, url: &Url) -> Result<Option<Details>, PluginError> {
    let mut answer = ask(client, Method::HEAD, url).await?;
    if !answer.status().is_success() {
        answer = ask(client, Method::GET, url).await?; // signed URLs are for one method
    }
    if answer.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let answer = expect_ok(answer, url)?;
    if answer.url().path().ends_with('/') {
        return Ok(Some(Details { mode: DIRECTORY | 0o755, ..Details::default() }));
    }
    let text = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
    let modified = text(LAST_MODIFIED)
        .and_then(|time| httpdate::parse_http_date(time).ok()?.duration_since(UNIX_EPOCH).ok());
    let modified = modified.map_or(0, |since| since.as_secs().cast_signed());
    // Servers behind one name have different entity tags for the same file, unless it is a digest.
    let etag = text(ETAG)
        .filter(|etag| modified == 0 || etag.starts_with("\"sha256:"))
        .unwrap_or_default()
        .to_owned();
    Ok(Some(Details {
        mode: REGULAR | 0o644,
        modified,
        size: text(CONTENT_LENGTH).and_then(|size| size.parse().ok()),
        etag,
        ..Details::default()
    }))
}

/// The names that a page links to in its own directory; those of directories with their slash.
fn children(html: &[u8], page: &Url) -> BTreeSet<String> {
    let decoded = |url: &Url| percent_decode_str(url.path()).decode_utf8().ok().map(String::from);
    let directory = decoded(page).unwrap_or_default();
    let child = |href: &[u8]| {
        let url =
            page.join(std::str::from_utf8(href).ok()?).ok().filter(|url| url.origin() == page.origin())?;
        let name = decoded(&url)?.strip_prefix(&directory)?.to_owned();
        let component = name.strip_suffix('/').unwrap_or(&name);
        (!component.is_empty() && !component.contains('/')).then_some(name)
    };
    let tags = Tokenizer::new(html)
        .flatten()
        .filter_map(|token| if let Token::StartTag(tag) = token { Some(tag) } else { None });
    tags.filter(|tag| tag.name.as_slice() == b"a")
        .filter_map(|tag| child(tag.attributes.get(b"href".as_slice())?))
        .collect()
}

/// Reads `{"repository_files": […]}` one record at a time.
#[derive(Clone, Copy)]
struct Records<'a>(&'a Inventory<Entry>);

impl<'de> DeserializeSeed<'de> for Records<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Records<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole list of files")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_key::<String>()?.is_some() {
            map.next_value_seed(self)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut records: A) -> Result<(), A::Error> {
        for _ in 0..ENTRIES_MAX {
            let Some(record) = records.next_element::<Record>()? else { return Ok(()) };
            record
                .entry()
                .iter()
                .try_for_each(|entry| self.0.insert(format!("/{}", entry.path), entry))
                .map_err(A::Error::custom)?;
        }
        Err(A::Error::custom(format!("it has more than {ENTRIES_MAX} entries")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_into_the_directory_itself_count() {
        let page = br#"<a href="?C=N;O=D">Name</a><a href="../">up</a><A HREF="a%20b&amp;c.rpm">a b..&gt;</A><a href="/pub/x/sub/">
            <a href="sub/deep"><a href="https://other.example/pub/x/y"><a href="..%2Fz"><a href="./c:d">"#;
        let names = children(page, &"https://a.example/pub/x/".parse().unwrap());
        assert_eq!(Vec::from_iter(names), ["a b&c.rpm", "c:d", "sub/"]);
    }
}

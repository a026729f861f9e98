//! Lists, at paths that end with a slash: JSON for programs, a page for browsers, checksums for `sha256sum`.

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use futures::stream;
use serde_json::json;

use super::directory::{self, Entry};
use super::table::Cursor;
use super::{BATCH, File, FileFormat, Files, split_path};
use crate::TaskScope;
use crate::beskar::{Answer, ApiError, Page, Parameters};
use crate::layout::{Directory, Repository};

mod html;

#[derive(serde::Deserialize)]
pub(super) struct NoFields {}

/// What a path that ends with a slash refers to.
#[derive(Clone)]
struct Place<F> {
    repository: Repository<F>,
    directory: Directory,
    /// `{repository}/` rather than `{repository}/file/`: programs get the files of all directories.
    is_whole: bool,
}

/// The format in which a client wants a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Json,
    Html,
    Sums,
}

pub(super) async fn answer<F: FileFormat>(
    State(files): State<Files<F>>,
    Path(path): Path<String>,
    headers: HeaderMap,
    Parameters(_, page): Parameters<NoFields>,
) -> Result<Response, ApiError> {
    let missing = || ApiError::NotFound(path.clone());
    let Some(place) = Place::<F>::parse(&path) else { return with_slash::<F>(&path).ok_or_else(missing) };
    let format = Format::wanted(&headers);
    let first = files.batch(&place.repository, place.directory.as_str(), &Cursor::default(), 1).await?;
    // Repositories and directories exist only through their files.
    if format != Format::Sums && page.is_first() && first.is_empty() {
        return Err(missing());
    }
    let mut response = match format {
        Format::Sums => sums(files, place),
        Format::Json if place.is_whole => {
            files.list(&place.repository, &page, |_, file| file.record()).await?
        }
        Format::Json if !follows_links(&headers) => json(files.entries(&place, page.after()?, &page).await?),
        Format::Json | Format::Html => html::directory(files, place, &page).await?,
    };
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("accept, user-agent"));
    Ok(response)
}

/// These download whole trees, and say that they accept anything.
fn follows_links(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).map_or(&b""[..], HeaderValue::as_bytes);
    let is_known = ["Wget", "wget", "lftp/", "rclone/"]
        .iter()
        .any(|name| text(header::USER_AGENT).starts_with(name.as_bytes()));
    is_known && matches!(text(header::ACCEPT), b"" | b"*/*")
}

/// All repositories, whichever instance owns them.
pub(super) async fn repositories<F: FileFormat>(
    State(files): State<Files<F>>,
    headers: HeaderMap,
    Parameters(_, page): Parameters<NoFields>,
) -> Result<Response, ApiError> {
    let prefix = format!("artifacts/{}/", F::PLUGIN);
    let mut after =
        page.after::<Repository<F>>()?.map(|after| after.content().to_string()).unwrap_or_default();
    let mut found = Vec::new();
    while found.len() <= page.limit() as usize {
        let names = files.context.registry.repositories_after(&prefix, &after).await?;
        let Some(last) = names.last() else { break };
        last.as_str().clone_into(&mut after);
        found.extend(names.iter().filter_map(Repository::<F>::of_content));
    }
    let next = page.cut(&mut found, ToString::to_string);
    let mut response = if Format::wanted(&headers) == Format::Html {
        html::repositories(&prefix, &found, next)
    } else {
        let names: Vec<_> = found.iter().map(Repository::as_str).collect();
        Answer::list("repositories", json!(names), next).into_response()
    };
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("accept"));
    Ok(response)
}

/// Redirects to the path with a trailing slash, to which the links in the list are relative.
fn with_slash<F: FileFormat>(path: &str) -> Option<Response> {
    Place::<F>::parse(&format!("{path}/"))?;
    let (_, last) = path.rsplit_once('/').unwrap_or(("", path));
    Some(Redirect::temporary(&format!("{}/", html::link(last))).into_response())
}

fn json((entries, next): (Vec<Entry>, Option<String>)) -> Response {
    let (mut directories, mut files) = (Vec::new(), Vec::new());
    for entry in entries {
        match entry {
            Entry::Directory(name) => directories.push(name),
            Entry::File(file) => files.push(file.record()),
        }
    }
    let mut answer = Answer::list("repository_files", json!(files), next);
    if let Some(object) = answer.0.as_object_mut() {
        object.insert("directories".to_owned(), json!(directories));
    }
    answer.into_response()
}

/// Streams the checksums of every file below a directory, in the format of `sha256sum --check`.
fn sums<F: FileFormat>(files: Files<F>, place: Place<F>) -> Response {
    let Place { repository, directory, .. } = place;
    let scope = TaskScope::current();
    let lines = stream::try_unfold(Some(Cursor::default()), move |after| {
        let (files, repository, directory) = (files.clone(), repository.clone(), directory.clone());
        scope.clone().run(async move {
            let Some(after) = after else { return Ok::<_, ApiError>(None) };
            let batch = files.batch(&repository, directory.as_str(), &after, BATCH).await?;
            let next = batch.last().filter(|_| batch.len() == BATCH as usize);
            let lines = batch.iter().filter(|file| file.is_known_by_name::<F>());
            let lines: String = lines.map(|file| sum(file, directory.as_str())).collect();
            Ok(Some((lines, next.map(Cursor::file))))
        })
    });
    ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], Body::from_stream(lines)).into_response()
}

fn sum(file: &File, directory: &str) -> String {
    let name = file.name.strip_prefix(directory).unwrap_or(&file.name);
    if name.contains('\\') {
        // Escaped like the output of sha256sum.
        format!("\\{}  {}\n", file.id.hex(), name.replace('\\', "\\\\"))
    } else {
        format!("{}  {name}\n", file.id.hex())
    }
}

impl<F: FileFormat> Files<F> {
    /// A directory as a page of relative links, for a path that ends with a slash.
    pub async fn page(
        &self,
        repository: Repository<F>,
        directory: Directory,
        page: &Page,
    ) -> Result<Response, ApiError> {
        html::directory(self.clone(), Place { repository, directory, is_whole: false }, page).await
    }

    /// As many of a directory's entries as fit a page, and the token of the next one.
    async fn entries(
        &self,
        place: &Place<F>,
        after: Option<Cursor>,
        page: &Page,
    ) -> Result<(Vec<Entry>, Option<String>), ApiError> {
        let (after, limit) = (after.unwrap_or_default(), page.limit() as usize + 1);
        let mut entries =
            directory::entries(self, &place.repository, place.directory.as_str(), after, limit).await?;
        let next = page.cut(&mut entries, |entry| entry.cursor(place.directory.as_str()).to_string());
        Ok((entries, next))
    }
}

// === impl Place ===

impl<F: FileFormat> Place<F> {
    fn parse(path: &str) -> Option<Self> {
        match split_path::<F>(path) {
            Some((repository, directory)) => Some(Self {
                repository: Repository::from_path(repository).ok()?,
                directory: directory.parse().ok()?,
                is_whole: false,
            }),
            None => Some(Self {
                repository: Repository::from_path(path.strip_suffix('/')?).ok()?,
                directory: Directory::default(),
                is_whole: true,
            }),
        }
    }
}

// === impl Format ===

impl Format {
    /// The client's preference among `text/html`, `text/plain` and JSON, which is the default.
    fn wanted(headers: &HeaderMap) -> Self {
        let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let mut best = (0.0, Self::Json);
        for range in accept.split(',') {
            let (media_type, parameters) = range.split_once(';').unwrap_or((range, ""));
            let quality = parameters.split(';').find_map(|one| one.trim().strip_prefix("q=")?.parse().ok());
            let quality = quality.unwrap_or(1.0);
            let format = match media_type.trim() {
                "text/html" => Self::Html,
                "text/plain" => Self::Sums,
                "application/json" | "*/*" => Self::Json,
                _ => continue,
            };
            if quality > best.0 {
                best = (quality, format);
            }
        }
        best.1
    }
}

#[cfg(test)]
mod tests;

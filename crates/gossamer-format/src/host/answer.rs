//! Documents, stored files and refusals as HTTP answers.

use std::io::Read as _;
use std::ops::Range;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use gossamer_sdk::files::calls::supplied::Serve;
use gossamer_sdk::{ClientError, Digest, RegistryClient, RepositoryName, Tag};
use serde_json::Value;
use time::OffsetDateTime;

use super::proxy::Arriving;
use super::scratch::{Buffer, Scratch, Weighed as _};
use super::{headers, row};
use crate::{Document, Error, Result};

/// Cores send the value of this header in the status line, which is all that Maven, Gradle and apt show.
const REASON: HeaderName = HeaderName::from_static("gossamer-reason");
const REASON_CHARS_MAX: usize = 400;
/// Smaller documents take no longer to send than to compress.
const GZIP_BYTES_MIN: usize = 16 << 10;

/// A document that clients may revalidate.
pub(super) struct Rendered {
    content_type: String,
    /// The format's own.
    headers: HeaderMap,
    /// Unless it is 200.
    status: Option<StatusCode>,
    etag: String,
    size: usize,
    /// The document, followed by its compressed form if it has one.
    pub(super) forms: Buffer,
}

/// Content in the registry.
#[derive(Clone)]
pub(super) struct Blob<'a> {
    /// Cores judge what is read with a user's rights.
    pub(super) registry: &'a RegistryClient,
    pub(super) part: RepositoryName,
    pub(super) digest: Digest,
    pub(super) content_type: String,
    /// None if it may change again within that second.
    pub(super) modified: Option<OffsetDateTime>,
}

impl Rendered {
    /// For one request.
    pub(super) fn new(document: Document) -> Result<Self> {
        let (status, headers) = headers::of_document(&document)?;
        let etag = match text(&headers, &header::ETAG) {
            "" => format!("\"{}\"", Digest::sha256(&document.content)),
            own => own.to_owned(),
        };
        Ok(Self {
            content_type: document.content_type,
            status: (status != StatusCode::OK).then_some(status),
            headers,
            etag,
            size: document.content.len(),
            forms: Buffer::Memory(document.content),
        })
    }

    /// For many requests. Blocks.
    pub(super) fn prepared(document: Document, scratch: &Scratch) -> Result<Self> {
        let Document { content, content_type, .. } = &document;
        let is_text = ["text", "json", "xml", "yaml", "html"].iter().any(|kind| content_type.contains(kind));
        let packed =
            if is_text && content.len() >= GZIP_BYTES_MIN { row::gzip(content)? } else { Vec::new() };
        let forms = scratch.read(&mut content.as_ref().chain(packed.as_slice()));
        let forms = forms.unwrap_or_else(|_| Buffer::Memory([content.as_ref(), &packed].concat().into()));
        Ok(Self { forms, ..Self::new(document)? })
    }

    /// Blocks.
    pub(super) fn content(&self) -> Result<Bytes> {
        Ok(self.forms.load()?.slice(..self.size))
    }

    pub(super) fn answer(&self, request: &HeaderMap) -> Result<Response> {
        if let Some(status) = self.status {
            return Ok((status, self.headers.clone(), self.bytes(0..self.size)?).into_response());
        }
        let part = headers::range(request, &self.etag, self.size);
        let is_packed = part.is_none() && self.is_packed_for(request);
        let mut response = match part {
            _ if text(request, &header::IF_NONE_MATCH).contains(&self.etag) => {
                StatusCode::NOT_MODIFIED.into_response()
            }
            Some(part) => self.partial(part)?,
            None if is_packed => {
                ([(header::CONTENT_ENCODING, "gzip")], self.bytes(self.size..self.forms.bytes())?)
                    .into_response()
            }
            None => self.bytes(0..self.size)?,
        };
        response.headers_mut().extend(self.headers.clone());
        set(&mut response, header::ETAG, &[if is_packed { "W/" } else { "" }, &self.etag].concat());
        set(&mut response, header::ACCEPT_RANGES, "bytes");
        set(&mut response, header::VARY, "accept, accept-encoding");
        set(&mut response, header::CACHE_CONTROL, "no-cache");
        Ok(response)
    }

    /// The size of the whole document, in the form that this request gets.
    pub(super) fn bytes_for(&self, request: &HeaderMap) -> usize {
        if self.is_packed_for(request) { self.forms.bytes() - self.size } else { self.size }
    }

    fn is_packed_for(&self, request: &HeaderMap) -> bool {
        let mut codings = text(request, &header::ACCEPT_ENCODING).split(',');
        let takes_gzip = codings.any(|coding| ["gzip", "gzip;q=1.0"].contains(&coding.trim()));
        takes_gzip && self.forms.bytes() > self.size
    }

    fn partial(&self, part: Range<usize>) -> Result<Response> {
        if part.is_empty() {
            let size = [(header::CONTENT_RANGE, format!("bytes */{}", self.size))];
            return Ok((StatusCode::RANGE_NOT_SATISFIABLE, size).into_response());
        }
        let place = [(header::CONTENT_RANGE, format!("bytes {}-{}/{}", part.start, part.end - 1, self.size))];
        Ok((StatusCode::PARTIAL_CONTENT, place, self.bytes(part)?).into_response())
    }

    fn bytes(&self, range: Range<usize>) -> Result<Response> {
        let mut response = typed(Document::new(&self.content_type, ""));
        set(&mut response, header::CONTENT_LENGTH, &range.len().to_string());
        *response.body_mut() = self.forms.body(range)?;
        Ok(response)
    }
}

impl Blob<'_> {
    /// Has the core serve it.
    pub(super) fn leave_to_core(self, tag: Option<Tag>) -> Result<Response> {
        let modified = self.last_modified();
        let Self { part, digest, content_type, .. } = self;
        let mut response = StatusCode::NO_CONTENT.into_response();
        let file = serde_json::to_string(&Serve { part, tag, digest }).map_err(Error::internal)?;
        set(&mut response, HeaderName::from_static(Serve::HEADER), &file);
        set(&mut response, header::CONTENT_TYPE, &content_type);
        set(&mut response, header::LAST_MODIFIED, &modified.unwrap_or_default());
        Ok(response)
    }

    fn last_modified(&self) -> Option<String> {
        let time = self.modified.filter(|time| time.unix_timestamp() > 0)?;
        Some(httpdate::fmt_http_date(time.into()))
    }

    /// Reads it from the registry, and passes it on.
    pub(super) async fn answer(self, head: &Parts) -> Result<Response> {
        let modified = self.last_modified();
        let Self { registry, part, digest, content_type, .. } = self;
        let is_known = |name| modified.as_deref() == Some(text(&head.headers, name));
        let mut request = Request::builder().method(&head.method).uri(format!("/v2/{part}/blobs/{digest}"));
        // The registry knows only entity tags.
        for (name, by_date) in
            [(header::IF_NONE_MATCH, &header::IF_MODIFIED_SINCE), (header::IF_RANGE, &header::IF_RANGE)]
        {
            if is_known(by_date) && !text(&head.headers, &name).contains('"') {
                request = request.header(name, format!("\"{digest}\""));
            } else if let Some(value) = head.headers.get(&name) {
                request = request.header(name, value);
            }
        }
        if let Some(range) = head.headers.get(header::RANGE) {
            request = request.header(header::RANGE, range);
        }
        let (stored, body) =
            registry.relay(request.body(Body::empty()).map_err(Error::internal)?).await?.into_parts();
        match stored.status.as_u16() {
            200 | 206 | 304 | 416 => {}
            404 => {
                return Err(Error::new(
                    503,
                    "the file has just been deleted, or its content is lost; try again",
                ));
            }
            _ => return Err(ClientError::of_answer(Response::from_parts(stored, body)).await.into()),
        }
        let mut response = (stored.status, body).into_response();
        for name in [
            header::CONTENT_LENGTH,
            header::CONTENT_RANGE,
            header::ACCEPT_RANGES,
            header::ETAG,
            header::CONTENT_TYPE,
        ] {
            set(&mut response, name.clone(), text(&stored.headers, &name));
        }
        if stored.status == StatusCode::OK {
            set(&mut response, header::CONTENT_TYPE, &content_type);
        }
        set(&mut response, header::LAST_MODIFIED, &modified.unwrap_or_default());
        set(&mut response, header::CACHE_CONTROL, "no-cache");
        Ok(response)
    }
}

/// A file of the upstream that is not in the registry.
pub(super) fn arriving(
    Arriving { content, size, .. }: Arriving,
    last_check: impl Future<Output = std::io::Result<()>> + Send + 'static,
) -> Response {
    let mut response = Body::from_stream(content.into_checked_stream(last_check)).into_response();
    set(&mut response, header::CONTENT_TYPE, "application/octet-stream");
    set(&mut response, header::CONTENT_LENGTH, &size.map(|size| size.to_string()).unwrap_or_default());
    response
}

pub(super) fn reply(document: Document) -> Result<Response> {
    let (status, headers) = headers::of_document(&document)?;
    Ok((status, headers, typed(document)).into_response())
}

/// Only the content and its type.
fn typed(document: Document) -> Response {
    let mut response = document.content.into_response();
    set(&mut response, header::CONTENT_TYPE, &document.content_type);
    response
}

/// In the JSON that the format's clients show, or as text.
pub(super) fn refusal(error: &Error, template: Option<&Value>) -> Response {
    let reason = error.to_string();
    let fill =
        |template: &Value| template.to_string().replace("\"{reason}\"", &Value::from(&*reason).to_string());
    let document = match template {
        Some(template) => Document::new("application/json", fill(template)),
        None => Document::text(format!("{reason}\n")),
    };
    let mut response = typed(document);
    *response.status_mut() =
        StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let phrase = reason.chars().map(|letter| if letter.is_ascii_graphic() { letter } else { ' ' });
    set(&mut response, REASON, phrase.take(REASON_CHARS_MAX).collect::<String>().trim());
    if let Error::Limited { seconds } = error {
        set(&mut response, header::RETRY_AFTER, &seconds.to_string());
    } else if error.status() == 503 {
        set(&mut response, header::RETRY_AFTER, "1");
    }
    error.code().mark(response)
}

pub(super) fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn set(response: &mut Response, name: HeaderName, value: &str) {
    if let Some(value) = HeaderValue::from_str(value).ok().filter(|value| !value.is_empty()) {
        response.headers_mut().insert(name, value);
    }
}

//! Continues a body that has broken off, and makes sure that the rest belongs to the same content.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use crc32fast::Hasher;
use futures::stream;
use http_body::{Frame, SizeHint};
use reqwest::header::{CONTENT_RANGE, ETAG, HeaderMap, HeaderValue, IF_RANGE, LAST_MODIFIED, RANGE};
use reqwest::{Body, Response, StatusCode};

use super::{Repeatable, empty_answer};
use crate::client::innermost;
use crate::{Retries, Status};

/// For a server that sends a few bytes on each connection.
const BREAKS_MAX: u32 = 10_000;

const CHANGED: &str = "the file has changed there during its download";

/// What an answer says about its body.
struct Extent {
    /// The offset of its first byte in the content.
    start: u64,
    total: Option<u64>,
    validator: Option<HeaderValue>,
}

struct Download {
    request: Repeatable,
    first: Extent,
    answer: Response,
    /// The offsets of the answer's next byte, and of the next one for the caller.
    received: u64,
    passed: u64,
    /// Of what the caller has got, and of the same range as it is sent again by a server that has begun anew.
    checksum: Hasher,
    repeated: Option<Hasher>,
    /// None while there is progress.
    retries: Option<Retries>,
    breaks: u32,
}

/// A body that still tells its length.
struct WithLength(Body, Option<u64>);

/// The same answer, with a body that continues by itself.
pub(super) fn wrap(request: Repeatable, answer: Response) -> Response {
    let length = answer.content_length();
    let Some(first) = Extent::of(&answer) else { return answer };
    if length.zip(first.total).is_some_and(|(length, total)| first.start.saturating_add(length) != total) {
        return answer; // the caller has asked for a part in the middle
    }
    let mut wrapped = empty_answer(answer.url());
    *wrapped.status_mut() = answer.status();
    wrapped.headers_mut().clone_from(answer.headers());
    let download = Box::new(Download {
        received: first.start,
        passed: first.start,
        checksum: Hasher::new(),
        repeated: None,
        retries: None,
        breaks: 0,
        request,
        first,
        answer,
    });
    let pieces = stream::try_unfold(download, |mut download| async move {
        let piece = download.next().await.map_err(io::Error::other)?;
        io::Result::Ok(piece.map(|piece| (piece, download)))
    });
    *wrapped.body_mut() = Body::wrap(WithLength(Body::wrap_stream(pieces), length));
    wrapped.into()
}

impl Extent {
    /// None if the body is not the content, or nobody can tell which part of it.
    fn of(answer: &Response) -> Option<Self> {
        let headers = answer.headers();
        let (start, total) = match answer.status() {
            StatusCode::OK => (0, answer.content_length()),
            StatusCode::PARTIAL_CONTENT => {
                let range = headers.get(CONTENT_RANGE)?.to_str().ok()?.strip_prefix("bytes ")?;
                (range.split_once('-')?.0.parse().ok()?, range.split_once('/')?.1.parse().ok())
            }
            _ => return None,
        };
        // A weak tag does not promise the same bytes.
        let tag = headers.get(ETAG).filter(|tag| !tag.as_bytes().starts_with(b"W/"));
        Some(Self { start, total, validator: tag.or_else(|| headers.get(LAST_MODIFIED)).cloned() })
    }
}

impl Download {
    async fn next(&mut self) -> Result<Option<Bytes>, String> {
        loop {
            let reason = match self.answer.chunk().await {
                Ok(Some(piece)) => {
                    let piece = self.new_part(piece)?;
                    if piece.is_empty() {
                        continue;
                    }
                    return Ok(Some(piece));
                }
                _ if self.first.total == Some(self.passed) => return Ok(None),
                Ok(None) if self.first.total.is_none() && self.received == self.passed => return Ok(None),
                Ok(None) => "the answer has ended early".to_owned(),
                Err(error) => innermost(&error),
            };
            Box::pin(self.resume(reason)).await?;
        }
    }

    /// What the caller does not have yet of a piece.
    fn new_part(&mut self, mut piece: Bytes) -> Result<Bytes, String> {
        let known = (self.passed - self.received).min(piece.len() as u64);
        let known = piece.split_to(known as usize);
        self.received += known.len() as u64;
        self.repeated.iter_mut().for_each(|repeated| repeated.update(&known));
        let repeated = self.repeated.take_if(|_| self.received == self.passed);
        if repeated.is_some_and(|repeated| repeated.finalize() != self.checksum.clone().finalize()) {
            return Err(CHANGED.to_owned());
        }
        if piece.has_remaining() {
            self.checksum.update(&piece);
            self.received += piece.len() as u64;
            self.passed = self.received;
            self.retries = None;
        }
        if self.first.total.is_some_and(|total| self.passed > total) {
            Err(CHANGED.to_owned())
        } else {
            Ok(piece)
        }
    }

    async fn resume(&mut self, reason: String) -> Result<(), String> {
        let (headers, broken) = (self.range(), format!("the download broke off at byte {}", self.passed));
        self.breaks += 1;
        let may_try = match &mut self.retries {
            Some(retries) => retries.wait().await,
            None => self.breaks <= BREAKS_MAX,
        };
        if !may_try {
            return Err(format!("{broken}: {reason}"));
        }
        let retries = self.retries.get_or_insert_with(|| self.request.how.retries());
        let answer =
            self.request.send(headers, retries).await.map_err(|error| format!("{broken}: {error}"))?;
        let next = Extent::of(&answer).filter(|next| next.start <= self.passed);
        let next =
            next.ok_or_else(|| format!("{broken}, and the answer for the rest was {}", Status::of(&answer)))?;
        // Some servers ignore `If-Range`, and some have a new validator for the same content.
        let is_repeated = next.start == 0 && self.first.start == 0;
        let is_same = self.first.validator.is_some() && next.validator == self.first.validator;
        let is_resized = self.first.total.zip(next.total).is_some_and(|(before, now)| before != now);
        if is_resized || !(is_repeated || is_same || self.request.how.is_verified) {
            return Err(CHANGED.to_owned());
        }
        // The caller goes by the first answer's headers, so new content with the old beginning is wrong as well.
        let modified = |answer: &Response| answer.headers().get(LAST_MODIFIED).cloned();
        let is_newer =
            modified(&self.answer).zip(modified(&answer)).is_some_and(|(before, now)| before != now);
        if is_newer && !is_same && !self.request.how.is_verified {
            return Err(CHANGED.to_owned());
        }
        self.first.total = self.first.total.or(next.total);
        (self.answer, self.received, self.repeated) = (answer, next.start, is_repeated.then(Hasher::new));
        Ok(())
    }

    /// Asks for the rest, or for all of it again if only a comparison can tell that it is the same content.
    fn range(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let validator = self.first.validator.clone().filter(|_| !self.request.how.is_verified);
        if self.passed > 0 && (self.request.how.is_verified || validator.is_some()) {
            // Without a length, all may be here already, and a range behind the end would be refused.
            let from = self.passed - u64::from(self.first.total.is_none());
            headers.extend(HeaderValue::try_from(format!("bytes={from}-")).map(|range| (RANGE, range)));
            headers.extend(validator.map(|validator| (IF_RANGE, validator)));
        }
        headers
    }
}

impl http_body::Body for WithLength {
    type Data = Bytes;
    type Error = reqwest::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<reqwest::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(context));
        let length = frame.iter().flatten().find_map(Frame::data_ref).map_or(0, Bytes::len);
        self.1 = self.1.map(|left| left.saturating_sub(length as u64));
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.1.map(SizeHint::with_exact).unwrap_or_default()
    }
}

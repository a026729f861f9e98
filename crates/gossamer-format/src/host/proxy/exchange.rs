//! Calls a function of the format until it has all the documents that it asks the upstream for.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::{Method, Response, StatusCode, header};
use time::OffsetDateTime;
use tokio::time::Instant;

use super::Remote;
use super::download::Received;
use super::fetch::{self, is_packed, unusable};
use crate::host::content;
use crate::host::functions::blocking;
use crate::host::memory::Memory;
use crate::host::scratch::{Buffer, SMALL_BYTES_MAX, Weighed};
use crate::{Error, Fetch, Fetched, File, Format, Need, Result, Upstream, escape, yaml};

pub(super) const DOCUMENT_BYTES_MAX: usize = 256 << 20;
pub(in crate::host) const NEEDS_MAX: usize = 16;
const FETCH_ALL_MAX: usize = 256;
const FETCH_ALL_AT_ONCE: usize = 8;
/// From the request to the last byte of a document.
const ANSWER_MAX: Duration = Duration::from_secs(300);
const SHARED_FOR: Duration = Duration::from_secs(60);

/// What the format has got from the upstream for one index or file.
#[derive(Default)]
pub(super) struct Exchange {
    /// Each request, with the entity tag of its answer.
    pub(super) requests: Vec<(Fetch, Option<String>)>,
    /// If so, a function that needs a further request fails with that need.
    pub(super) is_closed: bool,
    /// The file that will be downloaded. If the format asks for its HEAD, the download takes the place of that.
    pub(super) wanted: Option<File>,
    pub(super) received: Option<Received>,
    /// The size of what the caller will parse while it has the function's result.
    pub(super) size_besides: u64,
    answers: BTreeMap<String, Answer>,
    /// Answers for HEAD that cost no request.
    heads: BTreeMap<String, Answer>,
}

/// The answer to a request for a document.
#[derive(Clone)]
pub(super) enum Answer {
    /// `head` has no content, which may be large.
    Found {
        head: Fetched,
        content: Buffer,
        etag: Option<String>,
    },
    /// It still has the entity tag that the request has named.
    Same,
    Missing(Error),
}

/// A document that many calls need, with the time of its request.
struct SharedAnswer(Instant, Answer);

impl Exchange {
    pub(super) fn add(&mut self, fetch: Fetch, answer: Answer) {
        self.requests.push((fetch.clone(), answer.etag().map(str::to_owned)));
        self.answers.insert(fetch.url, answer);
    }

    /// A new exchange that knows only what a download has told of its file's time.
    pub(super) fn after(file: &File, received: Option<&Received>) -> Self {
        // Some servers state the time only for HEAD.
        match received.and_then(|received| received.last_modified) {
            Some(time) => Self::default().with_head(file, Some(time)),
            None => Self::default(),
        }
    }

    /// Knows that the file exists.
    pub(super) fn with_head(mut self, file: &File, last_modified: Option<OffsetDateTime>) -> Self {
        self.heads.insert(escape::path(&file.name).to_string(), Answer::head(last_modified));
        self
    }

    pub(super) fn closed(self) -> Self {
        Self { is_closed: true, ..self }
    }

    /// Of its documents.
    fn size(&self) -> usize {
        self.answers.values().filter_map(Answer::content).map(Buffer::bytes).sum()
    }

    /// The upstream's own words, if the format has given up after a miss.
    fn last_miss(&self) -> Option<Error> {
        match self.answers.get(&self.requests.last()?.0.url)? {
            Answer::Missing(error) => Some(error.clone()),
            Answer::Found { .. } | Answer::Same => None,
        }
    }
}

impl Answer {
    fn head(last_modified: Option<OffsetDateTime>) -> Self {
        let head = Fetched { last_modified, ..Fetched::default() };
        Self::Found { head, content: Buffer::Memory("".into()), etag: None }
    }

    /// As a format gets it. Blocks.
    pub(super) fn load(&self) -> Result<Option<Fetched>> {
        let Self::Found { head, content, .. } = self else { return Ok(None) };
        Ok(Some(Fetched { content: content.load()?, ..head.clone() }))
    }

    fn content(&self) -> Option<&Buffer> {
        if let Self::Found { content, .. } = self { Some(content) } else { None }
    }

    fn etag(&self) -> Option<&str> {
        if let Self::Found { etag, .. } = self { etag.as_deref() } else { None }
    }
}

impl Weighed for SharedAnswer {
    fn bytes(&self) -> usize {
        self.1.content().map_or(0, Buffer::bytes)
    }

    fn path(&self) -> Option<&Path> {
        self.1.content()?.path()
    }
}

impl Remote {
    /// Also returns the memory for the result.
    pub(super) async fn ask<T: Send + 'static>(
        &self,
        exchange: &mut Exchange,
        function: impl Fn(&dyn Format, &Upstream) -> Result<T> + Send + Sync + 'static,
    ) -> Result<(T, Memory)> {
        let function = Arc::new(function);
        let options = self.host.options(&self.settings);
        let mut upstream = Upstream { url: self.url.to_string(), options, ..Upstream::default() };
        for _ in 0..=NEEDS_MAX {
            let answers = exchange.answers.clone();
            let size = exchange.size();
            let memory =
                Memory::for_text(if size == 0 { 0 } else { size as u64 + exchange.size_besides }).await;
            let function = Arc::clone(&function);
            let mut given = upstream.clone();
            let called = self.host.call(move |format| {
                for (url, answer) in answers {
                    given.fetched.insert(url, answer.load()?);
                }
                function(format, &given)
            });
            let need = match called.await {
                Ok(result) => return Ok((result, memory)),
                Err(Error::Needs(need)) => *need,
                Err(error) if error.is_miss() => return Err(exchange.last_miss().unwrap_or(error)),
                Err(error) => return Err(unusable(error)),
            };
            drop(memory);
            match need {
                Need::Fetch(fetch) => {
                    let answer = self.supply_need(exchange, &fetch).await?;
                    exchange.add(fetch, answer);
                }
                Need::FetchAll(fetches) => self.supply_all(exchange, fetches).await?,
                Need::Public(names) => {
                    let public = upstream.public.insert([].into());
                    for name in names {
                        public.extend(self.is_public(&name).await?.then_some(name));
                    }
                }
            }
        }
        Err(too_many_needs())
    }

    async fn supply_all(&self, exchange: &mut Exchange, fetches: Vec<Fetch>) -> Result<()> {
        if fetches.len() > FETCH_ALL_MAX {
            return Err(Error::new(
                502,
                format!("the upstream's index has more than {FETCH_ALL_MAX} documents"),
            ));
        }
        let is_closed = exchange.is_closed;
        let supply = |fetch| async move {
            let answer = self.supply_need(&mut Exchange { is_closed, ..Exchange::default() }, &fetch).await?;
            Result::<_>::Ok((fetch, answer))
        };
        let mut answers = stream::iter(fetches).map(supply).buffered(FETCH_ALL_AT_ONCE);
        while let Some((fetch, answer)) = answers.try_next().await? {
            exchange.add(fetch, answer);
            if exchange.size() > DOCUMENT_BYTES_MAX {
                return Err(unusable(content::too_long(DOCUMENT_BYTES_MAX as u64)));
            }
        }
        Ok(())
    }

    async fn supply_need(&self, exchange: &mut Exchange, fetch: &Fetch) -> Result<Answer> {
        if fetch.post.is_some() {
            return Err(Error::internal("the format may POST only in a relay"));
        }
        if let Some(known) = exchange.heads.get(&fetch.url).filter(|_| fetch.head) {
            return Ok(known.clone());
        }
        if exchange.is_closed {
            return Err(Error::Needs(Box::new(Need::Fetch(fetch.clone()))));
        }
        let is_asked_for = |file: &mut File| {
            fetch.head && !fetch.optional && escape::path(&file.name).to_string() == fetch.url
        };
        let Some(file) = exchange.wanted.take_if(is_asked_for) else {
            return self.document(fetch, None).await;
        };
        let answer = match self.open(&file, None).await {
            Err(error) if error.is_miss() => return Ok(Answer::Missing(error)),
            answer => answer?,
        };
        let published = fetch::last_modified(&answer);
        // The body of a file that is too young would be thrown away.
        if published.is_none() || self.require_age(&File { published, ..file.clone() }).is_ok() {
            exchange.received = Some(self.receive(&file, answer, drop).await?);
        }
        Ok(Answer::head(published))
    }

    pub(super) async fn document(&self, fetch: &Fetch, etag: Option<&str>) -> Result<Answer> {
        if !fetch.shared {
            return self.read(fetch, etag).await;
        }
        let key = self.key(&format!("{fetch:?}"));
        let began = Instant::now();
        let is_fresh = |known: &Arc<SharedAnswer>| began - known.0 < SHARED_FOR.min(self.refresh());
        let known = match self.host.scratch.get(&key).filter(is_fresh) {
            Some(known) => known,
            None => self.host.scratch.put(&key, SharedAnswer(began, self.read(fetch, None).await?)),
        };
        Ok(if etag.is_some() && known.1.etag() == etag { Answer::Same } else { known.1.clone() })
    }

    async fn read(&self, fetch: &Fetch, etag: Option<&str>) -> Result<Answer> {
        let is_refusal = |answer: &Response| matches!(answer.status().as_u16(), 400 | 401 | 403 | 405 | 501);
        let mut answer = self.begin(if fetch.head { Method::HEAD } else { Method::GET }, fetch, etag).await?;
        // The URL of a bucket is signed for one method.
        if fetch.head && is_refusal(&answer) {
            answer = self.begin(Method::GET, fetch, etag).await?;
        }
        self.require_secure(answer.url())?;
        let answer = match answer.status() {
            StatusCode::OK => self.found(answer, fetch).await?,
            StatusCode::NOT_MODIFIED if etag.is_some() => Answer::Same,
            _ if fetch.optional && is_refusal(&answer) => Answer::Missing(Error::not_found(&fetch.url)),
            _ => match self.refusal(answer).await {
                error if error.is_miss() => Answer::Missing(error),
                error => return Err(error),
            },
        };
        self.note_answer();
        Ok(answer)
    }

    async fn begin(&self, method: Method, fetch: &Fetch, etag: Option<&str>) -> Result<Response> {
        let mut request = match &fetch.post {
            Some(json) => self
                .request(Method::POST, &fetch.url)?
                .header(header::CONTENT_TYPE, "application/json")
                .body(json.clone()),
            None => self.request(method, &fetch.url)?,
        };
        if let Some(accept) = &fetch.accept {
            request = request.header(header::ACCEPT, accept);
        }
        if let Some(etag) = etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        self.send(request.header(header::ACCEPT_ENCODING, "gzip").timeout(ANSWER_MAX), false).await
    }

    async fn found(&self, answer: Response, fetch: &Fetch) -> Result<Answer> {
        let is_chunked = answer.headers().contains_key(header::TRANSFER_ENCODING);
        let head = Fetched {
            last_modified: fetch::last_modified(&answer),
            url: answer.url().to_string(),
            is_unframed: answer.content_length().is_none() && !is_chunked,
            ..Fetched::default()
        };
        let etag = fetch::etag(&answer);
        if fetch.head {
            return Ok(Answer::Found { head, content: Buffer::Memory("".into()), etag });
        }
        let mut content = self.content(answer).await.map_err(unusable)?;
        if fetch.yaml {
            let _memory = Memory::for_text(content.bytes() as u64 / 2).await;
            let scratch = Arc::clone(&self.host.scratch);
            let converting = blocking(move || Ok(scratch.buffer(yaml::to_json(&content.load()?)?.into())));
            content = converting.await.map_err(unusable)?;
        }
        Ok(Answer::Found { head, content, etag })
    }

    /// A large document waits on the disk until there is memory for it.
    async fn content(&self, answer: Response) -> Result<Buffer> {
        let is_packed = is_packed(&answer)?;
        let mut chunks = self.chunks(answer);
        let mut beginning = BytesMut::new();
        while beginning.len() <= SMALL_BYTES_MAX
            && let Some(chunk) = chunks.try_next().await?
        {
            beginning.extend_from_slice(&chunk);
        }
        let mut content: Box<dyn Read + Send> = if beginning.len() <= SMALL_BYTES_MAX {
            Box::new(io::Cursor::new(beginning))
        } else {
            let all = stream::iter([Ok(beginning.freeze())]).chain(chunks).boxed();
            Box::new(content::spool(&self.host.context.directory, all, DOCUMENT_BYTES_MAX as u64).await?)
        };
        let scratch = Arc::clone(&self.host.scratch);
        let buffer = blocking(move || {
            if is_packed {
                content = Box::new(flate2::read::MultiGzDecoder::new(content));
            }
            Ok(scratch.read(&mut content.take(DOCUMENT_BYTES_MAX as u64 + 1))?)
        });
        let buffer = buffer.await?;
        if buffer.bytes() > DOCUMENT_BYTES_MAX {
            Err(content::too_long(DOCUMENT_BYTES_MAX as u64))
        } else {
            Ok(buffer)
        }
    }
}

pub(in crate::host) fn too_many_needs() -> Error {
    Error::internal(format!("the format asks the upstream more than {NEEDS_MAX} times in one call"))
}

pub(in crate::host) fn several_in_relay() -> Error {
    Error::internal("in a relay, the format must ask for one document at a time")
}

//! Sends requests to the upstream, and calls a function of the format until it has all that it asks for.

use std::sync::Arc;
use std::time::Duration;

use gossamer_egress::Status;
use gossamer_sdk::Chain;
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use tokio::time::Instant;
use url::Url;

use super::{Inner, Remote};
use crate::host::answer::text;
use crate::host::{functions, row};
use crate::{Error, Fetch, Fetched, Format, Need, Result, Upstream};

pub(super) const DOCUMENT_BYTES_MAX: usize = 256 << 20;
pub(super) const NEEDS_MAX: usize = 16;
/// From the request to the last byte of a document.
const ANSWER_MAX: Duration = Duration::from_secs(300);
const SHARED_FOR: Duration = Duration::from_secs(60);

/// What one function has got from the upstream.
pub(super) struct Exchange {
    pub(super) upstream: Upstream,
    /// Each request, with the entity tag of its answer.
    pub(super) requests: Vec<(Fetch, Option<String>)>,
}

/// The answer to a request for a document.
#[derive(Clone, Default)]
pub(super) struct Answer {
    pub(super) fetched: Option<Fetched>,
    pub(super) etag: Option<String>,
    /// It still has the entity tag that the request has named, and may come without content.
    pub(super) is_same: bool,
}

impl Exchange {
    pub(super) fn add(&mut self, fetch: Fetch, answer: Answer) {
        self.upstream.fetched.insert(fetch.url.clone(), answer.fetched);
        self.requests.push((fetch, answer.etag));
    }
}

impl Remote {
    pub(super) fn exchange(&self) -> Exchange {
        let Inner { host, settings, url, .. } = &*self.0;
        let upstream =
            Upstream { url: url.to_string(), options: host.options(settings), ..Upstream::default() };
        Exchange { upstream, requests: Vec::new() }
    }

    pub(super) async fn ask<T: Send + 'static>(
        &self,
        exchange: &mut Exchange,
        function: impl Fn(&dyn Format, &Upstream) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        let function = Arc::new(function);
        for _ in 0..=NEEDS_MAX {
            let (function, upstream) = (Arc::clone(&function), exchange.upstream.clone());
            match self.0.host.call(move |format| function(format, &upstream)).await {
                Err(Error::Needs(need)) => match *need {
                    Need::Fetch(fetch) if fetch.post.is_none() => {
                        let answer = self.document(&fetch, None).await?;
                        exchange.add(fetch, answer);
                    }
                    Need::Public(names) => {
                        let public = exchange.upstream.public.insert([].into());
                        for name in names {
                            public.extend(self.is_public(&name).await?.then_some(name));
                        }
                    }
                    Need::Fetch(_) => {
                        return Err(Error::internal("the format may POST only in a relay"));
                    }
                },
                result => {
                    return result
                        .map_err(|error| if error.status() == 404 { error } else { unusable(error) });
                }
            }
        }
        Err(too_many_needs())
    }

    pub(super) async fn document(&self, fetch: &Fetch, etag: Option<&str>) -> Result<Answer> {
        if !fetch.shared {
            return self.read(fetch, etag).await;
        }
        let (cache, key) = (&self.0.host.cache, self.flight_key(&format!("{fetch:?}")));
        let known = cache
            .get::<(Instant, Answer)>(&key)
            .filter(|known| known.0.elapsed() < SHARED_FOR.min(self.refresh()));
        let known = match known {
            Some(known) => known,
            None => {
                let answer = self.read(fetch, None).await?;
                cache.put(
                    &key,
                    answer.fetched.as_ref().map_or(0, |one| one.content.len()),
                    (Instant::now(), answer),
                )
            }
        };
        Ok(Answer { is_same: etag.is_some() && known.1.etag.as_deref() == etag, ..known.1.clone() })
    }

    async fn begin(&self, method: Method, fetch: &Fetch, etag: Option<&str>) -> Result<Option<Response>> {
        let mut request = match &fetch.post {
            Some(json) => self
                .request(Method::POST, &fetch.url)?
                .header(header::CONTENT_TYPE, "application/json")
                .body(json.clone()),
            None => self.request(method, &fetch.url)?,
        };
        for (name, value) in [
            (header::ACCEPT, fetch.accept.as_deref()),
            (header::IF_NONE_MATCH, etag),
            (header::ACCEPT_ENCODING, Some("gzip")),
        ] {
            request = value.into_iter().fold(request, |request, value| request.header(&name, value));
        }
        self.send(request.timeout(ANSWER_MAX), false).await
    }

    async fn read(&self, fetch: &Fetch, etag: Option<&str>) -> Result<Answer> {
        let is_refusal = |answer: &Response| matches!(answer.status().as_u16(), 400 | 401 | 403 | 405 | 501);
        let mut answer = self.begin(if fetch.head { Method::HEAD } else { Method::GET }, fetch, etag).await?;
        // The URL of a bucket is signed for one method.
        if fetch.head && answer.as_ref().is_some_and(is_refusal) {
            answer = self.begin(Method::GET, fetch, etag).await?;
        }
        let Some(answer) = answer.filter(|answer| !(fetch.optional && is_refusal(answer))) else {
            return Ok(Answer::default());
        };
        if answer.status() == StatusCode::NOT_MODIFIED && etag.is_some() {
            return Ok(Answer { is_same: true, ..Answer::default() });
        }
        let (headers, is_packed) =
            (answer.headers().clone(), is_packed(require_ok(&answer)?)? && !fetch.head);
        let mut content = bytes::Bytes::new();
        if !fetch.head {
            content =
                gossamer_egress::read(answer, DOCUMENT_BYTES_MAX).await.map_err(|error| failed(&error))?;
        }
        if is_packed {
            content = functions::blocking(move || row::gunzip(&content, DOCUMENT_BYTES_MAX))
                .await
                .map_err(unusable)?
                .into();
        }
        let last_modified =
            httpdate::parse_http_date(text(&headers, &header::LAST_MODIFIED)).ok().map(Into::into);
        let etag = Some(text(&headers, &header::ETAG).to_owned()).filter(|etag| !etag.is_empty());
        Ok(Answer { fetched: Some(Fetched { content, last_modified }), etag, is_same: false })
    }

    pub(super) fn request(&self, method: Method, url: &str) -> Result<RequestBuilder> {
        self.0.client.request(method, &resolve(&self.0.url, url)?).map_err(|error| failed(&error))
    }

    /// None if the upstream has no such thing.
    pub(super) async fn send(&self, request: RequestBuilder, has_checksum: bool) -> Result<Option<Response>> {
        let Inner { client, url, .. } = &*self.0;
        let how = if has_checksum {
            gossamer_egress::Fetch::BRIEF.verified()
        } else {
            gossamer_egress::Fetch::BRIEF
        };
        let answer = client.fetch(request, how).await.map_err(|error| failed(&error))?;
        if !has_checksum && url.scheme() == "https" && answer.url().scheme() != "https" {
            return Err(Error::new(
                502,
                "the upstream leads from https to http, where anyone could change its answer",
            ));
        }
        Ok((!matches!(answer.status().as_u16(), 404 | 410 | 451)).then_some(answer))
    }
}

pub(super) fn require_ok(answer: &Response) -> Result<&Response> {
    match answer.status() {
        StatusCode::OK => Ok(answer),
        _ => Err(Error::new(502, format!("the upstream has answered {}", Status::of(answer)))),
    }
}

pub(super) fn is_packed(answer: &Response) -> Result<bool> {
    match &*text(answer.headers(), &header::CONTENT_ENCODING).to_lowercase() {
        "gzip" | "x-gzip" => Ok(true),
        coding @ ("br" | "deflate" | "zstd") => {
            Err(Error::new(502, format!("the upstream has sent {coding}, unasked")))
        }
        _ => Ok(false), // buckets often have a character set here
    }
}

pub(super) fn failed(error: &(dyn std::error::Error + 'static)) -> Error {
    Error::new(502, format!("the upstream has failed: {}", Chain(error)))
}

/// What would be the client's mistake in an upload is the upstream's here.
pub(super) fn unusable(error: Error) -> Error {
    if error.status() < 500 {
        Error::new(502, format!("the upstream's answer cannot be used: {error}"))
    } else {
        error
    }
}

pub(super) fn too_many_needs() -> Error {
    Error::internal(format!("the format asks the upstream more than {NEEDS_MAX} times in one call"))
}

/// A relative URL is made of a client's path, which must not reach what else the upstream's credentials open.
fn resolve(base: &Url, url: &str) -> Result<Url> {
    let resolved = if url.starts_with("https://") || url.starts_with("http://") {
        url.parse().ok()
    } else {
        base.join(&format!("./{url}")).ok().filter(|url| url.as_str().starts_with(base.as_str()))
    };
    resolved.ok_or_else(|| Error::new(502, "an address is invalid, or leads out of the upstream"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_stays_below_the_upstream() {
        let resolve = |url| super::resolve(&"https://a.example/b/".parse().unwrap(), url).map(String::from);
        assert_eq!(resolve("c:d/@e%2Ff").unwrap(), "https://a.example/b/c:d/@e%2Ff");
        assert!(["../c", "%2e%2E/c", "..\\c"].into_iter().all(|url| resolve(url).is_err()));
    }
}

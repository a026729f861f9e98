//! Requests to upstreams: repeated while their failure may pass, with bodies that continue where they broke off.

mod resume;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Body, Method, RequestBuilder, Response, ResponseBuilderExt as _, StatusCode};
use url::Url;

use crate::client::built;
use crate::rate_limits::RateLimits;
use crate::retry::Transient;
use crate::{Client, Fetch, Retries, SendError, Status};

/// Concurrent downloads of one sync. Upstreams refuse clients that open many more connections.
pub const DOWNLOADS_MAX: usize = 8;

/// Sends a request once, with these headers in place of its own.
type Attempt = dyn Fn(HeaderMap) -> BoxFuture<'static, Result<Response, SendError>> + Send + Sync;

/// A request that changes nothing at the server.
pub(crate) struct Repeatable {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) how: Fetch,
    pub(crate) attempt: Box<Attempt>,
    pub(crate) limits: RateLimits,
    /// The same for all requests to which the server applies one rate limit.
    pub(crate) limit: String,
}

impl Client {
    /// Like [`send`](Self::send), for a request that changes nothing. It is repeated after a lost connection, 408, 429
    /// and 5xx, and the last answer is returned. While a `Retry-After` holds for longer than `how` waits, the answer
    /// is 429 without a request.
    ///
    /// The body continues by itself after a break. It ends with an error rather than early, or with a part of other
    /// content.
    pub fn fetch(
        &self,
        request: RequestBuilder,
        how: Fetch,
    ) -> BoxFuture<'static, Result<Response, SendError>> {
        self.fetch_observed(request, how, Arc::new(drop))
    }

    /// Like [`fetch`](Self::fetch). `on_failure` gets the reason of each attempt that is worth repeating, at once.
    pub fn fetch_observed(
        &self,
        request: RequestBuilder,
        how: Fetch,
        on_failure: Arc<dyn Fn(String) + Send + Sync>,
    ) -> BoxFuture<'static, Result<Response, SendError>> {
        let client = self.clone();
        Box::pin(async move {
            let (http, request) = request.build_split();
            let request = built(request)?;
            let (method, url, limits) =
                (request.method().clone(), request.url().clone(), client.limits.clone());
            // Repositories may have logins of their own, each with its own limit.
            let limit = format!("{:?} {:?}", url.origin(), client.routes.settings.repository);
            let attempt: Box<Attempt> = Box::new(move |headers| {
                let copy = request.try_clone().map(|copy| RequestBuilder::from_parts(http.clone(), copy));
                let copy =
                    copy.ok_or_else(|| SendError::answer(request.url(), "a stream cannot be sent twice"));
                let client = client.clone();
                let on_failure = Arc::clone(&on_failure);
                Box::pin(async move {
                    let result = client.send(copy?.headers(headers)).await;
                    if transient(&result).is_some() {
                        on_failure(match &result {
                            Ok(answer) => format!("it has answered {}", Status::of(answer)),
                            Err(error) => error.to_string(),
                        });
                    }
                    result
                })
            });
            Repeatable { method, url, how, attempt, limits, limit }.fetch().await
        })
    }
}

impl Repeatable {
    pub(crate) async fn fetch(self) -> Result<Response, SendError> {
        let answer = self.send(HeaderMap::new(), &mut self.how.retries()).await?;
        Ok(if self.method == Method::GET { resume::wrap(self, answer) } else { answer })
    }

    async fn send(&self, headers: HeaderMap, retries: &mut Retries) -> Result<Response, SendError> {
        loop {
            while let Some(pause) = self.limits.remaining(&self.limit) {
                if pause > retries.time_left() {
                    return Ok(limited(&self.url, pause));
                }
                tokio::time::sleep(pause).await;
            }
            let result = (self.attempt)(headers.clone()).await;
            let Some(transient) = transient(&result) else { return result };
            if let Transient::Deferral(pause) = transient {
                self.limits.note(&self.limit, pause);
            }
            if !retries.wait_after(transient).await {
                // Callers take 403 for a file that is missing or private, and not for a rate limit.
                return match transient {
                    Transient::Deferral(pause) if !pause.is_zero() => Ok(limited(&self.url, pause)),
                    Transient::Deferral(_) | Transient::Failure => result,
                };
            }
        }
    }
}

/// Sends a request again while the answer is 429, when the server says or after growing pauses. For commands: it may
/// take minutes.
pub async fn patiently<E, F: Future<Output = Result<Response, E>>>(
    send: impl Fn() -> F,
) -> Result<Response, E> {
    let mut retries = Fetch::PATIENT.retries();
    loop {
        let answer = send().await?;
        let busy = Transient::of(answer.status(), answer.headers(), SystemTime::now());
        match busy.filter(|_| answer.status() == StatusCode::TOO_MANY_REQUESTS) {
            Some(busy) if retries.wait_after(busy).await => {}
            Some(_) | None => return Ok(answer),
        }
    }
}

fn transient(result: &Result<Response, SendError>) -> Option<Transient> {
    match result {
        Ok(answer) => Transient::of(answer.status(), answer.headers(), SystemTime::now()),
        Err(error) => error.may_pass().then_some(Transient::Failure),
    }
}

fn limited(url: &Url, pause: Duration) -> Response {
    let mut answer = empty_answer(url);
    *answer.status_mut() = StatusCode::TOO_MANY_REQUESTS;
    let seconds = pause.as_secs() + u64::from(pause.subsec_nanos() > 0);
    answer.headers_mut().insert(RETRY_AFTER, seconds.into());
    answer.into()
}

fn empty_answer(url: &Url) -> http::Response<Body> {
    http::Response::builder().url(url.clone()).body(Body::default()).unwrap_or_default()
}

#[cfg(test)]
mod tests;

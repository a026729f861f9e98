//! Sends one request to the upstream, and says what its status means.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use gossamer_egress::{Fetch, Status};
use gossamer_sdk::Chain;
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use serde_json::Value;
use time::OffsetDateTime;
use tokio::time::{Instant, timeout};
use url::Url;

use super::Remote;
use crate::host::answer::text;
use crate::{Error, Result};

/// The pause after a 429 that names none.
const PAUSE_SECONDS: u32 = 5;
/// Of the body of a refusal.
const REFUSAL_BYTES_MAX: usize = 8 << 10;
const REFUSAL_WAIT: Duration = Duration::from_secs(2);
const REASON_CHARS_MAX: usize = 300;

impl Remote {
    pub(super) fn request(&self, method: Method, url: &str) -> Result<RequestBuilder> {
        // An index that was kept from the former upstream still links there.
        let moved = self.settings.cache_of.as_ref().filter(|_| !url.starts_with(self.url.as_str()));
        let url = moved.and_then(|former| url.strip_prefix(former)).unwrap_or(url);
        self.client.request(method, &resolve(&self.url, url)?).map_err(|error| failed(&error))
    }

    /// Every request passes here.
    pub(super) fn require_online(&self) -> Result<()> {
        if self.settings.frozen {
            return Err(Error::new(404, "it had not been fetched when this snapshot was taken"));
        }
        if self.has_only_stored() {
            return Err(Error::new(404, "it is not stored, and the repository is offline"));
        }
        if self.settings.offline { Err(self.outage()) } else { Ok(()) }
    }

    /// The answer may have any status.
    pub(super) async fn send(&self, request: RequestBuilder, has_checksum: bool) -> Result<Response> {
        self.require_online()?;
        let now = Instant::now();
        if let Some(pause) = self.state.borrow().pause(now) {
            return Err(Error::Limited { seconds: pause.as_secs_f32().ceil() as u32 });
        }
        let (client, request) = request.build_split();
        let request = request.map_err(|error| failed(&error))?;
        let url = request.url().clone();
        // A service such as the audit can fail while all else works.
        let is_relayed = self.is_aside || request.method() == Method::POST;
        let how = if self.state.borrow().is_lasting(now) { Fetch::ONCE } else { Fetch::BRIEF };
        let how = if has_checksum { how.verified() } else { how };
        let this = self.clone();
        let on_failure = Arc::new(move |reason| {
            if !is_relayed {
                this.note_failure(reason);
            }
        });
        let _pending = Arc::clone(&self.pending);
        let answer =
            self.client.fetch_observed(RequestBuilder::from_parts(client, request), how, on_failure).await;
        let answer = answer.map_err(|error| failed(&error))?;
        if answer.status() == StatusCode::OK && !is_relayed && url.origin() == self.url.origin() {
            *self.last_served.lock().unwrap_or_else(PoisonError::into_inner) = Some(url);
        }
        Ok(answer)
    }

    /// The error for an answer other than 200. It is 404 if the upstream has no such thing.
    pub(super) async fn refusal(&self, answer: Response) -> Error {
        let status = Status::of(&answer);
        let code = status.code().as_u16();
        if code == 429 {
            // The client itself observes a pause that the upstream has named.
            let seconds = status.retry_after().filter(|seconds| *seconds > 0).unwrap_or_else(|| {
                let until = Instant::now() + Duration::from_secs(PAUSE_SECONDS.into());
                if !self.is_aside {
                    self.state.send_modify(|state| state.limit(until));
                }
                PAUSE_SECONDS
            });
            return Error::Limited { seconds };
        }
        let body = timeout(REFUSAL_WAIT, gossamer_egress::read(answer, REFUSAL_BYTES_MAX)).await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default();
        let body = String::from_utf8_lossy(&body);
        // A complaint about credentials may quote them.
        let reason = reason(&body).filter(|_| !matches!(code, 400 | 401 | 407));
        // Readers get it, and servers quote the path, which may have a token.
        let own_path = self.url.path().trim_end_matches('/');
        let reason =
            reason.map(
                |reason| if own_path.is_empty() { reason.to_string() } else { reason.replace(own_path, "") },
            );
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        // A bucket that may not be listed does not tell what it lacks from what is private.
        let is_of_bucket = code == 403
            && status.withheld().is_none()
            && reason.is_empty()
            && self.serves_others(&body).await;
        if is_of_bucket || matches!(code, 404 | 410 | 451) {
            self.note_answer();
            return Error::new(404, format!("the upstream has answered {status}{reason}"));
        }
        Error::new(502, format!("the upstream has answered {status}{reason}"))
    }

    /// After a 403 with this body: whether that is about one path, and not about us.
    async fn serves_others(&self, body: &str) -> bool {
        let last_served = self.last_served.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(url) = last_served else { return body.contains("<Code>AccessDenied</Code>") };
        let Ok(request) = self.request(Method::GET, url.as_str()) else { return false };
        // Not HEAD, which a bucket behind a redirect may refuse.
        let answer = self.send(request.header(header::RANGE, "bytes=0-0"), false).await;
        answer.is_ok_and(|answer| answer.status().is_success())
    }

    /// For an answer that no checksum vouches for.
    pub(super) fn require_secure(&self, answered_by: &Url) -> Result<()> {
        if self.url.scheme() == "https" && answered_by.scheme() != "https" {
            return Err(Error::new(
                502,
                "the upstream leads from https to http, where anyone could change its answer",
            ));
        }
        Ok(())
    }
}

/// What the body of a refusal says to people. Web pages are left out.
fn reason(body: &str) -> Option<String> {
    let json = serde_json::from_str::<Value>(body).ok();
    let said = match &json {
        Some(json) => {
            let places = ["/error", "/message", "/detail", "/errors/0/detail", "/errors/0/message"];
            places.iter().find_map(|place| json.pointer(place)?.as_str())?
        }
        None if body.trim_start().starts_with('<') || body.contains(char::REPLACEMENT_CHARACTER) => {
            return None;
        }
        None => body,
    };
    let words = said.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    (!line.is_empty()).then(|| format!("{line:.REASON_CHARS_MAX$}"))
}

pub(super) fn last_modified(answer: &Response) -> Option<OffsetDateTime> {
    httpdate::parse_http_date(text(answer.headers(), &header::LAST_MODIFIED)).ok().map(Into::into)
}

pub(super) fn etag(answer: &Response) -> Option<String> {
    Some(text(answer.headers(), &header::ETAG).to_owned()).filter(|etag| !etag.is_empty())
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

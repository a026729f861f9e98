//! `Last-Modified` and `If-Modified-Since` for files, for clients that know no entity tags, such as `wget -N`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use gossamer_policy::{Decision, Trail};
use gossamer_registry::Registry;
use gossamer_server_base::headers::value;
use http::Method;
use http::header::{
    HeaderMap, HeaderValue, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, USER_AGENT,
};
use http::request::Parts;
use time::OffsetDateTime;

use super::admitted::sources;

/// When a file was stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Modified {
    /// The end of the second in which that happened: dates in headers have no fractions.
    before: SystemTime,
    /// Whether that second is over, and the file has not changed again.
    is_settled: bool,
}

impl Modified {
    /// It costs a read of the catalog, so only the requests that may use it get it.
    pub(super) async fn of(registry: &Registry, head: &Parts, trail: &Trail) -> Option<Self> {
        let agent = head.headers.get(USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
        let is_wget = agent.starts_with(b"Wget");
        let is_conditional = head.headers.contains_key(IF_MODIFIED_SINCE);
        // Gradle compares the date of its download with that of a later HEAD.
        if !is_wget && !agent.starts_with(b"Gradle/") && !is_conditional && head.method != Method::HEAD {
            return None;
        }
        let stored = Box::pin(stored(registry, trail)).await?;
        let modified = Self::at(stored, SystemTime::now())?;
        // wget discards an answer with the date of its copy, which is the only one that is safe within that second.
        let rest = modified
            .before
            .duration_since(SystemTime::now())
            .ok()
            .filter(|rest| is_wget && is_conditional && rest.as_secs() == 0);
        let Some(rest) = rest else { return Some(modified) };
        Box::pin(tokio::time::sleep(rest)).await;
        Some(Self { is_settled: Box::pin(self::stored(registry, trail)).await == Some(stored), ..modified })
    }

    /// For a file that never changes.
    pub(super) fn exactly(time: OffsetDateTime) -> Option<Self> {
        Some(Self {
            before: UNIX_EPOCH + Duration::from_secs(time.unix_timestamp().try_into().ok()?),
            is_settled: true,
        })
    }

    fn at(stored: OffsetDateTime, now: SystemTime) -> Option<Self> {
        let before = UNIX_EPOCH + Duration::from_secs(u64::try_from(stored.unix_timestamp()).ok()? + 1);
        Some(Self { before, is_settled: before <= now })
    }

    /// If the file may have changed again within that second, the client gets a date that is not current.
    pub(super) fn header(self) -> HeaderValue {
        value(httpdate::fmt_http_date(self.before - Duration::from_secs((!self.is_settled).into())))
    }

    /// Whether `If-Range` has this date, as when apt resumes a download.
    pub(super) fn meets_if_range(self, headers: &HeaderMap) -> bool {
        self.is_settled && headers.get(IF_RANGE).is_some_and(|date| *date == self.header())
    }

    /// Whether the client's copy is current. Entity tags take precedence.
    pub(super) fn is_known_to(self, headers: &HeaderMap) -> bool {
        let since = headers
            .get(IF_MODIFIED_SINCE)
            .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        since.is_some_and(|since| self.before <= since)
            && !headers.contains_key(IF_NONE_MATCH)
            && !headers.contains_key(IF_MATCH)
    }
}

/// When the tags by which the policy has found its blob were last pushed.
async fn stored(registry: &Registry, trail: &Trail) -> Option<OffsetDateTime> {
    let Decision::Blob { repository, digest, .. } = &trail.decision else { return None };
    if trail.input.observed().is_some() {
        return None; // it may have chosen another tag since
    }
    let mut latest = None;
    for (_, tag) in sources(trail, repository, digest) {
        latest = latest.max(Some(registry.tag_time(repository, &tag?).await.ok()??));
    }
    latest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_within_the_second_of_a_download_is_not_missed() {
        let time = |tenths: u64| UNIX_EPOCH + Duration::from_millis(1_700_000_000_000 + 100 * tenths);
        let stored = |tenths, now| Modified::at(time(tenths).into(), time(now)).unwrap();
        for (first, download) in (0..25).flat_map(|first| (first..25).map(move |download| (first, download)))
        {
            let copy = HeaderMap::from_iter([(IF_MODIFIED_SINCE, stored(first, download).header())]);
            assert_eq!(stored(first, 50).is_known_to(&copy), download / 10 > first / 10);
            assert!(
                (download..40).all(|change| !stored(change, 50).is_known_to(&copy)),
                "{first} {download}"
            );
        }
    }
}

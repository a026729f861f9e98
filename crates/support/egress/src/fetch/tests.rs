//! Fetches from simulated servers that are busy, break off, and change their content.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures::stream;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use reqwest::header::{CONTENT_RANGE, ETAG, IF_RANGE, RANGE};
use tokio::time::Instant;

use super::*;
use crate::read;

const SIZE: usize = 100;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Unreachable,
    Status(u16),
    BreakAfter(usize),
    /// The content is another one from now on.
    Change,
}

#[derive(Clone, Copy, Debug)]
struct Server {
    has_ranges: bool,
    has_tags: bool,
    knows_if_range: bool,
}

fn content(version: u8) -> Vec<u8> {
    (0..SIZE as u8).map(|byte| byte + version).collect()
}

fn url() -> Url {
    "http://upstream.test/file".parse().unwrap()
}

fn request(
    how: Fetch,
    limits: &RateLimits,
    answer: impl FnMut(HeaderMap) -> Result<Response, SendError> + Send + 'static,
) -> Repeatable {
    let answer = Mutex::new(answer);
    let attempt: Box<Attempt> =
        Box::new(move |headers| Box::pin(std::future::ready(answer.lock().unwrap()(headers))));
    Repeatable { method: Method::GET, url: url(), how, attempt, limits: limits.clone(), limit: String::new() }
}

impl Server {
    fn fetch(self, how: Fetch, faults: Vec<Fault>) -> Result<Vec<u8>, SendError> {
        let (mut faults, mut version) = (faults.into_iter(), 0);
        let request = request(how, &RateLimits::default(), move |headers| match faults.next() {
            Some(Fault::Unreachable) => Err(SendError::connection(&url(), "refused")),
            Some(Fault::Status(status)) => {
                Ok(http::Response::builder().status(status).body("").unwrap().into())
            }
            Some(Fault::BreakAfter(length)) => Ok(self.answer(&headers, version, Some(length))),
            last @ (Some(Fault::Change) | None) => {
                version += u8::from(last.is_some());
                Ok(self.answer(&headers, version, None))
            }
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async { Ok(read(request.fetch().await?, SIZE).await?.into()) })
    }

    fn answer(self, asked: &HeaderMap, version: u8, cut: Option<usize>) -> Response {
        let (mut answer, tag) = (http::Response::builder(), format!("\"{version}\""));
        let is_same = !self.knows_if_range || asked.get(IF_RANGE).is_none_or(|known| *known == tag);
        let mut content = content(version);
        if let Some(range) = asked.get(RANGE).filter(|_| self.has_ranges && is_same) {
            let from: usize =
                range.to_str().unwrap()["bytes=".len()..].trim_end_matches('-').parse().unwrap();
            answer = answer.status(206).header(CONTENT_RANGE, format!("bytes {from}-{}/{SIZE}", SIZE - 1));
            content.drain(..from);
        }
        if self.has_tags {
            answer = answer.header(ETAG, tag);
        }
        content.truncate(cut.unwrap_or(SIZE));
        let pieces = content.chunks(7).map(|piece| Ok(piece.to_vec()));
        let pieces: Vec<_> = pieces.chain(cut.map(|_| Err(io::Error::other("reset")))).collect();
        answer.body(Body::wrap_stream(stream::iter(pieces))).unwrap().into()
    }
}

fn faults() -> impl Strategy<Value = Vec<Fault>> {
    let status = prop::sample::select(vec![408, 429, 500, 502, 503]).prop_map(Fault::Status);
    prop::collection::vec(
        prop_oneof![Just(Fault::Unreachable), status, (0..=SIZE).prop_map(Fault::BreakAfter)],
        0..6,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn faults_that_pass_are_not_seen(faults in faults(), has_ranges: bool, has_tags: bool, is_verified: bool) {
        let how = if is_verified { Fetch::PATIENT.verified() } else { Fetch::PATIENT };
        let server = Server { has_ranges, has_tags, knows_if_range: true };
        prop_assert_eq!(server.fetch(how, faults).unwrap(), content(0));
    }

    #[test]
    fn two_versions_are_never_joined(faults in faults(), has_ranges: bool, has_tags: bool, knows_if_range: bool) {
        match (Server { has_ranges, has_tags, knows_if_range }).fetch(Fetch::PATIENT, [faults, vec![Fault::Change]].concat()) {
            Ok(found) => prop_assert!(found == content(0) || found == content(1)),
            Err(error) => prop_assert!(error.to_string().contains("has changed"), "{error}"),
        }
    }
}

#[test]
fn a_download_goes_on_while_it_makes_progress() {
    let breaks = vec![Fault::BreakAfter(3); 1000];
    let server = Server { has_ranges: true, has_tags: false, knows_if_range: true };
    assert_eq!(server.fetch(Fetch::BRIEF.verified(), breaks.clone()).unwrap(), content(0));
    let error = Server { has_ranges: false, ..server }.fetch(Fetch::BRIEF.verified(), breaks).unwrap_err();
    assert!(error.to_string().ends_with("the download broke off at byte 3: reset"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn retry_after_holds_for_other_requests() {
    let (limits, asked, began) = (RateLimits::default(), Arc::new(AtomicUsize::new(0)), Instant::now());
    let fetch = async |how| {
        let asked = Arc::clone(&asked);
        let answer = move |_| {
            let status = if asked.fetch_add(1, Ordering::Relaxed) == 0 { 503 } else { 200 };
            Ok(http::Response::builder().status(status).header(RETRY_AFTER, 60).body("").unwrap().into())
        };
        (request(how, &limits, answer).fetch().await.unwrap().status().as_u16(), began.elapsed().as_secs())
    };
    assert_eq!([fetch(Fetch::BRIEF).await, fetch(Fetch::BRIEF).await], [(429, 0); 2]);
    assert_eq!(fetch(Fetch::PATIENT).await, (200, 60));
    assert_eq!(asked.load(Ordering::Relaxed), 2);
}

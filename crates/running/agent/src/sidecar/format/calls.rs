//! One call of a function of the program: `POST /FUNCTION` with its arguments by name, and what the answer means.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use gossamer_format::{CallOrigin, Error, Need, Result};
use gossamer_sdk::Chain;
use http::request::Parts;
use http::{Request, Response, StatusCode, header};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use tokio::runtime::Handle;
use tracing::warn;

use crate::sidecar::gate::{Failure, Gate};
use crate::sidecar::monitor::{Answer, Unanswered};
use crate::sidecar::refusal::Refusal;
use crate::sidecar::source::Source;

const ANSWER_BYTES_MAX: usize = 256 << 20;
const REASON_LENGTH_MAX: usize = 1000;

/// How often a call is sent if the program crashes each time. Even a call that is never alone is refused at its fourth
/// crash.
const ATTEMPTS_MAX: u32 = 4;

/// As JSON text, in which facts stay as they were written.
pub(super) type Argument = (&'static str, Box<RawValue>);

pub(super) struct Caller {
    gate: Arc<Gate>,
    runtime: Handle,
    answer_max: Duration,
}

/// The body of an answer without a result.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum NoResult {
    Reason(String),
    Needs(Box<Need>),
}

pub(super) fn argument(name: &'static str, value: &(impl Serialize + ?Sized)) -> Result<Argument> {
    let unwritable = |error| Error::new(500, format!("cannot write {name} as JSON: {error}"));
    Ok((name, to_raw_value(value).map_err(unwritable)?))
}

/// An error that is the program's, and not the client's.
pub(super) fn failure(status: u16, function: &str, cause: impl Display) -> Error {
    let cause = format!("{:.REASON_LENGTH_MAX$}", cause.to_string());
    warn!(function, cause, "A function of the format has failed");
    Error::new(status, format!("the format's function {function} {cause}"))
}

impl Caller {
    pub(super) fn new(gate: Arc<Gate>, answer_max: Duration) -> Self {
        Self { gate, runtime: Handle::current(), answer_max }
    }

    /// Whether the functions for this request are refused, because one has crashed the program.
    pub(super) fn refusal(&self, request: &Parts) -> Option<Refusal> {
        self.gate.refusal(&Source::request(request))
    }

    /// Calls a function that has no default.
    pub(super) fn required<T: DeserializeOwned>(
        &self,
        function: &'static str,
        arguments: &[Argument],
    ) -> Result<T> {
        self.optional(function, arguments)?.ok_or_else(|| Error::unsupported(function))
    }

    /// None if the program lacks the function.
    pub(super) fn optional<T: DeserializeOwned>(
        &self,
        function: &'static str,
        arguments: &[Argument],
    ) -> Result<Option<T>> {
        self.call(function, arguments)?.map(|result| parse(function, &result)).transpose()
    }

    /// Blocks, which the host allows a format's functions.
    fn call(&self, function: &'static str, arguments: &[Argument]) -> Result<Option<Bytes>> {
        let arguments: BTreeMap<_, _> = arguments.iter().map(|(name, value)| (name, value)).collect();
        let exchange = self.exchange(function, Bytes::from(serde_json::to_vec(&arguments)?));
        let answer = self.runtime.block_on(async { tokio::time::timeout(self.answer_max, exchange).await });
        let late =
            |_| failure(504, function, format!("did not answer within {} s", self.answer_max.as_secs()));
        let (status, body) = answer.map_err(late)??;
        result_of(function, status, body)
    }

    async fn exchange(&self, function: &'static str, arguments: Bytes) -> Result<(StatusCode, Bytes)> {
        let answer = self.send(function, arguments).await?;
        let status = answer.status();
        let body = Body::new(answer.into_body());
        let body = axum::body::to_bytes(body, ANSWER_BYTES_MAX).await.map_err(|error| {
            failure(502, function, format!("broke off its answer, or exceeded 256 MiB: {error}"))
        })?;
        Ok((status, body))
    }

    /// Repeats the call after a crash that does not count against it. Functions have no state, so that is harmless.
    async fn send(&self, function: &'static str, arguments: Bytes) -> Result<Response<Answer>> {
        let source = Arc::new(Source::Function { name: function, origin: CallOrigin::current() });
        for _ in 0..ATTEMPTS_MAX {
            let request =
                Request::post(format!("/{function}")).header(header::CONTENT_TYPE, "application/json");
            let request =
                request.body(Body::from(arguments.clone())).map_err(|error| Error::new(500, error))?;
            match self.gate.send_call(Arc::clone(&source), request).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Refused(refusal)) => return Err(Error::new(503, refusal)),
                Err(Failure::Down) => {
                    return Err(failure(503, function, "was not called: the program does not run"));
                }
                Err(Failure::Busy) => {
                    return Err(failure(503, function, "was not called: the program is busy after a crash"));
                }
                Err(Failure::Unanswered(Unanswered { error, has_ended: false })) => {
                    let status = if error.is_connect() { 503 } else { 502 };
                    let cause = format!("gave no answer; see the program's log: {}", Chain(&error));
                    return Err(failure(status, function, cause));
                }
                Err(Failure::Unanswered(_)) if self.gate.refusal(&source).is_some() => break,
                Err(Failure::Unanswered(_)) => {}
            }
        }
        Err(failure(502, function, "gave no answer, because the program has crashed; see the program's log"))
    }
}

/// Only 501 stands for a function that the program lacks. If a bare 404 did, a mistake would turn off `check` or `verify`.
fn result_of(function: &str, status: StatusCode, body: Bytes) -> Result<Option<Bytes>> {
    if status == StatusCode::OK {
        return Ok(Some(body));
    }
    match (status.as_u16(), serde_json::from_slice(&body)) {
        (status @ 400..600, Ok(NoResult::Reason(reason))) => {
            Err(Error::new(status, format!("{reason:.REASON_LENGTH_MAX$}")))
        }
        (424, Ok(NoResult::Needs(need))) => Err(Error::Needs(need)),
        (424, Err(error)) => Err(failure(502, function, format!("has invalid needs: {error}"))),
        (501, Err(_)) => Ok(None),
        _ => {
            let expected = "200 with a result, a refusal with only `reason`, 424 with `needs`, or 501 if the program lacks it";
            Err(failure(502, function, format!("answered {status}; expected {expected}")))
        }
    }
}

fn parse<T: DeserializeOwned>(function: &str, result: &[u8]) -> Result<T> {
    serde_json::from_slice(result)
        .map_err(|error| failure(502, function, format!("has an invalid result: {error}")))
}

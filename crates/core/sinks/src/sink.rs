//! The common interface of all sinks: it takes one event and returns one of four results.

use std::future::Future;
use std::path::PathBuf;

use gossamer_egress::Forbidden;
use gossamer_events::{Event, LogId, Summary, TimelineId};

use crate::SinkName;

/// A receiver of events outside the mesh. The caller takes care of order, cursors and retries.
pub trait Sink: Send + Sync + 'static {
    /// Returns once the receiver has acknowledged the event, or with the reason why it has not.
    ///
    /// The same event may be delivered again after any result; the receiver recognises it by its id, which stays the
    /// same. Returns within the sink's own timeout.
    fn deliver(&self, log: LogId, event: &Event) -> impl Future<Output = Result<(), DeliveryError>> + Send;

    /// Like [`deliver`](Self::deliver), with the timeline, which keeps ids unique when the log goes back in time.
    fn deliver_in(
        &self,
        log: LogId,
        _timeline: TimelineId,
        event: &Event,
    ) -> impl Future<Output = Result<(), DeliveryError>> + Send {
        self.deliver(log, event)
    }

    /// Like [`deliver_in`](Self::deliver_in), with the summary that a core has made.
    fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        _summary: &Summary,
    ) -> impl Future<Output = Result<(), DeliveryError>> + Send {
        self.deliver_in(log, timeline, event)
    }

    /// Like [`deliver_summarised`](Self::deliver_summarised), with what the receiver has answered over HTTP.
    fn attempt(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> impl Future<Output = Attempt> + Send {
        async move { Attempt::without_answer(self.deliver_summarised(log, timeline, event, summary).await) }
    }
}

/// How one delivery has ended.
#[derive(Debug)]
pub struct Attempt {
    pub result: Result<(), DeliveryError>,
    /// The status, and the beginning of the body as one line.
    pub answer: Option<(u16, String)>,
}

impl Attempt {
    pub fn without_answer(result: Result<(), DeliveryError>) -> Self {
        Self { result, answer: None }
    }
}

/// Why an event was not delivered, grouped by what to do next. Reasons are one line, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryError {
    /// There was no connection, so the receiver has not seen the event.
    Unreachable { reason: String },
    /// The receiver may have seen the event but did not accept it now. It may do so later.
    Later { reason: String },
    /// The receiver will never accept this event.
    Refused { reason: String },
}

/// Why a configured sink cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{sink}: cannot read {key} {path}")]
    File { sink: SinkName, key: &'static str, path: PathBuf, source: std::io::Error },
    #[error("{sink}: cannot use secret_file {path}")]
    Secret { sink: SinkName, path: PathBuf, source: crate::signature::InvalidSecret },
    #[error("{sink}: the address in url is not allowed")]
    Address { sink: SinkName, source: Forbidden },
    #[error("{sink}: ca_file {path} contains no certificate")]
    NoCertificate { sink: SinkName, path: PathBuf },
    #[error("{sink}: certificate_file and key_file must be set together")]
    HalfCertificate { sink: SinkName },
    #[error("{sink}: cannot set up TLS")]
    Tls { sink: SinkName, source: Box<dyn std::error::Error + Send + Sync> },
}

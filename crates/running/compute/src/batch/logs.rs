//! The output of a job, from CloudWatch Logs.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::aws::Service;
use super::status::Job;
use crate::error::optional;
use crate::manifest::without_nulls;
use crate::provider::note;
use crate::{Cursor, Error, Sink, Stream};

/// Where Batch writes, unless a definition says otherwise.
const GROUP: &str = "/aws/batch/job";

const GET_EVENTS: &str = "Logs_20140328.GetLogEvents";

/// Lines can be read only a moment after they were written.
const INGESTION: Duration = Duration::from_secs(2);

/// Shorter than for other calls, since the result of a run waits meanwhile.
const RETRYING_MAX: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Lines {
    events: Vec<Line>,
    next_forward_token: String,
}

#[derive(Deserialize)]
struct Line {
    message: String,
}

pub(super) async fn pass_on(
    logs: &Service,
    job: &Job,
    cursor: &mut Cursor,
    sink: &mut Sink<'_>,
) -> Result<(), Error> {
    let has_ended = job.status().state.has_ended();
    if has_ended && cursor.follows {
        sleep(INGESTION).await;
    }
    for stream in job.log_streams() {
        // A stream is named before it exists.
        let is_missing = optional(read(logs, stream, cursor, sink).await)?.is_none() && has_ended;
        if is_missing && cursor.offsets.insert(stream.to_owned(), 0).is_none() {
            note(
                sink,
                &format!("the log of an attempt is missing: CloudWatch has no stream {stream} in {GROUP}"),
            );
        }
    }
    Ok(())
}

async fn read(logs: &Service, stream: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
    loop {
        let query = without_nulls(json!({
            "logGroupName": GROUP, "logStreamName": stream, "startFromHead": true, "nextToken": cursor.tokens.get(stream),
        }));
        let Lines { events, next_forward_token: token } =
            match timeout(RETRYING_MAX, logs.call(GET_EVENTS, &query)).await {
                Ok(page) => page?,
                Err(_) => logs.call_once(GET_EVENTS, &query).await.map_err(|failed| failed.error)?,
            };
        events.into_iter().for_each(|line| sink(Stream::Stdout, (line.message + "\n").as_bytes()));
        // A page may be empty before the end, which only the same token shows.
        if cursor.tokens.insert(stream.to_owned(), token.clone()) == Some(token) {
            return Ok(());
        }
    }
}

//! The output of the pods of a Job, with a line in the place of what is missing.

use std::pin::pin;
use std::time::Duration;

use futures::AsyncBufReadExt as _;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::LogParams;
use kube::{Api, ResourceExt as _};
use tokio::time::timeout;

use super::request::answer;
use super::status;
use crate::pod_log::{Piece, PodLog, Progress};
use crate::provider::note;
use crate::{Cursor, Error, Sink, Stream};

/// The stream from a node that has died stays open. So after this long without output, we look whether the pod still runs.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A pod whose log cannot be read does not hold up the later ones.
pub(super) async fn pass_on(
    api: &Api<Pod>,
    job: &Job,
    pods: &[Pod],
    cursor: &mut Cursor,
    sink: &mut Sink<'_>,
) -> Result<(), Error> {
    note_deleted(job, pods, cursor, sink);
    let mut result = Ok(());
    for pod in pods {
        let log = cursor.pods.entry(pod.name_any()).or_default();
        if log.progress != Progress::Done && status::has_begun(pod) {
            let follows = cursor.follows && !cursor.is_pending && !status::has_ended(pod);
            result = result.and(read(api, pod, follows, log, sink).await);
        }
    }
    result
}

fn note_deleted(job: &Job, pods: &[Pod], cursor: &mut Cursor, sink: &mut Sink<'_>) {
    for pod in pods {
        cursor.pods.entry(pod.name_any()).or_default();
    }
    for (name, log) in &mut cursor.pods {
        if pods.iter().any(|pod| pod.name_any() == *name) {
            continue;
        }
        let missing = match std::mem::replace(&mut log.progress, Progress::Done) {
            Progress::Done => continue,
            Progress::Closed if status::is_cancelled(job) => continue,
            Progress::Closed => "the end of its log may be missing",
            Progress::Partial => "the rest of its log is missing",
            Progress::NotBegun => "its log is missing, if it had begun",
        };
        note(sink, &format!("the pod {name} was deleted, and {missing}"));
    }
    // The Job also counts the pods that we have never seen.
    for number in cursor.pods.len()..status::attempts(job, pods) {
        note(sink, "the log of an attempt is missing: its pod was deleted");
        cursor.pods.entry(number.to_string()).or_default().progress = Progress::Done;
    }
}

async fn read(
    api: &Api<Pod>,
    pod: &Pod,
    follow: bool,
    log: &mut PodLog,
    sink: &mut Sink<'_>,
) -> Result<(), Error> {
    let name = pod.name_any();
    let how =
        LogParams { container: Some("main".to_owned()), follow, timestamps: true, ..LogParams::default() };
    let asked_at = Timestamp::now();
    // A pod that is being deleted may be gone before what was followed to its end can be compared.
    if log.progress != Progress::Closed || pod.metadata.deletion_timestamp.is_none() {
        log.progress = Progress::Partial;
    }
    let mut stream = pin!(answer(api.log_stream(&name, &how)).await?);
    let lost = |why: String| Error::Unavailable(format!("the log of {name} broke off: {why}"));
    log.progress = Progress::Partial;
    let mut reading = log.read(status::started_at(pod), asked_at);
    loop {
        let Ok(bytes) = timeout(SILENCE_MAX, stream.fill_buf()).await else {
            if follow && may_run(api, &name).await {
                continue;
            }
            return Err(lost("its node does not answer".to_owned()));
        };
        let bytes = bytes.map_err(|error| lost(gossamer_failure::chain(&error)))?;
        let length = bytes.len();
        if length == 0 {
            break;
        }
        deliver(reading.push(bytes), sink);
        stream.consume_unpin(length);
    }
    if status::has_ended(pod) {
        deliver(reading.finish(), sink);
        log.progress = Progress::Done;
    } else if follow {
        log.progress = Progress::Closed;
    }
    Ok(())
}

/// An API server that does not answer is no reason to give up a stream that may still deliver.
async fn may_run(api: &Api<Pod>, name: &str) -> bool {
    let Ok(pod) = answer(api.get_opt(name)).await else { return true };
    pod.is_some_and(|pod| !status::has_ended(&pod) && !status::is_killed(&pod, Timestamp::now()))
}

fn deliver(pieces: Vec<Piece>, sink: &mut Sink<'_>) {
    for piece in pieces {
        match piece {
            Piece::Output(bytes) => sink(Stream::Stdout, &bytes),
            Piece::Gap => note(
                sink,
                "output may be missing here: Kubernetes serves a log only since it was last rotated",
            ),
        }
    }
}

//! Runs another command alongside a driver's task.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, Stream, StreamExt, TryFutureExt};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::calls::failed;
use super::convert;
use super::proto::driver::exec_task_streaming_request::{Setup, TerminalSize};
use super::proto::driver::{
    ExecTaskRequest, ExecTaskStreamingIoOperation, ExecTaskStreamingRequest, ExecTaskStreamingResponse,
};
use super::session::Session;
use crate::{ExecInput, ExecInputs, ExecOutput, ExecOutputs, Exit, Output};

/// Drivers require a timeout. This one is longer than any caller waits.
const UNLIMITED: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// How long a driver may take to refuse a command on a busy machine. A driver that accepts it sends nothing until the
/// command has output.
const REFUSAL_MAX: Duration = Duration::from_secs(1);

/// The stream of a driver's answers.
type Answers = BoxStream<'static, Result<ExecTaskStreamingResponse, Status>>;

/// A named type, because without one the compiler cannot prove that the stream is `Send`. (rust-lang/rust#102211)
struct RequestStream(BoxStream<'static, ExecTaskStreamingRequest>);

impl Stream for RequestStream {
    type Item = ExecTaskStreamingRequest;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

/// Runs a command and passes `input` on to it. Drivers kill the command when the output stream is dropped.
pub(super) async fn stream(
    session: Arc<Session>,
    setup: Setup,
    input: ExecInputs,
) -> Result<ExecOutputs, Status> {
    let first = ExecTaskStreamingRequest { setup: Some(setup), ..ExecTaskStreamingRequest::default() };
    let end = ExecTaskStreamingIoOperation { data: Vec::new(), close: true };
    let last = ExecTaskStreamingRequest { stdin: Some(end), ..ExecTaskStreamingRequest::default() };
    let requests =
        RequestStream(stream::iter([first]).chain(input.map(to_request)).chain(stream::iter([last])).boxed());
    let mut client = session.client();
    let mut call = async move { client.exec_task_streaming(requests).await }.boxed();
    let answers: Answers = match tokio::time::timeout(REFUSAL_MAX, &mut call).await {
        Ok(begun) => begun?.into_inner().boxed(),
        Err(_) => call.map_ok(tonic::Response::into_inner).try_flatten_stream().boxed(),
    };
    let outputs = answers.flat_map(move |answer| {
        // The session keeps the plugin alive as long as the stream is used.
        let _session = &session;
        stream::iter(match answer {
            Ok(answer) => to_outputs(answer).into_iter().flatten().map(Ok).collect(),
            Err(status) => vec![Err(failed("stream the output of a command")(status))],
        })
    });
    Ok(Box::pin(outputs))
}

fn to_request(input: ExecInput) -> ExecTaskStreamingRequest {
    let nothing = ExecTaskStreamingRequest::default();
    match input {
        ExecInput::Stdin(piece) => {
            let stdin = ExecTaskStreamingIoOperation { data: piece.into(), close: false };
            ExecTaskStreamingRequest { stdin: Some(stdin), ..nothing }
        }
        ExecInput::Resize(size) => {
            let size = TerminalSize { height: size.rows.into(), width: size.columns.into() };
            ExecTaskStreamingRequest { tty_size: Some(size), ..nothing }
        }
    }
}

fn to_outputs(answer: ExecTaskStreamingResponse) -> [Option<ExecOutput>; 3] {
    let ExecTaskStreamingResponse { stdout, stderr, exited, result } = answer;
    let piece = |said: Option<ExecTaskStreamingIoOperation>| {
        said.filter(|said| !said.data.is_empty()).map(|said| Bytes::from(said.data))
    };
    [
        piece(stdout).map(ExecOutput::Stdout),
        piece(stderr).map(ExecOutput::Stderr),
        exited.then(|| ExecOutput::Exited(convert::exit(result))),
    ]
}

/// Returns whether the driver cannot stream. Go drivers have no status code for this.
pub(super) fn cannot_stream(status: &Status) -> bool {
    status.code() == Code::Unimplemented || status.message().contains("driver does not support exec")
}

/// Runs `command` until it ends, for drivers that cannot stream its output.
pub(super) async fn run_to_end(
    session: &Session,
    id: &str,
    command: &[String],
    timeout: Option<Duration>,
) -> Result<Output, Status> {
    let timeout = timeout.unwrap_or(UNLIMITED);
    let request = ExecTaskRequest {
        task_id: id.to_owned(),
        command: command.to_vec(),
        timeout: Some(convert::duration(timeout)),
    };
    let started = Instant::now();
    let answer = session.client().exec_task(request).await;
    // Drivers kill the command without reporting why.
    let timed_out = started.elapsed() >= timeout;
    let (result, stdout, stderr) = match answer.map(tonic::Response::into_inner) {
        Ok(answer) => (answer.result, answer.stdout, answer.stderr),
        Err(_) if timed_out => (None, Vec::new(), Vec::new()),
        Err(status) => return Err(status),
    };
    Ok(Output { exit: Exit { timed_out, ..convert::exit(result) }, stdout, stderr })
}

//! The socket through which an operator controls the agent: HTTP, for the socket's owner only.
//!
//! | request | response |
//! |---|---|
//! | `GET /v1/processes` | the [`Report`](crate::Report) |
//! | `POST /v1/processes/{target}/{start,stop,restart}` | the affected seats; 404 if there are none |
//! | `POST /v1/processes/{seat}/exec?command=["sh","-c","…"]&tty=true` | the output of an additional command [beside the process](crate::exec_stream), whose input is the request's body; it is killed if the client goes away |
//! | `GET /v1/processes/{seat}/log?from=OFFSET&tail=BYTES&follow=true` | the log from the offset in `Gossamer-Log-Offset`; with `lines=true`, one JSON object for each line: `{"offset": 7, "line": "…"}`; `Gossamer-Log-Instance` names the instance, and `Gossamer-Log-Others` the process's trial and former instances |
//! | `POST /v1/reload?dry_run=true` | what changes |
//! | `POST /v1/detach` | the agent exits, its processes keep running |
//! | `GET /metrics` | metrics for Prometheus; also at the configuration's `metrics_listen`, for anyone who can connect |

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, Path as Segments, Query, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use gossamer_sdk::Chain;
use http::request::Parts;
use http::{HeaderName, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::agent::{Agent, ExecError, ReloadError, Target, Verb};
use crate::exec_stream;
use crate::logs::choice::{Choice, choose};
use crate::logs::{From, Line, Lines, Reader};
use crate::serve::serve;

/// How often a followed log is checked for new output.
const FOLLOW_EVERY: Duration = Duration::from_millis(100);

/// How much of the end of a log is shown by default.
const TAIL_BYTES: u64 = 16 * 1024;

/// The offset in the log at which the response begins.
const OFFSET: HeaderName = HeaderName::from_static("gossamer-log-offset");

/// The instance whose log the response has, and the further instances whose logs belong with it, separated by spaces.
const INSTANCE: HeaderName = HeaderName::from_static("gossamer-log-instance");
const OTHERS: HeaderName = HeaderName::from_static("gossamer-log-others");

/// A bound socket that is not served yet.
pub(crate) struct Control {
    listener: UnixListener,
    path: PathBuf,
    /// Serves metrics and nothing else.
    metrics: Option<TcpListener>,
    agent: Agent,
}

/// A socket that is being served.
pub(crate) struct Serving {
    stop: CancellationToken,
    tasks: TaskTracker,
    path: PathBuf,
}

/// How long responses may take to finish when the agent stops. Clients that follow a log are cut off.
const ANSWERS_MAX: Duration = Duration::from_secs(1);

/// A query. An invalid one is refused with the same kind of problem as all other errors.
struct QueryParams<T>(T);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LogQuery {
    from: Option<u64>,
    tail: Option<u64>,
    #[serde(default)]
    follow: bool,
    /// As JSON, one object per line.
    #[serde(default)]
    lines: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExecQuery {
    /// The command and its arguments, as a JSON list.
    command: String,
    #[serde(default)]
    tty: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReloadQuery {
    #[serde(default)]
    dry_run: bool,
}

// === impl Control ===

impl Control {
    /// Binds `path`, even if the socket of an earlier agent is still there. At no moment can anyone but the owner
    /// connect.
    pub(crate) fn bind(path: &Path, agent: Agent) -> io::Result<Self> {
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent)?;
        }
        let draft = path.with_extension("new");
        match std::fs::remove_file(&draft) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&draft)?;
        std::fs::set_permissions(&draft, std::fs::Permissions::from_mode(0o600))?;
        std::fs::rename(&draft, path)?;
        Ok(Self { listener, path: path.to_owned(), metrics: None, agent })
    }

    /// Also serves metrics at `address`.
    pub(crate) async fn with_metrics(self, address: SocketAddr) -> io::Result<Self> {
        Ok(Self { metrics: Some(TcpListener::bind(address).await?), ..self })
    }

    pub(crate) fn serve(self) -> Serving {
        let Self { listener, path, metrics: measured, agent } = self;
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        if let Some(measured) = measured {
            let router = Router::new().route("/metrics", get(metrics)).with_state(agent.clone());
            tasks.spawn(serve(measured, router, stop.clone()));
        }
        tasks.spawn(serve(listener, router(agent).layer(Extension(tasks.clone())), stop.clone()));
        tasks.close();
        Serving { stop, tasks, path }
    }
}

// === impl Serving ===

impl Serving {
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        drop(timeout(ANSWERS_MAX, self.tasks.wait()).await);
        drop(std::fs::remove_file(&self.path));
    }
}

fn router(agent: Agent) -> Router {
    Router::new()
        .route("/v1/processes", get(processes))
        .route("/v1/processes/{target}/log", get(log))
        .route("/v1/processes/{target}/exec", post(exec))
        .route("/v1/processes/{target}/{verb}", post(act))
        .route("/v1/reload", post(reload))
        .route("/v1/detach", post(detach))
        .route("/metrics", get(metrics))
        .with_state(agent)
}

async fn processes(State(agent): State<Agent>) -> Response {
    match agent.report().await {
        Ok(report) => Json(report).into_response(),
        Err(error) => refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
    }
}

async fn metrics(State(agent): State<Agent>) -> Response {
    match agent.report().await {
        Ok(report) => {
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], report.metrics()).into_response()
        }
        Err(error) => refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
    }
}

async fn act(State(agent): State<Agent>, Segments((target, verb)): Segments<(String, String)>) -> Response {
    let verb = match verb.as_str() {
        "start" => Verb::Start,
        "stop" => Verb::Stop,
        "restart" => Verb::Restart,
        _ => {
            return problem(
                StatusCode::NOT_FOUND,
                format!("processes can be started, stopped and restarted, not {verb:?}"),
            );
        }
    };
    let kept = agent.kept(Target::of(&target)).await.unwrap_or_default();
    if let Some(kept) = kept.iter().find(|kept| verb == Verb::Restart && !kept.startable) {
        let reason =
            "runs a pinned version whose files were replaced; `stop` and `start` would run the new one";
        return problem(StatusCode::CONFLICT, format!("{} {reason}", kept.seat));
    }
    match agent.act(verb, Target::of(&target)).await {
        Ok(seats) if seats.is_empty() => unknown(&target),
        Ok(seats) => Json(json!({ "seats": seats })).into_response(),
        Err(error) => refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
    }
}

async fn exec(
    State(agent): State<Agent>,
    Segments(target): Segments<String>,
    QueryParams(ExecQuery { command, tty }): QueryParams<ExecQuery>,
    Extension(tasks): Extension<TaskTracker>,
    body: Body,
) -> Response {
    let (sender, mut pieces) = mpsc::channel(1);
    let client_left = CancellationToken::new();
    tasks.spawn(read_to_end(body, sender, client_left.clone()));
    let input = exec_stream::decode_input(stream::poll_fn(move |context| pieces.poll_recv(context)));
    let command = match serde_json::from_str::<Vec<String>>(&command) {
        Ok(command) => command,
        Err(error) => return refusal(StatusCode::BAD_REQUEST, &error),
    };
    match agent.exec(Target::of(&target), (&command, tty), input).await {
        Ok(output) => {
            // Dropping the output kills the command. hyper does not drop it when a request's body breaks off.
            let output = exec_stream::encode_output(output).take_until(client_left.cancelled_owned());
            Body::from_stream(output).into_response()
        }
        Err(error @ ExecError::Unknown(_)) => refusal(StatusCode::NOT_FOUND, &error),
        Err(error @ ExecError::Stopping(_)) => refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
        Err(error @ ExecError::Driver(_)) => refusal(StatusCode::UNPROCESSABLE_ENTITY, &error),
    }
}

/// Passes `body` on, and discards the rest of it once the receiver is dropped. Otherwise the connection would close
/// while the client still writes, and the client would report that instead of the answer.
async fn read_to_end(
    body: Body,
    to: mpsc::Sender<Result<Bytes, Infallible>>,
    client_left: CancellationToken,
) {
    let mut pieces = body.into_data_stream();
    while let Some(piece) = pieces.next().await {
        let Ok(piece) = piece else {
            client_left.cancel();
            // The input stays open, so that the command does not take a part of it for the whole.
            return to.closed().await;
        };
        drop(to.send(Ok(piece)).await);
    }
}

async fn reload(State(agent): State<Agent>, QueryParams(query): QueryParams<ReloadQuery>) -> Response {
    match agent.changes(!query.dry_run).await {
        Ok(changes) => Json(changes).into_response(),
        Err(ReloadError::Config(error)) => refusal(StatusCode::UNPROCESSABLE_ENTITY, &error),
        Err(error @ ReloadError::Stopping(_)) => refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
    }
}

async fn detach(State(agent): State<Agent>) -> Response {
    agent.begin_detaching().await;
    StatusCode::ACCEPTED.into_response()
}

async fn log(
    State(agent): State<Agent>,
    Segments(target): Segments<String>,
    QueryParams(query): QueryParams<LogQuery>,
) -> Response {
    let report = match agent.report().await {
        Ok(report) => report,
        Err(error) => return refusal(StatusCode::SERVICE_UNAVAILABLE, &error),
    };
    let current: Vec<_> = report.processes.into_iter().map(|entry| entry.seat).collect();
    let Choice { seat, log, others } = match choose(&agent.logs, &Target::of(&target), &current) {
        Ok(Some(choice)) => choice,
        Ok(None) => return unknown(&target),
        Err(error) => return refusal(StatusCode::INTERNAL_SERVER_ERROR, &error),
    };
    let LogQuery { from, tail, follow, lines } = query;
    let from = from.map_or(From::End(tail.unwrap_or(TAIL_BYTES)), From::Offset);
    match Reader::open(&log, from) {
        Ok(reader) => {
            let others: Vec<String> = others.iter().map(ToString::to_string).collect();
            let headers = [
                (OFFSET, reader.offset().to_string()),
                (INSTANCE, seat.to_string()),
                (OTHERS, others.join(" ")),
            ];
            let pieces = pieces(reader, follow);
            let body = if lines {
                Body::from_stream(in_lines(pieces))
            } else {
                Body::from_stream(pieces.map_ok(|(_, piece)| Bytes::from(piece)))
            };
            (headers, body).into_response()
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            problem(StatusCode::NOT_FOUND, format!("{seat} has no output yet"))
        }
        Err(error) => refusal(StatusCode::INTERNAL_SERVER_ERROR, &error),
    }
}

/// Streams the log from the reader's position, each piece with its offset. If `follow` is set, the stream does not end.
fn pieces(reader: Reader, follow: bool) -> impl Stream<Item = io::Result<(u64, Vec<u8>)>> {
    stream::try_unfold(reader, move |mut reader| async move {
        loop {
            // A read from a local file whose end is in the page cache.
            let piece = reader.next()?;
            if !piece.is_empty() {
                return Ok(Some(((reader.offset() - piece.len() as u64, piece), reader)));
            }
            if !follow {
                return Ok(None);
            }
            tokio::time::sleep(FOLLOW_EVERY).await;
        }
    })
}

fn in_lines(pieces: impl Stream<Item = io::Result<(u64, Vec<u8>)>>) -> impl Stream<Item = io::Result<Bytes>> {
    let end = stream::once(async { Ok(None) });
    pieces.map_ok(Some).chain(end).scan(Lines::default(), |lines, piece| {
        let said = piece.map(|piece| match piece {
            Some((begin, piece)) => lines.push(begin, &piece),
            None => lines.rest().into_iter().collect(),
        });
        std::future::ready(Some(said.map(|lines| lines.iter().map(document).collect::<String>().into())))
    })
}

fn document(line: &Line) -> String {
    format!("{}\n", json!(line))
}

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Response;

    async fn from_request_parts(head: &mut Parts, _state: &S) -> Result<Self, Response> {
        let query = Query::try_from_uri(&head.uri);
        query.map(|Query(params)| Self(params)).map_err(|error| refusal(StatusCode::BAD_REQUEST, &error))
    }
}

fn unknown(target: &str) -> Response {
    problem(
        StatusCode::NOT_FOUND,
        format!("no process is called {target:?}; `gossamer agent status` lists them"),
    )
}

fn refusal(status: StatusCode, error: &dyn std::error::Error) -> Response {
    problem(status, Chain(error).to_string())
}

/// RFC 9457, as on the cores.
fn problem(status: StatusCode, detail: String) -> Response {
    let title = status.canonical_reason().unwrap_or_default();
    let problem = json!({ "title": title, "status": status.as_u16(), "detail": detail });
    (status, [(header::CONTENT_TYPE, "application/problem+json")], problem.to_string()).into_response()
}

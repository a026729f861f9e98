//! Tests of clients that stop reading and of slow answers, over real connections.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use futures::stream;
use http::{Request, StatusCode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};
use tokio_util::sync::DropGuard;

use super::*;

/// Longer than anything here takes, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

const IDLE: Duration = Duration::from_secs(3);

async fn served(app: Router) -> (SocketAddr, DropGuard) {
    let config = Config { idle_timeout_ms: 3000, ..Config::default() };
    let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), config).await.unwrap();
    let address = listener.address();
    let tasks = TaskTracker::new();
    let closing = CancellationToken::new();
    tasks.spawn(listener.serve(ListenerKind::Public, app, tasks.clone(), closing.clone()));
    (address, closing.drop_guard())
}

/// An endless answer that holds one slot.
async fn hold(State(slots): State<Arc<Semaphore>>) -> Response {
    let Ok(slot) = slots.try_acquire_owned() else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    let next = async |slot: OwnedSemaphorePermit| {
        Some((Ok::<_, Infallible>(Bytes::from_static(&[b'x'; 1024])), slot))
    };
    Body::from_stream(stream::unfold(slot, next)).into_response()
}

#[tokio::test]
async fn a_client_that_never_opens_its_window_loses_its_slots_and_its_connection() {
    let slots = Arc::new(Semaphore::new(4));
    let (address, _end) = served(Router::new().route("/", get(hold)).with_state(Arc::clone(&slots))).await;
    let tcp = TcpStream::connect(address).await.unwrap();
    let (mut client, connection) =
        h2::client::Builder::new().initial_window_size(0).handshake::<_, Bytes>(tcp).await.unwrap();
    let tasks = TaskTracker::new();
    let connection = tasks.spawn(connection); // also answers pings
    let mut answers = Vec::new();
    for _ in 0..4 {
        let request = Request::get(format!("http://{address}/")).body(()).unwrap();
        client = client.ready().await.unwrap();
        answers.push(client.send_request(request, true).unwrap().0.await.unwrap());
    }
    assert!(answers.iter().all(|answer| answer.status() == StatusCode::OK));
    assert_eq!(slots.available_permits(), 0);

    let free = timeout(PATIENCE, slots.acquire_many(4)).await;
    drop(free.expect("the slots are free again").unwrap());
    let ended = timeout(PATIENCE, connection).await;
    drop(ended.expect("the connection is closed"));
}

#[tokio::test]
async fn an_answer_may_take_longer_than_the_idle_timeout() {
    let slow = async || {
        sleep(IDLE * 4).await;
        "done"
    };
    let (address, _end) = served(Router::new().route("/", get(slow))).await;
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    let read = timeout(PATIENCE, client.read_to_string(&mut answer)).await;
    read.expect("the idle connection is closed afterwards").unwrap();
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("done"), "{answer:?}");
}

#[tokio::test]
async fn a_burst_of_connections_waits_to_be_accepted() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), Config::default()).await.unwrap();
    // A closed connection stays in the queue.
    for number in 0..allowed.trim().parse::<u32>().unwrap().min(500) {
        let connected = timeout(PATIENCE, TcpStream::connect(listener.address())).await;
        assert!(matches!(connected, Ok(Ok(_))), "connection {number}: {connected:?}");
    }
}

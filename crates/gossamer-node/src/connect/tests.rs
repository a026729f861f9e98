//! Tests of both ends of a connection, through a relay that acknowledges everything at once and passes it on slowly.

use axum::Router;
use axum::routing::{get, post};
use bytes::Bytes;
use gossamer_identity::{Authority, ClientAuth, Grant, NodeKey};
use http::Request;
use hyper_util::server::conn::auto;
use time::OffsetDateTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::*;
use crate::serve;

/// The relay passes on 256 kbit/s in each direction.
const PIECE_BYTES: usize = 3_200;
const PIECE_EVERY: Duration = Duration::from_millis(100);

/// This takes seven seconds, and is too little for the receiver to update a window.
const BODY_BYTES: usize = 224_000;

/// A core's connection to a plugin.
struct Relayed {
    sender: SendRequest<Body>,
    link: Link,
    /// Once this is cancelled, the relay still acknowledges data, but passes nothing on.
    frozen: CancellationToken,
    _directory: tempfile::TempDir,
}

impl Relayed {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(directory.path(), &"test".parse().unwrap()).unwrap();
        let role = Role::Plugin("test".parse().unwrap());
        let plugin = enrol(&authority, role.clone());
        let core = enrol(&authority, Role::Core);
        let node = plugin.id().node;

        let tasks = TaskTracker::new();
        let frozen = CancellationToken::new();
        let (at_core, towards_core) = socket_pair().await;
        let (at_plugin, towards_plugin) = socket_pair().await;
        let (from_core, to_core) = towards_core.into_split();
        let (from_plugin, to_plugin) = towards_plugin.into_split();
        tasks.spawn(relay(from_core, to_plugin, frozen.clone()));
        tasks.spawn(relay(from_plugin, to_core, frozen.clone()));
        tasks.spawn(serve_plugin(at_plugin, plugin));

        let link = Link::default();
        let (sender, driver, _) = open(&core, at_core, (node, &role), link.clone()).await.unwrap();
        tasks.spawn(driver);
        Self { sender, link, frozen, _directory: directory }
    }

    async fn ask(&self, request: Request<Body>) -> hyper::Result<Bytes> {
        let answer = self.sender.clone().send_request(request).await?;
        Ok(axum::body::to_bytes(Body::new(answer.into_body()), usize::MAX).await.unwrap())
    }
}

fn enrol(authority: &Authority, role: Role) -> Identity {
    let hour = Duration::from_secs(3600);
    let now = OffsetDateTime::now_utc();
    authority.enrol(NodeKey::generate().unwrap(), &Grant::role(role), hour, now).unwrap()
}

async fn socket_pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (far, _) = listener.accept().await.unwrap();
    (near, far)
}

async fn relay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, frozen: CancellationToken) {
    let (queue, mut queued) = mpsc::unbounded_channel::<Vec<u8>>();
    let reading = async {
        let mut piece = vec![0; PIECE_BYTES];
        while let Ok(length @ 1..) = from.read(&mut piece).await {
            queue.send(piece[..length].to_vec()).unwrap();
        }
    };
    let writing = async {
        while let Some(piece) = queued.recv().await {
            if frozen.is_cancelled() || to.write_all(&piece).await.is_err() {
                return;
            }
            sleep(PIECE_EVERY.mul_f64(piece.len() as f64 / PIECE_BYTES as f64)).await;
        }
    };
    tokio::join!(reading, writing);
}

/// The plugin gives up on the core as early as the core does on the plugin.
async fn serve_plugin(stream: TcpStream, identity: Identity) {
    let acceptor = TlsAcceptor::from(identity.server_config(&[b"h2"], ClientAuth::Required));
    let stream = acceptor.accept(stream).await.unwrap();
    let accepted = serve::watch(stream, FROM_CORE.pings, Link::default());
    let mut server = auto::Builder::new(TokioExecutor::new());
    server
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(FROM_CORE.pings.after)
        .keep_alive_timeout(accepted.ping_timeout);
    let router: Router = Router::new()
        .route("/length", post(|body: Bytes| async move { body.len().to_string() }))
        .route("/large", get(|| async { vec![7_u8; BODY_BYTES] }))
        .route("/small", get(|| async { "small" }))
        .route("/never", get(std::future::pending::<&'static str>));
    let _ended = serve::connection(server, accepted.stream, router, CancellationToken::new()).await;
}

fn reading(path: &str) -> Request<Body> {
    Request::get(format!("https://plugin.test{path}")).body(Body::empty()).unwrap()
}

#[tokio::test]
async fn an_upload_that_waits_in_a_relay_arrives() {
    let relayed = Relayed::start().await;
    let content = Body::from(vec![7_u8; BODY_BYTES]);
    let request = Request::post("https://plugin.test/length").body(content).unwrap();
    assert_eq!(relayed.ask(request).await.unwrap(), "224000");
    assert!(relayed.link.was_delayed_within(Duration::from_secs(5)));
}

#[tokio::test]
async fn a_download_that_waits_in_a_relay_arrives_and_explains_why_the_next_answer_is_late() {
    let relayed = Relayed::start().await;
    let later = async {
        sleep(Duration::from_secs(1)).await;
        relayed.ask(reading("/small")).await
    };
    let (large, small) = tokio::join!(relayed.ask(reading("/large")), later);
    assert_eq!(large.unwrap(), vec![7_u8; BODY_BYTES]);
    assert_eq!(small.unwrap(), "small");
    assert!(relayed.link.was_delayed_within(Duration::from_secs(5)));
    // The plugin had written both answers long ago, and must still have the connection.
    assert_eq!(relayed.ask(reading("/small")).await.unwrap(), "small");
}

#[tokio::test]
async fn a_handler_that_hangs_neither_ends_the_connection_nor_counts_as_activity() {
    let relayed = Relayed::start().await;
    let answered = timeout(Duration::from_secs(7), relayed.ask(reading("/never"))).await;
    assert!(answered.is_err(), "{answered:?}");
    assert!(!relayed.link.was_active_within(Duration::from_secs(3)));
}

#[tokio::test]
async fn a_frozen_peer_is_given_up_while_new_requests_are_acknowledged() {
    let relayed = Relayed::start().await;
    assert_eq!(relayed.ask(reading("/small")).await.unwrap(), "small");
    relayed.frozen.cancel();
    let began = Instant::now();
    let others = async {
        for _ in 0..200 {
            let _abandoned = timeout(Duration::from_millis(100), relayed.ask(reading("/small"))).await;
            sleep(Duration::from_millis(10)).await;
        }
    };
    let answered = tokio::select! {
        answered = relayed.ask(reading("/small")) => Some(answered),
        () = others => None,
    };
    assert!(matches!(answered, Some(Err(_))), "{answered:?}");
    let took = began.elapsed();
    assert!(took < Duration::from_secs(10), "{took:?}"); // five on a machine that has nothing else to do
}

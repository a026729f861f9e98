//! Tests of requests that an instance refuses, drops or leaves waiting, over real connections.

use std::convert::Infallible;
use std::future::Future;
use std::sync::atomic::AtomicUsize;

use futures::{StreamExt as _, stream};
use gossamer_identity::{Authority, ClientAuth, Grant, NodeKey};
use gossamer_oci::Digest;
use gossamer_wire::{Generation, Role};
use h2::Reason;
use h2::server::SendResponse;
use http::StatusCode;
use time::OffsetDateTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::proxy::{Limits, Reached};

/// A core's pool, and one instance that treats streams as the test specifies.
struct Room {
    pool: Pool,
    instance: Instance,
    authority: Authority,
    _directory: tempfile::TempDir,
    _end: tokio_util::sync::DropGuard,
}

impl Room {
    fn identity(authority: &Authority, role: Role) -> Identity {
        let hour = Duration::from_secs(3600);
        authority
            .enrol(NodeKey::generate().unwrap(), &Grant::role(role), hour, OffsetDateTime::now_utc())
            .unwrap()
    }

    /// Starts an instance that calls `each` for every stream, numbered across all its connections.
    async fn with<F, A>(each: F) -> Self
    where
        F: Fn(usize, Request<h2::RecvStream>, SendResponse<Bytes>) -> A + Clone + Send + Sync + 'static,
        A: Future<Output = Then> + Send + 'static,
    {
        Self::limited(Limits::default(), each).await
    }

    async fn limited<F, A>(limits: Limits, each: F) -> Self
    where
        F: Fn(usize, Request<h2::RecvStream>, SendResponse<Bytes>) -> A + Clone + Send + Sync + 'static,
        A: Future<Output = Then> + Send + 'static,
    {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(directory.path(), &"test".parse().unwrap()).unwrap();
        let plugin: PluginName = "yum".parse().unwrap();
        let own = Self::identity(&authority, Role::Plugin(plugin.clone()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let instance = Instance {
            node: own.id().node,
            generation: Generation::new(1),
            plugin,
            version: "1.0.0".parse().unwrap(),
            service: listener.local_addr().unwrap(),
            announcement: Digest::sha256(b""),
        };
        let tasks = TaskTracker::new();
        let closing = CancellationToken::new();
        tasks.spawn(serve(listener, own, each, tasks.clone()));
        let core = Self::identity(&authority, Role::Core);
        let config = Config { limits, ..Config::default() };
        let pool = Pool::new(core, config, tasks, closing.clone());
        Self { pool, instance, authority, _directory: directory, _end: closing.drop_guard() }
    }

    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, Failed> {
        let pass = self.pool.enter(&self.instance.plugin).await.unwrap();
        self.pool.stream(&self.instance, request, &pass).await
    }

    /// Puts a slow link before the instance. It carries one connection; the handshake of any other gets no answer.
    fn slow_down(&mut self) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap(); // so that the queue forms at the sender
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(8).unwrap();
        let service = std::mem::replace(&mut self.instance.service, listener.local_addr().unwrap());
        self.pool.shared.tasks.spawn(relay_slowly(listener, service));
    }
}

/// What to do with the connection after a stream.
enum Then {
    GoOn,
    HangUp,
}

async fn serve<F, A>(listener: TcpListener, identity: Identity, each: F, tasks: TaskTracker)
where
    F: Fn(usize, Request<h2::RecvStream>, SendResponse<Bytes>) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Then> + Send + 'static,
{
    let acceptor = TlsAcceptor::from(identity.server_config(&[b"h2"], ClientAuth::Required));
    let number = Arc::new(AtomicUsize::new(0));
    while let Ok((stream, _)) = listener.accept().await {
        let acceptor = acceptor.clone();
        let each = each.clone();
        let number = Arc::clone(&number);
        tasks.spawn(async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let Ok(mut connection) = h2::server::handshake(stream).await else { return };
            while let Some(Ok((request, respond))) = connection.accept().await {
                let number = number.fetch_add(1, Ordering::SeqCst);
                // The connection must be polled while the stream is handled.
                let done = each(number, request, respond);
                tokio::pin!(done);
                let then = tokio::select! {
                    then = &mut done => then,
                    _ = std::future::poll_fn(|context| connection.poll_closed(context)) => return,
                };
                if let Then::HangUp = then {
                    return;
                }
            }
        });
    }
}

/// Passes 10 kB/s on to `service`, once the handshake is over.
async fn relay_slowly(listener: TcpListener, service: SocketAddr) {
    let (mut core, _) = listener.accept().await.unwrap();
    let mut instance = TcpStream::connect(service).await.unwrap();
    let (mut from_core, mut to_core) = core.split();
    let (mut from_instance, mut to_instance) = instance.split();
    let forth = async {
        let mut piece = vec![0; 1000];
        let mut relayed = 0;
        while let Ok(length @ 1..) = from_core.read(&mut piece).await {
            to_instance.write_all(&piece[..length]).await.unwrap();
            relayed += length;
            if relayed > 4000 {
                sleep(Duration::from_micros(100 * length as u64)).await;
            }
        }
    };
    let _ended = tokio::join!(forth, tokio::io::copy(&mut from_instance, &mut to_core));
}

/// Takes six seconds on the slow link, and fits into the first window of HTTP/2.
fn large() -> Request<Bytes> {
    Request::put("/artifacts/yum/x").body(Bytes::from(vec![7_u8; 64_000])).unwrap()
}

async fn answer_after_body(request: Request<h2::RecvStream>, mut respond: SendResponse<Bytes>) -> Then {
    let mut body = request.into_body();
    while let Some(Ok(_)) = body.data().await {}
    // A probe that has waited behind an upload has been cancelled by now.
    let _sent = respond.send_response(Response::new(()), true);
    Then::GoOn
}

fn answer(mut respond: SendResponse<Bytes>) -> Then {
    let response = Response::builder().status(StatusCode::OK).body(()).unwrap();
    respond.send_response(response, true).unwrap();
    Then::GoOn
}

fn put(content: &'static str) -> Request<Body> {
    let chunks = stream::iter([Ok::<_, Infallible>(content)]);
    Request::put("/artifacts/yum/x").body(Body::from_stream(chunks)).unwrap()
}

#[tokio::test]
async fn a_refused_stream_is_sent_again_whatever_its_method() {
    let room = Room::with(async |number, request: Request<h2::RecvStream>, mut respond| {
        if number == 0 {
            respond.send_reset(Reason::REFUSED_STREAM);
            return Then::GoOn;
        }
        let mut body = request.into_body();
        let first = body.data().await.unwrap().unwrap();
        assert_eq!(first, "whole", "the complete body is sent again");
        answer(respond)
    })
    .await;
    let mut request = put("whole");
    *request.method_mut() = http::Method::POST;
    assert_eq!(room.send(request).await.unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn a_connection_that_is_cut_may_have_had_its_effect_and_the_request_is_handed_back() {
    let room = Room::with(async |_, request: Request<h2::RecvStream>, _respond| {
        let mut body = request.into_body();
        body.data().await.unwrap().unwrap();
        Then::HangUp
    })
    .await;
    let failed = room.send(put("whole")).await.unwrap_err();
    assert_eq!(failed.reached, Reached::Perhaps);
    let body = failed.request.unwrap().into_body().collect().await.unwrap().to_bytes();
    assert_eq!(body, "whole");
}

#[tokio::test]
async fn an_instance_is_not_ejected_for_clients_that_stop_sending() {
    let room = Room::with(async |_, request: Request<h2::RecvStream>, _respond| {
        let mut body = request.into_body();
        while let Some(Ok(_)) = body.data().await {}
        Then::GoOn
    })
    .await;
    for _ in 0..10 {
        let half = stream::iter([Ok("half"), Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof))]);
        let request = Request::put("/artifacts/yum/x").body(Body::from_stream(half)).unwrap();
        let failed = room.send(request).await.unwrap_err();
        assert!(matches!(failed.error, SendError::CutShort { .. }), "{failed:?}");
        assert!(failed.request.is_none(), "half a request is not sent again");
    }
    assert_eq!(room.pool.standing(&room.instance), InstanceHealth::Well);
}

#[tokio::test]
async fn an_instance_need_not_answer_before_the_client_has_sent_everything() {
    let limits = Limits { first_byte_ms: 50, ..Limits::default() };
    let room =
        Room::limited(limits, async |_, _request, _respond| std::future::pending::<Then>().await).await;
    let half = stream::iter([Ok::<_, Infallible>("half")]).chain(stream::pending());
    let request = Request::put("/artifacts/yum/x").body(Body::from_stream(half)).unwrap();
    let answered = timeout(Duration::from_millis(500), room.send(request)).await;
    assert!(answered.is_err(), "{answered:?}");
}

#[tokio::test]
async fn nobody_is_at_the_address_and_nothing_was_sent() {
    let mut room = Room::with(async |_, _, respond| answer(respond)).await;
    let taken = TcpSocket::new_v4().unwrap(); // nobody else gets its port, and it does not listen
    taken.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    room.instance.service = taken.local_addr().unwrap();
    let failed = room.send(put("whole")).await.unwrap_err();
    assert_eq!(failed.reached, Reached::Nobody);
    assert!(failed.request.is_some());
    assert!(matches!(failed.error, SendError::Connect { .. }));
}

#[tokio::test]
async fn another_node_at_the_address_is_sent_nothing() {
    let mut room = Room::with(async |_, _, respond| answer(respond)).await;
    room.instance.node = Room::identity(&room.authority, Role::Core).id().node;
    let failed = room.send(put("whole")).await.unwrap_err();
    assert!(matches!(failed.error, SendError::Connect { source: ConnectError::WrongPeer, .. }));
}

#[tokio::test]
async fn a_request_that_is_still_on_its_way_neither_times_out_nor_stalls_its_instance() {
    let limits = Limits { first_byte_ms: 2_500, ..Limits::default() };
    let mut room = Room::limited(limits, |_, request, respond| answer_after_body(request, respond)).await;
    room.slow_down();
    let meanwhile = async {
        sleep(Duration::from_secs(1)).await;
        assert!(room.pool.reaches(&room.instance).await);
        assert_eq!(room.pool.standing(&room.instance), InstanceHealth::Well);
    };
    let (answered, ()) = tokio::join!(room.send(large().map(Body::from)), meanwhile);
    assert_eq!(answered.unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn the_limit_of_a_small_request_starts_again_on_a_slow_link() {
    let mut room = Room::with(|_, request, respond| answer_after_body(request, respond)).await;
    room.slow_down();
    let answered = room.pool.send_within(&room.instance, large(), Duration::from_secs(3)).await;
    assert_eq!(answered.unwrap().unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn the_limit_of_a_small_request_holds_for_an_instance_that_hangs() {
    let room = Room::with(async |_, _request, _respond| std::future::pending::<Then>().await).await;
    let answered = room.pool.send_within(&room.instance, large(), Duration::from_millis(200)).await;
    assert!(answered.is_none(), "{answered:?}");
}

#[tokio::test]
async fn the_open_connection_is_used_when_a_second_one_takes_too_long() {
    let mut room = Room::with(|_, request, respond| answer_after_body(request, respond)).await;
    room.slow_down();
    for _ in 0..2 * CONNECTIONS_PER_INSTANCE {
        assert_eq!(room.send(put("whole")).await.unwrap().status(), StatusCode::OK);
    }
}

#[tokio::test]
async fn an_instance_is_reached_whatever_it_answers() {
    let room = Room::with(async |_, request: Request<h2::RecvStream>, mut respond: SendResponse<Bytes>| {
        assert_eq!(request.uri().path(), "/livez");
        let response = Response::builder().status(StatusCode::SERVICE_UNAVAILABLE).body(()).unwrap();
        respond.send_response(response, true).unwrap();
        Then::GoOn
    })
    .await;
    assert!(room.pool.reaches(&room.instance).await);
}

#[tokio::test]
async fn a_silent_instance_is_reached_only_at_its_limit_and_keeps_its_standing() {
    let room = Room::with(async |_, _request, _respond| std::future::pending::<Then>().await).await;
    assert!(!room.pool.reaches(&room.instance).await);
    assert_eq!(room.pool.standing(&room.instance), InstanceHealth::Well);
    room.pool.peer_of(room.instance.node).permits.forget_permits(usize::MAX);
    assert!(room.pool.reaches(&room.instance).await);
}

#[tokio::test]
async fn an_address_without_a_listener_is_not_reached_and_ejects_nobody() {
    let mut room = Room::with(async |_, _, respond| answer(respond)).await;
    assert_eq!(room.send(put("whole")).await.unwrap().status(), StatusCode::OK);
    let taken = TcpSocket::new_v4().unwrap(); // nobody else gets its port, and it does not listen
    taken.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    room.instance.service = taken.local_addr().unwrap();
    for _ in 0..10 {
        assert!(!room.pool.reaches(&room.instance).await);
    }
    assert_eq!(room.pool.standing(&room.instance), InstanceHealth::Well);
}

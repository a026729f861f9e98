//! An HTTP server on the loopback interface that stands for a foreign repository. It keeps its files in memory, logs
//! each request, and fails in the ways that a test switches on.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::time::Duration;

use futures::{StreamExt, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{CONTENT_LENGTH, ETAG, IF_NONE_MATCH};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// How far [`Upstream::run_clock`] moves the clock at a time. A request or a write takes a few such steps.
const CLOCK_STEP: Duration = Duration::from_millis(20);

/// After this much real time a held clock is let go, so that a test which waits for a timer ends and does not hang.
const HOLD_MAX: Duration = Duration::from_secs(120);

/// A running upstream. It has a thread and a clock of its own, so a test may block or pause its time.
pub struct Upstream {
    address: SocketAddr,
    shared: Arc<Shared>,
    runtime: Option<Runtime>,
}

/// A request that the upstream has received.
#[derive(Clone, Debug)]
pub struct Asked {
    pub method: String,
    /// The path as it was sent, without the leading slash and the query.
    pub path: String,
    pub query: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// What the upstream does with one request.
#[derive(Clone, Debug)]
pub struct Reply {
    status: u16,
    headers: Vec<(String, String)>,
    body: Bytes,
    fault: Option<Break>,
}

/// How a reply breaks off.
#[derive(Clone, Copy, Debug)]
enum Break {
    Close,
    Hang,
    CutAfter(usize),
    StallAfter(usize),
}

type Handler = Box<dyn FnMut(&Asked, Reply) -> Reply + Send>;

struct Shared {
    files: Mutex<BTreeMap<String, Reply>>,
    /// The files that are to replace `files`, each set with the end of the path whose request causes that.
    changes: Mutex<VecDeque<(String, BTreeMap<String, Reply>)>>,
    handler: Mutex<Handler>,
    log: watch::Sender<Vec<Asked>>,
    /// Each change lets the replies go on that hang or stall.
    released: watch::Sender<()>,
}

// === impl Upstream ===

impl Upstream {
    /// Starts without files, on a port that the kernel chooses.
    pub fn start() -> Self {
        let shared = Arc::new(Shared {
            files: Mutex::default(),
            changes: Mutex::default(),
            handler: Mutex::new(Box::new(|_, usual| usual)),
            log: watch::Sender::default(),
            released: watch::Sender::default(),
        });
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("upstream")
            .enable_all()
            .build()
            .unwrap();
        let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        runtime.spawn(accept(listener, Arc::clone(&shared)));
        Self { address, shared, runtime: Some(runtime) }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL of `path`. Here and below, a path has no leading slash.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.address)
    }

    /// Adds or replaces a file.
    pub fn put(&self, path: &str, content: impl AsRef<[u8]>) {
        self.put_reply(path, Reply::ok(content));
    }

    /// Gives `reply` to every request for `path`. If the reply has an `etag`, a request that names it gets 304.
    pub fn put_reply(&self, path: &str, reply: Reply) {
        self.files().insert(path.to_owned(), reply);
    }

    /// Replaces all files.
    pub fn put_all(&self, files: BTreeMap<String, Reply>) {
        *self.files() = files;
    }

    /// Replaces all files just before the next `GET` of a path that ends with `ending`. Several such changes take turns.
    pub fn put_all_at(&self, ending: &str, files: BTreeMap<String, Reply>) {
        self.shared.changes.lock().unwrap().push_back((ending.to_owned(), files));
    }

    /// From now on, a request for `path` gets 404.
    pub fn remove(&self, path: &str) {
        self.files().remove(path);
    }

    /// From now on, `handler` answers. It gets each request and the usual reply, and replaces any earlier fault.
    pub fn handle(&self, handler: impl FnMut(&Asked, Reply) -> Reply + Send + 'static) {
        *self.shared.handler.lock().unwrap() = Box::new(handler);
    }

    /// Closes the connection of each request without an answer. The port stays taken, so no other test gets it.
    pub fn go_down(&self) {
        self.handle(|_, usual| usual.close());
    }

    /// Answers the next `count` requests with `status`.
    pub fn fail_next(&self, count: usize, status: u16) {
        let mut failures = std::iter::repeat_n(status, count);
        self.handle(move |_, usual| failures.next().map_or(usual, Reply::status));
    }

    /// From now on, the upstream is often busy or breaks off, as `seed` decides. Every third attempt succeeds.
    pub fn be_unreliable(&self, seed: u64) {
        let mut attempts = BTreeMap::<_, u64>::new();
        self.handle(move |asked, usual| {
            let attempt = attempts.entry((asked.method.clone(), asked.path.clone())).or_default();
            *attempt += 1;
            let dice = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, &asked.path, *attempt));
            let half = usual.body.len() / 2;
            match dice % 8 {
                _ if attempt.is_multiple_of(3) => usual,
                0 => Reply::status(503),
                1 => Reply::status(429),
                2 => Reply::status(429).header("retry-after", "1"),
                3 => usual.close(),
                4 | 5 => usual.cut_after(half),
                _ => usual,
            }
        });
    }

    /// Ends any fault, and lets the replies go on that hang or stall.
    pub fn recover(&self) {
        self.handle(|_, usual| usual);
        self.shared.released.send_replace(());
    }

    /// The requests since the start or the last [`Self::take_requests`], oldest first.
    pub fn requests(&self) -> Vec<Asked> {
        self.shared.log.borrow().clone()
    }

    /// Returns the log of requests and empties it.
    pub fn take_requests(&self) -> Vec<Asked> {
        self.shared.log.send_replace(Vec::new())
    }

    /// How many requests for `path` the log has.
    pub fn count(&self, path: &str) -> usize {
        count(&self.shared.log.borrow(), path)
    }

    /// Waits until the log has `times` requests for `path`. The reply to each of them is decided by then.
    pub async fn until_asked(&self, path: &str, times: usize) {
        let mut log = self.shared.log.subscribe();
        log.wait_for(|log| count(log, path) >= times).await.unwrap();
    }

    /// Lets the paused clock of the calling test run until the test ends, so that pauses and timeouts pass at once.
    ///
    /// The clock takes a step only after this upstream and `catch_up` have finished the work that waits for them. So a
    /// busy machine slows the clock down, and causes no timeout. `catch_up` makes a round trip to each other thread of
    /// the product, such as the writer of a database. Tokio itself waits for blocking tasks.
    pub fn run_clock<F: Future<Output: Send> + Send>(&self, catch_up: impl Fn() -> F + Send + 'static) {
        let upstream = self.runtime.as_ref().unwrap().handle().clone();
        tokio::spawn(async move {
            loop {
                let held = hold_clock();
                // A task that yields goes on after its runtime has looked at the sockets.
                let _ended = upstream.spawn(tokio::task::yield_now()).await;
                catch_up().await;
                drop(held);
                tokio::time::sleep(CLOCK_STEP).await;
            }
        });
    }

    fn files(&self) -> MutexGuard<'_, BTreeMap<String, Reply>> {
        self.shared.files.lock().unwrap()
    }
}

impl Drop for Upstream {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn count(log: &[Asked], path: &str) -> usize {
    log.iter().filter(|asked| asked.path == path).count()
}

// === impl Asked ===

impl Asked {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

// === impl Reply ===

impl Reply {
    pub fn ok(body: impl AsRef<[u8]>) -> Self {
        Self::status(200).body(body)
    }

    /// A reply with no body.
    pub fn status(status: u16) -> Self {
        Self { status, headers: Vec::new(), body: Bytes::new(), fault: None }
    }

    pub fn body(self, body: impl AsRef<[u8]>) -> Self {
        Self { body: Bytes::copy_from_slice(body.as_ref()), ..self }
    }

    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_ascii_lowercase(), value.to_owned()));
        self
    }

    /// Closes the connection without an answer.
    pub fn close(self) -> Self {
        Self { fault: Some(Break::Close), ..self }
    }

    /// Sends nothing until [`Upstream::recover`].
    pub fn hang(self) -> Self {
        Self { fault: Some(Break::Hang), ..self }
    }

    /// Announces the whole body, and closes the connection after `bytes` of it.
    pub fn cut_after(self, bytes: usize) -> Self {
        Self { fault: Some(Break::CutAfter(bytes)), ..self }
    }

    /// Sends `bytes` of the body, and the rest after [`Upstream::recover`].
    pub fn stall_after(self, bytes: usize) -> Self {
        Self { fault: Some(Break::StallAfter(bytes)), ..self }
    }

    pub fn content(&self) -> &[u8] {
        &self.body
    }

    fn etag(&self) -> Option<&str> {
        self.headers.iter().find(|(name, _)| name == ETAG.as_str()).map(|(_, value)| value.as_str())
    }

    async fn send(self, mut released: watch::Receiver<()>) -> io::Result<Response<Body>> {
        let mut first = self.body;
        let mut head = Response::builder().status(self.status).header(CONTENT_LENGTH, first.len());
        for (name, value) in self.headers {
            head = head.header(name, value);
        }
        let rest = match self.fault {
            None => stream::empty().boxed(),
            Some(Break::Close) => return Err(io::Error::other("down")),
            Some(Break::Hang) => {
                released.changed().await.map_err(io::Error::other)?;
                stream::empty().boxed()
            }
            Some(Break::CutAfter(bytes)) => {
                first.truncate(bytes);
                // While the body yields, hyper flushes what it has.
                stream::once(tokio::task::yield_now()).map(|()| Err(io::Error::other("cut"))).boxed()
            }
            Some(Break::StallAfter(bytes)) => {
                let rest = first.split_off(bytes.min(first.len()));
                let later = async move { released.changed().await.map(|()| rest).map_err(io::Error::other) };
                stream::once(later).boxed()
            }
        };
        let frames = stream::iter([Ok(first)]).chain(rest).map(|chunk| chunk.map(Frame::data));
        Ok(head.body(UnsyncBoxBody::new(StreamBody::new(frames))).unwrap())
    }
}

type Body = UnsyncBoxBody<Bytes, io::Error>;

async fn accept(listener: std::net::TcpListener, shared: Arc<Shared>) {
    let listener = TcpListener::from_std(listener).unwrap();
    while let Ok((socket, _)) = listener.accept().await {
        let _nodelay = socket.set_nodelay(true);
        let shared = Arc::clone(&shared);
        let service = service_fn(move |request| answer(Arc::clone(&shared), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
    }
}

async fn answer(shared: Arc<Shared>, request: Request<Incoming>) -> io::Result<Response<Body>> {
    let (head, body) = request.into_parts();
    let asked = Asked {
        method: head.method.to_string(),
        path: head.uri.path().strip_prefix('/').unwrap_or_default().to_owned(),
        query: head.uri.query().unwrap_or_default().to_owned(),
        headers: head.headers,
        body: body.collect().await.map_err(io::Error::other)?.to_bytes(),
    };
    let released = shared.released.subscribe();
    let is_due =
        |(ending, _): &mut (String, _)| asked.method == "GET" && asked.path.ends_with(ending.as_str());
    if let Some((_, files)) = shared.changes.lock().unwrap().pop_front_if(is_due) {
        *shared.files.lock().unwrap() = files;
    }
    let file = shared.files.lock().unwrap().get(&asked.path).cloned();
    let usual = match file {
        None => Reply::status(404),
        Some(file) if file.etag().is_some() && file.etag() == asked.header(IF_NONE_MATCH.as_str()) => {
            Reply { status: 304, body: Bytes::new(), ..file }
        }
        Some(file) => file,
    };
    let reply = shared.handler.lock().unwrap()(&asked, usual);
    shared.log.send_modify(|log| log.push(asked));
    reply.send(released).await
}

/// Holds the paused clock of a `#[tokio::test(start_paused = true)]` until the result is dropped. The clock then moves
/// only by `tokio::time::advance`.
///
/// Tokio moves a paused clock to the next timer whenever all tasks wait, so a request on a real socket would time out
/// at once. It does not do so while a blocking task runs, and this function starts one.
#[must_use = "the clock is held only until this is dropped"]
pub fn hold_clock() -> mpsc::Sender<()> {
    let (held, dropped) = mpsc::channel();
    tokio::task::spawn_blocking(move || dropped.recv_timeout(HOLD_MAX));
    held
}

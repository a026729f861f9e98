//! An S3 server on top of files, with the protocol that clients expect, on a port of the loopback interface.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures::TryFutureExt;
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use s3s::Body;
use s3s::auth::SimpleAuth;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::S3ServiceBuilder;
use s3s_fs::FileSystem;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::s3_faults::{Fault, serve};

/// `s3s-fs` stores an object with a longer path, as that of a sha512 blob, but then answers 500: the name of its own
/// file of metadata, which holds the path in base64, is too long for the filesystem.
const PATH_BYTES_MAX: usize = 160;

type Behaviour = Box<dyn Fn(&Parts) -> Option<Fault> + Send>;

/// A running S3 server with one bucket. Requests are handled on separate threads, so a test may block.
pub struct S3 {
    address: SocketAddr,
    folder: TempDir,
    behaviour: Arc<Mutex<Behaviour>>,
    runtime: Option<Runtime>,
}

// === impl S3 ===

impl S3 {
    pub const BUCKET: &str = "artifacts";
    pub const ACCESS_KEY: &str = "GOSSAMERTESTACCESS";
    pub const SECRET_KEY: &str = "a-secret-that-no-log-may-show";

    /// Starts on a port that the kernel chooses.
    pub fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join(Self::BUCKET)).unwrap();
        let mut service = S3ServiceBuilder::new(FileSystem::new(folder.path()).unwrap());
        service.set_auth(SimpleAuth::from_single(Self::ACCESS_KEY, Self::SECRET_KEY));
        // The simulation's cores are days ahead of this process.
        let mut config = S3Config::default();
        config.presigned_url_max_skew_time_secs = u32::MAX;
        service.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
        let service = service.build();
        let behaviour: Arc<Mutex<Behaviour>> = Arc::new(Mutex::new(Box::new(|_| None)));
        let (current, root) = (Arc::clone(&behaviour), folder.path().to_owned());
        let service = service_fn(move |request: Request<_>| {
            let (head, body) = request.into_parts();
            let fault = current.lock().unwrap()(&head);
            let path = head.uri.path().trim_start_matches('/');
            let is_long = fault.is_none() && head.method == Method::PUT && path.len() > PATH_BYTES_MAX;
            let object = root.join(path);
            serve(service.clone(), Request::from_parts(head, body), fault).map_ok(move |response| {
                if is_long && response.status().is_server_error() && object.is_file() {
                    return Response::builder().header("etag", "\"long\"").body(Body::empty()).unwrap();
                }
                response
            })
        });
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("s3")
            .enable_all()
            .build()
            .unwrap();
        let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap();
            while let Ok((socket, _)) = listener.accept().await {
                let service = service.clone();
                let _nodelay = socket.set_nodelay(true);
                tokio::spawn(async move {
                    let builder = Builder::new(TokioExecutor::new());
                    let _closed = builder.serve_connection(TokioIo::new(socket), service).await;
                });
            }
        });
        Self { address, folder, behaviour, runtime: Some(runtime) }
    }

    /// From now on, `fault` decides what happens to each request.
    pub fn misbehave(&self, fault: impl Fn(&Parts) -> Option<Fault> + Send + 'static) {
        *self.behaviour.lock().unwrap() = Box::new(fault);
    }

    /// URL of the server.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The folder whose files are the objects of the bucket.
    pub fn bucket(&self) -> PathBuf {
        self.folder.path().join(Self::BUCKET)
    }

    /// The names of the objects, without the server's own files.
    pub fn objects(&self) -> Vec<String> {
        let (root, mut found, mut folders) = (self.bucket(), Vec::new(), vec![self.bucket()]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    found.push(path.strip_prefix(&root).unwrap().to_str().unwrap().to_owned());
                }
            }
        }
        found.retain(|name| !name.starts_with('.'));
        found.sort();
        found
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

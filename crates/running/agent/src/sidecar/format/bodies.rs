//! Serves the program the bodies that its functions are asked about: on loopback, each at a secret URL, during its call.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::serve::ListenerExt as _;
use futures::StreamExt as _;
use http::{StatusCode, Uri, header};
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

const PIECE_BYTES: usize = 256 << 10;

/// Listens until it is dropped.
pub(super) struct Bodies {
    address: SocketAddr,
    files: Files,
    _listening: DropGuard,
}

/// Each with its size, by the path of its URL.
#[derive(Clone, Default)]
struct Files(Arc<Mutex<HashMap<String, SizedFile>>>);

type SizedFile = (Arc<File>, u64);

/// A body is served until this is dropped.
pub(super) struct Served<'a> {
    bodies: &'a Bodies,
    path: String,
}

impl Bodies {
    pub(super) async fn listen() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, files, stop) = (listener.local_addr()?, Files::default(), CancellationToken::new());
        let router = Router::new().route("/{secret}", get(answer)).with_state(files.clone());
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        TaskTracker::new().spawn(crate::serve::serve(listener, router, stop.clone()));
        Ok(Self { address, files, _listening: stop.drop_guard() })
    }

    pub(super) fn serve(&self, file: &File, size: u64) -> io::Result<Served<'_>> {
        let (path, file) = (format!("/{:032x}", rand::random::<u128>()), Arc::new(file.try_clone()?));
        self.files.lock().insert(path.clone(), (file, size));
        Ok(Served { bodies: self, path })
    }
}

impl Files {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, SizedFile>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Served<'_> {
    pub(super) fn url(&self) -> String {
        format!("http://{}{}", self.bodies.address, self.path)
    }
}

impl Drop for Served<'_> {
    fn drop(&mut self) {
        self.bodies.files.lock().remove(&self.path);
    }
}

async fn answer(State(files): State<Files>, uri: Uri) -> Response {
    let Some((file, size)) = files.lock().get(uri.path()).cloned() else {
        return (StatusCode::NOT_FOUND, "a body can be read only until its call is answered\n")
            .into_response();
    };
    let starts = futures::stream::iter((0..size).step_by(PIECE_BYTES));
    let pieces = starts.then(move |start| read_piece(Arc::clone(&file), start, size));
    ([(header::CONTENT_LENGTH, size.to_string())], Body::from_stream(pieces)).into_response()
}

/// Leaves the file's position alone, which the host shares.
async fn read_piece(file: Arc<File>, start: u64, size: u64) -> io::Result<Vec<u8>> {
    let mut piece = vec![0; (size - start).min(PIECE_BYTES as u64) as usize];
    tokio::task::spawn_blocking(move || file.read_exact_at(&mut piece, start).map(|()| piece)).await?
}

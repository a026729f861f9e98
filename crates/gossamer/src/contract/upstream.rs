//! An upstream on loopback that serves a format's samples, and fails when it is told to.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use percent_encoding::percent_decode_str;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Stands for the upstream's URL in a file of text.
const PLACEHOLDER: &str = "{upstream}";

/// Listens until it is dropped.
pub(super) struct Upstream {
    /// Without a last slash.
    pub(super) url: String,
    content: Arc<Mutex<Content>>,
    _server: JoinSet<std::io::Result<()>>,
}

#[derive(Default)]
pub(super) struct Content {
    url: String,
    directory: PathBuf,
    /// The answer to everything.
    pub(super) failure: Option<(StatusCode, &'static str)>,
    /// A path, and what it has in place of its file.
    pub(super) replaced: Option<(String, String)>,
    pub(super) requests: Vec<String>,
}

impl Upstream {
    pub(super) async fn start(directory: &Path) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://{}", listener.local_addr()?);
        let content = Arc::new(Mutex::new(Content {
            url: url.clone(),
            directory: directory.to_owned(),
            ..Content::default()
        }));
        let mut server = JoinSet::new();
        server.spawn(
            axum::serve(listener, Router::new().fallback(answer).with_state(Arc::clone(&content)))
                .into_future(),
        );
        Ok(Self { url, content, _server: server })
    }

    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn answer(State(content): State<Arc<Mutex<Content>>>, uri: Uri) -> (StatusCode, Vec<u8>) {
    let mut content = content.lock().unwrap_or_else(PoisonError::into_inner);
    let path = percent_decode_str(uri.path()).decode_utf8_lossy().trim_start_matches('/').to_owned();
    content.requests.push(path.clone());
    match (content.failure, content.file(&path)) {
        (Some((status, body)), _) => (status, body.into()),
        (None, Some(file)) => (StatusCode::OK, file),
        (None, None) => (StatusCode::NOT_FOUND, Vec::new()),
    }
}

impl Content {
    /// A directory is served as its file `.index`.
    pub(super) fn file(&self, path: &str) -> Option<Vec<u8>> {
        let file = self.directory.join(path);
        let bytes = match &self.replaced {
            Some((replaced, text)) if replaced == path => text.clone().into_bytes(),
            _ if path.split('/').any(|segment| segment == "..") => return None,
            _ => std::fs::read(if file.is_dir() { file.join(".index") } else { file }).ok()?,
        };
        Some(
            String::from_utf8(bytes).map_or_else(
                |binary| binary.into_bytes(),
                |text| text.replace(PLACEHOLDER, &self.url).into(),
            ),
        )
    }
}

//! Reads from a core for the code that makes requests to upstreams, which knows no mesh.

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, StatusCode};

use super::{ClientError, RegistryClient, expect, read};

/// Several times what the settings of a repository can have.
const BYTES_MAX: usize = 1 << 20;

type Reader = Box<dyn Fn(String) -> BoxFuture<'static, Result<Option<Bytes>, String>> + Send + Sync>;

impl RegistryClient {
    /// A function that reads a path with the plugin's own rights. It gives none if the registry lacks that call, as that of tests does.
    #[doc(hidden)]
    pub fn reader(&self) -> Reader {
        let client = self.as_plugin();
        Box::new(move |path| {
            let client = client.clone();
            Box::pin(async move { client.read_path(&path).await.map_err(|error| error.reason()) })
        })
    }

    async fn read_path(&self, path: &str) -> Result<Option<Bytes>, ClientError> {
        let ask = || Request::get(path).body(Body::empty());
        let answer = self.ask(&ask).await?;
        if !answer.headers().contains_key(gossamer_oci::files::CALLS_HEADER) {
            return Ok(None);
        }
        read(expect(answer, StatusCode::OK).await?, BYTES_MAX).await.map(Some)
    }
}

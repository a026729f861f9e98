//! Stores a blob whose digest the sender does not state.

use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream, StreamExt as _};
use gossamer_oci::{Algorithm, Digest, Hasher, RepositoryName};

use crate::{Cause, Error, Registry, Upload};

/// Content up to this size is hashed first. Then a quota does not count it if the repository has it already.
const BUFFERED_BYTES_MAX: usize = 64 << 10;

type Content<'a> = BoxStream<'a, Result<Bytes, Cause>>;

impl Registry {
    /// Like [`Registry::put_blob`], and returns the SHA-256 with the size. If the stated `length` exceeds a limit or a
    /// quota, nothing of a large body is read.
    pub async fn receive_blob(
        &self,
        repository: &RepositoryName,
        principal: &str,
        length: Option<u64>,
        mut body: Content<'_>,
    ) -> Result<(Digest, u64), Error> {
        if let Some(length) = length.filter(|length| *length > BUFFERED_BYTES_MAX as u64) {
            self.room((repository, None), 0, Some(&(0..length))).await?;
            return self.receive_large(repository, principal, body).await;
        }
        let mut beginning = BytesMut::new();
        while beginning.len() <= BUFFERED_BYTES_MAX {
            let Some(piece) = body.next().await else {
                let digest = Digest::sha256(&beginning);
                let whole = stream::iter([Ok::<_, Cause>(beginning.freeze())]).boxed();
                return Ok((digest, self.put_blob(repository, principal, &digest, whole).await?));
            };
            beginning.extend_from_slice(&piece.map_err(Error::Body)?);
        }
        let body = stream::iter([Ok(beginning.freeze())]).chain(body).boxed();
        self.receive_large(repository, principal, body).await
    }

    async fn receive_large(
        &self,
        repository: &RepositoryName,
        principal: &str,
        body: Content<'_>,
    ) -> Result<(Digest, u64), Error> {
        if self.inner.objects.is_none() {
            return self.put_file(repository, principal, None, body).await;
        }
        // An object is named after its digest, so the content goes to an upload first.
        let upload = self.start_upload(repository, principal, Algorithm::Sha256).await?;
        let mut open = OpenUpload(Some((self.clone(), upload.clone())));
        let mut hasher = Hasher::new(Algorithm::Sha256);
        let hashed = body.inspect(|piece| piece.iter().for_each(|piece| hasher.update(piece))).boxed();
        self.append(&upload, None, hashed).await?;
        let digest = hasher.finish();
        let nothing: Content<'_> = stream::empty().boxed();
        let size = self.finish(&upload, &digest, None, nothing).await?;
        open.0 = None;
        Ok((digest, size))
    }
}

/// Cancels an upload whose request fails or is dropped. The client does not know of it, so it would stay until it expires.
struct OpenUpload(Option<(Registry, Upload)>);

impl Drop for OpenUpload {
    fn drop(&mut self) {
        if let (Some((registry, upload)), Ok(runtime)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            drop(runtime.spawn(async move { registry.cancel(&upload).await.ok() }));
        }
    }
}

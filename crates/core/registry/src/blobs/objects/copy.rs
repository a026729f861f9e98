//! Copies objects, also in stores that cannot do so by themselves.

use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use tracing::debug;

use super::failure::{WrongSize, generic, is_away};
use super::{Objects, failed};
use crate::Error;

/// The largest object that S3 copies with one request.
const COPY_BYTES_MAX: u64 = 5 << 30;

impl Objects {
    /// Copies within the store if possible, and otherwise through this core.
    pub(crate) async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        let size = self.store().head(&self.path(from)).await.map_err(failed)?.size;
        if self.copy_in_store(from, to, size).await? {
            return Ok(());
        }
        let (mut content, mut sink) =
            (self.read(from, None).await.map_err(failed)?, self.sink(to.to_owned()));
        while let Some(piece) = content.try_next().await? {
            sink.push(piece).await?;
        }
        sink.finish().await.map(drop)
    }

    /// Asks the store to copy an object of `size` bytes; returns whether it did.
    pub(crate) async fn copy_in_store(&self, from: &str, to: &str, size: u64) -> Result<bool, Error> {
        if size > COPY_BYTES_MAX {
            return Ok(false);
        }
        let copied = async {
            self.store().copy(&self.path(from), &self.path(to)).await?;
            // S3 reports late errors with 200, and a store that ignores the source writes an empty object.
            self.check_size(to, size).await
        };
        match copied.await {
            Ok(()) => Ok(true),
            Err(error) if is_away(&error) => Err(failed(error)),
            Err(error) => {
                debug!(%error, "The store did not copy an object, so this core will");
                let _left_to_collection = self.remove(vec![to.to_owned()]).await;
                Ok(false)
            }
        }
    }

    pub(super) async fn check_size(&self, location: &str, expected: u64) -> object_store::Result<()> {
        let actual = self.store().head(&self.path(location)).await?.size;
        if actual == expected { Ok(()) } else { Err(generic(WrongSize { actual, expected })) }
    }
}

//! Small objects with fixed names, which are read and written whole.

use object_store::{GetOptions, ObjectStoreExt, PutMode, PutPayload};

use super::{Objects, failed};
use crate::Error;

/// Far more than any such object has.
const BYTES_MAX: u64 = 64 << 10;

impl Objects {
    /// The size of an object; `None` if there is none.
    pub(crate) async fn size(&self, location: &str) -> Result<Option<u64>, Error> {
        match self.get(&self.path(location), GetOptions { head: true, ..GetOptions::default() }).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found.map_err(failed)?.meta.size)),
        }
    }

    pub(crate) async fn read_small(&self, location: &str) -> Result<Option<Vec<u8>>, Error> {
        let found = match self.get(&self.path(location), GetOptions::default()).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(failed)?,
        };
        if found.meta.size > BYTES_MAX {
            return Err(Error::TooLarge { what: "the marker of a store", limit: BYTES_MAX });
        }
        Ok(Some(found.bytes().await.map_err(failed)?.into()))
    }

    /// Without `replace`, an existing object stays as it is.
    pub(crate) async fn write_small(
        &self,
        location: &str,
        content: Vec<u8>,
        replace: bool,
    ) -> Result<(), Error> {
        let (path, content) = (self.path(location), PutPayload::from(content));
        if !replace {
            // Some stores have no conditional writes, and each says so in its own way.
            let created = self.store().put_opts(&path, content.clone(), PutMode::Create.into()).await;
            if created.is_ok() || self.size(location).await?.is_some() {
                return Ok(());
            }
        }
        self.store().put(&path, content).await.map(drop).map_err(failed)
    }
}

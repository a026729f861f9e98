//! Takes a file out of a stored one, such as a wheel's metadata, so that an outage does not keep clients from both.

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_egress::Spool;

use super::Remote;
use super::download::Received;
use crate::host::content;
use crate::host::row::Row;
use crate::{Error, File};

/// For a larger one, an upstream that is up is quicker.
const QUICK_BYTES_MAX: u64 = 64 << 20;
const EXTRACTIONS_AT_ONCE: usize = 2;

impl Remote {
    /// None unless that yields the bytes which the index states. The upstream is asked then.
    pub(super) async fn extract(&self, file: &File) -> Option<Received> {
        let name = self.host.format.container(&file.name)?;
        let Row { file: container, digest, .. } = self.fetched_file(&file.package, name).await.ok()??;
        if container.size > Some(QUICK_BYTES_MAX) && self.is_up() {
            return None;
        }
        let _turn = self.permit("extractions", EXTRACTIONS_AT_ONCE).await;
        let body =
            self.host.as_plugin.blob(&self.fetched_part(&file.package).ok()?, &digest).await.ok()??;
        let chunks = body.into_data_stream().map_err(|error| Error::new(503, error));
        let directory = &self.host.context.directory;
        let mut body = content::spool(directory, chunks.boxed(), content::FILE_BYTES_MAX).await.ok()?;
        let stated = file.checksums.clone();
        let extracting = self.host.call(move |format| {
            let extracted = Bytes::from(format.extract(&container, &mut body)?);
            for (algorithm, hex) in &stated {
                if !content::checksum(algorithm, &extracted)?.eq_ignore_ascii_case(hex) {
                    return Ok(None);
                }
            }
            Ok(Some(extracted))
        });
        let extracted = extracting.await.ok()??;
        let spool = Spool::new(directory).ok()?;
        spool.write(extracted).await.ok()?;
        Some(Received::extracted(spool, self.url.clone()))
    }
}

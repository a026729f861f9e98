//! Reads an object, and resumes where the connection broke.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResult, ObjectStoreExt};
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::failure::{WrongSize, generic, reason};
use super::{Objects, failed};
use crate::Error;
use crate::outage::Reason;

/// How long a read is resumed without receiving a byte: enough for a store to restart.
const RESUME_MAX: Duration = Duration::from_secs(30);

const RESUME_PAUSE: Duration = Duration::from_millis(200);

/// `object_store` resumes too, but only a few times per object however much arrives in between.
struct Reader {
    objects: Objects,
    path: Path,
    rest: Range<u64>,
    body: BoxStream<'static, object_store::Result<Bytes>>,
}

// === impl Objects ===

impl Objects {
    /// The bytes of `range`.
    ///
    /// # Errors
    /// `NotFound` only if the bucket works and lacks the object.
    pub(crate) async fn read(
        &self,
        location: &str,
        range: Option<Range<u64>>,
    ) -> object_store::Result<BoxStream<'static, Result<Bytes, Error>>> {
        let (path, end) = (self.path(location), range.as_ref().map(|range| range.end));
        let found = match self.get(&path, within(range)).await {
            Ok(found) => found,
            Err(error) => return Err(self.diagnose(&path, end, error).await),
        };
        if let Some(expected) = end.filter(|end| *end > found.meta.size) {
            return Err(generic(WrongSize { actual: found.meta.size, expected }));
        }
        let reader =
            Reader { objects: self.clone(), path, rest: found.range.clone(), body: found.into_stream() };
        Ok(stream::try_unfold(reader, Reader::next).boxed())
    }

    /// Like `get_opts`, but checks a 404 before it reports `NotFound`.
    pub(super) async fn get(&self, path: &Path, options: GetOptions) -> object_store::Result<GetResult> {
        match self.store().get_opts(path, options.clone()).await {
            // A proxy without a backend answers 404 too, but to listings as well. If the store has returned in between,
            // the second request finds the object.
            Err(object_store::Error::NotFound { .. }) => {
                self.store().list(Some(path)).try_next().await.map_err(generic)?;
                self.store().get_opts(path, options).await
            }
            found => found,
        }
    }

    /// Finds out whether a read up to `end` failed because the object is too short.
    async fn diagnose(
        &self,
        path: &Path,
        end: Option<u64>,
        error: object_store::Error,
    ) -> object_store::Error {
        if let Some(expected) = end
            && reason(&error) == Reason::Failing
            && let Ok(found) = self.store().head(path).await
            && found.size < expected
        {
            return generic(WrongSize { actual: found.size, expected });
        }
        error
    }
}

fn within(range: Option<Range<u64>>) -> GetOptions {
    GetOptions { range: range.map(GetRange::Bounded), ..GetOptions::default() }
}

// === impl Reader ===

impl Reader {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Error> {
        let mut broken = None;
        loop {
            let error = match self.body.next().await {
                Some(Ok(piece)) => {
                    self.rest.start += piece.len() as u64;
                    return Ok(Some((piece, self)));
                }
                None | Some(Err(_)) if self.rest.is_empty() => return Ok(None),
                None => generic("the response ended early"),
                Some(Err(error)) => error,
            };
            let is_removed = matches!(error, object_store::Error::NotFound { .. });
            if is_removed || broken.get_or_insert_with(Instant::now).elapsed() > RESUME_MAX {
                return Err(failed(error));
            }
            debug!(object = %self.path, offset = self.rest.start, %error, "Resuming a read");
            sleep(RESUME_PAUSE).await;
            self.body = match self.objects.get(&self.path, within(Some(self.rest.clone()))).await {
                Ok(found) => found.into_stream(),
                Err(error) => stream::iter([Err(error)]).boxed(),
            };
        }
    }
}

//! Requests that only the upstream can answer, such as an audit.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;

use super::fetch::{NEEDS_MAX, too_many_needs};
use crate::host::store::Repository;
use crate::host::{Shared, content, functions, row};
use crate::{Document, Error, Need, Request, Result, Upstream};

/// The largest lock files have a few megabytes.
const BODY_BYTES_MAX: usize = 16 << 20;

impl Shared {
    pub(in crate::host) async fn relay(
        self: &Arc<Self>,
        repository: &Repository,
        request: Arc<Request>,
        body: Body,
    ) -> Result<Document> {
        let _permit = self.permits.acquire(format!("relays {repository}"), super::FETCHES_AT_ONCE).await;
        let body = read(&request, body).await?;
        let settings = self.settings(repository).await?;
        let url = settings.upstream.clone().unwrap_or_default();
        let mut upstream = Upstream { url, options: self.options(&settings), ..Upstream::default() };
        let remote = self.remote(repository, settings)?;
        for _ in 0..=NEEDS_MAX {
            let (relayed, body, given) = (Arc::clone(&request), body.clone(), upstream.clone());
            let need = match self.call(move |format| format.relay(&relayed, &body, &given)).await {
                Err(Error::Needs(need)) => *need,
                result => return result,
            };
            match (need, &remote) {
                (Need::Fetch(fetch), Some(remote)) => {
                    let answer = remote.document(&fetch, None).await;
                    remote.record("relays", &request.path, answer.as_ref().err());
                    upstream.fetched.insert(fetch.url, answer?.fetched);
                }
                (Need::Public(mut names), Some(remote)) => {
                    let catalog = self.catalog(repository).await?;
                    names.retain(|name| {
                        remote.is_public_among(name, |name| catalog.packages.contains_key(name))
                    });
                    upstream.public = Some(names.into_iter().collect());
                }
                (Need::Fetch(fetch), None) => drop(upstream.fetched.insert(fetch.url, None)),
                (Need::Public(_), None) => upstream.public = Some([].into()),
            }
        }
        Err(too_many_needs())
    }
}

async fn read(request: &Request, body: Body) -> Result<Bytes> {
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX)
        .await
        .map_err(|_| content::too_long(BODY_BYTES_MAX as u64))?;
    match request.header("content-encoding") {
        "" | "identity" => Ok(body),
        "gzip" => functions::blocking(move || row::gunzip(&body, BODY_BYTES_MAX).map(Bytes::from)).await,
        other => Err(Error::new(415, format!("a body may have gzip, but not {other:?}"))),
    }
}

//! What a clean-up asks a core, and how a plugin marks its deletions, and the writes that need no quota or create no repository.

use std::collections::HashMap;

use axum::body::Body;
use gossamer_keep::Ages;
use gossamer_keep::calls::{
    AGES_PATH, AgesPage, CLEAN_UP_HEADER, IF_EXISTS_HEADER, NO_CONTENT_HEADER, STATUS_PATH, Status,
};
use gossamer_oci::{Digest, RepositoryName};
use http::request::Builder;
use http::{HeaderMap, HeaderValue, Request};
use serde::de::DeserializeOwned;
use time::OffsetDateTime;

use super::{ClientError, RegistryClient, found, read};

/// Several times the largest page.
const ANSWER_BYTES_MAX: usize = 8 << 20;

tokio::task_local! {
    static STARTED: String;
    static NO_CONTENT: ();
    static IF_EXISTS: ();
}

/// `gossamer gc --undo` brings back all that `deleting` deletes, in one step.
pub(crate) fn undoable<F: Future>(deleting: F) -> impl Future<Output = F::Output> {
    STARTED.scope((OffsetDateTime::now_utc().unix_timestamp_nanos() / 1000).to_string(), deleting)
}

/// No quota refuses what `writing` stores. It is for indexes, settings and changes that add no content, without which
/// nobody could get out of a full quota.
#[doc(hidden)]
pub fn without_quota<F: Future>(writing: F) -> impl Future<Output = F::Output> {
    NO_CONTENT.scope((), writing)
}

/// Every client that `writing` uses is like [`RegistryClient::if_exists`].
pub(crate) fn if_exists<F: Future>(writing: F) -> impl Future<Output = F::Output> {
    IF_EXISTS.scope((), writing)
}

pub(super) fn mark_write(headers: &mut HeaderMap) {
    for (scope, name) in [(&NO_CONTENT, NO_CONTENT_HEADER), (&IF_EXISTS, IF_EXISTS_HEADER)] {
        if scope.try_with(|()| ()).is_ok() {
            headers.insert(name, HeaderValue::from_static("1"));
        }
    }
}

pub(super) fn marked(request: Builder) -> Builder {
    match STARTED.try_with(String::clone) {
        Ok(started) => request.header(CLEAN_UP_HEADER, started),
        Err(_) => request,
    }
}

impl RegistryClient {
    /// The ages of a part's files, by their manifests.
    #[doc(hidden)]
    pub async fn ages(&self, part: &RepositoryName) -> Result<HashMap<Digest, Ages>, ClientError> {
        let mut all = HashMap::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = self.of_clean_up::<AgesPage>(&format!("{AGES_PATH}{part}?after={after}")).await?;
            // What has no age counts as new.
            let page = page.unwrap_or_default();
            for (manifest, ages) in page.manifests {
                let manifest = manifest.parse().map_err(|_| ClientError::Nonsense("invalid digest"))?;
                all.entry(manifest).and_modify(|known| *known = ages.youngest(*known)).or_insert(ages);
            }
            next = page.next;
        }
        Ok(all)
    }

    /// None from the registry of a test.
    pub(crate) async fn clean_up_status(&self, part: &RepositoryName) -> Result<Option<Status>, ClientError> {
        self.of_clean_up(&format!("{STATUS_PATH}{part}")).await
    }

    async fn of_clean_up<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, ClientError> {
        let ask = || Request::get(path).body(Body::empty());
        let Some(answer) = found(self.as_plugin().ask(&ask).await?).await? else { return Ok(None) };
        let json = read(answer, ANSWER_BYTES_MAX).await?;
        serde_json::from_slice(&json)
            .map(Some)
            .map_err(|_| ClientError::Nonsense("not an answer about a clean-up"))
    }
}

//! What another Gossamer can list and other registries cannot, such as its images without a tag.

use anyhow::{Context as _, ensure};
use gossamer_egress::{RemoteRegistry, SendError, read};
use gossamer_oci::Digest;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::copy::succeeded;
use crate::command::answer::{items, text};

/// A guard has up to 1 MiB.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// In one repository.
const UNTAGGED_MAX: usize = 1_000_000;

/// The API of a source that is a Gossamer.
pub(super) struct Peer<'a>(pub(super) &'a RemoteRegistry);

impl Peer<'_> {
    /// None if the source does not show that to this login, or has no such thing.
    pub(super) async fn ask(&self, call: &str, query: &[(&str, &str)]) -> anyhow::Result<Option<Value>> {
        let mut url = self.0.base().join(&format!("/api/v1/{call}"))?;
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        let answer = match self.0.fetch(Method::GET, url.as_str(), |request| request).await {
            Err(SendError::Withheld { .. }) => return Ok(None),
            answer => answer?,
        };
        if matches!(answer.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)
        {
            return Ok(None);
        }
        let content = read(succeeded(answer).await?, ANSWER_BYTES_MAX).await?;
        Ok(Some(serde_json::from_slice(&content).context("the source's answer is invalid")?))
    }

    /// False also if the source does not say.
    pub(super) async fn is_administrator(&self) -> bool {
        let session = self.ask("session", &[]).await.ok().flatten().unwrap_or_default();
        session.get("may_administer") == Some(&Value::Bool(true))
    }

    /// None if the source does not show them to this login.
    pub(super) async fn untagged(&self, repository: &str) -> anyhow::Result<Option<Vec<Digest>>> {
        let mut all = Vec::<Digest>::new();
        loop {
            let after = all.last().map(Digest::to_string).unwrap_or_default();
            let query = [
                ("repository", repository),
                ("view", "untagged"),
                ("sort", "name"),
                ("after", after.as_str()),
            ];
            let Some(page) = self.ask("content/entries", &query).await? else { return Ok(None) };
            ensure!(page.get("is_partial") != Some(&Value::Bool(true)), "the source lists only a part");
            for entry in items(&page, "entries") {
                all.push(text(entry, "name").parse()?);
            }
            if page.get("next").is_none_or(Value::is_null) {
                return Ok(Some(all));
            }
            ensure!(all.last().is_some_and(|last| last.to_string() > after), "the source repeats a page");
            ensure!(all.len() <= UNTAGGED_MAX, "it has more than {UNTAGGED_MAX}");
        }
    }
}

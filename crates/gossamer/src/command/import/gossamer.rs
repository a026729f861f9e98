//! What another Gossamer can list and other registries cannot, such as its images without a tag.

use anyhow::{Context as _, ensure};
use futures::TryFutureExt as _;
use gossamer_egress::{RemoteRegistry, SendError, read};
use gossamer_oci::Digest;
use gossamer_oci::refusal::Code;
use gossamer_server::api::calls;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::copy::succeeded;
use super::report::Report;
use super::{Item, Work};
use crate::command::answer::{items, text};

/// A guard has up to 1 MiB.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// In one repository.
const UNTAGGED_MAX: usize = 1_000_000;

/// The API of a source that is a Gossamer.
pub(super) struct Peer<'a>(&'a RemoteRegistry);

impl<'a> Peer<'a> {
    /// None for another registry, which may answer anything at a path that it does not know.
    pub(super) async fn of(source: &'a RemoteRegistry) -> anyhow::Result<Option<Self>> {
        let unknown = "cannot tell whether the source is a Gossamer, whose guards would come along";
        let path = calls::FORMATS.path();
        let ask = || source.fetch(Method::GET, &path, |request| request);
        // Some servers hang up at a path that they do not know. If this one is away instead, the copy fails too.
        let Ok(answer) = ask().or_else(|_| ask()).await else { return Ok(None) };
        if answer.headers().contains_key(Code::HEADER) {
            return Ok(Some(Self(source)));
        }
        let status = answer.status();
        ensure!(!matches!(status.as_u16(), 429 | 502..=504), "{unknown}: it has answered {status}");
        let Ok(content) = read(answer, 1 << 20).await else { return Ok(None) };
        let formats: Value = serde_json::from_slice(&content).unwrap_or_default();
        Ok(formats.get("formats").is_some().then_some(Self(source)))
    }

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

    /// Deployments may have pinned them. A plugin's manifests without a tag are files that were deleted.
    pub(super) async fn add_untagged(&self, works: &mut [Work], report: &mut Report) {
        for Work { repository, items } in works {
            if repository.starts_with("artifacts/") || repository.contains("/gossamer.") {
                continue;
            }
            match self.untagged(repository).await {
                Ok(Some(digests)) => items.extend(digests.into_iter().map(Item::Untagged)),
                Ok(None) => {
                    report
                        .warnings
                        .push(format!("the source does not list the untagged images of {repository}"));
                }
                Err(error) => report.fail(repository, &error.context("cannot list its images without a tag")),
            }
            if report.has_given_up() {
                return;
            }
        }
    }

    async fn untagged(&self, repository: &str) -> anyhow::Result<Option<Vec<Digest>>> {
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

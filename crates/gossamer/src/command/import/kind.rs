//! Finds out which program the source is, and asks it for the images that the lists of every registry lack.

use anyhow::ensure;
use futures::TryFutureExt as _;
use gossamer_egress::{RemoteRegistry, read};
use gossamer_oci::refusal::Code;
use gossamer_server::api::calls;
use reqwest::{Method, Response};
use serde_json::Value;

use super::gossamer::Peer;
use super::harbor::{self, Harbor};
use super::report::Report;
use super::{Item, Work};

const ANSWER_BYTES_MAX: usize = 1 << 20;

pub(super) enum Kind<'a> {
    Gossamer(Peer<'a>),
    Harbor(Harbor<'a>),
    Other,
}

impl<'a> Kind<'a> {
    /// Another registry may answer anything at a path that it does not know.
    pub(super) async fn of(source: &'a RemoteRegistry) -> anyhow::Result<Self> {
        let Some(answer) = ask(source, &calls::FORMATS.path()).await? else { return Ok(Self::Other) };
        let has_code = answer.headers().contains_key(Code::HEADER);
        let content = read(answer, ANSWER_BYTES_MAX).await.unwrap_or_default();
        let formats: Value = serde_json::from_slice(&content).unwrap_or_default();
        if has_code || formats.get("formats").is_some() {
            return Ok(Self::Gossamer(Peer(source)));
        }
        let Some(answer) = ask(source, harbor::SYSTEM_PATH).await? else { return Ok(Self::Other) };
        let system = read(answer, ANSWER_BYTES_MAX).await.unwrap_or_default();
        Ok(Harbor::of(source, &system).map_or(Self::Other, Self::Harbor))
    }

    /// Deployments may have pinned them. A plugin's manifests without a tag are files that were deleted.
    pub(super) async fn add_untagged(&self, works: &mut [Work], report: &mut Report) {
        for Work { repository, items } in works {
            if repository.starts_with("artifacts/") || repository.contains("/gossamer.") {
                continue;
            }
            let listed = match self {
                Self::Gossamer(peer) => peer.untagged(repository).await,
                Self::Harbor(harbor) => harbor.untagged(repository).await,
                Self::Other => return,
            };
            match listed {
                Ok(Some(digests)) => items.extend(digests.into_iter().map(Item::Untagged)),
                Ok(None) => {
                    let warning =
                        format!("the source does not show this login the untagged images of {repository}");
                    report.warnings.push(warning);
                }
                Err(error) => report.fail(repository, &error.context("cannot list its images without a tag")),
            }
            if report.has_given_up() {
                return;
            }
        }
    }
}

/// None without an answer. Some servers hang up at a path that they do not know, and if this one is away, the copy fails too.
async fn ask(source: &RemoteRegistry, path: &str) -> anyhow::Result<Option<Response>> {
    let ask = || source.fetch(Method::GET, path, |request| request);
    let Ok(answer) = ask().or_else(|_| ask()).await else { return Ok(None) };
    let status = answer.status();
    ensure!(
        answer.headers().contains_key(Code::HEADER) || !matches!(status.as_u16(), 429 | 502..=504),
        "cannot tell whether the source is a Gossamer or a Harbor, from which more would come along: it has answered {status}"
    );
    Ok(Some(answer))
}

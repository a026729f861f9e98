//! The checks of a package format. They go through the core, so they are the same for every language.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use axum::body::Bytes;
use futures::future::try_join_all;
use reqwest::header::HeaderMap;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use super::Verdict;
use super::checks::{ODD, not_ours};
use super::repository::{Answer, Package, Repository};
use super::rig::{ANSWER_MAX, Rig};
use super::samples::{Sample, Samples, Upload};

/// The repository that `upload` fills, and later checks read.
pub(super) const FILLED: &str = "samples";

/// The checks that need samples, each with its name. They rely on `upload`.
pub(super) const WITH_SAMPLES: [(&str, Check); 9] = [
    ("download", Check::Download),
    ("repeat", Check::Repeat),
    ("cut off", Check::CutOff),
    ("refusals", Check::Refusals),
    ("order", Check::Order),
    ("concurrency", Check::Concurrency),
    ("lifecycle", Check::Lifecycle),
    ("reinspect", Check::Reinspect),
    ("empty disk", Check::EmptyDisk),
];

#[derive(Clone, Copy)]
pub(super) enum Check {
    Download,
    Repeat,
    CutOff,
    Refusals,
    Order,
    Concurrency,
    Lifecycle,
    Reinspect,
    EmptyDisk,
}

#[derive(Deserialize)]
pub(super) struct Description {
    pub(super) label: String,
    pub(super) commands: Vec<Value>,
    pub(super) proxy: bool,
}

/// None for a plugin that is no format.
pub(super) async fn describe(rig: &Rig) -> Option<Description> {
    let request = rig.api.request(Method::GET, &format!("/artifacts/{}/api/v1/doc/format", rig.plugin));
    rig.api.call(request.timeout(ANSWER_MAX)).await.ok().map(|answer| answer.typed)
}

/// No request within a repository makes a function fail.
pub(super) async fn odd_paths(rig: &Rig, samples: &Samples) -> anyhow::Result<Verdict> {
    let repository = Repository::new(rig, "odd");
    let known = samples.valid.iter().take(1).flat_map(|one| [&one.upload.path, &one.download, &one.index]);
    let paths: Vec<_> =
        ODD.into_iter().chain(["a", "a/", "a/b/c/d/e/f"]).chain(known.map(String::as_str)).collect();
    for method in [Method::GET, Method::PUT, Method::POST, Method::DELETE] {
        let body = Bytes::from(if method == Method::GET { "" } else { "{\"neither\": JSON" });
        for path in &paths {
            let request = Upload {
                method: method.clone(),
                path: (*path).to_owned(),
                headers: HeaderMap::new(),
                body: body.clone(),
            };
            let answer = repository.send(&request).await?;
            let is_deliberate = answer.status == StatusCode::NOT_IMPLEMENTED && !answer.lacks_function();
            ensure!(!answer.status.is_server_error() || is_deliberate, "{answer}");
        }
    }
    passed("no malformed request makes a function fail")
}

/// An index shows each upload as soon as that is acknowledged.
pub(super) async fn upload(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    let repository = Repository::new(rig, FILLED);
    for sample @ Sample { upload, index, shows, .. } in samples {
        ensure!(!repository.shows(sample).await?, "{index} shows {shows:?} before its upload");
        repository.send(upload).await?.successful()?;
        ensure!(repository.shows(sample).await?, "{index} does not show {shows:?} after its upload");
    }
    passed("each sample is in its index as soon as it is acknowledged")
}

impl Check {
    pub(super) async fn run(self, rig: &mut Rig, samples: &Samples) -> anyhow::Result<Verdict> {
        let Samples { valid, invalid, .. } = samples;
        match self {
            Self::Download => {
                Repository::new(rig, FILLED).ensure_has(valid).await?;
                passed("each sample comes back unchanged")
            }
            Self::Repeat => repeat(rig, valid).await,
            Self::CutOff => cut_off(rig, valid).await,
            Self::Refusals => refusals(rig, invalid).await,
            Self::Order => order(rig, valid).await,
            Self::Concurrency => concurrency(rig, valid).await,
            Self::Lifecycle => lifecycle(rig, valid).await,
            Self::Reinspect => reinspect(rig).await,
            Self::EmptyDisk => empty_disk(rig, valid).await,
        }
    }
}

async fn repeat(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    let repository = Repository::new(rig, FILLED);
    let before = repository.tags().await?;
    for sample in samples {
        let answer = repository.send(&sample.upload).await?;
        ensure!(answer.status.is_success() || answer.status.is_client_error(), "{answer}");
    }
    ensure!(repository.tags().await? == before, "the same uploads again have made other files");
    repository.ensure_has(samples).await?;
    passed("the same uploads again add and lose nothing")
}

async fn cut_off(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    if samples.iter().all(|sample| sample.is_opaque) {
        return skipped("all samples are `opaque`");
    }
    let repository = Repository::new(rig, "cut-off");
    for Sample { upload, .. } in samples.iter().filter(|sample| !sample.is_opaque) {
        // Without the padding of tar and the last line break of a text, which nothing needs.
        let last = upload.body.iter().rposition(|byte| !b"\0\r\n ".contains(byte)).unwrap_or(0);
        for length in [last, last / 2, 0] {
            let answer =
                repository.send(&Upload { body: upload.body.slice(..length), ..upload.clone() }).await?;
            let is_refused = answer.status.is_client_error() && !answer.body.trim_ascii().is_empty();
            ensure!(is_refused, "with {length} of {} bytes, {answer}; expected a refusal", upload.body.len());
        }
    }
    ensure!(repository.tags().await?.is_empty(), "a refused upload has left a file");
    passed("parts of uploads are refused with a reason, and leave nothing")
}

async fn refusals(rig: &Rig, invalid: &[(Upload, String)]) -> anyhow::Result<Verdict> {
    if invalid.is_empty() {
        return skipped("no sample has `refused`");
    }
    let repository = Repository::new(rig, FILLED);
    let before = repository.tags().await?;
    for (upload, reason) in invalid {
        let answer = repository.send(upload).await?;
        ensure!(
            answer.status.is_client_error() && answer.contains(reason),
            "{answer}; expected a refusal with {reason:?}"
        );
    }
    ensure!(repository.tags().await? == before, "a refused upload has left a file");
    passed("invalid samples are refused with their reasons, and leave nothing")
}

/// The search lists versions in the format's order, by which retention deletes.
async fn order(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    let (repository, mut known) = (Repository::new(rig, "order"), BTreeMap::<String, Vec<String>>::new());
    for sample in samples {
        repository.send(&sample.upload).await?.successful()?;
        for Package { name, versions } in repository.packages().await? {
            let has_risen = known.get(&name).is_none_or(|earlier| versions.starts_with(earlier));
            ensure!(has_risen, "{name} has the order {}, unlike its samples", versions.join(" < "));
            known.insert(name, versions);
        }
    }
    ensure!(!known.is_empty(), "the search finds no package");
    match known.iter().find(|(_, versions)| versions.len() > 1) {
        Some((name, versions)) => passed(&format!("the search finds {name} {}", versions.join(" < "))),
        None => skipped("no package has samples of two versions"),
    }
}

async fn concurrency(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    if samples.len() < 2 {
        return skipped("there is only one sample");
    }
    let repository = Repository::new(rig, "concurrent");
    for answer in try_join_all(samples.iter().map(|sample| repository.send(&sample.upload))).await? {
        answer.successful()?;
    }
    repository.ensure_has(samples).await?;
    passed("uploads at the same time lose none")
}

/// Files arrive and leave without `inspect`, so the indexes must follow from them alone.
async fn lifecycle(rig: &Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    let [filled, promoted, snapshot] =
        [FILLED, "promoted", "snapshot"].map(|name| Repository::new(rig, name));
    promoted.call(Method::POST, "promote", &[("from", Value::from(filled.name))]).await?;
    promoted.ensure_has(samples).await?;
    snapshot.call(Method::POST, "snapshot", &[("from", Value::from(promoted.name.as_str()))]).await?;
    for Package { name, .. } in promoted.packages().await? {
        promoted.call(Method::DELETE, "packages", &[("package", Value::from(name))]).await?;
    }
    for sample @ Sample { index, shows, .. } in samples {
        ensure!(!promoted.shows(sample).await?, "{index} shows {shows:?} after its package was deleted");
    }
    snapshot.ensure_has(samples).await?;
    passed("indexes follow a promotion, a snapshot and a deletion")
}

async fn reinspect(rig: &Rig) -> anyhow::Result<Verdict> {
    let answer =
        match Repository::new(rig, FILLED).call(Method::POST, "reinspect", &[("dry_run", true.into())]).await
        {
            Err(error) if error.downcast_ref().is_some_and(Answer::lacks_function) => {
                return passed("the format says that it lacks this optional function");
            }
            answer => answer?,
        };
    let outcome: Value = serde_json::from_slice(&answer.body)?;
    for (key, fault) in [("failed", "has failed for"), ("changed", "finds something else than `inspect` in")]
    {
        if let Some(first) = outcome.pointer(&format!("/{key}/0")) {
            bail!("`reinspect` {fault} {first}");
        }
    }
    passed("it finds the same as `inspect`")
}

async fn empty_disk(rig: &mut Rig, samples: &[Sample]) -> anyhow::Result<Verdict> {
    if !rig.is_ours() {
        return Ok(not_ours());
    }
    let before = Repository::new(rig, FILLED).indexes(samples).await?;
    // So that an index which has the time in seconds differs.
    tokio::time::sleep(Duration::from_secs(1)).await;
    rig.replace().await?;
    let repository = Repository::new(rig, FILLED);
    for ((before, after), Sample { index, .. }) in
        before.into_iter().zip(repository.indexes(samples).await?).zip(samples)
    {
        ensure!(
            before == after,
            "a new instance has another {index}: `render` may depend only on its arguments"
        );
    }
    repository.ensure_has(samples).await?;
    passed("a new instance has the same indexes at once")
}

pub(super) fn passed(detail: &str) -> anyhow::Result<Verdict> {
    Ok(Verdict::Passed(detail.to_owned()))
}

pub(super) fn skipped(reason: &str) -> anyhow::Result<Verdict> {
    Ok(Verdict::Skipped(reason.to_owned()))
}

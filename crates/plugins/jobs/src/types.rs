//! What clients send to the plugin and get from it.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use gossamer_jobs::check::Finding;
use gossamer_sdk::{Descriptor, Digest, Image, InvalidMediaType, RepositoryName};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

pub use crate::progress::{FinishedStep, StepOutcome};
pub use crate::record::{Run, State};

pub(crate) const PROJECT_TYPE: &str = "application/vnd.gossamer.jobs.project.v1+json";
pub(crate) const REQUIRES: &str = "dev.gossamer.access.requires";

/// The tag of [`ProjectName::pushed`] that is deployed.
pub const LATEST: &str = "latest";

/// The name under which a project is deployed: one component of a repository's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProjectName {
    name: String,
    pushed: RepositoryName,
    pub(crate) state: RepositoryName,
    pub(crate) runs: RepositoryName,
    pub(crate) authors: RepositoryName,
}

#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{0:?} cannot be the name of a deployed project: it has letters and digits, with single . _ or - between them, and is not `api`"
)]
pub struct InvalidProjectName(String);

/// `GET /artifacts/jobs/PROJECT`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The manifest of the project that runs.
    pub deployed: Option<Digest>,
    /// The principal whose rights limit the jobs that pushes start, if there are any.
    #[serde(default)]
    pub deployer: Option<String>,
    /// What became of the last push.
    pub last: Option<Verdict>,
    /// Why nothing starts at the moment.
    pub problem: Option<String>,
    /// When pushes were last missed, as the event log had been trimmed.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub missed_pushes_at: Option<OffsetDateTime>,
    pub jobs: Vec<Job>,
}

/// A project is accepted if there are no problems.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Verdict {
    pub manifest: Digest,
    pub problems: Vec<Finding>,
    pub warnings: Vec<Finding>,
    /// The slots that were due and had no run when it was accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<usize>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Job {
    pub name: String,
    pub interval: Option<String>,
    /// The first slot without a run.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub next: Option<OffsetDateTime>,
    /// The repositories whose pushes start it.
    pub on: Vec<String>,
    pub upstream: Vec<String>,
    #[serde(default)]
    pub paused: bool,
    /// The newest that does not wait.
    #[serde(default)]
    pub last_run: Option<Run>,
    /// The runs that have failed within a day, and the last slot if it has failed earlier.
    #[serde(default)]
    pub failed: usize,
    /// The runs that should have ended by now.
    #[serde(default)]
    pub overdue: usize,
    /// A sentence about each channel that keeps failing.
    #[serde(default)]
    pub undelivered: Vec<String>,
    /// The successful runs whose upstream has been replayed since.
    #[serde(default)]
    pub stale: usize,
    #[serde(default)]
    pub oldest_stale: Option<String>,
    #[serde(default)]
    pub sweep: Option<SweepStatus>,
}

/// How far the last sweep of a job has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SweepStatus {
    pub id: String,
    pub state: State,
    #[serde(with = "time::serde::rfc3339")]
    pub started_at: OffsetDateTime,
    /// The artifacts so far.
    pub found: usize,
    /// Whether all artifacts have been found.
    pub is_listed: bool,
    pub ended: usize,
    /// Those of the ended runs that have not succeeded.
    pub unsuccessful: usize,
    /// The repositories that match the job, but which its deployer or the plugin may not pull.
    pub unreadable: usize,
    #[serde(with = "time::serde::rfc3339::option")]
    pub next: Option<OffsetDateTime>,
}

/// The query of `GET /artifacts/jobs/PROJECT/runs`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Wanted {
    pub job: Option<String>,
    pub state: Option<State>,
    pub limit: Option<usize>,
    /// The `next` of the page before.
    pub after: Option<String>,
    /// The ID of a replay or sweep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The newest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Runs {
    pub runs: Vec<Run>,
    pub next: Option<String>,
    /// For a replay, the IDs of the runs that it leaves stale.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<String>,
    /// For a replay, how many runs it leaves to another that has queued them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queued_before: Option<usize>,
}

/// The body of `POST /artifacts/jobs/PROJECT/replay`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Replay {
    /// The ID of a run, or with `from` the name of a job.
    pub name: String,
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub from: Option<OffsetDateTime>,
    /// By default, now.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub to: Option<OffsetDateTime>,
    /// Also repeats the runs that depend on these.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub downstream: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

impl Runs {
    pub(crate) fn of(runs: Vec<Run>) -> Self {
        Self { runs, ..Self::default() }
    }
}

impl ProjectName {
    /// Where users push the project.
    pub fn pushed(&self) -> &RepositoryName {
        &self.pushed
    }

    /// The manifest with which a bundle of this digest and size is pushed. Each `time` makes it a new one.
    pub fn manifest(&self, bundle: (Digest, u64), time: &str) -> Result<bytes::Bytes, InvalidMediaType> {
        Ok(self
            .image(PROJECT_TYPE, Some(("application/json", bundle)))?
            .annotated("org.opencontainers.image.created", time)
            .manifest())
    }

    pub(crate) fn image(
        &self,
        kind: &str,
        layer: Option<(&str, (Digest, u64))>,
    ) -> Result<Image, InvalidMediaType> {
        let describe = |(media_type, (digest, size)): (&str, _)| {
            Ok(Descriptor {
                media_type: media_type.parse()?,
                digest,
                size,
                artifact_type: None,
                annotations: BTreeMap::new(),
            })
        };
        let layers = layer.into_iter().map(describe).collect::<Result<_, InvalidMediaType>>()?;
        Ok(Image {
            config_media_type: kind.parse()?,
            layers,
            annotations: BTreeMap::from([(REQUIRES.to_owned(), self.requirement())]),
        })
    }

    pub(crate) fn requirement(&self) -> String {
        format!("artifacts/jobs/{self}:deploy")
    }

    pub(crate) fn of_key(key: &str) -> Option<Self> {
        key.strip_prefix("artifacts/jobs/")?.parse().ok()
    }
}

impl FromStr for ProjectName {
    type Err = InvalidProjectName;

    /// Capitals count as small letters.
    fn from_str(text: &str) -> Result<Self, InvalidProjectName> {
        let name = text.to_ascii_lowercase();
        let part = |part| {
            let repository = format!("artifacts/jobs/{name}/{part}").parse().ok();
            repository
                .filter(|_| !name.contains('/') && name != "api")
                .ok_or_else(|| InvalidProjectName(text.to_owned()))
        };
        Ok(Self {
            pushed: part("project")?,
            state: part("state")?,
            runs: part("runs")?,
            authors: part("authors")?,
            name,
        })
    }
}

impl fmt::Display for ProjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

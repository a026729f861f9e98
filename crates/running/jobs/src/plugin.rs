//! Task and hook plugins. A plugin describes a kind of work: which image does it, which questions to ask the author of
//! a job, and what follows from the answers. It is a file ([`Declared`]) or a program ([`Program`]).

mod declared;
mod plugins;
mod program;
mod question;
pub(crate) mod wire;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Image, Name};
use gossamer_goplugin::host::{CallError, StartError};
use serde::Serialize;
use time::UtcDateTime;

use crate::assets::{Assets, InvalidAsset};
use crate::context::Instance;
use crate::document::InvalidDocument;
use crate::job::{Job, JobName};
use crate::project::Project;

pub use declared::Declared;
pub(crate) use plugins::declared_files;
pub use plugins::{Installed, Listed, Plugins};
pub use program::Program;
pub use question::{Answer, Question, Rules, SubQuestions};

/// The kind of a plugin, and of what it runs in a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The transformation of a job. Each job has one.
    Task,
    /// What runs before or after it.
    Hook,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is neither task nor hook")]
pub struct InvalidKind(String);

/// When a hook runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Before the task.
    Pre,
    /// After the task has succeeded.
    Post,
    /// After everything else, if something has failed.
    Fail,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is none of pre, post and fail")]
pub struct InvalidPhase(String);

/// How a plugin describes itself.
#[derive(Clone, Debug)]
pub struct Schema {
    pub name: Name,
    pub role: Role,
    pub description: String,
    pub image: Option<Image>,
    /// The command in the image. Without it, the image's own runs.
    pub command: Option<Vec<String>>,
    /// Where the image expects its secret.
    pub secret_path: Option<PathBuf>,
    /// How to run it, if the plugin's author has defined that.
    pub manifest: Option<Manifest>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    Task,
    Hook {
        phase: Phase,
        /// The hooks that run before this one, if a job has them.
        depends_on: Vec<String>,
    },
}

#[derive(Debug)]
pub enum Plugin {
    Declared(Declared),
    Program(Program),
}

/// Why a plugin cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PluginError {
    #[error("there is no {0} plugin called {1}: {2}")]
    Missing(Kind, Name, String),
    #[error("cannot read the plugin")]
    Read(#[source] std::io::Error),
    #[error("the plugin's file is invalid: {0}")]
    Invalid(InvalidDocument),
    #[error("cannot start the plugin")]
    Start(#[from] StartError),
    #[error("the plugin's schema is invalid: {0}")]
    Schema(String),
    #[error("{method} failed")]
    Call { method: String, source: Box<CallError> },
    #[error("{method} did not answer in time")]
    Late { method: String },
    #[error("the plugin's assets are invalid")]
    Assets(#[from] InvalidAsset),
}

// === impl Plugin ===

impl Plugin {
    pub fn schema(&self) -> &Schema {
        match self {
            Self::Declared(plugin) => plugin.schema(),
            Self::Program(plugin) => plugin.schema(),
        }
    }

    /// The schema for the version that a job asks for.
    ///
    /// # Errors
    ///
    /// The plugin has no such version.
    pub(crate) fn schema_at(&self, version: Option<&str>) -> Result<&Schema, PluginError> {
        let Some(version) = version.filter(|version| *version != "default") else { return Ok(self.schema()) };
        let found = if let Self::Declared(plugin) = self { plugin.version(version) } else { None };
        found.ok_or_else(|| {
            PluginError::Schema(format!(
                "{} has no version {version:?} in plugin_versions",
                self.schema().name
            ))
        })
    }

    /// Returns what to ask the author of `job`.
    ///
    /// # Errors
    ///
    /// See [`PluginError`], as for all methods.
    pub async fn questions(&self, job: &JobName) -> Result<Vec<Question>, PluginError> {
        match self {
            Self::Declared(plugin) => Ok(plugin.questions().to_vec()),
            Self::Program(plugin) => plugin.questions(job).await,
        }
    }

    /// Returns why `answer` cannot be accepted, if so.
    pub async fn complaint(&self, answer: &Answer) -> Result<Option<String>, PluginError> {
        match self {
            Self::Declared(_) => Ok(answer.question.rules.complaint(&answer.value)),
            Self::Program(plugin) => plugin.complaint(answer).await,
        }
    }

    /// Returns the configuration that follows from `answers`. Hooks are given the task's, too.
    pub(crate) async fn default_config(
        &self,
        answers: &[Answer],
        task: &[(String, String)],
    ) -> Result<Vec<(String, String)>, PluginError> {
        match self {
            Self::Declared(plugin) => Ok(plugin.default_config(answers)),
            Self::Program(plugin) => plugin.default_config(answers, task).await,
        }
    }

    /// Returns the files that a new job gets. For tasks only. With `dry_run`, answers may be missing.
    pub(crate) async fn default_assets(
        &self,
        answers: &[Answer],
        dry_run: bool,
    ) -> Result<Assets, PluginError> {
        match self {
            Self::Declared(plugin) => Ok(plugin.default_assets().clone()),
            Self::Program(plugin) => plugin.default_assets(answers, dry_run).await,
        }
    }

    /// Returns the files of one run of `job`. Their templates are filled in later.
    pub(crate) async fn compile_assets(&self, job: &Job, instance: &Instance) -> Result<Assets, PluginError> {
        match self {
            Self::Declared(_) => Ok(job.assets.clone()),
            Self::Program(plugin) => plugin.compile_assets(job, instance).await,
        }
    }

    /// Returns what `job` writes to, such as a table. Empty if the plugin does not know.
    pub async fn destination(&self, job: &Job) -> Result<String, PluginError> {
        match self {
            Self::Declared(plugin) => Ok(plugin.destination(&job.task.config)),
            Self::Program(plugin) => plugin.destination(job).await,
        }
    }

    /// Returns the destinations that `job` reads from.
    pub async fn dependencies(&self, job: &Job, project: &Project) -> Result<Vec<String>, PluginError> {
        match self {
            Self::Declared(_) => Ok(Vec::new()),
            Self::Program(plugin) => plugin.dependencies(job, project).await,
        }
    }
}

// === impl PluginError ===

impl PluginError {
    /// Returns whether the plugin does not know the method, as plugins of another generation.
    fn is_unimplemented(&self) -> bool {
        let Self::Call { source, .. } = self else { return false };
        matches!(&**source, CallError::Status(status) if status.code() == tonic::Code::Unimplemented)
    }
}

// === impl Role, Kind, Phase ===

impl Role {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Task => Kind::Task,
            Self::Hook { .. } => Kind::Hook,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Task => "task",
            Self::Hook => "hook",
        })
    }
}

impl FromStr for Kind {
    type Err = InvalidKind;

    fn from_str(text: &str) -> Result<Self, InvalidKind> {
        match text.to_ascii_lowercase().as_str() {
            "task" => Ok(Self::Task),
            "hook" => Ok(Self::Hook),
            _ => Err(InvalidKind(text.to_owned())),
        }
    }
}

impl FromStr for Phase {
    type Err = InvalidPhase;

    fn from_str(text: &str) -> Result<Self, InvalidPhase> {
        match text.to_ascii_lowercase().as_str() {
            "pre" => Ok(Self::Pre),
            "post" => Ok(Self::Post),
            "fail" => Ok(Self::Fail),
            _ => Err(InvalidPhase(text.to_owned())),
        }
    }
}

/// Returns `time` as jobs and their plugins expect it.
pub(crate) fn rfc3339(time: UtcDateTime) -> String {
    // Only years beyond 9999 have no such form.
    time.truncate_to_second().format(&time::format_description::well_known::Rfc3339).unwrap_or_default()
}

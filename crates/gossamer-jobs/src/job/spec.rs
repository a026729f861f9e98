//! A job with all that later versions of the format have added, and with its project.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_drivers::manifest::{Name, Problem};
use time::UtcDateTime;

use super::{Job, Trigger, defaults, read};
use crate::document::{self, Checked, InvalidDocument};
use crate::plugin::Kind;
use crate::project::Project;
use crate::window::{Calendar, Period};

/// The longest pause between two attempts.
const DELAY_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Everything that a run of a job depends on, but its plugins.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Spec {
    pub job: Job,
    pub project: Project,
    pub version: u8,
    pub retry: Retry,
    /// The versions of plugins that the job asks for.
    pub plugin_versions: BTreeMap<(Kind, Name), String>,
    /// The pushes that start it.
    pub on: Option<Trigger>,
    /// Without one, only pushes start it, and the job has a daily schedule for its windows alone.
    pub has_schedule: bool,
    /// In place of the job's window.
    pub(crate) window: Option<Calendar>,
}

/// `behavior.retry`, for each step of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retry {
    pub count: u32,
    pub delay: Duration,
    pub exponential_backoff: bool,
}

impl Spec {
    /// Parses `job.yaml`, followed by the files `this.yaml` whose defaults it inherits, the nearest first.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with it, each with its path.
    pub fn read(
        texts: &[&str],
        files: impl IntoIterator<Item = (String, String)>,
        project: &Project,
    ) -> Result<Checked<Self>, InvalidDocument> {
        Self::with_presets(texts, files, (project, &BTreeMap::new()))
    }

    pub(crate) fn with_presets(
        texts: &[&str],
        files: impl IntoIterator<Item = (String, String)>,
        around: (&Project, &BTreeMap<String, Calendar>),
    ) -> Result<Checked<Self>, InvalidDocument> {
        let nodes = texts.iter().map(|text| document::parse(text)).collect::<Result<Vec<_>, _>>()?;
        let merged = nodes
            .into_iter()
            .reduce(defaults::inherit)
            .ok_or_else(|| InvalidDocument::whole("there is no file"))?;
        document::read_node(merged, |place, node| read::spec(place, node, files, around))
    }

    /// A job of version 1.
    pub fn new(project: Project, job: Job) -> Self {
        Self {
            job,
            project,
            version: 1,
            retry: Retry::default(),
            plugin_versions: BTreeMap::new(),
            on: None,
            has_schedule: true,
            window: None,
        }
    }

    /// The time that a run covers. `None` if that is beyond the calendar.
    pub fn period(&self, scheduled_at: UtcDateTime) -> Option<Period> {
        match &self.window {
            Some(window) => window.period(scheduled_at, &self.job.schedule.interval),
            None => self.job.window.period(scheduled_at),
        }
    }
}

impl Checked<Spec> {
    pub(crate) fn into_job(self) -> Result<Checked<Job>, InvalidDocument> {
        let Self {
            value: Spec { job, version, retry, plugin_versions, window, on, has_schedule, .. },
            mut warnings,
        } = self;
        let problem = |path: &str, reason: String| Problem { path: path.to_owned(), reason };
        if window.is_some() {
            let reason =
                format!("version {version} is not known to `Job`, nor are presets; read it as a `Spec`");
            return Err(InvalidDocument { problems: vec![problem("version", reason)] });
        }
        if !has_schedule {
            return Err(InvalidDocument { problems: vec![problem("schedule", "is missing".to_owned())] });
        }
        let lost = [
            (retry != Retry::default(), "behavior.retry"),
            (!plugin_versions.is_empty(), "task.version"),
            (on.is_some(), "on"),
        ];
        warnings.extend(
            lost.into_iter()
                .filter(|(is_set, _)| *is_set)
                .map(|(_, path)| problem(path, "has no effect without its `Spec`".to_owned())),
        );
        Ok(Checked { value: job, warnings })
    }
}

impl Retry {
    /// The pause after so many attempts.
    pub(crate) fn pause(&self, attempts: u32) -> Duration {
        gossamer_failure::backoff(
            self.delay,
            DELAY_MAX,
            if self.exponential_backoff { attempts.saturating_sub(1) } else { 0 },
        )
    }
}

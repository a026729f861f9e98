//! A job with all that later versions of the format have added, and with its project.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use gossamer_drivers::manifest::{Name, Problem};
use time::UtcDateTime;

use super::notify::Notify;
use super::{Job, Resources, Trigger, defaults, read};
use crate::document::{self, Checked, InvalidDocument};
use crate::plugin::Kind;
use crate::project::Project;
use crate::window::{Calendar, Period, Truncation, zoned};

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
    /// `behavior.concurrency`: the most runs of the job at a time.
    pub concurrency: Option<NonZeroU16>,
    /// `project.concurrency` in the project's file: the most runs of all its jobs at a time.
    pub project_concurrency: Option<NonZeroU16>,
    /// `behavior.timeout`, for a whole run.
    pub timeout: Option<Duration>,
    /// `behavior.fail_hooks_timeout`: the hooks for failures have this time together, in place of `timeout`.
    pub(crate) fail_hooks_timeout: Option<Duration>,
    /// `behavior.hooks_get_task_secrets`.
    pub(crate) hooks_get_task_secrets: bool,
    pub resources: Resources,
    /// `metadata.kubernetes.service_account`.
    pub service_account: Option<String>,
    pub notify: Notify,
    /// In place of the job's window.
    pub(crate) window: Option<Calendar>,
    /// Whether the job's window has an empty `truncate_to`, which its type cannot say.
    pub(crate) is_untruncated: bool,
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
        let own = nodes.first().map(defaults::window_keys).unwrap_or_default();
        let merged = nodes
            .into_iter()
            .reduce(defaults::inherit)
            .ok_or_else(|| InvalidDocument::whole("there is no file"))?;
        let warnings = defaults::unlike_optimus(&own, &merged);
        let mut spec = document::read_node(merged, |place, node| read::spec(place, node, files, around))?;
        spec.warnings.extend(warnings);
        Ok(spec)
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
            concurrency: None,
            project_concurrency: None,
            timeout: None,
            fail_hooks_timeout: None,
            hooks_get_task_secrets: true,
            resources: Resources::default(),
            service_account: None,
            notify: Notify::default(),
            window: None,
            is_untruncated: false,
        }
    }

    /// Takes an empty `truncate_to` of version 1 for an absent one, as 0.1.0 did.
    pub fn truncate_by_default(&mut self) {
        self.is_untruncated = false;
    }

    /// The time that a run covers. `None` if that is beyond the calendar.
    pub fn period(&self, scheduled_at: UtcDateTime) -> Option<Period> {
        let interval = &self.job.schedule.interval;
        let window = &self.job.window;
        match &self.window {
            Some(calendar) => calendar.period(scheduled_at, interval),
            None if self.is_untruncated => {
                zoned::period(scheduled_at, interval, false, |time| window.untruncated(time))
            }
            None => {
                let is_by_day = window.truncate_to != Truncation::Hour;
                zoned::period(scheduled_at, interval, is_by_day, |time| window.period(time))
            }
        }
    }
}

impl Checked<Spec> {
    pub(crate) fn into_job(self) -> Result<Checked<Job>, InvalidDocument> {
        let notifies = self.value.notify != Notify::default();
        let Self {
            value:
                Spec {
                    job,
                    version,
                    retry,
                    plugin_versions,
                    window,
                    on,
                    has_schedule,
                    concurrency,
                    timeout,
                    fail_hooks_timeout,
                    hooks_get_task_secrets,
                    resources,
                    service_account,
                    is_untruncated,
                    ..
                },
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
        if is_untruncated {
            warnings.push(problem("task.window.truncate_to", "is d without its `Spec`".to_owned()));
        }
        let lost = [
            (retry != Retry::default(), "behavior.retry"),
            (!plugin_versions.is_empty(), "task.version"),
            (on.is_some(), "on"),
            (notifies, "behavior.notify"),
            (concurrency.is_some(), "behavior.concurrency"),
            (timeout.is_some(), "behavior.timeout"),
            (fail_hooks_timeout.is_some(), "behavior.fail_hooks_timeout"),
            (!hooks_get_task_secrets && !job.hooks.is_empty(), "behavior.hooks_get_task_secrets"),
            (resources != Resources::default() || service_account.is_some(), "metadata"),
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

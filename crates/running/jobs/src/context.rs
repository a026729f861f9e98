//! The context of a run: the variables and files that a task or hook gets.
//!
//! ```text
//! instance: DSTART, DEND …  ∪  project: GLOBAL__X  ─► the task's configuration ─► for a task, its variables
//!                                        └── ∪ TASK__X ─► the hook's configuration ─► for a hook, its variables
//! ```

use std::collections::BTreeMap;

use gossamer_drivers::manifest::Name;
use gossamer_gotime::{Civil, Zone, layout};
use serde::Deserialize;
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcDateTime};

use crate::assets::Assets;
use crate::job::{Job, Spec, Unit};
use crate::plugin::{Kind, rfc3339};
use crate::project::Project;
use crate::template::{self, Values};
use crate::window::{Calendar, Period};

#[cfg(test)]
mod tests;

/// One run of a job, as all its tasks and hooks see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub scheduled_at: UtcDateTime,
    pub data: Vec<Datum>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Datum {
    pub name: String,
    pub value: String,
    pub kind: DatumKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatumKind {
    Variable,
    File,
}

/// The instances of a job by the time for which they are scheduled.
#[derive(Clone, Debug, Default)]
pub struct Instances(BTreeMap<UtcDateTime, Instance>);

/// What a task or hook gets. Its configuration is in the variables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Context {
    pub envs: BTreeMap<String, String>,
    pub files: BTreeMap<String, String>,
}

/// Identifies the task of a job, or one of its hooks. A task and a hook can have the same name.
#[derive(Clone, Copy)]
pub(crate) struct UnitId<'a> {
    pub(crate) kind: Kind,
    pub(crate) name: &'a Name,
}

/// Why there is no context.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContextError {
    #[error("{job} has no hook called {hook}")]
    NoHook { job: String, hook: Name },
    #[error("{path}: {reason}")]
    Template { path: String, reason: String },
}

/// What the variables of a task are called in the templates and the context of hooks.
const TASK_PREFIX: &str = "TASK__";

/// The most instances that are kept. A run needs one; others are asked for by hand.
const INSTANCES_MAX: usize = 1000;

// === impl Instance ===

impl Instance {
    /// Creates the run of `job` that is scheduled at `scheduled_at` and begins `now`. `destination` is what it writes
    /// to. `None` if the time is beyond the calendar.
    pub fn new(job: &Job, destination: String, scheduled_at: UtcDateTime, now: UtcDateTime) -> Option<Self> {
        Self::of(&Spec::new(Project::unnamed(), job.clone()), destination, scheduled_at, now)
    }

    /// Like [`new`](Self::new), for every version.
    pub fn of(spec: &Spec, destination: String, scheduled_at: UtcDateTime, now: UtcDateTime) -> Option<Self> {
        let period = spec.period(scheduled_at)?;
        let interval = &spec.job.schedule.interval;
        let clock = spec.window.as_ref().and_then(Calendar::location).or(interval.window_clock());
        let zone = clock.map(|clock| clock.zone.clone()).unwrap_or_default();
        let mut instance = Self::covering((period, &zone), destination, scheduled_at, now)?;
        if spec.version >= 3 {
            let day = |time, zone| written(time, zone, "2006-01-02");
            instance.data.extend([
                variable("START_DATE", day(period.start, &zone)?),
                variable("END_DATE", day(period.end, &zone)?),
                variable("SCHEDULE_TIME", rfc3339(scheduled_at)),
                variable(
                    "SCHEDULE_DATE",
                    crate::job::format_date(interval.local_times(scheduled_at)?.1.date()),
                ),
            ]);
        }
        Some(instance)
    }

    fn covering(
        (period, zone): (Period, &Zone),
        destination: String,
        scheduled_at: UtcDateTime,
        now: UtcDateTime,
    ) -> Option<Self> {
        let data = vec![
            variable("EXECUTION_TIME", rfc3339(now)),
            variable("DSTART", written(period.start, zone, layout::named("RFC3339"))?),
            variable("DEND", written(period.end, zone, layout::named("RFC3339"))?),
            variable("JOB_DESTINATION", destination),
        ];
        Some(Self { scheduled_at, data })
    }

    /// Returns what the configuration of a task can refer to, besides secrets.
    pub(crate) fn values(&self, project: &Project) -> Values {
        let own = self
            .all(DatumKind::Variable)
            .into_iter()
            .flat_map(|(name, value)| [(format!("inst.{name}"), value.clone()), (name, value)]);
        own.chain(project.values()).collect()
    }

    /// From `DSTART` to `DEND`.
    pub(crate) fn period(&self) -> Option<Period> {
        let variables = self.all(DatumKind::Variable);
        let time = |name: &str| OffsetDateTime::parse(variables.get(name)?, &Rfc3339).ok()?.checked_to_utc();
        Some(Period { start: time("DSTART")?, end: time("DEND")? })
    }

    fn all(&self, kind: DatumKind) -> Values {
        let data = self.data.iter().filter(|datum| datum.kind == kind);
        data.map(|datum| (datum.name.clone(), datum.value.clone())).collect()
    }
}

pub(crate) fn variable(name: &str, value: String) -> Datum {
    Datum { name: name.to_owned(), value, kind: DatumKind::Variable }
}

fn written(time: UtcDateTime, zone: &Zone, layout: &str) -> Option<String> {
    let (offset, name) = zone.at(time.unix_timestamp()).ok()?;
    Some(layout::format(layout, &Civil::of(time.unix_timestamp() + offset, 0).ok()?, offset, name))
}

// === impl Instances ===

impl Instances {
    /// Registers what a task or hook is about to do. A task begins a new instance. A hook takes part in the one that
    /// there is, so that all hooks after a task see the same values.
    pub fn register(&mut self, kind: Kind, new: Instance) -> Instance {
        if !self.0.contains_key(&new.scheduled_at) && self.0.len() >= INSTANCES_MAX {
            self.0.pop_first();
        }
        let scheduled_at = new.scheduled_at;
        let kept = match kind {
            Kind::Task => None,
            Kind::Hook => self.0.remove(&scheduled_at),
        };
        let instance = kept.unwrap_or(new);
        self.0.insert(scheduled_at, instance.clone());
        instance
    }
}

// === impl Context ===

impl Context {
    /// Creates the context of the task of `job`, or of the hook called `name`. `assets` are those that the task's
    /// plugin has compiled.
    ///
    /// # Errors
    ///
    /// There is no such hook, or a template cannot be filled in.
    pub fn new(
        (project, job): (&Project, &Job),
        (kind, name): (Kind, &Name),
        instance: &Instance,
        assets: &Assets,
    ) -> Result<Self, ContextError> {
        Self::filled(job, UnitId { kind, name }, instance, assets, instance.values(project))
    }

    /// Like [`Context::new`], with these values for the templates.
    pub(crate) fn filled(
        job: &Job,
        UnitId { kind, name }: UnitId<'_>,
        instance: &Instance,
        assets: &Assets,
        mut values: Values,
    ) -> Result<Self, ContextError> {
        let task = configuration("task.config", &job.task, &values)?;
        let prefixed = |prefix: &str| {
            task.iter().map(|(name, value)| (format!("{prefix}{name}"), value.clone())).collect::<Values>()
        };
        values.extend([TASK_PREFIX, "task."].into_iter().flat_map(prefixed));
        let mut envs = prefixed(if kind == Kind::Hook { TASK_PREFIX } else { "" });
        if kind == Kind::Hook {
            let hook = job
                .hook(name)
                .ok_or_else(|| ContextError::NoHook { job: job.name.to_string(), hook: name.clone() })?;
            envs.extend(configuration(&format!("hooks.{name}.config"), hook, &values)?);
        }
        envs.extend(instance.all(DatumKind::Variable));
        let mut files = instance.all(DatumKind::File);
        files.extend(assets.iter().map(|(name, content)| (name.to_owned(), content.to_owned())));
        let files = template::render_files(&files, &values);
        let files = files.map_err(|reason| ContextError::Template { path: "asset".to_owned(), reason })?;
        Ok(Self { envs, files })
    }

    /// Keeps what is the same in `other`, and returns the rest.
    pub(crate) fn split_off_differences(&mut self, other: &Self) -> Self {
        let split = |own: &mut Values, other: &Values| {
            let different;
            (*own, different) =
                std::mem::take(own).into_iter().partition(|(name, value)| other.get(name) == Some(value));
            different
        };
        Self { envs: split(&mut self.envs, &other.envs), files: split(&mut self.files, &other.files) }
    }
}

/// Returns the configuration of `unit` with its templates filled in.
fn configuration(path: &str, unit: &Unit, values: &Values) -> Result<Values, ContextError> {
    let render = |(name, value): &(String, String)| match template::render(value, values) {
        Ok(value) => Ok((name.clone(), value)),
        Err(reason) => Err(ContextError::Template { path: format!("{path}.{name}"), reason }),
    };
    unit.config.iter().map(render).collect()
}

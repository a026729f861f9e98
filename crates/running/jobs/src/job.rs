//! The specification of a job: what its author writes into `job.yaml`.

mod defaults;
mod metadata;
pub mod notify;
mod read;
mod spec;
mod trigger;
pub(crate) mod write;

#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

use gossamer_drivers::manifest::Name;
use time::Date;
use time::format_description::StaticFormatDescription;
use time::macros::format_description;

use crate::assets::Assets;
use crate::document::{Checked, InvalidDocument};
use crate::interval::Interval;
use crate::project::Project;
use crate::window::Window;

pub use metadata::{Amounts, Resources};
pub use spec::{Retry, Spec};
pub use trigger::Trigger;

/// What to run, when, and on which data.
#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    pub name: JobName,
    pub owner: String,
    pub description: String,
    pub schedule: Schedule,
    pub behavior: Behavior,
    pub task: Unit,
    pub window: Window,
    pub assets: Assets,
    pub labels: Vec<(String, String)>,
    pub dependencies: Vec<Dependency>,
    pub hooks: Vec<Unit>,
}

/// 3 to 1024 letters, digits, `-`, `_` and `.`, beginning with a letter or digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobName(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not the name of a job: 3 to 1024 letters, digits, '-', '_' and '.', beginning with a letter or digit"
)]
pub struct InvalidJobName(String);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub start_date: Date,
    pub end_date: Option<Date>,
    pub interval: Interval,
}

/// For deployed jobs. `gossamer job run` runs a job once, whatever it says here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Behavior {
    pub depends_on_past: bool,
    pub catch_up: bool,
}

/// A task or hook, with its configuration in the order of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unit {
    pub name: Name,
    pub config: Vec<(String, String)>,
}

/// A job that must have run before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    pub job: String,
    pub kind: DependencyKind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DependencyKind {
    /// A job of the same project.
    #[default]
    Intra,
    /// A job of another project.
    Inter,
    /// Something that no project knows.
    Extra,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is none of intra, inter and extra")]
pub struct InvalidDependencyKind(String);

const DATE: StaticFormatDescription = format_description!("[year]-[month]-[day]");

/// The version whose meaning a [`Job`] has by itself.
const VERSION: &str = "1";

// === impl Job ===

impl Job {
    /// Parses `job.yaml` of version 1; [`Spec::read`] takes all. `files` are those in the directory `assets` beside it.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with it, each with its path.
    pub fn from_yaml(
        text: &str,
        files: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Checked<Self>, InvalidDocument> {
        Spec::read(&[text], files, &Project::unnamed())?.into_job()
    }

    /// Returns `job.yaml`. The assets are not in it: they are files beside it.
    pub(crate) fn to_yaml(&self) -> String {
        write::job(self)
    }

    pub fn hook(&self, name: &Name) -> Option<&Unit> {
        self.hooks.iter().find(|hook| hook.name == *name)
    }
}

/// Parses a date of a specification, such as `2021-05-25`.
pub(crate) fn parse_date(text: &str) -> Result<Date, String> {
    Date::parse(text, DATE).map_err(|_| format!("{text:?} is not a date, such as 2021-05-25"))
}

/// Returns why `owner` cannot be the owner of a job, if so.
pub(crate) fn check_owner(owner: &str) -> Result<(), String> {
    let is_valid = (3..=1024).contains(&owner.chars().count());
    if is_valid { Ok(()) } else { Err("must have 3 to 1024 letters, such as a mail address".to_owned()) }
}

/// Returns `date` as in specifications: `2021-05-25`.
pub(crate) fn format_date(date: Date) -> String {
    // Only years beyond 9999 have no such form.
    date.format(DATE).unwrap_or_default()
}

// === impl Schedule ===

impl Schedule {
    /// The first moment of the first day, in the zone of the interval.
    pub fn start(&self) -> time::UtcDateTime {
        let midnight = self.start_date.midnight().as_utc();
        let first = self.interval.clock().first(midnight.unix_timestamp());
        time::UtcDateTime::from_unix_timestamp(first).unwrap_or(midnight)
    }

    /// Whether a time lies on a day from the first to the last, in the zone of the interval.
    pub fn includes(&self, time: time::UtcDateTime) -> bool {
        self.interval.local_times(time).is_some_and(|(first, last)| {
            self.start_date <= last.date() && self.end_date.is_none_or(|end| first.date() <= end)
        })
    }
}

// === impl JobName ===

impl JobName {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for JobName {
    type Err = InvalidJobName;

    fn from_str(text: &str) -> Result<Self, InvalidJobName> {
        let letters = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        if !letters || text.starts_with(['-', '_', '.']) || !(3..=1024).contains(&text.len()) {
            return Err(InvalidJobName(text.to_owned()));
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// === impl DependencyKind ===

impl FromStr for DependencyKind {
    type Err = InvalidDependencyKind;

    fn from_str(text: &str) -> Result<Self, InvalidDependencyKind> {
        match text {
            "intra" => Ok(Self::Intra),
            "inter" => Ok(Self::Inter),
            "extra" => Ok(Self::Extra),
            _ => Err(InvalidDependencyKind(text.to_owned())),
        }
    }
}

impl fmt::Display for DependencyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Intra => "intra",
            Self::Inter => "inter",
            Self::Extra => "extra",
        })
    }
}

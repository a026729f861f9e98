//! What operators have planned for the versions of one plugin.

use semver::Version;
use serde::{Deserialize, Serialize};

use super::slice::Percent;
use super::{Command, Versions};

/// The plan of one plugin. Saved on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Plan {
    /// The version to follow, or `None` for the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<Version>,
    /// The version that was followed before. A rollback returns to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<Version>,
    /// This version is evaluated in addition to the active one and decides nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shadow: Option<Version>,
    /// This version decides for a slice of the repositories.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<Canary>,
    /// How the last canary ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<Ended>,
}

/// A version that decides for a slice of the repositories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Canary {
    pub version: Version,
    pub percent: Percent,
    #[serde(default)]
    pub guard: Guard,
}

/// When a canary ends automatically. Its shares are compared with those of the active version in the same window, so
/// that a registry or a plugin that fails for everyone does not end it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Guard {
    /// The length of the window in which requests count, in milliseconds.
    pub window_ms: u64,
    /// The canary is not judged on fewer requests than this.
    pub requests_min: u64,
    /// By how many percentage points the canary's share of failed evaluations may exceed the active version's.
    pub evaluation_failures_percent_max: u8,
    /// By how many percentage points the canary's share of 5xx responses may exceed the active version's.
    pub server_errors_percent_max: u8,
    /// Whether requests without credentials count. In a public registry they may be all there are, but then anybody can
    /// end the canary.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub counts_anonymous: bool,
    /// The canary is promoted after this time, in milliseconds, if it has not been ended. If absent, only an operator
    /// promotes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promote_after_ms: Option<u64>,
}

impl Default for Guard {
    fn default() -> Self {
        Self {
            window_ms: 60_000,
            requests_min: 20,
            evaluation_failures_percent_max: 1,
            server_errors_percent_max: 5,
            counts_anonymous: false,
            promote_after_ms: None,
        }
    }
}

/// How a canary ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    pub version: Version,
    pub verdict: Verdict,
    /// Who or what ended it.
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Promoted,
    RolledBack,
}

/// Why an operator's command cannot be carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unwanted {
    #[error("version {0} is not admitted here")]
    NotAdmitted(Version),
    #[error("version {0} is the active one; pin the version to compare it with first")]
    IsActive(Version),
    #[error("no version is active, so there is nothing to compare with")]
    NothingActive,
    #[error("there is no canary to promote")]
    NoCanary,
    #[error("there is neither a canary nor an earlier version to go back to")]
    NowhereToGo,
}

// === impl Plan ===

impl Plan {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// All versions that the plan names.
    pub fn versions(&self) -> impl Iterator<Item = &Version> {
        let canary = self.canary.as_ref().map(|canary| &canary.version);
        self.pin.iter().chain(&self.previous).chain(&self.shadow).chain(canary)
    }

    /// Applies `command` to the plan.
    pub(super) fn change(mut self, command: Command, versions: &Versions) -> Result<Self, Unwanted> {
        match command {
            Command::Pin(version) => {
                admitted(&version, versions)?;
                // A pin decides for all repositories, so the canary is over.
                (self.canary, self.ended) = (None, None);
                self.follow(version, versions.active.clone());
            }
            Command::Unpin => self.pin = None,
            Command::Shadow(version) => {
                beside(&version, versions)?;
                self.shadow = Some(version);
            }
            Command::Unshadow => self.shadow = None,
            Command::Canary(canary) => {
                // The active version must not change while the two are compared.
                let active = beside(&canary.version, versions)?.clone();
                self.pin = Some(active);
                self.canary = Some(canary);
                self.ended = None;
            }
            Command::Promote if self.canary.is_none() => return Err(Unwanted::NoCanary),
            Command::Promote => return Ok(self.promoted("an operator asked for it".to_owned())),
            Command::Rollback { reason } if self.canary.is_some() => return Ok(self.rolled_back(reason)),
            Command::Rollback { reason } => {
                let previous = self.previous.take().ok_or(Unwanted::NowhereToGo)?;
                let promoted =
                    self.ended.take().filter(|ended| Some(&ended.version) == versions.active.as_ref());
                self.ended = promoted.map(|ended| Ended { verdict: Verdict::RolledBack, reason, ..ended });
                self.follow(previous, versions.active.clone());
            }
        }
        Ok(self)
    }

    pub(super) fn promoted(mut self, reason: String) -> Self {
        if let Some(Canary { version, .. }) = self.canary.take() {
            let before = self.pin.take();
            self.follow(version.clone(), before);
            self.ended = Some(Ended { version, verdict: Verdict::Promoted, reason });
        }
        self
    }

    pub(super) fn rolled_back(mut self, reason: String) -> Self {
        if let Some(Canary { version, .. }) = self.canary.take() {
            self.ended = Some(Ended { version, verdict: Verdict::RolledBack, reason });
        }
        self
    }

    fn follow(&mut self, version: Version, before: Option<Version>) {
        if before.as_ref() != Some(&version) {
            self.previous = before;
        }
        self.shadow.take_if(|shadow| *shadow == version);
        self.pin = Some(version);
    }
}

fn admitted(version: &Version, versions: &Versions) -> Result<(), Unwanted> {
    if versions.admitted.contains(version) {
        return Ok(());
    }
    Err(Unwanted::NotAdmitted(version.clone()))
}

/// Returns the active version, if `version` can be evaluated in addition to it.
fn beside<'a>(version: &Version, versions: &'a Versions) -> Result<&'a Version, Unwanted> {
    admitted(version, versions)?;
    match &versions.active {
        None => Err(Unwanted::NothingActive),
        Some(active) if active == version => Err(Unwanted::IsActive(version.clone())),
        Some(active) => Ok(active),
    }
}

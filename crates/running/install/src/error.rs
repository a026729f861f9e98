//! Why plugins could not be installed, and what the user can do about it.

use std::io;
use std::path::{Path, PathBuf};

use gossamer_oci::{Digest, PluginName};

use crate::{InvalidArchive, InvalidConfig};

/// Any error beneath ours.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why an operation failed. What was installed before is still installed and current.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    #[error("cannot {action} {}", path.display())]
    Files { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} is not a lock: {reason}", path.display())]
    Lock { path: PathBuf, reason: String },
    #[error("the lock does not match the configuration for {}", names(plugins))]
    Frozen { plugins: Vec<PluginName> },
    #[error("{place} now has {actual}, but {expected} is locked")]
    Changed { place: String, expected: Box<Digest>, actual: Box<Digest> },
    #[error("cannot read the credentials in {place}: {reason}")]
    Credentials { place: String, reason: String },
    #[error("{0} does not exist")]
    Missing(String),
    #[error("{place} answered {status}")]
    Refused { place: String, status: u16 },
    /// A later attempt may succeed.
    #[error("cannot transfer {place}")]
    Download { place: String, source: Cause },
    #[error("{place} cannot be installed: {reason}")]
    Unsuitable { place: String, reason: String },
    #[error("git is needed for {0}, and is not installed")]
    NoGit(String),
    #[error("git cannot fetch {place}: {said}")]
    Git { place: String, said: String },
    #[error("cannot unpack {place}")]
    Archive { place: String, source: InvalidArchive },
}

fn names(plugins: &[PluginName]) -> String {
    plugins.iter().map(PluginName::as_str).collect::<Vec<_>>().join(", ")
}

// === impl Error ===

impl Error {
    /// For `map_err` on a file operation.
    pub(crate) fn files(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Files { action, path: path.to_owned(), source }
    }

    /// For `map_err` on a download that may be repeated.
    pub(crate) fn download<E: Into<Cause>>(place: &str) -> impl FnOnce(E) -> Self {
        move |source| Self::Download { place: place.to_owned(), source: source.into() }
    }

    /// For `map_err` on a request. Only one whose connection failed is worth repeating.
    pub(crate) fn unsent(place: &str) -> impl FnOnce(gossamer_egress::SendError) -> Self {
        move |error| {
            let is_lost = matches!(error, gossamer_egress::SendError::Connection { .. });
            if is_lost { Self::download(place)(error) } else { Self::unsuitable(place, error) }
        }
    }

    pub(crate) fn unsuitable(place: &str, reason: impl ToString) -> Self {
        Self::Unsuitable { place: place.to_owned(), reason: reason.to_string() }
    }

    /// What the user can do, if that does not follow from the message.
    pub fn advice(&self) -> Option<&'static str> {
        match self {
            Self::Changed { .. } => Some(
                "If its publisher meant to replace it, accept the new content with `gossamer plugin install --update \
                 NAME`. If not, do not install it.",
            ),
            Self::Frozen { .. } => {
                Some("Run `gossamer plugin install` without --locked, and commit the lock that it writes.")
            }
            Self::Refused { status: 401 | 403, .. } => {
                Some("Give its provider credentials: `auth` or `service_account`.")
            }
            Self::Config(_)
            | Self::Files { .. }
            | Self::Lock { .. }
            | Self::Credentials { .. }
            | Self::Missing(_)
            | Self::Refused { .. }
            | Self::Download { .. }
            | Self::Unsuitable { .. }
            | Self::NoGit(_)
            | Self::Git { .. }
            | Self::Archive { .. } => None,
        }
    }
}

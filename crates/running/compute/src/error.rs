//! Why a provider did not do what it was asked to.

use gossamer_drivers::manifest::Problem;
use gossamer_egress::SendError;

/// Why a provider did not do what it was asked to.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// All attributes that the provider cannot honour. Nothing was changed.
    #[error("{}", .0.iter().map(Problem::to_string).collect::<Vec<_>>().join("; "))]
    Refused(Vec<Problem>),
    #[error("{0}")]
    Settings(String),
    #[error("{0}")]
    NotFound(String),
    #[error("access is denied: {0}")]
    Denied(String),
    /// What was asked for may have happened. Asking again may help.
    #[error("{0}")]
    Unavailable(String),
    /// Like `Unavailable`, but the provider has asked for patience.
    #[error("{0}")]
    Busy(String),
    #[error("{0}")]
    Rejected(String),
}

impl Error {
    /// Whether asking again may help.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Busy(_))
    }

    pub(crate) fn refused(path: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Refused(vec![Problem { path: path.into(), reason: reason.into() }])
    }

    pub(crate) fn of_status(status: u16, message: String) -> Self {
        match status {
            401 | 403 => Self::Denied(message),
            404 => Self::NotFound(message),
            429 => Self::Busy(message),
            500.. => Self::Unavailable(message),
            _ => Self::Rejected(message),
        }
    }

    pub(crate) fn settings(error: impl std::error::Error) -> Self {
        Self::Settings(gossamer_failure::chain(&error))
    }

    pub(crate) fn unreadable(error: impl std::fmt::Display) -> Self {
        Self::Rejected(format!("the provider's answer cannot be read: {error}"))
    }

    pub(crate) fn no_run(run: &str) -> Self {
        Self::NotFound(format!(
            "the provider knows no run {run:?}; it forgets runs some time after their end"
        ))
    }

    pub(crate) fn name_taken(by: &str) -> Self {
        Self::refused("name", format!("{by} has this name and was not registered from a manifest"))
    }
}

impl From<SendError> for Error {
    fn from(error: SendError) -> Self {
        let is_lost = matches!(error, SendError::Connection { .. });
        if is_lost { Self::Unavailable(error.to_string()) } else { Self::settings(error) }
    }
}

/// `None` for what does not exist.
pub(crate) fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    if matches!(result, Err(Error::NotFound(_))) { Ok(None) } else { result.map(Some) }
}

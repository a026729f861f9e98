//! Why a driver did not do what it was asked to.

use std::error::Error as StdError;
use std::io;

use crate::TaskId;

/// Why a driver did not do what it was asked to. Unless a variant says otherwise, nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The task requests something that this driver does not support on this machine or at all. Retrying does not help.
    #[error("{attribute}: {reason}")]
    Refused { attribute: String, reason: String },
    /// The task has asked for a [`PrivatePort`](crate::PrivatePort), and can be started without.
    #[error("its port cannot be kept from the other users of this machine ({0})")]
    NoPrivatePort(String),
    #[error("the {driver} driver cannot {verb}")]
    Unsupported { driver: String, verb: &'static str },
    #[error("task not found for given id {0}")]
    UnknownTask(TaskId),
    #[error("task {0} already exists")]
    TaskExists(TaskId),
    #[error("task {0} is running; stop it first, or force")]
    StillRunning(TaskId),
    #[error("task {0} has ended")]
    HasEnded(TaskId),
    /// The program could not be started: it does not exist, is not executable, or its user does not exist.
    #[error("cannot start {program}")]
    Start { program: String, source: Box<dyn StdError + Send + Sync> },
    /// Something that the driver depends on (a daemon, a plugin, the kernel) failed. The requested action may or may
    /// not have happened.
    #[error("cannot {doing}")]
    Failed { doing: &'static str, source: Box<dyn StdError + Send + Sync> },
}

impl Error {
    pub fn refused(attribute: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Refused { attribute: attribute.into(), reason: reason.into() }
    }

    /// For `map_err`: `doing` is the action that failed, and follows "cannot".
    pub fn failed<E: Into<Box<dyn StdError + Send + Sync>>>(doing: &'static str) -> impl FnOnce(E) -> Self {
        move |source| Self::Failed { doing, source: source.into() }
    }
}

/// The result of a system call that was made through `libc::syscall`.
pub(crate) fn checked(result: libc::c_long) -> io::Result<i32> {
    i32::try_from(result).ok().filter(|result| *result >= 0).ok_or_else(io::Error::last_os_error)
}

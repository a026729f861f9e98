//! What `gossamer login` remembers, in a file that only its user can read.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::Context as _;
use gossamer_disk::Readers;
use serde::{Deserialize, Serialize};

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Logins {
    /// The address of the last login.
    pub current: Option<String>,
    /// By address, so that credentials go to no other core.
    pub cores: BTreeMap<String, Login>,
}

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Login {
    /// A token, or `user:password`.
    pub token: Option<String>,
    /// Certificates in PEM.
    pub ca: Option<String>,
    /// Whether the token is a session that `login` has begun, and that `logout` ends.
    #[serde(default)]
    pub is_session: bool,
}

/// The core of the last login. A file that cannot be read is reported by whatever needs its credentials.
pub(crate) fn current() -> Option<String> {
    Logins::read().ok()?.current
}

impl Logins {
    pub(crate) fn read() -> anyhow::Result<Self> {
        let Some(path) = path() else { return Ok(Self::default()) };
        match gossamer_disk::text::read(&path) {
            // A service's user may have no home, or that of another user.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied
                ) =>
            {
                Ok(Self::default())
            }
            // The parser's own message could quote a password.
            read => read
                .ok()
                .and_then(|text| serde_json::from_str(&text).ok())
                .with_context(|| format!("{} is damaged: remove it, and log in again", path.display())),
        }
    }

    /// Returns where it was written.
    pub(crate) fn write(&self) -> anyhow::Result<PathBuf> {
        let path = path().context("cannot find a home directory: set XDG_CONFIG_HOME")?;
        let json = serde_json::to_vec_pretty(self)?;
        let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let written = created.and_then(|()| gossamer_disk::replace(&path, &json, Readers::Owner));
        written.with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }
}

fn path() -> Option<PathBuf> {
    Some(config_home()?.join("gossamer/logins.json"))
}

pub(crate) fn config_home() -> Option<PathBuf> {
    let base = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    base.or_else(|| Some(std::env::home_dir()?.join(".config")))
}

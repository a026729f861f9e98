//! Reads the settings from a TOML file, with errors that quote no secret.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;

use super::removed::Removed;
use super::{Settings, sections};

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read {path}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("cannot parse {path}")]
    Parse { path: PathBuf, source: toml::de::Error },
}

impl Settings {
    /// Reads a TOML file. A relative path in it leads from the working directory or, if nothing is there, from the file's.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = read_text(path)?;
        let removed: Removed = parse_from(path, &text)?;
        let text = super::removed::without(&text, &removed.keys());
        let mut settings: Self = parse_from(path, &text)?;
        settings.program.removed = removed;
        settings.program.sections = sections::of(parse_from(path, &text)?, &mut settings);
        settings.program.file = Some(path.to_owned());
        settings.find_beside(path);
        Ok(settings)
    }

    /// Whether the text of a core's file has keys that only `gossamer upgrade` reads.
    pub fn has_removed_keys(text: &str) -> bool {
        parse::<Removed>(text).is_ok_and(|removed| !removed.keys().is_empty())
    }

    /// Reads TOML that is in no file yet.
    pub fn parse(text: &str) -> Result<Self, toml::de::Error> {
        parse(text)
    }
}

fn read_text(path: &Path) -> Result<String, ConfigError> {
    gossamer_disk::text::read(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })
}

fn parse_from<T: DeserializeOwned>(path: &Path, text: &str) -> Result<T, ConfigError> {
    parse(text).map_err(|source| ConfigError::Parse { path: path.to_owned(), source })
}

pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, toml::de::Error> {
    toml::from_str(text).map_err(|mut error| {
        let lines: Vec<_> = text.split('\n').map(without_secrets).collect();
        error.set_input(Some(&lines.join("\n")));
        error
    })
}

/// An error quotes its line, which may hold a password or a key. Keeps the length, so that positions still fit.
fn without_secrets(line: &str) -> String {
    let may_be_secret =
        ["@", "://", "password", "secret", "_key", "token"].iter().any(|word| line.contains(word));
    let (shown, hidden) =
        line.split_at(line.find(['"', '\'']).filter(|_| may_be_secret).unwrap_or(line.len()));
    shown.to_owned() + &"*".repeat(hidden.len())
}

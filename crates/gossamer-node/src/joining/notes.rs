//! What a node stores beside its certificates: where the cores are, and which token it has used.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use gossamer_disk::Readers;
use gossamer_identity::TokenId;

use gossamer_wire::CoreDescription;

use super::JoinError;
use crate::Address;

/// QUIC addresses of issuing cores, one per line.
const ISSUERS: &str = "issuers";

/// The id of the token whose certificate is stored but not confirmed.
const UNCONFIRMED: &str = "unconfirmed";

/// DNS names of cores with their ports, one per line, the newest first.
const NAMES: &str = "names";

/// The id of the last token that has had its effect.
const TOKEN: &str = "token";

/// Small files in a node's identity directory. None of them is secret, and joining works without them.
#[derive(Clone, Debug)]
pub struct Notes {
    directory: PathBuf,
}

// === impl Notes ===

impl Notes {
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Skips lines that are not an address.
    pub(crate) fn issuers(&self) -> Result<Vec<SocketAddr>, JoinError> {
        let text = self.read(ISSUERS)?.unwrap_or_default();
        Ok(text.lines().filter_map(|line| line.parse().ok()).collect())
    }

    pub(crate) fn note_issuers(&self, addresses: &[SocketAddr]) -> Result<(), JoinError> {
        let lines: String = addresses.iter().map(|address| format!("{address}\n")).collect();
        self.replace(ISSUERS, &lines)
    }

    /// The names of the cores, then their last addresses.
    pub fn cores(&self) -> Result<Vec<Address>, JoinError> {
        let names = self.read(NAMES)?.unwrap_or_default();
        let names = names.lines().filter_map(|line| line.parse().ok());
        Ok(names.chain(self.issuers()?.into_iter().map(Address::Ip)).collect())
    }

    /// Adds names. Those of cores that are away stay, until there are too many.
    pub fn note_names(&self, names: &[String]) -> Result<(), JoinError> {
        let known = self.read(NAMES)?.unwrap_or_default();
        let is_new =
            |name: &&String| name.parse::<Address>().is_ok() && known.lines().all(|line| line != *name);
        let lines = names.iter().filter(is_new).map(String::as_str).chain(known.lines());
        let lines: String = lines.take(CoreDescription::NAMES_MAX).map(|line| format!("{line}\n")).collect();
        self.replace(NAMES, &lines)
    }

    pub(crate) fn has_used(&self, token: TokenId) -> Result<bool, JoinError> {
        Ok(self.read(TOKEN)?.is_some_and(|text| text.trim().parse() == Ok(token)))
    }

    pub(crate) fn note_used(&self, token: TokenId) -> Result<(), JoinError> {
        self.replace(TOKEN, &format!("{token}\n"))
    }

    pub(crate) fn unconfirmed(&self) -> Result<Option<TokenId>, JoinError> {
        Ok(self.read(UNCONFIRMED)?.and_then(|text| text.trim().parse().ok()))
    }

    pub(crate) fn note_unconfirmed(&self, token: TokenId) -> Result<(), JoinError> {
        self.replace(UNCONFIRMED, &format!("{token}\n"))
    }

    /// Records that no token is left to confirm.
    pub(crate) fn confirmed(&self) -> Result<(), JoinError> {
        let path = self.directory.join(UNCONFIRMED);
        match fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(JoinError::Notes { path, source }),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn read(&self, name: &str) -> Result<Option<String>, JoinError> {
        let path = self.directory.join(name);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(JoinError::Notes { path, source }),
        }
    }

    fn replace(&self, name: &str, text: &str) -> Result<(), JoinError> {
        if self.read(name)?.unwrap_or_default() == text {
            return Ok(());
        }
        let path = self.directory.join(name);
        gossamer_disk::replace(&path, text.as_bytes(), Readers::ByUmask)
            .map_err(|source| JoinError::Notes { path, source })
    }
}

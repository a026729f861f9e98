//! What a repository has served from any of its upstreams. That outlasts the stored files, until a purge.

use std::collections::HashSet;

use gossamer_sdk::Digest;
use gossamer_sdk::files::calls::Naming;
use gossamer_sdk::files::calls::released::{Released, Selection};

use super::Remote;
use crate::host::released::as_file;
use crate::{Error, File, Result};

/// The content with which a file was served, and the refusal of any other.
pub(super) struct Pin {
    record: Released,
    digest: Digest,
    /// The command that frees the name.
    purge: String,
}

impl Remote {
    /// None for a file that was never served, or whose content may change.
    pub(super) async fn pin(&self, package: &str, name: &str) -> Result<Option<Pin>> {
        if self.host.has_plain_files() {
            return Ok(None);
        }
        let selection = Selection::Key(Naming::Sha256.tag(name));
        let mut found = self.host.as_plugin.released(&self.fetched_part(package)?, selection).await?;
        let Some(record) = found.pop() else { return Ok(None) };
        let Some(digest) = record.digest else { return Ok(None) };
        let repository = self.repository.as_str().trim_start_matches("artifacts/");
        let purge = format!("gossamer package purge {repository} {}", as_file(&record).package);
        Ok(Some(Pin { record, digest, purge }))
    }

    /// Frees a name for the content that the upstream's signed index now has.
    pub(super) async fn unpin(&self, package: &str, pin: Pin) -> Result<()> {
        self.host.as_plugin.forget(&self.fetched_part(package)?, &[pin.record]).await?;
        Ok(())
    }

    /// The stored files of a package, or if that is empty of all, and those that were served and are no longer stored.
    pub(super) async fn served_files(&self, package: &str) -> Result<Vec<File>> {
        let mut stored = self.fetched_files(package).await?;
        if self.host.has_plain_files() {
            return Ok(stored);
        }
        let mut records = self.host.released(&self.fetched_part(package)?, package).await?;
        let names: HashSet<_> = stored.iter().map(|file| file.name.as_str()).collect();
        records.retain(|record| !names.contains(record.name.as_str()));
        stored.extend(records.iter().map(as_file));
        Ok(stored)
    }
}

impl Pin {
    /// Refuses a file that is not known to have this content.
    pub(super) fn check(&self, file: &File) -> Result<()> {
        if file.checksum("sha256") == self.digest.hex() {
            return Ok(());
        }
        let Self { record: Released { name, .. }, purge, .. } = self;
        Err(Error::invalid(format!(
            "it has changed {name} since that was first served; to accept the new content, run `{purge}`"
        )))
    }
}

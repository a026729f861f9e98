//! What a target records of the secrets in its snapshots, and of the key that opens them.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{BackupError, Target};

/// In a core's data directory, this file has the recipient of the key that a backup has made, until `gossamer verify`
/// has seen a copy of that key.
pub const UNVERIFIED_RECIPIENT: &str = "backup.unverified";

/// In a target, this file has the recipient once that has happened.
const VERIFIED_RECIPIENT: &str = "verified-recipient";

/// How a snapshot has the keys and the configuration of its core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SavedKeys {
    /// Nothing is encrypted. Before 0.5.0, such a snapshot has the core's own keys. Since then, its core keeps none.
    #[default]
    Plain,
    Encrypted,
    /// Encrypted, and without a file that could not be read.
    Incomplete,
    /// The same, where no earlier backup has had that file either. It counts as whole for pruning.
    Partial,
    /// The core has keys, and there was no recipient for them.
    LeftOut,
}

/// For whom a snapshot is encrypted. The next backup takes that over.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Recipients {
    /// Public keys of age.
    pub public_keys: Vec<String>,
    /// The core's mesh, if it has an identity.
    pub mesh: Option<String>,
    /// The file in which a backup has made the secret key, while nobody has shown a copy of it.
    pub unverified_key: Option<PathBuf>,
}

/// What a snapshot's record says of its secrets.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SavedSecrets {
    #[serde(default)]
    pub keys: SavedKeys,
    /// Also missing in the encrypted snapshots of 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipients: Option<Recipients>,
}

impl SavedKeys {
    pub fn is_encrypted(self) -> bool {
        matches!(self, Self::Encrypted | Self::Incomplete | Self::Partial)
    }
}

impl Target {
    /// The secrets of the newest snapshot. A damaged record is passed over, since it must not prevent the next backup.
    pub fn newest_secrets(&self) -> Result<Option<SavedSecrets>, BackupError> {
        for number in self.numbers()?.into_iter().rev() {
            match self.secrets(number) {
                Err(BackupError::File { .. } | BackupError::NoSnapshot(_)) => {}
                secrets => return secrets.map(Some),
            }
        }
        Ok(None)
    }

    /// The secrets of a snapshot, with what has been verified since.
    pub fn secrets(&self, number: u64) -> Result<SavedSecrets, BackupError> {
        let mut secrets = self.recorded_secrets(number)?;
        if let Some(recipients) = &mut secrets.recipients
            && recipients.unverified_key.is_some()
            && self.read(VERIFIED_RECIPIENT)? == Some(recipients.public_keys.concat().into_bytes())
        {
            recipients.unverified_key = None;
        }
        Ok(secrets)
    }

    /// Records that somebody has shown a copy of the secret key.
    pub fn record_verified(&self, recipients: &Recipients) -> Result<(), BackupError> {
        self.write(VERIFIED_RECIPIENT, recipients.public_keys.concat().into_bytes())
    }

    /// Whether a restore of this snapshot is known to get the core's keys, also after the loss of its machine.
    pub(super) fn has_usable_keys(&self, number: u64) -> Result<bool, BackupError> {
        let SavedSecrets { keys, recipients } = self.secrets(number)?;
        Ok(keys != SavedKeys::LeftOut && recipients.is_none_or(|it| it.unverified_key.is_none()))
    }
}

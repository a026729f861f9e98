//! Chooses for whom a backup encrypts its secrets, makes the key if nobody has named one, and notes who has a copy.
//!
//! A core has one such key, in its data directory, for all its places. No backup contains it.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use gossamer_disk::Readers;
use gossamer_server::Settings;
use gossamer_server::backup::{Recipients, SavedSecrets, Target, UNVERIFIED_RECIPIENT};

use super::encrypted;

const KEY: &str = "backup.key";

/// Takes the place of [`UNVERIFIED_RECIPIENT`]. The key itself need not stay on the machine.
const VERIFIED_RECIPIENT: &str = "backup.recipient";

/// For whom one backup encrypts.
pub(super) enum Choice {
    For(Recipients),
    /// The core keeps no key, or the place has a recipient that it has not recorded.
    Nobody,
    /// Why no key could be made.
    Failed(String),
}

/// The files about the key in one data directory.
pub(super) struct OwnKey {
    directory: PathBuf,
}

// === impl OwnKey ===

impl OwnKey {
    pub(super) fn of(settings: &Settings) -> io::Result<Self> {
        Ok(Self { directory: std::path::absolute(settings.data())? })
    }

    /// `newest` describes the place's newest restore point.
    pub(super) fn choose(
        &self,
        settings: &Settings,
        given: &[String],
        newest: Option<&SavedSecrets>,
    ) -> Choice {
        let mesh = settings.present_mesh();
        if !given.is_empty() {
            let public_keys: Vec<_> = given.iter().map(|key| key.trim().to_owned()).collect();
            // Naming the key that a backup has made shows no copy of it.
            let is_own = self.read(UNVERIFIED_RECIPIENT).is_some_and(|own| public_keys == [own]);
            let unverified_key = is_own.then(|| self.directory.join(KEY));
            return Choice::For(Recipients { public_keys, mesh, unverified_key });
        }
        match newest {
            // A registry gets into another mesh when it is restored without the key, which is then probably lost.
            Some(SavedSecrets { recipients: Some(remembered), .. })
                if mesh.is_none() || remembered.mesh.is_none() || remembered.mesh == mesh =>
            {
                return Choice::For(self.with_verification(remembered.clone()));
            }
            // A core without a disk could make no other key.
            Some(SavedSecrets { recipients: Some(remembered), .. }) if settings.is_diskless() => {
                return Choice::For(remembered.clone());
            }
            Some(SavedSecrets { keys, recipients: None }) if keys.is_encrypted() => return Choice::Nobody,
            Some(_) | None => {}
        }
        if settings.is_diskless() {
            return Choice::Nobody;
        }
        if mesh.is_none() {
            return Choice::Failed(format!("{} has no certificate authority", self.directory.display()));
        }
        match self.public_key() {
            Ok(key) => {
                let unverified_key = Some(self.directory.join(KEY));
                Choice::For(self.with_verification(Recipients {
                    public_keys: vec![key],
                    mesh,
                    unverified_key,
                }))
            }
            Err(error) => {
                Choice::Failed(format!("cannot use {}: {error:#}", self.directory.join(KEY).display()))
            }
        }
    }

    /// Lets `gossamer doctor` know whether the key needs a copy, after a backup has gone from the recipients `before` to
    /// those of `now`.
    pub(super) fn record(&self, before: Option<&Recipients>, now: &Recipients) -> io::Result<()> {
        let marker = self.directory.join(UNVERIFIED_RECIPIENT);
        if now.unverified_key == Some(self.directory.join(KEY)) {
            return gossamer_disk::replace(&marker, now.public_keys.concat().as_bytes(), Readers::Everybody);
        }
        let Some(unverified) = self.read(UNVERIFIED_RECIPIENT) else { return Ok(()) };
        if now.public_keys.contains(&unverified) {
            if now.unverified_key.is_none() {
                let verified = self.directory.join(VERIFIED_RECIPIENT);
                gossamer_disk::replace(&verified, unverified.as_bytes(), Readers::Everybody)?;
                fs::remove_file(marker)?;
            }
        } else if before.is_some_and(|before| before.public_keys.contains(&unverified)) {
            fs::remove_file(marker)?;
        }
        Ok(())
    }

    fn with_verification(&self, mut recipients: Recipients) -> Recipients {
        if self.read(VERIFIED_RECIPIENT).is_some_and(|verified| recipients.public_keys == [verified]) {
            recipients.unverified_key = None;
        }
        recipients
    }

    /// Makes the key if there has never been one.
    fn public_key(&self) -> anyhow::Result<String> {
        if let Some(known) = self.read(VERIFIED_RECIPIENT).or_else(|| self.read(UNVERIFIED_RECIPIENT)) {
            return Ok(known);
        }
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        let mut file = options.open(self.directory.join(KEY))?;
        // The first backups to two places may begin at once, and neither may replace the key of the other.
        file.lock()?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        if text.is_empty() {
            text = encrypted::generate_key();
            file.write_all(text.as_bytes())?;
        }
        file.sync_all()?;
        gossamer_disk::sync_directory(&self.directory)?;
        encrypted::public_key(&text)
    }

    fn read(&self, name: &str) -> Option<String> {
        gossamer_disk::text::read_value(self.directory.join(name)).ok()
    }
}

/// Records that the key in `shown` has opened a restore point, if that is a copy of one that a backup has made. Returns
/// the file of the original if it is none.
pub(super) fn record_copy(target: &Target, snapshot: u64, shown: &Path) -> anyhow::Result<Option<PathBuf>> {
    let Some(recipients) = target.secrets(snapshot)?.recipients else { return Ok(None) };
    let Some(original) = &recipients.unverified_key else { return Ok(None) };
    let own = OwnKey { directory: original.parent().unwrap_or(original).to_owned() };
    if is_same_file(shown, original) || is_within(shown, &own.directory) {
        return Ok(Some(original.clone()));
    }
    // Either record is enough. The place may be read-only, and the core on another machine.
    let in_place = target.record_verified(&recipients);
    let verified = Recipients { unverified_key: None, ..recipients };
    let at_core = own.record(None, &verified);
    let is_at_core =
        at_core.is_ok() && own.read(VERIFIED_RECIPIENT).is_some_and(|key| verified.public_keys == [key]);
    if !is_at_core {
        in_place.context(
            "the key opens the restore point, but that cannot be recorded: run this as the core's user",
        )?;
    }
    Ok(None)
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    let [one, other] =
        [one, other].map(|path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino())));
    one.is_some() && one == other
}

fn is_within(file: &Path, directory: &Path) -> bool {
    let [file, directory] = [file, directory].map(|path| path.canonicalize().ok());
    file.zip(directory).is_some_and(|(file, directory)| file.starts_with(directory))
}

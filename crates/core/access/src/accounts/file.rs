//! Changes an accounts file: one change at a time, completely or not at all, and readable only by its owner.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use gossamer_disk::{Readers, ReplaceOptions};

use super::{Accounts, InvalidAccounts, check_format};

/// Whoever can open the lock can hold up every change.
const LOCK_MODE: u32 = 0o600;

/// An accounts file, for programs that change it.
#[derive(Clone, Debug)]
pub struct AccountsFile {
    path: PathBuf,
}

/// Why a file was not read or changed. The file is unchanged unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum AccountsFileError {
    #[error("cannot read {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot parse {path}")]
    Parse { path: PathBuf, source: InvalidAccounts },
    /// The change may or may not survive a crash.
    #[error("cannot write {path}")]
    Write { path: PathBuf, source: io::Error },
}

// === impl AccountsFile ===

impl AccountsFile {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    /// Reads the accounts. Returns none if the file does not exist.
    pub fn read(&self) -> Result<Accounts, AccountsFileError> {
        let path = self.path.clone();
        match fs::read(&path).and_then(|content| Ok(check_format(&content).map(|_| content)?)) {
            Ok(content) => {
                Accounts::parse(&content).map_err(|source| AccountsFileError::Parse { path, source })
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Accounts::default()),
            Err(source) => Err(AccountsFileError::Read { path, source }),
        }
    }

    /// Changes the file under a lock. When this returns, the change is on disk; if `change` fails, the file is
    /// unchanged.
    pub fn update<T, E: From<AccountsFileError>>(
        &self,
        change: impl FnOnce(&mut Accounts) -> Result<T, E>,
    ) -> Result<T, E> {
        let failed = |source| AccountsFileError::Write { path: self.path.clone(), source };
        let _alone = self.lock().map_err(failed)?;
        let mut accounts = self.read()?;
        let changed = change(&mut accounts)?;
        self.write(&accounts.to_string()).map_err(failed)?;
        Ok(changed)
    }

    /// Every change replaces the file itself, so the lock is on a separate file next to it.
    fn lock(&self) -> io::Result<File> {
        let mut name = self.path.file_name().unwrap_or_default().to_owned();
        name.push(".lock");
        let lock = self.path.with_file_name(name);
        let file = OpenOptions::new().create(true).append(true).mode(LOCK_MODE).open(lock)?;
        file.lock()?;
        Ok(file)
    }

    fn write(&self, content: &str) -> io::Result<()> {
        // Root may change the file on behalf of the user that the core runs as, so the owner is preserved.
        ReplaceOptions::new(Readers::Owner).keep_owner().replace(&self.path, content.as_bytes())
    }
}

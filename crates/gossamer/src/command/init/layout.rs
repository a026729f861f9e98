//! Where `init` puts its files: all in one directory, or where the packaged systemd units can use them.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use gossamer_disk::Readers;

use crate::exit::{Class, Failure};

/// The paths in the units.
const SETTINGS: &str = "/etc/gossamer";
const CORE_DATA: &str = "/var/lib/gossamer";
const AGENT_DATA: &str = "/var/lib/gossamer-agent";
const PROGRAM: &str = "/usr/bin/gossamer";
const PROGRAM_OF_TARBALL: &str = "/usr/local/bin/gossamer";

/// Where systemd keeps the core's data, even if the link to it was removed.
const CORE_DATA_PRIVATE: &str = "/var/lib/private/gossamer";

pub(in crate::command) struct Layout {
    /// That of the configuration.
    pub(super) directory: PathBuf,
    pub(super) is_for_units: bool,
}

impl Layout {
    /// `directory` is absolute.
    pub(super) fn choose(directory: &Path, is_for_units: bool) -> Result<Self, Failure> {
        let suits_units = directory == Path::new(SETTINGS) && rustix::process::geteuid().is_root();
        if is_for_units && !suits_units {
            let failure = Failure::new(Class::Failed, format!("the units need files of root in {SETTINGS}"));
            return Err(failure.advise("Run `gossamer init --systemd` as root, without a directory."));
        }
        let is_used = |data: &&str| fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some());
        if is_for_units
            && let Some(used) = [CORE_DATA, CORE_DATA_PRIVATE, AGENT_DATA].into_iter().find(is_used)
        {
            let failure = Failure::new(Class::Failed, format!("{used} is not empty"));
            return Err(failure.advise("Nothing was changed. Move the data of the earlier mesh away."));
        }
        Ok(Self { directory: directory.to_owned(), is_for_units })
    }

    /// That of an earlier `init`.
    pub(in crate::command) fn existing(directory: &Path, core_data: &Path) -> Self {
        Self { directory: directory.to_owned(), is_for_units: core_data == Path::new(CORE_DATA) }
    }

    pub(super) fn create(&self) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        if self.is_for_units {
            // The core's user is in no group, and has to reach core.toml whatever the umask is.
            let mut permissions = self.directory.metadata()?.permissions();
            permissions.set_mode(permissions.mode() | 0o011);
            fs::set_permissions(&self.directory, permissions)?;
            DirBuilder::new().recursive(true).mode(0o700).create(CORE_DATA)?;
        }
        Ok(())
    }

    /// Writes core.toml. That comes last, because a unit that is enabled already starts as soon as it is there.
    pub(super) fn finish(&self, core: &str) -> io::Result<()> {
        let mut readers = Readers::ByUmask;
        if self.is_for_units {
            // systemd gives the files to the core's user only if the directory itself has another owner.
            chown(CORE_DATA, Some(0), Some(0))?;
            readers = Readers::Everybody;
        }
        gossamer_disk::replace(&self.directory.join("core.toml"), core.as_bytes(), readers)
    }

    pub(super) fn core_data(&self) -> PathBuf {
        if self.is_for_units { CORE_DATA.into() } else { self.directory.join("data/core") }
    }

    /// As agent.toml names it.
    pub(super) fn agent_data(&self) -> &'static str {
        if self.is_for_units { AGENT_DATA } else { "data/agent" }
    }

    pub(super) fn program(&self) -> io::Result<PathBuf> {
        let this = std::env::current_exe()?;
        Ok(if self.is_for_units && this != Path::new(PROGRAM_OF_TARBALL) { PROGRAM.into() } else { this })
    }

    pub(super) fn certificate(&self) -> PathBuf {
        self.directory.join("tls.pem")
    }

    pub(super) fn key(&self) -> PathBuf {
        self.secrets().join("tls.key")
    }

    pub(super) fn first_hash(&self) -> PathBuf {
        self.secrets().join("first-user.hash")
    }

    pub(super) fn first_password(&self) -> PathBuf {
        self.core_data().join("admin.password")
    }

    /// A dynamic user can own files only in its state directory.
    fn secrets(&self) -> &Path {
        if self.is_for_units { Path::new(CORE_DATA) } else { &self.directory }
    }
}

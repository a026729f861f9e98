//! Where the commands of the plugin manager find a machine's plugins, their configuration and their lock.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use gossamer_install::{Config, Lock, Origin, Store};

use crate::cli;
use crate::exit::{Class, Failure};

/// The configuration that is used if none is named.
const CONFIG: &str = "plugins.yaml";

/// Below the home directory. Optimus and `gossamer plugin discover` look there.
const LOCATION: &str = ".optimus/plugins";

/// The plugins of a machine, and what says which.
pub(in crate::command) struct Place {
    pub(super) config: Option<Config>,
    pub(super) store: Store,
    pub(in crate::command) location: PathBuf,
    pub(super) lock: Lock,
    pub(super) lock_file: PathBuf,
}

impl Place {
    pub(in crate::command) fn open(place: cli::Place) -> anyhow::Result<Self> {
        let cli::Place { config, location } = place;
        let file = config.or_else(|| Some(PathBuf::from(CONFIG)).filter(|file| file.is_file()));
        let config = file.as_deref().map(Config::read).transpose()?;
        let location = location.or_else(|| config.as_ref()?.location.clone());
        let location = match location {
            Some(location) => location,
            None => {
                let home = std::env::var_os("HOME").context("there is no home directory: set --location")?;
                Path::new(&home).join(LOCATION)
            }
        };
        let store = Store::at(&location)?;
        let lock_file = file.map_or_else(|| store.lock_file(), |file| file.with_extension("lock"));
        Ok(Self { config, store, location, lock: Lock::read(&lock_file)?, lock_file })
    }

    /// Opens a place for commands that judge what is installed. If nothing says what is wanted, they would judge that
    /// nothing is, and `clean` would remove every plugin.
    pub(super) fn described(place: cli::Place) -> anyhow::Result<Self> {
        let place = Self::open(place)?;
        if place.config.is_none() && !place.lock_file.exists() {
            return Err(undescribed());
        }
        Ok(place)
    }

    /// Where artifacts come from, and what says which are wanted.
    pub(super) fn origin(&self) -> Origin<'_> {
        self.config.as_ref().map_or(Origin::Nowhere, Origin::Config)
    }
}

pub(super) fn undescribed() -> anyhow::Error {
    let failure = Failure::new(Class::NotFound, format!("there is no {CONFIG} here"));
    failure.advise("Name a configuration with -c; config/plugins.yaml is an example.").into()
}

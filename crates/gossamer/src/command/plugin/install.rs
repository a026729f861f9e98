//! `gossamer plugin install`, and what the commands of the plugin manager have in common.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use gossamer_install::{Config, Error, Installed, Installer, Lock, Options, Origin, Store};
use gossamer_sdk::Chain;
use serde_json::json;

use super::share;
use super::steps::{self, Bars};
use crate::api::Api;
use crate::cli::{self, DEFAULT_REFERENCE, Mode, Output, PluginInstall, PluginShare};
use crate::exit::{Class, Failure};
use crate::print;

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

// === impl Place ===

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

fn undescribed() -> anyhow::Error {
    let failure = Failure::new(Class::NotFound, format!("there is no {CONFIG} here"));
    failure.advise("Name a configuration with -c; config/plugins.yaml is an example.").into()
}

pub(super) async fn run(options: PluginInstall, api: &Api, output: Output) -> anyhow::Result<()> {
    let PluginInstall { names, place, update, locked, mode } = options;
    if mode == Mode::Client {
        let options = PluginShare { reference: DEFAULT_REFERENCE.to_owned(), place };
        return share::sync(options, api, output).await;
    }
    let place = Place::open(place)?;
    let Some(config) = &place.config else { return Err(undescribed()) };
    let desired = config.desired();
    let mut only = BTreeSet::new();
    for name in names {
        let plugin = desired.keys().find(|plugin| plugin.as_str() == name).cloned();
        let known: Vec<_> = desired.keys().map(ToString::to_string).collect();
        only.insert(plugin.ok_or_else(|| {
            Failure::new(Class::NotFound, format!("the configuration has no plugin {name:?}"))
                .advise(format!("It has: {}", known.join(", ")))
        })?);
    }
    let options = Options { only, update, locked, distrusted: BTreeSet::new() };
    let bars = Bars::default();
    let installer =
        Installer { store: &place.store, origin: Origin::Config(config), progress: &bars.watch() };
    let installed = installer.install(&place.lock_file, &options).await.map_err(failure)?;
    crate::locations::remember(&place.location);
    report(installed, output)
}

/// Prints what was done. Fails if a plugin was not installed.
pub(super) fn report(installed: Installed, output: Output) -> anyhow::Result<()> {
    let Installed { steps, mut failures } = installed;
    match output {
        Output::Json => {
            let failures = failures.iter().map(|(plugin, error)| {
                json!({ "plugin": plugin, "error": Chain(error).to_string(), "advice": error.advice() })
            });
            print::json(&json!({ "steps": steps, "failures": failures.collect::<Vec<_>>() }))?;
        }
        Output::Text if failures.is_empty() => steps::print(&steps, "All plugins are installed."),
        Output::Text => steps.iter().for_each(|step| println!("{}", steps::sentence(step))),
    }
    let Some((plugin, error)) = failures.pop() else { return Ok(()) };
    for (plugin, error) in failures {
        eprintln!("gossamer: {plugin} was not installed: {}", Chain(&error));
        error.advice().iter().for_each(|advice| eprintln!("  {advice}"));
    }
    Err(failure(error).context(format!("{plugin} was not installed")))
}

/// An error with its exit code and its advice.
pub(super) fn failure(error: Error) -> anyhow::Error {
    let class = match &error {
        Error::Missing(_) => Class::NotFound,
        Error::Refused { .. } => Class::Refused,
        Error::Download { .. } => Class::Unavailable,
        Error::Config(_)
        | Error::Files { .. }
        | Error::Lock { .. }
        | Error::Frozen { .. }
        | Error::Changed { .. }
        | Error::Credentials { .. }
        | Error::Unsuitable { .. }
        | Error::NoGit(_)
        | Error::Git { .. }
        | Error::Archive { .. } => Class::Failed,
    };
    let mut failure = Failure::new(class, Chain(&error).to_string());
    failure.advice = error.advice().map(str::to_owned);
    failure.into()
}

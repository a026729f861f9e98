//! `gossamer plugin install`.

use std::collections::BTreeSet;

use gossamer_install::{Installer, Options, Origin};

use super::outcome::{failure, report};
use super::place::{Place, undescribed};
use super::share;
use super::steps::Bars;
use crate::api::Api;
use crate::cli::{DEFAULT_REFERENCE, Mode, Output, PluginInstall, PluginShare};
use crate::exit::{Class, Failure};

// === impl Place ===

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

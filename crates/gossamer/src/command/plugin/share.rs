//! `gossamer plugin publish` and `sync`: one lock for all machines, in the core's registry.

use gossamer_install::{Error, Installer, Options, Origin, Published};
use serde_json::json;

use super::outcome::{failure, report};
use super::place::Place;
use super::steps::Bars;
use crate::api::Api;
use crate::cli::{Output, PluginShare};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn publish(options: PluginShare, api: &Api, output: Output) -> anyhow::Result<()> {
    let PluginShare { reference, place } = options;
    let place = Place::open(place)?;
    if place.lock.plugins.is_empty() {
        let failure = Failure::new(Class::NotFound, format!("{} has no plugins", place.lock_file.display()));
        return Err(failure.advise("Run `gossamer plugin install` first: it writes the lock.").into());
    }
    let bars = Bars::default();
    let installer = Installer { store: &place.store, origin: place.origin(), progress: &bars.watch() };
    let files = installer.artifacts(&place.lock).await.map_err(failure)?;
    let published = open(api, &reference).await?;
    published.publish(&place.lock, &files).await.map_err(of_core)?;
    match output {
        Output::Json => print::json(&json!({ "reference": reference, "plugins": place.lock.plugins })),
        Output::Text => {
            let count = place.lock.plugins.len();
            println!("Published {count} plugins as {reference}. Install them with `gossamer plugin sync`.");
            Ok(())
        }
    }
}

pub(super) async fn sync(options: PluginShare, api: &Api, output: Output) -> anyhow::Result<()> {
    let PluginShare { reference, place } = options;
    let place = Place::open(place)?;
    let published = open(api, &reference).await?;
    let bars = Bars::default();
    let installer =
        Installer { store: &place.store, origin: Origin::Published(&published), progress: &bars.watch() };
    let installed = installer.install(&place.store.lock_file(), &Options::default()).await;
    crate::locations::remember(&place.location);
    match installed {
        Err(Error::Missing(_)) => {
            let message = format!("{} has no {reference}", api.address());
            let advice = "Publish the plugins of a configuration with `gossamer plugin publish`.";
            Err(Failure::new(Class::NotFound, message).advise(advice).into())
        }
        installed => report(installed.map_err(of_core)?, output),
    }
}

async fn open(api: &Api, reference: &str) -> anyhow::Result<Published> {
    api.share_trust();
    Published::open(api.address(), api.token(), reference).await.map_err(of_core)
}

/// The core's credentials are not those of a provider.
fn of_core(error: Error) -> anyhow::Error {
    let is_refused = matches!(error, Error::Refused { status: 401 | 403, .. });
    match failure(error).downcast::<Failure>() {
        Ok(failure) if is_refused => {
            let advice = "Set GOSSAMER_TOKEN to the administrator's token or to user:password.";
            failure.advise(advice).into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    }
}

//! `gossamer plugin diff`, `clean`, `list` and `verify`: what is installed, and what should be.

use std::collections::BTreeSet;

use gossamer_install::{Installed, Installer, Mesh, Options, Platform, State, Verdict};
use gossamer_server::api::calls;
use serde_json::{Value, json};

use super::outcome::{failure, report};
use super::place::Place;
use super::steps::{self, Bars};
use crate::api::Api;
use crate::cli::{self, Output, PluginClean, PluginVerify};
use crate::command::answer::{items, text};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn diff(place: cli::Place, api: &Api, output: Output) -> anyhow::Result<()> {
    let place = Place::described(place)?;
    let mesh = announced(api, output).await;
    let (desired, disk, here) = (place.origin().desired(), place.store.disk()?, Platform::here());
    let known = mesh.clone().unwrap_or_default();
    let state = State {
        desired: desired.as_ref(),
        lock: &place.lock,
        disk: &disk,
        mesh: &known,
        here: &here,
        refresh: false,
    };
    let steps = state.plan();
    match output {
        Output::Json => print::json(&json!({ "steps": steps, "compared_with_mesh": mesh.is_some() })),
        Output::Text => {
            steps::print(&steps, "Nothing to do.");
            Ok(())
        }
    }
}

/// The versions that the plugins of the mesh announce. None if no core can be asked.
async fn announced(api: &Api, output: Output) -> Option<Mesh> {
    let answer = match api.ask(calls::PLUGINS).await {
        Ok(answer) => answer.typed,
        Err(error) => {
            if output == Output::Text {
                eprintln!("Not compared with the mesh: {error:#}");
            }
            return None;
        }
    };
    let plugins = answer.plugins.into_iter();
    Some(
        plugins
            .filter_map(|plugin| {
                Some((
                    plugin.name.parse().ok()?,
                    plugin.instances.into_iter().filter_map(|one| one.version).collect(),
                ))
            })
            .collect(),
    )
}

pub(super) fn clean(options: PluginClean, output: Output) -> anyhow::Result<()> {
    let PluginClean { place, dry_run } = options;
    let place = Place::described(place)?;
    let bars = Bars::default();
    let installer = Installer { store: &place.store, origin: place.origin(), progress: &bars.watch() };
    let steps = installer.clean(&place.lock_file, dry_run).map_err(failure)?;
    match output {
        Output::Json => print::json(&json!({ "steps": steps, "dry_run": dry_run })),
        Output::Text => {
            steps::print(&steps, "Nothing to remove.");
            Ok(())
        }
    }
}

pub(super) async fn list(place: cli::Place, api: &Api, output: Output) -> anyhow::Result<()> {
    let place = Place::open(place)?;
    let mesh = announced(api, output).await;
    let (disk, here) = (place.store.disk()?, Platform::here());
    let names: BTreeSet<_> = place.lock.plugins.keys().chain(disk.plugins.keys()).collect();
    let plugins = names.into_iter().map(|plugin| {
        let locked = place.lock.plugins.get(plugin);
        let pin = locked.and_then(|locked| locked.pin(&here));
        let current = disk.plugins.get(plugin).and_then(|installed| installed.current.as_ref());
        let wanted = locked.and_then(|locked| locked.release(&here));
        let state = match (current, &wanted) {
            (Some(current), Some(wanted)) if current == wanted => "installed",
            (Some(_), Some(_)) => "outdated",
            (None, _) => "missing",
            (Some(_), None) => "unlocked",
        };
        json!({
            "name": plugin,
            "version": locked.and_then(|locked| locked.version.as_ref()),
            "release": current.or(wanted.as_ref()),
            "state": state,
            "platform": pin.map(|(platform, _)| platform),
            "source": pin.map(|(_, pin)| &pin.source),
            "revision": pin.and_then(|(_, pin)| pin.revision.as_ref()),
            "digest": pin.map(|(_, pin)| &pin.digest),
            "size": pin.map(|(_, pin)| pin.size),
            "mesh": mesh.as_ref().map(|mesh| mesh.get(plugin).cloned().unwrap_or_default()),
        })
    });
    let plugins: Vec<_> = plugins.collect();
    if output == Output::Json {
        return print::json(&json!({ "location": place.store.root(), "plugins": plugins }));
    }
    let rows = plugins.iter().map(|plugin| {
        let [name, release, state, platform, source] =
            ["name", "release", "state", "platform", "source"].map(|key| text(plugin, key));
        let running: Vec<_> = items(plugin, "mesh").filter_map(Value::as_str).collect();
        [name, release, state, platform, running.join(" "), source]
    });
    print::table(
        ["PLUGIN", "RELEASE", "STATE", "PLATFORM", "IN THE MESH", "SOURCE"],
        &rows.collect::<Vec<_>>(),
    );
    Ok(())
}

pub(super) async fn verify(options: PluginVerify, output: Output) -> anyhow::Result<()> {
    let PluginVerify { place, repair } = options;
    let place = Place::described(place)?;
    let verdicts = place.store.verify(&place.lock, &Platform::here()).map_err(failure)?;
    let bad = verdicts.iter().filter(|(_, verdict)| !verdict.is_good());
    let bad: BTreeSet<_> = bad.map(|(plugin, _)| plugin.clone()).collect();
    match output {
        Output::Json if repair => {} // the report on the repair follows
        Output::Json => print::json(&verdicts)?,
        Output::Text => {
            verdicts.iter().for_each(|(plugin, verdict)| println!("{plugin}: {}", describe(verdict)));
        }
    }
    if repair {
        let options = Options { only: bad.clone(), locked: true, distrusted: bad, update: false };
        let installed = if options.only.is_empty() {
            Installed::default()
        } else {
            let bars = Bars::default();
            let installer =
                Installer { store: &place.store, origin: place.origin(), progress: &bars.watch() };
            installer.install(&place.lock_file, &options).await.map_err(failure)?
        };
        return report(installed, output);
    }
    if bad.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(
        Class::Ailing,
        format!("{} of {} plugins differ from the lock", bad.len(), verdicts.len()),
    );
    Err(failure.advise("Run `gossamer plugin verify --repair` to install them again.").into())
}

fn describe(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Intact => "intact".to_owned(),
        Verdict::NotInstalled => "not installed".to_owned(),
        Verdict::NoArtifact => "its download is missing or damaged, so it cannot be compared".to_owned(),
        Verdict::Damaged { paths } => {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            format!("damaged: {}", paths.join(", "))
        }
    }
}

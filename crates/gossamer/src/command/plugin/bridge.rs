//! `gossamer plugin bridge` and `discover`: stock go-plugin programs on this machine.

use std::collections::BTreeSet;
use std::env;
use std::path::PathBuf;

use anyhow::Context as _;
use gossamer_agent::bridge::{Bridge, Overrides};
use gossamer_agent::discovery;
use gossamer_sdk::Options;

use super::place::Place;
use crate::cli::{self, Output, PluginBridge};
use crate::command::stop_signal;
use crate::{logging, print};

pub(super) async fn run(options: PluginBridge) -> anyhow::Result<()> {
    let PluginBridge {
        program,
        arguments,
        name,
        cookie,
        announce_version,
        protocol,
        mutual_tls,
        join_file,
        data,
    } = options;
    logging::start_for_service("info");
    let version =
        announce_version.map(|version| version.parse()).transpose().context("--announce-version")?;
    let mut bridge = Bridge::new(&program, Overrides { name, version, cookie })?;
    bridge.launch.arguments = arguments;
    bridge.launch.versions = BTreeSet::from_iter(protocol);
    bridge.launch.mutual_tls = mutual_tls;
    let options = Options::from_environment()?.with(join_file, data);
    Ok(bridge.run(options, stop_signal()?).await?)
}

pub(super) fn discover(place: cli::Place, output: Output) -> anyhow::Result<()> {
    let here = env::current_dir().context("cannot determine the working directory")?;
    let home = env::var_os("HOME").map(PathBuf::from);
    let mut places = discovery::places(&here, env::current_exe().ok().as_deref(), home.as_deref());
    let installed = Place::open(place)?.store.root().to_owned();
    if !places.contains(&installed) {
        // After the working directory, where developers put versions of their own.
        places.insert(1, installed);
    }
    let found = discovery::discover(&places);
    if output == Output::Json {
        return print::json(&found);
    }
    let rows = found.found.iter().map(|plugin| {
        [
            plugin.kind.to_string(),
            plugin.name.to_string(),
            plugin.version.to_string(),
            plugin.path.display().to_string(),
        ]
    });
    print::table(["KIND", "NAME", "VERSION", "PROGRAM"], &rows.collect::<Vec<_>>());
    for file in &found.passed_over {
        println!("skipped {}: {}", file.path.display(), file.reason);
    }
    Ok(())
}

//! The settings that a plugin has after the flags of `plugin add`. What they do not name stays.

use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_server::api::{PluginResource, PluginSettings, Secret};

use super::build::Built;
use crate::cli::PluginAdd;

pub(super) fn wanted(
    options: &PluginAdd,
    present: Option<&PluginResource>,
    built: Option<&Built>,
) -> anyhow::Result<PluginSettings> {
    let mut settings = present.map(|present| base(present, options, built).clone()).unwrap_or_default();
    if let Some(built) = built {
        settings.archive = Some(built.archive.clone());
    }
    settings.instances = options.instances.or(settings.instances);
    if let Some(agents) = &options.agents {
        settings.agents = agents.iter().filter(|name| !name.is_empty()).cloned().collect();
    }
    for name in &options.unset {
        ensure!(remove(&mut settings, name), "the plugin has no variable or secret {name}");
    }
    for pair in &options.variables {
        let (name, value) = pair.split_once('=').context("write --variable NAME=VALUE")?;
        remove(&mut settings, name);
        settings.variables.insert(name.to_owned(), value.to_owned());
    }
    for pair in &options.secrets {
        let (name, file) = pair.split_once('=').context("write --secret NAME=FILE")?;
        // The path is not repeated: it may be the secret itself.
        let value = read(file).with_context(|| format!("cannot read the file of the secret {name}"))?;
        ensure!(
            built.is_none_or(|built| !built.packed.has(Path::new(file))),
            "the file of the secret {name} would be uploaded with the plugin: move it out of the plugin's directory"
        );
        ensure!(!value.is_empty(), "the file of the secret {name} is empty");
        remove(&mut settings, name);
        settings.secrets.push(name.to_owned());
        settings.secret_values.insert(name.to_owned(), Secret(value));
    }
    Ok(settings)
}

/// A command that names the running canary again means the canary's settings.
fn base<'a>(present: &'a PluginResource, options: &PluginAdd, built: Option<&Built>) -> &'a PluginSettings {
    let is_same = |next: &&PluginSettings| built.is_none_or(|it| next.archive.as_ref() == Some(&it.archive));
    let canary = present.next.as_ref().filter(|_| present.next_is_canary && options.canary.is_some());
    canary.filter(is_same).unwrap_or(&present.settings)
}

/// Returns whether there was a variable or a secret of this name.
fn remove(settings: &mut PluginSettings, name: &str) -> bool {
    let was_secret = settings.secrets.iter().any(|secret| secret == name);
    settings.secrets.retain(|secret| secret != name);
    settings.variables.remove(name).is_some() || was_secret
}

fn read(file: &str) -> std::io::Result<String> {
    if file != "-" {
        return gossamer_disk::text::read_value(file);
    }
    let text = gossamer_disk::text::read_from(std::io::stdin().lock())?;
    Ok(gossamer_disk::text::value(&text).to_owned())
}

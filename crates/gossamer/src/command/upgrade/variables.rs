//! Finds the variables with which the processes of 0.4.0 have run, and takes them out of their files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use gossamer_server::upgrade::{CORE, Environment, Environments, OTHERS};
use serde_json::Value;

use super::edit::Edit;
use crate::bundled;
use crate::command::config::environment;

const NETRC: &str = "GOSSAMER_NETRC";
/// Variable `GOSSAMER_YUM_NETRC`: Only `gossamer upgrade` reads it. A plugin does not start with it.
const YUM_NETRC: &str = "GOSSAMER_YUM_NETRC";
/// Variable `GOSSAMER_HIDING_UPLOADS`: Only `gossamer upgrade` reads it. A plugin does not start with it, unless it is `refuse`.
const HIDING_UPLOADS: &str = "GOSSAMER_HIDING_UPLOADS";
/// It stays, because its authorities still hold.
const CERTIFICATES: &str = "GOSSAMER_EGRESS_CERTS";

/// No format reads these any more.
const REMOVED: [&str; 3] = [NETRC, YUM_NETRC, HIDING_UPLOADS];

/// The bundled plugins that have no repositories with an upstream, and so keep their netrc file.
const WITHOUT_UPSTREAMS: [&str; 2] = ["advisories", "jobs"];

type Values = BTreeMap<String, String>;

pub(super) struct Variables {
    pub(super) environments: Environments,
    pub(super) edits: Vec<Edit>,
    pub(super) notes: Vec<String>,
}

/// No setting is ignored in silence.
pub(in crate::command) fn refuse_removed() -> anyhow::Result<()> {
    for name in [YUM_NETRC, HIDING_UPLOADS] {
        let value = std::env::var_os(name).unwrap_or_default();
        // `gossamer init` of 0.4.0 wrote this into the manifests, and it is what every format does.
        let is_default = name == HIDING_UPLOADS && value == "refuse";
        if value.is_empty() || is_default {
            continue;
        }
        bail!(
            "0.5.0 no longer reads {name}: stop the registry, run `gossamer upgrade` with this variable, and remove it"
        );
    }
    Ok(())
}

impl Variables {
    /// A process has the variables of this one, unless its manifest or its file for systemd beside `core` has others.
    pub(super) fn beside(core: &Path) -> anyhow::Result<Self> {
        let core = std::path::absolute(core)?;
        let directory = core.parent().unwrap_or(&core);
        let own: Values = REMOVED
            .into_iter()
            .chain([CERTIFICATES])
            .filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?)))
            .collect();
        let formats = bundled::PLUGINS
            .iter()
            .map(|plugin| plugin.name)
            .filter(|name| !WITHOUT_UPSTREAMS.contains(name));
        let mut processes: BTreeMap<_, _> =
            formats.chain([CORE, OTHERS]).map(|name| (name, own.clone())).collect();
        let mut variables = Self { environments: Environments::new(), edits: Vec::new(), notes: Vec::new() };
        let mut files =
            directory.read_dir()?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
        files.sort();
        for file in files {
            let name = file.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
            let read = read(&file).with_context(|| format!("cannot read {}", file.display()));
            if let Some(process) = processes.get_mut(name) {
                let Some((values, edit)) = read? else { continue };
                process.extend(values);
                variables.edits.push(edit);
            } else if let Ok(Some((_, edit))) = read
                && !edit.removed.is_empty()
                && !WITHOUT_UPSTREAMS.contains(&name)
            {
                variables.notes.push(format!(
                    "{} is named after no bundled format, so nothing has got its {}. If a format runs with it, repeat this command \
                     with those variables, and remove them from the file",
                    file.display(),
                    edit.removed.join(", ")
                ));
            }
        }
        for (process, values) in processes {
            variables.environments.insert(process.to_owned(), environment_of(process, &values, directory));
        }
        Ok(variables)
    }
}

fn environment_of(process: &str, values: &Values, directory: &Path) -> Environment {
    let path = |name: &str| -> Option<PathBuf> {
        values.get(name).filter(|it| !it.is_empty()).map(|it| directory.join(it))
    };
    // yum has started without its own file, and then read the common one.
    let of_yum = path(YUM_NETRC).filter(|file| process == "yum" && file.exists());
    Environment {
        netrc: of_yum.or_else(|| path(NETRC)),
        certificates: path(CERTIFICATES),
        allows_hiding: values.get(HIDING_UPLOADS).is_some_and(|value| value.trim() == "warn"),
    }
}

/// The variables of a manifest or of a file for systemd, and that file without the removed ones. None for any other file.
fn read(file: &Path) -> anyhow::Result<Option<(Values, Edit)>> {
    let (values, text) = match file.extension().and_then(|extension| extension.to_str()) {
        Some("json") => of_manifest(&gossamer_disk::text::read(file)?)?,
        Some("env") => of_environment_file(&gossamer_disk::text::read(file)?)?,
        Some(_) | None => return Ok(None),
    };
    let removed = REMOVED.into_iter().filter(|name| values.contains_key(*name)).collect();
    Ok(Some((values, Edit { file: file.to_owned(), text, removed })))
}

fn of_manifest(text: &str) -> anyhow::Result<(Values, String)> {
    let mut manifest: Value = serde_json::from_str(text)?;
    let mut values = Values::new();
    if let Some(Value::Array(variables)) = manifest.get_mut("environment") {
        let text_of =
            |variable: &Value, key| variable.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        values
            .extend(variables.iter().map(|variable| (text_of(variable, "name"), text_of(variable, "value"))));
        variables.retain(|variable| !REMOVED.contains(&text_of(variable, "name").as_str()));
    }
    Ok((values, serde_json::to_string_pretty(&manifest)? + "\n"))
}

fn of_environment_file(text: &str) -> anyhow::Result<(Values, String)> {
    let is_removed =
        |line: &str| line.split_once('=').is_some_and(|(name, _)| REMOVED.contains(&name.trim()));
    let kept = text.split_inclusive('\n').filter(|line| !is_removed(line)).collect();
    Ok((environment::parse(text)?.into_iter().collect(), kept))
}

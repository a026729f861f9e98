//! `gossamer yum`: mirrors and settings of RPM repositories, with the API of the yum plugin.

use std::path::Path;

use anyhow::Context;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, Value, json};

use super::answer::items;
use super::managed::{Managed, Syncs, safeguard_properties};
use crate::api::Api;
use crate::cli::{Compression, MirrorOptions, Output, SignedMetadata, Yum, YumMirror, YumSettings};
use crate::duration::seconds;
use crate::print;

pub(super) async fn run(command: Yum, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Yum::Mirror(options) => mirror(options, api, output).await,
        Yum::Settings(options) => settings(options, api, output).await,
        Yum::Sync { repository, options } => syncs(api, &repository).await?.run_with(options, output).await,
        Yum::Status { repository } => syncs(api, &repository).await?.watch(true, output).await,
    }
}

async fn syncs<'a>(api: &'a Api, given: &str) -> anyhow::Result<Syncs<'a>> {
    let repository = Managed::resolve(api, "yum", given).await?;
    Ok(Syncs { repository, status: "/sync:status", unit: "packages" })
}

/// A file with keys, as `gpg_key` has it.
pub(super) fn keys(path: &Path) -> anyhow::Result<String> {
    Ok(BASE64.encode(std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?))
}

async fn mirror(options: YumMirror, api: &Api, output: Output) -> anyhow::Result<()> {
    let YumMirror { repository, urls, options, force } = options;
    let repository = Managed::resolve(api, "yum", &repository).await?;
    let is_mirror = repository.properties().await?.is_some_and(|it| it.get("mirror") == Some(&json!(true)));
    if !is_mirror {
        super::guard::require_ecosystem(api, &repository.name).await?;
    }
    let mut properties = changes(options)?;
    properties.insert("mirror".to_owned(), json!(true));
    properties.insert("mirror_urls".to_owned(), json!(urls));
    repository.announce(&repository.change(properties.into(), force).await?, output)
}

/// Changes the given settings, then shows all of them.
async fn settings(options: YumSettings, api: &Api, output: Output) -> anyhow::Result<()> {
    let YumSettings { repository, options, no_key, compression, no_mirror, force } = options;
    let repository = Managed::resolve(api, "yum", &repository).await?;
    let mut properties = changes(options)?;
    if no_key {
        properties.insert("gpg_key".to_owned(), "".into());
    }
    if let Some(compression) = compression {
        let name = match compression {
            Compression::Gzip => "gzip",
            Compression::Zstd => "zstd",
        };
        properties.insert("compression".to_owned(), name.into());
    }
    if no_mirror {
        properties.insert("mirror".to_owned(), false.into());
    }
    if !properties.is_empty() {
        repository.change(properties.into(), force).await?;
    }
    let answer = repository.read("").await?;
    let properties = answer.get("properties").unwrap_or(&Value::Null);
    match output {
        Output::Text => show_settings(properties),
        Output::Json => print::json(properties)?,
    }
    Ok(())
}

/// The properties that the options change.
fn changes(options: MirrorOptions) -> anyhow::Result<Map<String, Value>> {
    let MirrorOptions { key, signed_metadata, every, safeguards, variables, mut extra_files } = options;
    let mut properties = Map::new();
    if let Some(path) = key {
        properties.insert("gpg_key".to_owned(), keys(&path)?.into());
    }
    if !variables.is_empty() {
        let pair = |text: &String| {
            text.split_once('=')
                .map(|(name, value)| (name.to_owned(), json!(value)))
                .context("--var takes NAME=VALUE")
        };
        properties.insert(
            "variables".to_owned(),
            variables.iter().map(pair).collect::<anyhow::Result<Map<_, _>>>()?.into(),
        );
    }
    if !extra_files.is_empty() {
        extra_files.retain(|path| !path.is_empty());
        properties.insert("extra_files".to_owned(), json!(extra_files));
    }
    if let Some(signed) = signed_metadata {
        let signed = match signed {
            SignedMetadata::True => Some(true),
            SignedMetadata::False => Some(false),
            SignedMetadata::Auto => None,
        };
        properties.insert("signed_metadata".to_owned(), json!(signed));
    }
    properties.extend(safeguard_properties(safeguards));
    if let Some(every) = every {
        properties.insert("sync_every_seconds".to_owned(), seconds(&every)?.into());
    }
    Ok(properties)
}

fn show_settings(properties: &Value) {
    let flag = |key: &str| properties.get(key).and_then(Value::as_bool);
    let text = |key: &str| properties.get(key).and_then(Value::as_str).unwrap_or_default();
    let row = |setting: &str, value: &str| [setting.to_owned(), value.to_owned()];
    let is_signed = !text("gpg_key").is_empty();
    let mut rows = vec![row("packages", if is_signed { "signed with your keys" } else { "signed or not" })];
    if flag("mirror") == Some(true) {
        for (key, setting) in [("mirror_urls", "mirror of"), ("extra_files", "extra file")] {
            rows.extend(items(properties, key).filter_map(Value::as_str).map(|value| row(setting, value)));
        }
        let variables = properties.get("variables").and_then(Value::as_object).into_iter().flatten();
        rows.extend(
            variables.map(|(name, value)| row(&format!("${name}"), value.as_str().unwrap_or_default())),
        );
        if is_signed {
            let signed = flag("signed_metadata").map_or("auto".to_owned(), |signed| signed.to_string());
            rows.push(row("signed metadata", &signed));
        }
        let every = properties.get("sync_every_seconds").and_then(Value::as_u64).unwrap_or_default();
        let when = if every == 0 { "on request".to_owned() } else { format!("{every} s after each run") };
        rows.push(row("synchronised", &when));
        let percent = properties.get("max_delete_percent");
        rows.extend(percent.map(|percent| row("deletes without asking", &format!("up to {percent}%"))));
        rows.extend((flag("skip_unreadable") == Some(true)).then(|| row("unreadable files", "skipped")));
    } else {
        rows.push(row("compression", text("compression")));
    }
    print::table(["SETTING", "VALUE"], &rows);
}

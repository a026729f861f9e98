//! `gossamer yum`: mirrors and settings of RPM repositories, with the API of the yum plugin.

use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::Context;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use reqwest::{Method, RequestBuilder};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::token::seconds;
use crate::api::Api;
use crate::cli::{Compression, MirrorOptions, Output, SignedMetadata, Yum, YumMirror, YumSettings};
use crate::exit::{Class, Failure};
use crate::print;

const REPOSITORY: &str = "/artifacts/yum/api/v1/repository";

/// Interval between status requests while waiting for a sync.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long the status may be unavailable while waiting for a sync: another instance of the plugin has to take over the
/// repository, or the core restarts.
const ABSENT_MAX: Duration = Duration::from_secs(60);

/// The status of a sync, as reported by the plugin.
#[derive(Debug, Deserialize, Serialize)]
struct Status {
    syncing: bool,
    start_time: String,
    end_time: String,
    /// End of the last sync that succeeded. Earlier versions of the plugin do not report it.
    #[serde(default)]
    success_time: String,
    /// Number of packages upstream; 0 while it is unknown.
    total_packages: u64,
    synced_packages: u64,
    sync_error: String,
}

#[derive(Deserialize)]
struct StatusAnswer {
    sync_status: Status,
}

pub(super) async fn run(command: Yum, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Yum::Mirror(options) => mirror(options, api, output).await,
        Yum::Settings(options) => settings(options, api, output).await,
        Yum::Sync { repository, detach } => {
            let repository = full(&repository);
            // One that is running already, perhaps on schedule, will do.
            let before = status(api, &repository).await?;
            if !before.syncing {
                let sync = api.request(Method::GET, &format!("{REPOSITORY}/sync"));
                if let Err(error) = api.send(sync.query(&[("repository", &repository)])).await {
                    // The schedule may have started one in the meantime.
                    let has_begun = |now: Status| now.syncing || now.start_time != before.start_time;
                    if !status(api, &repository).await.is_ok_and(has_begun) {
                        return Err(error.context(format!("cannot sync {repository}")));
                    }
                }
            }
            let status =
                if detach { status(api, &repository).await? } else { follow(api, &repository).await? };
            show(&status, output)?;
            if !detach && !status.sync_error.is_empty() {
                let advice = "Clients still see the previous state. Sync again to continue where it stopped.";
                return Err(Failure::new(Class::Failed, status.sync_error).advise(advice).into());
            }
            Ok(())
        }
        Yum::Status { repository } => show(&status(api, &full(&repository)).await?, output),
    }
}

/// The full name of the repository.
fn full(repository: &str) -> String {
    let name = repository.strip_prefix("artifacts/yum/").unwrap_or(repository);
    format!("artifacts/yum/{name}")
}

async fn mirror(options: YumMirror, api: &Api, output: Output) -> anyhow::Result<()> {
    let YumMirror { repository, urls, options, force } = options;
    let repository = full(&repository);
    let mut properties = changes(options)?;
    properties.insert("mirror".to_owned(), json!(true));
    properties.insert("mirror_urls".to_owned(), json!(urls));
    let is_scheduled =
        properties.get("sync_every_seconds").and_then(Value::as_u64).is_some_and(|every| every > 0);
    let body = change(api, &repository, properties, force).await?;
    match output {
        Output::Text if is_scheduled => {
            println!("{repository} is a mirror, and syncs by itself. See `gossamer yum status {repository}`.")
        }
        Output::Text => {
            println!("{repository} is a mirror. Update it with `gossamer yum sync {repository}`.")
        }
        Output::Json => print::json(&body)?,
    }
    Ok(())
}

/// Changes the given settings, then shows all of them.
async fn settings(options: YumSettings, api: &Api, output: Output) -> anyhow::Result<()> {
    let YumSettings { repository, options, no_key, compression, no_mirror, force } = options;
    let repository = full(&repository);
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
        change(api, &repository, properties, force).await?;
    }
    let answer: Value = api.send(known(api, &repository)).await?.json().await?;
    let properties = answer.get("properties").unwrap_or(&Value::Null);
    match output {
        Output::Text => show_settings(properties),
        Output::Json => print::json(properties)?,
    }
    Ok(())
}

/// The properties that the options change.
fn changes(options: MirrorOptions) -> anyhow::Result<Map<String, Value>> {
    let MirrorOptions { key, signed_metadata, every } = options;
    let mut properties = Map::new();
    if let Some(path) = key {
        let key = std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        properties.insert("gpg_key".to_owned(), BASE64.encode(key).into());
    }
    if let Some(signed) = signed_metadata {
        let signed = match signed {
            SignedMetadata::True => Some(true),
            SignedMetadata::False => Some(false),
            SignedMetadata::Auto => None,
        };
        properties.insert("signed_metadata".to_owned(), json!(signed));
    }
    if let Some(every) = every {
        properties.insert("sync_every_seconds".to_owned(), seconds(&every)?.into());
    }
    Ok(properties)
}

/// Changes the properties of a repository, which is created if it does not exist. Returns what was sent.
async fn change(
    api: &Api,
    repository: &str,
    properties: Map<String, Value>,
    force: bool,
) -> anyhow::Result<Value> {
    let mut body = json!({ "repository": repository, "properties": properties });
    if force && let Some(body) = body.as_object_mut() {
        body.insert("force".to_owned(), true.into());
    }
    let method = match api.send(known(api, repository)).await {
        Ok(_) => Method::PUT,
        Err(error) if is_missing(&error) => Method::POST,
        Err(_) if force => Method::PUT, // the stored ones may be unreadable
        Err(error) => return Err(error),
    };
    api.send(api.request(method, REPOSITORY).json(&body)).await?;
    Ok(body)
}

fn known(api: &Api, repository: &str) -> RequestBuilder {
    api.request(Method::GET, REPOSITORY).query(&[("repository", repository)])
}

fn show_settings(properties: &Value) {
    let flag = |key: &str| properties.get(key).and_then(Value::as_bool);
    let text = |key: &str| properties.get(key).and_then(Value::as_str).unwrap_or_default();
    let row = |setting: &str, value: &str| [setting.to_owned(), value.to_owned()];
    let is_signed = !text("gpg_key").is_empty();
    let mut rows = vec![row("packages", if is_signed { "signed with your keys" } else { "signed or not" })];
    if flag("mirror") == Some(true) {
        let urls = properties.get("mirror_urls").and_then(Value::as_array).into_iter().flatten();
        rows.extend(urls.filter_map(Value::as_str).map(|url| row("mirror of", url)));
        if is_signed {
            let signed = flag("signed_metadata").map_or("auto".to_owned(), |signed| signed.to_string());
            rows.push(row("signed metadata", &signed));
        }
        let every = properties.get("sync_every_seconds").and_then(Value::as_u64).unwrap_or_default();
        let when = if every == 0 { "on request".to_owned() } else { format!("{every} s after each run") };
        rows.push(row("synchronised", &when));
    } else {
        rows.push(row("compression", text("compression")));
    }
    print::table(["SETTING", "VALUE"], &rows);
}

fn is_missing(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::NotFound)
}

fn is_unavailable(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::Unavailable)
}

async fn status(api: &Api, repository: &str) -> anyhow::Result<Status> {
    let request =
        api.request(Method::GET, &format!("{REPOSITORY}/sync:status")).query(&[("repository", repository)]);
    let answer: Value = api.send(request).await?.json().await.context("the plugin's answer is not JSON")?;
    let StatusAnswer { sync_status } =
        serde_json::from_value(answer).context("the plugin's answer is not a status")?;
    Ok(sync_status)
}

/// Waits until the sync ends, and shows its progress on a terminal.
async fn follow(api: &Api, repository: &str) -> anyhow::Result<Status> {
    let is_watched = std::io::stderr().is_terminal();
    let mut answered = Instant::now();
    loop {
        let status = match status(api, repository).await {
            Ok(status) => status,
            Err(error) if is_unavailable(&error) && answered.elapsed() < ABSENT_MAX => {
                tokio::time::sleep(LOOK_EVERY).await;
                continue;
            }
            Err(error) => return Err(error),
        };
        answered = Instant::now();
        if is_watched {
            eprint!("\r{} of {} packages ", status.synced_packages, status.total_packages);
        }
        if !status.syncing {
            if is_watched {
                eprintln!();
            }
            return Ok(status);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn show(status: &Status, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(status)?,
        Output::Text => println!("{}", described(status)),
    }
    Ok(())
}

/// The status for people.
fn described(status: &Status) -> String {
    let Status { syncing, start_time, end_time, success_time, total_packages, synced_packages, sync_error } =
        status;
    let progress = format!("{synced_packages} of {total_packages} packages");
    let seen = match success_time.as_str() {
        "" => String::new(),
        time => format!("\nClients see the state of {time}."),
    };
    if *syncing {
        format!("Syncing since {start_time}: {progress}.{seen}")
    } else if start_time.is_empty() {
        "Never synced.".to_owned()
    } else if sync_error.is_empty() {
        format!("Synced {total_packages} packages at {end_time}.")
    } else {
        format!("Failed at {end_time} after {progress}: {sync_error}{seen}")
    }
}

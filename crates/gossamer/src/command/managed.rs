//! One repository of a plugin with Beskar's API: its calls and its syncs.

use std::fmt;
use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::Context as _;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::answer::{items, text};
use crate::api::Api;
use crate::cli::{Output, SyncOptions};
use crate::exit::{Class, Failure};
use crate::{names, print};

/// Interval between status requests while waiting for a sync.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long the status may be unavailable while waiting for a sync: another instance of the plugin has to take over the
/// repository, or the core restarts.
const ABSENT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Managed<'a> {
    api: &'a Api,
    pub(super) plugin: &'a str,
    /// `artifacts/<plugin>/…`
    pub(super) name: String,
}

/// The syncs of a repository.
pub(super) struct Syncs<'a> {
    pub(super) repository: Managed<'a>,
    /// The call that reports the status.
    pub(super) status: &'static str,
    /// What the status counts.
    pub(super) unit: &'static str,
}

impl<'a> Managed<'a> {
    /// `repository` may be given in full.
    pub(super) fn new(api: &'a Api, plugin: &'a str, repository: &str) -> Self {
        let (prefix, repository) = (format!("artifacts/{plugin}/"), repository.trim_matches('/'));
        Self {
            api,
            plugin,
            name: format!("{prefix}{}", repository.strip_prefix(&prefix).unwrap_or(repository)),
        }
    }

    /// From what a user has typed for a command of `plugin`: `docs`, `static/docs`, or the name in full.
    pub(super) async fn resolve(api: &'a Api, plugin: &'a str, given: &str) -> anyhow::Result<Self> {
        let repository = names::of_plugin(api, plugin, given).await?;
        Ok(Self::new(api, plugin, &repository))
    }

    /// From `PLUGIN/REPOSITORY`, or the name in full, once the core has said that it is no image.
    pub(super) fn parse(api: &'a Api, name: &'a str) -> anyhow::Result<Self> {
        let name = name.trim_matches('/');
        let split = name.strip_prefix("artifacts/").unwrap_or(name).split_once('/');
        split
            .filter(|(plugin, _)| plugin.parse::<gossamer_oci::PluginName>().is_ok())
            .map(|(plugin, repository)| Self::new(api, plugin, repository))
            .with_context(|| format!("name {name:?} with its plugin, as in yum/{name} or npm/{name}"))
    }

    /// `call` is empty, or begins with a slash.
    fn request(&self, method: Method, call: &str) -> RequestBuilder {
        self.api.request(method, &format!("/artifacts/{}/api/v1/repository{call}", self.plugin))
    }

    fn get(&self, call: &str) -> RequestBuilder {
        self.request(Method::GET, call).query(&[("repository", &self.name)])
    }

    pub(super) async fn read(&self, call: &str) -> anyhow::Result<Value> {
        self.api.send(self.get(call)).await?.json().await.context("the plugin's answer is not JSON")
    }

    /// The answer to the call `/{what}` of a package format, which has `what` as a key.
    pub(super) async fn read_of_format(&self, what: &str, query: &[(&str, &str)]) -> anyhow::Result<Value> {
        let message = format!("cannot read the {what} of {self}");
        let advice = format!(
            "Check the name with `gossamer repo list`. If it is right, the plugin {} is not there, too old, or lacks this \
             call: see `gossamer mesh plugins`.",
            self.plugin
        );
        let unknown = Failure::new(Class::NotFound, &message).advise(advice);
        match self.api.send(self.get(&format!("/{what}")).query(query)).await {
            Ok(answer) => {
                answer.json::<Value>().await.ok().filter(|json| json.get(what).is_some()).context(unknown)
            }
            Err(error) => Err(match Failure::status_of(&error) {
                Some(StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) => error.context(unknown),
                Some(_) | None => error.context(message),
            }),
        }
    }

    /// A package format's answer with `settings` and their `revision`.
    pub(super) async fn settings(&self) -> anyhow::Result<Value> {
        self.read_of_format("settings", &[]).await
    }

    /// Sends these fields and the repository's name.
    pub(super) async fn call(&self, method: Method, call: &str, fields: Value) -> anyhow::Result<Value> {
        let answer = self.api.send(self.request(method, call).json(&self.named(fields))).await?;
        answer.json().await.context("the plugin's answer is not JSON")
    }

    fn named(&self, mut fields: Value) -> Value {
        fields
            .as_object_mut()
            .into_iter()
            .for_each(|fields| drop(fields.insert("repository".to_owned(), json!(self.name))));
        fields
    }

    /// None if there is no such repository.
    pub(super) async fn properties(&self) -> anyhow::Result<Option<Value>> {
        let Some(answer) = self.api.find(self.get("")).await? else { return Ok(None) };
        let mut answer: Value = answer.json().await.context("the plugin's answer is not JSON")?;
        Ok(Some(answer.get_mut("properties").map(Value::take).unwrap_or_default()))
    }
}

/// The short name, for people. Paths and the fields of JSON take `name`.
impl fmt::Display for Managed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(names::short(&self.name))
    }
}

impl Syncs<'_> {
    /// Like [`run`](Self::run), for the call `/sync` with these options.
    pub(super) async fn run_with(&self, options: SyncOptions, output: Output) -> anyhow::Result<()> {
        let SyncOptions { detach, allow_deletions, skip_unreadable } = options;
        if !allow_deletions && !skip_unreadable {
            return self.run(self.repository.read("/sync"), detach, output).await;
        }
        // A sync that is running does not have them.
        if !detach && is_syncing(&self.status().await?) {
            self.follow().await?;
        }
        let parameters = [("allow_deletions", allow_deletions), ("skip_unreadable", skip_unreadable)];
        let begin = self.repository.api.send(self.repository.get("/sync").query(&parameters));
        begin.await.with_context(|| format!("cannot sync {}", self.repository))?;
        self.watch(detach, output).await
    }

    /// Awaits `begin`, unless a sync is running already, perhaps on schedule. Then shows how it goes.
    pub(super) async fn run(
        &self,
        begin: impl Future<Output = anyhow::Result<Value>>,
        detach: bool,
        output: Output,
    ) -> anyhow::Result<()> {
        let before = self.status().await?;
        if !is_syncing(&before)
            && let Err(error) = begin.await
        {
            // The schedule may have started one in the meantime.
            let has_begun =
                |now: Value| is_syncing(&now) || now.get("start_time") != before.get("start_time");
            if !self.status().await.is_ok_and(has_begun) {
                return Err(error.context(format!("cannot sync {}", self.repository)));
            }
        }
        self.watch(detach, output).await
    }

    /// Shows the status: now, or when the sync has ended. Then its failure is the command's.
    pub(super) async fn watch(&self, now: bool, output: Output) -> anyhow::Result<()> {
        let status = if now { self.status().await? } else { self.follow().await? };
        match output {
            Output::Json => print::json(&status)?,
            Output::Text => println!("{}{}", self.described(&status), skipped(&status)),
        }
        let error = text(&status, "sync_error");
        let advice = "The next sync continues with what this one has downloaded.";
        if now || error.is_empty() {
            Ok(())
        } else {
            Err(Failure::new(Class::Failed, error).advise(advice).into())
        }
    }

    async fn status(&self) -> anyhow::Result<Value> {
        let status = self.repository.read(self.status).await?.get_mut("sync_status").map(Value::take);
        status.context("the plugin's answer is not a status")
    }

    /// Waits until the sync ends, and shows its progress on a terminal.
    async fn follow(&self) -> anyhow::Result<Value> {
        let is_watched = std::io::stderr().is_terminal();
        let is_unavailable = |error: &anyhow::Error| {
            error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::Unavailable)
        };
        let mut answered = Instant::now();
        loop {
            match self.status().await {
                Ok(status) => {
                    answered = Instant::now();
                    if is_watched {
                        eprint!(
                            "\r{} {}",
                            self.progress(&status),
                            if is_syncing(&status) { "" } else { "\n" }
                        );
                    }
                    if !is_syncing(&status) {
                        return Ok(status);
                    }
                }
                Err(error) if is_unavailable(&error) && answered.elapsed() < ABSENT_MAX => {}
                Err(error) => return Err(error),
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn progress(&self, status: &Value) -> String {
        let [synced, total] =
            ["synced", "total"].map(|count| text(status, &format!("{count}_{}", self.unit)));
        format!("{synced} of {total} {}", self.unit)
    }

    /// The status for people.
    fn described(&self, status: &Value) -> String {
        let [started, ended, succeeded, error] =
            ["start_time", "end_time", "success_time", "sync_error"].map(|key| text(status, key));
        let seen = if status.get("partly_published").is_some() {
            "\nClients may see parts of two states until a sync succeeds.".to_owned()
        } else if succeeded.is_empty() {
            String::new()
        } else {
            format!("\nClients see the state of {succeeded}.")
        };
        if is_syncing(status) {
            format!("Syncing since {started}: {}.{seen}", self.progress(status))
        } else if started.is_empty() {
            "Never synced.".to_owned()
        } else if error.is_empty() {
            let count = if status.get("skipped").is_some() { "synced" } else { "total" };
            format!("Synced {} {} at {ended}.", text(status, &format!("{count}_{}", self.unit)), self.unit)
        } else {
            format!("Failed at {ended} after {}: {error}{seen}", self.progress(status))
        }
    }
}

fn is_syncing(status: &Value) -> bool {
    status.get("syncing") == Some(&Value::Bool(true))
}

/// The lines about what the last successful sync could not read.
fn skipped(status: &Value) -> String {
    let Some(count) = status.get("skipped_count").and_then(Value::as_u64) else { return String::new() };
    let mut lines: Vec<_> = items(status, "skipped").filter_map(Value::as_str).map(str::to_owned).collect();
    if let more @ 1.. = count.saturating_sub(lines.len() as u64) {
        lines.push(format!("and {more} more"));
    }
    format!("\nSkipped {count} that could not be read; any old copies stay:\n  {}", lines.join("\n  "))
}

//! `gossamer webhook`: the receivers of events that the catalog stores.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use gossamer_server::api::{WebhookStatus, calls};
use reqwest::{StatusCode, Url};
use serde_json::{Value, json};

use super::answer::{items, text};
use super::resource::{self, Fields, Resource};
use crate::api::{Answer, Api};
use crate::cli::{Output, Webhook, WebhookSet};
use crate::exit::Failure;
use crate::{names, print};

pub(super) async fn run(command: Webhook, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Webhook::List => {
            let answer = api.ask(calls::WEBHOOKS.untyped()).await?;
            answer.print(output, |all: &Value| list(items(all, "webhooks")))
        }
        Webhook::Show { name } => show(api, &name, output).await,
        Webhook::Set(wanted) => {
            let webhook = set(api, &wanted).await?;
            webhook.print(output, |_| list([&webhook.json].into_iter()))?;
            let status =
                status(api, &wanted.name).await.context("the webhook is saved, but its status is unknown")?;
            if let Some(failure) = status.typed.failure {
                eprintln!("gossamer: {}", print::visible(&failure));
            }
            Ok(())
        }
        Webhook::Delete { name } => {
            resource::print_changes(&Resource::new(api, calls::WEBHOOK, &name).delete().await?, false, output)
        }
    }
}

async fn set(api: &Api, wanted: &WebhookSet) -> anyhow::Result<Answer<Fields>> {
    let given = given(api, wanted).await?;
    let webhook = Resource::new(api, calls::WEBHOOK, &wanted.name);
    let edit = |fields: &mut Fields| {
        if given.get("url").is_some_and(|url| origin(url) != fields.get("url").and_then(origin)) {
            fields.remove("allow");
        }
        fields.retain(|key, _| !wanted.unset.contains(&key.replace('_', "-")));
        let mut retry = fields.get("retry").and_then(Value::as_object).cloned().unwrap_or_default();
        retry.retain(|key, _| !wanted.unset.contains(&key.replace('_', "-")));
        fields.remove("retry");
        retry.extend(given.get("retry").and_then(Value::as_object).cloned().unwrap_or_default());
        fields.extend(given.clone());
        fields.extend((!retry.is_empty()).then(|| ("retry".to_owned(), retry.into())));
        Ok(())
    };
    match webhook.change(edit).await {
        Err(error)
            if Failure::status_of(&error) == Some(StatusCode::NOT_FOUND) && given.contains_key("url") =>
        {
            ensure!(given.contains_key("unsigned"), "a new webhook needs --secret-file FILE, or --unsigned");
            webhook.create(given).await
        }
        changed => changed,
    }
}

/// The fields that the command line names.
async fn given(api: &Api, wanted: &WebhookSet) -> anyhow::Result<Fields> {
    let repositories = match &wanted.repositories {
        Some(patterns) => Some(names::patterns(api, patterns).await?),
        None => None,
    };
    let retry = without_nulls([
        ("attempts_max", json!(wanted.attempts_max)),
        ("backoff_min_ms", milliseconds(wanted.backoff_min.as_deref())?),
        ("backoff_max_ms", milliseconds(wanted.backoff_max.as_deref())?),
        ("then", json!(wanted.then)),
    ]);
    let says_how_to_sign = wanted.unsigned || wanted.secret_file.is_some();
    let all = [
        ("url", json!(read(&wanted.url_file)?.or_else(|| wanted.url.clone()))),
        (
            "secret_url",
            json!((wanted.url_file.is_some() || wanted.url.is_some()).then_some(wanted.url_file.is_some())),
        ),
        ("secret", json!(read(&wanted.secret_file)?)),
        ("unsigned", json!(says_how_to_sign.then_some(wanted.unsigned))),
        ("repositories", json!(repositories)),
        ("media_types", json!(wanted.media_types)),
        ("derived", json!(wanted.derived)),
        ("mode", json!(wanted.mode)),
        ("allow", json!(wanted.allow)),
        ("authority", json!(read(&wanted.authority)?)),
        ("backfill", json!(wanted.backfill.then_some(true))),
        ("timeout_ms", milliseconds(wanted.timeout.as_deref())?),
        ("manifest_bytes_max", json!(wanted.manifest_bytes_max)),
        ("retry", json!((!retry.is_empty()).then_some(retry))),
    ];
    let given = without_nulls(all);
    for flag in &wanted.unset {
        let key = flag.replace('-', "_");
        let is_given =
            given.contains_key(&key) || given.get("retry").is_some_and(|retry| retry.get(&key).is_some());
        ensure!(!is_given, "give --{flag} or --unset {flag}, not both");
    }
    Ok(given)
}

fn without_nulls(fields: impl IntoIterator<Item = (&'static str, Value)>) -> Fields {
    fields.into_iter().filter(|(_, it)| !it.is_null()).map(|(key, it)| (key.to_owned(), it)).collect()
}

fn milliseconds(duration: Option<&str>) -> anyhow::Result<Value> {
    let seconds = duration.map(crate::duration::seconds).transpose()?;
    Ok(json!(seconds.map(|seconds| seconds.saturating_mul(1000))))
}

fn read(file: &Option<PathBuf>) -> anyhow::Result<Option<String>> {
    let Some(file) = file else { return Ok(None) };
    let text = gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(Some(text.trim().to_owned()))
}

fn origin(url: &Value) -> Option<String> {
    Some(Url::parse(url.as_str()?).ok()?.origin().ascii_serialization())
}

async fn status(api: &Api, name: &str) -> anyhow::Result<Answer<WebhookStatus>> {
    api.ask(calls::WEBHOOK_STATUS.of(name)).await
}

async fn show(api: &Api, name: &str, output: Output) -> anyhow::Result<()> {
    let webhook: Answer<Value> = Resource::new(api, calls::WEBHOOK, name).read().await?;
    let Answer { typed, json } = status(api, name).await?;
    let both = Answer { typed, json: json!({ "webhook": webhook.json, "status": json }) };
    both.print(output, |WebhookStatus { subscriber, failure, dead, dead_reason, is_incomplete, .. }| {
        let mut lines = resource::differences(None, Some(&webhook.json));
        lines.push(format!("subscriber: {subscriber}"));
        lines.push(match (failure, is_incomplete) {
            (Some(failure), _) => format!("status: failing: {failure}"),
            (None, true) => "status: unknown, because a core has not answered".to_owned(),
            (None, false) => "status: no delivery waits to be repeated".to_owned(),
        });
        lines.extend(dead_reason.iter().map(|reason| format!("dead letters: {dead}, such as for {reason}")));
        lines.iter().for_each(|line| println!("{}", print::visible(line)));
    })
}

/// Without the paths of the URLs, which may be secret.
fn list<'a>(webhooks: impl Iterator<Item = &'a Value>) {
    let row = |webhook: &Value| {
        let patterns: Vec<_> = items(webhook, "repositories").filter_map(Value::as_str).collect();
        let name = text(webhook, "name");
        let all = if name.contains('/') { "the team's" } else { "all" };
        let repositories = if patterns.is_empty() { all.to_owned() } else { patterns.join(",") };
        [name, webhook.get("url").and_then(origin).unwrap_or_default(), repositories, text(webhook, "source")]
    };
    print::table(["WEBHOOK", "RECEIVER", "REPOSITORIES", "SOURCE"], &webhooks.map(row).collect::<Vec<_>>());
}

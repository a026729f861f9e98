//! `gossamer repo set` and `settings`: the upstream of a repository of packages, and the rules for it.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use reqwest::{Method, StatusCode};
use serde_json::{Map, Value, json};

use crate::api::Api;
use crate::cli::{Output, RepoSet};
use crate::command::answer::{items, text};
use crate::command::managed::Managed;
use crate::exit::{Class, Failure};
use crate::{duration, print};

/// An attempt fails only if somebody else's has succeeded, so this many commands can run at once.
const ATTEMPTS_MAX: u32 = 100;
const PAUSE_MILLIS_MAX: u64 = 100;

/// Not a struct, so that keys which only a newer plugin knows are sent back as they came.
type Settings = Map<String, Value>;

pub(super) async fn show(api: &Api, repository: &str, output: Output) -> anyhow::Result<()> {
    print_answer(&Managed::parse(api, repository)?.settings().await?, output)
}

pub(super) async fn set(api: &Api, change: &RepoSet, output: Output) -> anyhow::Result<()> {
    let repository = Managed::parse(api, &change.repository)?;
    let mut stored = repository.settings().await?;
    let mut attempt = 0;
    let refusal = loop {
        let fields = json!({ "settings": changed(&stored, change)?, "revision": text(&stored, "revision") });
        let error = match repository.call(Method::PUT, "/settings", fields).await {
            Ok(answer) => return print_answer(&answer, output),
            Err(error) => error,
        };
        attempt += 1;
        if Failure::status_of(&error) != Some(StatusCode::CONFLICT) || attempt == ATTEMPTS_MAX {
            break error;
        }
        let pause = RandomState::new().hash_one(attempt) % PAUSE_MILLIS_MAX;
        tokio::time::sleep(Duration::from_millis(pause)).await;
        let before = std::mem::replace(&mut stored, repository.settings().await?);
        if before == stored {
            break error; // another conflict, such as that of a snapshot
        }
    };
    Err(refusal.context(format!("cannot change the settings of {repository}")))
}

/// The settings of an answer with the change.
fn changed(answer: &Value, change: &RepoSet) -> anyhow::Result<Settings> {
    let stored = answer.get("settings").unwrap_or(&Value::Null);
    let mut new = Settings::new();
    if change.no_upstream || change.upstream.is_some() {
        new.insert("upstream".to_owned(), json!(change.upstream));
    }
    for (key, given) in [("minimum_age_seconds", &change.minimum_age), ("refresh_seconds", &change.refresh)] {
        if let Some(given) = given {
            let seconds = if given == "0" { 0 } else { duration::seconds(given)? };
            ensure!(u32::try_from(seconds).is_ok(), "{given} is too long: the limit is 136 years");
            new.insert(key.to_owned(), seconds.into());
        }
    }
    let lists =
        [("reserved", &change.reserve), ("merged", &change.merge), ("age_exceptions", &change.age_exception)];
    for (key, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
        new.insert(key.to_owned(), changed_list(stored, key, names, change.remove)?.into());
    }
    if !change.option.is_empty() {
        new.insert("options".to_owned(), changed_options(stored, change)?.into());
    }
    ensure!(
        !new.is_empty(),
        "name a setting to change, such as --upstream URL; `gossamer repo settings` shows them"
    );
    Ok(stored.as_object().cloned().into_iter().flatten().chain(new).collect())
}

fn changed_list(stored: &Value, key: &str, names: &[String], remove: bool) -> Result<Vec<Value>, Failure> {
    let mut list: Vec<Value> = items(stored, key).cloned().collect();
    for name in names {
        if remove {
            // After a typing error, an exception would otherwise stay in effect unnoticed.
            items(stored, key).find(|known| *known == name).ok_or_else(|| absent(name, key))?;
            list.retain(|known| known != name);
        } else if !list.iter().any(|known| known == name) {
            list.push(json!(name));
        }
    }
    Ok(list)
}

fn changed_options(stored: &Value, change: &RepoSet) -> anyhow::Result<Settings> {
    let mut options = stored.get("options").and_then(Value::as_object).cloned().unwrap_or_default();
    for option in &change.option {
        let pair = option.split_once('=');
        if change.remove {
            let key = pair.map_or(option.as_str(), |(key, _)| key);
            options.remove(key).ok_or_else(|| absent(key, "options"))?;
        } else {
            let (key, value) = pair.with_context(|| format!("write --option {option}=VALUE"))?;
            options.insert(key.to_owned(), value.into());
        }
    }
    Ok(options)
}

fn absent(name: &str, key: &str) -> Failure {
    Failure::new(Class::NotFound, format!("{name:?} is not in {key}, so nothing was changed"))
        .advise("Write it as `gossamer repo settings` shows it.")
}

fn print_answer(answer: &Value, output: Output) -> anyhow::Result<()> {
    let settings = answer.get("settings").and_then(Value::as_object).into_iter().flatten();
    let row = |(key, value): (&String, &Value)| match key.strip_suffix("_seconds").zip(value.as_u64()) {
        Some((key, seconds)) => [key.to_owned(), duration::text(seconds)],
        None => [key.clone(), Some(cell(value)).filter(|cell| !cell.is_empty()).unwrap_or("-".to_owned())],
    };
    match output {
        Output::Json => print::json(answer)?,
        Output::Text => print::table(["SETTING", "VALUE"], &settings.map(row).collect::<Vec<_>>()),
    }
    Ok(())
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(list) => list.iter().map(cell).collect::<Vec<_>>().join(", "),
        Value::Object(map) => {
            map.iter().map(|(key, value)| format!("{key}={}", cell(value))).collect::<Vec<_>>().join(", ")
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

//! Changes the resource of a repository. Where no core takes that, it writes to the repository's format.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use anyhow::{bail, ensure};
use gossamer_guards::Guard;
use gossamer_server::api::calls;
use gossamer_settings::MirrorKind;
use reqwest::{Method, StatusCode, Url};
use serde_json::{Value, json};

use crate::api::Api;
use crate::command::answer::{items, text};
use crate::command::guard;
use crate::command::managed::Managed;
use crate::command::ostree::with_flag;
use crate::command::resource::{Fields, Resource};
use crate::exit::Failure;

/// An attempt fails only if somebody else's has succeeded, so this many commands can run at once.
const ATTEMPTS_MAX: u32 = 100;
const PAUSE_MILLIS_MAX: u64 = 100;

type Edit<'a> = &'a (dyn Fn(&mut Fields) -> anyhow::Result<()> + Sync);

#[derive(Clone, Copy, PartialEq)]
pub(in crate::command) enum Intent {
    /// The edit may touch what only the catalog keeps.
    Whole,
    /// The edit touches only the upstream's URL and `settings`. A format's repository exists afterwards.
    Settings,
}

#[derive(Clone, Copy)]
pub(super) struct Options<'a> {
    pub intent: Intent,
    /// The flag of `repo set`.
    pub force: bool,
    /// A change that is made in the same transaction.
    pub guard: Option<&'a guard::Edit<'a>>,
}

pub(in crate::command) struct Written {
    /// The resource as it is now, unless the format was written to.
    pub resource: Option<Fields>,
    pub guard: Option<Guard>,
    pub warnings: Vec<String>,
}

/// `name` is the long one.
pub(in crate::command) async fn change(
    api: &Api,
    name: &str,
    intent: Intent,
    edit: Edit<'_>,
) -> anyhow::Result<Written> {
    change_with(api, name, Options { intent, force: false, guard: None }, edit).await
}

pub(super) async fn change_with(
    api: &Api,
    name: &str,
    Options { intent, force, guard }: Options<'_>,
    edit: Edit<'_>,
) -> anyhow::Result<Written> {
    if force && MirrorKind::of(name).is_some() {
        replace_unreadable(&Managed::parse(api, name)?, edit).await?;
    }
    let query = format!("warnings=true&force={force}&create={}", intent == Intent::Settings);
    let has_fallback = guard.is_none() && intent == Intent::Settings && name.starts_with("artifacts/");
    let resource = Resource::new(api, calls::REPOSITORY_SETTINGS, name).with_query(&query);
    let changing = resource.change_asking(async |fields| {
        edit(fields)?;
        if let Some(guard) = guard {
            fields.insert("guard".to_owned(), json!(guard.edited(api).await?));
        }
        Ok(())
    });
    match changing.await {
        Ok(mut answer) => {
            answer.typed.remove("warnings");
            let guard = answer.typed.remove("guard").map(serde_json::from_value).transpose()?;
            Ok(Written { warnings: warnings(&answer.json), resource: Some(answer.typed), guard })
        }
        Err(error) if has_fallback && may_suit_format(&error) => {
            change_in_format(&Managed::parse(api, name)?, force, edit).await
        }
        Err(error) => Err(error),
    }
}

/// Resources refuse some users whom a format lets change its settings:
/// visitors of an open registry, the users of a token server, and those with a right on the settings alone.
fn may_suit_format(error: &anyhow::Error) -> bool {
    matches!(
        Failure::status_of(error),
        Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)
    )
}

/// A core cannot read the resource while the format cannot read its settings.
async fn replace_unreadable(repository: &Managed<'_>, edit: Edit<'_>) -> anyhow::Result<()> {
    let status = repository.settings().await.err().as_ref().and_then(Failure::status_of);
    if matches!(status, Some(StatusCode::BAD_REQUEST | StatusCode::CONFLICT)) {
        let fields = json!({ "settings": edited(&json!({}), edit)?, "force": true });
        repository.call(Method::PUT, "/settings", fields).await?;
    }
    Ok(())
}

/// A core would take a URL without a path for the place of a login, and never move a mirror there.
fn moves_mirror_to_root(name: &str, stored: &Value, settings: &Fields) -> bool {
    let old = stored.pointer("/settings/upstream").and_then(Value::as_str);
    let new = settings.get("upstream").and_then(Value::as_str);
    let is_root = new.and_then(|url| Url::parse(url).ok()).is_some_and(|url| url.path() == "/");
    MirrorKind::of(name).is_some() && old.is_some() && old != new && is_root
}

async fn change_in_format(repository: &Managed<'_>, force: bool, edit: Edit<'_>) -> anyhow::Result<Written> {
    let mut stored = repository.settings().await?;
    for attempt in 0..ATTEMPTS_MAX {
        let settings = edited(&stored, edit)?;
        ensure!(
            force || !moves_mirror_to_root(&repository.name, &stored, &settings),
            "{repository} is a mirror already: add the path to the URL, or --force for the server's root"
        );
        let fields =
            with_flag(json!({ "settings": settings, "revision": text(&stored, "revision") }), "force", force);
        let conflict = match repository.call(Method::PUT, "/settings", fields).await {
            Ok(answer) => return Ok(Written { resource: None, guard: None, warnings: warnings(&answer) }),
            Err(error) => error.context(format!("cannot change the settings of {repository}")),
        };
        if Failure::status_of(&conflict) != Some(StatusCode::CONFLICT) {
            return Err(conflict);
        }
        let pause = RandomState::new().hash_one(attempt) % PAUSE_MILLIS_MAX;
        tokio::time::sleep(Duration::from_millis(pause)).await;
        let before = std::mem::replace(&mut stored, repository.settings().await?);
        if before == stored {
            // The conflict has another cause, such as a snapshot.
            return Err(conflict);
        }
    }
    bail!("others keep changing {repository} at the same time: try again")
}

/// The settings in a format's answer, after an edit that sees them as a resource.
fn edited(answer: &Value, edit: Edit<'_>) -> anyhow::Result<Fields> {
    let mut settings = answer.get("settings").and_then(Value::as_object).cloned().unwrap_or_default();
    let url = settings.remove("upstream").filter(Value::is_string);
    let mut resource = Fields::from_iter([("settings".to_owned(), settings.into())]);
    resource.extend(url.map(|url| ("upstream".to_owned(), json!({ "url": url }))));
    edit(&mut resource)?;
    let mut settings = resource.get("settings").and_then(Value::as_object).cloned().unwrap_or_default();
    settings.insert("upstream".to_owned(), json!(resource.get("upstream").and_then(|it| it.get("url"))));
    Ok(settings)
}

fn warnings(answer: &Value) -> Vec<String> {
    items(answer, "warnings").filter_map(Value::as_str).map(str::to_owned).collect()
}

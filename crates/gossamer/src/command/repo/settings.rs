//! `gossamer repo set` and `settings`: the upstream of a repository, and the rules for it.

use anyhow::{Context as _, ensure};
use gossamer_guards::{Guard, Scope};
use gossamer_server::api::calls;
use serde_json::{Map, Value, json};

use super::keep::pattern_of;
use super::showing::print_answer;
use super::writing::Written;
use super::{images, members, resource};
use crate::api::Api;
use crate::cli::{Output, RepoSet};
use crate::command::answer::items;
use crate::command::guard;
use crate::command::managed::Managed;
use crate::command::resource::Resource;
use crate::exit::{Class, Failure};
use crate::{duration, names, print};

/// Not a struct, so that keys which only a newer plugin knows are sent back as they came.
type Settings = Map<String, Value>;

pub(super) async fn show(api: &Api, given: &str, output: Output) -> anyhow::Result<()> {
    if is_wide(given) {
        let name = wide_name(api, given).await?;
        let resource = find_resource(api, &name).await?.filter(resource::is_stored);
        if resource.is_none() {
            return guard::print(&guard::read(api, &name).await?, output);
        }
        let guard = guard::read(api, &name).await.ok().filter(|it| it.revision.as_deref() != Some("0"));
        return print_answer(json!({}), resource, guard.as_slice(), output);
    } else if names::is_image(api, given).await? {
        let resource: Settings =
            Resource::new(api, calls::REPOSITORY_SETTINGS, given.trim_matches('/')).read().await?.typed;
        if !resource::is_stored(&resource) && !resource.contains_key("upstream") {
            names::warn_if_absent(api, given.trim_matches('/')).await;
        }
        // The guards of a cache or a group are those of any image in it.
        let below = if resource::is_prefix(&resource) { "/0" } else { "" };
        let guards = guard::covering(api, &format!("{}{below}", given.trim_matches('/'))).await?;
        let cache = resource::cache_above(api, given.trim_matches('/')).await?;
        let answer = cache.map_or(json!({}), |cache| json!({ "cache": cache }));
        return print_answer(answer, Some(resource), &guards, output);
    }
    let repository = Managed::parse(api, given)?;
    let resource = find_resource(api, &repository.name).await?;
    let guards = guard::covering(api, &repository.name).await?;
    let answer = settings_beside(&repository, resource.as_ref(), &guards).await?;
    names::warn_if_absent(api, &repository.name).await;
    print_answer(answer, resource, &guards, output)
}

pub(super) async fn set(api: &Api, change: &RepoSet, output: Output) -> anyhow::Result<()> {
    save(api, change, output).await?;
    let has_new_source = change.upstream.is_some() || !change.include.is_empty();
    let may_open_detour = has_new_source || !change.option.is_empty() || !change.guard.is_empty();
    if may_open_detour && let Ok(name) = guard::name_of(api, &change.repository).await {
        guard::warn_of_detours(api, &name).await;
    }
    Ok(())
}

async fn save(api: &Api, change: &RepoSet, output: Output) -> anyhow::Result<()> {
    let given = change.repository.as_str();
    ensure!(
        !is_wide(given) || change.suits_pattern(),
        "a pattern can have only a guard, such as --refuse, --readers and --immutable"
    );
    images::refuse_own_address(&api.address().parse()?, change)?;
    if change.guard.is_empty() {
        return set_others(api, change, None, output).await;
    }
    let mut name =
        if is_wide(given) { wide_name(api, given).await? } else { guard::name_of(api, given).await? };
    let gets_source = change.upstream.is_some() || !change.include.is_empty();
    if gets_source && !name.starts_with("artifacts/") && !is_wide(&name) {
        name += "/**";
    }
    if !change.is_empty() {
        let edit = guard::Edit::new(&name, &change.guard, change.remove)?;
        return set_others(api, change, Some(&edit), output).await;
    }
    let guard = guard::set(api, &name, &change.guard, change.remove).await?;
    if !is_wide(&name) {
        names::warn_if_absent(api, &name).await;
        warn_if_only_own(api, &guard).await;
    }
    guard::print(&guard, output)
}

/// Whether it names a pattern or a team.
pub(super) fn is_wide(given: &str) -> bool {
    !matches!(Scope::of(given), Scope::Repository(_))
}

async fn wide_name(api: &Api, given: &str) -> anyhow::Result<String> {
    if let Scope::Team(_) = Scope::of(given) {
        return Ok(given.to_owned());
    }
    pattern_of(api, given).await
}

async fn warn_if_only_own(api: &Api, guard: &Guard) {
    let is_due = guard.judges_flaws() && !guard.also_published && guard.name.starts_with("artifacts/");
    let Some(Ok(repository)) = is_due.then(|| Managed::parse(api, &guard.name)) else { return };
    let Ok(answer) = repository.settings().await else { return };
    if ["/settings/upstream", "/settings/includes/0"]
        .iter()
        .all(|key| answer.pointer(key).is_none_or(Value::is_null))
    {
        eprintln!(
            "Warning: {} has no upstream, and without --also-published advisories apply here only to known copies of public packages.",
            guard.scope()
        );
    }
}

async fn set_others(
    api: &Api,
    change: &RepoSet,
    guard: Option<&guard::Edit<'_>>,
    output: Output,
) -> anyhow::Result<()> {
    ensure!(
        !change.is_empty(),
        "name a setting to change, such as --upstream URL; `gossamer repo show` shows them"
    );
    let given = change.repository.as_str();
    let (name, of_format) = if is_wide(given) {
        let name = wide_name(api, given).await?;
        let is_of_format = name.starts_with("artifacts/");
        ensure!(
            !is_of_format || change.immutable.is_empty(),
            "{given} names repositories of a format, and only images have --immutable"
        );
        (name, None)
    } else if is_for_images(api, change).await? {
        (given.trim_matches('/').to_owned(), None)
    } else {
        let repository = Managed::parse(api, given)?;
        (repository.name.clone(), Some(repository))
    };
    let name = name.as_str();

    let Written { resource, guard: saved_guard, warnings } = resource::set(api, name, change, guard).await?;
    if let Some(edit) = guard {
        edit.warn();
    }
    let is_prefix = of_format.is_none() && resource.as_ref().is_some_and(resource::is_prefix);
    if !change.access.readers.is_empty() && !change.remove && !is_wide(name) && !is_prefix {
        names::warn_if_absent(api, name).await;
    }
    let mut answer = match &of_format {
        Some(repository) => repository.settings().await.unwrap_or_else(|_| json!({})),
        None => json!({}),
    };
    for warning in &warnings {
        eprintln!("Warning: {}", print::visible(warning));
    }
    if !warnings.is_empty()
        && let Some(fields) = answer.as_object_mut()
    {
        fields.insert("warnings".to_owned(), warnings.into());
    }
    let is_offline =
        [&answer, &json!(resource)].iter().any(|it| it.pointer("/settings/offline") == Some(&json!(true)));
    if (change.upstream.is_some() || change.access.is_about_upstream())
        && !is_offline
        && let Some(tried) = resource::try_upstream(api, name).await
        && let Some(fields) = answer.as_object_mut()
    {
        fields.insert("tried".to_owned(), tried);
    }
    if of_format.is_none() && change.upstream.is_some() {
        eprintln!("{name} is a cache for images: pull {name}/IMAGE.");
    }
    images::advise_on_hosts(name, change);
    print_answer(answer, resource, saved_guard.as_slice(), output)
}

async fn is_for_images(api: &Api, change: &RepoSet) -> anyhow::Result<bool> {
    let given = change.repository.as_str();
    if change.is_about_packages() {
        return Ok(names::resolve(api, given).await?.plugin().is_none());
    }
    names::is_image(api, given).await
}

/// None for a user who may only read what the format keeps.
pub(super) async fn find_resource(api: &Api, name: &str) -> anyhow::Result<Option<Settings>> {
    match Resource::new(api, calls::REPOSITORY_SETTINGS, name).read().await {
        Ok(answer) => Ok(Some(answer.typed)),
        Err(error) if Failure::status_of(&error).is_some_and(|status| status.is_client_error()) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A third party's plugin may have no settings, which is an error only if there is nothing else to show.
async fn settings_beside(
    repository: &Managed<'_>,
    resource: Option<&Settings>,
    guards: &[Guard],
) -> anyhow::Result<Value> {
    let has_more =
        !guards.is_empty() || resource.is_some_and(|resource| !resource::rows(resource, None).is_empty());
    repository.settings().await.or_else(|error| if has_more { Ok(json!({})) } else { Err(error) })
}

/// The settings of a resource with the change.
pub(super) fn changed(resource: &Value, change: &RepoSet) -> anyhow::Result<Settings> {
    let stored = resource.get("settings").unwrap_or(&Value::Null);
    let mut new = stored.as_object().cloned().unwrap_or_default();
    let url = resource.pointer("/upstream/url").and_then(Value::as_str);
    change_upstream(&mut new, url, change)?;
    members::change(&mut new, change)?;
    for (key, given) in [("minimum_age_seconds", &change.minimum_age), ("refresh_seconds", &change.refresh)] {
        if let Some(given) = given {
            let seconds = if given == "0" { 0 } else { duration::seconds(given)? };
            ensure!(u32::try_from(seconds).is_ok(), "{given} is too long: the limit is 136 years");
            new.insert(key.to_owned(), seconds.into());
        }
    }
    let lists = [
        ("reserved", &change.reserve),
        ("merged", &change.merge),
        ("age_exceptions", &change.age_exception),
        ("checksum_exceptions", &change.checksum_exception),
        ("relisted", &change.relist),
        ("changing", &change.changing),
    ];
    for (key, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
        new.insert(key.to_owned(), changed_list(stored, key, names, change.remove)?.into());
    }
    if !change.option.is_empty() {
        let options = stored.get("options").and_then(Value::as_object).cloned().unwrap_or_default();
        new.insert("options".to_owned(), changed_options(options, change, |text| text.into())?.into());
    }
    Ok(new)
}

fn change_upstream(settings: &mut Settings, old_url: Option<&str>, change: &RepoSet) -> anyhow::Result<()> {
    if change.offline {
        settings.insert("offline".to_owned(), true.into());
    } else if change.online || change.no_upstream {
        settings.remove("offline");
        // A snapshot refuses any change, but an imported copy of one is an ordinary repository.
        settings.remove("frozen");
    }
    if !change.no_upstream && change.upstream.is_none() {
        return Ok(());
    }
    let [old, new] = [old_url, change.upstream.as_deref()]
        .map(|url| url.map(|url| url.trim_start_matches("sparse+").trim_end_matches('/')));
    if change.keep_cache {
        let old_url = old_url.context("the repository has no upstream whose cache it could keep")?;
        settings.entry("cache_of").or_insert(old_url.into());
    } else if old != new {
        settings.remove("cache_of");
    }
    Ok(())
}

pub(super) fn changed_list(
    stored: &Value,
    key: &str,
    names: &[String],
    remove: bool,
) -> Result<Vec<Value>, Failure> {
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

pub(super) fn changed_options(
    mut options: Settings,
    change: &RepoSet,
    read: fn(&str) -> Value,
) -> anyhow::Result<Settings> {
    for option in &change.option {
        let pair = option.split_once('=');
        if change.remove {
            let key = pair.map_or(option.as_str(), |(key, _)| key);
            options.remove(key).ok_or_else(|| absent(key, "options"))?;
        } else {
            let (key, value) = pair.with_context(|| format!("write --option {option}=VALUE"))?;
            options.insert(key.to_owned(), read(value));
        }
    }
    Ok(options)
}

pub(super) fn absent(name: &str, key: &str) -> Failure {
    Failure::new(Class::NotFound, format!("{name:?} is not in {key}, so nothing was changed"))
        .advise("Write it as `gossamer repo show` shows it, and remove it where that says it comes from.")
}

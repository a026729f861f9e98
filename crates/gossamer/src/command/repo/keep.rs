//! `gossamer repo keep`: shows, tries and sets the clean-up of images, packages and files.

mod answer;
mod wide;

use std::io::IsTerminal as _;

use anyhow::{Context as _, ensure};
use gossamer_policy::Verb;
use gossamer_server::api::calls;
use gossamer_server::api::{CleanUp, KeepRule};
use reqwest::Method;
use serde_json::{Value, json};

use self::answer::{lines, sentences};
use super::catalog::confirm;
use crate::api::Api;
use crate::cli::RepoKeep;
use crate::command::managed::Managed;
use crate::command::ostree::show_warning;
use crate::command::resource::Resource;
use crate::exit::Failure;
use crate::names;

/// Who stores and applies the rule.
enum Keeper<'a> {
    Core(&'a Api, &'a str),
    Plugin(Managed<'a>),
    /// The core stores the rule of a pattern or a team, and the formats apply it too.
    Wide(&'a Api, String),
}

/// Returns the answer, and its text.
pub(super) async fn run(api: &Api, options: &RepoKeep) -> anyhow::Result<(Value, String)> {
    let given = options.repository.trim_matches('/');
    let (name, keeper) = if given.starts_with("team:") {
        (given.to_owned(), Keeper::Wide(api, given.to_owned()))
    } else if given.contains('*') {
        (given.to_owned(), Keeper::Wide(api, pattern_of(api, &options.repository).await?))
    } else if names::is_image(api, given).await? {
        (given.to_owned(), Keeper::Core(api, given))
    } else {
        if wanted(options).is_some_and(|rule| !rule.keeps_all()) {
            names::resolve(api, given).await?.require(Verb::Keep)?;
        }
        let repository = Managed::parse(api, given)?;
        (repository.to_string(), Keeper::Plugin(repository))
    };
    match &keeper {
        Keeper::Plugin(repository) => names::warn_if_absent(api, &repository.name).await,
        Keeper::Wide(..) => {}
        // With a rule, the core warns. The prefix of a cache is no repository.
        Keeper::Core(..) if wanted(options).is_some() => {}
        Keeper::Core(..)
            if super::settings::find_resource(api, given)
                .await?
                .is_some_and(|it| it.contains_key("upstream")) => {}
        Keeper::Core(..) => names::warn_if_absent(api, given).await,
    }
    let Some(rule) = wanted(options) else {
        let answer = keeper.read().await?;
        let rule = rule_in(&answer)?;
        let mut others = answer.clone();
        if matches!(keeper, Keeper::Core(..)) {
            // An observer may read the rule, but not try it.
            others = keeper.preview(&rule).await.unwrap_or_default();
            show_warning(&others);
        }
        return Ok((answer, keeper.sentences(&format!("{name} keeps"), &rule, &others)));
    };
    if !options.dry_run && !options.yes && keeper.needs_consent(&rule).await {
        let losses = lines(&keeper.preview(&rule).await?, true);
        if !losses.is_empty() {
            eprint!("{losses}");
            ensure!(
                std::io::stdin().is_terminal(),
                "nothing was changed: to delete these, repeat with --yes"
            );
            confirm(&name, &format!("Change the clean-up of {name}, and lose these?"))?;
        }
    }
    let answer = if options.dry_run { keeper.preview(&rule).await? } else { keeper.set(&rule).await? };
    show_warning(&answer);
    let keeps = if options.dry_run { "would keep" } else { "keeps" };
    let sentences = keeper.sentences(&format!("{name} {keeps}"), &rule, &answer);
    let text = format!("{}{sentences}", lines(&answer, options.dry_run));
    Ok((answer, text))
}

/// The stored form of a pattern. With a slash before it, it is for images even if it begins like a format.
pub(in crate::command) async fn pattern_of(api: &Api, given: &str) -> anyhow::Result<String> {
    if given.starts_with('/') || given == gossamer_guards::ALL_IMAGES {
        return Ok(given.trim_matches('/').to_owned());
    }
    crate::command::guard::name_of(api, given).await
}

/// For an import or a restore, whose images keep their dates unless `are_dated` is false. They would
/// then count as the newest, and a rule with a number would delete the others.
pub(in crate::command) async fn check_for_old_images(
    api: &Api,
    name: &str,
    are_dated: bool,
) -> anyhow::Result<()> {
    if name.starts_with("artifacts/") {
        return Ok(());
    }
    let mut rule = rule_in(&json!(super::settings::find_resource(api, name).await?))?;
    if rule == KeepRule::default() {
        // Only who may set a rule is told of an inherited one.
        let tried = Keeper::Core(api, name).preview(&rule).await.unwrap_or_default();
        if let Some(warning) = tried.get("warning").and_then(Value::as_str).filter(|_| are_dated) {
            eprintln!("Warning: {} These images keep their dates.", crate::print::visible(warning));
        }
        rule = answer::inherited(&tried).map_or(rule, |(_, rule)| rule);
    }
    if rule.keeps_all_versions() {
        return Ok(());
    }
    if are_dated {
        eprintln!(
            "Warning: {name} keeps {rule}. These images keep their dates, so its clean-up may delete some."
        );
        return Ok(());
    }
    ensure!(
        rule.versions.is_none() && rule.pre_releases.is_none(),
        "{name} keeps only {rule}, and these images would count as the newest: first run `gossamer repo keep {name} --protect '*'`"
    );
    Ok(())
}

/// None if the rule is only asked for.
fn wanted(options: &RepoKeep) -> Option<KeepRule> {
    let RepoKeep { versions, pre_releases, older_than, unused_for, protect, untagged_for, only, .. } =
        options.clone();
    let rest = KeepRule { versions: None, pre_releases, older_than, unused_for, protect, untagged_for, only };
    if rest == KeepRule::default() {
        versions.map(KeepRule::of_count)
    } else {
        Some(KeepRule { versions, ..rest })
    }
}

/// The repository's own rule, or else the inherited one.
pub(in crate::command) fn in_force(answer: &Value) -> anyhow::Result<KeepRule> {
    answer::inherited(answer).map_or_else(|| rule_in(answer), |(_, rule)| Ok(rule))
}

fn rule_in(answer: &Value) -> anyhow::Result<KeepRule> {
    match answer.get("keep") {
        Some(rule) => {
            serde_json::from_value(rule.clone()).context("cannot read the rule: upgrade this program")
        }
        None => Ok(KeepRule::of_count(
            answer.get("keep_versions").and_then(Value::as_u64).unwrap_or(0).try_into()?,
        )),
    }
}

impl Keeper<'_> {
    /// Where a rule deletes nothing, the core warns of other settings that do.
    fn sentences(&self, beginning: &str, rule: &KeepRule, answer: &Value) -> String {
        let has_warning = answer.get("warning").is_some_and(Value::is_string);
        match self {
            Self::Core(..) if *rule == KeepRule::default() && has_warning => {
                format!("{beginning} what its other settings keep.")
            }
            Self::Wide(_, name) if *rule == KeepRule::default() => {
                format!(
                    "{} has no rule. Its repositories keep what their other rules keep.",
                    answer::shown(name)
                )
            }
            Self::Core(..) | Self::Plugin(_) | Self::Wide(..) => sentences(beginning, rule, answer),
        }
    }

    /// Scripts give a plugin a number without being asked. That holds unless it would drop the rest of a rule, leave the
    /// repository to an inherited one, or delete what the present number has spared because it was brought back.
    async fn needs_consent(&self, rule: &KeepRule) -> bool {
        if !matches!(self, Self::Plugin(_)) || rule.as_count().is_none_or(|count| count == 0) {
            return true;
        }
        let present = match self.read().await {
            Ok(answer) => answer,
            Err(error) => return !Failure::status_of(&error).is_some_and(|status| status.is_client_error()),
        };
        if !rule_in(&present).is_ok_and(|own| own.as_count().is_some()) {
            return true;
        }
        let has_rule = in_force(&present).is_ok_and(|rule| !rule.keeps_all());
        has_rule && self.preview(rule).await.ok().is_none_or(|tried| tried.get("deletes_restored").is_some())
    }

    async fn read(&self) -> anyhow::Result<Value> {
        match self {
            Self::Plugin(repository) => repository.read("/retention").await,
            Self::Core(api, name) => read(api, name).await,
            Self::Wide(api, name) => read(api, name).await,
        }
    }

    async fn preview(&self, rule: &KeepRule) -> anyhow::Result<Value> {
        match self {
            Self::Plugin(repository) => put(repository, rule, true).await,
            Self::Core(api, name) => clean_up(api, name, Some(rule)).await,
            Self::Wide(api, name) => {
                let answer = clean_up(api, name, Some(rule)).await?;
                wide::with_formats(api, answer, Some(rule)).await
            }
        }
    }

    async fn set(&self, rule: &KeepRule) -> anyhow::Result<Value> {
        match self {
            Self::Plugin(repository) => put(repository, rule, false).await,
            Self::Core(api, name) => set(api, name, rule).await,
            Self::Wide(api, name) => wide::with_formats(api, set(api, name, rule).await?, None).await,
        }
    }
}

async fn read(api: &Api, name: &str) -> anyhow::Result<Value> {
    let settings = Resource::new(api, calls::REPOSITORY_SETTINGS, name).read::<Value>().await?.typed;
    Ok(json!({ "keep": rule_in(&settings)? }))
}

async fn set(api: &Api, name: &str, rule: &KeepRule) -> anyhow::Result<Value> {
    let resource = Resource::new(api, calls::REPOSITORY_SETTINGS, name);
    let saving = resource.change(|fields| {
        fields.insert("keep".to_owned(), json!(rule));
        Ok(())
    });
    saving.await?;
    let applied = clean_up(api, name, None).await;
    applied.context("the rule is saved, but only the next collection will apply it")
}

async fn clean_up(api: &Api, name: &str, preview: Option<&KeepRule>) -> anyhow::Result<Value> {
    let mut call = CleanUp::default();
    name.clone_into(&mut call.repository);
    call.preview = preview.cloned();
    Ok(api.ask_with(calls::CLEAN_UP, &call).await?.json)
}

async fn put(repository: &Managed<'_>, rule: &KeepRule, is_dry_run: bool) -> anyhow::Result<Value> {
    let fields = match rule.as_count() {
        Some(count) => json!({ "keep_versions": count, "dry_run": is_dry_run }),
        None => json!({ "keep": rule, "dry_run": is_dry_run }),
    };
    repository.call(Method::PUT, "/retention", fields).await
}

//! Turns the removed keys of a core's file into resources. It reads the files that they name.

use std::path::Path;

use gossamer_access::accounts::{self, Account};
use gossamer_server_resources::resources::{Carried, administrators_rule};
use serde_json::json;

use super::UpgradeError;
use crate::api;
use crate::settings::removed::{Access, Cache, Removed, Rule, Webhook};

pub(super) fn carried(removed: &Removed) -> Result<Carried, UpgradeError> {
    let access = &removed.access;
    let accounts = access.accounts.as_deref().map(read_accounts).transpose()?;
    let is_first_user_unchanged =
        accounts.iter().flatten().any(|account| is_as_init_wrote_it(access, account));
    let mut rules: Vec<_> =
        access.rules.iter().flatten().zip(1..).map(|(written, number)| rule(written, number)).collect();
    // In a file, a pattern with a slash before it has matched nothing. `apply` would give it a meaning.
    rules.retain_mut(|rule| {
        let had_none = rule.repositories.is_empty();
        rule.repositories.retain(|pattern| !pattern.starts_with('/'));
        had_none || !rule.repositories.is_empty()
    });
    if access.anonymous_pull == Some(true) {
        let mut public = api::RuleResource::default();
        public.name = "public".to_owned();
        public.principals = vec!["anonymous".to_owned()];
        public.repositories = vec!["**".to_owned()];
        public.actions = vec!["pull".to_owned()];
        rules.push(public);
    }
    Ok(Carried {
        first_user: access.first_user.clone(),
        is_first_user_unchanged,
        accounts,
        rules,
        caches: removed.caches.iter().flatten().map(cache).collect::<Result<_, _>>()?,
        webhooks: removed.webhooks.iter().flatten().map(webhook).collect::<Result<_, _>>()?,
        ..Carried::default()
    })
}

/// The keys that can be carried, and say more than `init`, the image, the chart or the example of 0.4.0 wrote.
pub(super) fn beyond_set_up(removed: &Removed) -> Vec<&'static str> {
    let access = &removed.access;
    let has_only_first_user = access.accounts.as_deref().is_some_and(|file| {
        read_accounts(file)
            .is_ok_and(|accounts| matches!(&accounts[..], [only] if is_as_init_wrote_it(access, only)))
    });
    let mut keys = removed.keys();
    keys.retain(|key| match *key {
        "safe_defaults" => removed.turns_safe_defaults_off(),
        "access.accounts" | "access.first_user" | "access.first_hash_end" => !has_only_first_user,
        "access.rules" => {
            !access.rules.iter().flatten().all(|written| rule(written, 0) == administrators_rule())
        }
        "access.anonymous_pull" => access.anonymous_pull == Some(true),
        "caches" => removed.caches.iter().flatten().next().is_some(),
        "webhooks" => removed.webhooks.iter().flatten().next().is_some(),
        _ => false,
    });
    keys
}

fn is_as_init_wrote_it(access: &Access, account: &Account) -> bool {
    let end = access.first_hash_end.as_deref().filter(|end| !end.is_empty());
    access.first_user.as_deref() == Some(account.name.as_str())
        && end.is_some_and(|end| account.hash.as_str().ends_with(end))
        && account.groups.iter().map(|group| group.as_str()).eq(["admins"])
}

fn read(key: &'static str, path: &Path) -> Result<String, UpgradeError> {
    gossamer_disk::text::read_value(path).map_err(|source| UpgradeError::Read {
        key,
        path: path.to_owned(),
        source,
    })
}

fn read_accounts(path: &Path) -> Result<Vec<Account>, UpgradeError> {
    let text = read("access.accounts", path)?;
    accounts::parse(&text).map_err(|source| UpgradeError::Accounts { path: path.to_owned(), source })
}

fn rule(written: &Rule, number: usize) -> api::RuleResource {
    let mut rule = administrators_rule();
    rule.principals.clone_from(&written.principals);
    rule.repositories.clone_from(&written.repositories);
    rule.actions.clone_from(&written.actions);
    if rule != administrators_rule() {
        rule.name = format!("rule-{number}");
    }
    rule
}

fn cache(written: &Cache) -> Result<api::RepositoryResource, UpgradeError> {
    let mut upstream = api::UpstreamSettings::default();
    written.url.trim().clone_into(&mut upstream.url);
    upstream.allow.clone_from(&written.allow);
    if let Some(file) = &written.credentials_file {
        let login = read("caches.credentials_file", file)?;
        let (user, secret) =
            login.split_once(':').map_or((None, login.as_str()), |(user, password)| (Some(user), password));
        upstream.bearer = user.is_none();
        upstream.username = user.map(str::to_owned);
        upstream.secret = Some(api::Secret(secret.to_owned()));
    }
    let mut cache = api::RepositoryResource::default();
    cache.name.clone_from(&written.prefix);
    cache.upstream = Some(upstream);
    cache.settings = written.settings.clone().into_iter().collect();
    Ok(cache)
}

fn webhook(written: &Webhook) -> Result<api::WebhookResource, UpgradeError> {
    let name = written.name.clone();
    let webhook = serde_json::from_value::<api::WebhookResource>(json!(written.settings));
    let mut webhook = webhook.map_err(|source| UpgradeError::Webhook { name: name.clone(), source })?;
    webhook.name = name;
    webhook.secret = Some(api::Secret(read("webhooks.secret_file", &written.secret_file)?));
    webhook.authority = written.ca_file.as_deref().map(|file| read("webhooks.ca_file", file)).transpose()?;
    // Nobody has seen its path so far.
    webhook.secret_url = true;
    webhook.derived.get_or_insert(true);
    for pattern in &mut webhook.repositories {
        // The catalog would add what is below it.
        if pattern.starts_with("artifacts/") && !pattern.ends_with("**") {
            pattern.insert(0, '/');
        }
    }
    Ok(webhook)
}

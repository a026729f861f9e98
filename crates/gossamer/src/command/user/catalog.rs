//! `gossamer user`: changes the users of a running core.

use anyhow::{Context as _, ensure};
use gossamer_server::api::{ChangePassword, ImportUsers, RebindUsers, ResourceChanges, calls};
use serde_json::{Value, json};

use super::{hash, password, say};
use crate::api::Api;
use crate::cli::{Output, Password, UserAdd, UserCommand, UserGroups, UserPassword};
use crate::command::access_token;
use crate::command::answer::{items, text};
use crate::command::resource::{self, Fields, Resource};
use crate::exit::{Class, Failure};
use crate::logins::{Login, Logins};
use crate::print;

pub(super) async fn run(command: UserCommand, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        UserCommand::Add(UserAdd { name, groups, password, temporary }) => {
            let mut fields = with_password(password, temporary)?;
            fields.insert("groups".to_owned(), json!(groups));
            user(api, &name).create(fields).await?;
            warn_of_rules(api, &name).await;
            say(&name, "added", output)
        }
        UserCommand::Passwd(options) => passwd(options, api, output).await,
        UserCommand::Groups(UserGroups { name, groups }) => {
            set(api, &name, "groups", json!(groups)).await?;
            say(&name, "changed", output)
        }
        UserCommand::Disable { name } => {
            let is_unknown = |error: &anyhow::Error| {
                error.downcast_ref::<Failure>().is_some_and(|it| it.class == Class::NotFound)
            };
            match set(api, &name, "disabled", true.into()).await {
                // A core has no list of the users of a provider.
                Err(error) if is_unknown(&error) && account(&name).contains('/') => {
                    user(api, &name)
                        .create(Fields::from_iter([("disabled".to_owned(), true.into())]))
                        .await?;
                }
                set => set?,
            }
            warn_of_known_tokens(api, &name).await;
            say(&name, "disabled", output)
        }
        UserCommand::Enable { name } => {
            set(api, &name, "disabled", false.into()).await?;
            say(&name, "enabled", output)
        }
        UserCommand::Remove { name } => remove(api, &name, output).await,
        UserCommand::Rebind { name } => {
            let mut call = RebindUsers::default();
            call.name = name;
            resource::print_changes(&api.ask_with(calls::REBIND_USERS, &call).await?, false, output)
        }
        UserCommand::List => list(api, output).await,
        UserCommand::Lookup { name } => super::lookup::run(api, name, output).await,
        UserCommand::Import { accounts, dry_run } => {
            let mut call = ImportUsers::default();
            call.accounts = gossamer_disk::text::read(&accounts)
                .with_context(|| format!("cannot read {}", accounts.display()))?;
            call.dry_run = dry_run;
            let answer = api.ask_with(calls::IMPORT_USERS, &call).await?;
            resource::print_changes(&answer, dry_run, output)
        }
    }
}

async fn remove(api: &Api, name: &str, output: Output) -> anyhow::Result<()> {
    let ResourceChanges { changes, notes, .. } = user(api, name).delete().await?.typed;
    warn_of_known_tokens(api, name).await;
    if output == Output::Json {
        return print::json(
            &json!({ "name": name, "outcome": "removed", "changes": changes, "notes": notes }),
        );
    }
    for change in changes.iter().filter(|change| change.kind != "user") {
        let resource = print::visible(crate::names::short(&change.name));
        eprintln!("gossamer: the {} {resource} no longer names {name}", change.kind);
    }
    notes.iter().for_each(|note| eprintln!("gossamer: {}", print::visible(note)));
    say(&name, "removed", output)
}

/// A rule may be older than the user: a file keeps its rules after a deletion, and so did the catalog before 0.4.0.
async fn warn_of_rules(api: &Api, name: &str) {
    let principal = format!("user/{}", account(name));
    let Ok(answer) = api.ask(calls::RULES).await else { return };
    for rule in answer.typed.rules.iter().filter(|rule| rule.principals.contains(&principal)) {
        eprintln!(
            "Warning: the rule {} already names {principal}. If it was meant for an earlier user, remove the name there.",
            print::visible(&rule.name)
        );
    }
}

/// The change is made, also if they cannot be listed.
async fn warn_of_known_tokens(api: &Api, name: &str) {
    let principal = if name.contains('/') { name.to_owned() } else { format!("user/{name}") };
    let tokens = access_token::read(api, Some("*".to_owned())).await.unwrap_or_default();
    access_token::warn_of_known(&tokens, &principal);
}

fn account(name: &str) -> &str {
    name.strip_prefix("user/").unwrap_or(name)
}

fn user<'a>(api: &'a Api, name: &str) -> Resource<'a> {
    Resource::new(api, calls::USER, account(name))
}

async fn set(api: &Api, name: &str, key: &str, value: Value) -> anyhow::Result<()> {
    let edit = |fields: &mut Fields| {
        fields.insert(key.to_owned(), value.clone());
        Ok(())
    };
    user(api, name).change(edit).await.map(drop)
}

/// Only the hash leaves this machine.
fn with_password(password: Password, is_temporary: bool) -> anyhow::Result<Fields> {
    let fields =
        [("password_hash", hash(password)?.as_str().into()), ("password_is_temporary", is_temporary.into())];
    Ok(fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}

async fn passwd(options: UserPassword, api: &Api, output: Output) -> anyhow::Result<()> {
    let UserPassword { name, password, temporary, old_password_file } = options;
    let session = api.ask(calls::SESSION).await?.typed;
    let own = session.principal.strip_prefix("user/");
    let meant = name.as_deref().unwrap_or(&session.principal);
    ensure!(!meant.starts_with("ldap/"), "the password of {meant} is the directory's: change it there");
    let name = name
        .as_deref()
        .map(account)
        .or(own)
        .context("you have not logged in with a password: name the user")?;
    let known = api.token().and_then(|token| token.strip_prefix(&format!("{name}:")));
    if session.may_administer && old_password_file.is_none() && (known.is_none() || temporary) {
        user(api, name).read::<Value>().await?;
        let new = with_password(password, temporary)?;
        let edit = |fields: &mut Fields| {
            fields.extend(new.clone());
            Ok(())
        };
        user(api, name).change(edit).await?;
        if let Some(new) =
            new.get("password").and_then(Value::as_str).filter(|_| own == Some(name) && !temporary)
        {
            log_in_again(api, name, new).await?;
        }
        return say(&name, "changed", output);
    }
    let is_own = own == Some(name) || old_password_file.is_some();
    ensure!(
        is_own && !temporary,
        Failure::new(Class::Refused, "only an administrator sets a password for somebody else")
    );
    let old = match (known, old_password_file) {
        (Some(known), None) => known.to_owned(),
        (_, file) => password::read_old(file.as_deref(), password.password_file.as_deref())?,
    };
    let new = password::read(password.password_file.as_deref())?;
    change_own(api, name, &old, &new).await?;
    if own == Some(name) {
        log_in_again(api, name, &new).await?;
    }
    say(&name, "changed", output)
}

pub(in crate::command) async fn change_own(
    api: &Api,
    name: &str,
    old: &str,
    new: &str,
) -> anyhow::Result<()> {
    let mut call = ChangePassword::default();
    name.clone_into(&mut call.name);
    old.clone_into(&mut call.password);
    new.clone_into(&mut call.new_password);
    api.ask_unauthenticated(calls::CHANGE_PASSWORD, &call).await.map(drop)
}

/// The stored login ends with the old password.
async fn log_in_again(api: &Api, name: &str, password: &str) -> anyhow::Result<()> {
    let mut logins = Logins::read()?;
    let is_in_use = |login: &&mut Login| login.token.is_some() && login.token.as_deref() == api.token();
    let Some(login) = logins.cores.get_mut(api.address()).filter(is_in_use) else { return Ok(()) };
    login.token = Some(format!("{name}:{password}"));
    let failed = "the password is changed, so run `gossamer login` again";
    crate::command::login::replace_password(api.address(), login).await.context(failed)?;
    logins.write().map(drop).context(failed)
}

async fn list(api: &Api, output: Output) -> anyhow::Result<()> {
    api.ask(calls::USERS.untyped()).await?.print(output, |all: &Value| {
        let row = |user: &Value| {
            let is = |key, value: bool| user.get(key) == Some(&value.into());
            let states = [
                (is("disabled", true), "disabled"),
                (is("password_is_temporary", true), "temporary password"),
                (is("has_password", false) && !text(user, "name").contains('/'), "no password"),
            ];
            let state = states.into_iter().find(|(applies, _)| *applies).map_or("active", |(_, state)| state);
            let groups: Vec<_> = items(user, "groups").filter_map(Value::as_str).collect();
            [text(user, "name"), groups.join(","), state.to_owned(), text(user, "source")]
        };
        print::table(
            ["USER", "GROUPS", "STATE", "SOURCE"],
            &items(all, "users").map(row).collect::<Vec<_>>(),
        );
    })
}

//! `gossamer login`, `logout` and `whoami`.

mod sso;

use std::io::IsTerminal as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_oci::refusal::Code;
use gossamer_server::api::{Session, calls};
use serde_json::json;

use super::answer::date;
use super::user::{catalog, password};
use crate::api::{self, Api, scheme};
use crate::cli::{self, Output};
use crate::exit::{Class, Failure};
use crate::logins::{Login, Logins};
use crate::print;

/// Remembers nothing that the core has not accepted.
pub(super) async fn log_in(options: cli::Login, address: &str, output: Output) -> anyhow::Result<()> {
    let cli::Login { url, user, password_file, new_password_file, token_file, ca, sso, issuer } = options;
    let logins = Logins::read()?;
    let read = |path: &Path| {
        gossamer_disk::text::read(path).with_context(|| format!("cannot read {}", path.display()))
    };
    let ca = ca.as_deref().map(read).transpose()?;
    let has_password = user.is_some();
    let token = match user {
        Some(user) => Some(format!("{user}:{}", password::read_known(password_file.as_deref())?)),
        None => token_file.as_deref().map(read).transpose()?.map(|token| token.trim().to_owned()),
    };
    let address = scheme::for_login(url.as_deref().unwrap_or(address), ca.is_some(), &logins)?;
    let ca = ca.or_else(|| logins.cores.get(&address)?.ca.clone());
    if address.starts_with("http://") && !api::is_loopback(&address) {
        eprintln!("gossamer: {address} has no TLS, so others in the network can read the credentials");
    }
    let mut login = Login { token, ca, is_session: sso };
    if sso {
        login.token = Some(sso::sign_in(&Api::with(&address, login.clone())?, issuer).await?);
    }
    check(&address, &mut login, new_password_file.as_deref()).await?;
    if has_password {
        replace_password(&address, &mut login).await?;
    }
    let mut logins = Logins::read()?; // a sign-in can take minutes
    let earlier = logins.cores.insert(address.clone(), login);
    logins.current = Some(address.clone());
    let file = logins.write()?;
    if let Err(error) = end_session(&address, earlier.unwrap_or_default()).await {
        eprintln!("gossamer: {error:#}");
    }
    match output {
        Output::Text => println!("Logged in to {address}. The credentials are in {}.", file.display()),
        Output::Json => print::json(&json!({ "address": address, "file": file }))?,
    }
    Ok(())
}

/// Changes the password first if that is asked for, or if it is temporary.
async fn check(address: &str, login: &mut Login, new_password_file: Option<&Path>) -> anyhow::Result<()> {
    let api = Api::with(address, login.clone())?;
    let checked = api.send(api.request_of(calls::VERSION)).await;
    let is_temporary =
        checked.as_ref().is_err_and(|error| Failure::code_of(error) == Some(Code::TemporaryPassword));
    let account = api.token().and_then(|token| token.split_once(':'));
    let Some((name, old)) =
        account.filter(|_| is_temporary || (checked.is_ok() && new_password_file.is_some()))
    else {
        return checked.map(drop);
    };
    if new_password_file.is_none() {
        let failure = Failure::new(Class::Refused, "the password is temporary");
        ensure!(
            std::io::stdin().is_terminal(),
            failure.advise("Choose your own with --new-password-file FILE.")
        );
        eprintln!("This password is temporary. Choose your own.");
    }
    let new = password::read(new_password_file)?;
    catalog::change_own(&api, name, old, &new).await?;
    login.token = Some(format!("{name}:{new}"));
    Ok(())
}

/// A password cannot be revoked and may open more than this registry, so a token is stored in its place.
pub(super) async fn replace_password(address: &str, login: &mut Login) -> anyhow::Result<()> {
    let api = Api::with(address, login.clone())?;
    let session = api.ask(calls::SESSION).await?.typed;
    // An access token may be given as a password, and an open core checks none.
    let is_of_person = session.principal.starts_with("ldap/") || session.principal.starts_with("user/");
    if is_of_person && session.access_token.is_none() {
        let begun = api.ask(calls::LOG_IN).await?.typed;
        login.token = Some(begun.token.context("the core has begun no session")?);
        login.is_session = true;
    }
    Ok(())
}

pub(super) async fn log_out(address: &str, output: Output) -> anyhow::Result<()> {
    let mut logins = Logins::read()?;
    let address = scheme::remembered(address, &logins).unwrap_or_else(|| address.to_owned());
    let login = logins
        .cores
        .remove(&address)
        .ok_or_else(|| Failure::new(Class::NotFound, format!("not logged in to {address}")))?;
    logins.current.take_if(|current| *current == address);
    logins.write()?;
    end_session(&address, login).await?;
    match output {
        Output::Text => println!("Logged out of {address}."),
        Output::Json => print::json(&json!({ "address": address }))?,
    }
    Ok(())
}

async fn end_session(address: &str, login: Login) -> anyhow::Result<()> {
    if !login.is_session {
        return Ok(());
    }
    let api = Api::with(address, login)?;
    let has_ended = |error: &anyhow::Error| {
        error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::Refused)
    };
    match api.send(api.request_of(calls::END_SESSION)).await {
        Err(error) if !has_ended(&error) => {
            Err(error.context("the session is forgotten here, but the core has not ended it"))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

pub(super) async fn who_am_i(api: &Api, output: Output) -> anyhow::Result<()> {
    api.ask(calls::SESSION).await?.print(output, |session: &Session| {
        let token = session.access_token.as_ref();
        let admin = [(session.may_administer, "administer"), (session.may_observe, "observe")];
        let facts = [
            ("core", Some(api.address().to_owned())),
            ("groups", Some(session.groups.join(", "))),
            ("namespace", session.namespace.clone()),
            ("admin API", admin.iter().find(|(has, _)| *has).map(|(_, right)| (*right).to_owned())),
            ("access token", token.map(|token| format!("{} ({})", token.name, token.id))),
            ("rights", token.map(|token| token.rights.join(", "))),
            ("repositories", token.map(|token| token.repositories.join(", "))),
            ("expires", session.expires.map(date)),
        ];
        println!("{}", session.principal);
        for (name, value) in facts {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                println!("  {name:14}{value}");
            }
        }
    })
}

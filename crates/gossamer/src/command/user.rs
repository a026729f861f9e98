//! `gossamer user`: the users of a running core.

pub(super) mod catalog;
mod lookup;
pub(super) mod password;

use std::fmt::Display;

use anyhow::ensure;
use gossamer_access::accounts::Name;
use gossamer_access::password::{CHARACTERS_MIN, HashedPassword, Scheme, is_short};
use serde_json::json;

use crate::api::Api;
use crate::cli::{self, Output, User};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(user: User, address: &str, output: Output) -> anyhow::Result<()> {
    // Variable `GOSSAMER_ACCOUNTS`: `gossamer user` refuses to run with it, so that a script which means to edit a file
    // changes no running registry.
    ensure!(
        std::env::var_os("GOSSAMER_ACCOUNTS").is_none(),
        "there is no accounts file any more: run `gossamer upgrade`, and unset GOSSAMER_ACCOUNTS"
    );
    catalog::run(user.command, &Api::new(address)?, output).await
}

pub(super) fn hash(password: cli::Password) -> anyhow::Result<HashedPassword> {
    let scheme = match password.scheme {
        cli::Scheme::Argon2id => Scheme::Argon2id,
        cli::Scheme::Bcrypt => Scheme::Bcrypt,
    };
    let text = password::read(password.password_file.as_deref())?;
    let hash =
        HashedPassword::of(&text, scheme).map_err(|error| Failure::new(Class::Failed, error.to_string()))?;
    if is_short(&text) {
        eprintln!("Warning: a password of fewer than {CHARACTERS_MIN} characters is easy to guess.");
    }
    Ok(hash)
}

pub(super) fn parse(name: &str) -> Result<Name, Failure> {
    name.parse().map_err(|error| Failure::new(Class::Failed, format!("{name:?}: {error}")))
}

fn say(name: &impl Display, what: &str, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Text => println!("{what} {name}"),
        Output::Json => print::json(&json!({ "name": name.to_string(), "outcome": what }))?,
    }
    Ok(())
}

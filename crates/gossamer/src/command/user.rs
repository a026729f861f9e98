//! `gossamer user`: edits a core's accounts file on the same machine, or else the users of a running core.

pub(super) mod catalog;
mod lookup;
pub(super) mod password;

use std::fmt::Display;

use anyhow::{Context as _, bail, ensure};
use gossamer_access::accounts::{Account, Accounts, AccountsFile, Name};
use gossamer_access::password::{CHARACTERS_MIN, HashedPassword, Scheme, is_short};
use serde_json::json;

use crate::api::Api;
use crate::cli::{self, Output, User, UserAdd, UserCommand, UserGroups, UserPassword};
use crate::exit::{Class, Failure};
use crate::print;

const ONLY_AT_CORE: &str =
    "an accounts file cannot say that: leave out --accounts and GOSSAMER_ACCOUNTS, to ask the core";

pub(super) async fn run(user: User, address: &str, output: Output) -> anyhow::Result<()> {
    let User { accounts, command } = user;
    let file = match accounts {
        Some(path) if !matches!(command, UserCommand::Import { .. }) => AccountsFile::new(path),
        accounts => return catalog::run(command, accounts.as_deref(), &Api::new(address)?, output).await,
    };
    match command {
        UserCommand::Add(options) => add(&file, options, output),
        UserCommand::Passwd(options) => passwd(&file, options, output),
        UserCommand::Groups(options) => groups(&file, options, output),
        UserCommand::Remove { name } => remove(&file, &name, output),
        UserCommand::List => list(&file, output),
        UserCommand::Disable { .. }
        | UserCommand::Enable { .. }
        | UserCommand::Rebind { .. }
        | UserCommand::Lookup { .. }
        | UserCommand::Import { .. } => {
            bail!(ONLY_AT_CORE)
        }
    }
}

fn add(file: &AccountsFile, options: UserAdd, output: Output) -> anyhow::Result<()> {
    let UserAdd { name, groups, password, temporary } = options;
    ensure!(!temporary, ONLY_AT_CORE);
    let (name, groups) = (parse(&name)?, parse_all(&groups)?);
    // Checked before asking for a password, and again while the file is locked.
    let is_there = |accounts: &Accounts| match accounts.get(name.as_str()) {
        Some(_) => Err(Failure::new(Class::Failed, format!("the user {name} already exists"))
            .advise(format!("Change the password with `gossamer user passwd {name}`."))),
        None => Ok(()),
    };
    is_there(&file.read()?)?;
    let hash = hash(password)?;
    file.update(|accounts| -> anyhow::Result<()> {
        is_there(accounts)?;
        accounts.put(Account { name: name.clone(), hash, groups });
        Ok(())
    })?;
    say(&name, "added", output)
}

fn passwd(file: &AccountsFile, options: UserPassword, output: Output) -> anyhow::Result<()> {
    let UserPassword { name, password, temporary, old_password_file } = options;
    ensure!(!temporary && old_password_file.is_none(), ONLY_AT_CORE);
    let name = parse(&name.context("name the user whose password is to change")?)?;
    found(&file.read()?, &name)?;
    let hash = hash(password)?;
    file.update(|accounts| -> anyhow::Result<()> {
        let account = found(accounts, &name)?;
        accounts.put(Account { hash, ..account });
        Ok(())
    })?;
    say(&name, "changed", output)
}

fn groups(file: &AccountsFile, options: UserGroups, output: Output) -> anyhow::Result<()> {
    let (name, groups) = (parse(&options.name)?, parse_all(&options.groups)?);
    file.update(|accounts| -> anyhow::Result<()> {
        let account = found(accounts, &name)?;
        accounts.put(Account { groups, ..account });
        Ok(())
    })?;
    say(&name, "changed", output)
}

fn remove(file: &AccountsFile, name: &str, output: Output) -> anyhow::Result<()> {
    let name = parse(name)?;
    file.update(|accounts| -> anyhow::Result<()> {
        found(accounts, &name)?;
        accounts.remove(&name);
        Ok(())
    })?;
    if output == Output::Text {
        eprintln!(
            "Also run `gossamer user delete {name}` without --accounts, if you have imported {name} or given them roles. \
             Otherwise a later {name} can get those."
        );
    }
    say(&name, "removed", output)
}

fn list(file: &AccountsFile, output: Output) -> anyhow::Result<()> {
    let accounts = file.read()?;
    let scheme = |account: &Account| match account.hash.scheme() {
        Scheme::Argon2id => "argon2id",
        Scheme::Bcrypt => "bcrypt",
    };
    match output {
        Output::Json => {
            let shown = |account: &Account| json!({ "name": account.name, "groups": account.groups, "scheme": scheme(account) });
            print::json(&json!({ "users": accounts.iter().map(shown).collect::<Vec<_>>() }))
        }
        Output::Text => {
            let groups =
                |account: &Account| account.groups.iter().map(Name::as_str).collect::<Vec<_>>().join(",");
            let row =
                |account: &Account| [account.name.to_string(), groups(account), scheme(account).to_owned()];
            print::table(["USER", "GROUPS", "SCHEME"], &accounts.iter().map(row).collect::<Vec<_>>());
            Ok(())
        }
    }
}

fn found(accounts: &Accounts, name: &Name) -> Result<Account, Failure> {
    accounts.get(name.as_str()).cloned().ok_or_else(|| {
        Failure::new(Class::NotFound, format!("there is no user {name}"))
            .advise("List the users with `gossamer user list`.")
    })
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

fn parse_all(names: &[String]) -> Result<Vec<Name>, Failure> {
    names.iter().map(|name| parse(name)).collect()
}

fn say(name: &impl Display, what: &str, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Text => println!("{what} {name}"),
        Output::Json => print::json(&json!({ "name": name.to_string(), "outcome": what }))?,
    }
    Ok(())
}

//! Users with a password, and files that list them: `name:hash` lines as in Apache's htpasswd, with groups in a third field.

use std::collections::HashSet;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use crate::password::{HashedPassword, InvalidHash};

/// Maximum length of the name of a user or group.
const NAME_BYTES_MAX: usize = 128;

/// Maximum number of groups of one account.
const GROUPS_MAX: usize = 64;

/// The name of a user or group: letters, digits and `._@+-`, beginning with a letter or digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Name(String);

/// The text is not a valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a name must have 1 to {NAME_BYTES_MAX} letters, digits and ._@+- and begin with a letter or digit")]
pub struct InvalidName;

/// One user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    pub name: Name,
    pub hash: HashedPassword,
    pub groups: Vec<Name>,
}

/// Why a text is not a valid accounts file. Does not reveal what a line contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct InvalidAccounts {
    pub line: usize,
    pub reason: Reason,
}

/// What is wrong with a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("there is no colon")]
    NoColon,
    #[error(transparent)]
    Name(#[from] InvalidName),
    #[error(transparent)]
    Hash(#[from] InvalidHash),
    #[error("the user is already on an earlier line")]
    Repeated,
    #[error("more than {GROUPS_MAX} groups")]
    Groups,
}

// === impl Name ===

impl Name {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Name {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let begins_well = text.starts_with(|first: char| first.is_ascii_alphanumeric());
        let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@+-".contains(&byte));
        if begins_well && is_plain && text.len() <= NAME_BYTES_MAX {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidName)
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// === parsing ===

/// Reads the text of a file. One invalid line makes the whole file invalid, so that nobody silently loses an account
/// because of a typo.
pub fn parse(text: &str) -> Result<Vec<Account>, InvalidAccounts> {
    let mut accounts = Vec::new();
    let mut names = HashSet::new();
    for (line, content) in (1..).zip(text.lines()) {
        if content.trim().is_empty() || content.starts_with('#') {
            continue;
        }
        let account = parse_line(content).map_err(|reason| InvalidAccounts { line, reason })?;
        if !names.insert(account.name.clone()) {
            return Err(InvalidAccounts { line, reason: Reason::Repeated });
        }
        accounts.push(account);
    }
    Ok(accounts)
}

fn parse_line(line: &str) -> Result<Account, Reason> {
    let (name, rest) = line.split_once(':').ok_or(Reason::NoColon)?;
    let (hash, groups) = rest.split_once(':').unwrap_or((rest, ""));
    let groups = groups.split(',').map(str::trim).filter(|group| !group.is_empty());
    let groups: Vec<Name> = groups.map(str::parse).collect::<Result<_, _>>()?;
    if groups.len() > GROUPS_MAX {
        return Err(Reason::Groups);
    }
    Ok(Account { name: name.parse()?, hash: hash.trim_end().parse()?, groups })
}

#[cfg(test)]
mod tests;

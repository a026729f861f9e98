//! The accounts file: `name:hash` lines in the format of Apache's htpasswd, with groups in a third field.
//!
//! Apache and nginx ignore everything after a second colon, so they can use the same file.

mod file;

use std::collections::HashSet;
use std::fmt;
use std::str::FromStr;

use gossamer_disk::{Format, NewerFormat};
use serde::Serialize;

pub use file::{AccountsFile, AccountsFileError};

use crate::password::{HashedPassword, InvalidHash};

const FORMAT: Format = Format::new("the accounts file", 1);

/// What precedes the version. It is a comment, so that other programs skip it.
const FORMAT_LINE: &str = "# gossamer-format:";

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

/// The contents of an accounts file. Comments and the order of lines are preserved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accounts {
    lines: Vec<Line>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Line {
    Comment(String),
    Account(Account),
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
    #[error("it is not UTF-8")]
    Encoding,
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

/// Refuses a newer file, whose lines may restrict an account in ways that this program would overlook.
pub(crate) fn check_format(content: &[u8]) -> Result<u32, NewerFormat> {
    let version = |line: &str| line.strip_prefix(FORMAT_LINE)?.trim().parse().ok();
    FORMAT.check(String::from_utf8_lossy(content).trim_start_matches('\u{feff}').lines().find_map(version))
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

// === impl Accounts ===

impl Accounts {
    /// Parses the bytes of a file. One invalid line makes the whole file invalid, so that nobody silently loses an
    /// account because of a typo.
    pub fn parse(content: &[u8]) -> Result<Self, InvalidAccounts> {
        let (mut accounts, mut names) = (Self::default(), HashSet::new());
        let text = gossamer_disk::text::decode(content);
        let content = text.as_ref().map_or(content, String::as_bytes);
        for (number, line) in content.split(|byte| *byte == b'\n').enumerate() {
            let invalid = |reason| InvalidAccounts { line: number + 1, reason };
            let line = Line::parse(line).map_err(invalid)?;
            if let Some(Line::Account(account)) = &line
                && !names.insert(account.name.clone())
            {
                return Err(invalid(Reason::Repeated));
            }
            accounts.lines.extend(line);
        }
        Ok(accounts)
    }

    pub fn get(&self, name: &str) -> Option<&Account> {
        self.iter().find(|account| account.name.as_str() == name)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Account> {
        self.lines.iter().filter_map(|line| match line {
            Line::Account(account) => Some(account),
            Line::Comment(_) => None,
        })
    }

    /// Adds an account, or replaces the one with the same name.
    pub fn put(&mut self, account: Account) {
        let place = self.lines.iter_mut().find_map(|line| match line {
            Line::Account(old) if old.name == account.name => Some(old),
            Line::Account(_) | Line::Comment(_) => None,
        });
        match place {
            Some(old) => *old = account,
            None => self.lines.push(Line::Account(account)),
        }
    }

    /// Removes an account. Returns whether it existed.
    pub fn remove(&mut self, name: &Name) -> bool {
        let before = self.lines.len();
        self.lines.retain(|line| !matches!(line, Line::Account(account) if account.name == *name));
        self.lines.len() < before
    }
}

// === impl Line ===

impl Line {
    /// Returns `None` for an empty line.
    fn parse(line: &[u8]) -> Result<Option<Self>, Reason> {
        let line = std::str::from_utf8(line).map_err(|_| Reason::Encoding)?;
        let line = line.strip_suffix('\r').unwrap_or(line);
        if line.trim().is_empty() {
            return Ok(None);
        }
        if line.starts_with('#') {
            return Ok(Some(Self::Comment(line.to_owned())));
        }
        let (name, rest) = line.split_once(':').ok_or(Reason::NoColon)?;
        let (hash, groups) = rest.split_once(':').unwrap_or((rest, ""));
        let groups = groups.split(',').map(str::trim).filter(|group| !group.is_empty());
        let groups: Vec<Name> = groups.map(str::parse).collect::<Result<_, _>>()?;
        if groups.len() > GROUPS_MAX {
            return Err(Reason::Groups);
        }
        let (name, hash) = (name.parse()?, hash.trim_end().parse()?);
        Ok(Some(Self::Account(Account { name, hash, groups })))
    }
}

impl fmt::Display for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            match line {
                Line::Comment(comment) => writeln!(f, "{comment}")?,
                Line::Account(Account { name, hash, groups }) => {
                    write!(f, "{name}:{}", hash.as_str())?;
                    for (index, group) in groups.iter().enumerate() {
                        write!(f, "{}{group}", if index == 0 { ':' } else { ',' })?;
                    }
                    writeln!(f)?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

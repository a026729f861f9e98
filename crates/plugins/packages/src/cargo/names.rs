//! The names of crates, of their versions and of their files. Pure.

use std::fmt::{self, Display};

use gossamer_format::{Error, File, Result};

/// A crate's name as its author spells it.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Name<'a>(&'a str);

impl<'a> Name<'a> {
    /// Refuses with 404. Any first character will do, because an upstream may allow it.
    pub(super) fn parse(text: &'a str) -> Result<Self> {
        let name = consists_of(text, 64, "-_").then_some(Self(text));
        name.ok_or_else(|| Error::not_found(format!("the crate {text:?}")))
    }

    /// For publishing.
    pub(super) fn parse_new(text: &'a str) -> Result<Self> {
        let name = Self::parse(text).ok().filter(|_| text.starts_with(char::is_alphabetic));
        let rule = "up to 64 ASCII letters, digits, - and _, a letter first";
        name.ok_or_else(|| Error::invalid(format!("the name {text:?} must be {rule}")))
    }

    /// Also of a deleted file, which has no facts.
    pub(super) fn of(file: &'a File) -> Self {
        Self(file.name.split('/').next().unwrap_or_default())
    }

    pub(super) fn as_str(self) -> &'a str {
        self.0
    }

    /// The same for all spellings.
    pub(super) fn package(self) -> String {
        self.0.to_ascii_lowercase().replace('_', "-")
    }

    pub(super) fn file(self, version: &str) -> String {
        format!("{self}/{self}-{version}.crate")
    }

    /// Its directory in an index, in its own case.
    pub(super) fn prefix(self) -> String {
        let part = |start, end| self.0.get(start..end).unwrap_or_default();
        match self.0.len() {
            length @ ..3 => length.to_string(),
            3 => format!("3/{}", part(0, 1)),
            _ => format!("{}/{}", part(0, 2), part(2, 4)),
        }
    }
}

impl Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// Whether a version can be part of a file's name and of a URL. Old indexes have some that are not semantic.
pub(super) fn fits_file_name(version: &str) -> bool {
    consists_of(version, 128, "-+.") && version.starts_with(char::is_numeric)
}

/// What identifies a version for cargo.
pub(super) fn without_build(version: &str) -> &str {
    version.split('+').next().unwrap_or_default()
}

pub(super) fn is_same_version(one: &str, other: &str) -> bool {
    without_build(one) == without_build(other)
}

/// Refuses a file that people or cargo would confuse with an older one of its package.
pub(super) fn check_distinct(new: &File, old: &File) -> Result<()> {
    let (name, taken) = (Name::of(new), Name::of(old));
    if name != taken {
        return Err(Error::conflict(format!("{name} is another spelling of the crate {taken}")));
    }
    let (new, old) = (&new.version, &old.version);
    if new != old && is_same_version(new, old) {
        let reason =
            format!("{name} {old} was published before, and {new} differs only in its build metadata");
        return Err(Error::conflict(reason));
    }
    Ok(())
}

fn consists_of(text: &str, length_max: usize, signs: &str) -> bool {
    (1..=length_max).contains(&text.len())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || signs.contains(letter))
}

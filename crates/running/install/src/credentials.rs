//! Secrets of providers: where they are, and how they become credentials. They are never printed.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::Error;

/// A secret, or where it is.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Secret {
    Given(String),
    Variable(String),
    File(PathBuf),
}

/// The account with which a bucket is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Account {
    /// None: the bucket is public.
    Anonymous,
    /// What the environment or the machine offers.
    Ambient,
    /// The key file of a service account, or `~/.aws/credentials`, usually in base64.
    Key(Secret),
}

/// What a server asks for.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Credentials {
    Token(String),
    Password { user: String, password: String },
}

// === impl Secret ===

impl Secret {
    /// Parses `env:NAME` or `file:PATH`. Returns None for other texts.
    pub(crate) fn reference(text: &str, directory: &Path) -> Option<Self> {
        if let Some(name) = text.strip_prefix("env:") {
            return Some(Self::Variable(name.to_owned()));
        }
        text.strip_prefix("file:").map(|path| Self::File(directory.join(path)))
    }

    pub(crate) fn read(&self) -> Result<String, Error> {
        let read = match self {
            Self::Given(secret) => Ok(secret.clone()),
            // The message for a value that is not Unicode would show it.
            Self::Variable(name) => match std::env::var_os(name).map(OsString::into_string) {
                Some(Ok(secret)) => Ok(secret),
                Some(Err(_)) => Err((name.clone(), "it is not valid UTF-8".to_owned())),
                None => Err((name.clone(), "the variable is not set".to_owned())),
            },
            Self::File(path) => gossamer_disk::text::read(path)
                .map_err(|error| (path.display().to_string(), error.to_string())),
        };
        let read = read.map_err(|(place, reason)| Error::Credentials { place, reason })?;
        Ok(read.trim().to_owned())
    }

    /// The secret without its base64, if it has that.
    pub(crate) fn decoded(&self) -> Result<String, Error> {
        let text = self.read()?;
        Ok(decode(&text).unwrap_or(text))
    }
}

/// Lines may be wrapped, as `base64` wraps them.
pub(crate) fn decode(text: &str) -> Option<String> {
    let text: String = text.split_ascii_whitespace().collect();
    String::from_utf8(BASE64.decode(text).ok()?).ok()
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Given(_) => f.write_str("Given(..)"),
            Self::Variable(name) => write!(f, "Variable({name:?})"),
            Self::File(path) => write!(f, "File({path:?})"),
        }
    }
}

// === impl Credentials ===

impl Credentials {
    /// `user:password`, or a token, which never has a colon (RFC 6750).
    pub(crate) fn parse(text: &str) -> Self {
        match text.split_once(':') {
            Some((user, password)) => Self::Password { user: user.to_owned(), password: password.to_owned() },
            None => Self::Token(text.to_owned()),
        }
    }

    pub(crate) fn of(secret: Option<&Secret>) -> Result<Option<Self>, Error> {
        Ok(secret.map(Secret::read).transpose()?.map(|text| Self::parse(&text)))
    }

    /// The value of the `Authorization` header.
    pub(crate) fn header(&self) -> String {
        match self {
            Self::Token(token) => format!("Bearer {token}"),
            Self::Password { user, password } => {
                format!("Basic {}", BASE64.encode(format!("{user}:{password}")))
            }
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(..)")
    }
}

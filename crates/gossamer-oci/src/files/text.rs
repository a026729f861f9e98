//! The texts that describe a file, each with its limit.

use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::value::RawValue;

use crate::text::checked_text;

/// Most file systems, in which files end up, have the same limit.
const COMPONENT_BYTES_MAX: usize = 255;

/// Above what any format allows: npm has 214.
const LABEL_BYTES_MAX: usize = 512;

checked_text! {
    /// The name of a file: a relative path in its shortest form, such as `guides/intro.html`.
    Name
}

checked_text! {
    /// The package that a file belongs to, in its format's spelling. Compared byte by byte.
    Package
}

checked_text! {
    /// The version of that package. Only its format knows the order.
    Version
}

/// What a format keeps about a file: a JSON object, as it was written.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct Facts(Box<RawValue>);

/// Why a text cannot describe a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidText {
    #[error(
        "a file name has at most {} bytes and no control characters, and each of its components has 1 to \
        {COMPONENT_BYTES_MAX} bytes and is neither . nor ..",
        Name::BYTES_MAX
    )]
    Name,
    #[error("a package or version has 1 to {LABEL_BYTES_MAX} bytes and no control characters")]
    Label,
    #[error("facts must be a JSON object")]
    Facts,
    #[error("facts have at most {} bytes; store more in a file", Facts::BYTES_MAX)]
    LargeFacts,
    #[error("`after` is not the `next` of a page")]
    Cursor,
}

// === impl Name ===

impl Name {
    /// Enough for deep trees, in a URL that every client and proxy accepts.
    pub const BYTES_MAX: usize = 1024;
}

impl FromStr for Name {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, InvalidText> {
        let is_component = |component: &str| {
            (1..=COMPONENT_BYTES_MAX).contains(&component.len()) && !matches!(component, "." | "..")
        };
        let is_name = text.len() <= Self::BYTES_MAX
            && !text.contains(char::is_control)
            && text.split('/').all(is_component);
        if is_name { Ok(Self(text.into())) } else { Err(InvalidText::Name) }
    }
}

// === impl Package, Version ===

impl FromStr for Package {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, InvalidText> {
        label(text).map(|text| Self(text.into()))
    }
}

impl FromStr for Version {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, InvalidText> {
        label(text).map(|text| Self(text.into()))
    }
}

fn label(text: &str) -> Result<&str, InvalidText> {
    let is_label = (1..=LABEL_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control);
    if is_label { Ok(text) } else { Err(InvalidText::Label) }
}

// === impl Facts ===

impl Facts {
    pub const BYTES_MAX: usize = 64 * 1024;

    /// The JSON text.
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    fn checked(json: Box<RawValue>) -> Result<Self, InvalidText> {
        if json.get().len() > Self::BYTES_MAX {
            return Err(InvalidText::LargeFacts);
        }
        if json.get().starts_with('{') { Ok(Self(json)) } else { Err(InvalidText::Facts) }
    }
}

impl FromStr for Facts {
    type Err = InvalidText;

    fn from_str(text: &str) -> Result<Self, InvalidText> {
        Self::checked(serde_json::from_str(text).map_err(|_| InvalidText::Facts)?)
    }
}

impl<'de> Deserialize<'de> for Facts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::checked(Deserialize::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

impl PartialEq for Facts {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Facts {}

//! NATS subjects from a template.

use std::fmt;
use std::str::FromStr;

use gossamer_events::Event;
use serde::Deserialize;

/// A subject with the placeholders `{mesh}`, `{repository}` and `{action}`.
///
/// A repository becomes one token per path component, so a subscription to `gossamer.events.artifacts.static.>` covers
/// everything below it. A dot within a component, which would split it, is written as `%2E`.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Template(String);

/// The text is not a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTemplate {
    #[error("a subject must be non-empty tokens joined by dots, without white space, '*' and '>'")]
    Subject,
    #[error("a subject may contain only the variables {{mesh}}, {{repository}} and {{action}}")]
    Variable,
}

const VARIABLES: [&str; 3] = ["{mesh}", "{repository}", "{action}"];

// === impl Template ===

impl Template {
    /// The subject of an event.
    pub fn subject(&self, mesh: &str, event: &Event) -> String {
        let repository = event.repository.as_str().replace('.', "%2E").replace('/', ".");
        let values = [mesh.replace('.', "%2E"), repository, event.action.as_str().to_owned()];
        VARIABLES.iter().zip(values).fold(self.0.clone(), |text, (name, value)| text.replace(name, &value))
    }
}

impl Default for Template {
    fn default() -> Self {
        Self("gossamer.events.{repository}.{action}".to_owned())
    }
}

impl FromStr for Template {
    type Err = InvalidTemplate;

    fn from_str(text: &str) -> Result<Self, InvalidTemplate> {
        let bare = VARIABLES.iter().fold(text.to_owned(), |rest, name| rest.replace(name, "x"));
        if bare.contains(['{', '}']) {
            return Err(InvalidTemplate::Variable);
        }
        let allowed = |letter: char| letter.is_ascii_graphic() && !matches!(letter, '*' | '>');
        let token = |token: &str| !token.is_empty() && token.chars().all(allowed);
        let valid = bare.split('.').all(token) && !bare.starts_with('$');
        if valid { Ok(Self(text.to_owned())) } else { Err(InvalidTemplate::Subject) }
    }
}

impl TryFrom<String> for Template {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error: InvalidTemplate| format!("{text:?}: {error}"))
    }
}

impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

#[cfg(test)]
mod tests;

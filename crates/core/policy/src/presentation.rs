//! How the console shows a plugin's repositories, as its policy declares it. Pure.

mod actions;
mod command;
mod keys;
mod pattern;
mod verb;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use actions::Actions;
use command::Command;
use keys::Keys;
pub(crate) use pattern::Pattern;
pub use verb::Verb;

/// The rule that has the [`Presentation`].
pub(crate) const RULE: &str = "gossamer_presentation";

/// Of the rule as JSON.
const BYTES_MAX: usize = 16 * 1024;

const COMMANDS_MAX: usize = 32;

/// The value of the rule `gossamer_presentation`. It serializes to what the console needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Presentation {
    pub label: String,
    pub shows: Shows,
    pub commands: Vec<Command>,
    pub actions: Actions,
    /// The names of its [`Verb`]s. None if it declares none, in which case clients just try its calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verbs: Option<Vec<String>>,
    /// Whether the plugin has the call `last-sync`.
    pub sync: bool,
    /// Keys that this release does not know. They may be those of a later one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
    #[serde(skip)]
    parts: Option<Pattern>,
    #[serde(skip)]
    hidden_parts: Option<Pattern>,
    #[serde(skip)]
    hidden_names: Option<Pattern>,
    #[serde(skip)]
    packages: Option<Pattern>,
    #[serde(skip)]
    pub(crate) written: Value,
}

/// What the page of a repository lists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shows {
    Packages,
    #[default]
    Files,
    Nothing,
}

impl Presentation {
    pub fn read(written: Value) -> Result<Self, String> {
        if written.to_string().len() > BYTES_MAX {
            return Err(format!("it can have at most {BYTES_MAX} bytes"));
        }
        let mut keys = Keys::of(written.clone())?;
        let (commands, mut ignored) = commands(keys.optional("commands")?.unwrap_or_default())?;
        let packages: Option<Pattern> = keys.optional("packages")?;
        if packages.as_ref().is_some_and(|all| !all.has_group("package") || !all.has_group("version")) {
            return Err("packages: it needs the groups (?P<package>…) and (?P<version>…)".to_owned());
        }
        let (actions, unknown_actions) =
            Actions::read(keys.optional("actions")?).map_err(|why| format!("actions: {why}"))?;
        let verbs: Option<Vec<String>> = keys.optional("verbs")?;
        let unknown_verbs = verbs.iter().flatten().filter(|word| Verb::named(word).is_none());
        ignored.extend(unknown_verbs.map(|word| format!("verbs.{word}")));
        Ok(Self {
            label: keys.title("label")?,
            shows: keys.optional("shows")?.unwrap_or_default(),
            commands,
            actions,
            verbs,
            sync: keys.optional("sync")?.unwrap_or_default(),
            parts: keys.optional("parts")?,
            hidden_parts: keys.optional("hidden_parts")?,
            hidden_names: keys.optional("hidden_names")?,
            packages,
            ignored: keys.unread().chain(ignored).chain(unknown_actions).collect(),
            written,
        })
    }

    /// Whether this part of a repository has content, as opposed to indexes or settings.
    pub fn shows_part(&self, part: &str) -> bool {
        self.shows != Shows::Nothing
            && self.parts.as_ref().is_none_or(|parts| parts.matches(part))
            && !self.hidden_parts.as_ref().is_some_and(|hidden| hidden.matches(part))
    }

    /// Whether the plugin expressly shows or hides a part with this last component.
    pub fn names_part(&self, part: &str) -> bool {
        [&self.parts, &self.hidden_parts].into_iter().flatten().any(|parts| parts.matches(part))
    }

    /// Whether the file is content, as opposed to one of the plugin's records.
    pub fn shows_name(&self, name: &str) -> bool {
        !self.hidden_names.as_ref().is_some_and(|hidden| hidden.matches(name))
    }

    /// Whether packages come from [`Self::package_of`], since files do not state theirs.
    pub fn derives_packages(&self) -> bool {
        self.packages.is_some()
    }

    /// The package and the version of a file.
    pub fn package_of(&self, part: &str, name: &str) -> Option<(String, String)> {
        let path = format!("{part}/{name}");
        let [package, version] = self.packages.as_ref()?.groups(&path, ["package", "version"]);
        Some((package?.to_owned(), version?.to_owned()))
    }
}

/// Also returns the unknown keys. A command with one is left out, since the key may restrict where it works.
fn commands(written: Vec<Value>) -> Result<(Vec<Command>, Vec<String>), String> {
    if written.len() > COMMANDS_MAX {
        return Err(format!("commands: there can be at most {COMMANDS_MAX}"));
    }
    let mut commands = Vec::new();
    let mut ignored = Vec::new();
    for (position, written) in written.into_iter().enumerate() {
        let placed = |why| format!("commands[{position}]: {why}");
        let mut keys = Keys::of(written).map_err(placed)?;
        let command = Command::read(&mut keys).map_err(placed)?;
        let unknown: Vec<_> = keys.unread().map(|key| format!("commands[{position}].{key}")).collect();
        commands.extend(unknown.is_empty().then_some(command));
        ignored.extend(unknown);
    }
    Ok((commands, ignored))
}

#[cfg(test)]
mod tests;

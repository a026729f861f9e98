//! The changes that the console offers for a plugin's repositories. Pure.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::keys::Keys;

/// The value of the key `actions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Actions {
    delete_repository: Option<String>,
    pub delete_version: Option<String>,
    pub delete_file: Option<String>,
    promote: Option<Promoted>,
    snapshot: bool,
    /// How the names of those parts end that have an upstream's files.
    fetched: Option<String>,
}

/// The least that the `names` of a promotion can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Promoted {
    Repository,
    Version,
    File,
}

impl Actions {
    /// Whether the part with this name in the registry has an upstream's files.
    pub fn is_fetched(&self, stored: &str) -> bool {
        self.fetched.as_ref().is_some_and(|end| stored.ends_with(end))
    }

    /// Also returns the unknown keys.
    pub(super) fn read(written: Option<Value>) -> Result<(Self, Vec<String>), String> {
        let Some(written) = written else { return Ok(Default::default()) };
        let mut keys = Keys::of(written)?;
        let mut path = |key: &str, needed: &[&str], optional: &[&str]| {
            let path: Option<String> = keys.optional(key)?;
            let checked = path.as_deref().map_or(Ok(()), |path| check_path(path, needed, optional));
            checked.map(|()| path).map_err(|why| format!("{key}: {why}"))
        };
        let actions = Self {
            delete_repository: path("delete_repository", &["{repository}"], &[])?,
            delete_version: path("delete_version", &["{repository}", "{package}", "{version}"], &[])?,
            delete_file: path("delete_file", &["{repository}", "{name}"], &["{part}"])?,
            promote: keys.optional("promote")?,
            snapshot: keys.optional("snapshot")?.unwrap_or_default(),
            fetched: keys.optional("fetched")?,
        };
        Ok((actions, keys.unread().map(|key| format!("actions.{key}")).collect()))
    }
}

/// A path without one of the `needed` variables would delete more than the user was asked about. The console checks
/// the path again once it has filled them in.
fn check_path(path: &str, needed: &[&str], optional: &[&str]) -> Result<(), String> {
    if let Some(missing) = needed.iter().find(|variable| !path.contains(**variable)) {
        return Err(format!("it needs the variable {missing}"));
    }
    let variables = [needed, optional].concat();
    let filled = variables.iter().fold(path.to_owned(), |path, variable| path.replace(*variable, "x"));
    if !filled.chars().all(|letter| letter.is_ascii_alphanumeric() || "/-._~:@?&=".contains(letter)) {
        return Err(format!("it can have only letters, digits, /-._~:@?&= and {}", variables.join(", ")));
    }
    if !filled.starts_with('/') || filled.split(['/', '?']).any(|segment| matches!(segment, "." | "..")) {
        return Err("it must begin with a slash, and have no segment . or ..".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_path_names_its_subject_and_stays_below_the_plugin() {
        let read = |path: &str| Actions::read(Some(json!({ "delete_file": path, "later": 1 })));
        assert_eq!(read("/{repository}/{part}?file={name}").unwrap().1, ["actions.later"]);
        for (path, why) in [
            ("/{repository}", "needs the variable {name}"),
            ("/{repository}/{version}/{name}", "can have only"),
            ("/%2e%2e/{repository}/{name}", "can have only"),
            ("/..\\{repository}/{name}", "can have only"),
            ("/.\t./{repository}/{name}", "can have only"),
            ("/{repository}#{name}", "can have only"),
            ("/../{repository}/{name}", "no segment"),
            ("/..?{repository}{name}", "no segment"),
            ("-other/{repository}/{name}", "begin with a slash"),
        ] {
            let error = read(path).unwrap_err();
            assert!(error.starts_with("delete_file: ") && error.contains(why), "{path}: {error}");
        }
    }
}

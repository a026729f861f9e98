//! What the parts of a plugin's repositories are, as the data of its policy declare it. Pure.

use std::sync::Arc;

use gossamer_oci::{MediaType, RepositoryName, Tag};
use serde::Deserialize;
use serde_json::Value;

use crate::presentation::Pattern;

/// The key in a policy's data. No policy of a release has a reason to use it for something else.
pub const KEY: &str = "dev.gossamer.parts";

/// The value of [`KEY`]. An unknown key is refused, since it may be a later release's protection.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Parts {
    /// The parts with what was published.
    immutable: Option<Pattern>,
    /// The parts with what the plugin derives from that.
    indexes: Option<Pattern>,
    /// The parts with what an upstream has sent.
    fetched: Option<Pattern>,
    settings: Option<Settings>,
    /// What follows the name of a deleted file in the name of the file that keeps it taken.
    deleted: Option<String>,
}

/// Where a repository has its settings.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    part: String,
    pub tag: Tag,
    /// The layer with the minimum age. Without it, that is among the facts of the file.
    pub layer: Option<MediaType>,
    /// Whether the plugin goes by the catalog's record. The tag then has a stub.
    #[serde(default)]
    pub record: bool,
}

/// An OCI repository that belongs to a repository of a plugin which declares its [`Parts`].
#[derive(Clone, Debug)]
pub struct Part {
    /// As its users name it, such as `artifacts/npm/shop`.
    pub repository: RepositoryName,
    /// Such as `files`.
    pub name: String,
    /// Whether the OCI repository's name can also be that of another repository of the plugin.
    pub is_ambiguous: bool,
    pub declared: Arc<Parts>,
}

impl Parts {
    /// None if the data declare nothing.
    pub fn of_data(data: &Value) -> Result<Option<Self>, String> {
        data.get(KEY).map(Self::read).transpose()
    }

    pub fn read(written: &Value) -> Result<Self, String> {
        let parts = Self::deserialize(written).map_err(|error| format!("{KEY} in the data: {error}"))?;
        let is_name = |part: &str| !part.contains('/') && part.parse::<RepositoryName>().is_ok();
        if parts.settings.as_ref().is_some_and(|settings| !is_name(&settings.part)) {
            return Err(format!("{KEY} in the data: settings.part must be one lower-case name"));
        }
        Ok(parts)
    }
}

impl Part {
    /// Whether its plugin says anything of it.
    pub fn is_declared(&self) -> bool {
        self.is_immutable() || self.own_settings().is_some()
    }

    /// False for what a plugin publishes that declares only what it has of an upstream, as static does.
    pub fn is_covered(&self) -> bool {
        self.declared.immutable.is_some() || self.is_declared()
    }

    /// Whether only its plugin replaces its files. That also holds for indexes, and for the files of an upstream.
    pub fn is_immutable(&self) -> bool {
        let is_published = self.declared.immutable.as_ref().is_some_and(|parts| parts.matches(&self.name));
        is_published || self.is_index() || self.is_fetched()
    }

    pub fn is_index(&self) -> bool {
        self.declared.indexes.as_ref().is_some_and(|parts| parts.matches(&self.name))
    }

    pub fn is_fetched(&self) -> bool {
        self.declared.fetched.as_ref().is_some_and(|parts| parts.matches(&self.name))
    }

    /// Whether this tag of it has the repository's settings.
    pub fn is_settings(&self, tag: &Tag) -> bool {
        self.own_settings().is_some_and(|settings| settings.tag == *tag)
    }

    /// The OCI repository with the settings of its repository, and where they are in it.
    pub fn settings(&self) -> Option<(RepositoryName, &Settings)> {
        let settings = self.declared.settings.as_ref()?;
        let stored = format!("{}/{}", self.repository, settings.part).parse().ok()?;
        Some((stored, settings))
    }

    /// The name of the file that keeps `name` taken once it is deleted.
    pub fn tombstone(&self, name: &str) -> Option<String> {
        self.declared.deleted.as_ref().map(|suffix| format!("{name}{suffix}"))
    }

    fn own_settings(&self) -> Option<&Settings> {
        self.declared.settings.as_ref().filter(|settings| settings.part == self.name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mistake_in_the_declaration_is_named() {
        assert_eq!(Parts::of_data(&json!({ "parts": 1 })), Ok(None));
        for (written, cause) in [
            (json!({ "imutable": "files" }), "unknown field `imutable`"),
            (json!({ "fetched": "(" }), "no regular expression"),
            (json!({ "settings": { "part": "a/b", "tag": "all" } }), "settings.part"),
            (json!({ "settings": { "part": "settings" } }), "missing field `tag`"),
            (json!("files"), "invalid type"),
        ] {
            let error = Parts::of_data(&json!({ KEY: written })).unwrap_err();
            assert!(error.starts_with(KEY) && error.contains(cause), "{error}");
        }
    }
}

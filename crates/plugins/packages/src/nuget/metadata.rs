//! The facts of a `.nupkg`, whether from its manifest or from an upstream. They have the names of a catalog entry. Pure.

use gossamer_format::{Changes, Error, Facts, File, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::names::{Identity, is_package};

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    /// Both as the author has spelled them.
    pub(super) id: String,
    pub(super) version: String,
    pub(super) dependency_groups: Vec<DependencyGroup>,
    /// Such as `DotnetTool`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) types: Vec<String>,
    /// Whether it is unlisted. Cores know by this name that it is a state, which two copies need not share.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) yanked: bool,
    /// What clients only show, such as `description`.
    #[serde(flatten)]
    pub(super) details: Map<String, Value>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DependencyGroup {
    /// None for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) target_framework: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) dependencies: Option<Vec<Dependency>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Dependency {
    pub(super) id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) range: Option<String>,
}

/// The only edit.
#[derive(Serialize, Deserialize)]
pub(super) struct Unlist {
    pub(super) version: String,
    pub(super) undo: bool,
}

impl Metadata {
    /// A file without such facts has only its id and version.
    pub(super) fn of(file: &File) -> Self {
        let is_of_file = |facts: &Self| {
            Identity::parse(&facts.id, &facts.version).is_ok_and(|it| it.package().name == file.name)
        };
        let bare = || Self { id: file.package.clone(), version: file.version.clone(), ..Self::default() };
        file.facts.parse().ok().filter(is_of_file).unwrap_or_else(bare)
    }

    pub(super) fn file(&self) -> Result<File> {
        let mut file = Identity::parse(&self.id, &self.version)?.package();
        file.description = self.details.get("description").and_then(Value::as_str).unwrap_or_default().into();
        file.facts = Facts::new(self)?;
        Ok(file)
    }
}

impl Unlist {
    pub(super) fn apply(&self, files: &[File]) -> Result<Changes> {
        let file = files.iter().find(|file| is_package(file) && file.version == self.version);
        let file = file.ok_or_else(|| Error::new(404, "this version is not published in this repository"))?;
        let mut changes = Changes::default();
        changes.put.push(Metadata { yanked: !self.undo, ..Metadata::of(file) }.file()?);
        Ok(changes)
    }
}

//! The project that a job belongs to, from the configuration file of Optimus's command line.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::{Component, Path, PathBuf};

use gossamer_drivers::manifest::Problem;
use gossamer_drivers::manifest::document::{Fields, Node, Place};

use crate::document::{self, InvalidDocument, concurrency, lenient, list, pairs, text, without_empty};
use crate::template::Values;
use crate::window::Calendar;

/// The names under which the file is found, at the root of a project.
pub const FILES: [&str; 2] = ["optimus.yaml", ".optimus.yaml"];

/// What all jobs of a project share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Project {
    pub name: String,
    pub config: BTreeMap<String, String>,
    pub namespace: Namespace,
}

/// A part of a project, whose configuration overrides the project's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespace {
    pub name: String,
    pub config: BTreeMap<String, String>,
}

/// `optimus.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProjectFile {
    name: Option<String>,
    config: BTreeMap<String, String>,
    /// With the directories of their jobs, relative to the file.
    namespaces: Vec<(PathBuf, Namespace)>,
    preset_path: Option<String>,
    pub(crate) concurrency: Option<NonZeroU16>,
    pub(crate) warnings: Vec<Problem>,
}

/// The name of a project that has no file.
const UNNAMED: &str = "default";

/// What templates call the configuration of a project.
const PREFIX: &str = "GLOBAL__";

// === impl Project ===

impl Project {
    /// That of a job without a project's file.
    pub fn unnamed() -> Self {
        ProjectFile::default().of_job(Path::new(""))
    }

    /// Returns the configuration as templates see it. Servers of Optimus convert the names to upper case, but people
    /// also write them as they are in the file.
    pub(crate) fn values(&self) -> Values {
        let all = [&self.config, &self.namespace.config];
        let spelt = |(name, value): (&String, &String)| {
            let names = [name.clone(), name.to_uppercase()]
                .map(|name| [format!("{PREFIX}{name}"), format!("proj.{name}")]);
            names.concat().into_iter().map(|name| (name, value.clone())).collect::<Vec<_>>()
        };
        all.into_iter().flatten().flat_map(spelt).collect()
    }
}

// === impl ProjectFile ===

impl ProjectFile {
    /// Parses the file. Keys that do not concern jobs are ignored, as other programs use them.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with it, each with its path.
    pub fn from_yaml(yaml: &str) -> Result<Self, InvalidDocument> {
        document::read(yaml, root).map(|checked| Self { warnings: checked.warnings, ..checked.value })
    }

    /// Returns the project of the job in `directory`, which is relative to the file.
    pub fn of_job(&self, directory: &Path) -> Project {
        let holding = self.namespaces.iter().filter(|(path, _)| directory.starts_with(path));
        let namespace = holding.max_by_key(|(path, _)| path.components().count());
        Project {
            name: self.name.clone().unwrap_or_else(|| UNNAMED.to_owned()),
            config: self.config.clone(),
            namespace: namespace.map(|(_, namespace)| namespace.clone()).unwrap_or_default(),
        }
    }

    /// Makes the paths relative that lead into `directory`, where the file is.
    pub(crate) fn within(mut self, directory: &Path) -> Self {
        for (path, _) in &mut self.namespaces {
            let real = directory.join(&*path).canonicalize().ok();
            *path = real
                .and_then(|real| Some(real.strip_prefix(directory).ok()?.to_owned()))
                .unwrap_or(path.clone());
        }
        self
    }

    pub(crate) fn is_only_namespace(&self) -> bool {
        self.name.is_none() && self.config.is_empty() && self.namespaces.len() == 1
    }

    pub(crate) fn preset_path(&self) -> Option<&str> {
        self.preset_path.as_deref().filter(|path| !path.is_empty())
    }
}

/// Optimus has had three layouts: `config.global` and `config.local`; `project` and one `namespace`; and `namespaces`.
fn root(place: Place<'_>, node: Node) -> Option<ProjectFile> {
    let (mut fields, mut file) = (place.fields(node)?, ProjectFile::default());
    fields.optional("config", |place, node| {
        let mut fields = place.fields(node)?;
        file.config.extend(fields.optional("global", pairs).unwrap_or_default());
        let config = fields.optional("local", pairs)?.into_iter().collect();
        file.namespaces.push((PathBuf::new(), Namespace { name: String::new(), config }));
        Some(())
    });
    fields.optional("project", |place, node| {
        let mut fields = place.fields(node)?;
        file.config.extend(variables(&mut fields));
        file.concurrency = fields.optional("concurrency", lenient(concurrency));
        (file.name, file.preset_path) = (fields.optional("name", text), fields.optional("preset_path", text));
        Some(())
    });
    // The only one has all jobs.
    file.namespaces
        .extend(fields.optional("namespace", namespace).map(|(_, namespace)| (PathBuf::new(), namespace)));
    file.namespaces.extend(
        fields.optional("namespaces", |place, node| list(place, node, namespace)).unwrap_or_default(),
    );
    Some(file)
}

fn variables(fields: &mut Fields<'_>) -> BTreeMap<String, String> {
    ["config", "variables"].into_iter().filter_map(|key| fields.optional(key, pairs)).flatten().collect()
}

fn namespace(place: Place<'_>, node: Node) -> Option<(PathBuf, Namespace)> {
    let mut fields = place.fields(node)?;
    let name = fields.required("name", text)?;
    let config = variables(&mut fields);
    let path =
        fields.optional("job", |place, node| place.fields(node)?.optional("path", text)).unwrap_or_default();
    Some((
        Path::new(&path).components().filter(|part| *part != Component::CurDir).collect(),
        Namespace { name, config },
    ))
}

/// Parses the file that `preset_path` names: windows by name.
pub(crate) fn presets(yaml: &str) -> Result<BTreeMap<String, Calendar>, InvalidDocument> {
    let window = |place: Place<'_>, node| {
        let mut fields = place.fields(without_empty(node))?;
        let window = Calendar::third_version(&mut fields);
        fields.end();
        Some(window)
    };
    let all = |mut place: Place<'_>, node| {
        let Node::Object(entries) = node else { return place.hear(Err("must be an object")) };
        let one = |(name, node): (String, Node)| {
            Some((name.to_lowercase(), place.key(&name).fields(node)?.required("window", window)?))
        };
        Some(entries.into_iter().filter_map(one).collect())
    };
    let read = document::read(yaml, |place, node| place.fields(node)?.required("presets", all))?;
    if read.warnings.is_empty() { Ok(read.value) } else { Err(InvalidDocument { problems: read.warnings }) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::ProjectFile;

    const FILE: &str = "
version: 1
log: { level: info }
host: localhost:9100
project:
  name: sample_project
  config: { environment: integration, brokers: a:9092 }
namespaces:
- name: one
  job: { path: ./ns1/job/ }
  datastore: { type: bigquery, path: bq }
  config: { brokers: b:9092 }
- name: two
  job: { path: ns2 }
";

    #[test]
    fn every_layout_is_read() {
        for yaml in [
            "config: {global: {a: 3.10, b: x}, local: {b: y}}\njob: {path: jobs}",
            "project: {name: p, config: {a: 3.10, b: x}}\nnamespace: {name: n, config: {b: y}, job: {path: ./jobs}}",
            "project: {name: p, variables: {a: 3.10, b: x}}\nnamespaces: [{name: n, variables: {b: y}, job: {path: .}}]",
        ] {
            let values = ProjectFile::from_yaml(yaml).unwrap().of_job(Path::new("jobs/one")).values();
            assert_eq!([&values["GLOBAL__A"], &values["proj.B"]], ["3.10", "y"], "{yaml}");
        }
    }

    #[test]
    fn a_namespace_overrides_its_project() {
        let file = ProjectFile::from_yaml(FILE).unwrap();
        let brokers = |directory: &str| {
            let project = file.of_job(Path::new(directory));
            assert_eq!(project.name, "sample_project");
            let values = project.values();
            assert_eq!(values["GLOBAL__environment"], "integration");
            (project.namespace.name, values["GLOBAL__BROKERS"].clone())
        };
        assert_eq!(brokers("ns1/job/neo"), ("one".to_owned(), "b:9092".to_owned()));
        assert_eq!(brokers("ns2/neo"), ("two".to_owned(), "a:9092".to_owned()));
        assert_eq!(brokers("elsewhere"), (String::new(), "a:9092".to_owned()));
    }
}

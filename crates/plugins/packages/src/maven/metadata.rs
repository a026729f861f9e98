//! Renders `maven-metadata.xml` from files, and reads an upstream's into files. Pure.

use std::collections::BTreeMap;

use gossamer_format::xml::{Element, element};
use gossamer_format::{Error, Facts, File, Result};
use serde::{Deserialize, Serialize};
use time::macros::format_description;

use super::deployment;
use super::layout::{self, Artifact, Directory};
use super::version::{self, Build, SNAPSHOT};

/// The facts of a file: what metadata says of it besides its name.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    /// Its prefix, artifact and name.
    plugin: Option<[String; 3]>,
    updated: Option<String>,
    never_latest: bool,
    never_release: bool,
    /// It stands for a build whose files the upstream does not list.
    unlisted: bool,
    /// Not so for what 0.2.0 has stored, which stays listed.
    #[serde(skip_serializing)]
    listed_when_whole: bool,
}

pub(super) fn render(path: &str, files: &[File]) -> Result<String> {
    let directory = Directory::of_metadata(path).ok_or_else(|| Error::not_found(path))?;
    let (mut artifacts, mut plugins) = (Vec::new(), BTreeMap::new());
    for file in files {
        let mut entry = file.facts.parse::<Option<Entry>>()?.unwrap_or_default();
        if let Ok(artifact) = Artifact::parse(&file.name) {
            let format = format_description!("[year][month][day][hour][minute][second]");
            let built = Build::of(&file.version).map(|(build, _)| build.timestamp.replace('.', ""));
            entry.updated = built.or(entry.updated).or_else(|| file.published?.to_utc().format(format).ok());
            artifacts.push((artifact, entry));
        } else if let Some([prefix, id, name]) = entry.plugin.filter(|[prefix, ..]| !prefix.is_empty())
            && file.name.starts_with(&layout::plugins(directory.path))
            // The upstream's have no version, and give way to ours.
            && !(file.version.is_empty() && plugins.contains_key(&prefix))
        {
            let plugin = element("plugin", &[("name", &name), ("prefix", &prefix), ("artifactId", &id)], "");
            plugins.insert(prefix, plugin);
        }
    }
    artifacts.retain(|(it, _)| directory.version.is_none() || it.directory.version == directory.version);
    let incomplete = deployment::incomplete(files);
    let is_whole = |artifact: &Artifact| !incomplete.contains_key(artifact.version);
    let versioning = if directory.version.is_some() {
        // The last one of each kind counts.
        artifacts.sort_by_cached_key(|(artifact, entry)| (is_whole(artifact), entry.updated.clone()));
        builds(&artifacts)
    } else {
        // Some teams never deploy a POM.
        if files.iter().any(|file| {
            file.size.is_some() && file.name.ends_with(".pom") && !incomplete.contains_key(&file.version)
        }) {
            artifacts.retain(|(artifact, entry)| is_whole(artifact) || !entry.listed_when_whole);
        }
        versions(&artifacts)
    };
    let (group, version) = (directory.group_path.replace('/', "."), directory.version.unwrap_or_default());
    let names = [("groupId", &*group), ("artifactId", directory.artifact_id), ("version", version)];
    let names = if versioning.is_empty() { &[] } else { names.as_slice() };
    match versioning + &element("plugins", &[], &String::from_iter(plugins.into_values())) {
        body if body.is_empty() => Err(Error::not_found(path)),
        body => {
            Ok(format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}", element("metadata", names, &body)))
        }
    }
}

fn versions(artifacts: &[(Artifact, Entry)]) -> String {
    let (mut versions, mut latest, mut release, mut updated) = (Vec::new(), "", "", "");
    for (artifact, entry) in artifacts {
        let version = artifact.directory.version.unwrap_or_default();
        latest = if entry.never_latest { latest } else { version };
        release = if entry.never_release || version.ends_with(SNAPSHOT) { release } else { version };
        updated = updated.max(entry.updated.as_deref().unwrap_or_default());
        versions.push(("version", version));
    }
    versions.dedup();
    let fields = [("latest", latest), ("release", release), ("lastUpdated", updated)];
    element("versioning", &fields, &element("versions", &versions, ""))
}

fn builds(artifacts: &[(Artifact, Entry)]) -> String {
    let (mut newest, mut build, mut updated) = (BTreeMap::new(), None, "");
    for &(Artifact { classifier, extension, version, directory, .. }, ref entry) in artifacts {
        let stem = directory.version.and_then(|base| base.strip_suffix(SNAPSHOT));
        build = stem.and_then(|stem| version.strip_prefix(stem)?.rsplit_once('-'));
        updated = entry.updated.as_deref().unwrap_or_default();
        let fields =
            [("classifier", classifier), ("extension", extension), ("value", version), ("updated", updated)];
        newest.extend((!entry.unlisted).then_some(((classifier, extension), fields)));
    }
    let (timestamp, number) = build.unwrap_or_default();
    let snapshot = element("snapshot", &[("timestamp", timestamp), ("buildNumber", number)], "");
    let files = String::from_iter(newest.values().map(|fields| element("snapshotVersion", fields, "")));
    let files = element("snapshotVersions", &[], &files);
    element("versioning", &[("lastUpdated", updated)], &(snapshot + &files))
}

/// A version is represented by its POM.
pub(super) fn read(directory: Directory, metadata: &Element) -> Result<Vec<File>> {
    let (mut listed, mut files) = (Vec::new(), Vec::new());
    for version in metadata.children("versioning/versions") {
        listed.push(directory.file_name(version.text(""), ".pom"));
    }
    for file in metadata.children("versioning/snapshotVersions") {
        let [version, classifier, extension] = ["value", "classifier", "extension"].map(|key| file.text(key));
        let hyphen = if classifier.is_empty() { "" } else { "-" };
        listed.push(directory.file_name(version, &format!("{hyphen}{classifier}.{extension}")));
    }
    // Maven 2 names only the build.
    let unlisted = metadata.children("versioning/snapshotVersions").is_empty();
    if unlisted && let Some(stem) = directory.version.and_then(|version| version.strip_suffix(SNAPSHOT)) {
        let build =
            ["timestamp", "buildNumber"].map(|key| metadata.text(&format!("versioning/snapshot/{key}")));
        listed = vec![directory.file_name(&format!("{stem}{}", build.join("-")), ".pom")];
    }
    let marks = ["versioning/latest", "versioning/release"].map(|path| metadata.text(path));
    let marks =
        marks.map(|mark| (!mark.is_empty()).then(|| (version::key(mark), version::retention_group(mark))));
    let updated = Some(format!("{:.14}", metadata.text("versioning/lastUpdated")));
    for mut file in listed.iter().filter_map(|name| Some(Artifact::parse(name).ok()?.file())) {
        // If the version that the upstream marks is withheld, a lower one that is as stable takes its place.
        let (key, group) = (version::key(&file.version), &file.group);
        let [never_latest, never_release] = marks.each_ref().map(|mark| {
            mark.as_ref().is_some_and(|(highest, like)| key > *highest || !group.is_empty() && group != like)
        });
        let updated = updated.clone();
        file.facts =
            Facts::new(&Entry { updated, never_latest, never_release, unlisted, ..Entry::default() })?;
        files.push(file);
    }
    for plugin in metadata.children("plugins") {
        let mut file = File::default();
        set_plugin(&mut file, directory.path, plugin, "prefix")?;
        files.push(file);
    }
    Ok(files)
}

/// Makes a file the record of a plugin's prefix, which is under `key`.
pub(super) fn set_plugin(file: &mut File, group_path: &str, plugin: &Element, key: &str) -> Result<()> {
    let [prefix, id, name] = [key, "artifactId", "name"].map(|key| format!("{:.255}", plugin.text(key)));
    let last = if file.version.is_empty() { &prefix } else { &file.version };
    file.name = format!("{}{id}/{last}", layout::plugins(group_path));
    file.facts = Facts::new(&Entry { plugin: Some([prefix, id, name]), ..Entry::default() })?;
    Ok(())
}

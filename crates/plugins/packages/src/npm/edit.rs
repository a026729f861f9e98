//! Changes to published versions. Clients send back a whole packument, which may be stale by then.

use std::collections::BTreeMap;

use gossamer_format::{Changes, Error, Facts, File, Kind, Result, json};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::manifest::{self, Object};
use super::names;

/// The versions of a package with their deprecations. Ten thousand with a paragraph each stay below this.
const DEPRECATIONS_BYTES_MAX: usize = 16 << 20;

#[derive(Serialize, Deserialize)]
pub(super) enum Edit {
    Deprecate(Packument),
    /// At this revision, unpublishes the versions that the packument lacks.
    Retain(String, Packument),
    DeleteTarball(String),
    /// A tag and its version.
    Tag(String, String),
    Untag(String),
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Packument {
    revision: Option<String>,
    /// By version.
    deprecations: BTreeMap<String, Option<String>>,
}

/// A packument may be large, so only what an edit needs is parsed.
pub(super) fn parse(body: &[u8]) -> Result<Packument> {
    let sent = json::members("the packument", body)?;
    let versions =
        sent.get("versions").ok_or(Error::invalid("versions are missing; owners and stars are not kept"))?;
    let mut deprecations = BTreeMap::new();
    let mut bytes = 0;
    for (version, object) in json::members("versions", versions.get().as_bytes())? {
        let message = manifest::text_member(
            &json::members("a version object", object.get().as_bytes())?,
            "deprecated",
        )?;
        bytes += version.len() + message.as_ref().map_or(0, String::len);
        if bytes > DEPRECATIONS_BYTES_MAX {
            return Err(Error::new(413, "the versions and their deprecations have more than 16 MiB"));
        }
        deprecations.insert(version, message);
    }
    Ok(Packument { revision: manifest::text_member(&sent, "_rev")?, deprecations })
}

/// Two hashes: of the repository's own versions, and of their deprecations, so that a publish does not fail a deprecate.
pub(super) fn revision(files: &[File]) -> Result<[String; 2]> {
    let mut all = BTreeMap::new();
    for file in files.iter().filter(|file| file.kind == Kind::Once) {
        all.insert(&file.version, file.facts.parse::<Object>()?.text("deprecated"));
    }
    let versions = serde_json::to_vec(&Vec::from_iter(all.keys()))?;
    all.retain(|_, message| !message.is_empty());
    Ok([versions, serde_json::to_vec(&all)?].map(|it| format!("{:.16}", hex::encode(Sha256::digest(it)))))
}

impl Edit {
    pub(super) fn apply(self, files: &[File]) -> Result<Changes> {
        let package = &files.first().ok_or(Error::new(404, "the package was not published here"))?.package;
        let named = |is_meant: &dyn Fn(&File) -> bool| {
            files.iter().filter(|file| is_meant(file)).map(|file| file.name.clone()).collect()
        };
        let mut changes = Changes::default();
        match self {
            Self::Deprecate(sent) => changes.put = deprecate(&sent, files)?,
            Self::Retain(read, _) if read != revision(files)?.join("-") => return Err(stale()),
            Self::Retain(_, sent) => {
                changes.put = deprecate(&sent, files)?;
                changes.delete = named(&|file| !sent.deprecations.contains_key(&file.version));
            }
            Self::DeleteTarball(name) if files.iter().all(|file| file.name != name) => {}
            Self::DeleteTarball(_) => return Err(Error::conflict("unpublish the tarball's version first")),
            Self::Tag(tag, version) if names::tarballs(files).any(|file| file.version == version) => {
                changes.put.push(names::pointer(package, &tag, &version)?);
            }
            Self::Tag(_, version) => return Err(Error::not_found(format!("{package}@{version}"))),
            Self::Untag(tag) if tag == "latest" => return Err(Error::invalid("latest can only be moved")),
            Self::Untag(tag) => changes.delete = named(&|file| names::tag(file) == Some(&tag)),
        }
        Ok(changes)
    }
}

fn deprecate(sent: &Packument, files: &[File]) -> Result<Vec<File>> {
    let [_, deprecations] = revision(files)?;
    if sent.revision.as_ref().is_some_and(|read| !read.ends_with(&deprecations)) {
        return Err(stale());
    }
    let tarballs: BTreeMap<_, _> = names::tarballs(files).map(|file| (&file.version, file)).collect();
    let mut changed = Vec::new();
    for (version, message) in &sent.deprecations {
        let missing = || Error::conflict(format!("the version {version:?} has no tarball here"));
        let mut file = File::clone(tarballs.get(version).ok_or_else(missing)?);
        let mut manifest: Object = file.facts.parse()?;
        // Only a client that has seen a deprecation can clear it by leaving it out.
        let message = message.as_deref().or(sent.revision.as_ref().map(|_| ""));
        if let Some(message) = message.filter(|message| *message != manifest.text("deprecated")) {
            manifest.set("deprecated", message)?;
            manifest.0.retain(|key, _| key != "deprecated" || !message.is_empty());
            file.facts = Facts::new(&manifest)?;
            changed.push(file);
        }
    }
    Ok(changed)
}

fn stale() -> Error {
    Error::conflict("the package has changed since it was read: run the command again")
}

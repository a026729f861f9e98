//! What people can find in the catalog's entries.

use gossamer_registry::browse::is_attachment;
use gossamer_registry::search::{Entry, FileEntry};

use super::words::line;
use crate::content::Place;

/// In the order of matches that are equally good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Repository,
    Package,
    Version,
    Tag,
    File,
    Manifest,
    /// A package with what it says of itself. It is shown as that package.
    Description,
}

pub(super) struct Item<'a> {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) version: Option<String>,
    pub(super) entry: &'a Entry,
}

/// The entries of one tag are next to each other.
pub(super) fn of<'a>(place: &Place, entries: &'a [Entry]) -> Vec<Item<'a>> {
    let mut items = Vec::new();
    for of_tag in entries.chunk_by(|one, other| one.tag == other.tag && one.manifest == other.manifest) {
        let Some(first) = of_tag.first() else { continue };
        let mut add = |kind, name, version, entry| items.push(Item { kind, name, version, entry });
        let is_hash = of_tag.iter().any(|entry| entry.file.as_ref().is_some_and(|file| file.names_tag));
        // A plugin's tags and untagged manifests are how it stores things.
        let is_oci = place.plugin.is_none();
        match &first.tag {
            Some(_) if is_hash => {}
            Some(tag) if tag.parse().is_ok_and(|tag| is_attachment(&tag, &first.manifest)) => continue,
            Some(tag) if place.presentation.is_none() => add(Kind::Tag, tag.clone(), None, first),
            None if is_oci => add(Kind::Manifest, first.manifest.clone(), None, first),
            Some(_) | None => {}
        }
        for entry in of_tag {
            let Some(file) = entry.file.as_ref().filter(|file| place.shows_name(&file.name)) else {
                continue;
            };
            add(Kind::File, place.file_name(&file.name).to_owned(), None, entry);
            let Some((package, version)) = package_of(place, file).filter(|_| !is_oci) else { continue };
            // A plain file of an upstream is a package of its own.
            if version.is_none() && package == place.file_name(&file.name) {
                continue;
            }
            if version.is_some() {
                add(Kind::Version, package.clone(), version, entry);
            }
            if file.description.is_some() {
                add(Kind::Description, package.clone(), None, entry);
            }
            add(Kind::Package, package, None, entry);
        }
    }
    items
}

fn package_of(place: &Place, file: &FileEntry) -> Option<(String, Option<String>)> {
    let is_stated = file.package.is_some() && file.version.is_some();
    match place.presentation.as_ref().filter(|presentation| presentation.derives_packages() && !is_stated) {
        Some(presentation) => presentation
            .package_of(place.part(), &file.name)
            .map(|(package, version)| (package, Some(version))),
        None => Some((file.package.clone()?, file.version.clone())),
    }
}

// === impl Kind ===

impl Kind {
    const ALL: [Self; 6] =
        [Self::Repository, Self::Package, Self::Version, Self::Tag, Self::File, Self::Manifest];

    pub fn parse(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|kind| kind.as_str() == text);
        known.ok_or_else(|| format!("kind: it must be one of {}", Self::ALL.map(Self::as_str).join(", ")))
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Repository => "repository",
            Self::Package | Self::Description => "package",
            Self::Version => "version",
            Self::Tag => "tag",
            Self::File => "file",
            Self::Manifest => "manifest",
        }
    }

    /// Whether many files make one item.
    pub(super) fn is_group(self) -> bool {
        matches!(self, Self::Package | Self::Version | Self::Description)
    }

    /// The kind under which its matches are counted and listed.
    pub(super) fn shown(self) -> Self {
        if self == Self::Description { Self::Package } else { self }
    }
}

// === impl Item ===

impl Item<'_> {
    pub(super) fn description(&self) -> Option<&str> {
        self.entry.file.as_ref()?.description.as_deref().filter(|_| self.kind.is_group())
    }

    pub(super) fn line(&self) -> String {
        if self.kind == Kind::Description {
            // So that a word after a bracket or a quote has a beginning too.
            let words = self.description().unwrap_or_default().replace(['(', '[', '"', '\'', '`', '*'], " ");
            return line(&format!("{} {words}", self.name));
        }
        let versioned = self.version.as_ref().map(|version| format!("{}/{version}", self.name));
        let name = versioned.as_ref().unwrap_or(&self.name);
        // Equal lines count as one package, so those that are spelled otherwise keep their spelling in front.
        let line = line(name);
        if self.kind.is_group() && !line.contains(name.as_str()) {
            return name.replace(char::is_control, "/") + &line;
        }
        line
    }
}

//! Indexes that must agree, such as apt's `InRelease` and `Packages`, change together or not at all.
//!
//! When a file with a listing changes, the new form of each stored index that it names is fetched, too. One commit then
//! replaces them all. If anything fails before that, clients keep the last edition.

use std::collections::{HashMap, HashSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tracing::warn;

use super::Remote;
use super::download::Verified;
use super::listings::{NewListing, content_group};
use super::reconcile::differ;
use crate::host::functions::blocking;
use crate::host::row::Row;
use crate::{Error, File, Kind, Result};

const DOWNLOADS_AT_ONCE: usize = 4;

/// What one commit changes.
pub(super) struct Edition {
    /// The file that names the others is last.
    files: Vec<Verified>,
    /// Stored packages of which the new indexes name other content.
    rebuilt: Vec<File>,
    /// Stored indexes that the upstream has given up.
    gone: Vec<Row>,
}

/// What is stored below the directory of a listing.
#[derive(Default)]
struct Stored {
    indexes: Vec<Row>,
    /// The group of each package, which stands for its content.
    packages: HashMap<String, String>,
}

/// What a listing changes of that.
#[derive(Default)]
struct Changes {
    indexes: Vec<File>,
    packages: Vec<File>,
}

impl Remote {
    /// Downloads what has to change together with `root`.
    pub(super) async fn complete_edition(&self, root: Verified) -> Result<Edition> {
        let Changes { indexes, mut packages } = self.changes(&root).await?;
        let downloads = stream::iter(indexes).map(|file| self.download_index(file));
        let downloads: Vec<_> = downloads.buffered(DOWNLOADS_AT_ONCE).try_collect().await?;
        let mut edition = Edition { files: Vec::new(), rebuilt: Vec::new(), gone: Vec::new() };
        for (name, verified) in downloads {
            let Some(mut verified) = verified else {
                edition.gone.extend(self.fetched_file("", &name).await?);
                continue;
            };
            // Another form of the root has the same listing.
            verified.listing.take_if(|_| verified.file.group == root.file.group);
            packages.extend(self.changes(&verified).await?.packages);
            edition.files.push(verified);
        }
        edition.files.push(root);
        let packages: HashMap<_, _> = packages.iter().map(|file| (&file.name, file)).collect();
        for (name, listed) in packages {
            let stored = self.fetched_file("", name).await?.map(|row| row.file);
            let is_excepted = self.settings.checksum_exceptions.contains(name);
            edition.rebuilt.extend(stored.filter(|stored| !is_excepted && differ(stored, listed)));
        }
        Ok(edition)
    }

    pub(super) async fn store_edition(&self, Edition { files, rebuilt, gone }: Edition) -> Result<()> {
        for verified in &files {
            self.push(verified).await?;
            if let Some(listing) = &verified.listing {
                self.store_listing(listing, &verified.file).await?;
            }
        }
        let mut puts = Vec::new();
        for file in rebuilt {
            warn!(repository = %self.repository, file = file.name, "The upstream has rebuilt a stored package");
            // Cores leave such a file to the plugin, which compares it with its listing and fetches it again.
            puts.push((File { kind: Kind::Mutable, ..file }, None));
        }
        puts.extend(files.iter().map(|verified| (verified.file.clone(), None)));
        self.put_fetched(puts).await?;
        self.delete_fetched(gone).await?;
        for listing in files.iter().filter_map(|verified| verified.listing.as_ref()) {
            self.prune_listing(listing).await?;
        }
        Ok(())
    }

    /// Returns its name, and None if the upstream lacks what no checksum has promised, such as a signature.
    async fn download_index(&self, file: File) -> Result<(String, Option<Verified>)> {
        let name = file.name.clone();
        let is_promised = !file.checksums.is_empty();
        let verified = async { self.verify(file.clone(), self.download(&file).await?).await };
        match verified.await {
            Ok(verified) => Ok((name, Some(verified))),
            Err(error) if error.is_miss() && !is_promised => Ok((name, None)),
            Err(error) => Err(Error::new(
                502,
                format!("the last edition stays, because the new one needs {name}: {error}"),
            )),
        }
    }

    async fn changes(&self, source: &Verified) -> Result<Changes> {
        let Some(listing) = source.listing.clone() else { return Ok(Changes::default()) };
        let mut stored = Stored::default();
        self.each_fetched("", &listing.beginning, |row| stored.add(row)).await?;
        let source = source.file.clone();
        blocking(move || stored.changes(&listing, &source)).await
    }
}

impl Stored {
    fn add(&mut self, row: Row) {
        if row.file.kind != Kind::Mutable {
            self.packages.insert(row.file.name, row.file.group);
        } else if row.file.package.is_empty() {
            self.indexes.push(row);
        }
    }

    /// Pure.
    fn changes(&self, listing: &NewListing, source: &File) -> Result<Changes> {
        let indexes = self.indexes.iter().map(|row| &row.file).filter(|file| file.name != source.name);
        let directories: HashSet<_> = indexes.clone().map(|file| directory(&file.name)).collect();
        let mut changes = Changes::default();
        for entry in listing.entries() {
            let (name, json) = entry?;
            if !self.packages.contains_key(&name) && !directories.contains(directory(&name)) {
                continue;
            }
            let mut listed: File = serde_json::from_str(&json)?;
            listed.group = content_group(&listed, source.checksum("sha256"));
            if let Some(group) = self.packages.get(&name) {
                changes.packages.extend((*group != listed.group).then_some(listed));
                continue;
            }
            let is_in_use = indexes.clone().any(|stored| succeeds(&listed, stored));
            let is_stored = indexes.clone().any(|stored| stored.name == name && stored.group == listed.group);
            if is_in_use && !is_stored && listed.package.is_empty() {
                changes.indexes.push(listed);
            }
        }
        let other_forms = indexes.filter(|file| file.group == source.group && file.group == listing.group());
        changes.indexes.extend(other_forms.map(|file| File {
            checksums: [].into(),
            size: None,
            ..file.clone()
        }));
        Ok(changes)
    }
}

/// An index that is named by its hash is known by its facts.
fn succeeds(listed: &File, stored: &File) -> bool {
    let facts = listed.facts.as_str();
    let is_namesake = facts != "null" && facts == stored.facts.as_str();
    listed.name == stored.name || (is_namesake && directory(&listed.name) == directory(&stored.name))
}

fn directory(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(directory, _)| directory)
}

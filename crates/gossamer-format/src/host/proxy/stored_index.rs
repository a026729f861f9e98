//! An index of the upstream as the registry has it, and the forms in which an instance keeps it at hand.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_sdk::Digest;
use serde::{Deserialize, Serialize};

use super::Remote;
use super::dates::{self, Dates};
use super::exchange::DOCUMENT_BYTES_MAX;
use super::migrations;
use super::status::Topic;
use super::table::Table;
use crate::host::functions::blocking;
use crate::host::memory::Memory;
use crate::host::row;
use crate::host::scratch::{Buffer, Weighed};
use crate::host::store::hashed;
use crate::{Error, Facts, Fetch, File, Kind, Result};

/// What is stored can be larger than what was fetched.
const STORED_BYTES_MAX: usize = 2 * DOCUMENT_BYTES_MAX;

/// The name of an index, and its package unless it lists many.
#[derive(Clone)]
pub(super) struct IndexName {
    pub(super) name: String,
    pub(super) package: String,
}

/// Stored as JSON with gzip.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct UpstreamIndex {
    pub(super) files: Vec<File>,
    pub(super) dates: Dates,
    /// False until [`migrations::date_files`] has run.
    #[serde(default)]
    pub(super) dates_files: bool,
    pub(super) requests: Vec<(Fetch, Option<String>)>,
    /// The format's version and the settings. With others it may find something else in the same documents.
    pub(super) reader: String,
    /// They may say which time counts.
    pub(super) options: BTreeMap<String, String>,
    /// Whether it has packages that the upstream no longer lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lists_vanished: bool,
    /// The last entries of the stored files that the upstream no longer lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) withdrawn: Vec<File>,
}

/// The fields of an [`UpstreamIndex`] that tell whether it is still current.
#[derive(Deserialize)]
pub(super) struct Validators {
    pub(super) requests: Vec<(Fetch, Option<String>)>,
    pub(super) reader: String,
    #[serde(default)]
    pub(super) lists_vanished: bool,
}

/// A local copy of a stored index.
pub(super) struct Packed {
    content: Buffer,
    /// Without compression.
    pub(super) size: u64,
    pub(super) validators: Validators,
}

/// What an index says of a file or a version.
#[derive(Serialize, Deserialize)]
pub(super) struct Listed {
    pub(super) file: File,
    /// Whether the upstream may still tell an earlier time than `file.published`.
    pub(super) is_open: bool,
}

/// The digest that an instance has last read or written for a name.
struct Latest(Digest);

impl IndexName {
    pub(super) fn record(&self) -> String {
        format!("indexes/{}", hashed(&self.name))
    }
}

impl Listed {
    /// A copy, which has no spare capacity.
    fn json(&self) -> Result<String> {
        Ok(serde_json::to_string(self)?.as_str().to_owned())
    }
}

impl Packed {
    /// The caller has the memory for it.
    pub(super) async fn unpack(&self) -> Result<UpstreamIndex> {
        let content = self.content.clone();
        blocking(move || parse(&content.load()?).map(migrations::date_files)).await
    }
}

impl Weighed for Packed {
    fn bytes(&self) -> usize {
        self.content.bytes() + 512 * self.validators.requests.len()
    }

    fn path(&self) -> Option<&Path> {
        self.content.path()
    }
}

impl Weighed for Latest {
    fn bytes(&self) -> usize {
        size_of::<Self>()
    }
}

impl Remote {
    /// The index in which a request for this package looks.
    pub(super) fn index_name(&self, name: &str, package: &str) -> IndexName {
        let is_whole = self.host.description.is_whole(name);
        IndexName { name: name.to_owned(), package: if is_whole { "" } else { package }.to_owned() }
    }

    /// What any instance has stored last.
    pub(super) async fn stored_index(&self, name: &IndexName) -> Result<Option<Digest>> {
        if let Some(row) = self.find_record(&name.record()).await? {
            return Ok(Some(row.digest));
        }
        self.migrate_index(name).await
    }

    /// Gives fetched files the facts that the stored index of their package has now, such as a yank, and adds its pointers.
    /// Only an index that is named after its package is found; cargo's may spell `-` as `_`, or the reverse.
    pub(in crate::host) async fn add_listed_facts(&self, package: &str, files: &mut Vec<File>) -> Result<()> {
        for name in [package.to_owned(), package.replace('-', "_"), package.replace('_', "-")] {
            let Some(digest) = self.stored_index(&self.index_name(&name, package)).await? else { continue };
            let (_memory, index) = self.load_index(digest).await?;
            let listed = index.files.into_iter().filter(|file| file.package == package);
            let mut listed: BTreeMap<_, _> = listed.map(|file| (file.name.clone(), file)).collect();
            for file in files.iter_mut() {
                if let Some(listed) = listed.remove(&file.name) {
                    file.facts = listed.facts;
                }
            }
            files.extend(listed.into_values().filter(|file| file.kind == Kind::Pointer));
            break;
        }
        Ok(())
    }

    /// Dates that are found later give an index a new digest.
    pub(super) fn latest(&self, name: &IndexName) -> Option<Digest> {
        Some(self.host.scratch.get::<Latest>(&self.key(&name.name))?.0)
    }

    pub(super) fn set_latest(&self, name: &IndexName, digest: Digest) {
        self.host.scratch.put(&self.key(&name.name), Latest(digest));
    }

    /// If the registry refuses it, clients are answered from the local copy.
    pub(super) async fn store_index(
        &self,
        name: &IndexName,
        index: UpstreamIndex,
        stored: Option<Digest>,
    ) -> Result<Digest> {
        Ok(self.try_to_store_index(name, index, stored).await?.0)
    }

    /// The same, with what the registry has said.
    pub(super) async fn try_to_store_index(
        &self,
        name: &IndexName,
        mut index: UpstreamIndex,
        stored: Option<Digest>,
    ) -> Result<(Digest, Result<()>)> {
        let scratch = Arc::clone(&self.host.scratch);
        let packing = blocking(move || {
            index.dates_files = true;
            for file in &mut index.files {
                file.published = index.dates.time(file).or(file.published);
            }
            let content = Bytes::from(row::gzip_with(|writer| Ok(serde_json::to_writer(writer, &index)?))?);
            let size = row::gunzipped_size(&content);
            if size > STORED_BYTES_MAX as u64 {
                return Err(Error::new(502, "an index of the upstream names too many files"));
            }
            let UpstreamIndex { requests, reader, lists_vanished, .. } = index;
            let validators = Validators { requests, reader, lists_vanished };
            let digest = Digest::sha256(&content);
            scratch.put(
                &digest.to_string(),
                Packed { content: scratch.buffer(content.clone()), size, validators },
            );
            Ok((digest, content))
        });
        let (digest, content) = packing.await?;
        let mut result = Ok(());
        if stored != Some(digest) && !self.settings.frozen {
            result = self.put_record(File::new(name.record(), &name.package, ""), content).await;
            self.record(Topic::Storage, &name.name, result.as_ref().err());
        }
        self.set_latest(name, digest);
        Ok((digest, result))
    }

    pub(super) async fn packed(&self, digest: Digest) -> Result<Arc<Packed>> {
        let key = digest.to_string();
        let _lock = self.permit(&format!("copy {key}"), 1).await;
        if let Some(packed) = self.host.scratch.get(&key) {
            return Ok(packed);
        }
        let content = self.host.load(self.repository.metadata(), &digest, STORED_BYTES_MAX).await;
        // It may have been deleted or lost, and must then be fetched again.
        let content = content.inspect_err(|_| self.outdate_answers())?;
        let size = row::gunzipped_size(&content);
        let _memory = Memory::for_text(size / 4).await;
        let scratch = Arc::clone(&self.host.scratch);
        blocking(move || {
            let validators = parse(&content)?;
            Ok(scratch.put(&key, Packed { content: scratch.buffer(content), size, validators }))
        })
        .await
    }

    pub(super) async fn load_index(&self, digest: Digest) -> Result<(Memory, UpstreamIndex)> {
        let packed = self.packed(digest).await?;
        let memory = Memory::for_text(packed.size).await;
        Ok((memory, packed.unpack().await?))
    }

    /// `key` is the name of a file, a [`version_key`] or a [`package_key`].
    pub(super) async fn find_in(&self, index: Digest, key: &str) -> Result<Option<Listed>> {
        self.table(index).await?.find(key).await
    }

    async fn table(&self, digest: Digest) -> Result<Arc<Table>> {
        let key = digest.to_string();
        let _lock = self.permit(&format!("table {key}"), 1).await;
        if let Some(table) = self.host.scratch.get(&key) {
            return Ok(table);
        }
        let (_memory, UpstreamIndex { mut files, dates, .. }) = self.load_index(digest).await?;
        let scratch = Arc::clone(&self.host.scratch);
        blocking(move || {
            // A version is as old as its oldest file.
            files.sort_by_cached_key(|file| file.published);
            files.retain(|file| file.kind != Kind::Pointer);
            let open: Vec<_> = files.iter().map(|file| dates.is_open(file)).collect();
            drop(dates); // before the entries take their memory
            let mut entries = Vec::new();
            let mut packages = HashSet::new();
            for (file, is_open) in files.into_iter().zip(open) {
                let mut listed = Listed { file, is_open };
                entries.push((listed.file.name.clone(), listed.json()?));
                listed.file.facts = Facts::default();
                listed.file.checksums.clear();
                entries.push((version_key(&listed.file), listed.json()?));
                if packages.insert(listed.file.package.clone()) {
                    entries.push((package_key(&listed.file.package), listed.json()?));
                }
            }
            Ok(scratch.put(&key, Table::new(entries, &scratch)))
        })
        .await
    }
}

/// No file has such a name.
pub(super) fn version_key(file: &File) -> String {
    format!("\n{}", dates::version_key(file))
}

pub(super) fn package_key(package: &str) -> String {
    format!("\t{package}")
}

fn parse<T: serde::de::DeserializeOwned>(packed: &[u8]) -> Result<T> {
    let parsed = row::gunzip(packed, STORED_BYTES_MAX).and_then(|json| Ok(serde_json::from_slice(&json)?));
    parsed.map_err(|error| {
        Error::internal(format!(
            "cannot read a stored index, which `gossamer package purge` deletes if there is no minimum age: {error}"
        ))
    })
}

//! A format's file as one of the registry's. Pure.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_sdk::files::calls::supplied::Tagged;
use gossamer_sdk::files::calls::{self, DeleteFile, Naming, PutFile};
use gossamer_sdk::{Digest, RepositoryName, Tag};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::{Error, Facts, File, Kind, Result};

/// Follows the name of a deleted file. The empty file of that name keeps it, and its package's, from being used again.
pub(super) const DELETED: &str = "/.deleted";

const FORMAT: gossamer_sdk::Format = gossamer_sdk::Format::new("a file's facts", 1);
const FACTS_BYTES_MAX: usize = 4 << 20;
/// Larger facts are compressed, since the registry takes 64 KiB.
const PLAIN_BYTES_MAX: usize = 32 << 10;
const DESCRIPTION_CHARS_MAX: usize = 500;

/// A stored file, or what is left of a deleted one.
#[derive(Clone, Debug)]
pub struct Row {
    pub file: File,
    pub is_deleted: bool,
    pub digest: Digest,
    pub manifest: Digest,
    /// None if it was not read from the registry.
    pub tag: Option<Tag>,
    /// When it was stored here.
    pub time: OffsetDateTime,
}

/// The facts in the registry. Cores read `published` for admission.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Stored {
    format: u32,
    #[serde(with = "time::serde::rfc3339::option")]
    published: Option<OffsetDateTime>,
    /// Whether `published` is only the time of the download, because nothing has needed the true one yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    undated: bool,
    pub(super) kind: Kind,
    #[serde(skip_serializing_if = "String::is_empty")]
    group: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    checksums: BTreeMap<String, String>,
    facts: Facts,
    /// The facts with gzip and base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed: Option<String>,
    /// The version of a deleted file. As an annotation, a policy that refuses the version would refuse its deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deleted: Option<String>,
}

impl Row {
    pub(super) fn tagged(&self, part: &RepositoryName) -> Option<Tagged> {
        Some(Tagged { part: part.clone(), tag: self.tag.clone()?, manifest: self.manifest })
    }

    /// None for what the host has not written, such as a signature.
    pub(super) fn read(listed: &calls::File) -> Result<Option<Self>> {
        let Some(json) = listed.facts.as_ref().filter(|_| listed.naming == Some(Naming::Sha256)) else {
            return Ok(None);
        };
        let stored = serde_json::from_str::<Stored>(json.as_str()).ok().filter(|stored| stored.format == 1);
        let Some(Stored {
            published,
            undated,
            kind,
            group,
            description,
            checksums,
            facts,
            packed,
            deleted,
            ..
        }) = stored
        else {
            return FORMAT.check_json(json.as_str().as_bytes()).map(|_| None).map_err(Error::internal);
        };
        let Some(facts) = packed.map_or(Some(facts), |packed| unpack(&packed)) else { return Ok(None) };
        let is_deleted = deleted.is_some();
        let Some(name) = listed.name.as_str().strip_suffix(if is_deleted { DELETED } else { "" }) else {
            return Ok(None);
        };
        let package = listed.package.as_ref().map_or("", |package| package.as_str());
        let version =
            deleted.or_else(|| listed.version.as_ref().map(ToString::to_string)).unwrap_or_default();
        let size = Some(listed.size);
        let file = File {
            kind,
            group,
            description,
            facts,
            published: published.filter(|_| !undated),
            size,
            checksums,
            ..File::new(name, package, version)
        };
        Ok(Some(Self {
            file,
            is_deleted,
            digest: listed.digest,
            manifest: listed.manifest,
            tag: Some(listed.tag.clone()),
            // A copy or a restore must not make such a file younger.
            time: published.filter(|_| undated).unwrap_or(listed.time),
        }))
    }

    pub(super) fn delete(&self) -> Result<DeleteFile> {
        let name = [self.file.name.as_str(), if self.is_deleted { DELETED } else { "" }].concat();
        Ok(DeleteFile::new(name.parse().map_err(Error::invalid)?))
    }

    /// What is left of the file once it is deleted.
    pub(super) fn tombstone(&self) -> Result<PutFile> {
        let File { name, package, version, kind, group, published, checksums, .. } = self.file.clone();
        let stored = Stored {
            format: 1,
            published,
            kind,
            group,
            checksums,
            deleted: Some(version),
            ..Stored::default()
        };
        let mut put = encode(&File::new(name + DELETED, package, ""), Digest::sha256(b""), &stored)?;
        put.as_plugin = true;
        Ok(put)
    }
}

/// Stores a file whose size and SHA-256 are known.
pub(super) fn put(file: &File) -> Result<PutFile> {
    let json = file.facts.as_str();
    if json.len() > FACTS_BYTES_MAX {
        return Err(too_large(file));
    }
    let packed = (json.len() > PLAIN_BYTES_MAX).then(|| gzip(json.as_bytes())).transpose()?;
    let undated = file.published.is_none() && !file.version.is_empty();
    let stored = Stored {
        format: 1,
        published: file.published.or_else(|| undated.then(|| OffsetDateTime::now_utc().truncate_to_second())),
        undated,
        kind: file.kind,
        group: file.group.clone(),
        description: shortened(&file.description),
        checksums: file.checksums.clone(),
        facts: if packed.is_some() { Facts::default() } else { file.facts.clone() },
        packed: packed.map(|packed| STANDARD.encode(packed)),
        deleted: None,
    };
    encode(file, format!("sha256:{}", file.checksum("sha256")).parse().map_err(Error::internal)?, &stored)
}

/// What is stored of a description.
pub(super) fn shortened(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS_MAX).collect()
}

/// The file with the size and SHA-256 of this content.
pub(super) fn of_content(mut file: File, content: &[u8]) -> File {
    file.size = Some(content.len() as u64);
    file.checksums.insert("sha256".into(), Digest::sha256(content).hex());
    file
}

/// About the memory that a file takes.
pub(super) fn weight(file: &File) -> usize {
    1536 + file.description.len() + file.facts.as_str().len()
}

pub(super) fn gzip(content: &[u8]) -> Result<Vec<u8>> {
    gzip_with(|writer| Ok(writer.write_all(content)?))
}

pub(super) type GzipWriter = std::io::BufWriter<flate2::write::GzEncoder<Vec<u8>>>;

/// Compresses what `write` writes, which is never in memory as a whole.
pub(super) fn gzip_with(write: impl FnOnce(&mut GzipWriter) -> Result<()>) -> Result<Vec<u8>> {
    let mut writer = GzipWriter::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(4)));
    write(&mut writer)?;
    Ok(writer.into_inner().map_err(std::io::Error::from)?.finish()?)
}

/// The size of the content, with which gzip ends.
pub(super) fn gunzipped_size(packed: &[u8]) -> u64 {
    packed.last_chunk().map_or(0, |size| u32::from_le_bytes(*size).into())
}

pub(super) fn gunzip(packed: &[u8], bytes_max: usize) -> Result<Vec<u8>> {
    // The size is only a claim, and deflate gives at most about a thousand bytes for one.
    let expected = usize::try_from(gunzipped_size(packed)).unwrap_or(0);
    let mut content = Vec::with_capacity(expected.min(bytes_max).min(packed.len().saturating_mul(1000)));
    if flate2::bufread::MultiGzDecoder::new(packed).take(bytes_max as u64 + 1).read_to_end(&mut content)?
        > bytes_max
    {
        return Err(Error::new(413, format!("the content inflates to more than {} MiB", bytes_max >> 20)));
    }
    Ok(content)
}

fn encode(file: &File, digest: Digest, stored: &Stored) -> Result<PutFile> {
    let invalid = |error| Error::invalid(format!("{:.200}: {error}", file.name));
    let mut put = PutFile::new(file.name.parse().map_err(invalid)?, digest, file.size.unwrap_or(0));
    put.package = (!file.package.is_empty()).then(|| file.package.parse()).transpose().map_err(invalid)?;
    put.version = (!file.version.is_empty()).then(|| file.version.parse()).transpose().map_err(invalid)?;
    put.facts = Some(serde_json::to_string(stored)?.parse().map_err(|_| too_large(file))?);
    Ok(put)
}

fn unpack(packed: &str) -> Option<Facts> {
    serde_json::from_slice(&gunzip(&STANDARD.decode(packed).ok()?, FACTS_BYTES_MAX).ok()?).ok()
}

fn too_large(file: &File) -> Error {
    Error::new(413, format!("the metadata of {} exceeds 4 MiB, or 45 KiB when compressed", file.name))
}

//! The list of what one repository of the source has, in a temporary file.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::{BufReader, BufWriter, Write as _};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tempfile::TempPath;
use time::OffsetDateTime;

use super::plan::{Format, Repository};

const FAILURES_MAX: usize = 20;
const PROGRESS_EVERY: u64 = 10_000;

/// A file of the source, or a tag of an image.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Asset {
    /// Below its repository.
    pub(super) path: String,
    /// Absolute, or relative to the source.
    pub(super) url: String,
    /// In hex, by algorithm.
    pub(super) checksums: BTreeMap<String, String>,
    /// The algorithm of a checksum that lies beside it, with that as its extension.
    pub(super) checksum_file: Option<String>,
    #[serde(with = "time::serde::rfc3339::option")]
    pub(super) published: Option<OffsetDateTime>,
}

/// Takes the files that a server lists, until it answers false.
pub(super) type Visit<'a> = &'a mut dyn FnMut(Asset) -> anyhow::Result<bool>;

pub(super) struct Inventory {
    name: String,
    format: Option<Format>,
    is_of_proxy: bool,
    path: TempPath,
    /// Closed at the end, since a source may have thousands of repositories.
    writer: Option<BufWriter<File>>,
    count: u64,
    exclude: Vec<String>,
    derived: u64,
    excluded: u64,
    /// Of packages that could not be listed.
    pub(super) failures: Vec<anyhow::Error>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The same for the same files in any order.
    fingerprint: u64,
}

impl Asset {
    pub(super) fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}

impl Inventory {
    pub(super) fn new(repository: &Repository, exclude: &[String]) -> anyhow::Result<Self> {
        let (file, path) =
            tempfile::NamedTempFile::new().context("cannot create a temporary file")?.into_parts();
        Ok(Self {
            name: repository.source_name.clone(),
            format: repository.format,
            is_of_proxy: repository.is_proxy(),
            path,
            writer: Some(BufWriter::new(file)),
            count: 0,
            exclude: exclude.to_vec(),
            derived: 0,
            excluded: 0,
            failures: Vec::new(),
            notes: Vec::new(),
            warnings: Vec::new(),
            fingerprint: 0,
        })
    }

    /// Leaves out what its format derives, and what the user excludes.
    pub(super) fn add(&mut self, asset: &Asset) -> anyhow::Result<()> {
        if self.format.is_some_and(|format| self.skips(format, &asset.path)) {
            self.derived += 1;
            return Ok(());
        }
        if [&asset.path, &format!("{}/{}", self.name, asset.path)]
            .iter()
            .any(|path| is_excluded(&self.exclude, path))
        {
            self.excluded += 1;
            return Ok(());
        }
        let writer = self.writer.as_mut().context("the list is finished")?;
        serde_json::to_writer(writer, asset).context("cannot write a temporary file: see TMPDIR")?;
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((&asset.path, &asset.checksums));
        self.fingerprint = self.fingerprint.wrapping_add(hash);
        self.count += 1;
        if self.count.is_multiple_of(PROGRESS_EVERY) {
            eprintln!("Listing {}: {} files", self.name, self.count);
        }
        Ok(())
    }

    /// A proxy also keeps what a hosted repository reads from a package, such as the `go.mod` of a module.
    fn skips(&self, format: Format, path: &str) -> bool {
        format.derives(path) && !(self.is_of_proxy && format == Format::Go && format.locate(path).is_some())
    }

    /// Notes if one package cannot be listed, so that the others are still copied.
    pub(super) fn check(&mut self, package: &str, listed: anyhow::Result<()>) -> anyhow::Result<()> {
        match listed.context(package.to_owned()) {
            Err(error) if self.failures.len() < FAILURES_MAX => {
                self.failures.push(error);
                Ok(())
            }
            listed => listed,
        }
    }

    pub(super) fn finish(&mut self) -> anyhow::Result<()> {
        for (count, what) in [
            (self.derived, "indexes and checksums, which are made again"),
            (self.excluded, "files that --exclude names"),
        ] {
            self.notes.extend((count > 0).then(|| format!("{count} {what}")));
        }
        self.writer
            .take()
            .map_or(Ok(()), |mut writer| writer.flush())
            .context("cannot write a temporary file: see TMPDIR")
    }

    /// Whether the user excludes all files of a package.
    pub(super) fn excludes(&self, package: &str) -> bool {
        is_excluded(&self.exclude, package) || is_excluded(&self.exclude, &format!("{package}/"))
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint && self.failures.is_empty()
    }

    pub(super) fn read(&self) -> anyhow::Result<impl Iterator<Item = serde_json::Result<Asset>>> {
        Ok(serde_json::Deserializer::from_reader(BufReader::new(File::open(&self.path)?)).into_iter())
    }
}

pub(super) fn is_excluded(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| gossamer_format::rules::matches(pattern, name))
}

//! The uploads, and the upstream, with which an author has a format checked.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use axum::body::Bytes;
use reqwest::Method;
use reqwest::header::HeaderMap;
use serde::Deserialize;

/// The list in the directory of a format.
pub(crate) const SAMPLES: &str = "samples/uploads.json";

#[derive(Default)]
pub(super) struct Samples {
    /// Of each package, the lowest version first.
    pub(super) valid: Vec<Sample>,
    /// Each with a part of the reason for its refusal.
    pub(super) invalid: Vec<(Upload, String)>,
    pub(super) upstream: Option<UpstreamSamples>,
}

/// `upstream.json`, beside the list of uploads.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UpstreamSamples {
    /// What the upstream serves: the directory `upstream` beside this file.
    #[serde(skip)]
    pub(super) directory: PathBuf,
    pub(super) files: Vec<UpstreamFile>,
    pub(super) large: Option<LargeIndex>,
    /// Whether clients get the upstream's indexes as they are, so that nothing is left out of them or merged.
    #[serde(default)]
    pub(super) unchanged_indexes: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UpstreamFile {
    /// Its path at the upstream.
    pub(super) file: String,
    pub(super) package: String,
    pub(super) version: String,
    pub(super) download: String,
    pub(super) index: String,
    pub(super) shows: String,
}

/// How to make an index of any size. `entry` and `shows` have `{n}` for the number of an entry.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LargeIndex {
    /// Its path at the upstream.
    pub(super) file: String,
    #[serde(default)]
    pub(super) begin: String,
    pub(super) entry: String,
    #[serde(default)]
    pub(super) separator: String,
    #[serde(default)]
    pub(super) end: String,
    pub(super) index: String,
    pub(super) shows: String,
}

/// Paths are below the repository.
pub(super) struct Sample {
    pub(super) upload: Upload,
    pub(super) download: String,
    pub(super) content: Bytes,
    pub(super) index: String,
    /// A text that the index has only after this upload.
    pub(super) shows: String,
    /// Whether the format cannot tell a part of the body from the whole.
    pub(super) is_opaque: bool,
}

#[derive(Clone)]
pub(super) struct Upload {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

/// One sample, as written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    file: PathBuf,
    path: String,
    method: Option<String>,
    #[serde(default)]
    headers: HashMap<String, String>,
    download: Option<String>,
    content: Option<PathBuf>,
    index: Option<String>,
    shows: Option<String>,
    #[serde(default)]
    opaque: bool,
    refused: Option<String>,
}

impl Samples {
    /// The list in a plugin's directory, or beside its manifest.
    pub(super) fn find(program: &Path) -> Option<PathBuf> {
        let directory = if program.is_file() { program.parent()? } else { program };
        Some(directory.join(SAMPLES)).filter(|list| list.exists())
    }

    pub(super) fn read(list: &Path) -> anyhow::Result<Self> {
        let unreadable = || format!("cannot read {}", list.display());
        let text = gossamer_disk::text::read(list).with_context(unreadable)?;
        let entries: Vec<Entry> = serde_json::from_str(&text).with_context(unreadable)?;
        let mut samples = Self::default();
        for (number, entry) in (1..).zip(entries) {
            samples.add(entry, list).with_context(|| format!("sample {number} of {}", list.display()))?;
        }
        ensure!(!samples.valid.is_empty(), "{} needs a sample that is not refused", list.display());
        let upstream = list.with_file_name("upstream.json");
        if upstream.exists() {
            let read = UpstreamSamples::read(&upstream);
            samples.upstream = Some(read.with_context(|| format!("cannot read {}", upstream.display()))?);
        }
        Ok(samples)
    }

    fn add(&mut self, entry: Entry, list: &Path) -> anyhow::Result<()> {
        let Entry { file, path, method, headers, download, content, index, shows, opaque, refused } = entry;
        let read = |file: PathBuf| {
            let file = list.with_file_name("").join(file);
            std::fs::read(&file).map(Bytes::from).with_context(|| format!("cannot read {}", file.display()))
        };
        let method: Method = method.as_deref().unwrap_or("PUT").parse()?;
        let upload = Upload { method, path, headers: HeaderMap::try_from(&headers)?, body: read(file)? };
        match (refused, download, index, shows) {
            (Some(reason), None, None, None) if content.is_none() && !opaque => {
                self.invalid.push((upload, reason))
            }
            (None, Some(download), Some(index), Some(shows)) if !shows.is_empty() => {
                let content = content.map(read).transpose()?.unwrap_or_else(|| upload.body.clone());
                self.valid.push(Sample { upload, download, content, index, shows, is_opaque: opaque });
            }
            _ => bail!("it needs either `download`, `index` and `shows`, or only `refused`"),
        }
        Ok(())
    }
}

impl UpstreamSamples {
    fn read(file: &Path) -> anyhow::Result<Self> {
        let samples: Self = serde_json::from_str(&gossamer_disk::text::read(file)?)?;
        let directory = file.with_file_name("upstream");
        ensure!(!samples.files.is_empty(), "`files` is empty");
        for UpstreamFile { file, shows, .. } in &samples.files {
            ensure!(directory.join(file).is_file(), "{} lacks {file}", directory.display());
            ensure!(!shows.is_empty(), "`shows` of {file} is empty");
        }
        if let Some(LargeIndex { entry, shows, .. }) = &samples.large {
            ensure!(
                entry.contains("{n}") && shows.contains("{n}"),
                "`entry` and `shows` of `large` need {{n}}"
            );
        }
        Ok(Self { directory, ..samples })
    }
}

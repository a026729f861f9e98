//! Brings the metadata that goes with promoted packages: errata, groups, modules and whatever else was uploaded.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Seek as _};

use axum::body::Body;
use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::budget::{RESERVATION_BYTES_MAX, UPLOADS};
use gossamer_sdk::layout::TITLE;
use gossamer_sdk::lifecycle::Promoted;
use gossamer_sdk::{BodyReader, Context, Digest, Precondition, Tag};
use time::OffsetDateTime;
use tokio_util::io::ReaderStream;

use crate::errata::{self, Merged, Wanted};
use crate::event::{self, REPOMD_TAG};
use crate::extra::{self, ExtraUpload};
use crate::media_types::EXTRA_TYPE_PREFIX;
use crate::mirror::walk::Unreadable;
use crate::publish::CONTENTS;
use crate::repository::Repository;

const ERRATA: &str = "updateinfo";
const MODULES: &str = "modules";

/// The types that a mirror's `repomd.xml` lists and a promotion brings, each with its tag in other repositories. The
/// rest is generated, or the same in another compression.
const MIRRORED: [(&str, &str); 4] =
    [("group", "comps"), ("group_gz", "comps"), (ERRATA, ERRATA), (MODULES, MODULES)];

const FORCE: &str = "--force replaces it";

/// One file of metadata that is not generated.
#[derive(Clone, Copy)]
struct Stored {
    manifest: Digest,
    content: Digest,
}

pub(crate) struct Promotion<'a> {
    pub(crate) context: &'a Context,
    pub(crate) source: &'a Repository,
    pub(crate) target: &'a Repository,
    pub(crate) promoted: &'a Promoted<'a>,
}

impl Promotion<'_> {
    /// Returns what the target does not get.
    pub(crate) async fn bring_metadata(&self) -> Result<Vec<String>, ApiError> {
        let offered = self.extras(self.source).await?;
        if offered.is_empty() {
            return Ok(Vec::new());
        }
        let present = self.extras(self.target).await?;
        let wanted =
            if self.promoted.is_whole { Wanted::All } else { Wanted::Of(self.promoted_files().await?) };
        let is_modular =
            matches!(&wanted, Wanted::Of(files) if files.iter().any(|file| file.contains(".module")));
        let mut wanted = Some(wanted);
        let mut omissions = Vec::new();
        for (tag, offered) in offered {
            let present = present.get(&tag).copied();
            if present.is_some_and(|present| present.content == offered.content) {
                continue;
            }
            if tag.as_str() == ERRATA
                && let Some(wanted) = wanted.take()
            {
                omissions.extend(self.merge_errata(offered, present, wanted).await?);
            } else if self.promoted.is_whole {
                omissions.extend(self.copy(&tag, offered, present).await?);
            } else if tag.as_str() == MODULES && is_modular && present.is_none() {
                // The source's default streams could hide packages of the target.
                omissions.push("dnf installs a module's packages only with its metadata: promote everything, or push the modules to the target".to_owned());
            }
        }
        Ok(omissions)
    }

    /// Those that were uploaded, or those of a mirror.
    async fn extras(&self, repository: &Repository) -> Result<BTreeMap<Tag, Stored>, ApiError> {
        let mut all = BTreeMap::new();
        let mut after = None;
        loop {
            let page = self.context.registry.contents(repository.metadata(), after.as_ref()).await?;
            let Some(last) = page.last() else { return Ok(all) };
            after = Some(last.tag.clone());
            for entry in page {
                let manifest = entry.digest;
                if entry.tag.as_str() != REPOMD_TAG {
                    let extra =
                        event::extra(&entry.manifest, manifest, &entry.tag, OffsetDateTime::UNIX_EPOCH);
                    all.extend(extra.ok().map(|extra| (extra.tag, Stored { manifest, content: extra.id })));
                } else if !entry.manifest.annotations().contains_key(CONTENTS) {
                    // A mirror's metadata does not say what it was made from.
                    for (kind, tag) in MIRRORED {
                        let media_type = format!("{EXTRA_TYPE_PREFIX}{kind}");
                        let layers = entry.manifest.layers();
                        if let Some(layer) =
                            layers.iter().find(|layer| layer.media_type.as_str() == media_type)
                        {
                            let tag = tag.parse().map_err(ApiError::internal)?;
                            all.entry(tag).or_insert(Stored { manifest, content: layer.digest });
                        }
                    }
                }
            }
        }
    }

    async fn promoted_files(&self) -> Result<BTreeSet<String>, ApiError> {
        let mut files = BTreeSet::new();
        let mut after = None;
        loop {
            let page = self.context.registry.contents(self.source.content(), after.as_ref()).await?;
            let Some(last) = page.last() else { return Ok(files) };
            after = Some(last.tag.clone());
            for entry in page.iter().filter(|entry| (self.promoted.has)(entry)) {
                let title = entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE));
                files.extend(title.map(|title| errata::file_name(title).to_owned()));
            }
        }
    }

    /// For metadata that cannot be merged. Returns the omission, if the target keeps its own.
    async fn copy(
        &self,
        tag: &Tag,
        offered: Stored,
        present: Option<Stored>,
    ) -> Result<Option<String>, ApiError> {
        if present.is_some() && !self.promoted.force {
            return Ok(Some(format!("the target has other metadata of the type {tag}: {FORCE}")));
        }
        if !self.promoted.dry_run {
            let content = self.content(self.source, offered).await?;
            self.store(tag.as_str(), content, present).await?;
        }
        Ok(None)
    }

    async fn merge_errata(
        &self,
        offered: Stored,
        present: Option<Stored>,
        wanted: Wanted,
    ) -> Result<Vec<String>, ApiError> {
        let source = self.download(self.source, offered).await?;
        let target = match present {
            Some(present) => Some(self.download(self.target, present).await?),
            None => None,
        };
        let output = self.temporary_file()?;
        let force = self.promoted.force;
        let memory = UPLOADS.reserve(RESERVATION_BYTES_MAX).await;
        let merging = tokio::task::spawn_blocking(move || -> Result<(Merged, File), Unreadable> {
            let _memory = memory;
            let mut output = GzEncoder::new(output, Compression::default());
            let merged = errata::merge(source, target, &wanted, force, &mut output)?;
            let mut output = output.finish()?;
            output.rewind()?;
            Ok((merged, output))
        });
        let (merged, output) = match merging.await.map_err(ApiError::internal)? {
            Ok(done) => done,
            Err(error) => return Ok(vec![format!("the errata cannot be merged ({error}): push them again")]),
        };
        if merged.changed > 0 && !self.promoted.dry_run {
            let content = ReaderStream::with_capacity(tokio::fs::File::from_std(output), 64 << 10);
            self.store(ERRATA, Body::from_stream(content), present).await?;
        }
        let conflicts = merged.conflicts.iter();
        Ok(conflicts.map(|id| format!("the target's erratum {id} names other packages: {FORCE}")).collect())
    }

    async fn content(&self, repository: &Repository, stored: Stored) -> Result<Body, ApiError> {
        let found = self.context.registry.blob(repository.metadata(), &stored.content).await?;
        found.ok_or_else(|| {
            ApiError::FailedPrecondition(format!(
                "{repository} has lost a file of its metadata: push it again"
            ))
        })
    }

    async fn download(&self, repository: &Repository, stored: Stored) -> Result<File, ApiError> {
        let content = self.content(repository, stored).await?;
        let mut file = self.temporary_file()?;
        let copying = BodyReader::run(content, move |mut content| -> io::Result<File> {
            io::copy(&mut content, &mut file)?;
            file.rewind()?;
            Ok(file)
        });
        copying.await.map_err(ApiError::internal)?.map_err(ApiError::internal)
    }

    fn temporary_file(&self) -> Result<File, ApiError> {
        tempfile::tempfile_in(&self.context.directory).map_err(ApiError::internal)
    }

    /// It passes the checks of an upload, and replaces only what was read before.
    async fn store(&self, kind: &str, body: Body, present: Option<Stored>) -> Result<(), ApiError> {
        let upload = ExtraUpload { name: kind, kind: Some(kind.to_owned()), body };
        let received = extra::receive(self.context, self.target, upload).await?;
        let precondition =
            present.map_or(Precondition::Nothing, |present| Precondition::Only(present.manifest));
        let part = self.target.metadata();
        match self.context.registry.commit_image(part, &received.tag, &received.image, precondition).await? {
            Some(_) => Ok(()),
            None => Err(ApiError::Aborted(format!(
                "the target's {kind} was changed meanwhile; repeat the command"
            ))),
        }
    }
}

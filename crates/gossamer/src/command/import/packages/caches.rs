//! Brings a file that a proxy has stored into the cache here, as if the upstream had sent it.

use std::io::{Seek as _, Write as _};

use anyhow::{Context as _, bail, ensure};
use gossamer_format::Fetch;
use gossamer_format::embedded::{FetchedImport, ImportState};
use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName, media_type};
use reqwest::{Body, Method};
use tokio_util::io::ReaderStream;

use super::inventory::Asset;
use super::paths::Located;
use super::plan::{Format, Repository};
use super::source::Download;
use super::upload::{LOST, Uploader};
use crate::api::Api;
use crate::command::import::copy::Outcome;
use crate::command::managed::Managed;
use crate::command::transfer;

/// An index has at most 256 pages.
const CALLS_MAX: usize = 300;

impl Uploader<'_> {
    pub(super) async fn cached(&self, format: Format, asset: &Asset) -> anyhow::Result<Outcome> {
        let located = format.locate(&asset.path).context("no client can ask for this path here")?;
        if !self.is_copying() {
            ensure!(is_fetched(self.api, self.repository, &located).await?, LOST);
            return Ok(Outcome::Present);
        }
        if format == Format::Images {
            let reference: Reference = located.version.parse()?;
            let image = self.image_name(&located.package)?;
            let target = self.api.filling_caches();
            return self.copier(&target)?.cached(image.as_str(), &reference.to_string()).await;
        }
        let mut import = FetchedImport {
            published: asset.published,
            checksums: asset.checksums.clone(),
            ..call_for(&located)
        };
        for _ in 0..CALLS_MAX {
            match call(self.api, self.repository, &import).await? {
                ImportState::Stored => return Ok(Outcome::Copied),
                ImportState::Present | ImportState::Derived => return Ok(Outcome::Present),
                ImportState::NeedsDocument { part, fetch } => {
                    let digest = self.push_document(&part, &fetch).await?;
                    import.documents.insert(fetch.url, digest);
                }
                ImportState::NeedsContent { part } => {
                    let download = self.source.download(asset, &self.source.checksums(asset).await?).await?;
                    import.content = Some(self.push(&part, download).await?);
                }
            }
        }
        bail!("its index has too many pages")
    }

    async fn push_document(&self, part: &RepositoryName, fetch: &Fetch) -> anyhow::Result<Option<Digest>> {
        let Some(document) = self.source.document(self.repository, fetch).await? else { return Ok(None) };
        let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
        file.write_all(&document.content).context("cannot write a temporary file: see TMPDIR")?;
        let (size, digest) = (document.content.len() as u64, Digest::sha256(&document.content));
        self.push(part, Download { file, size, digest, published: None }).await.map(Some)
    }

    async fn push(&self, part: &RepositoryName, download: Download) -> anyhow::Result<Digest> {
        let blob = Descriptor {
            media_type: media_type::OCTET_STREAM.parse()?,
            digest: download.digest,
            size: download.size,
            artifact_type: None,
            annotations: Default::default(),
        };
        let content = async || {
            let mut file = download.file.try_clone()?;
            file.rewind()?;
            Ok(Body::wrap_stream(ReaderStream::with_capacity(tokio::fs::File::from_std(file), 64 << 10)))
        };
        transfer::push_blob(self.api, part.as_str(), &blob, content).await?;
        Ok(download.digest)
    }
}

/// Whether the cache here has a file. The upstream is not asked.
pub(super) async fn is_fetched(api: &Api, proxy: &Repository, located: &Located) -> anyhow::Result<bool> {
    if proxy.format == Some(Format::Images) {
        let image: RepositoryName = format!("{}/{}", proxy.name, located.package).parse()?;
        let reference = located.version.parse::<Reference>()?.to_string();
        return Ok(transfer::resolve(&api.filling_caches(), image.as_str(), &reference).await?.is_some());
    }
    Ok(matches!(call(api, proxy, &call_for(located)).await?, ImportState::Present | ImportState::Derived))
}

fn call_for(Located { path, package, version, .. }: &Located) -> FetchedImport {
    FetchedImport {
        path: path.clone(),
        package: package.clone(),
        version: version.clone(),
        ..Default::default()
    }
}

async fn call(api: &Api, proxy: &Repository, import: &FetchedImport) -> anyhow::Result<ImportState> {
    let target = Managed::new(api, proxy.plugin(), &proxy.name);
    let answer = target.call(Method::PUT, "/import-fetched", serde_json::to_value(import)?).await?;
    Ok(serde_json::from_value(answer)?)
}

//! Copies one file, unless it is here already.

use std::io::Seek as _;
use std::rc::Rc;

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, stream};
use gossamer_format::embedded::PUBLISHED;
use gossamer_oci::escape;
use gossamer_oci::files::{FACTS, Naming};
use gossamer_plugin_packages::{Apt, Gems, Helm};
use gossamer_plugin_pypi::import::Listed;
use gossamer_sdk::Checksum;
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Body, Method, RequestBuilder};
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio_util::io::ReaderStream;

use super::comparison::indexes::Indexes;
use super::inventory::Asset;
use super::plan::{Format, Repository};
use super::source::{Download, Recent, Source};
use super::{Importer, artifactory, npm};
use crate::api::Api;
use crate::command::answer::text;
use crate::command::import::copy::{Copier, Outcome};

pub(super) const LOST: &str = "it was copied, but is not here: run the command again";

/// Copies the files of one repository.
pub(super) struct Uploader<'a> {
    pub(super) source: &'a Source,
    pub(super) repository: &'a Repository,
    pub(super) api: &'a Api,
    pub(super) overwrite: bool,
    pub(super) pass: Pass,
    pub(super) packuments: Recent<npm::Packument>,
    pub(super) pages: Recent<Vec<Listed>>,
    pub(super) indexes: Indexes<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    Copy,
    /// Changes nothing, and fails for a file that is not here.
    Check,
}

/// What the comparison of a file has come to.
pub(super) enum Compared {
    Due(Download),
    Done(Outcome),
}

impl<'a> Uploader<'a> {
    pub(super) fn new(importer: &'a Importer<'a>, repository: &'a Repository, pass: Pass) -> Self {
        let Importer { source, api, options, .. } = importer;
        let overwrite = options.overwrite;
        Self {
            source,
            repository,
            api,
            overwrite,
            pass,
            packuments: Recent::new(),
            pages: Recent::new(),
            indexes: Indexes::new(importer),
        }
    }

    pub(super) fn is_copying(&self) -> bool {
        self.pass == Pass::Copy
    }

    pub(super) async fn copy(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let path = asset.path.as_str();
        // The user's credentials must reach nothing but the target.
        ensure!(
            path.split(['/', ':']).all(|segment| segment != ".."),
            "its path leads out of its repository"
        );
        let format = self.repository.format.context("its format is unknown")?;
        if self.repository.is_proxy() {
            return Box::pin(self.cached(format, asset)).await;
        }
        match format {
            Format::Maven | Format::Go => self.put(asset, ("files", Naming::Sha256, path), path).await,
            Format::Files => self.put(asset, ("files", Naming::Md5, path), &format!("file/{path}")).await,
            Format::Yum => {
                self.put(asset, ("packages", Naming::Md5, asset.name()), &format!("repo/{}", asset.name()))
                    .await
            }
            Format::Gems => {
                let route = (Method::POST, "api/v1/gems");
                Box::pin(self.inspected(asset, &Gems, route, &format!("gems/{}", asset.name()))).await
            }
            Format::Helm => {
                let route = (Method::POST, if path.ends_with(".prov") { "api/prov" } else { "api/charts" });
                Box::pin(self.inspected(asset, &Helm, route, asset.name())).await
            }
            Format::Nuget => Box::pin(self.nupkg(asset)).await,
            Format::Apt => Box::pin(self.deb(asset)).await,
            Format::Cargo => Box::pin(self.crate_file(asset)).await,
            Format::Images => Box::pin(self.image(asset)).await,
            Format::Npm => Box::pin(self.tarball(asset)).await,
            Format::Pypi => Box::pin(self.distribution(asset)).await,
        }
    }

    async fn put(&self, asset: &Asset, stored: (&str, Naming, &str), path: &str) -> anyhow::Result<Outcome> {
        match self.compare(asset, stored).await? {
            Compared::Due(download) => {
                self.send(self.request(Method::PUT, path), Default::default(), download).await
            }
            Compared::Done(outcome) => Ok(outcome),
        }
    }

    /// For a file whose content decides its name here. It is downloaded unless it is here under its `usual` name.
    pub(super) async fn inspected(
        &self,
        asset: &Asset,
        format: &dyn gossamer_format::Format,
        (method, path): (Method, &str),
        usual: &str,
    ) -> anyhow::Result<Outcome> {
        let mut download = match self.compare(asset, ("files", Naming::Sha256, usual)).await? {
            Compared::Due(download) => download,
            Compared::Done(outcome) => return Ok(outcome),
        };
        let mut request = gossamer_format::Request::default();
        request.method = method.to_string();
        request.path = path.to_owned();
        if self.has_content(format, &request, &mut download).await? {
            return Ok(Outcome::Present);
        }
        self.send(self.request(method, path), Default::default(), download).await
    }

    /// Whether a download is here, under the name that this upload of it would get.
    async fn has_content(
        &self,
        format: &dyn gossamer_format::Format,
        upload: &gossamer_format::Request,
        download: &mut Download,
    ) -> anyhow::Result<bool> {
        let upload = format.inspect(upload, &mut download.file)?;
        download.file.rewind()?;
        let name = &upload.files.first().context("it has no file")?.name;
        Ok(self.checksums_here(("files", Naming::Sha256, name)).await?.contains(&download.digest.hex()))
    }

    /// Only its content tells its name here, so it is always downloaded.
    async fn deb(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let places = match &self.repository.suite {
            Some(suite) => vec![[suite.clone(), "main".to_owned()]],
            None => artifactory::places(self.source, asset).await?,
        };
        ensure!(
            places.iter().any(|[suite, _]| !suite.is_empty()),
            "the source does not show its distribution"
        );
        let mut outcome = Outcome::Present;
        for [suite, component] in places {
            let mut download = self.source.download(asset, &self.source.checksums(asset).await?).await?;
            let mut upload = gossamer_format::Request::default();
            upload.query = [("suite".to_owned(), suite), ("component".to_owned(), component)].into();
            if !self.has_content(&Apt, &upload, &mut download).await? {
                let request = self.request(Method::PUT, "upload").query(&upload.query);
                outcome = self.send(request, Default::default(), download).await?;
            }
        }
        Ok(outcome)
    }

    async fn image(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let (image, tag) = asset.path.rsplit_once(':').context("it has no tag")?;
        let image = self.image_name(image)?;
        let tag: gossamer_oci::Tag = tag.parse()?;
        let mut copier = self.copier(self.api)?;
        if !self.is_copying() {
            copier.digest_here(image.as_str(), tag.as_str()).await?.context(LOST)?;
            return Ok(Outcome::Present);
        }
        copier.pushed = asset.published;
        Ok(copier.tag(image.as_str(), tag.as_str(), None).await?.0)
    }

    pub(super) fn image_name(&self, image: &str) -> anyhow::Result<gossamer_oci::RepositoryName> {
        Ok(format!("{}/{image}", self.repository.name).parse()?)
    }

    pub(super) fn copier<'b>(&self, target: &'b Api) -> anyhow::Result<Copier<'b>> {
        let Repository { index, name, .. } = self.repository;
        let place = (index.trim_end_matches('/').to_owned(), format!("{name}/"));
        Ok(Copier::below(Rc::clone(self.source.server()?), place, target, self.overwrite))
    }

    /// `stored` is the part and the name that the file has here. It is downloaded unless a checksum shows it to be here.
    pub(super) async fn compare(
        &self,
        asset: &Asset,
        stored: (&str, Naming, &str),
    ) -> anyhow::Result<Compared> {
        let (stated, here) = futures::try_join!(self.source.checksums(asset), self.checksums_here(stored))?;
        // The copy has compared the content.
        let is_checked = !self.is_copying() && !here.is_empty();
        if is_checked || stated.iter().map(Checksum::hex).any(|hex| here.iter().any(|own| own == hex)) {
            return Ok(Compared::Done(Outcome::Present));
        }
        let download = self.source.download(asset, &stated).await?;
        Ok(match here.contains(&download.digest.hex()) {
            true => Compared::Done(Outcome::Present),
            false if here.is_empty() || self.overwrite => Compared::Due(download),
            false => Compared::Done(Outcome::Kept),
        })
    }

    /// Through `/v2`, since the format's own URL may answer from an upstream or a member.
    async fn checksums_here(
        &self,
        (part, naming, name): (&str, Naming, &str),
    ) -> anyhow::Result<Vec<String>> {
        let path =
            format!("/v2/artifacts/{}/{part}/manifests/{}", self.repository.target(), naming.tag(name));
        let Some(answer) = self.api.find(self.api.request(Method::GET, &path)).await? else {
            return Ok(Vec::new());
        };
        let manifest: Value = answer.json().await?;
        let layer = manifest.pointer("/layers/0").context("its manifest here has no layer")?;
        let facts = layer.pointer(&format!("/annotations/{FACTS}")).and_then(Value::as_str);
        let facts: Value = serde_json::from_str(facts.unwrap_or_default()).unwrap_or_default();
        let others = facts.get("checksums").and_then(Value::as_object).into_iter().flatten();
        let others = others.filter_map(|(_, hex)| hex.as_str().map(str::to_owned));
        Ok(others.chain([text(layer, "digest").replace("sha256:", "")]).collect())
    }

    /// For the index of a package, which a directory need not have.
    pub(super) fn or_empty<T: Default>(&self, index: Option<T>, package: &str) -> T {
        if index.is_none() && !self.source.is_directory() {
            eprintln!(
                "Warning: the source has no index of {package:?}, so it gets no tags, deprecations or yanks"
            );
        }
        index.unwrap_or_default()
    }

    /// For a path below the target.
    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.api.request(method, &format!("/artifacts/{}/{}", self.repository.target(), escape::path(path)))
    }

    /// Uploads a file between the two parts of its frame.
    pub(super) async fn send(
        &self,
        request: RequestBuilder,
        [before, after]: [Vec<u8>; 2],
        download: Download,
    ) -> anyhow::Result<Outcome> {
        let length = (before.len() + after.len()) as u64 + download.size;
        let [before, after] = [before, after].map(|part| stream::iter([Ok(part.into())]));
        let content = ReaderStream::with_capacity(tokio::fs::File::from_std(download.file), 64 << 10);
        let request = request
            .header(CONTENT_LENGTH, length)
            .body(Body::wrap_stream(before.chain(content).chain(after)));
        self.publish(request, download.published).await
    }

    pub(super) async fn publish(
        &self,
        mut request: RequestBuilder,
        published: Option<OffsetDateTime>,
    ) -> anyhow::Result<Outcome> {
        ensure!(self.is_copying(), LOST);
        // The header also tells the format that this is an import, which reserves no names.
        let stated = published.unwrap_or_else(OffsetDateTime::now_utc);
        request = request.header(PUBLISHED, stated.to_offset(time::UtcOffset::UTC).format(&Rfc3339)?);
        let answer = self.api.send(request).await?;
        ensure!(
            published.is_none() || answer.headers().contains_key(PUBLISHED),
            "it has got today's date: upgrade the plugin"
        );
        if let Some(warning) = answer.headers().get("npm-notice").and_then(|value| value.to_str().ok()) {
            eprintln!("Warning: {warning}");
        }
        Ok(Outcome::Copied)
    }
}

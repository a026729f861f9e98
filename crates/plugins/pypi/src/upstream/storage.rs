//! Where the proxy finds pypi's projects and keeps fetched files: in `PROJECT.upstream`, where the policy looks for them.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_format::embedded::{Cached, ReleasedIndex, Row, Settings, Storage};
use gossamer_format::{Download, Error, File, Result};
use gossamer_sdk::files::calls::released::Selection;
use gossamer_sdk::files::calls::{FACTS, PACKAGE, VERSION};
use gossamer_sdk::{
    Descriptor, Digest, Image, Manifest, Precondition, Reference, RepositoryName, Tag, TagEntry,
};
use gossamer_settings::pypi::cache_key;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::{CONFIG_TYPE, Document, METADATA, Stored, format, version};
use crate::error::ApiError;
use crate::file::{FILE_TYPE, TITLE};
use crate::filename::FileName;
use crate::names::Place;
use crate::{deleted, spellings};

#[derive(Serialize, Deserialize)]
struct Facts {
    #[serde(with = "time::serde::rfc3339")]
    published: OffsetDateTime,
}

impl Storage for Stored {
    fn settings<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Settings>> {
        async move {
            let stored = self.read_settings(&repository.parse().map_err(Error::invalid)?).await?;
            Ok(super::rules::for_proxy(stored))
        }
        .boxed()
    }

    fn deleted_versions<'a>(
        &'a self,
        repository: &'a str,
        package: &'a str,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        async move { Ok(self.index.deleted_versions(&place(repository, package)?).await.map_err(ApiError::from)?) }.boxed()
    }

    fn own_files<'a>(&'a self, repository: &'a str, package: &'a str) -> BoxFuture<'a, Result<Vec<File>>> {
        async move {
            if !self.index.has(&place(repository, package)?).await.map_err(ApiError::from)? {
                return Ok(Vec::new());
            }
            let entries = self.index.files(&place(repository, package)?).await.map_err(ApiError::from)?;
            format::files(package, &entries)
        }
        .boxed()
    }

    fn own_names<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        async move {
            let repository = repository.parse().map_err(Error::invalid)?;
            Ok(self.index.taken_names(&repository).await.map_err(ApiError::from)?)
        }
        .boxed()
    }

    fn own_file<'a>(
        &'a self,
        part: &'a RepositoryName,
        download: &'a Download,
    ) -> BoxFuture<'a, Result<Option<Row>>> {
        async move {
            let described = download.name.strip_suffix(METADATA);
            let Some(tag) = crate::filename::tag(described.unwrap_or(&download.name)) else {
                return Ok(None);
            };
            let found = self.registry.manifest(part, &Reference::Tag(tag.clone())).await?;
            Ok(found.and_then(|(manifest, content)| {
                let own = crate::file::File::read(&content).ok()?;
                let blob = if described.is_some() { own.metadata? } else { own.content };
                let file = format::named(&download.package, &download.name);
                Some(Row {
                    file,
                    is_deleted: false,
                    digest: blob.digest,
                    manifest,
                    tag: Some(tag),
                    time: own.uploaded,
                })
            }))
        }
        .boxed()
    }

    fn refusal<'a>(
        &'a self,
        repository: &'a str,
        files: &'a [File],
    ) -> BoxFuture<'a, Result<Option<String>>> {
        let parse = |file: &File| {
            let content = format!("sha256:{}", file.checksum("sha256")).parse::<Digest>().ok();
            Some((file.name.parse::<FileName>().ok()?, content))
        };
        let parsed: Vec<_> = files.iter().filter_map(parse).collect();
        async move {
            let Some((first, _)) = parsed.first() else { return Ok(None) };
            let place = place(repository, first.project.as_str())?;
            // The names of an undo are mostly still taken, which saves reading the whole project for each.
            let mut named = Vec::new();
            for (name, content) in &parsed {
                if !deleted::is_taken(&self.registry, place.registry(), name).await? {
                    named.push((name, content.as_ref()));
                }
            }
            if named.is_empty() {
                return Ok(None);
            }
            Ok(spellings::refusal(&self.registry, &place, &named).await?)
        }
        .boxed()
    }

    fn fetched_part(&self, of: Cached<'_>) -> Result<RepositoryName> {
        Ok(place(of.repository, of.package)?.upstream().clone())
    }

    fn fetched_file<'a>(&'a self, of: Cached<'a>, name: &'a str) -> BoxFuture<'a, Result<Option<Row>>> {
        async move {
            let (part, tag) = (self.fetched_part(of)?, tag(of, name)?);
            let found = self.registry.manifest(&part, &Reference::Tag(tag.clone())).await?;
            let Some((manifest, content)) = found else { return Ok(None) };
            let Some(layer) = file_layer(&content) else { return Ok(None) };
            let mut file = file(of.package, name, layer);
            // The first release has recorded no date.
            if file.published.is_none() {
                let listed = self.registry.file_by_tag(&part, &tag, None).await.ok().flatten();
                file.published = listed.map(|listed| listed.time);
            }
            let time = file.published.unwrap_or_else(OffsetDateTime::now_utc);
            Ok(Some(Row { file, is_deleted: false, digest: layer.digest, manifest, tag: Some(tag), time }))
        }
        .boxed()
    }

    fn fetched_files<'a>(&'a self, of: Cached<'a>) -> BoxFuture<'a, Result<Vec<File>>> {
        let read = move |entry: &TagEntry| {
            let layer = file_layer(&entry.manifest)?;
            let name = layer.annotations.get(TITLE)?;
            (tag(of, name).ok()? == entry.tag).then(|| file(of.package, name, layer))
        };
        async move { Ok(self.entries(&self.fetched_part(of)?).await?.iter().filter_map(read).collect()) }
            .boxed()
    }

    fn fetched_names<'a>(&'a self, repository: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        async move {
            let mut names = Vec::new();
            for part in self.registry.repositories(&format!("{repository}/")).await? {
                let project = part.as_str().rsplit('/').next().and_then(|last| last.split('.').next());
                let project = project.unwrap_or_default();
                if place(repository, project).is_ok_and(|place| *place.upstream() == part) {
                    names.push(project.to_owned());
                }
            }
            Ok(names)
        }
        .boxed()
    }

    fn put_fetched<'a>(&'a self, of: Cached<'a>, file: &'a File) -> BoxFuture<'a, Result<()>> {
        async move {
            let digest = format!("sha256:{}", file.checksum("sha256")).parse().map_err(ApiError::internal)?;
            let image =
                Image::of_file((CONFIG_TYPE, FILE_TYPE), &file.name, (digest, file.size.unwrap_or(0)));
            let mut image = image.map_err(ApiError::internal)?;
            let facts = Facts { published: file.published.unwrap_or_else(OffsetDateTime::now_utc) };
            for Descriptor { annotations, .. } in &mut image.layers {
                annotations.insert(PACKAGE.to_owned(), file.package.clone());
                annotations
                    .extend(version(&file.name).map(|version| (VERSION.to_owned(), version.to_string())));
                annotations.insert(FACTS.to_owned(), serde_json::to_string(&facts)?);
            }
            // If another instance was first, its bytes stay.
            self.registry
                .if_exists()
                .put_image_if(&self.fetched_part(of)?, &tag(of, &file.name)?, &image, Precondition::Nothing)
                .await?;
            Ok(())
        }
        .boxed()
    }

    fn released_index<'a>(&'a self, of: Cached<'a>) -> BoxFuture<'a, Result<Option<ReleasedIndex>>> {
        self.released_page(of).boxed()
    }
}

impl Stored {
    /// Deletes the files that a project has from any upstream. Returns their number.
    pub(crate) async fn purge(&self, place: &Place, has_minimum_age: bool) -> Result<usize, ApiError> {
        let entries = self.entries(place.upstream()).await?;
        let files: Vec<_> = entries.iter().filter(|entry| file_layer(&entry.manifest).is_some()).collect();
        // A released page has first sightings, without which its files would be withheld anew.
        if has_minimum_age {
            for file in &files {
                self.for_user.delete_manifest(place.upstream(), &file.digest).await?;
            }
        } else {
            self.for_user.delete_repository(place.upstream()).await?;
        }
        Ok(files.len())
    }

    /// Frees the names that a project has served from any upstream.
    pub(crate) async fn forget(&self, place: &Place) -> Result<(), ApiError> {
        let records = self.registry.released(place.upstream(), Selection::All).await?;
        self.for_user.forget(place.upstream(), &records).await?;
        Ok(())
    }

    async fn entries(&self, part: &RepositoryName) -> Result<Vec<TagEntry>, ApiError> {
        let mut entries = Vec::<TagEntry>::new();
        loop {
            let page = self.registry.contents(part, entries.last().map(|last| &last.tag)).await?;
            if page.is_empty() {
                return Ok(entries);
            }
            entries.extend(page);
        }
    }
}

pub(super) fn place(repository: &str, project: &str) -> Result<Place, ApiError> {
    Ok(Place::new(repository.parse()?, project.parse()?)?)
}

/// It depends on the upstream, so that content from a previous one is not found. The policy computes the same tag.
pub(super) fn tag(of: Cached<'_>, name: &str) -> Result<Tag> {
    let upstream = cache_key(Document::new(of.upstream).map_err(Error::invalid)?.url.as_str()).hex();
    gossamer_sdk::layout::name_tag(&format!("{upstream}/{name}")).ok_or_else(|| Error::not_found(name))
}

fn file_layer(manifest: &Manifest) -> Option<&Descriptor> {
    manifest.layers().first().filter(|layer| layer.media_type == FILE_TYPE)
}

fn file(project: &str, name: &str, layer: &Descriptor) -> File {
    let facts = layer.annotations.get(FACTS).and_then(|facts| serde_json::from_str::<Facts>(facts).ok());
    let mut file = format::named(project, name);
    file.published = facts.map(|facts| facts.published);
    file.size = Some(layer.size);
    file.checksums.insert(layer.digest.algorithm().to_string(), layer.digest.hex());
    file
}

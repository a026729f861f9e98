//! Keeps the pages in step with the files: after any change, the page shows what the registry has.
//!
//! The pages are the only state, and they are in the registry. A writer states which version of the page it has read,
//! so that no instance overwrites another's changes.

mod root;

use std::collections::{BTreeMap, BTreeSet};

use axum::body::to_bytes;
use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use gossamer_sdk::{
    ClientError, Deleted, Descriptor, Digest, Image, InvalidMediaType, Precondition, Reference,
    RegistryClient, RepositoryName, Tag, without_quota,
};
use pep440_rs::Version;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use tracing::{debug, warn};

use crate::deleted::{self, Record};
use crate::file::File;
use crate::filename;
use crate::keyed_state::KeyedState;
use crate::names::Place;
use crate::page::{Entry, PAGE_BYTES_MAX, ProjectPage};
use crate::page_format::{HTML_TYPE, JSON_TYPE};
use root::Root;

/// The tag of a page. No file can have it, because their tags have 32 digits.
const PAGE_TAG: &str = "simple";

/// The types of a page, in both of its formats. The policy looks for the layers. No plugin claims the config's type, so
/// writing a page creates no event.
const PAGE_CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.page.v1.config+json";

/// The pages that came before this one, the latest first. They make every page unique, so that it can be deleted for good.
const PREVIOUS: &str = "vnd.gossamer.pypi.previous";

/// The replaced pages that stay in the store for the requests that have just found them. Each has all files of its
/// project, so keeping all until a collection would take space by the square of their number.
const PREVIOUS_MAX: usize = 8;

/// The versions that have left a project's page, the latest first. If the project is merged, no upstream replaces them.
const DELETED: &str = "vnd.gossamer.pypi.deleted";
const DELETED_MAX: usize = 2000;

/// Manifests of one project that are read concurrently.
const READS_MAX: usize = 32;

/// How often another writer may win the race for a page before the client is told to try again.
const ATTEMPTS_MAX: u32 = 20;

/// The index of every repository.
#[derive(Debug)]
pub(crate) struct Index {
    /// With the plugin's own rights: pages follow the files, whatever the user who changed a file may do to others.
    registry: RegistryClient,
    /// For what a user asks for.
    for_user: RegistryClient,
    /// One writer at a time per project; conflicts with other processes are detected by the version that was read.
    projects: KeyedState<Mutex<()>>,
    roots: KeyedState<Root>,
}

/// What may have changed in a project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Changed {
    Files(BTreeSet<Tag>),
    /// This file, and perhaps others whose events will follow, as after an undo. One page then has them all.
    AtLeast(Tag),
    Everything,
    /// This version, or each, no longer counts as deleted.
    Forgotten(Option<Version>),
}

/// Why a page is not up to date.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IndexError {
    #[error("a request to the registry failed")]
    Client(#[from] ClientError),
    #[error("invalid built-in media type")]
    MediaType(#[from] InvalidMediaType),
    #[error("the page changes faster than it can be written")]
    Busy,
    #[error("the page cannot be written as JSON")]
    Json(#[from] serde_json::Error),
}

/// A page as read from the registry: its digest, and its content if it can be parsed.
type Read<T> = Option<(Digest, Option<T>)>;

// === impl Index ===

impl Index {
    pub(crate) fn new(registry: RegistryClient) -> Self {
        Self {
            registry: registry.as_plugin().if_exists(),
            for_user: registry,
            projects: KeyedState::default(),
            roots: KeyedState::default(),
        }
    }

    /// Updates the project's page and the list of projects.
    pub(crate) async fn refresh(&self, place: &Place, changed: &Changed) -> Result<(), IndexError> {
        let lock = self.projects.of(place.registry().as_str());
        let _guard = lock.lock().await;
        let refreshing = async {
            let is_there = self.refresh_project(place, changed).await?;
            self.list(place, is_there).await
        };
        match refreshing.await {
            // A repository that was deleted meanwhile has no pages.
            Err(IndexError::Client(error)) if error.code() == gossamer_sdk::Code::UnknownRepository => Ok(()),
            refreshed => refreshed,
        }
    }

    /// Stores the project's page in both of its forms, of which the registry may have lost either.
    pub(crate) async fn store_again(&self, place: &Place) -> Result<(), IndexError> {
        match self.read::<ProjectPage>(place.registry()).await? {
            Some((_, Some(page))) => {
                self.layer(place.registry(), HTML_TYPE, page.html().into()).await.map(drop)
            }
            Some((_, None)) | None => self.refresh(place, &Changed::Everything).await,
        }
    }

    /// Releases the name of a project that has no files left. Returns whether it was taken.
    ///
    /// Until then its page stays, without files, so that a local name does not suddenly lead to another project.
    pub(crate) async fn release(&self, place: &Place) -> Result<bool, IndexError> {
        let lock = self.projects.of(place.registry().as_str());
        let _guard = lock.lock().await;
        let is_there = self.refresh_project(place, &Changed::Everything).await?;
        self.list(place, is_there).await?;
        let page = self.registry.manifest(place.registry(), &Reference::Tag(page_tag()?)).await?;
        let (Some((page, _)), false) = (page, is_there) else { return Ok(is_there) };
        Ok(matches!(self.for_user.delete_manifest(place.registry(), &page).await?, Deleted::Now(_)))
    }

    /// Whether a name is taken locally: it has files, or had some and was not released.
    pub(crate) async fn has(&self, place: &Place) -> Result<bool, IndexError> {
        Ok(self.for_user.manifest(place.registry(), &Reference::Tag(page_tag()?)).await?.is_some())
    }

    /// The files on a project's page.
    pub(crate) async fn files(&self, place: &Place) -> Result<Vec<Entry>, IndexError> {
        let (_, page) = self.read::<ProjectPage>(place.registry()).await?.unzip();
        Ok(page.flatten().map(|page| page.files().to_vec()).unwrap_or_default())
    }

    /// The page has them at hand. Without one, as in a restore, the records of the files tell.
    pub(crate) async fn deleted_versions(&self, place: &Place) -> Result<Vec<String>, IndexError> {
        let found = self.registry.manifest(place.registry(), &Reference::Tag(page_tag()?)).await?;
        let Some((_, page)) = found else {
            let gone = deleted::files(&self.registry, place.registry()).await?;
            let versions: BTreeSet<_> = gone.iter().map(|(name, _)| &name.version).collect();
            return Ok(versions.into_iter().rev().map(ToString::to_string).collect());
        };
        let text = page.annotations().get(DELETED);
        Ok(text.iter().flat_map(|text| text.split_whitespace()).map(str::to_owned).collect())
    }

    /// The versions that count as deleted once `page` has replaced the one `before` it.
    async fn deleted_after(
        &self,
        place: &Place,
        before: &Read<ProjectPage>,
        page: &ProjectPage,
    ) -> Result<Vec<String>, IndexError> {
        let before = before.as_ref().and_then(|(_, page)| page.as_ref());
        let mut deleted = before.map(|before| before.versions().to_vec()).unwrap_or_default();
        deleted.extend(self.deleted_versions(place).await?);
        let present: BTreeSet<_> = page.versions().iter().collect();
        deleted.retain(|version| !present.contains(version));
        deleted.truncate(DELETED_MAX);
        Ok(deleted)
    }

    /// Returns whether the project has any files.
    async fn refresh_project(&self, place: &Place, changed: &Changed) -> Result<bool, IndexError> {
        for _ in 0..ATTEMPTS_MAX {
            // The page is read first: a writer that changes a file after that writes the page after us, or makes us
            // read again.
            let mut before = self.read::<ProjectPage>(place.registry()).await?;
            let page = match (&before, changed) {
                (Some((_, Some(page))), Changed::Files(tags)) => {
                    page.with(&place.project, self.entries(place, tags.clone()).await?)
                }
                (Some((_, Some(page))), Changed::AtLeast(tag)) => self.caught_up(place, page, tag).await?,
                (
                    _,
                    Changed::Files(_) | Changed::AtLeast(_) | Changed::Everything | Changed::Forgotten(_),
                ) => {
                    let tags = self.registry.tags(place.registry()).await?;
                    let files = tags.into_iter().filter(|tag| *tag != PAGE_TAG);
                    let entries = self.entries(place, files).await?;
                    ProjectPage::new(&place.project, entries.into_values().flatten())
                }
            };
            let is_there = !page.files().is_empty();
            let is_new = before.is_none();
            let mut deleted = self.deleted_after(place, &before, &page).await?;
            if let Changed::Forgotten(version) = changed {
                deleted.retain(|text| version.is_some() && text.parse::<Version>().ok() != *version);
                // The page is written even though it lists the same files.
                before = before.map(|(digest, _)| (digest, None));
            }
            if is_new && !is_there
                || self.replace(place.registry(), before, (&page, page.html()), &deleted).await?.is_some()
            {
                return Ok(is_there);
            }
        }
        Err(IndexError::Busy)
    }

    /// If the page is behind for this tag, it also gets the other files that have come or gone.
    async fn caught_up(
        &self,
        place: &Place,
        page: &ProjectPage,
        tag: &Tag,
    ) -> Result<ProjectPage, ClientError> {
        let updated = page.with(&place.project, self.entries(place, [tag.clone()]).await?);
        if updated == *page {
            return Ok(updated);
        }
        let listed: BTreeSet<_> =
            updated.files().iter().filter_map(|entry| filename::tag(&entry.filename)).collect();
        let mut stored = BTreeSet::from_iter(self.registry.tags(place.registry()).await?);
        stored.retain(|tag| *tag != PAGE_TAG);
        Ok(updated.with(&place.project, self.entries(place, &listed ^ &stored).await?))
    }

    /// The files at these tags.
    async fn entries(
        &self,
        place: &Place,
        tags: impl IntoIterator<Item = Tag>,
    ) -> Result<BTreeMap<Tag, Option<Entry>>, ClientError> {
        let entries = tags.into_iter().map(|tag| async move {
            let entry = self.entry(place, &tag).await?;
            Ok((tag, entry))
        });
        stream::iter(entries).buffer_unordered(READS_MAX).try_collect().await
    }

    /// The file at a tag, if there is one that belongs there.
    async fn entry(&self, place: &Place, tag: &Tag) -> Result<Option<Entry>, ClientError> {
        let reference = Reference::Tag(tag.clone());
        let Some((_, manifest)) = self.registry.manifest(place.registry(), &reference).await? else {
            return Ok(None);
        };
        match File::read(&manifest) {
            Ok(file) if file.name.tag().as_ref() == Some(tag) && file.name.project == place.project => {
                Ok(Some(Entry::from(&file)))
            }
            Ok(file) => {
                warn!(%place, %tag, file = %file.name, "A file has the wrong tag for its name, it is not listed");
                Ok(None)
            }
            Err(_) if Record::read(&manifest).is_some() => Ok(None),
            Err(error) => {
                warn!(%place, %tag, %error, "A tag does not point at a file, it is not listed");
                Ok(None)
            }
        }
    }

    async fn read<T: DeserializeOwned>(&self, repository: &RepositoryName) -> Result<Read<T>, IndexError> {
        let reference = Reference::Tag(page_tag()?);
        let mut lacks_content = None;
        for _ in 0..ATTEMPTS_MAX {
            let Some((digest, manifest)) = self.registry.manifest(repository, &reference).await? else {
                return Ok(None);
            };
            if lacks_content == Some(digest) {
                return Ok(Some((digest, None)));
            }
            let layer = manifest.layers().iter().find(|layer| layer.media_type == JSON_TYPE);
            let Some(layer) = layer else { return Ok(Some((digest, None))) };
            let Some(content) = self.registry.blob(repository, &layer.digest).await? else {
                // It is lost, unless later pages have replaced it meanwhile.
                lacks_content = Some(digest);
                continue;
            };
            let content = to_bytes(content, PAGE_BYTES_MAX).await;
            let content = content.map_err(|_| ClientError::Nonsense("a page is too long or was cut off"))?;
            return Ok(Some((digest, serde_json::from_slice(&content).ok())));
        }
        Err(IndexError::Busy)
    }

    /// Replaces the page that was read, if the new one differs. Returns its digest; none if another writer was first.
    async fn replace<T: Serialize + PartialEq>(
        &self,
        repository: &RepositoryName,
        before: Read<T>,
        (page, html): (&T, String),
        deleted: &[String],
    ) -> Result<Option<Digest>, IndexError> {
        let (previous, said) = before.unzip();
        if said.flatten().as_ref() == Some(page) {
            return Ok(previous);
        }
        let (json, html) = (Bytes::from(serde_json::to_vec(page)?), Bytes::from(html));
        let (json, html) = futures::try_join!(
            self.layer(repository, JSON_TYPE, json),
            self.layer(repository, HTML_TYPE, html),
        )?;
        let mut image = Image {
            config_media_type: PAGE_CONFIG_TYPE.parse()?,
            layers: vec![json, html],
            annotations: BTreeMap::new(),
        };
        let mut earlier = self.back_from(repository, previous).await?;
        let oldest = earlier.split_off(PREVIOUS_MAX.min(earlier.len()));
        if !earlier.is_empty() {
            image =
                image.annotated(PREVIOUS, Vec::from_iter(earlier.iter().map(Digest::to_string)).join(" "));
        }
        if !deleted.is_empty() {
            image = image.annotated(DELETED, deleted.join(" "));
        }
        let present = previous.map_or(Precondition::Nothing, Precondition::Only);
        match without_quota(self.registry.put_image(repository, &page_tag()?, &image, present)).await {
            Ok(tagged) => {
                self.remove(repository, previous, &oldest).await;
                Ok(Some(tagged.manifest))
            }
            Err(ClientError::Conflict { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn layer(
        &self,
        repository: &RepositoryName,
        kind: &str,
        content: Bytes,
    ) -> Result<Descriptor, IndexError> {
        let size = content.len() as u64;
        let digest = without_quota(self.registry.put_blob(repository, content)).await?;
        let annotations = BTreeMap::new();
        Ok(Descriptor { media_type: kind.parse()?, digest, size, artifact_type: None, annotations })
    }

    /// This page and those that it names as previous.
    async fn back_from(
        &self,
        repository: &RepositoryName,
        page: Option<Digest>,
    ) -> Result<Vec<Digest>, ClientError> {
        let Some(page) = page else { return Ok(Vec::new()) };
        let found = self.registry.manifest(repository, &page.into()).await?;
        let named =
            found.and_then(|(_, manifest)| manifest.annotations().get(PREVIOUS).cloned()).unwrap_or_default();
        let earlier = named.split(' ').filter_map(|digest| digest.parse().ok());
        Ok([page].into_iter().chain(earlier.take(PREVIOUS_MAX)).collect())
    }

    /// Deletes a page that has been replaced, and frees the space of the `oldest`. A collection does what fails here.
    async fn remove(&self, repository: &RepositoryName, previous: Option<Digest>, oldest: &[Digest]) {
        let removing = async {
            if let Some(previous) = previous {
                self.registry.delete_manifest(repository, &previous).await?;
            }
            for page in oldest {
                self.registry.forget_replaced(repository, page).await?;
            }
            Ok::<_, ClientError>(())
        };
        if let Err(error) = removing.await {
            debug!(%repository, %error, "A replaced page stays in the registry");
        }
    }
}

fn page_tag() -> Result<Tag, ClientError> {
    PAGE_TAG.parse().map_err(|_| ClientError::Nonsense("invalid built-in tag of pages"))
}

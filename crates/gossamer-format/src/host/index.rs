//! Renders indexes and search results from the repository's files and the upstream's.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};

use super::answer::Rendered;
use super::proxy::Offer;
use super::store::{Repository, Rows};
use super::{Shared, functions};
use crate::{Error, File, Format, Index, Kind, Lookup, Result, Search};

const RESULTS_DEFAULT: usize = 20;
const RESULTS_MAX: usize = 250;
const LISTS_AT_ONCE: usize = 8;

struct Cached {
    /// All that it was rendered from.
    state: String,
    rendered: Arc<Rendered>,
}

impl Shared {
    pub(super) async fn index(
        self: &Arc<Self>,
        repository: &Repository,
        lookup: &Lookup,
        url: &str,
    ) -> Result<Arc<Rendered>> {
        let part = repository.content();
        let (own, settings) =
            futures::try_join!(self.rows(part, &lookup.package, ""), self.leased_settings(repository))?;
        let also = match &lookup.also {
            Some(prefix) => Some(self.rows(part, "", prefix).await?),
            None => None,
        };
        let has_own = own.files().chain(also.iter().flat_map(|rows| rows.files())).next().is_some();
        let (options, revision) = (self.options(&settings), settings.revision);
        let offer = match self.remote(repository, settings).await? {
            Some(remote) => remote.offer(lookup, &own).boxed().await?,
            None => Offer::default(),
        };
        if !has_own && !lookup.package.is_empty() {
            offer.require_any(&lookup.package)?;
        }

        let key = format!("{repository} {url} {}", serde_json::to_string(lookup)?);
        let state = format!(
            "{} {:?} {revision:?} {}",
            own.fingerprint,
            also.as_ref().map(|rows| rows.fingerprint),
            offer.state()
        );
        let _lock = self.permits.acquire(format!("render {key}"), 1).await;
        if let Some(known) = self.cache.get::<Cached>(&key).filter(|known| known.state == state) {
            return Ok(Arc::clone(&known.rendered));
        }
        let (view, repository) = (lookup.view.clone(), repository.path().to_owned());
        let mut index = Index { view, url: url.to_owned(), repository, options, ..Index::default() };
        let rendered = self.call(move |format| {
            let mut names = BTreeSet::new();
            let files = own.files().chain(also.iter().flat_map(|rows| rows.files()));
            index.files = files.filter(|file| names.insert(&file.name)).cloned().collect();
            index.files.extend(offer.files().filter(|file| !names.contains(&file.name)).cloned());
            functions::sort(format, &mut index.files)?;
            render(format, &index)
        });
        let rendered = rendered.await?;
        let bytes = rendered.document.content.len() * 5 / 4; // with its compressed form
        self.cache.put(&key, bytes, Cached { state, rendered: Arc::clone(&rendered) });
        Ok(rendered)
    }

    pub(super) async fn search(
        &self,
        repository: &Repository,
        search: Search,
        url: &str,
    ) -> Result<Arc<Rendered>> {
        let (catalog, settings) = futures::try_join!(self.catalog(repository), self.settings(repository))?;
        let found = catalog.search(&search.words);
        let page =
            found.iter().skip(search.offset).take(search.limit.unwrap_or(RESULTS_DEFAULT).min(RESULTS_MAX));
        let lists: Vec<_> =
            page.map(|package| self.newest(repository, &package.name, &package.versions)).collect();
        let index = Index {
            files: stream::iter(lists).buffered(LISTS_AT_ONCE).try_concat().await?,
            view: search.view,
            url: url.to_owned(),
            repository: repository.path().to_owned(),
            options: self.options(&settings),
            total: found.len(),
            ..Index::default()
        };
        self.call(move |format| render(format, &index)).await
    }

    /// The files of the highest version, if possible outside a group such as that of pre-releases.
    async fn newest(&self, repository: &Repository, package: &str, versions: &[String]) -> Result<Vec<File>> {
        let rows: Arc<Rows> = self.rows(repository.content(), package, "").await?;
        let files = || rows.files().filter(|file| file.kind != Kind::Pointer);
        let plain: BTreeSet<_> =
            files().filter(|file| file.group.is_empty()).map(|file| &file.version).collect();
        let newest = versions.iter().rfind(|version| plain.contains(version)).or(versions.last());
        Ok(files().filter(|file| Some(&file.version) == newest).cloned().collect())
    }
}

fn render(format: &dyn Format, index: &Index) -> Result<Arc<Rendered>> {
    let [document] = format
        .render(index)?
        .try_into()
        .map_err(|_| Error::internal("the format must render one document"))?;
    Ok(Arc::new(Rendered::new(document)))
}

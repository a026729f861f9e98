//! Renders indexes and search results from the repository's files and the upstream's.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use gossamer_guards::calls::STATE_HEADER;
use time::OffsetDateTime;

use super::additions::Additions;
use super::answer::Rendered;
use super::proxy::{Offer, Supply};
use super::scratch::{Scratch, Weighed};
use super::settings::Settings;
use super::store::{Repository, Rows};
use super::{Shared, functions, origin, reusable};
use crate::{Error, File, Format, Index, Kind, Lookup, Result, Search};

const RESULTS_DEFAULT: usize = 20;
const RESULTS_MAX: usize = 250;
const VIEWS_AT_ONCE: usize = 4;
const LISTS_AT_ONCE: usize = 8;

/// A request for an index.
pub(super) struct Rendering<'a> {
    pub(super) repository: &'a Repository,
    pub(super) settings: &'a Settings,
    pub(super) lookup: &'a Lookup,
    pub(super) url: &'a str,
    /// The same for all callers who get the same.
    pub(super) audience: String,
    /// Changes with anything that it is rendered from.
    pub(super) state: String,
    pub(super) additions: Additions,
}

struct Cached {
    /// All that it was rendered from.
    state: String,
    /// When a withheld version may appear.
    expires: Option<OffsetDateTime>,
    result: Result<Arc<Rendered>>,
}

impl Weighed for Cached {
    fn bytes(&self) -> usize {
        self.state.len() + self.result.as_ref().map_or(0, |rendered| rendered.forms.bytes())
    }

    fn path(&self) -> Option<&Path> {
        self.result.as_ref().ok()?.forms.path()
    }
}

impl Shared {
    /// While nothing changes, this costs the same for an index of any size.
    pub(super) async fn index(
        self: &Arc<Self>,
        repository: &Repository,
        lookup: &Lookup,
        url: &str,
    ) -> Result<Arc<Rendered>> {
        let additions = self.additions(repository, lookup).boxed().await?;
        if let Some(group) = self.group(repository).await? {
            return group.index(lookup, url, additions).await;
        }
        let (own, settings) =
            futures::try_join!(self.own_rows(repository, &lookup.package), self.leased_settings(repository))?;
        reusable::note_members([(repository, &*settings, true)].into_iter());
        let also = match &lookup.also {
            Some(prefix) => Some(self.rows(repository.content(), "", prefix).await?),
            None => None,
        };
        let remote = self.remote(repository, Arc::clone(&settings)).await?;
        let supply = match &remote {
            Some(remote) => remote.supply(lookup, &own).boxed().await?,
            None => Supply::Nothing(None),
        };

        let fingerprints = [Some(own.fingerprint), also.as_ref().map(|rows| rows.fingerprint)];
        let has_vanished = remote.as_ref().is_some_and(|remote| remote.has_vanished(&lookup.package));
        let state = format!("{fingerprints:?} {:?} {} {has_vanished}", settings.revision, supply.state());
        let content = async {
            let offer = match &remote {
                Some(remote) => remote.offer(supply, lookup, &own).boxed().await?,
                None => Offer::nothing(Error::not_found(&lookup.package)),
            };
            Ok((own.files().chain(also.iter().flat_map(|rows| rows.files())).cloned().collect(), offer))
        };
        let rendering = Rendering {
            repository,
            settings: &settings,
            lookup,
            url,
            audience: String::new(),
            state,
            additions,
        };
        self.render_once(rendering, content.boxed()).await
    }

    /// `content` yields the published files and the upstream's. It is not awaited while the state stays the same.
    pub(super) async fn render_once(
        &self,
        rendering: Rendering<'_>,
        content: BoxFuture<'_, Result<(Vec<File>, Offer)>>,
    ) -> Result<Arc<Rendered>> {
        let Rendering { repository, settings, lookup, url, audience, state, additions } = rendering;
        let state = format!("{state} {} {:?}", additions.state(), origin::header(STATE_HEADER));
        let key = format!("{repository} {audience} {url} {}", serde_json::to_string(lookup)?);
        let _lock = self.permits.acquire(format!("render {key}"), 1).await;
        if let Some(known) = self.scratch.get::<Cached>(&key)
            && known.state == state
            && known.expires.is_none_or(|expires| OffsetDateTime::now_utc() < expires)
        {
            reusable::expire_at(known.expires);
            return known.result.clone();
        }
        // Each view of all packages copies all their files, and a search has a view for each query.
        let _turn =
            self.permits.acquire(format!("views {repository} {}", lookup.package), VIEWS_AT_ONCE).await;
        let (mut files, mut offer) = content.await?;
        let mut names = BTreeSet::new();
        files.retain(|file| names.insert(file.name.clone()));
        let index = Index {
            files,
            view: lookup.view.clone(),
            url: url.to_owned(),
            repository: repository.path().to_owned(),
            options: self.options(settings),
            found: additions.found,
            advisories: additions.advisories,
            ..Index::default()
        };
        let expires = offer.expires;
        reusable::expire_at(expires);
        let may_be_empty = !index.files.is_empty() || lookup.package.is_empty();
        let refusal = offer.refusal(may_be_empty);
        let refused = offer.refused.take().filter(|_| refusal.is_some() || index.files.is_empty());
        let result = match refusal {
            Some(refusal) => Err(refusal),
            None => self.render_with(index, offer).await,
        };
        if let Some(query) = refused {
            // Not kept, so that the next client is recorded too.
            reusable::forbid();
            self.report_refusal(&query).await;
        } else if result.as_ref().err().is_none_or(|error| matches!(error.status(), 403 | 404)) {
            self.scratch.put(&key, Cached { state, expires, result: result.clone() });
        }
        result
    }

    async fn render_with(&self, mut index: Index, mut offer: Offer) -> Result<Arc<Rendered>> {
        let scratch = Arc::clone(&self.scratch);
        self.call(move |format| {
            let names: BTreeSet<_> = index.files.iter().map(|file| &file.name).collect();
            offer.files.retain(|file| !names.contains(&file.name));
            offer.files.append(&mut index.files);
            index.files = std::mem::take(&mut offer.files);
            functions::sort(format, &mut index.files)?;
            let rendered = render(format, index, &scratch);
            drop(offer); // with its part of the budget
            rendered
        })
        .await
    }

    pub(super) async fn search(
        self: &Arc<Self>,
        repository: &Repository,
        search: Search,
        url: &str,
    ) -> Result<Arc<Rendered>> {
        let (catalog, settings) = futures::try_join!(self.searched(repository), self.settings(repository))?;
        let found = catalog.search(&search.words);
        let page =
            found.iter().skip(search.offset).take(search.limit.unwrap_or(RESULTS_DEFAULT).min(RESULTS_MAX));
        let lists: Vec<_> = page
            .map(|package| {
                self.newest(package.member.as_ref().unwrap_or(repository), &package.name, &package.versions)
            })
            .collect();
        let index = Index {
            files: stream::iter(lists).buffered(LISTS_AT_ONCE).try_concat().await?,
            view: search.view,
            url: url.to_owned(),
            repository: repository.path().to_owned(),
            options: self.options(&settings),
            total: found.len(),
            ..Index::default()
        };
        let scratch = Arc::clone(&self.scratch);
        self.call(move |format| render(format, index, &scratch)).await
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

fn render(format: &dyn Format, index: Index, scratch: &Scratch) -> Result<Arc<Rendered>> {
    let [document] = format
        .render(&index)?
        .try_into()
        .map_err(|_| Error::internal("the format must render one document"))?;
    drop(index);
    Rendered::prepared(document, scratch).map(Arc::new)
}

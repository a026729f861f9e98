//! One sync of a source: reads the news of each directory, and stores the result in one step.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail, ensure};
use gossamer_egress::SendError;
use gossamer_guards::ecosystems;
use gossamer_guards::source::{self, SOURCES_MAX, Settings, Source};
use gossamer_sdk::{Context, Tag};
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::completion::{Tables, complete};
use crate::directory::{Progress, Reader, WITHOUT_ECOSYSTEM};
use crate::feed::{Feed, Fetched};
use crate::osv::READER;
use crate::store::{Layers, Store};

pub(crate) const EVERY_SECONDS_MIN: u64 = 10;

const FURTHER_MAX: usize = 24;
const FAILURES_MAX: usize = 8;

pub(crate) struct Syncer {
    pub(crate) context: Context,
    pub(crate) store: Store,
    /// Bounds the memory.
    turn: Mutex<()>,
}

/// A source while it is synced.
struct Draft {
    source: Source,
    layers: Layers,
    /// The directories that have news.
    tables: Tables,
    /// Whether the source has answered any request.
    is_reached: bool,
}

impl Syncer {
    pub(crate) fn new(context: &Context) -> anyhow::Result<Self> {
        Ok(Self { context: context.clone(), store: Store::new(&context.registry)?, turn: Mutex::default() })
    }

    /// With `settings`, it reads everything anew. Otherwise a directory that fails keeps what it had.
    pub(crate) async fn sync(
        &self,
        name: &Tag,
        settings: Option<Settings>,
        progress: &Arc<Progress>,
    ) -> anyhow::Result<Source> {
        let _turn = self.turn.lock().await;
        let stored = self.store.read(name).await?;
        let replaced = stored.as_ref().map(|stored| stored.manifest);
        let is_new = settings.is_some();
        let former = stored.as_ref().and_then(|stored| stored.source.clone().ok()).filter(|_| is_new);
        let (source, layers) = match (settings, stored) {
            (Some(settings), _) => (self.new_source(name, settings).await?, Layers::new()),
            (None, Some(stored)) => (stored.source.map_err(anyhow::Error::msg)?, stored.layers),
            (None, None) => bail!("there is no source {name}: see `gossamer advisories list`"),
        };
        let mut draft = Draft {
            source: Source { failures: Vec::new(), ..source },
            layers,
            tables: Tables::new(),
            is_reached: false,
        };
        let feed = Feed::new(&draft.source.settings, &self.context.directory)?;
        let mut whole = BTreeSet::new();
        for directory in directories(&draft.source.settings) {
            let reader = Reader { feed: &feed, directory: &directory, progress };
            let failures = draft.source.failures.len();
            match self.read(reader, &mut draft).await.context(directory.clone()) {
                Ok(()) if draft.source.failures.len() == failures => {
                    whole.insert(directory);
                }
                Ok(()) => {}
                Err(error) if is_new => return Err(error),
                Err(error) => {
                    draft.source.failures.push(format!("{error:#}"));
                    // Each further directory would wait as long.
                    if matches!(error.downcast_ref(), Some(SendError::Connection { .. })) && !draft.is_reached
                    {
                        break;
                    }
                }
            }
        }
        ensure!(
            draft.source.directories.keys().any(|name| name != WITHOUT_ECOSYSTEM),
            "the plugin finds none of OSV's files there, such as npm/modified_id.csv or npm/all.zip"
        );
        let (mut source, layers) = self.store_news(draft).await?;
        former.map_or(Ok(()), |former| require_no_loss(&former, &source))?;
        let more = source.failures.len().saturating_sub(FAILURES_MAX);
        source.failures.truncate(FAILURES_MAX);
        source.failures.extend((more > 0).then(|| format!("and {more} more")));
        source.attempted = now();
        if is_new || source.failures.is_empty() {
            source.synced = source.attempted;
            source.reader = READER;
        }
        // A failure in one ecosystem must not make the advisories of the others count as stale.
        for (_, directory) in source.directories.iter_mut().filter(|(name, _)| whole.contains(*name)) {
            directory.synced = (source.synced < source.attempted).then_some(source.attempted);
        }
        if let Some(failure) = source.failures.first() {
            warn!(source = %name, failure, "A sync of advisories is incomplete");
        }
        self.store.replace(name, replaced, &source, layers).await?;
        Ok(source)
    }

    async fn new_source(&self, name: &Tag, settings: Settings) -> anyhow::Result<Source> {
        let others = self.store.names().await?.into_iter().filter(|other| other != name);
        ensure!(others.count() < SOURCES_MAX, "there can be {SOURCES_MAX} sources at most");
        ensure!(
            settings.every_seconds >= EVERY_SECONDS_MIN,
            "the interval must have {EVERY_SECONDS_MIN} seconds or more"
        );
        ensure!(
            settings.ecosystems.len() <= FURTHER_MAX,
            "a source can have {FURTHER_MAX} further ecosystems at most"
        );
        for name in settings.ecosystems.iter().map(|name| ecosystems::directory(name)) {
            let is_plain = name.starts_with(char::is_alphanumeric) && !name.contains('/');
            ensure!(is_plain, "{name:?} is no ecosystem, such as Debian");
        }
        Ok(Source { format: source::FORMAT, settings, ..Source::default() })
    }

    async fn read(&self, reader: Reader<'_>, draft: &mut Draft) -> anyhow::Result<()> {
        let Draft { source, layers, tables, is_reached } = draft;
        let name = reader.directory;
        let known = source.directories.get(name);
        let is_named = source.settings.ecosystems.iter().any(|it| ecosystems::directory(it) == name);
        let tries_archive =
            known.is_some() || source.attempted == 0 || matches!(reader.feed, Feed::Directory(_));
        let is_outdated = source.reader < READER;
        let validator = known.and_then(|it| it.validator.as_deref()).filter(|_| !is_outdated);
        let fetched = reader.index(validator, tries_archive).await?;
        *is_reached = true;
        let (index, validator) = match fetched {
            Fetched::Changed { content, validator } => (content, validator),
            Fetched::Missing if is_named || (known.is_some() && name != WITHOUT_ECOSYSTEM) => {
                return Err(anyhow!("neither modified_id.csv nor all.zip can be read there"));
            }
            Fetched::Missing | Fetched::Unchanged => return Ok(()),
        };
        let update = reader.update(self.store.table(name, layers).await?, index, is_outdated).await?;
        let is_whole = update.failures.is_empty() && !update.is_behind;
        source.directories.entry(name.to_owned()).or_default().validator = validator.filter(|_| is_whole);
        source.failures.extend(update.failures.iter().map(|failure| format!("{name}/{failure:.300}")));
        tables.insert(name.to_owned(), update.table);
        Ok(())
    }

    async fn store_news(&self, draft: Draft) -> anyhow::Result<(Source, Layers)> {
        let Draft { mut source, layers, mut tables, .. } = draft;
        if tables.is_empty() {
            return Ok((source, layers));
        }
        // News in one directory can rate or withdraw a record in another.
        for name in source.directories.keys() {
            if !tables.contains_key(name) {
                tables.insert(name.clone(), self.store.table(name, &layers).await?);
            }
        }
        let names = self.store.package_names(&layers).await?;
        let completing =
            spawn_blocking(move || complete(&mut source, tables, &names).map(|contents| (source, contents)));
        let (mut source, contents) = completing.await??;
        let new = self.store.put_layers(contents, &layers).await?;
        if new != layers {
            source.changed = now();
        }
        Ok((source, new))
    }
}

/// Adding a source again, from a copy that is half done, must not lift an ecosystem's advisories.
fn require_no_loss(former: &Source, new: &Source) -> anyhow::Result<()> {
    let cause = new.failures.first().map_or("", String::as_str);
    for name in directories(&new.settings) {
        let has_any = |source: &Source| source.directories.get(&name).is_some_and(|it| it.advisories > 0);
        ensure!(
            has_any(new) || !has_any(former),
            "it has no advisories for {name}, so the present ones stay until you remove the source. {cause}"
        );
    }
    Ok(())
}

fn directories(settings: &Settings) -> BTreeSet<String> {
    let usual = ecosystems::OF_FORMATS.map(|(_, ecosystem)| ecosystem);
    let further = settings.ecosystems.iter().map(|ecosystem| ecosystems::directory(ecosystem));
    usual.into_iter().chain(further).chain([WITHOUT_ECOSYSTEM]).map(str::to_owned).collect()
}

/// In seconds since 1970.
pub(crate) fn now() -> u64 {
    OffsetDateTime::now_utc().unix_timestamp().unsigned_abs()
}

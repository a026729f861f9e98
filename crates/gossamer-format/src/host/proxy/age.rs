//! When one file was published, and whether the minimum age withholds it. A request is spent on that only if a minimum
//! age or an admission policy needs it.

use std::sync::Arc;

use gossamer_sdk::files::calls::Expected;
use time::OffsetDateTime;

use super::exchange::Exchange;
use super::status::Topic;
use super::stored_index::{Listed, version_key};
use super::{Remote, dates, reconcile};
use crate::host::origin;
use crate::host::row::Row;
use crate::host::settings::Settings;
use crate::host::store::hashed;
use crate::{Download, Error, File, Kind, Result, Source, rules};

/// The group of the empty files that record when a version outside any index was first asked for.
const SIGHTING: &str = "sighting";

impl Remote {
    /// The one place that withholds a version, from indexes and from downloads.
    pub(super) fn withheld_until(&self, file: &File, now: OffsetDateTime) -> Option<OffsetDateTime> {
        self.withheld_if_published(file, file.published, now)
    }

    pub(in crate::host) fn require_age(&self, file: &File) -> Result<()> {
        self.withheld_until(file, OffsetDateTime::now_utc())
            .map_or(Ok(()), |until| Err(withheld(file, until)))
    }

    pub(super) fn needs_date(&self, file: &File) -> bool {
        self.has_minimum_age(file) || (!file.version.is_empty() && has_policy())
    }

    /// The same upstream for a request through these groups, whose minimum ages hold too.
    pub(in crate::host) fn within(self, groups: impl Iterator<Item = Arc<Settings>>) -> Self {
        let groups = groups.filter(|group| group.minimum_age_seconds > 0).collect();
        Self { groups, is_member: true, ..self }
    }

    /// Keeps work apart whose result depends on the groups.
    pub(super) fn age_key(&self) -> String {
        self.groups.iter().map(|group| format!(" {:?}", group.revision)).collect()
    }

    pub(super) fn may_withhold(&self) -> bool {
        self.settings.minimum_age_seconds > 0 || !self.groups.is_empty()
    }

    fn has_minimum_age(&self, file: &File) -> bool {
        self.withheld_if_published(file, None, OffsetDateTime::UNIX_EPOCH).is_some()
    }

    /// An exception lifts only the minimum age of the repository that makes it.
    fn withheld_if_published(
        &self,
        file: &File,
        published: Option<OffsetDateTime>,
        now: OffsetDateTime,
    ) -> Option<OffsetDateTime> {
        if !self.may_withhold() || file.version.is_empty() || file.kind == Kind::Pointer {
            return None;
        }
        let all = self.groups.iter().chain([&self.settings]);
        let is_named = |pattern: &str| self.host.is_named(pattern, file);
        all.filter_map(|settings| settings.withheld_until(published, now, is_named)).max()
    }

    /// By the file's entry in its index, else by what the upstream says of the file, else by its version's entry. With a
    /// closed exchange, it fails if it would take a request.
    pub(super) async fn published(
        &self,
        file: &File,
        download: &Download,
        mut exchange: Exchange,
    ) -> Result<Option<OffsetDateTime>> {
        let may_ask = !exchange.is_closed;
        // Only an index can show that a version is younger than its author says.
        let entry = if self.host.description.authors_choose_times {
            let key = if matches!(download.source, Source::Index(_)) {
                file.name.clone()
            } else {
                version_key(file)
            };
            self.entry(download, &key, may_ask && self.has_minimum_age(file)).await?
        } else {
            let entry = self.entry(download, &file.name, false).await?;
            let is_replaced = file.kind == Kind::Mutable && !matches!(download.source, Source::Index(_));
            entry.filter(|entry| !is_replaced && !reconcile::differ(&entry.file, file))
        };
        let seen = entry.as_ref().and_then(|entry| entry.file.published);
        if entry.is_some_and(|entry| !entry.is_open) {
            return Ok(seen);
        }
        let stated = match file.published {
            Some(stated) if !matches!(download.source, Source::Index(_)) => Some(stated),
            Some(_) | None => self.stated_time(file, &mut exchange).await?,
        };
        let stated = stated.filter(|stated| *stated <= OffsetDateTime::now_utc());
        if let Some(earliest) = stated.into_iter().chain(seen).min() {
            return Ok(Some(earliest));
        }
        Ok(self.entry(download, &version_key(file), may_ask).await?.and_then(|entry| entry.file.published))
    }

    /// Unless it `may_ask` the upstream, it looks only into what is stored.
    async fn entry(&self, download: &Download, key: &str, may_ask: bool) -> Result<Option<Listed>> {
        let (Source::Index(name) | Source::Path { index: Some(name) }) = &download.source else {
            return Ok(None);
        };
        let name = self.index_name(name, &download.package);
        if may_ask {
            return match self.find_listed(&name, key).await {
                Err(error) if error.is_miss() || !self.host.description.authors_choose_times => Ok(None),
                found => found,
            };
        }
        let digest = match self.latest(&name) {
            Some(digest) => Some(digest),
            None => self.stored_index(&name).await?,
        };
        let Some(digest) = digest else { return Ok(None) };
        self.find_in(digest, key).await
    }

    pub(super) async fn stated_time(
        &self,
        file: &File,
        exchange: &mut Exchange,
    ) -> Result<Option<OffsetDateTime>> {
        let asked = File { published: None, ..file.clone() };
        match self.ask(exchange, move |format, upstream| format.upstream_time(&asked, upstream)).await {
            Ok((stated, _)) => Ok(stated),
            Err(error) if error.is_miss() => Ok(None),
            // For an admission policy, the first sighting will do.
            Err(_) if !exchange.is_closed && !self.has_minimum_age(file) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// When the version was first asked for while the upstream had it. Content that `replaces` other has its own.
    pub(super) async fn sighting(
        &self,
        file: &File,
        replaces: bool,
        is_known_to_exist: bool,
    ) -> Result<OffsetDateTime> {
        let content = file.checksums.values().next().filter(|_| replaces).map_or("", String::as_str);
        let name = format!("sightings/{}", hashed(&(dates::version_key(file) + content)));
        if let Some(time) = self.find_record(&name).await?.and_then(|row| row.file.published) {
            return Ok(time);
        }
        if !is_known_to_exist {
            self.open(file, None).await?;
        }
        let now = OffsetDateTime::now_utc().truncate_to_second();
        let record =
            File { published: Some(now), group: SIGHTING.into(), ..File::new(name, &file.package, "") };
        gossamer_sdk::without_quota(self.put_record(record, "".into())).await.map(|()| now)
    }

    /// Dates a file that was stored when nothing needed that. Without an answer, the time of its download counts.
    pub(super) async fn date_stored(&self, row: &mut Row, download: &Download) {
        let file = &row.file;
        let recorded = file.published.unwrap_or(row.time);
        // An index may state a time only later.
        let may_be_older = matches!(download.source, Source::Index(_)) && self.require_age(file).is_err();
        let is_old = self.require_age(&File { published: Some(recorded), ..file.clone() }).is_ok();
        let is_due = file.published.is_none() && self.needs_date(file) && (!is_old || has_policy());
        if !may_be_older && !is_due {
            row.file.published = Some(recorded);
            return;
        }
        let mut found = self.published(file, download, Exchange::default().closed()).await;
        if is_due && !matches!(found, Ok(Some(_))) {
            found = self.unless_failing(self.published(file, download, Exchange::default())).await;
        }
        row.file.published = found.clone().ok().flatten().into_iter().chain([recorded]).min();
        // Reports and signatures refer to the manifests that pypi has stored.
        if is_due && found.is_ok() && !self.host.is_embedded() && !self.settings.frozen {
            let stored =
                self.put_fetched(vec![(row.file.clone(), Some(Expected::Manifest(row.manifest)))]).await;
            self.record(Topic::Storage, &row.file.name, stored.as_ref().err());
        }
    }
}

/// Whether a guard or an admission policy must see a file before the client of the current request does.
pub(super) fn is_judged() -> bool {
    admission().is_some()
}

/// Guards need no dates.
pub(super) fn has_policy() -> bool {
    admission().is_some_and(|judge| judge != "guards")
}

fn admission() -> Option<String> {
    origin::header("gossamer-admission")
}

pub(super) fn withheld(file: &File, until: OffsetDateTime) -> Error {
    Error::new(403, rules::withholding(&file.package, &file.version, until))
}

pub(super) fn is_sighting(file: &File) -> bool {
    file.group == SIGHTING && file.size == Some(0)
}

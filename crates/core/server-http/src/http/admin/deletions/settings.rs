//! Brings back the settings of a deleted repository: those that come with a tag of its format, and the rest of its record.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::deleted::{Deleted, DeletedBy};
use gossamer_registry::{Error, Page, Registry};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api;
use gossamer_server_browse::content::{Place, failed, shown_name};
use gossamer_server_resources::resources::Resources;
use http::request::Parts;

use super::{Found, reason};
use crate::http::admin::Admin;
use crate::http::admin::formats::Formats;
use crate::http::admin::input::bad;
use crate::http::problem::Problem;
use crate::http::v2::repositories;

/// What the host of package formats puts before the names of a group's records.
const SOURCES: &str = "owners/";

/// The settings that went with a repository.
pub(super) struct DeletedSettings {
    repository: String,
    of_format: BTreeMap<(RepositoryName, Tag), Deleted>,
    of_catalog: Option<api::RepositoryResource>,
    /// A group's records of the sources of its names.
    sources: BTreeMap<(RepositoryName, Tag), Digest>,
    /// When the first of all that can come back was deleted.
    pub(super) earliest: Option<time::OffsetDateTime>,
}

impl DeletedSettings {
    /// The caller has checked the right to delete the repository.
    pub(super) async fn find(
        admin: &Admin,
        parts: &Parts,
        repository: &str,
        found: &Found,
    ) -> Result<Self, Problem> {
        let gateway = &admin.gateway;
        let mut of_format = BTreeMap::new();
        let mut sources = BTreeMap::new();
        let name = repository.parse().map_err(bad)?;
        for stored in gateway.registry.with_deletions(name).await.map_err(|error| failed(&error))? {
            let place = Place::of(gateway, stored.clone());
            if place.repository != repository || stored.plugin().is_none() {
                continue;
            }
            let (mut rows, _) =
                gateway.registry.deletions(stored.clone()).await.map_err(|error| failed(&error))?;
            rows.retain(|row| row.by == DeletedBy::User && !row.is_lost);
            rows.retain(|row| found.since.is_none_or(|since| row.at >= since));
            rows.sort_by_key(|row| row.at);
            if has_tags(&gateway.registry, &stored).await? {
                rows = without_single_deletions(&rows);
            }
            for row in rows {
                let Some(tag) = row.tag.clone() else { continue };
                if gateway.access.is_settings(&stored, &tag) {
                    of_format.insert((stored.clone(), tag), row);
                } else if !row.is_taken
                    && !place.is_content()
                    && row.file.as_ref().is_some_and(|file| file.starts_with(SOURCES))
                {
                    sources.insert((stored.clone(), tag), row.digest);
                }
            }
        }
        let rows = found.all.iter().flat_map(|named| &named.rows).chain(of_format.values());
        let earliest = rows.map(|row| row.at).min();
        let mut of_catalog = None;
        if let Some((resources, earliest)) = parts.extensions.get::<Arc<Resources>>().zip(earliest) {
            let ended = resources.ended_settings(repository, earliest).await;
            of_catalog = ended.map_err(|error| failed(&std::io::Error::other(error).into()))?;
        }
        Ok(Self { repository: repository.to_owned(), of_format, of_catalog, sources, earliest })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.of_format.is_empty() && self.of_catalog.is_none()
    }

    /// Whether an undo of everything would bring any back.
    pub(super) fn can_return(&self) -> bool {
        self.of_format.values().any(|row| !row.is_taken) || self.of_catalog.is_some()
    }

    /// Adds what stays deleted to the failures.
    pub(super) async fn restore(
        self,
        admin: &Admin,
        by: &Principal,
        parts: &Parts,
        answer: &mut api::UndoneDeletions,
    ) -> Result<(), Problem> {
        let failures_before = answer.failures.len();
        // First, or an upstream could get a name whose source has left the group.
        for ((stored, tag), digest) in self.sources {
            let references = [vec![(digest, Some(tag))], Vec::new()];
            if let Err(failure) = repositories::undo(admin.v2(), parts, &stored, references).await {
                answer.failures.push(format!("its settings: {}", reason(failure, by)?));
                return Ok(());
            }
        }
        for ((stored, tag), row) in self.of_format {
            if row.is_taken {
                let name = shown_name(&self.repository);
                answer.failures.push(format!(
                    "its settings: it has newer ones, so check them with `gossamer repo show {name}`"
                ));
                continue;
            }
            if let Err(missing) =
                admin.gateway.access.require_settings(by, Action::Create, &stored, &tag).await
            {
                answer.failures.push(format!("its settings: {missing}"));
                return Ok(());
            }
            let references = [vec![(row.digest, Some(tag))], Vec::new()];
            if let Err(failure) = repositories::undo(admin.v2(), parts, &stored, references).await {
                answer.failures.push(format!("its settings: {}", reason(failure, by)?));
            }
        }

        let calls = parts.extensions.get::<Arc<Resources>>().zip(parts.extensions.get::<Formats>());
        if let (Some(earlier), Some((resources, formats))) = (self.of_catalog, calls) {
            let client = formats.clone().client(by.clone());
            let name = shown_name(&self.repository);
            match resources.restore_settings(&client, earlier).await {
                Ok(false) => {}
                Ok(true) => answer.failures.push(format!(
                    "the login of its upstream: secrets are not kept, so set it again with `gossamer repo set {name}`"
                )),
                Err(error) => answer.failures.push(format!("some of its settings: {error}")),
            }
        }
        answer.has_restored_settings = answer.failures.len() == failures_before;
        Ok(())
    }
}

/// Settings that were deleted alone were meant to go, such as an upstream of pypi. A whole part goes at one moment.
fn without_single_deletions(sorted: &[Deleted]) -> Vec<Deleted> {
    let moments = sorted.chunk_by(|one, other| one.at == other.at);
    moments.filter(|rows| !matches!(rows, [row] if !row.is_taken)).flatten().cloned().collect()
}

async fn has_tags(registry: &Registry, part: &RepositoryName) -> Result<bool, Problem> {
    match registry.tags(part, &Page { after: None, limit: Some(1) }).await {
        Err(Error::NameUnknown(_)) => Ok(false),
        tags => Ok(!tags.map_err(|error| failed(&error))?.items.is_empty()),
    }
}

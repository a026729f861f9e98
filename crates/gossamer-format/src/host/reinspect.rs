//! Has a new version of a format read the published files again, and stores what it finds.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_sdk::files::calls::Expected;
use gossamer_sdk::lifecycle::is_snapshot;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;

use super::row::{self, Row};
use super::store::{Repository, query};
use super::{Shared, content};
use crate::{Error, File, Kind, Result};

/// After this time, a call begins no further file.
const CALL_TIME: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reinspection {
    pub(super) repository: String,
    pub(super) package: Option<String>,
    /// The `next` of the last answer.
    after: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Default, Serialize)]
pub(super) struct Outcome {
    read: usize,
    changed: Vec<String>,
    /// Each with its reason. They stay as they are.
    failed: Vec<String>,
    next: Option<String>,
}

impl Shared {
    /// Of a package, or if that is empty of all.
    pub(super) async fn reinspect(
        &self,
        repository: &Repository,
        package: &str,
        call: Reinspection,
    ) -> Result<Outcome> {
        if is_snapshot(&self.context, repository).await? {
            return Err(Error::conflict(format!("{repository} is a snapshot, and never changes")));
        }
        let _turn = self.permits.acquire("reinspect".into(), 1).await;
        let mut rows = Vec::new();
        let mut visit =
            |row: Row| rows.extend((!row.is_deleted && row.file.kind != Kind::Pointer).then_some(row));
        self.each_row(repository.content(), query(package, "")?, &mut visit).await?;
        if rows.is_empty() && !package.is_empty() {
            return Err(Error::not_found(package));
        }
        if rows.is_empty() && !self.leased_settings(repository).await?.includes.is_empty() {
            return Err(Error::conflict("this group has no files of its own: reinspect its members"));
        }
        rows.retain(|row| Some(&row.file.name) > call.after.as_ref());
        rows.sort_by(|one, other| one.file.name.cmp(&other.file.name));

        let began = Instant::now();
        let mut outcome = Outcome::default();
        for row in rows {
            let name = row.file.name.clone();
            match self.reinspect_file(repository, row, call.dry_run).await {
                Ok(is_changed) => outcome.changed.extend(is_changed.then(|| name.clone())),
                // All other files would fail too.
                Err(error) if matches!(error.status(), 501 | 503 | 507) => return Err(error),
                Err(error) => outcome.failed.push(format!("{name}: {error}")),
            }
            outcome.read += 1;
            if began.elapsed() > CALL_TIME {
                return Ok(Outcome { next: Some(name), ..outcome });
            }
        }
        Ok(outcome)
    }

    /// Returns whether the format finds something else now.
    async fn reinspect_file(&self, repository: &Repository, row: Row, is_dry_run: bool) -> Result<bool> {
        let registry = &self.context.registry;
        let body = registry.blob(repository.content(), &row.digest).await?;
        let chunks =
            body.ok_or_else(|| Error::not_found("its content"))?.into_data_stream().map_err(Error::internal);
        let mut body = content::spool(&self.context.directory, chunks.boxed(), u64::MAX).await?;
        let given = row.file.clone();
        let found = self.call_in(repository, move |format| format.reinspect(given, &mut body)).await?;

        let old = row.file;
        if [&found.name, &found.package, &found.version] != [&old.name, &old.package, &old.version] {
            return Err(Error::conflict("the format now gives it another name, package or version"));
        }
        let File { facts, group, description, .. } = found;
        let is_same = facts.parse::<Value>()? == old.facts.parse::<Value>()?
            && group == old.group
            && row::shortened(&description) == old.description;
        if is_same || is_dry_run {
            return Ok(!is_same);
        }
        let mut put = row::put(&File { facts, group, description, ..old })?;
        put.expected = Some(Expected::Manifest(row.manifest));
        match registry.commit_files(repository.content(), &self.commit("file")?.with(put)).await {
            Err(error) if error.unmet().is_some() => {
                Err(Error::conflict("it was changed meanwhile; try again"))
            }
            result => Ok(result.map(|_| true)?),
        }
    }
}

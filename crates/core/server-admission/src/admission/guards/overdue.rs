//! Finds images that pass by a scan which is too old to know of recent vulnerabilities. Refusing them would stop running
//! services, so `doctor` reports them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::coverage::Coverage;
use super::{Guards, unread};
use crate::admission::artifact::find;
use crate::problem::Problem;

/// The ready job scans each image every week, so it has missed two runs by then.
const AGE_MAX: time::Duration = time::Duration::days(15);
/// The next search continues where this has ended one.
const SEARCH_MAX: Duration = Duration::from_secs(2);
/// A result is reused for this many times as long as its search took.
const REUSE_FACTOR: u32 = 20;
const REPOSITORIES_MAX: usize = 20;

pub(super) type Overdue = Mutex<Searches>;

/// What the searches have found so far.
#[derive(Default)]
pub(super) struct Searches {
    found: BTreeMap<RepositoryName, String>,
    /// The repository in which the last search ran out of time.
    position: Option<RepositoryName>,
    next: Option<Instant>,
}

impl Guards {
    /// One sentence for each repository that has such an image.
    pub async fn overdue_scans(&self) -> Vec<String> {
        if !self.in_force().all().any(|active| active.enforces_scans()) {
            return Vec::new();
        }
        let mut searches = self.overdue.lock().await;
        let began = Instant::now();
        if searches.next.is_none_or(|next| next <= began) {
            if let Ok(Err(problem)) = timeout(SEARCH_MAX, self.search_overdue(&mut searches)).await {
                return vec![format!("cannot tell the age of all scans: {}", problem.detail())];
            }
            searches.next = Some(began + REUSE_FACTOR * began.elapsed());
        }
        searches.found.values().take(REPOSITORIES_MAX).cloned().collect()
    }

    async fn search_overdue(&self, searches: &mut Searches) -> Result<(), Problem> {
        let parts = self.parts().await?.into_values().flatten();
        let repositories: BTreeSet<_> = parts.filter(|part| part.plugin().is_none()).collect();
        searches.found.retain(|repository, _| repositories.contains(repository));
        let start = searches.position.clone();
        for repository in repositories.into_iter().filter(|name| Some(name) > start.as_ref()) {
            searches.position = Some(repository.clone());
            let coverage = self.coverage(&repository, None).await?;
            let mut overdue = None;
            if coverage.guards.iter().any(|active| active.enforces_scans()) {
                overdue = self.first_overdue(&coverage, &repository).await?;
            }
            searches.found.remove(&repository);
            searches.found.extend(overdue.map(|sentence| (repository, sentence)));
        }
        searches.position = None;
        Ok(())
    }

    /// Looks at the images with a tag, and at their platforms.
    async fn first_overdue(
        &self,
        coverage: &Coverage,
        repository: &RepositoryName,
    ) -> Result<Option<String>, Problem> {
        let mut seen = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.tag_rows(repository.clone(), after).await.map_err(unread)?;
            let Some(last) = rows.last() else { return Ok(None) };
            after = last.tag.to_string();
            let mut open: BTreeMap<Digest, _> = rows.into_iter().map(|row| (row.digest, row.tag)).collect();
            while let Some((digest, tag)) = open.pop_first() {
                if !seen.insert(digest) {
                    continue;
                }
                let Some(stored) = find(&self.registry, repository, digest.into()).await? else { continue };
                open.extend(stored.manifest.children().iter().map(|child| (child.digest, tag.clone())));
                let scans = self.of_image(coverage, repository, &stored, &[]).await?.and_then(|it| it.scans);
                let newest = scans.unwrap_or_default().values().map(|scan| scan.finished).max();
                if let Some(newest) = newest.filter(|newest| OffsetDateTime::now_utc() - *newest > AGE_MAX) {
                    return Ok(Some(format!(
                        "the newest scan of {repository}:{tag} is from {}",
                        newest.date()
                    )));
                }
            }
        }
    }
}

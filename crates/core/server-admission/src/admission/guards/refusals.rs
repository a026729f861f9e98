//! Counts the downloads that guards refuse, and adds them to the activity.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_oci::Digest;
use gossamer_oci::refusal::Code;
use gossamer_registry::management::{HistoryEntry, ResourceChange};
use gossamer_server_access::access::Principal;
use gossamer_server_base::debug;
use serde_json::json;
use time::{Date, OffsetDateTime};
use tokio::sync::Notify;

use super::Guards;
use crate::admission::package::Package;
use crate::problem::Problem;

/// The entries that one core records in a day, so that refusals cannot push publications out of the activity.
const ENTRIES_MAX: usize = 2000;
/// One user's share of those entries, so that one client cannot hide the others.
const ENTRIES_OF_USER_MAX: usize = 200;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Who has asked for what.
#[derive(Clone, Debug)]
pub(crate) struct RefusedDownload {
    user: String,
    /// As the client has named it, which may be a group.
    repository: String,
    /// The one that stores it, if that is another.
    pub(crate) member: Option<String>,
    /// With its version.
    package: Option<(String, String)>,
    file: Option<String>,
    pub(crate) tag: Option<String>,
    reason: String,
}

#[derive(Default)]
pub(super) struct Refusals {
    day: Mutex<Day>,
    noted: Notify,
}

/// Pure.
#[derive(Default)]
struct Day {
    date: Option<Date>,
    /// By users.
    seen: HashMap<String, HashSet<Digest>>,
    count: usize,
    unwritten: Vec<HistoryEntry>,
}

impl RefusedDownload {
    /// None unless a guard has refused it.
    pub(crate) fn new(
        problem: &Problem,
        user: &Principal,
        repository: &str,
        package: Option<Package>,
    ) -> Option<Self> {
        (problem.code() == Code::Guard).then(|| Self {
            user: user.name().into_owned(),
            repository: repository.to_owned(),
            member: None,
            file: package.as_ref().map(|package| package.file.clone()),
            package: package.map(|package| (package.name, package.version)),
            tag: None,
            reason: problem.detail().to_owned(),
        })
    }

    /// The same for all files of a version.
    fn key(&self) -> Digest {
        let Self { repository, package, tag, reason, .. } = self;
        Digest::sha256(json!([repository, package, tag, reason]).to_string().as_bytes())
    }

    /// Its record is an `ActivityEntry` of the admin API.
    fn entry(&self, team: Option<String>, now: OffsetDateTime) -> HistoryEntry {
        let Self { user, repository, member, package, file, tag, reason } = self;
        let (package, version) = package.clone().unzip();
        let after = match member {
            Some(member) => json!({ "reason": reason, "member": member }),
            None => json!({ "reason": reason }),
        };
        let record = json!({
            "time": now.unix_timestamp(), "user": user, "action": "refuse", "team": team, "repository": repository,
            "package": package, "version": version, "file": file, "tag": tag, "after": after,
        });
        let item = format!("refusal/{}", self.key().hex());
        HistoryEntry { team, repository: Some(repository.clone()), item, record: record.to_string() }
    }
}

impl Day {
    /// Whether it gets an entry. Repeats get none until the next day.
    fn admits(&mut self, download: &RefusedDownload, date: Date) -> bool {
        if self.date != Some(date) {
            *self =
                Self { date: Some(date), unwritten: std::mem::take(&mut self.unwritten), ..Self::default() };
        }
        if self.count.max(self.unwritten.len()) >= ENTRIES_MAX {
            return false;
        }
        let of_user = self.seen.entry(download.user.clone()).or_default();
        let is_new = of_user.len() < ENTRIES_OF_USER_MAX && of_user.insert(download.key());
        self.count += usize::from(is_new);
        is_new
    }
}

impl Guards {
    pub(crate) fn note_refusal(&self, download: &RefusedDownload) {
        metrics::counter!("gossamer_guard_refusals_total").increment(1);
        let now = OffsetDateTime::now_utc();
        let mut day = self.day();
        if day.admits(download, now.date()) {
            let shares = self.registry.team_shares();
            let share =
                shares.owner(&download.repository).or_else(|| shares.owner(download.member.as_ref()?));
            let team = share.map(|share| share.team.to_string());
            day.unwritten.push(download.entry(team, now));
            self.refusals.noted.notify_one();
        }
    }

    /// Never returns.
    pub(super) async fn keep_writing_refusals(&self) {
        metrics::counter!("gossamer_guard_refusals_total").increment(0); // an alert on its increase needs an earlier value
        loop {
            self.refusals.noted.notified().await;
            let entries = std::mem::take(&mut self.day().unwritten);
            if !entries.is_empty() && !self.append(entries.clone()).await {
                self.day().unwritten.splice(..0, entries);
                tokio::time::sleep(RETRY_AFTER).await;
                self.refusals.noted.notify_one();
            }
        }
    }

    /// False also if a resource was changed at the same time.
    async fn append(&self, history: Vec<HistoryEntry>) -> bool {
        let appending = async {
            let expected = self.registry.resources_version().await?;
            self.registry.change_resources(ResourceChange { expected, writes: Vec::new(), history }).await
        };
        // The outage or the full disk is reported elsewhere.
        let log = |error: &_| debug!(%error, "Cannot record refused downloads, will try again");
        appending.await.inspect_err(log).unwrap_or(false)
    }

    fn day(&self) -> MutexGuard<'_, Day> {
        self.refusals.day.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn download(user: usize, version: usize, file: &str) -> RefusedDownload {
        RefusedDownload {
            member: None,
            user: format!("user/{user}"),
            repository: "artifacts/npm/all".to_owned(),
            package: Some(("a".to_owned(), version.to_string())),
            file: Some(file.to_owned()),
            tag: None,
            reason: "refused".to_owned(),
        }
    }

    #[test]
    fn a_user_gets_one_entry_a_day_for_a_version_within_both_bounds() {
        let mut day = Day::default();
        assert!(day.admits(&download(0, 0, "a.jar"), Date::MIN));
        assert!(!day.admits(&download(0, 0, "a-sources.jar"), Date::MIN));
        let mut admitted =
            |user| (1..1000).filter(|version| day.admits(&download(user, *version, ""), Date::MIN)).count();
        assert_eq!(admitted(0), ENTRIES_OF_USER_MAX - 1);
        assert_eq!((1..20).map(admitted).sum::<usize>(), ENTRIES_MAX - ENTRIES_OF_USER_MAX);
        assert!(day.admits(&download(0, 0, "a.jar"), Date::MAX));
    }
}

//! What counts towards a quota.
//!
//! The model knows blobs, and not the exact size of manifests and indexes. Blobs are so much larger that one too many or
//! too few cannot hide among those.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::{Judgement, Model, Repository, Rule, refuse_if};
use crate::names::{Blob, Kind, Repo, Team};

/// Each blob has so many random bytes.
pub const BLOB_BYTES: u64 = 32 << 10;

/// With its packaging, its manifests and its lines in indexes, a blob takes no more than this.
pub const BLOB_BYTES_MAX: u64 = BLOB_BYTES + (8 << 10);

/// The most that a name takes besides its blobs, and that a repository takes for its settings and indexes.
const NAME_BYTES_MAX: u64 = 3 << 10;
const REPOSITORY_BYTES_MAX: u64 = 14 << 10;

pub fn bytes(quota: u8) -> u64 {
    u64::from(quota) * BLOB_BYTES_MAX
}

impl Model {
    /// The bytes that `gossamer usage` may report.
    pub fn usage_of(&self, repo: Repo, size: impl Fn(Blob) -> u64) -> RangeInclusive<u64> {
        let repository = self.at(repo);
        let live = repository.blobs();
        let least = live.iter().copied().map(&size).sum();
        let leftovers: u64 = repository.leftovers.difference(&live).copied().map(&size).sum();
        let names = (repository.live.len() + repository.taken.len()) as u64;
        least..=least + leftovers + names * NAME_BYTES_MAX + REPOSITORY_BYTES_MAX
    }

    /// The same for a team whose repositories take `sum` bytes. It counts what several of them have once.
    pub fn usage_of_team(&self, team: Team, sum: u64, size: impl Fn(Blob) -> u64) -> RangeInclusive<u64> {
        let once: u64 = self.blobs_of_team(team).into_iter().map(&size).sum();
        let each: u64 = self.of_team(team).flat_map(Repository::blobs).map(&size).sum();
        once..=sum - (each - once)
    }

    pub(super) fn likely_usage(&self) -> BTreeMap<Team, u64> {
        let bytes =
            |team: &Team| self.blobs_of_team(*team).len() as u64 * BLOB_BYTES.midpoint(BLOB_BYTES_MAX);
        Team::ALL.iter().map(|team| (*team, bytes(team))).collect()
    }

    /// Among actions at once, the model knows only that the live blobs count.
    pub(super) fn free_bytes(&self, team: Team) -> RangeInclusive<u64> {
        let Some(quota) = self.settings.quotas.get(&team).copied().map(bytes) else {
            return u64::MAX..=u64::MAX;
        };
        let Some(usage) = &self.usage else {
            return 0..=quota.saturating_sub(self.blobs_of_team(team).len() as u64 * BLOB_BYTES);
        };
        let free = quota.saturating_sub(usage.get(&team).copied().unwrap_or_default());
        free..=free
    }

    /// Whether the team has room for these blobs in this repository, if `freed` others go for them.
    pub(super) fn room(&self, repo: Repo, blobs: &BTreeSet<Blob>, freed: usize) -> Judgement {
        let room = self.free_bytes(repo.team());
        let missing = blobs - &self.blobs_of_team(repo.team());
        let leftovers =
            self.of_team(repo.team()).flat_map(|repository| repository.leftovers.clone()).collect();
        let least = (&missing - &leftovers).len().saturating_sub(freed) as u64 * BLOB_BYTES;
        refuse_if(least > *room.end(), Rule::Quota)?;
        // A package arrives as a whole before the registry can tell that it has those bytes.
        let arriving = if repo.0 == Kind::Image { missing.len() } else { blobs.len() };
        Ok(arriving as u64 * BLOB_BYTES_MAX + NAME_BYTES_MAX <= *room.start())
    }

    fn of_team(&self, team: Team) -> impl Iterator<Item = &Repository> {
        self.repositories
            .iter()
            .filter(move |(repo, _)| repo.team() == team)
            .map(|(_, repository)| repository)
    }

    fn blobs_of_team(&self, team: Team) -> BTreeSet<Blob> {
        self.of_team(team).flat_map(Repository::blobs).collect()
    }
}

//! The model in words: for a person, and for telling whether two orders of actions have the same result.

use std::collections::BTreeSet;

use super::Model;
use super::repository::{Artifact, Repository};
use crate::generate::touched;
use crate::names::{Kind, Place, Repo};
use crate::step::Step;

impl Model {
    /// All but the moments at which things have happened. Of those, only the order of an image's tags matters.
    pub fn essence(&self) -> String {
        let repositories: Vec<_> = self.repositories.values().map(essence).collect();
        format!("{:?}", (&self.settings, &self.served_from, &self.sources, &self.copies, repositories))
    }

    pub fn summary(&self, step: Step) -> String {
        let repos: BTreeSet<_> =
            step.parts().into_iter().filter_map(|part| touched(self.in_member(part)).0).collect();
        let of_repo = |repo: Repo| {
            if repo.1 == Place::Follower {
                return format!("\n    {repo}: {:?}; offered: {:?}", self.copies, self.offers(repo.0));
            }
            let repository = self.at(repo);
            let live = list(repository.live.iter());
            let deleted = list(repository.deleted.iter().map(|deletion| &deletion.artifact));
            format!(
                "\n    {repo} at hour {}: {live}; deleted: {deleted}; {:?}",
                self.now.hours,
                self.rule_of(repo)
            )
        };
        repos.into_iter().map(of_repo).collect()
    }
}

fn list<'a>(artifacts: impl Iterator<Item = &'a Artifact>) -> String {
    let describe = |artifact: &Artifact| {
        let names = artifact.names.iter().map(|(item, time)| format!(" {}@{}#{}", item.0, item.1, time.step));
        let flags = [
            (artifact.is_fetched, " fetched"),
            (artifact.is_restored, " restored"),
            (!artifact.attachments.is_empty(), " attached"),
        ];
        let flags: String = flags.into_iter().filter_map(|(is_set, word)| is_set.then_some(word)).collect();
        format!("[{}{}{flags}, hour {}]", artifact.build, String::from_iter(names), artifact.pushed.hours)
    };
    Vec::from_iter(artifacts.map(describe)).join(" ")
}

fn essence(repository: &Repository) -> String {
    let of_artifact = |it: &Artifact| {
        let names: Vec<_> = it.names.iter().map(|(name, time)| (*name, time.hours)).collect();
        (names, it.build, it.is_fetched, it.is_restored, it.attachments.clone(), it.pushed.hours)
    };
    let live: BTreeSet<_> = repository.live.iter().map(of_artifact).collect();
    let deleted = repository.deleted.iter();
    let mut deleted: Vec<_> =
        deleted.map(|it| (of_artifact(&it.artifact), it.is_overwritten, it.is_kept)).collect();
    deleted.sort_by_key(|((names, ..), ..)| names.first().map(|(name, _)| *name));
    let images = if repository.kind == Kind::Image { &repository.live[..] } else { &[] };
    let mut tags: Vec<_> = images.iter().flat_map(|image| &image.names).collect();
    tags.sort_by_key(|(_, time)| **time);
    let tags: Vec<_> = tags.into_iter().map(|(tag, _)| tag).collect();
    let Repository { released, served, taken, packages, latest, snapshot_of, leftovers, remains, .. } =
        repository;
    format!(
        "{:?}",
        (live, deleted, tags, released, served, taken, packages, latest, snapshot_of, leftovers, remains)
    )
}

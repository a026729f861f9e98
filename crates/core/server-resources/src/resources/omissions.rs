//! Refuses a change after which a guard would let something pass that it can never judge. What a guard omits already
//! refuses no change, so that a block can always be added.

use std::collections::BTreeSet;

use gossamer_guards::omissions::{self, Omission};
use gossamer_guards::{Reach, Scope, ecosystems};

use super::draft::Draft;
use super::state::{Kind, State};
use super::{Client, Document, Error, Resources};

/// The caches whose ecosystem a guard must name, by their full names.
#[derive(Default)]
pub(super) struct Caches {
    before: BTreeSet<String>,
    after: BTreeSet<String>,
}

impl Resources {
    /// Formats keep the upstreams, so a draft does not know them. Empty unless a guard refuses by advisories.
    pub(super) async fn caches_around(
        &self,
        client: &dyn Client,
        wanted: &[Document],
    ) -> Result<Caches, Error> {
        let in_force = self.refresh().await?;
        let stored = in_force.guards.all().map(|active| &active.guard);
        let is_guarded =
            stored.chain(wanted.iter().filter_map(Document::as_guard)).any(|it| !it.refuse.is_empty());
        let may_matter =
            |document: &Document| matches!(document.kind(), Kind::Guard | Kind::Repository | Kind::Team);
        if !is_guarded || !wanted.iter().any(may_matter) {
            return Ok(Caches::default());
        }
        let before = client.caches_without_fixed_ecosystem().await?;
        let mut after = before.clone();
        for repository in wanted.iter().filter_map(Document::as_repository) {
            let Reach::Format(format) = Scope::of(&repository.name).reach() else { continue };
            let is_cache = repository.upstream.is_some() && !self.is_snapshot(&repository.name).await?;
            if is_cache && ecosystems::must_be_named(format) {
                after.insert(repository.name.clone());
            } else {
                after.remove(&repository.name);
            }
        }
        Ok(Caches { before, after })
    }
}

impl Draft<'_> {
    pub(super) fn refuse_new_omissions(&self, caches: &Caches) -> Result<(), Error> {
        if !self.has_edits_of(Kind::Guard) && !self.has_edits_of(Kind::Team) && caches.before == caches.after
        {
            return Ok(());
        }
        let before = enforced_omissions(self.before().state, &caches.before);
        let after = enforced_omissions(self.view().state, &caches.after);
        match after.difference(&before).next() {
            Some(omission) => Err(Error::invalid(omission)),
            None => Ok(()),
        }
    }
}

fn enforced_omissions(state: &State, caches: &BTreeSet<String>) -> BTreeSet<Omission> {
    let guards = state.guard_set();
    let shares = state.shares();
    let mut all = BTreeSet::new();
    for active in guards.all() {
        let has_images = match active.guard.scope() {
            Scope::Team(name) => state.team(name).is_some_and(|team| team.may_have_images()),
            Scope::Pattern(_) | Scope::Repository(_) => true,
        };
        if has_images {
            all.extend(omissions::of_images(active));
        }
    }
    for cache in caches {
        let covering = guards.covering(cache, shares.owner(cache).map(|share| share.team.as_str()));
        let covering: Vec<_> = covering.iter().map(|active| &active.guard).collect();
        all.extend(omissions::of_cache(cache, &covering));
    }
    all.retain(|omission| omission.is_enforced);
    all
}

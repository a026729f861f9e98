//! Collects the matches of one search, and makes the answer of them.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_server_api::{Fields, api};

use super::items::{Item, Kind};
use super::words::Rank;
use crate::content::Place;

/// Takes only what the user may pull, and within a kind the best first.
pub(super) struct Found {
    pub(super) only: Option<Kind>,
    pub(super) limit: usize,
    matches: BTreeMap<Kind, Vec<(Rank, api::SearchMatch)>>,
    cut: BTreeSet<Kind>,
    pub(super) is_incomplete: bool,
}

impl Found {
    pub(super) fn new(only: Option<Kind>, limit: usize) -> Self {
        Self { only, limit, matches: BTreeMap::new(), cut: BTreeSet::new(), is_incomplete: false }
    }

    /// Whether another match would change the answer.
    pub(super) fn wants(&self, kind: Kind) -> bool {
        let kind = kind.shown();
        self.only.is_none_or(|only| only == kind) && !self.cut.contains(&kind)
    }

    pub(super) fn cut(&mut self, kind: Kind) {
        if self.wants(kind) {
            self.cut.insert(kind);
        }
    }

    /// Without an item, the repository is the match.
    pub(super) fn add(&mut self, rank: Rank, place: &Place, item: Option<&Item<'_>>) {
        // A name is a better match than any description.
        let rank =
            if item.is_some_and(|item| item.kind == Kind::Description) { Rank::Anywhere } else { rank };
        let kind = item.map_or(Kind::Repository, |item| item.kind.shown());
        if !self.wants(kind) {
            return;
        }
        let entry = item.map(|item| item.entry).filter(|_| !kind.is_group());
        let file = entry.and_then(|entry| entry.file.as_ref()).filter(|_| kind == Kind::File);
        let mut new = Fields::<api::SearchMatch> {
            kind: kind.as_str().to_owned(),
            name: item.map_or(&place.repository, |item| &item.name).clone(),
            version: item.and_then(|item| item.version.clone()),
            repository: place.repository.clone(),
            label: place.label(),
            stored: entry.map(|_| place.stored.to_string()),
            tag: entry.and_then(|entry| entry.tag.clone()),
            digest: entry.map(|entry| file.map_or(&entry.manifest, |file| &file.digest).clone()),
            bytes: file.map(|file| file.size),
            description: None,
        }
        .build();
        let matches = self.matches.entry(kind).or_default();
        // The versions of a package may describe it differently.
        let is_same = |known: &api::SearchMatch| {
            (&known.repository, &known.name, &known.version, &known.stored, &known.tag, &known.digest)
                == (&new.repository, &new.name, &new.version, &new.stored, &new.tag, &new.digest)
        };
        if matches.iter().any(|(_, known)| is_same(known)) {
            return;
        }
        new.description = item.and_then(Item::description).map(str::to_owned);
        if matches.len() < self.limit {
            matches.push((rank, new));
        } else {
            self.cut.insert(kind);
        }
    }

    pub(super) fn finish(self) -> api::SearchResults {
        let mut matches: Vec<_> = self.matches.into_values().flatten().collect();
        // Stable, so kinds stay in their order.
        matches.sort_by_key(|(rank, _)| *rank);
        Fields::<api::SearchResults> {
            matches: matches.into_iter().map(|(_, found)| found).collect(),
            cut: self.cut.into_iter().map(|kind| kind.as_str().to_owned()).collect(),
            is_incomplete: self.is_incomplete,
        }
        .build()
    }
}

//! The names of all repositories in memory, in blocks by the sequences of their tags.
//!
//! A tag that is set gets a sequence above all others, so new names are only ever appended. Deleted ones stay until a
//! search meets them, or until they are half of their repository's.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::sync::Arc;

use gossamer_oci::RepositoryName;
use gossamer_policy::Presentation;
use gossamer_registry::search::{Entry, Position, SLICE_TAGS, Scope, Summary};
use gossamer_registry::{Error, Registry};
use gossamer_server_gateway::gateway::Gateway;

use super::items::{self, Kind};
use super::lines::Lines;
use super::words::line;
use crate::content::{Place, shown_name};

const BYTES_MAX: usize = 512 << 20;
/// Beyond this, only small parts grow, so that one repository cannot take the room of all.
const SHARED_BYTES_MAX: usize = 448 << 20;
const SMALL_PART_BYTES: usize = 1 << 20;
const SMALL_BLOCK_BYTES: usize = 32 << 10;

/// Short names come first, as the closer matches.
type Key = (usize, RepositoryName);

#[derive(Default)]
pub(super) struct Index {
    position: Option<Position>,
    parts: BTreeMap<Key, Part>,
    /// By plugin, the last that was known. Its records stay hidden while it has none.
    presentations: BTreeMap<String, Option<Arc<Presentation>>>,
    bytes: usize,
}

/// One repository of the registry.
pub(super) struct Part {
    pub(super) place: Place,
    /// Of the repository's name.
    pub(super) line: String,
    /// The oldest first, without gaps.
    pub(super) blocks: Vec<Block>,
    summary: Summary,
    is_content: bool,
}

pub(super) struct Block {
    pub(super) range: Range<u64>,
    tags: usize,
    lines: Box<[(Kind, Lines)]>,
}

fn key(stored: &RepositoryName) -> Key {
    (stored.as_str().len(), stored.clone())
}

// === impl Index ===

impl Index {
    /// Finds out which repositories there are, and which have new names.
    pub(super) async fn refresh(&mut self, gateway: &Gateway) -> Result<(), Error> {
        let wants_all = self.parts.values().any(|part| !part.summary.is_listed);
        let changes = gateway.registry.changes(self.position.clone(), wants_all).await?;
        let mut before =
            if changes.scope == Scope::Changed { BTreeMap::new() } else { mem::take(&mut self.parts) };
        for summary in changes.repositories {
            let key = key(&summary.name);
            let known = self.parts.remove(&key).or_else(|| before.remove(&key));
            if summary.has_manifests {
                let part = match known.filter(|_| changes.scope != Scope::Anew) {
                    Some(part) => part.changed(summary),
                    None => Part::new(self.place(gateway, &summary.name), summary),
                };
                self.parts.insert(key, part);
            }
        }
        self.position = Some(changes.position);
        self.follow_presentations(gateway);
        self.bytes = self.parts.values().flat_map(|part| &part.blocks).map(Block::bytes).sum();
        Ok(())
    }

    fn place(&mut self, gateway: &Gateway, stored: &RepositoryName) -> Place {
        let mut place = Place::of(gateway, stored.clone());
        if let Some(plugin) = &place.plugin {
            place.presentation =
                self.presentations.entry(plugin.clone()).or_insert(place.presentation).clone();
        }
        place
    }

    /// Another version of a plugin may show other names.
    fn follow_presentations(&mut self, gateway: &Gateway) {
        let snapshot = gateway.directory.snapshot();
        for part in self.parts.values_mut().filter(|part| part.place.plugin.is_none()) {
            // The part was stored before its plugin joined.
            if let Some(plugin) = snapshot.plugin_of_path(&part.place.stored) {
                self.presentations.entry(plugin.to_string()).or_default();
                *part = Part::new(Place::of(gateway, part.place.stored.clone()), part.summary.clone());
            }
        }
        for (plugin, known) in &mut self.presentations {
            let Some(active) = gateway.presentation(plugin) else { continue };
            if known.as_ref() == Some(&active) {
                continue;
            }
            *known = Some(active);
            for part in self.parts.values_mut().filter(|part| part.place.plugin.as_ref() == Some(plugin)) {
                *part = Part::new(
                    Place { presentation: known.clone(), ..part.place.clone() },
                    part.summary.clone(),
                );
            }
        }
    }

    pub(super) fn part(&self, stored: &RepositoryName) -> Option<&Part> {
        self.parts.get(&key(stored)).filter(|part| part.is_content)
    }

    /// The parts with content whose names have one of these beginnings.
    pub(super) fn parts(&mut self, prefixes: &[String]) -> Vec<&mut Part> {
        let is_below =
            |part: &Part| prefixes.iter().any(|prefix| part.place.stored.as_str().starts_with(prefix));
        self.parts.values_mut().filter(|part| part.is_content && is_below(part)).collect()
    }

    /// The parts that lack names. Those that lack few come first, so that they do not wait for a large one.
    pub(super) fn behind(&self) -> Vec<RepositoryName> {
        let mut parts: Vec<_> = self.parts.values().filter(|part| part.is_behind()).collect();
        parts.sort_by_cached_key(|part| part.summary.tags.saturating_sub(part.tags()));
        parts.into_iter().map(|part| part.place.stored.clone()).collect()
    }

    /// Reads the next names of a part. False if there are none to be had, or there is no room for them.
    pub(super) async fn read_block(
        &mut self,
        registry: &Registry,
        stored: &RepositoryName,
    ) -> Result<bool, Error> {
        let Some(part) = self.parts.get_mut(&key(stored)) else { return Ok(false) };
        let Some(range) = part.unread().filter(|_| part.has_room(self.bytes)) else { return Ok(false) };
        let entries = registry.entries_by_sequence(stored, range.clone()).await?;
        self.bytes += part.append(range, &entries);
        if !part.has_room(self.bytes) {
            gossamer_server_base::warn!(
                bytes = self.bytes,
                repository = %stored,
                "The search has no room for more names, so its results are incomplete"
            );
        }
        Ok(true)
    }
}

// === impl Part ===

impl Part {
    pub(super) fn new(place: Place, summary: Summary) -> Self {
        Self {
            line: line(shown_name(&place.repository)),
            is_content: place.is_content(),
            blocks: Vec::new(),
            place,
            summary,
        }
    }

    pub(super) fn changed(mut self, summary: Summary) -> Self {
        if self.tags() / 2 > summary.tags {
            self.blocks.clear();
        }
        Self { summary, ..self }
    }

    fn has_room(&self, taken: usize) -> bool {
        let is_small = || self.blocks.iter().map(Block::bytes).sum::<usize>() < SMALL_PART_BYTES;
        taken < SHARED_BYTES_MAX || (taken < BYTES_MAX && is_small())
    }

    fn tags(&self) -> u64 {
        self.blocks.iter().map(|block| block.tags as u64).sum()
    }

    pub(super) fn is_behind(&self) -> bool {
        self.unread().is_some() || (self.is_content && !self.summary.is_listed)
    }

    /// A small last block is read again, so that single pushes do not leave many of them.
    pub(super) fn unread(&self) -> Option<Range<u64>> {
        let last = self.blocks.last();
        let read = last.map_or(0, |last| last.range.end);
        let is_small = |last: &&Block| last.tags < SLICE_TAGS && last.bytes() < SMALL_BLOCK_BYTES;
        let start = last.filter(is_small).map_or(read, |last| last.range.start);
        (self.is_content && read < self.summary.end).then_some(start..self.summary.end)
    }

    /// Takes the first slice of [`Self::unread`]. Returns by how many bytes the part has grown.
    pub(super) fn append(&mut self, range: Range<u64>, entries: &[Entry]) -> usize {
        let replaced = self.blocks.pop_if(|last| last.range.start == range.start);
        let mut block = Block::new(&self.place, range, entries);
        if let Some(last) = entries.last().filter(|_| block.tags >= SLICE_TAGS) {
            block.range.end = last.sequence + 1;
        }
        let growth = block.bytes().saturating_sub(replaced.as_ref().map_or(0, Block::bytes));
        self.blocks.push(block);
        growth
    }
}

// === impl Block ===

impl Block {
    pub(super) fn new(place: &Place, range: Range<u64>, entries: &[Entry]) -> Self {
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        let mut groups = BTreeSet::new();
        for item in items::of(place, entries).iter().rev() {
            let description = item.description().filter(|_| item.kind == Kind::Description);
            if !item.kind.is_group() || groups.insert((&item.name, &item.version, description)) {
                lines.entry(item.kind).or_default().push((item.entry.sequence, item.line()));
            }
        }
        Self {
            range,
            tags: entries.chunk_by(|one, other| one.tag == other.tag).count(),
            lines: lines.into_iter().map(|(kind, lines)| (kind, Lines::new(&lines))).collect(),
        }
    }

    /// The newest first.
    pub(super) fn lines(&self, kind: Kind) -> Option<&Lines> {
        self.lines.iter().find(|(known, _)| *known == kind).map(|(_, lines)| lines)
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.lines.iter().map(|(_, lines)| lines.bytes()).sum::<usize>()
    }
}

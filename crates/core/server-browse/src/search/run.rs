//! One search: finds candidates in the index, checks the user's rights, and looks them up in the catalog.
//!
//! A match that the user may not pull counts towards no bound, or the answer would tell of it.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use gossamer_oci::RepositoryName;
use gossamer_registry::search::USES_MAX;
use gossamer_registry::{Error, Registry};
use gossamer_server_access::access::Principal;
use gossamer_server_gateway::gateway::Gateway;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::found::Found;
use super::index::{Block, Index, Part};
use super::items::{self, Item, Kind};
use super::lines::Needle;
use super::words::{DigestPrefix, Query, Rank};
use crate::content::Place;

/// A search reads new names for this long, but at least so many blocks: a slow disk alone makes no answer incomplete.
const CATCH_UP_MAX: Duration = Duration::from_millis(500);
const CATCH_UP_BLOCKS_MIN: usize = 64;

/// After this, a search looks into no further repository.
const TIME_MAX: Duration = Duration::from_secs(10);

/// The blocks with deleted names that one search reads again.
const REREADS_MAX: usize = 256;

/// For each match that is wanted, the repositories in which a digest is looked up. A base layer is in thousands.
const HOLDERS_PER_MATCH: usize = 2;

struct Run<'a> {
    gateway: &'a Gateway,
    registry: &'a Registry,
    principal: &'a Principal,
    query: &'a Query,
    prefixes: Vec<String>,
    rights: HashMap<RepositoryName, bool>,
    /// What has been looked up: kind, repository, line, and unless it is a group's, the sequence.
    seen: BTreeSet<(Kind, String, Vec<u8>, Option<u64>)>,
    rereads: usize,
    deadline: Instant,
    found: Found,
}

/// The names that one pass through a part looks for.
struct Pass<'a> {
    kind: Kind,
    rank: Rank,
    needles: Vec<&'a Needle>,
}

pub(super) async fn search(
    gateway: &Gateway,
    principal: &Principal,
    index: &mut Index,
    query: &Query,
    found: Found,
) -> Result<Found, Error> {
    let mut run = Run {
        gateway,
        registry: &gateway.registry,
        principal,
        query,
        prefixes: gateway.access.pull_prefixes(principal),
        rights: HashMap::new(),
        seen: BTreeSet::new(),
        rereads: 0,
        deadline: Instant::now() + TIME_MAX,
        found,
    };
    index.refresh(gateway).await?;
    run.catch_up(index).await?;
    let mut unread = BTreeSet::new();
    if let Some(digest) = &query.digest {
        unread = run.digests(index, digest).await?;
    }
    if query.digest.as_ref().is_none_or(|digest| digest.algorithm.is_none()) {
        let mut parts = index.parts(&run.prefixes);
        run.repositories(&parts).await;
        let wants_versions = query.names_version() || run.found.only.is_some();
        for kind in [Kind::Package, Kind::Description, Kind::Version, Kind::Tag, Kind::File] {
            if run.found.wants(kind) && (kind != Kind::Version || wants_versions) {
                run.names(&mut parts, kind).await?;
            }
        }
    }
    unread.into_iter().for_each(|kind| run.found.cut(kind));
    Ok(run.found)
}

// === impl Run ===

impl Run<'_> {
    async fn is_visible(&mut self, place: &Place) -> bool {
        if !self.prefixes.iter().any(|prefix| place.stored.as_str().starts_with(prefix)) {
            return false;
        }
        if let Some(known) = self.rights.get(&place.stored) {
            return *known;
        }
        let has_time = Instant::now() < self.deadline;
        let answer = if has_time { place.is_visible(self.gateway, self.principal).await } else { None };
        self.found.is_incomplete |= answer.is_none();
        let is_visible = answer == Some(true);
        self.rights.insert(place.stored.clone(), is_visible);
        is_visible
    }

    async fn catch_up(&mut self, index: &mut Index) -> Result<(), Error> {
        let deadline = Instant::now() + CATCH_UP_MAX;
        let may_read = |blocks| blocks < CATCH_UP_BLOCKS_MIN || Instant::now() < deadline;
        let mut blocks = 0;
        for stored in index.behind() {
            let Some(part) = index.part(&stored) else { continue };
            if !self.is_visible(&part.place).await {
                continue;
            }
            while may_read(blocks) && index.read_block(self.registry, &stored).await? {
                blocks += 1;
            }
            self.found.is_incomplete |= index.part(&stored).is_some_and(Part::is_behind);
            if self.found.is_incomplete && !may_read(blocks) {
                break;
            }
        }
        Ok(())
    }

    async fn repositories(&mut self, parts: &[&mut Part]) {
        let words: Vec<_> = self.query.words.iter().collect();
        let mut ranked: Vec<_> =
            parts.iter().filter_map(|part| Some((Rank::of(&part.line, &words)?, &part.place))).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut added = BTreeSet::new();
        for (rank, place) in ranked {
            if self.found.wants(Kind::Repository)
                && !added.contains(&place.repository)
                && self.is_visible(place).await
            {
                self.found.add(rank, place, None);
                added.insert(&place.repository);
            }
        }
    }

    /// There is a pass for each rank, so the best of a million matches are found without ranking them all.
    async fn names(&mut self, parts: &mut [&mut Part], kind: Kind) -> Result<(), Error> {
        let query = self.query;
        let mut candidates = Vec::new();
        for part in parts {
            if part.blocks.iter().any(|block| block.lines(kind).is_some()) {
                let words = query.within(&part.line);
                let pass = Pass { kind, rank: Rank::Anywhere, needles: Rank::Anywhere.needles(&words) };
                if pass.finds_any(part).await {
                    candidates.push((part, words));
                }
            }
        }
        // Within a sentence, a few letters would match too much.
        let ranks: &[Rank] = if kind == Kind::Description { &[Rank::Beginning] } else { &Rank::ALL };
        for &rank in ranks {
            for (part, words) in &mut candidates {
                let pass = Pass { kind, rank, needles: rank.needles(words) };
                self.part(part, &pass).await?;
                if !self.found.wants(kind) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    async fn part(&mut self, part: &mut Part, pass: &Pass<'_>) -> Result<(), Error> {
        let place = &part.place;
        for block in part.blocks.iter_mut().rev() {
            consume_budget().await;
            if !pass.finds(block) {
                continue;
            }
            if !self.found.wants(pass.kind) || !self.is_visible(place).await {
                break;
            }
            while !self.block(place, block, pass).await? {
                if self.rereads == REREADS_MAX {
                    self.found.is_incomplete = true;
                    return Ok(());
                }
                self.rereads += 1;
                let entries = self.registry.entries_by_sequence(&place.stored, block.range.clone()).await?;
                *block = Block::new(place, block.range.clone(), &entries);
            }
        }
        Ok(())
    }

    /// False if a name of the block has been deleted.
    async fn block(&mut self, place: &Place, block: &Block, pass: &Pass<'_>) -> Result<bool, Error> {
        let Pass { kind, rank, .. } = *pass;
        let Some(lines) = block.lines(kind) else { return Ok(true) };
        for (sequence, line) in lines.matching(&pass.needles) {
            let key = (kind, place.repository.clone(), line.to_vec(), (!kind.is_group()).then_some(sequence));
            if self.seen.contains(&key) {
                continue;
            }
            let entries = self.registry.entries_by_sequence(&place.stored, sequence..sequence + 1).await?;
            let mut items = items::of(place, &entries);
            items.retain(|item| item.kind == kind && item.line().as_bytes() == line);
            if items.is_empty() {
                return Ok(false);
            }
            items.iter().for_each(|item| self.found.add(rank, place, Some(item)));
            self.seen.insert(key);
            if !self.found.wants(kind) {
                break;
            }
        }
        Ok(true)
    }

    /// Returns the kinds that may have more matches than were read.
    async fn digests(&mut self, index: &Index, prefix: &DigestPrefix) -> Result<BTreeSet<Kind>, Error> {
        let words: Vec<_> =
            self.query.words.iter().map(|word| &word.text).filter(|text| **text != prefix.digits).collect();
        let mut holders = Vec::new();
        for prefix in prefix.with_algorithms() {
            let found = self.registry.digests_by_prefix(prefix).await?;
            holders.extend(
                found.into_iter().filter_map(|(stored, digest)| Some((index.part(&stored)?, digest))),
            );
        }
        holders.sort_by_cached_key(|(part, _)| {
            (words.iter().filter(|word| !part.line.contains(**word)).count(), part.place.stored.clone())
        });
        let mut unread = BTreeSet::new();
        let mut lookups = 0..HOLDERS_PER_MATCH * self.found.limit;
        for (Part { place, line, .. }, digest) in holders {
            let (usual, other) = if place.plugin.is_some() {
                (Kind::File, Kind::Version)
            } else {
                (Kind::Tag, Kind::Manifest)
            };
            let kind = self.found.only.unwrap_or(usual);
            let is_wanted = self.found.wants(kind) || self.found.wants(other);
            let is_settled = !is_wanted || (lookups.is_empty() && unread.contains(&kind));
            if is_settled || !self.is_visible(place).await {
                continue;
            }
            if lookups.next().is_none() {
                unread.insert(kind);
                continue;
            }
            let entries = self.registry.entries_by_digest(place.stored.clone(), digest.clone()).await?;
            unread.extend((entries.len() == USES_MAX).then_some(kind));
            for item in items::of(place, &entries).iter().filter(|item| has_digest(item, &digest)) {
                if words.iter().all(|word| line.contains(*word) || item.line().contains(*word)) {
                    self.found.add(Rank::Whole, place, Some(item));
                }
            }
        }
        Ok(unread)
    }
}

/// The item's manifest has the digest or names it, but perhaps for another of its files.
fn has_digest(item: &Item<'_>, digest: &str) -> bool {
    match item.kind {
        Kind::Tag | Kind::Manifest => true,
        Kind::File | Kind::Version => {
            item.entry.manifest == digest
                || item.entry.file.as_ref().is_some_and(|file| file.digest == digest)
        }
        Kind::Repository | Kind::Package | Kind::Description => false,
    }
}

// === impl Pass ===

impl Pass<'_> {
    fn finds(&self, block: &Block) -> bool {
        block.lines(self.kind).is_some_and(|lines| lines.matching(&self.needles).next().is_some())
    }

    async fn finds_any(&self, part: &Part) -> bool {
        for block in &part.blocks {
            consume_budget().await;
            if self.finds(block) {
                return true;
            }
        }
        false
    }
}

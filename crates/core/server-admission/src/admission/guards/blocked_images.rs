//! Finds the blocks of an image. A block of one image holds for its digests, in every repository of its guard.

use std::collections::BTreeSet;

use gossamer_guards::{Block, IMAGE};
use gossamer_oci::{Digest, RepositoryName, Tag};
use http::StatusCode;

use super::coverage::Coverage;
use super::{Guards, unread};
use crate::admission::artifact::find;
use crate::problem::Problem;

/// The indexes above one platform that are looked at.
const INDEXES_MAX: usize = 1000;

/// A block, and the beginning of the digest of an image that it names.
type Named = (Block, String);

impl Guards {
    /// `asked` are the tags under which the manifest is about to be served. A cache may not have stored them yet.
    pub(super) async fn blocks_of_image(
        &self,
        coverage: &Coverage,
        repository: &RepositoryName,
        digest: Digest,
        asked: &[Tag],
    ) -> Result<Vec<Block>, Problem> {
        let recorded = coverage.guards.iter().flat_map(|active| active.blocks_of_digest(&digest));
        let recorded: Vec<_> = recorded.cloned().collect();
        if !recorded.is_empty() {
            return Ok(recorded);
        }
        let layout = self.layout();
        // Nobody here decides what an upstream puts under a blocked tag, so a cache also goes on refusing the tag.
        let is_cache = layout.is_in_cache(repository.as_str());
        let goes_by_name = |block: &&Block| !block.names_digest() && (is_cache || block.digests.is_empty());
        // The same tag names another image in the target of a promotion than in its source.
        let is_source = |name: &String| {
            name == repository.as_str()
                || coverage.snapshot_sources().contains(name)
                || layout.group_of(name).is_some()
                || layout.is_in_cache(name)
        };
        let (source, target): (Vec<_>, Vec<_>) = coverage.repositories().into_iter().partition(is_source);
        let unresolved = coverage.guards.iter().flat_map(|active| &active.unresolved_digests);
        let mut named: Vec<Named> = unresolved.map(|block| (block.clone(), block.versions.clone())).collect();
        for names in [source, target] {
            let blocks: Vec<_> = image_blocks(coverage, &names).into_iter().filter(goes_by_name).collect();
            named.extend(self.named(&blocks, &names, digest, asked).await?);
        }
        if named.is_empty() {
            return Ok(Vec::new());
        }
        self.blocks_at_or_above(&named, repository, digest).await
    }

    /// What the blocks name in one repository, which has all these names.
    async fn named(
        &self,
        blocks: &[&Block],
        names: &[String],
        digest: Digest,
        asked: &[Tag],
    ) -> Result<Vec<Named>, Problem> {
        let mut named = Vec::new();
        for &block in blocks {
            let Ok(tag) = block.versions.parse::<Tag>() else {
                // The block is for all images.
                named.push((block.clone(), String::new()));
                continue;
            };
            named.extend(asked.contains(&tag).then(|| (block.clone(), digest.to_string())));
            for name in names.iter().filter_map(|name| name.parse().ok()) {
                let tagged = find(&self.registry, &name, tag.clone().into()).await?;
                named.extend(tagged.map(|tagged| (block.clone(), tagged.digest.to_string())));
            }
        }
        Ok(named)
    }

    /// The block of an index also holds for its platforms.
    async fn blocks_at_or_above(
        &self,
        named: &[Named],
        repository: &RepositoryName,
        image: Digest,
    ) -> Result<Vec<Block>, Problem> {
        let mut seen = BTreeSet::new();
        let mut open = vec![image];
        while let Some(digest) = open.pop() {
            let blocks = naming(named, digest);
            if !blocks.is_empty() {
                return Ok(blocks);
            }
            let indexes = self.registry.parents(repository, &digest, INDEXES_MAX).await.map_err(unread)?;
            open.extend(indexes.into_iter().filter(|index| seen.insert(*index)));
            if seen.len() >= INDEXES_MAX {
                let detail =
                    format!("guards cannot judge {image}, which {INDEXES_MAX} indexes list: delete some");
                return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail));
            }
        }
        Ok(Vec::new())
    }
}

/// Each once.
fn image_blocks<'a>(coverage: &'a Coverage, names: &[String]) -> Vec<&'a Block> {
    let mut blocks = Vec::new();
    for active in &coverage.guards {
        for (block, _) in names.iter().flat_map(|name| active.blocks(IMAGE, name)) {
            if !blocks.contains(&block) {
                blocks.push(block);
            }
        }
    }
    blocks
}

fn naming(named: &[Named], digest: Digest) -> Vec<Block> {
    let digest = digest.to_string();
    let mut blocks: Vec<_> = named
        .iter()
        .filter(|(_, beginning)| digest.starts_with(beginning))
        .map(|(block, _)| block.clone())
        .collect();
    blocks.dedup();
    blocks
}

//! Finds the blocks of an image. One that names a tag holds for the image that has the tag, under whatever name.

use std::collections::BTreeSet;

use gossamer_guards::{Block, IMAGE};
use gossamer_oci::{Digest, RepositoryName, Tag};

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
        // The same tag names another image in the target of a promotion than in its source.
        let layout = self.layout();
        let is_source = |name: &String| {
            name == repository.as_str()
                || coverage.snapshot_sources().contains(name)
                || layout.group_of(name).is_some()
                || layout.is_in_cache(name)
        };
        let (source, target): (Vec<_>, Vec<_>) = coverage.repositories().into_iter().partition(is_source);
        let mut named = self.named(coverage, &source, digest, asked).await?;
        named.extend(self.named(coverage, &target, digest, asked).await?);
        let own = naming(&named, digest);
        if named.is_empty() || !own.is_empty() || !asked.is_empty() {
            return Ok(own);
        }
        self.blocks_of_indexes(&named, repository, digest).await
    }

    /// The blocks of one repository, which has all these names.
    async fn named(
        &self,
        coverage: &Coverage,
        names: &[String],
        digest: Digest,
        asked: &[Tag],
    ) -> Result<Vec<Named>, Problem> {
        let mut named = Vec::new();
        for block in image_blocks(coverage, names) {
            let Ok(tag) = block.versions.parse::<Tag>() else {
                named.push((block.clone(), block.versions.trim_end_matches('*').to_owned()));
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

    /// A platform is served if it has a tag of its own, or if an index that is not blocked lists it.
    async fn blocks_of_indexes(
        &self,
        named: &[Named],
        repository: &RepositoryName,
        platform: Digest,
    ) -> Result<Vec<Block>, Problem> {
        let mut blocks = Vec::new();
        let mut seen = BTreeSet::new();
        let mut open = vec![platform];
        while let Some(digest) = open.pop().filter(|_| seen.len() < INDEXES_MAX) {
            let found = naming(named, digest);
            if !found.is_empty() {
                blocks = found;
                continue;
            }
            let indexes = self.registry.parents(repository, &digest, INDEXES_MAX).await.map_err(unread)?;
            if indexes.is_empty()
                || !self.registry.tags_of(repository, &digest).await.map_err(unread)?.is_empty()
            {
                return Ok(Vec::new());
            }
            open.extend(indexes.into_iter().filter(|index| seen.insert(*index)));
        }
        Ok(blocks)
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

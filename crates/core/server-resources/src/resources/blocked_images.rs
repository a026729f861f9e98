//! Records the digests of blocked images in their blocks, so that a block follows its image when a tag moves, and into
//! other repositories.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_guards::{Block, Guard, Scope};
use gossamer_node::Chain;
use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::Principal;
use gossamer_server_base::warn;
use tokio::time::sleep;

use super::state::{Kind, Record, State};
use super::writing::Writing;
use super::{Document, Error, Request, Resources};

/// How soon a block gets its digests if its image arrives later. It goes by the image's name until then.
const RETRY_EVERY: Duration = Duration::from_secs(2);

/// The manifests of one image. The block of a larger one keeps going by its name.
const MANIFESTS_MAX: usize = 1000;

impl Resources {
    /// Completes the blocks that come without digests. A file keeps those that the same block has already. Any other
    /// write blocks the image that has the tag now, in addition to those.
    pub(super) async fn with_blocked_digests(
        &self,
        wanted: &[Document],
        writing: Writing<'_>,
    ) -> Result<Vec<Document>, Error> {
        let state = self.refresh().await?;
        let mut documents = wanted.to_vec();
        for document in &mut documents {
            let Document::Guard(guard) = document else { continue };
            let Guard { name, blocks, .. } = &mut **guard;
            let stored = state.guard(name).map(|stored| stored.blocks.as_slice()).unwrap_or_default();
            for block in blocks.iter_mut().filter(|block| block.lacks_digests()) {
                let same = stored.iter().find(|other| other.is_same(block));
                block.digests = same.map(|same| same.digests.clone()).unwrap_or_default();
                if same.is_none() || !matches!(writing, Writing::Apply(_)) {
                    let found = self.find_digests(&state, name, block).await?;
                    block.digests.extend(found);
                }
            }
        }
        Ok(documents)
    }

    /// Never returns.
    pub async fn keep_recording_blocked_digests(self: Arc<Self>) {
        let mut has_failed = false;
        loop {
            sleep(RETRY_EVERY).await;
            let recorded = self.record_blocked_digests().await;
            if let (Err(error), false) = (&recorded, has_failed) {
                warn!(error = %Chain(error), "Cannot record the digests of blocked images, will try again");
            }
            has_failed = recorded.is_err();
        }
    }

    /// Completes the stored blocks whose image has arrived since, and those of releases that recorded no digests.
    pub(super) async fn record_blocked_digests(&self) -> Result<(), Error> {
        let state = self.in_force().0;
        for active in state.guards.all() {
            let name = &active.guard.name;
            let mut found = Vec::new();
            for block in active.guard.blocks.iter().filter(|block| block.lacks_digests()) {
                let digests = self.find_digests(&state, name, block).await?;
                if !digests.is_empty() {
                    found.push(Block { digests, ..block.clone() });
                }
            }
            if !found.is_empty() {
                self.store_digests(name, &found).await?;
            }
        }
        Ok(())
    }

    async fn store_digests(&self, name: &str, found: &[Block]) -> Result<(), Error> {
        self.change(Request::of(&Principal::Core), &|draft, _| {
            let Some(mut guard) = draft.view().state.guard(name).cloned() else { return Ok(()) };
            for block in guard.blocks.iter_mut().filter(|block| block.lacks_digests()) {
                if let Some(same) = found.iter().find(|other| other.is_same(block)) {
                    block.digests.clone_from(&same.digests);
                }
            }
            draft.set(Kind::Guard, name, Some(Record::Guard(Box::new(guard))));
            Ok(())
        })
        .await
        .map(drop)
    }

    /// Empty if the registry does not have the image.
    async fn find_digests(
        &self,
        state: &State,
        guard: &str,
        block: &Block,
    ) -> Result<BTreeSet<Digest>, Error> {
        if !may_look_into(state, guard, &block.package) {
            return Ok(BTreeSet::new());
        }
        for repository in places(state, &block.package) {
            if let Some(image) = self.find_image(&repository, block).await? {
                return self.with_platforms(&repository, image).await;
            }
        }
        Ok(BTreeSet::new())
    }

    async fn find_image(&self, repository: &RepositoryName, block: &Block) -> Result<Option<Digest>, Error> {
        if let Ok(reference) = block.versions.parse::<Reference>() {
            return Ok(self.find_manifest(repository, &reference).await?.map(|found| found.digest));
        }
        // Lists show only the beginning of a digest.
        let mut after = String::new();
        loop {
            let rows = self.registry.tag_rows(repository.clone(), after).await?;
            let Some(last) = rows.last() else { return Ok(None) };
            after = last.tag.to_string();
            if let Some(row) = rows.iter().find(|row| row.digest.to_string().starts_with(&block.versions)) {
                return Ok(Some(row.digest));
            }
        }
    }

    async fn with_platforms(
        &self,
        repository: &RepositoryName,
        image: Digest,
    ) -> Result<BTreeSet<Digest>, Error> {
        let mut digests = BTreeSet::from([image]);
        let mut open = vec![image];
        while let Some(digest) = open.pop() {
            let Some(stored) = self.find_manifest(repository, &digest.into()).await? else { continue };
            let platforms = stored.manifest.children().iter().map(|child| child.digest);
            open.extend(platforms.filter(|platform| digests.insert(*platform)));
            if digests.len() > MANIFESTS_MAX {
                return Ok(BTreeSet::new());
            }
        }
        Ok(digests)
    }

    pub(super) async fn find_manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<Arc<StoredManifest>>, Error> {
        use gossamer_registry::Error::{ManifestUnknown, NameUnknown};
        match self.registry.manifest(repository, reference).await {
            Ok(found) => Ok(Some(found)),
            Err(NameUnknown(_) | ManifestUnknown(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// A guard's readers see the digests, so only an administrator's guard gets those of a repository outside it.
fn may_look_into(state: &State, guard: &str, repository: &str) -> bool {
    if let Scope::Repository(own) = Scope::of(guard) {
        return own == repository;
    }
    let shares = state.shares();
    let Some(team) = Kind::Guard.team(guard, &shares) else { return true };
    state.is_administered(Kind::Guard, guard) || Kind::Repository.team(repository, &shares) == Some(team)
}

/// The repositories that can store the images of this name: a group's members in their order, and a cache's two spellings.
fn places(state: &State, name: &str) -> Vec<RepositoryName> {
    let names: Vec<String> = match state.layout.candidates(name) {
        Some(candidates) => candidates.all.iter().map(|member| member.repository.to_string()).collect(),
        None => vec![name.to_owned()],
    };
    let spellings =
        names.into_iter().flat_map(|name| [Some(name.clone()), state.layout.other_spelling(&name)]);
    spellings.flatten().filter_map(|name| name.parse().ok()).collect()
}

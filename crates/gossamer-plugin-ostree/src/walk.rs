//! Visits the objects below commits, several at a time whatever the shape of their trees.

use std::io;

use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::layout::name_tag;
use gossamer_sdk::sync::Inventory;

use crate::object::{self, Commit, Object};
use crate::refs::{self, Refs};
use crate::store::{AT_ONCE, Store};
use crate::summaries::Source as _;

/// Visits each object whose tag is not in `seen`, and adds that. `visit` returns the objects below one.
pub(crate) async fn walk<E: From<io::Error>, F: Future<Output = Result<Vec<Object>, E>>>(
    mut due: Vec<Object>,
    seen: &Inventory<()>,
    at_once: usize,
    visit: impl Fn(Object) -> F,
) -> Result<(), E> {
    let mut running = FuturesUnordered::new();
    loop {
        // The newest first, so that only the entries of a few directories wait.
        while running.len() < at_once
            && let Some(object) = due.pop()
        {
            let tag = name_tag(&object.path()).ok_or_else(|| io::Error::other("an object has no tag"))?;
            if seen.get(tag.as_str())?.is_none() {
                seen.insert(tag.as_str(), &())?;
                running.push(visit(object));
            }
        }
        let Some(below) = running.try_next().await? else { return Ok(()) };
        due.extend(below);
    }
}

/// Returns the commits of the refs, or fails if the repository lacks any of their objects.
pub(crate) async fn require_objects(
    store: &Store,
    refs: &Refs,
    seen: &Inventory<()>,
) -> Result<Vec<Commit>, ApiError> {
    let mut commits = Vec::new();
    for (path, id) in refs {
        let lacks = &|object: String| {
            ApiError::FailedPrecondition(format!(
                "the ref {} needs {object}, which is missing or damaged in {}. Check the repository that it came from with \
                 `ostree fsck`, and push that again",
                refs::name(path),
                store.repository
            ))
        };
        let commit = store.commit(*id).await?.ok_or_else(|| lacks(id.path("commit")))?;
        let visit = |object| async move { below(store, object).await?.ok_or_else(|| lacks(object.path())) };
        walk(commit.root.objects().into(), seen, AT_ONCE, visit).await?;
        commits.push(commit);
    }
    Ok(commits)
}

/// The objects directly below a stored one. None if that is missing or damaged.
pub(crate) async fn below(store: &Store, object: Object) -> Result<Option<Vec<Object>>, ApiError> {
    let path = object.path();
    Ok(match object {
        Object::Tree(id) => {
            store.read(&path).await?.filter(|tree| id.is_of(tree)).and_then(|tree| object::tree(&tree))
        }
        Object::Meta(_) | Object::File(_) => store.had(&path).await?.then(Vec::new),
    })
}

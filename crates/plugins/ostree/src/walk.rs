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
use crate::summaries::{Source as _, Summaries};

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

/// Fails if one of the refs that the summary does not list yet lacks an object.
pub(crate) async fn require_new_objects(store: &Store, mut refs: Refs) -> Result<(), ApiError> {
    let present = Summaries::read(store).await?;
    refs.retain(|path, id| present.refs().get(path) != Some(id));
    require_objects(store, &refs, &Inventory::new(store.context())?).await.map(drop)
}

/// Takes out the refs that lack an object, and returns a warning about them. Those in `known` are not checked, and a
/// ref falls back to its commit there.
pub(crate) async fn keep_complete(
    store: &Store,
    refs: &mut Refs,
    known: &Refs,
) -> Result<Option<String>, ApiError> {
    let mut seen = Inventory::new(store.context())?;
    let mut incomplete = Vec::new();
    for (path, id) in refs.clone() {
        if known.get(&path) == Some(&id) {
            continue;
        }
        match require_objects(store, &[(path.clone(), id)].into(), &seen).await {
            Err(ApiError::FailedPrecondition(_)) => {
                // It has directories whose walk did not end.
                seen = Inventory::new(store.context())?;
                refs.remove(&path);
                refs.extend(known.get(&path).map(|id| (path.clone(), *id)));
                incomplete.push(path);
            }
            outcome => drop(outcome?),
        }
    }
    Ok((!incomplete.is_empty()).then(|| {
        format!(
            "These refs lack objects in {}, and are left out: {}. Push them again, or DELETE them.",
            store.repository,
            refs::shown(&incomplete)
        )
    }))
}

/// The objects directly below a stored one. None if that is missing or damaged.
pub(crate) async fn below(store: &Store, object: Object) -> Result<Option<Vec<Object>>, ApiError> {
    let path = object.path();
    Ok(match object {
        Object::Tree(id) => {
            store.read(&path).await?.filter(|tree| id.is_of(tree)).and_then(|tree| object::tree(&tree))
        }
        // It may have been stored since the objects were listed.
        Object::Meta(_) | Object::File(_) => {
            (store.had(&path).await? || store.find(&path).await?.is_some()).then(Vec::new)
        }
    })
}

//! Calls the format, on threads that may block.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Shared;
use super::origin::{self, CallOrigin};
use super::store::Repository;
use crate::{Error, File, Format, Result};

/// Every closure has the same type for tokio, so that its tasks are compiled once.
pub(super) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> impl Future<Output = Result<T>> + Send {
    let (sender, result) = oneshot::channel();
    let work: Box<dyn FnOnce() + Send> = Box::new(move || drop(sender.send(work())));
    drop(tokio::task::spawn_blocking(work));
    async { result.await.map_err(|_| Error::internal("the format has crashed; see the plugin's log"))? }
}

impl Shared {
    pub(super) async fn call<T: Send + 'static>(
        &self,
        function: impl FnOnce(&dyn Format) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let format = Arc::clone(&self.format);
        let called_for = CallOrigin::current();
        blocking(move || origin::sync_scope(called_for, || function(&*format))).await
    }

    /// Like [`call`](Self::call), for work that is not always part of a client's request.
    pub(super) async fn call_in<T: Send + 'static>(
        &self,
        repository: &Repository,
        function: impl FnOnce(&dyn Format) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let called_for =
            CallOrigin::current().unwrap_or_else(|| CallOrigin::Repository(repository.to_string()));
        origin::scope(Some(called_for), self.call(function)).await
    }

    /// A package as the format writes it, from what a user has typed.
    pub(super) fn spelled(&self, name: &str) -> String {
        if self.description.folds_names { name.to_lowercase().replace('_', "-") } else { self.in_case(name) }
    }

    /// A name or a version that a user has typed, in the format's case.
    pub(super) fn in_case(&self, typed: &str) -> String {
        if self.description.ignores_case { typed.to_lowercase() } else { typed.to_owned() }
    }

    /// Whether `PACKAGE` or `PACKAGE@VERSION`, as a user has typed it, names the file.
    pub(super) fn is_named(&self, pattern: &str, file: &File) -> bool {
        let pattern = self.in_case(pattern);
        let (packages, versions) = crate::rules::split_version(&pattern);
        crate::rules::matches(&self.spelled(packages), &file.package)
            && versions.is_none_or(|versions| {
                crate::rules::matches(versions, &file.version)
                    || file.is_of(versions)
                    || (self.is_embedded() && self.is_same_version(versions, &file.version))
            })
    }
}

/// The position of each version in the format's order.
pub(super) fn ranks(format: &dyn Format, mut versions: BTreeSet<&str>) -> Result<HashMap<String, usize>> {
    versions.remove("");
    let given = versions.iter().map(ToString::to_string).collect();
    let sorted = if versions.len() > 1 { format.sort(given)? } else { given };
    let ranks: HashMap<_, _> = sorted.into_iter().zip(0..).collect();
    match versions.iter().find(|version| !ranks.contains_key(**version)) {
        Some(lost) => Err(Error::internal(format!("the format's sort has lost the version {lost}"))),
        None => Ok(ranks),
    }
}

/// In the order of an index.
pub(super) fn sort(format: &dyn Format, files: &mut [File]) -> Result<()> {
    let ranks = ranks(format, files.iter().map(|file| file.version.as_str()).collect())?;
    files.sort_by_cached_key(|file| (file.package.clone(), ranks.get(&file.version), file.name.clone()));
    Ok(())
}

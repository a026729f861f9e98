//! Says why the registry has refused a commit in the terms of the commit: by files, not by manifests and tags.

use gossamer_oci::files::{Change, Commit, Expected, PutFile, Unmet};
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::Error;
use gossamer_registry::files::FileError;

use crate::http::v2::Call;
use crate::http::v2::error::Failure;
use crate::http::v2::guards::pushes;

pub(super) async fn of(
    call: &Call<'_>,
    repository: &RepositoryName,
    commit: &Commit,
    error: FileError,
) -> Failure {
    let error = match error {
        FileError::Registry(error) => error,
        FileError::Unmet(unmet) => return Failure::Unmet(unmet.clone(), reason(commit, &unmet)),
        FileError::Incomplete(_) | FileError::TooSlow => return error.into(),
    };
    if let Error::BlobUnknown(digest) | Error::ManifestBlobUnknown(digest) = &error {
        let Some(PutFile { name, from, .. }) = puts_of(commit, digest).next() else {
            return Failure::NoContent(format!("the source of a copy lacks its content {digest}"));
        };
        let place = from.as_ref().unwrap_or(repository);
        return Failure::NoContent(format!(
            "the content of {name:?} is not stored in {place}: store {digest} first"
        ));
    }
    if let Error::ManifestBlobSize { digest, stated, actual } = &error
        && let Some(PutFile { name, .. }) = puts_of(commit, digest).find(|put| put.size == *stated)
    {
        return Failure::Invalid(format!("the content of {name:?} has {actual} bytes, not {stated}"));
    }
    pushes::not_stored(call, repository, error).await
}

fn puts_of<'a>(commit: &'a Commit, digest: &'a Digest) -> impl Iterator<Item = &'a PutFile> {
    let puts = commit
        .changes
        .iter()
        .filter_map(|change| if let Change::Put(put) = change { Some(put) } else { None });
    puts.filter(move |put| put.digest == *digest)
}

fn reason(commit: &Commit, unmet: &Unmet) -> String {
    if let Unmet::Revision(Some(package)) = unmet {
        return format!("the revision of the package {package:?} is outdated; list its files again");
    }
    let change = if let Unmet::Change(position) = unmet { commit.changes.get(*position) } else { None };
    match change.map(|change| (change.name(), change.expected())) {
        Some((name, Some(Expected::Absent))) => format!("the file {name:?} exists"),
        Some((name, Some(Expected::AbsentOrSame))) => format!("the file {name:?} exists with other content"),
        Some((name, Some(Expected::Present))) => format!("there is no file {name:?}"),
        Some((name, _)) => format!("the file {name:?} has changed"),
        None => "the revision of the repository is outdated; list its files again".to_owned(),
    }
}

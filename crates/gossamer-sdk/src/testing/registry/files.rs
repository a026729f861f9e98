//! The calls for files, answered from the manifests in memory.

use std::collections::BTreeSet;

use axum::Json;
use axum::body::to_bytes;
use axum::extract::{Path, Query as Parameters, Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use gossamer_events::Action;
use gossamer_oci::files::check::Growth;
use gossamer_oci::files::released::Released;
use gossamer_oci::files::survey::{Survey, Surveyed};
use gossamer_oci::files::{
    CALLS_HEADER, Change, Commit, Committed, Expected, File, List, Package, Query, Source, Unmet,
};
use gossamer_oci::{Digest, Tag};
use time::OffsetDateTime;

use super::{Contents, Registry, parsed};
use crate::client::SEQUENCE_HEADER;

type Refusal = (StatusCode, String);

/// The parameters that make a GET one of a single file, or a survey.
#[derive(serde::Deserialize)]
struct Selection {
    tag: Option<Tag>,
    name: Option<String>,
    survey: Option<String>,
}

/// A tag with its manifest before and after a commit.
struct Write {
    tag: Tag,
    before: Option<Bytes>,
    after: Option<Bytes>,
}

/// The last list, so that its next page does not parse every manifest again.
#[derive(Debug, Default)]
pub(super) struct Listed {
    /// The tags and manifests that it was made from.
    manifests: Vec<(String, Bytes)>,
    files: Vec<File>,
}

pub(super) async fn answer(
    State(registry): State<Registry>,
    Path(repository): Path<String>,
    request: Request,
) -> Response {
    let answer = if request.uri().query() == Some("check=true") {
        Ok(Json(Growth::new()).into_response()) // there are neither rights nor quotas here
    } else if request.uri().query().is_some_and(|query| query.starts_with("released=")) {
        Ok(Json(Vec::<Released>::new()).into_response()) // nothing outlasts a file here
    } else if request.method() == Method::POST {
        commit(&registry, &repository, request).await
    } else if request.uri().query().is_some_and(|query| query.starts_with("subjects=")) {
        Ok(subjects(&registry.contents(), &repository, &super::after(&request, "after=")))
    } else {
        read(&mut registry.contents(), &repository, &request)
    };
    ([(CALLS_HEADER, "1")], answer).into_response()
}

fn subjects(contents: &Contents, repository: &str, last: &str) -> Response {
    let referrers = contents.referrers(repository);
    let mut all: BTreeSet<_> = referrers.iter().map(|(subject, _)| subject.to_string()).collect();
    all.retain(|subject| subject.as_str() > last);
    Json(all).into_response()
}

fn read(contents: &mut Contents, repository: &str, request: &Request) -> Result<Response, Refusal> {
    let Parameters(Selection { tag, name, survey }) =
        Parameters::try_from_uri(request.uri()).map_err(invalid)?;
    if let Some(survey) = survey {
        let Survey { repositories, packages } = serde_json::from_str(&survey).map_err(invalid)?;
        let answers = repositories.iter().map(|repository| {
            let revisions = packages
                .iter()
                .map(|package| revision(&files(contents, repository.as_str(), package.as_ref())));
            Surveyed { may_pull: true, revisions: revisions.collect() }
        });
        return Ok(Json(answers.collect::<Vec<_>>()).into_response());
    }
    if let Some(tag) = tag {
        let file = contents
            .manifest(repository, tag.as_str())
            .and_then(|manifest| find(&tag, &manifest, name.as_deref()));
        return Ok(Json(file).into_response());
    }
    let Parameters(query) = Parameters::<Query>::try_from_uri(request.uri()).map_err(invalid)?;
    let mut files = files(contents, repository, query.package.as_ref());
    let revision = revision(&files);
    let is_after =
        |file: &File| query.after.as_ref().is_none_or(|after| file.cursor().parts() > after.parts());
    files.retain(|file| file.name.as_str().starts_with(&query.prefix) && is_after(file));
    let limit = query.limit.map_or(List::FILES_MAX, |limit| limit.get().min(List::FILES_MAX));
    let has_more = files.len() > limit;
    let files = files.into_iter().take(limit).cloned().collect();
    Ok(Json(List::new(files, revision, has_more)).into_response())
}

async fn commit(registry: &Registry, repository: &str, request: Request) -> Result<Response, Refusal> {
    let content = to_bytes(request.into_body(), Commit::BYTES_MAX).await.map_err(invalid)?;
    let commit = Commit::from_json(&content).map_err(invalid)?;
    if registry.keeps_all() && commit.changes.iter().any(|change| matches!(change, Change::Delete(_))) {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "deletes are turned off".to_owned()));
    }
    let writes = write(&mut registry.contents(), repository, &commit)?;
    let mut sequence = None;
    let mut committed = Committed::default();
    for Write { tag, before, after } in writes {
        let changed = before != after;
        committed.push(tag.clone(), after.as_deref().map(Digest::sha256), changed);
        let action = if after.is_some() { Action::ManifestPut } else { Action::TagDelete };
        if let Some(manifest) = after.or(before).filter(|_| changed) {
            sequence = Some(registry.commit(repository, action, Some(tag.as_str()), manifest).await);
        }
    }
    Ok((sequence.map(|sequence| [(SEQUENCE_HEADER, sequence.to_string())]), Json(committed)).into_response())
}

fn write(contents: &mut Contents, repository: &str, commit: &Commit) -> Result<Vec<Write>, Refusal> {
    let of_packages = commit.package_revisions.iter().map(|(package, expected)| (Some(package), expected));
    for (package, expected) in commit.revision.iter().map(|expected| (None, expected)).chain(of_packages) {
        if revision(&files(contents, repository, package)) != *expected {
            return Err(unmet(&Unmet::Revision(package.cloned())));
        }
    }
    let mut writes = Vec::new();
    for (position, (change, tag)) in commit.changes.iter().zip(commit.tags().map_err(invalid)?).enumerate() {
        let before = contents.manifest(repository, tag.as_str());
        let mut after = if let Change::Put(put) = change {
            if put.size != contents.blobs.get(&put.digest).map_or(0, Bytes::len) as u64 {
                return Err(invalid(format!("{} is not stored with this size", put.digest)));
            }
            Some(commit.manifest(put).map_err(invalid)?.into())
        } else if let Change::Copy(copy) = change {
            let source = contents.manifest(copy.from.as_str(), tag.as_str());
            let is_meant =
                |source: &Bytes| copy.manifest.is_none_or(|expected| expected == Digest::sha256(source));
            Some(source.filter(is_meant).ok_or_else(|| unmet(&Unmet::Source(position)))?)
        } else {
            None
        };
        let content = |manifest: &Option<Bytes>| {
            let files = derived(tag.as_str(), manifest.as_ref()?, |source| source.files())?;
            Some(files.into_iter().map(|file| (file.name, file.digest)).collect::<Vec<_>>())
        };
        if change.expected() == Some(Expected::AbsentOrSame) && content(&before) == content(&after) {
            after.clone_from(&before);
        } else if change
            .expected()
            .is_some_and(|expected| !expected.holds(before.as_deref().map(Digest::sha256)))
        {
            return Err(unmet(&Unmet::Change(position)));
        }
        writes.push(Write { tag, before, after });
    }
    contents.blobs.entry(Digest::sha256(b"")).or_default();
    for Write { tag, after, before: _ } in &writes {
        let key = (repository.to_owned(), tag.to_string());
        match after {
            Some(manifest) => contents.manifests.insert(key, manifest.clone()),
            None => contents.manifests.remove(&key),
        };
    }
    Ok(writes)
}

fn files<'a>(contents: &'a mut Contents, repository: &str, package: Option<&Package>) -> Vec<&'a File> {
    let manifests: Vec<_> =
        contents.of(repository, "").map(|(tag, manifest)| (tag.to_owned(), manifest.clone())).collect();
    if manifests != contents.listed.manifests {
        let all =
            manifests.iter().filter_map(|(tag, manifest)| derived(tag, manifest, |source| source.files()));
        let mut files: Vec<_> = all.flatten().collect();
        files.sort_by(|one, other| one.name.cmp(&other.name));
        contents.listed = Listed { manifests, files };
    }
    contents
        .listed
        .files
        .iter()
        .filter(|file| package.is_none() || file.package.as_ref() == package)
        .collect()
}

fn find(tag: &Tag, manifest: &Bytes, name: Option<&str>) -> Option<File> {
    derived(tag.as_str(), manifest, |source| source.find(name))?
}

fn derived<T>(tag: &str, content: &Bytes, derive: impl FnOnce(Source<'_>) -> T) -> Option<T> {
    let digest = Digest::sha256(content);
    Some(derive(Source {
        tag: &tag.parse().ok()?,
        digest,
        manifest: &parsed(content)?,
        time: OffsetDateTime::UNIX_EPOCH,
    }))
}

fn revision(files: &[&File]) -> Digest {
    let state: Vec<_> = files.iter().map(|file| format!("{} {}", file.tag, file.manifest)).collect();
    Digest::sha256(state.concat().as_bytes())
}

fn unmet(unmet: &Unmet) -> Refusal {
    let body =
        serde_json::json!({ "errors": [{ "message": "a precondition does not hold", "detail": unmet }] });
    (StatusCode::PRECONDITION_FAILED, body.to_string())
}

fn invalid(reason: impl ToString) -> Refusal {
    (StatusCode::BAD_REQUEST, reason.to_string())
}

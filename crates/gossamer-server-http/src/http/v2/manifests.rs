//! `/v2/<name>/manifests/<reference>`: reads, pushes and deletes manifests and tags.

use axum::response::{IntoResponse, Response};
use gossamer_events::Sequence;
use gossamer_oci::{Manifest, MediaType, Reference, RepositoryName, Tag};
use gossamer_registry::{Author, Error, PutManifest, Stored};
use gossamer_server_access::access::{Action, Missing, Principal, deferred};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, Method, StatusCode};

use super::body::RequestBody;
use super::error::Failure;
use super::headers::{DOCKER_CONTENT_DIGEST, OCI_SUBJECT, OCI_TAG, value};
use super::{Call, Target, admitted, conditions, snapshots};
use crate::deployers::{self, Deployment};
use crate::http::{author, content};

/// The maximum number of tags in one push by digest. The specification requires at least 10. Each is a row of the
/// transaction.
pub(super) const TAGS_MAX: usize = 100;

pub(super) async fn answer(
    call: &Call<'_>,
    repository: RepositoryName,
    reference: Reference,
    body: RequestBody,
) -> Result<Response, Failure> {
    match *call.method() {
        Method::GET | Method::HEAD => {
            call.require(Action::Pull, &repository).await?;
            let manifest = call.registry().manifest(&repository, &reference).await?;
            admitted::pull(call, &repository, &reference, &manifest).await?;
            Ok(content::manifest(call.method(), call.headers(), &manifest))
        }
        Method::PUT => put(call, checked(call, repository, reference, body).await?).await,
        Method::DELETE => {
            call.require_deletes("GET, HEAD, PUT")?;
            require_delete(call, &repository, &reference).await?;
            let sequence = match reference {
                Reference::Tag(tag) => call.registry().delete_tag(&repository, &tag, author(call)).await?,
                Reference::Digest(digest) => {
                    call.registry().delete_manifest(&repository, &digest, author(call)).await?
                }
            };
            let mut response = StatusCode::ACCEPTED.into_response();
            name_event(response.headers_mut(), call, sequence);
            Ok(response)
        }
        _ => Err(Failure::MethodNotAllowed { allow: "GET, HEAD, PUT, DELETE" }),
    }
}

async fn put(call: &Call<'_>, put: PutManifest) -> Result<Response, Failure> {
    let repository = put.repository.clone();
    let tags = put.tags.clone();
    // The plugin must find a record when it learns of the push. But a push that fails must replace none.
    let mut redeployed = None;
    if let Some(deployment) = Deployment::of_push(&put) {
        match Box::pin(deployment.recorded(call.registry())).await? {
            Some(_) => redeployed = Some(deployment),
            None => Box::pin(deployment.record(call.registry(), &user(call))).await?,
        }
    }
    let stored = match call.registry().put_manifest(put).await {
        Ok(stored) => stored,
        Err(error) => return Err(not_stored(call, &repository, error).await),
    };
    if let Some(deployment) = redeployed {
        Box::pin(deployment.record(call.registry(), &user(call))).await?;
    }
    let mut response = created(&repository, &stored, &tags);
    name_event(response.headers_mut(), call, stored.sequence);
    Ok(response)
}

/// Reads a push, and checks everything that the registry does not check itself.
pub(super) async fn checked(
    call: &Call<'_>,
    repository: RepositoryName,
    reference: Reference,
    body: RequestBody,
) -> Result<PutManifest, Failure> {
    require_push(call, &repository).await?;
    let content_type = content_type(call.headers())?;
    let tags = tags(call, &reference)?;
    let all: Vec<Tag> = reference.tag().into_iter().chain(&tags).cloned().collect();
    let kept = kept(call, &repository, &all).await?;
    let limit = call.registry().limits().manifest_bytes_max;
    if content_length(call.headers()).is_some_and(|length| length > limit as u64) {
        return Err(Failure::ManifestTooLarge { limit });
    }
    let content = body.collect(limit).await?;
    let put = PutManifest {
        repository,
        reference,
        tags,
        content_type,
        condition: conditions::of(call.headers()),
        kept,
        content,
        author: author(call),
    };
    require_content(call, &put).await?;
    Ok(put)
}

/// Checks that manifests may be pushed to the repository at all.
pub(super) async fn require_push(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    call.require(Action::Push, repository).await?;
    call.require_name(repository)?;
    snapshots::require_mutable(call, repository).await
}

/// Checks what depends on the manifest itself.
pub(super) async fn require_content(call: &Call<'_>, put: &PutManifest) -> Result<(), Failure> {
    require_deferred(call, put).await?;
    admitted::push(call, put).await
}

/// The policy can protect single tags. Deleting a manifest also deletes every tag that points at it, so all are
/// checked.
pub(super) async fn require_delete(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
) -> Result<(), Failure> {
    let tags = match reference {
        Reference::Tag(tag) => vec![tag.clone()],
        Reference::Digest(digest) => {
            call.require(Action::Delete, repository).await?;
            call.registry().tags_of(repository, digest).await?
        }
    };
    require_delete_tags(call, repository, &tags).await
}

pub(super) async fn require_delete_tags(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<(), Failure> {
    for tag in tags {
        call.refuse(call.check(Action::Delete, repository, Some(tag)).await).await?;
    }
    snapshots::require_mutable(call, repository).await
}

/// Returns the tags that the client may create but not move; the registry enforces this in the transaction. If the
/// client may only move tags, those that do not exist are refused.
pub(super) async fn kept(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<Vec<Tag>, Failure> {
    let mut kept = Vec::new();
    for tag in tags {
        let check = |action| call.check(action, repository, Some(tag));
        match (check(Action::Create).await, check(Action::Update).await) {
            (Ok(()), Ok(())) => {}
            (Ok(()), Err(_)) => kept.push(tag.clone()),
            (Err(missing), Ok(())) => {
                let reference = Reference::Tag(tag.clone());
                if call.registry().manifest(repository, &reference).await.is_err() {
                    return Err(call.refusal(missing).await);
                }
            }
            (Err(missing), Err(_)) => return Err(call.refusal(missing).await),
        }
    }
    Ok(kept)
}

/// Names the missing right if a tag was kept.
pub(super) async fn not_stored(call: &Call<'_>, repository: &RepositoryName, error: Error) -> Failure {
    let Error::TagKept(tag) = &error else { return error.into() };
    let refused = call.refuse(call.check(Action::Update, repository, Some(tag)).await).await;
    refused.err().unwrap_or_else(|| error.into())
}

/// Checks the rights for what a plugin will do later because of this manifest. No challenge can name them, since they
/// depend on the body, so they count whatever the scopes of the client's token are.
async fn require_deferred(call: &Call<'_>, put: &PutManifest) -> Result<(), Failure> {
    let PutManifest { repository, content, content_type, .. } = put;
    // The registry refuses what cannot be parsed.
    let manifest = repository.plugin().and_then(|_| Manifest::parse(content, content_type.as_ref()).ok());
    let Some(manifest) = manifest else { return Ok(()) };
    let user = user(call);
    let tags: Vec<Tag> = put.reference.tag().into_iter().chain(&put.tags).cloned().collect();
    for (affected, actions) in deferred::required(repository, &tags, &manifest)? {
        let mut lacking = Vec::new();
        for action in actions {
            if !call.holder_may(action, &affected).await {
                lacking.push(action);
            }
        }
        let purpose = "store settings by which a plugin changes it later, such as those of a mirror";
        let checked = Missing::unless_none(&user, &lacking, &affected);
        call.refuse(checked.map_err(|missing| Box::new(missing.needed_to(purpose)))).await?;
    }
    for project in deferred::deployed(&manifest).collect::<Vec<_>>() {
        let may_deploy = |who| call.state.guard.allows(who, Action::Push, Target::Deployment(&project));
        if !(may_deploy(call.principal).await && may_deploy(&user).await) {
            let missing = Missing { is_deploy: true, ..Missing::new(&user, Action::Push, Some(&project)) };
            return Err(call.refusal(Box::new(missing.needed_to("have a plugin run code"))).await);
        }
    }
    let is_owner = repository.plugin().is_some_and(|plugin| user == Principal::Plugin(plugin));
    if deployers::is_plugin_record(repository, &manifest)
        && !is_owner
        && !call.state.guard.allows(&user, Action::Administer, Target::Mesh).await
    {
        let missing = Missing::new(&user, Action::Administer, None);
        return Err(call.refusal(Box::new(missing.needed_to("store a record of the jobs plugin"))).await);
    }
    Ok(())
}

/// For whom the request is made, without the restrictions of a token.
fn user(call: &Call<'_>) -> Principal {
    call.delegated.map_or_else(|| call.principal.holder(), |delegated| delegated.user().clone())
}

/// Adds the event's sequence to the response, if the request changed anything.
pub(super) fn name_event(headers: &mut HeaderMap, call: &Call<'_>, sequence: Option<Sequence>) {
    author::name_event(headers, call.registry().log(), sequence);
}

fn created(repository: &RepositoryName, stored: &Stored, tags: &[Tag]) -> Response {
    let mut response = StatusCode::CREATED.into_response();
    let headers = response.headers_mut();
    headers.insert(LOCATION, value(format_args!("/v2/{repository}/manifests/{}", stored.digest)));
    headers.insert(DOCKER_CONTENT_DIGEST, value(stored.digest));
    headers.extend(stored.subject.map(|subject| (OCI_SUBJECT, value(subject))));
    for tag in tags {
        headers.append(OCI_TAG, value(tag));
    }
    response
}

/// The `?tag=` parameters. They apply only to a push by digest; a push by tag already names its tag.
fn tags(call: &Call<'_>, reference: &Reference) -> Result<Vec<Tag>, Failure> {
    if reference.tag().is_some() {
        return Ok(Vec::new());
    }
    if call.query.all("tag").count() > TAGS_MAX {
        return Err(Failure::TooManyTags);
    }
    call.query.all("tag").map(|tag| Ok(tag.parse()?)).collect()
}

fn content_type(headers: &HeaderMap) -> Result<Option<MediaType>, Failure> {
    let Some(value) = headers.get(CONTENT_TYPE) else { return Ok(None) };
    let text = value.to_str().map_err(|_| Failure::ContentType)?;
    text.parse().map(Some).map_err(|_| Failure::ContentType)
}

/// The length of the body, if the client sent it.
pub(super) fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// The author of the change, for the event.
pub(super) fn author(call: &Call<'_>) -> Author {
    author::of(call.principal, call.headers(), call.registry().log())
}

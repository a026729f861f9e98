//! `/v2/<name>/manifests/<reference>`: reads, pushes and deletes manifests and tags.

use axum::response::{IntoResponse, Response};
use gossamer_events::{Origin, Sequence, owner_key};
use gossamer_oci::{MediaType, Reference, RepositoryName, Tag};
use gossamer_registry::clean_up::calls::{PUSHED_HEADER, RESTORED_HEADER};
use gossamer_registry::premises::NO_RIVAL_HEADER;
use gossamer_registry::{Author, PutManifest, Replaced, Stored};
use gossamer_server_access::access::{Action, Principal};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderName, Method, StatusCode};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::body::RequestBody;
use super::error::Failure;
use super::guards::deletes::Extent;
use super::guards::pushes::{is_report, kept, not_stored, require_content, require_push_or_scanner};
use super::guards::{deletes, hiding, parts, pulls};
use super::headers::{DOCKER_CONTENT_DIGEST, OCI_SUBJECT, OCI_TAG, value};
use super::{Call, conditions, downloads, filling, records, scans};
use crate::deployers::{Deployer, Deployment};
use crate::http::author;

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
            parts::require_manifest(call, &repository, &reference).await?;
            let manifest = call.registry().manifest(&repository, &reference).await?;
            pulls::manifest(call, &repository, &reference, &manifest).await?;
            if records::wants_document(call)
                && let Some(document) =
                    Box::pin(records::document(call, (&repository, &reference), &manifest)).await?
            {
                return Ok(document);
            }
            let mut response = downloads::serve_manifest(call, &repository, &manifest);
            if let Some(tag) = reference.tag().filter(|_| call.headers().contains_key(PUSHED_HEADER)) {
                let pushed = call.registry().tag_time(&repository, tag).await?;
                let pushed = pushed.and_then(|time| time.format(&Rfc3339).ok());
                response
                    .headers_mut()
                    .extend(pushed.map(|time| (HeaderName::from_static(PUSHED_HEADER), value(time))));
            }
            Ok(response)
        }
        Method::PUT => match Box::pin(filling::cache(call, &repository)).await {
            Some(cache) => {
                Box::pin(filling::put_manifest(call, (&repository, &cache), &reference, body)).await
            }
            None => put_checked(call, checked(call, repository, reference, body).await?).await,
        },
        Method::DELETE => Box::pin(delete(call, &repository, &reference)).await,
        _ => Err(Failure::MethodNotAllowed { allow: "GET, HEAD, PUT, DELETE" }),
    }
}

async fn delete(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
) -> Result<Response, Failure> {
    deletes::manifest(call, repository, reference).await?;
    let extent = match (reference, call.query.get("if_tags")) {
        (Reference::Digest(digest), Some(tags)) => Extent::AsSeen { manifest: *digest, tags: tags.parse()? },
        (Reference::Tag(_), Some(_)) => return Err(Failure::Parameter("if_tags")),
        (_, None) => Extent::Content,
    };
    if call.query.get("replaced").is_some() {
        return forget_replaced(call, repository, reference).await;
    }
    let with_platforms = call.query.get("platforms").is_some_and(|value| value == "true");
    let delete = || {
        let deleting = async {
            match reference {
                Reference::Tag(tag) => call.registry().delete_tag(repository, tag, author(call)).await,
                Reference::Digest(digest) => {
                    call.registry().delete_image(repository, digest, with_platforms, author(call)).await
                }
            }
        };
        records::with_stubs(call, repository, deleting)
    };
    let sequence = deletes::commit(call, repository, extent, delete).await?;
    let mut response = StatusCode::ACCEPTED.into_response();
    name_event(response.headers_mut(), call, sequence);
    Ok(response)
}

/// Only a plugin knows that no client will still ask for an index that it has deleted.
async fn forget_replaced(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
) -> Result<Response, Failure> {
    let is_own = repository.plugin().is_some_and(|plugin| *call.user() == Principal::Plugin(plugin));
    match reference {
        Reference::Digest(digest) if is_own => call.registry().forget_replaced(repository, *digest).await?,
        Reference::Digest(_) | Reference::Tag(_) => return Err(Failure::Parameter("replaced")),
    }
    Ok(StatusCode::ACCEPTED.into_response())
}

/// Earlier settings and replaced files are of no use to anybody, and no list shows them. An image is still pulled by its
/// digest, runs of jobs name their deployment, and a plugin decides about its other manifests itself.
fn replaced(call: &Call<'_>, put: &PutManifest) -> Replaced {
    let is_settings =
        |tag| call.state.guard.access().is_some_and(|access| access.is_settings(&put.repository, tag));
    let is_by_user = matches!(put.author.origin, Origin::External { .. });
    if !call.state.settings.deletes || put.repository.plugin().is_none() || Deployment::of_push(put).is_some()
    {
        Replaced::Stays
    } else if put.tags.is_empty() && put.reference.tag().is_some_and(is_settings) {
        Replaced::Goes
    } else if is_by_user {
        Replaced::GoesIfFile
    } else {
        Replaced::Stays
    }
}

/// That keeps clean-ups from the manifest, so it counts only for those who could change their rule.
async fn is_restored(call: &Call<'_>, stored: &RepositoryName) -> bool {
    call.headers().contains_key(RESTORED_HEADER) && Box::pin(call.check_configure(stored)).await.is_ok()
}

async fn put_checked(call: &Call<'_>, checked: PutManifest) -> Result<Response, Failure> {
    // A plugin states its own condition, which only it can check again.
    if call.headers().contains_key(NO_RIVAL_HEADER) {
        return put(call, checked).await;
    }
    let repeat = || async {
        let mut again = checked.clone();
        require_push_or_scanner(call, &again.repository).await?;
        require_content(call, &mut again, None).await?;
        put(call, again).await
    };
    hiding::repeat_after_rival(put(call, checked.clone()).await, repeat).await
}

async fn put(call: &Call<'_>, put: PutManifest) -> Result<Response, Failure> {
    let repository = put.repository.clone();
    let tags = put.tags.clone();
    let dated = stated_time(call.headers())?.filter(|_| repository.plugin().is_none());
    let past = gossamer_registry::Past { dated, is_restored: is_restored(call, &repository).await };
    if let Some(resources) = records::resources(call)
        && call.headers().contains_key(RESTORED_HEADER)
    {
        let tightened = resources.tighten_to_ended_guard(owner_key(&repository), past.is_restored);
        Box::pin(tightened).await.map_err(records::failure)?;
    }
    if repository.plugin().is_some()
        && let Some(stored) = Box::pin(records::push(call, &put, past)).await?
    {
        return Ok(created(call, &repository, &stored, &tags));
    }
    let scan = Box::pin(scans::Push::of(call, &put)).await?;
    // The plugin must find a record when it learns of the push. But a push that fails must replace none.
    let mut redeployed = None;
    if let Some(deployment) = Deployment::of_push(&put) {
        let user = call.user().holder();
        let stamp = call
            .state
            .guard
            .deployer_stamp(&user, call.parts.extensions.get())
            .await
            .map_err(Failure::NotYet)?;
        let deployer = Deployer::now(user, stamp);
        match Box::pin(deployment.recorded(call.registry())).await? {
            Some(_) => redeployed = Some((deployment, deployer)),
            None => Box::pin(deployment.record(call.registry(), &deployer)).await?,
        }
    }
    let replaced = replaced(call, &put);
    let stored = match call.registry().push_manifest(put, past, replaced).await {
        Ok(stored) => stored,
        Err(error) => return Err(not_stored(call, &repository, error).await),
    };
    if let Some((deployment, deployer)) = redeployed {
        Box::pin(deployment.record(call.registry(), &deployer)).await?;
    }
    if let Some(scan) = scan {
        Box::pin(scan.replace_earlier(call, &repository, stored.digest)).await;
    }
    Ok(created(call, &repository, &stored, &tags))
}

/// Reads a push, and checks everything that the registry does not check itself.
pub(super) async fn checked(
    call: &Call<'_>,
    repository: RepositoryName,
    reference: Reference,
    body: RequestBody,
) -> Result<PutManifest, Failure> {
    let unless_report = require_push_or_scanner(call, &repository).await?;
    let content_type = content_type(call.headers())?;
    let tags = tags(call, &reference)?;
    let all: Vec<Tag> = reference.tag().into_iter().chain(&tags).cloned().collect();
    let kept = kept(call, &repository, &all).await?;
    let limit = call.registry().limits().manifest_bytes_max;
    if content_length(call.headers()).is_some_and(|length| length > limit as u64) {
        return Err(Failure::ManifestTooLarge { limit });
    }
    let content = body.collect(limit).await?;
    let mut put = PutManifest {
        repository,
        reference,
        tags,
        content_type,
        condition: conditions::of(call.headers()),
        kept,
        content,
        author: author(call),
    };
    if let Some(refusal) = unless_report
        && !is_report(call, &put).await
    {
        return Err(refusal);
    }
    require_content(call, &mut put, None).await?;
    Ok(put)
}

/// Adds the event's sequence to the response, if the request changed anything.
pub(super) fn name_event(headers: &mut HeaderMap, call: &Call<'_>, sequence: Option<Sequence>) {
    author::name_event(headers, call.registry().log(), sequence);
}

fn created(call: &Call<'_>, repository: &RepositoryName, stored: &Stored, tags: &[Tag]) -> Response {
    let mut response = StatusCode::CREATED.into_response();
    let headers = response.headers_mut();
    headers.insert(LOCATION, value(format_args!("/v2/{repository}/manifests/{}", stored.digest)));
    headers.insert(DOCKER_CONTENT_DIGEST, value(stored.digest));
    headers.extend(stored.subject.map(|subject| (OCI_SUBJECT, value(subject))));
    for tag in tags {
        headers.append(OCI_TAG, value(tag));
    }
    name_event(headers, call, stored.sequence);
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

fn stated_time(headers: &HeaderMap) -> Result<Option<OffsetDateTime>, Failure> {
    let Some(stated) = headers.get(PUSHED_HEADER) else { return Ok(None) };
    let time = stated.to_str().ok().and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
    time.map(Some).ok_or_else(|| {
        Failure::Invalid(format!("{PUSHED_HEADER} must be a time such as 2024-05-01T12:00:00Z"))
    })
}

pub(super) fn content_type(headers: &HeaderMap) -> Result<Option<MediaType>, Failure> {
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

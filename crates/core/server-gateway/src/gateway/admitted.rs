//! Asks admission and the minimum age, if there are any, about the blob that a router has chosen.

use gossamer_events::owner_key;
use gossamer_oci::{Digest, PluginName, Reference, RepositoryName, Tag};
use gossamer_policy::{Answer, Decision, Lookup, Trail};
use gossamer_registry::Error;
use gossamer_server_access::access::Action;
use http::request::Parts;
use http::{Method, StatusCode};

use super::Gateway;
use super::record_builder::RecordBuilder;
use crate::admission::guards::Through;
use crate::admission::{Admission, BlobQuestion, Question};
use crate::responses::problem::Problem;
use crate::withholding::Withholding;

pub(super) async fn check(
    gateway: &Gateway,
    record: &mut RecordBuilder,
    head: &Parts,
    plugin: &PluginName,
    trail: &Trail,
) -> Result<(), Problem> {
    check_age(gateway, head, plugin, trail).await?;
    check_blob(gateway, record, head, trail).await
}

/// A format's own router knows what its repositories withhold. That of another plugin does not.
async fn check_age(
    Gateway { registry, access, .. }: &Gateway,
    head: &Parts,
    plugin: &PluginName,
    trail: &Trail,
) -> Result<(), Problem> {
    let Decision::Blob { repository, digest, .. } = &trail.decision else { return Ok(()) };
    if repository.plugin().as_ref() == Some(plugin) {
        return Ok(());
    }
    let principal = super::access::principal(head)?;
    Box::pin(Withholding::require_blob(access, registry, principal, repository, digest)).await
}

/// For a file that the core serves in the plugin's place. If a member has it, the guards of the group `key` apply too.
pub(super) fn note_group(head: &mut Parts, key: Option<&str>, trail: &Trail) {
    if let Decision::Blob { repository, .. } = &trail.decision
        && let Some(Ok(group)) = key.filter(|key| *key != owner_key(repository)).map(str::parse)
    {
        head.extensions.insert(Through(group));
    }
}

/// Downloading a file is a pull of the manifest in which the router found it.
async fn check_blob(
    Gateway { registry, access, .. }: &Gateway,
    record: &mut RecordBuilder,
    head: &Parts,
    trail: &Trail,
) -> Result<(), Problem> {
    let Decision::Blob { repository, digest, .. } = &trail.decision else { return Ok(()) };
    let principal = super::access::principal(head)?;
    let Some(admission) = Admission::for_pulls(head, principal) else { return Ok(()) };
    if !admission.applies_to(head, repository).await {
        return Ok(());
    }
    // Clients ask whether a file is there before they upload or delete it.
    let holder = principal.holder();
    let may = |action| access.may(&holder, action, repository);
    if head.method == Method::HEAD && (may(Action::Push).await || may(Action::Delete).await) {
        return Ok(());
    }
    let mut refuse = |refusal| {
        if !record.is_dry_run() {
            admission.count(&refusal);
        }
        record.not_admitted(refusal)
    };
    let mut is_judged = false;
    for (reference, tag) in sources(trail, repository, digest) {
        let manifest = registry.manifest(repository, &reference).await.map_err(|error| {
            let is_gone = matches!(error, Error::NameUnknown(_) | Error::ManifestUnknown(_));
            if is_gone { changed() } else { Problem::of_registry(&error, "cannot read the file") }
        })?;
        if manifest.manifest.blobs().chain(manifest.manifest.layers()).all(|blob| blob.digest != *digest) {
            // A tag that has moved names another artifact than the one that would be served.
            if reference.tag().is_some() {
                return Err(changed());
            }
            continue;
        }
        let question = Question {
            principal,
            action: Action::Pull,
            repository,
            tags: tag.as_slice(),
            manifest: &manifest,
        };
        admission.check(head, question).await.map_err(&mut refuse)?;
        is_judged = true;
    }
    if is_judged {
        return Ok(());
    }
    // The router has the digest from elsewhere, such as the path.
    let question = BlobQuestion { principal, repository, digest, may_push: false };
    admission.check_blob(head, question).await.map_err(refuse)
}

/// The manifests of `repository` that the router looked into and that may have the blob, with their tags.
pub(super) fn sources(
    trail: &Trail,
    repository: &RepositoryName,
    blob: &Digest,
) -> Vec<(Reference, Option<Tag>)> {
    let here = trail.lookups.iter().filter(|(lookup, _)| lookup.repository() == repository);
    let sources = here.filter_map(|pair| match pair {
        (Lookup::BlobDigest { reference, .. }, Answer::BlobDigest(Some(found))) if found.digest == *blob => {
            Some((reference.reference.clone(), reference.reference.tag().cloned()))
        }
        (Lookup::Manifest { reference }, Answer::Manifest(Some(found))) => {
            Some((Reference::Digest(found.digest), reference.reference.tag().cloned()))
        }
        _ => None,
    });
    sources.collect()
}

fn changed() -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "the file has just been changed: try again")
}

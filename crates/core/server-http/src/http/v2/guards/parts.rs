//! The guards of what a plugin declares of its parts, for all but that plugin, which checks its own requests.
//!
//! New files, the same file again, attachments and deletes pass, because an import and a restore are ordinary pushes.

mod published;

use std::sync::Arc;

use gossamer_oci::{Digest, Manifest, Reference, RepositoryName, Tag};
use gossamer_policy::parts::Part;
use gossamer_registry::clean_up::calls::RESTORED_HEADER;
use gossamer_registry::identity::{Identity, Origin};
use gossamer_registry::{Error, PutManifest, StoredManifest};
use gossamer_server_access::access::{Action, Missing, Principal, Purpose};
use gossamer_server_gateway::groups::Grouping;
use gossamer_server_gateway::withholding::Withholding;
use gossamer_settings::Setting;
use http::Method;

use super::hiding;
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, Target};

/// In the extensions of a request that the core makes in a plugin's name, and that the plugin has not seen.
#[derive(Clone, Copy)]
pub(in crate::http::v2) struct Unchecked;

/// Checks a push, and adds the tags that it must not move to those that the transaction keeps.
pub(super) async fn require_push(call: &Call<'_>, put: &mut PutManifest) -> Result<(), Failure> {
    require_configure(call, put).await?;
    let Some(part) = guarded(call, &put.repository) else { return Ok(()) };
    // The registry refuses what cannot be parsed.
    let manifest = Manifest::parse(&put.content, put.content_type.as_ref()).ok();
    let tags: Vec<Tag> = put.reference.tag().into_iter().chain(&put.tags).cloned().collect();
    if let Some(manifest) = manifest.clone() {
        let stored =
            StoredManifest { digest: super::pushes::digest(put), content: put.content.clone(), manifest };
        if let (Identity { package: Some(release), origin: Origin::Own, .. }, file) =
            Identity::of_manifest(&put.repository, &stored)
        {
            let file =
                file.map(|file| (file.name.as_str().to_owned(), Some(file.digest))).unwrap_or_default();
            let release = (release.name.as_str(), release.version.as_str());
            let is_returning = call.headers().contains_key(RESTORED_HEADER);
            hiding::require_no_package_hidden(call, &put.repository, release, vec![file], is_returning)
                .await?;
        }
    }
    for tag in tags {
        if part.is_settings(&tag) {
            let checked = require_of_holder(call, Action::Update, &put.repository, &tag).await;
            call.refuse(checked.map_err(|missing| Box::new(missing.needed_to("change the settings"))))
                .await?;
            if let Some(manifest) = &manifest {
                Box::pin(require_members_in(call, &put.repository, manifest, &put.content)).await?;
            }
        } else if part.is_immutable()
            && !published::is_attachment(&tag)
            && let Some(manifest) = &manifest
            && let Err(missing) = require_replace(call, &put.repository, &tag).await
        {
            let place = Place { part: &part, stored: &put.repository, tag: &tag };
            let present = place.find(call, tag.clone()).await?;
            let present = present.as_ref().map(|present| &present.manifest);
            if present.is_some_and(|present| published::is_same(present, manifest)) {
                continue;
            }
            if place.had_other_content(call, manifest).await? {
                return Err(call.refusal(missing).await);
            }
            if part.is_index() || !present.is_some_and(published::can_change) {
                // The transaction refuses to move it, also if a file is published here in the meantime.
                put.kept.push(tag);
            }
        }
    }
    Ok(())
}

async fn require_members_in(
    call: &Call<'_>,
    stored: &RepositoryName,
    manifest: &Manifest,
    content: &[u8],
) -> Result<(), Failure> {
    let Some(place) = gossamer_settings::Place::in_part(stored.as_str()) else { return Ok(()) };
    require_members(call, &call.registry().read_document(&place, manifest, content).await?).await
}

/// A group's settings name its members, so both to push and to pull them needs `pull` on each.
pub(in crate::http::v2) async fn require_members(call: &Call<'_>, setting: &Setting) -> Result<(), Failure> {
    let Some(access) = call.state.guard.access() else { return Ok(()) };
    let holder = call.user().holder();
    for member in Grouping::of_setting(setting).members() {
        if !access.may_on_whole(&holder, Action::Pull, &member).await {
            let missing = Missing::new(&holder, Action::Pull, None)
                .needed_to("read or push the settings of a group with a member that you may not read");
            return Err(call.refusal(Box::new(missing)).await);
        }
    }
    Ok(())
}

/// Settings need their right, also if their plugin stores them for the user.
async fn require_configure(call: &Call<'_>, put: &PutManifest) -> Result<(), Failure> {
    let stored = &put.repository;
    let Some(access) = call.state.guard.access().filter(|_| stored.as_str().starts_with("artifacts/")) else {
        return Ok(());
    };
    // A snapshot gets the options of its source, and no upstream.
    if call.delegated.is_some_and(|delegated| delegated.purpose() == Purpose::Snapshot) {
        return Ok(());
    }
    let Some(tag) =
        put.reference.tag().into_iter().chain(&put.tags).find(|tag| access.is_settings(stored, tag))
    else {
        return Ok(());
    };
    let action = match call.registry().manifest(stored, &tag.clone().into()).await {
        Ok(present) if present.digest != super::pushes::digest(put) => Action::Update,
        Ok(_) | Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Action::Create,
        Err(error) => return Err(error.into()),
    };
    call.refuse(Box::pin(access.require_settings(&call.user().holder(), action, stored, tag)).await).await
}

/// Names the missing right if a tag was kept because it has a published file.
pub(super) async fn require_replace(
    call: &Call<'_>,
    stored: &RepositoryName,
    tag: &Tag,
) -> Result<(), Box<Missing>> {
    for action in [Action::Update, Action::Delete] {
        let checked = require_of_holder(call, action, stored, tag).await;
        checked.map_err(|missing| missing.needed_to("replace what was published; choose a new version"))?;
    }
    Ok(())
}

pub(in crate::http::v2) async fn require_manifest(
    call: &Call<'_>,
    stored: &RepositoryName,
    reference: &Reference,
) -> Result<(), Failure> {
    if let Some(part) = guarded(call, stored)
        && part.settings().is_some_and(|(of_settings, _)| of_settings == *stored)
        && let Ok(found) = call.registry().manifest(stored, reference).await
    {
        Box::pin(require_members_in(call, stored, &found.manifest, &found.content)).await?;
    }
    Box::pin(super::upstream_urls::require_manifest(call, stored, reference)).await?;
    match withholding(call, stored).await? {
        Some(withholding) if Box::pin(withholding.withholds_manifest(reference)).await? => {
            Err(call.refusal(withholding.into_missing()).await)
        }
        Some(_) | None => Ok(()),
    }
}

pub(in crate::http::v2) async fn require_blob(
    call: &Call<'_>,
    stored: &RepositoryName,
    digest: &Digest,
) -> Result<(), Failure> {
    Box::pin(super::upstream_urls::require_blob(call, stored)).await?;
    match withholding(call, stored).await? {
        Some(withholding) if Box::pin(withholding.withholds_blob(digest)).await? => {
            Err(call.refusal(withholding.into_missing()).await)
        }
        Some(_) | None => Ok(()),
    }
}

async fn withholding<'a>(
    call: &'a Call<'_>,
    stored: &'a RepositoryName,
) -> Result<Option<Withholding<'a>>, Error> {
    let Some(access) = call.state.guard.access().filter(|_| !is_plugin_of(call, stored)) else {
        return Ok(None);
    };
    let withholding = Withholding::of(access, call.registry(), call.user(), stored).await?;
    // Clients ask whether something is there before they push or delete it.
    let is_look_up =
        withholding.is_some() && call.method() == Method::HEAD && super::pulls::may_write(call, stored).await;
    Ok(withholding.filter(|_| !is_look_up))
}

fn guarded(call: &Call<'_>, stored: &RepositoryName) -> Option<Part> {
    call.state.guard.access()?.part(stored).filter(|_| !is_plugin_of(call, stored))
}

fn is_plugin_of(call: &Call<'_>, stored: &RepositoryName) -> bool {
    let Principal::Plugin(plugin) = call.principal else { return false };
    stored.plugin().as_ref() == Some(plugin) && call.parts.extensions.get::<Unchecked>().is_none()
}

/// Whatever the scopes of a token of the token server are: a client asks only for `push` before it pushes.
async fn require_of_holder(
    call: &Call<'_>,
    action: Action,
    stored: &RepositoryName,
    tag: &Tag,
) -> Result<(), Box<Missing>> {
    call.check_delegated(action, stored, Some(tag)).await?;
    let holder = call.principal.holder();
    if call.state.guard.allows(&holder, action, Target::Tag(stored, tag)).await {
        return Ok(());
    }
    Err(Box::new(Missing::new(&holder, action, Some(stored)).for_tag(Some(tag))))
}

/// One tag of a part.
struct Place<'a> {
    part: &'a Part,
    stored: &'a RepositoryName,
    tag: &'a Tag,
}

impl Place<'_> {
    /// Whether a file of this name was published with other content, and deleted.
    async fn had_other_content(&self, call: &Call<'_>, pushed: &Manifest) -> Result<bool, Error> {
        let Some((naming, name)) = published::name(self.tag, pushed) else { return Ok(false) };
        let Some(name) = self.part.tombstone(&name) else { return Ok(false) };
        let tombstone = self.find(call, naming.tag(&name)).await?;
        Ok(tombstone.is_some_and(|tombstone| !published::may_come_back(&tombstone.manifest, pushed)))
    }

    async fn find(&self, call: &Call<'_>, tag: Tag) -> Result<Option<Arc<StoredManifest>>, Error> {
        match call.registry().manifest(self.stored, &tag.into()).await {
            Ok(stored) => Ok(Some(stored)),
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

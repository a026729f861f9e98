//! Refuses a manifest that names the content of a refused one. Whoever may push chooses what a manifest says, so no
//! manifest is taken at its word.
//!
//! A package's verdict follows its bytes, under every name and in every repository of its format that no other team owns.
//! Images share their layers, so there the highest [`Rank`] that names a blob decides, and one manifest of that rank which
//! passes is enough.

use std::collections::BTreeSet;
use std::time::Duration;

use gossamer_events::owner_key;
use gossamer_guards::{Evidence, Objection, Status, ecosystems};
use gossamer_memo::Memo;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName};
use gossamer_policy::routes::TITLE;
use gossamer_registry::StoredManifest;
use http::StatusCode;
use serde_json::Value;
use tokio::time::Instant;

use super::coverage::Coverage;
use super::images::is_runnable;
use super::{Guards, enforce, unread};
use crate::admission::artifact::find;
use crate::admission::blobs::{MANIFESTS_MAX, is_known_to_all};
use crate::admission::package::Package;
use crate::admission::{Question, Source, attachment};
use crate::problem::Problem;

/// So that the downloads of one file share a look into the catalog. It delays only the refusal of content that was
/// served before a second manifest came to name it.
const LEASE: Duration = Duration::from_secs(1);

/// The stored manifests whose blobs no other one names, and until when that is believed.
pub(super) type Unshared = Memo<(RepositoryName, Digest), Instant, { 2 << 20 }>;

/// A manifest, and the OCI repository that has it.
type Placed = (RepositoryName, Digest);

/// How much guards demand of a manifest in a repository of images.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It needs nothing.
    Attachment,
    /// It needs a signature, but no scan.
    Artifact,
    Image,
}

impl Guards {
    pub(super) async fn check_shared_blobs(
        &self,
        coverage: &Coverage,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<(), Problem> {
        let Question { repository, manifest, .. } = question;
        let own = (repository.clone(), manifest.digest);
        if self.unshared.get(&own).is_some_and(|until| Instant::now() < until) {
            return Ok(());
        }
        let rank = match repository.plugin() {
            Some(_) => None,
            None => Some(self.rank(source.of_blobs(repository), manifest).await?),
        };
        if rank == Some(Rank::Image) {
            return Ok(());
        }
        let until = Instant::now() + LEASE;
        let mut is_unshared = true;
        for blob in blobs_of(&manifest.manifest) {
            let mut others = Box::pin(self.naming(coverage, repository, &blob)).await?;
            // A manifest can name a layer before that is stored, and must not be remembered as its only one then.
            is_unshared &= others.contains(&own);
            others.retain(|other| !is_copy(other, &own));
            let mut elsewhere = Box::pin(self.naming_elsewhere(repository, &blob)).await?;
            elsewhere.retain(|other| !is_copy(other, &own));
            if !elsewhere.is_empty() {
                let package = Box::pin(self.inspector.package(question, source)).await?;
                others.extend(Box::pin(self.under_other_names(package.as_ref(), elsewhere)).await?);
            }
            is_unshared &= others.is_empty();
            let objection = match rank {
                Some(rank) => Box::pin(self.against_layer(coverage, rank, &others)).await?,
                None => Box::pin(self.against_file(coverage, &blob, &others)).await?,
            };
            objection.map_or(Ok(()), |objection| enforce(&objection, question.principal, repository))?;
        }
        if is_unshared {
            self.unshared.insert(own, until, repository.as_str().len());
        }
        Ok(())
    }

    /// For a file that is not stored yet.
    pub(super) async fn against_bytes(
        &self,
        coverage: &Coverage,
        package: &Package,
        blob: &Digest,
    ) -> Result<Option<Objection>, Problem> {
        let mut others = self.naming(coverage, &package.part, blob).await?;
        let elsewhere = self.naming_elsewhere(&package.part, blob).await?;
        others.extend(self.under_other_names(Some(package), elsewhere).await?);
        self.against_file(coverage, blob, &others).await
    }

    /// The manifests that name a blob in the format's other repositories. Another team's do not count, or its members
    /// could have any file refused by uploading it under a blocked name.
    async fn naming_elsewhere(&self, stored: &RepositoryName, blob: &Digest) -> Result<Vec<Placed>, Problem> {
        let Some(format) = stored.plugin() else { return Ok(Vec::new()) };
        let top = format!("artifacts/{format}");
        let mut found = self.registry.parents_below(&top, blob, MANIFESTS_MAX).await.map_err(unread)?;
        let shares = self.registry.team_shares();
        let team_of = |part: &RepositoryName| shares.owner(owner_key(part)).map(|share| share.team.clone());
        let team = team_of(stored);
        found.retain(|(part, _)| {
            let is_trusted = team_of(part).is_none_or(|its| Some(its) == team);
            is_trusted && owner_key(part) != owner_key(stored)
        });
        Ok(found)
    }

    /// Keeps the manifests of another package or version than `own`, which has a verdict of its own.
    async fn under_other_names(
        &self,
        own: Option<&Package>,
        found: Vec<Placed>,
    ) -> Result<Vec<Placed>, Problem> {
        let mut others = Vec::new();
        for (part, digest) in found {
            let Some(other) = find(&self.registry, &part, digest.into()).await? else { continue };
            let Some(its) = self.inspector.stored_package(&part, &part, &other).await? else { continue };
            if own.is_none_or(|own| own.name != its.name || own.version != its.version) {
                others.push((part, digest));
            }
        }
        Ok(others)
    }

    /// The manifests that name a blob in the repository. A snapshot need not have all of its source's, so those count too.
    async fn naming(
        &self,
        coverage: &Coverage,
        stored: &RepositoryName,
        blob: &Digest,
    ) -> Result<Vec<Placed>, Problem> {
        let mut all = Vec::new();
        let mut names = vec![owner_key(stored)];
        names.extend(coverage.snapshot_sources().iter().map(String::as_str));
        for name in names {
            let Ok(repository) = name.parse::<RepositoryName>() else { continue };
            let mut found = if stored.plugin().is_some() {
                self.registry.parents_below(name, blob, MANIFESTS_MAX).await.map_err(unread)?
            } else {
                // A cache has an image's manifest before its layers.
                let parents =
                    self.registry.parents(&repository, blob, MANIFESTS_MAX).await.map_err(unread)?;
                parents.into_iter().map(|parent| (repository.clone(), parent)).collect()
            };
            if all.len() + found.len() >= MANIFESTS_MAX {
                let detail =
                    format!("guards cannot judge {blob}, which {MANIFESTS_MAX} manifests name: delete some");
                return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail));
            }
            found.retain(|(part, _)| owner_key(part) == name);
            all.extend(found);
        }
        Ok(all)
    }

    /// One refused package with these bytes is enough.
    async fn against_file(
        &self,
        coverage: &Coverage,
        blob: &Digest,
        others: &[Placed],
    ) -> Result<Option<Objection>, Problem> {
        for (part, digest) in others {
            let there = self.coverage_of_part(coverage, part);
            if !there.can_refuse(part) {
                continue;
            }
            let Some(other) = find(&self.registry, part, (*digest).into()).await? else { continue };
            let Some(package) = self.inspector.stored_package(part, part, &other).await? else { continue };
            if !is_content(package.format.as_str(), &other.manifest, blob) {
                continue;
            }
            let evidence = self.of_package(&there, &package, there.judges_flaws()).await;
            if let Some(objection) = evidence.and_then(|evidence| refusal(&there, &evidence, digest)) {
                return Ok(Some(objection));
            }
        }
        Ok(None)
    }

    /// What the manifests of a higher rank than `own` say about a blob that they name.
    async fn against_layer(
        &self,
        coverage: &Coverage,
        own: Rank,
        others: &[Placed],
    ) -> Result<Option<Objection>, Problem> {
        let mut highest = own;
        let mut objection = None;
        for (place, digest) in others {
            let Some(other) = find(&self.registry, place, (*digest).into()).await? else { continue };
            // A cache may lack the blobs that would show an earlier signature to be an attachment.
            if own == Rank::Attachment && attachment::is_candidate(&other.manifest) {
                continue;
            }
            let rank = self.rank(place, &other).await?;
            let is_decided = rank < highest || (rank == highest && objection.is_none());
            if is_decided || other.manifest.config().is_none() {
                continue;
            }
            let evidence = self.of_image(coverage, place, &other, &[]).await?;
            objection = evidence.and_then(|evidence| refusal(coverage, &evidence, digest));
            highest = rank;
            if rank == Rank::Image && objection.is_none() {
                break;
            }
        }
        Ok(objection)
    }

    async fn rank(&self, place: &RepositoryName, stored: &StoredManifest) -> Result<Rank, Problem> {
        if self.inspector.is_attachment(place, stored).await? {
            return Ok(Rank::Attachment);
        }
        Ok(if is_runnable(&stored.manifest) { Rank::Image } else { Rank::Artifact })
    }
}

/// With the layers that need not be stored, since a format's route serves those too if they are.
fn blobs_of(manifest: &Manifest) -> BTreeSet<Digest> {
    let all = manifest.config().into_iter().chain(manifest.layers());
    all.map(|blob| blob.digest).filter(|digest| !is_known_to_all(digest)).collect()
}

/// Whether both get the same verdict, as a snapshot's manifest and that of its source do.
fn is_copy((part, digest): &Placed, (own_part, own_digest): &Placed) -> bool {
    let within = |part: &RepositoryName| part.as_str().strip_prefix(owner_key(part)).map(str::to_owned);
    digest == own_digest && within(part) == within(own_part)
}

/// False for a config, and for a layer that only describes the version. Other versions may well have the same.
fn is_content(format: &str, manifest: &Manifest, blob: &Digest) -> bool {
    let describes = |layer: &Descriptor| {
        layer.annotations.get(TITLE).is_some_and(|title| ecosystems::is_metadata(format, title))
    };
    manifest.layers().iter().any(|layer| layer.digest == *blob && !describes(layer) && !is_pointer(layer))
}

/// Such as a tag of npm. Its content is only the number of its version, which other packages have too.
fn is_pointer(layer: &Descriptor) -> bool {
    let facts = layer.annotations.get(FACTS).and_then(|facts| serde_json::from_str::<Value>(facts).ok());
    facts.is_some_and(|facts| facts.get("kind").is_some_and(|kind| kind == "pointer"))
}

/// The objection by which the manifest `other` is not served, in words for one that shares its content.
fn refusal(coverage: &Coverage, evidence: &Evidence, other: &Digest) -> Option<Objection> {
    let gravest = coverage.objections(evidence).into_iter().next()?;
    let reason = format!("it shares content with {:.19}, and {}", other.to_string(), gravest.reason);
    (gravest.status >= Status::Unjudged).then_some(Objection { reason, ..gravest })
}

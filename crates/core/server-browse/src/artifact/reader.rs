//! Reads one repository for one user: within their rights, under admission, and with bounds.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_events::owner_key;
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};
use gossamer_registry::activity::Activity;
use gossamer_registry::{Error, Registry, StoredManifest};
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::admission::{Admission, BlobQuestion, Question};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use gossamer_server_gateway::settings;
use gossamer_server_gateway::withholding::Withholding;
use http::request::Parts;
use http::{Method, StatusCode};

use crate::content::{Place, sees_users, timestamp};

pub struct Reader<'a> {
    pub(super) registry: &'a Registry,
    pub(super) place: Place,
    pub(super) head: &'a Parts,
    /// What the answer leaves out.
    pub(super) omissions: BTreeSet<String>,
    access: &'a Access,
    pub(super) principal: &'a Principal,
    sees_users: bool,
}

/// What admission and the minimum age say to a pull.
pub(super) enum Verdict {
    NoPolicy,
    Admitted,
    Refused(String),
    Failed(String),
}

/// Why a blob is read. Only the refusal of a download is recorded.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Download,
    Description,
}

// === impl Reader ===

impl<'a> Reader<'a> {
    /// The right comes first, so that the answer does not tell what exists.
    pub async fn open(
        gateway: &'a Gateway,
        principal: &'a Principal,
        head: &'a Parts,
        stored: RepositoryName,
    ) -> Result<Self, Problem> {
        let place = Place::of(gateway, stored);
        if place.is_visible(gateway, principal).await != Some(true) {
            return Err(Problem::missing(&Missing::new(principal, Action::Pull, Some(&place.stored))));
        }
        if !place.is_content() {
            return Err(Problem::new(
                StatusCode::NOT_FOUND,
                "this part has a plugin's own records, and no artifacts",
            ));
        }
        let sees_users = sees_users(gateway, principal).await;
        Ok(Self {
            registry: &gateway.registry,
            place,
            head,
            omissions: BTreeSet::new(),
            access: &gateway.access,
            principal,
            sees_users,
        })
    }

    pub(super) fn name(&self) -> &RepositoryName {
        &self.place.stored
    }

    /// How the URLs of the repository's upstream begin, if the user may not see their paths. Without a plugin nothing
    /// tells which URLs those are, so it is what all URLs have.
    pub(super) async fn hidden_upstream(&self) -> Result<Option<String>, Error> {
        let stored = self.name();
        let Some(whole) = stored.plugin().and(owner_key(stored).parse::<RepositoryName>().ok()) else {
            return Ok(None);
        };
        let part = self.access.part(stored);
        let whole = part.as_ref().map_or(&whole, |part| &part.repository);
        if self.access.require_configure(&self.principal.holder(), Action::Update, whole).await.is_ok() {
            return Ok(None);
        }
        match part {
            Some(part) => settings::upstream_start(self.registry, &part).await,
            None if self.place.presentation.is_none() => Ok(Some("://".to_owned())),
            None => Ok(None),
        }
    }

    /// Whether the part may have an upstream's indexes, which link to its files, and the user may not see those.
    async fn hides_indexes(&self) -> Result<bool, Error> {
        let is_undeclared = self.place.presentation.is_none() && self.name().as_str().ends_with(".index");
        Ok(is_undeclared && self.hidden_upstream().await?.is_some())
    }

    pub(super) fn admission(&self) -> Option<&'a Admission> {
        Admission::for_pulls(self.head, self.principal)
    }

    pub(super) async fn find(&self, reference: Reference) -> Result<Option<Arc<StoredManifest>>, Error> {
        match self.registry.manifest(self.name(), &reference).await {
            Err(Error::ManifestUnknown(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Asks what a pull asks. A refusal is not recorded, since nobody has tried to pull.
    pub(super) async fn judge(&self, manifest: &StoredManifest, tag: Option<&Tag>) -> Verdict {
        match self.is_withheld(manifest).await {
            Ok(false) => {}
            Ok(true) => {
                return Verdict::Refused("it is younger than the repository's minimum age".to_owned());
            }
            Err(_) => return Verdict::Failed("cannot read the repository's minimum age".to_owned()),
        }
        let Some(admission) = self.admission() else { return Verdict::NoPolicy };
        if !admission.applies_to(self.head, self.name()).await {
            return Verdict::NoPolicy;
        }
        let head =
            self.as_pull("manifests", &tag.map_or_else(|| manifest.digest.to_string(), Tag::to_string));
        let tags = tag.map(std::slice::from_ref).unwrap_or_default();
        let question = Question {
            principal: self.principal,
            action: Action::Pull,
            repository: self.name(),
            tags,
            manifest,
        };
        match admission.check(&head, question).await {
            Ok(()) => Verdict::Admitted,
            Err(refusal) if refusal.is_denial() => Verdict::Refused(refusal.problem.detail().to_owned()),
            Err(refusal) => Verdict::Failed(refusal.problem.detail().to_owned()),
        }
    }

    async fn is_withheld(&self, manifest: &StoredManifest) -> Result<bool, Error> {
        match Withholding::of(self.access, self.registry, self.principal, self.name()).await? {
            Some(withholding) => withholding.withholds_manifest(&manifest.digest.into()).await,
            None => Ok(false),
        }
    }

    /// Fails if a minimum age withholds the blob, and then also if there is no such blob.
    pub(super) async fn require_old_enough(&self, digest: &Digest) -> Result<(), Problem> {
        Withholding::require_blob(self.access, self.registry, self.principal, self.name(), digest).await
    }

    /// Fails unless the user may have the content of the blob.
    pub(super) async fn require_blob(&self, digest: &Digest, purpose: Purpose) -> Result<(), Problem> {
        self.require_old_enough(digest).await?;
        if self.hides_indexes().await.map_err(|error| super::unread(&error))? {
            return Err(Problem::new(
                StatusCode::FORBIDDEN,
                "this may have the URL of the repository's upstream, so reading it takes the right `configure`",
            ));
        }
        let Some(admission) = self.admission() else { return Ok(()) };
        let head = self.as_pull("blobs", &digest.to_string());
        let question =
            BlobQuestion { principal: self.principal, repository: self.name(), digest, may_push: false };
        let Err(refusal) = admission.check_blob(&head, question).await else { return Ok(()) };
        if matches!(purpose, Purpose::Download) {
            admission.count(&refusal);
        }
        Err(refusal.problem)
    }

    /// The policy also sees the method and the path.
    fn as_pull(&self, kind: &str, reference: &str) -> Parts {
        let mut head = self.head.clone();
        head.method = Method::GET;
        head.uri = format!("/v2/{}/{kind}/{reference}", self.name()).parse().unwrap_or_default();
        head
    }

    pub(super) fn push(&self, activity: &Activity) -> api::ArtifactPush {
        let pusher = activity.pusher.as_ref().filter(|_| self.sees_users);
        Fields::<api::ArtifactPush> {
            time: timestamp(activity.pushed),
            is_recorded: activity.pusher.is_some(),
            principal: pusher.map(|pusher| pusher.principal.clone()),
            plugin: pusher.and_then(|pusher| pusher.plugin.clone()),
        }
        .build()
    }

    /// At most `limit` items. Notes it if there are more.
    pub(super) fn first<'i, T>(&mut self, items: &'i [T], limit: usize, what: &str) -> &'i [T] {
        if items.len() > limit {
            self.omit(format!("Only the first {limit} {what} are shown."));
        }
        items.get(..limit).unwrap_or(items)
    }

    pub(super) fn omit(&mut self, sentence: impl Into<String>) {
        self.omissions.insert(sentence.into());
    }
}

// === impl Verdict ===

impl Verdict {
    pub(super) fn allows(&self) -> bool {
        matches!(self, Self::NoPolicy | Self::Admitted)
    }

    pub(super) fn describe(&self) -> api::ArtifactAdmission {
        let (verdict, reason) = match self {
            Self::NoPolicy => ("no_policy", None),
            Self::Admitted => ("admitted", None),
            Self::Refused(reason) => ("refused", Some(reason.clone())),
            Self::Failed(reason) => ("failed", Some(reason.clone())),
        };
        Fields::<api::ArtifactAdmission> { verdict: verdict.to_owned(), reason }.build()
    }
}

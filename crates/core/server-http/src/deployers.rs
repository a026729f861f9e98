//! Who deployed a project of jobs. The core records it at the push, so neither the user nor the plugin has to be believed.
//!
//! The record is a manifest in `artifacts/jobs/PROJECT/authors`, so every core of the catalog and every backup has it.
//! Its tag is the digest of the project's files: these only ever run with the rights of a user who deployed them.

mod migrations;

use std::sync::Arc;

use gossamer_events::{Event, Origin};
use gossamer_oci::{Digest, Manifest, Reference, RepositoryName, Tag, media_type};
use gossamer_registry::{Author, Condition, Error, PutManifest, Registry};
use gossamer_server_access::access::{Principal, Restrictions, UserKind, deferred};
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::OffsetDateTime;

const RECORD_TYPE: &str = "application/vnd.gossamer.jobs.deployer.v1+json";
const RECORD: &str = "dev.gossamer.jobs.deployer";

/// As the rights that a manifest requires, this is invalid. So no client can store or tag a record.
const ONLY_CORES: &str = "core";

/// The annotation in which the jobs plugin keeps what it has accepted, and its runs.
const PLUGIN_RECORD: &str = "dev.gossamer.jobs.record";

/// The tag that the plugin deploys.
const LATEST: &str = "latest";

/// The files of a project, and where they were pushed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deployment {
    pub(crate) project: RepositoryName,
    pub(crate) bundle: Digest,
}

/// A user as they were when they deployed.
pub(crate) struct Deployer {
    pub(crate) user: Principal,
    /// Present if they were signed in by single sign-on.
    pub(crate) stamp: Option<String>,
    /// In seconds since 1970. Zero if 0.1.0 has taken the push.
    pub(crate) deployed_at: u64,
}

#[derive(Serialize, Deserialize)]
struct Record {
    deployment: Deployment,
    user: String,
    /// For users of an issuer or with a certificate, whose groups a core learns only from their requests.
    groups: Vec<String>,
    /// The restrictions of the access token with which the user has deployed. Jobs must not reach beyond them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    token: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stamp: Option<String>,
    #[serde(default)]
    deployed_at: u64,
}

impl Deployer {
    pub(crate) fn now(user: Principal, stamp: Option<String>) -> Self {
        let deployed_at = u64::try_from(OffsetDateTime::now_utc().unix_timestamp()).unwrap_or_default();
        Self { user, stamp, deployed_at }
    }
}

/// Whether the jobs plugin would take this manifest for its own state. A user who could store one could choose the
/// deployment, or the push, that is run.
pub(crate) fn is_plugin_record(repository: &RepositoryName, manifest: &Manifest) -> bool {
    repository.as_str().starts_with("artifacts/jobs/") && manifest.annotations().contains_key(PLUGIN_RECORD)
}

/// Whether the event is that of a record, which is no push for a job to follow.
pub(crate) fn is_of_record(event: &Event) -> bool {
    event.media_type.as_ref().is_some_and(|kind| kind.as_str() == RECORD_TYPE) && event.origin == origin()
}

impl Deployment {
    /// What a push deploys, if anything. The manifest demands the right `deploy`, or the plugin would not obey it.
    pub(crate) fn of_push(put: &PutManifest) -> Option<Self> {
        let whole = whole(&put.repository)?;
        put.reference.tag().into_iter().chain(&put.tags).find(|tag| tag.as_str() == LATEST)?;
        let manifest = Manifest::parse(&put.content, put.content_type.as_ref()).ok()?;
        let [layer] = manifest.layers() else { return None };
        let is_checked = deferred::deployed(&manifest).any(|project| project.as_str() == whole);
        is_checked.then(|| Self { project: put.repository.clone(), bundle: layer.digest })
    }

    /// Stores that `deployer` deploys this, in place of whoever has deployed the same files before.
    pub(crate) async fn record(&self, registry: &Registry, deployer: &Deployer) -> Result<(), Error> {
        self.store(registry, deployer, Condition::default()).await
    }

    /// `manifest` is the one that was pushed.
    pub(crate) async fn deployer(
        &self,
        registry: &Registry,
        manifest: Digest,
    ) -> Result<Option<Deployer>, Error> {
        if let Some(deployer) = self.recorded(registry).await? {
            return Ok(Some(deployer));
        }
        self.record_from_event(registry, manifest).await
    }

    pub(crate) async fn recorded(&self, registry: &Registry) -> Result<Option<Deployer>, Error> {
        let Some((repository, tag)) = self.place() else { return Ok(None) };
        let stored = match registry.manifest(&repository, &Reference::Tag(tag)).await {
            Err(Error::ManifestUnknown(_)) => return Ok(None),
            stored => stored?,
        };
        let annotations = stored.manifest.annotations();
        let is_by_core = annotations.get(deferred::ANNOTATION).is_some_and(|text| text == ONLY_CORES);
        let text = annotations.get(RECORD).filter(|_| is_by_core);
        let record = text.and_then(|text| serde_json::from_str::<Record>(text).ok());
        Ok(record.filter(|record| record.deployment == *self).and_then(Record::deployer))
    }

    async fn store(
        &self,
        registry: &Registry,
        deployer: &Deployer,
        condition: Condition,
    ) -> Result<(), Error> {
        let Deployer { user, stamp, deployed_at } = deployer;
        let Some((repository, tag)) = self.place() else { return Ok(()) };
        let groups = if brings_groups(user) { user.groups().to_vec() } else { Vec::new() };
        let token = user.restrictions().map(Restrictions::entries).unwrap_or_default();
        let record = Record {
            deployment: self.clone(),
            user: user.name().into_owned(),
            groups,
            token,
            stamp: stamp.clone(),
            deployed_at: *deployed_at,
        };
        let index = json!({
            "schemaVersion": 2,
            "mediaType": media_type::IMAGE_INDEX,
            "artifactType": RECORD_TYPE,
            "manifests": [],
            "annotations": { deferred::ANNOTATION: ONLY_CORES, RECORD: json!(record).to_string() },
        });
        let put = PutManifest {
            repository,
            reference: Reference::Tag(tag),
            tags: Vec::new(),
            content_type: media_type::IMAGE_INDEX.parse().ok(),
            condition,
            kept: Vec::new(),
            content: index.to_string().into(),
            author: Author { origin: origin(), traceparent: None, fence: None },
        };
        registry.put_manifest(put).await.map(drop)
    }

    /// None if the name is no project's. That of the records is no longer than it, so it is valid.
    fn place(&self) -> Option<(RepositoryName, Tag)> {
        let repository = format!("{}/authors", whole(&self.project)?).parse().ok()?;
        Some((repository, self.bundle.hex().parse().ok()?))
    }
}

impl Record {
    fn deployer(self) -> Option<Deployer> {
        let mut named: Principal = self.user.parse().ok()?;
        if let Principal::User(user) = &mut named {
            Arc::make_mut(user).groups = self.groups;
        }
        Some(Deployer {
            user: named.restricted_to(Restrictions::from_entries(&self.token))?,
            stamp: self.stamp,
            deployed_at: self.deployed_at,
        })
    }
}

/// `artifacts/jobs/PROJECT`, of the repository to which that project is pushed.
fn whole(pushed: &RepositoryName) -> Option<&str> {
    let whole = pushed.as_str().strip_suffix("/project")?;
    whole.strip_prefix("artifacts/jobs/").filter(|name| !name.contains('/')).map(|_| whole)
}

fn brings_groups(principal: &Principal) -> bool {
    matches!(principal.owner(), Principal::User(user) if user.kind != UserKind::Password)
}

fn origin() -> Origin {
    Origin::External { principal: Principal::Core.name().into_owned() }
}

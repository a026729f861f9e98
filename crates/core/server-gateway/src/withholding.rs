//! Keeps what a repository's minimum age withholds from all who ask for its parts instead of asking its format.
//!
//! `/v2`, mounts, the console and other plugins' routes all ask here. Whoever may change the repository's settings could
//! lift the minimum age, and gets everything. All others get the same refusal for what is withheld and for what is not
//! stored.

mod minimum_age;

use futures::TryStreamExt as _;
use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry, StoredManifest};
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use time::OffsetDateTime;

use crate::admission::package::Package;
use crate::responses::problem::Problem;
use minimum_age::MinimumAge;

/// The manifests of one blob that are judged. A blob with more is withheld, since one of the others may be young.
const PARENTS_MAX: usize = 256;

/// Of the layer with a repository's settings.
const SETTINGS_BYTES_MAX: u64 = 2 << 20;

/// Of the config that all files share, which is empty or `{}`.
const CONFIG_BYTES_MAX: u64 = 2;

/// What one user is refused in one part with an upstream's files.
pub struct Withholding<'a> {
    registry: &'a Registry,
    stored: &'a RepositoryName,
    age: MinimumAge,
    missing: Missing,
}

impl<'a> Withholding<'a> {
    /// None if the OCI repository `stored` withholds nothing from this user.
    pub async fn of(
        access: &Access,
        registry: &'a Registry,
        user: &Principal,
        stored: &'a RepositoryName,
    ) -> Result<Option<Self>, Error> {
        // Nodes read everything, as under admission: a scanner must see what no user gets yet.
        if matches!(user, Principal::Plugin(_) | Principal::Core) {
            return Ok(None);
        }
        let Some(part) = access.part(stored).filter(Part::is_fetched) else { return Ok(None) };
        let holder = user.holder();
        let Err(missing) = access.require_configure(&holder, Action::Update, &part.repository).await else {
            return Ok(None);
        };
        let Some(age) = Box::pin(minimum_age(registry, &part)).await? else { return Ok(None) };
        let missing = missing.needed_to(
            "ask for a file that is younger than the repository's minimum age, or was never fetched",
        );
        Ok(Some(Self { registry, stored, age, missing }))
    }

    /// Fails if the blob is withheld from this user.
    pub async fn require_blob(
        access: &Access,
        registry: &'a Registry,
        user: &Principal,
        stored: &'a RepositoryName,
        digest: &Digest,
    ) -> Result<(), Problem> {
        let unread = |error| Problem::of_registry(&error, "cannot read the repository's minimum age");
        match Self::of(access, registry, user, stored).await.map_err(unread)? {
            Some(withholding) if withholding.withholds_blob(digest).await.map_err(unread)? => {
                Err(Problem::lacking(user, withholding.missing))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Why the user is refused.
    pub fn into_missing(self) -> Box<Missing> {
        Box::new(self.missing)
    }

    pub async fn withholds_manifest(&self, reference: &Reference) -> Result<bool, Error> {
        match self.registry.manifest(self.stored, reference).await {
            Ok(manifest) => self.is_young(&manifest).await,
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// One young file is enough. Otherwise a push of a manifest with an earlier date would release its content.
    pub async fn withholds_blob(&self, digest: &Digest) -> Result<bool, Error> {
        let size = match self.registry.blob(self.stored, digest).await {
            Ok(blob) => blob.size(),
            Err(Error::NameUnknown(_) | Error::BlobUnknown(_)) => return Ok(true),
            Err(error) => return Err(error),
        };
        if size <= CONFIG_BYTES_MAX {
            return Ok(false);
        }
        let parents = self.registry.parents(self.stored, digest, PARENTS_MAX + 1).await?;
        if parents.is_empty() || parents.len() > PARENTS_MAX {
            return Ok(true);
        }
        for parent in parents {
            if self.withholds_manifest(&parent.into()).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What belongs to no version, such as an index or a report, has no age.
    async fn is_young(&self, manifest: &StoredManifest) -> Result<bool, Error> {
        let Some(package) = Package::of(self.stored, manifest) else { return Ok(false) };
        let published = match package.published {
            Some(published) => Some(published),
            None => self.fetched_at(&manifest.digest).await?,
        };
        Ok(self.age.withholds(&package.name, &package.version, published, OffsetDateTime::now_utc()))
    }

    /// 0.1.0 has recorded no other time.
    async fn fetched_at(&self, manifest: &Digest) -> Result<Option<OffsetDateTime>, Error> {
        match self.registry.tags_of(self.stored, manifest).await?.first() {
            Some(tag) => self.registry.tag_time(self.stored, tag).await,
            None => Ok(None),
        }
    }
}

/// That of the part's repository, if it has one.
async fn minimum_age(registry: &Registry, part: &Part) -> Result<Option<MinimumAge>, Error> {
    let Some((stored, place)) = part.settings() else { return Ok(None) };
    let settings = match registry.manifest(&stored, &place.tag.clone().into()).await {
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => return Ok(None),
        found => found?,
    };
    let layers = settings.manifest.layers();
    let Some(media_type) = &place.layer else { return Ok(MinimumAge::of_facts(layers.first())) };
    let Some(layer) = layers.iter().find(|layer| layer.media_type == *media_type) else { return Ok(None) };
    let blob = registry.blob(&stored, &layer.digest).await?;
    let content: Vec<_> = blob.read(0..blob.size().min(SETTINGS_BYTES_MAX)).await?.try_collect().await?;
    Ok(MinimumAge::of_json(&content.concat()))
}

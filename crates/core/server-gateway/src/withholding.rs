//! Keeps what a repository's minimum age withholds from all who ask for its parts instead of asking its format.
//!
//! `/v2`, mounts, the console and other plugins' routes all ask here. Whoever may change the repository's settings could
//! lift the minimum age, and gets everything. All others get the same refusal for what is withheld and for what is not
//! stored.

use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry, StoredManifest};
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_settings::Settings;
use serde_json::Value;
use time::OffsetDateTime;

use crate::admission::package::Package;
use crate::responses::problem::Problem;
use crate::settings;

/// The manifests of one blob that are judged. A blob with more is withheld, since one of the others may be young.
const PARENTS_MAX: usize = 256;

/// Of the config that all files share, which is empty or `{}`.
const CONFIG_BYTES_MAX: u64 = 2;

/// What one user is refused in one part with an upstream's files.
pub struct Withholding<'a> {
    registry: &'a Registry,
    stored: &'a RepositoryName,
    age: Settings,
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
                Err(Problem::missing(&withholding.missing))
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

/// The minimum age of the part's repository with its exceptions, if it has one.
async fn minimum_age(registry: &Registry, part: &Part) -> Result<Option<Settings>, Error> {
    Ok(settings::of(registry, part.repository.as_str(), Some(part)).await?.and_then(minimum_age_in))
}

/// Settings that cannot be read withhold every version.
fn minimum_age_in(stored: Value) -> Option<Settings> {
    let read = Settings::of_keys(stored, &["minimum_age_seconds", "age_exceptions"]);
    let age = read.unwrap_or_else(|_| Settings { minimum_age_seconds: u32::MAX, ..Settings::default() });
    (age.minimum_age_seconds > 0).then_some(age)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_that_cannot_be_read_withhold_everything() {
        assert!(minimum_age_in(json!({ "reserved": ["a"], "of_a_later_release": 1 })).is_none());
        for age in [Value::Null, json!({ "minimum_age_seconds": "3d" })].map(minimum_age_in) {
            assert!(age.unwrap().withholds(
                "a",
                "1",
                Some(OffsetDateTime::UNIX_EPOCH),
                OffsetDateTime::now_utc()
            ));
        }
    }
}

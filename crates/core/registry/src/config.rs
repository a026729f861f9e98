//! Configuration of the registry: where it stores its data, and its limits.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_oci::{Manifest, RepositoryName};
use serde::Deserialize;
use serde::de::{Deserializer, Error as _};
use url::Url;

use crate::retention::CollectionPolicy;
use crate::{Cause, Quota};

/// Everything a registry needs to open.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Contains `blobs/`, `uploads/`, `catalog.db` and `lock`; created if missing. Must be a single filesystem.
    pub directory: PathBuf,
    #[serde(default)]
    pub limits: Limits,
    /// Accept manifests that reference blobs or manifests missing from the repository.
    #[serde(default)]
    pub sparse: bool,
    /// The catalog that several cores share. Without it, the catalog is embedded. Requires `objects`.
    #[serde(default)]
    pub postgres: Option<SharedCatalog>,
    /// Store blobs in a bucket instead of files.
    #[serde(default)]
    pub objects: Option<ObjectsConfig>,
    /// Garbage collection.
    #[serde(default)]
    pub collection: CollectionPolicy,
    /// Limits on what repositories may store.
    #[serde(default)]
    pub quotas: Vec<Quota>,
}

/// A bucket for blobs. Settings not given here are read from the environment variables that each cloud's own tools use
/// (`AWS_ACCESS_KEY_ID`, `GOOGLE_SERVICE_ACCOUNT`, `AZURE_STORAGE_ACCOUNT_NAME` …).
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectsConfig {
    /// The bucket for blobs and a prefix in it, with the scheme `s3:`, `gs:` or `az:`. Give the bucket a lifecycle rule
    /// that aborts incomplete multipart uploads. Example: `"s3://artifacts/gossamer"`.
    pub url: Url,
    /// Options for the bucket, such as `endpoint` and `allow_http`, with the names that the Rust crate `object_store`
    /// gives them. Example: `{ region = "eu-central-1" }`.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// A file with further options, one `key = value` a line. Put secrets such as `secret_access_key` here. Credentials
    /// may also come from the environment variables that each cloud's own tools use. Example: `"/run/secrets/s3"`.
    #[serde(default)]
    pub options_file: Option<PathBuf>,
    /// Redirects a client that pulls a blob to the bucket, with a URL that is valid for this long. Without this key,
    /// the core sends the blob itself. Example: `300`.
    #[serde(default)]
    pub redirect_seconds: Option<u64>,
}

/// The catalog that several cores share.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedCatalog {
    /// The PostgreSQL database that holds the catalog, in libpq's format. Connections over a network use TLS and verify
    /// the certificate, unless the URL has `sslmode=disable`. Example:
    /// `"postgresql://gossamer@db.example.org/gossamer"`.
    pub url: String,
    /// A file with the database's password, if that is not in the URL. Without this key, the core reads
    /// `GOSSAMER_POSTGRES_PASSWORD`. Example: `"/run/secrets/postgres"`.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// A PEM file with the certificate authorities to trust for the database, in place of the system's. Example:
    /// `"/etc/gossamer/db.pem"`.
    #[serde(default)]
    pub ca: Option<PathBuf>,
}

/// Limits of the registry. Requests beyond them fail; nothing grows without bound.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The largest size of a blob.
    pub blob_bytes_max: u64,
    /// How many uploads may be open, including blobs that are pushed in a single request. Further uploads get 429.
    ///
    /// Each takes about 300 bytes of memory.
    pub uploads_max: usize,
    /// How many upload sessions one user or other principal may have open. Further uploads get 429. All clients without
    /// credentials count as one principal.
    pub uploads_per_principal_max: usize,
    /// An upload session is removed after this long without activity.
    pub upload_idle_seconds: u64,
    /// The largest size of a manifest. A larger manifest gets 413. This limit can only be lowered.
    ///
    /// Other nodes rely on [`Manifest::SIZE_MAX`].
    #[serde(deserialize_with = "manifest_bytes")]
    pub manifest_bytes_max: usize,
    /// The longest name of a repository that clients can push to. This limit can only be lowered.
    ///
    /// The highest value is [`RepositoryName::BYTES_MAX`].
    pub name_bytes_max: usize,
    /// How many entries one page of any listing has at most.
    pub page_max: usize,
    /// How much memory the core uses to keep parsed manifests and the sizes of blobs. 64 MiB are enough for downloads
    /// of about 50 000 different files.
    pub index_bytes_max: usize,
}

// === impl Config ===

impl Config {
    /// A registry in `directory` with the default limits.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        let (limits, sparse) = (Limits::default(), false);
        Self {
            directory: directory.into(),
            limits,
            sparse,
            postgres: None,
            objects: None,
            collection: CollectionPolicy::default(),
            quotas: Vec::new(),
        }
    }

    /// The catalog, unless it is in PostgreSQL.
    pub(crate) fn catalog_file(&self) -> PathBuf {
        self.directory.join("catalog.db")
    }
}

// === impl ObjectsConfig ===

impl ObjectsConfig {
    /// The options of the configuration and of the file; the file takes precedence.
    pub(crate) fn all_options(&self) -> Result<BTreeMap<String, String>, Cause> {
        let mut options = self.options.clone();
        if let Some(path) = &self.options_file {
            let text = gossamer_disk::text::read(path)
                .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
            let lines = (1..).zip(text.lines().map(str::trim));
            for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
                // A bare secret in base64 ends with `=`, and must not be reported as an unknown key.
                let pair = line.split_once('=').filter(|(key, value)| {
                    !value.trim_matches('=').is_empty()
                        || key.contains('_')
                        || key.trim().bytes().all(|byte| byte.is_ascii_lowercase())
                });
                let (key, value) = pair
                    .ok_or_else(|| format!("{}: expected `key = value` on line {number}", path.display()))?;
                options.insert(key.trim().to_owned(), value.trim().trim_matches('"').to_owned());
            }
        }
        Ok(options)
    }
}

/// Omits what may be secret.
impl fmt::Debug for ObjectsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObjectsConfig").field("url", &self.url.as_str()).finish_non_exhaustive()
    }
}

// === impl SharedCatalog ===

impl SharedCatalog {
    /// The password, if it is not in the URL.
    pub(crate) fn password(&self) -> Result<Option<String>, Cause> {
        match &self.password_file {
            Some(path) => read_password(path).map(Some),
            // Variable `GOSSAMER_POSTGRES_PASSWORD`: The password of the PostgreSQL database, if
            // `registry.postgres.password_file` is not set.
            None => Ok(std::env::var("GOSSAMER_POSTGRES_PASSWORD").ok()),
        }
    }
}

pub(crate) fn read_password(path: &Path) -> Result<String, Cause> {
    let text = gossamer_disk::text::read(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Ok(text.trim_end().to_owned())
}

/// Omits what may be secret.
impl fmt::Debug for SharedCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedCatalog").finish_non_exhaustive()
    }
}

// === impl Limits ===

impl Limits {
    pub(crate) fn upload_idle(&self) -> Duration {
        Duration::from_secs(self.upload_idle_seconds)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            blob_bytes_max: 128 << 30, // four times the largest known layers of models
            uploads_max: 10_000,
            uploads_per_principal_max: 1_000, // a build farm behind one account
            upload_idle_seconds: 24 * 60 * 60,
            manifest_bytes_max: Manifest::SIZE_MAX,
            name_bytes_max: RepositoryName::BYTES_MAX,
            page_max: 1_000, // the most that clients request without following `Link`
            index_bytes_max: 64 << 20,
        }
    }
}

/// Rejects limits beyond what every reader of manifests supports.
fn manifest_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    match usize::deserialize(deserializer)? {
        bytes if bytes <= Manifest::SIZE_MAX => Ok(bytes),
        _ => Err(D::Error::custom(format_args!("a manifest can have at most {} bytes", Manifest::SIZE_MAX))),
    }
}

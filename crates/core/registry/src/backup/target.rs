//! Tells a bucket from a directory, so that no URL, however mistyped, becomes a local path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use object_store::ObjectStoreScheme;
use url::Url;

use super::BackupError;
use crate::ObjectsConfig;
use crate::blobs::objects::Objects;
use crate::store::Store;

/// Schemes that are recognised even if the slashes or the colon after them are wrong.
const SCHEMES: [&str; 12] =
    ["s3", "s3a", "gs", "gcs", "az", "azure", "adl", "abfs", "abfss", "http", "https", "file"];

/// Where backups are. Its methods block, on a thread of a tokio runtime.
#[derive(Clone)]
pub struct Target {
    /// The directory, or the bucket's URL for messages.
    pub(super) name: PathBuf,
    pub(super) store: Store,
}

impl Target {
    /// A directory, or a bucket with settings from the environment and from `options_file`. Contacts nothing.
    pub fn parse(place: &Path, options_file: Option<&Path>) -> Result<Self, BackupError> {
        let text = place.to_string_lossy();
        if !looks_like_url(&text) {
            if options_file.is_some() {
                return Err(BackupError::Options(
                    format!("{text} is a directory, which has no options").into(),
                ));
            }
            return Ok(Self { name: place.to_owned(), store: Store::at(place) });
        }
        let url = Url::parse(&text).ok().filter(is_bucket).ok_or(BackupError::InvalidUrl)?;
        let name = PathBuf::from(url.as_str());
        let options_file = options_file.map(Path::to_owned);
        let config = ObjectsConfig { url, options: BTreeMap::new(), options_file, redirect_seconds: None };
        let objects = Objects::open(&config).map_err(BackupError::Options)?;
        Ok(Self { store: Store::of_backups(objects, &name), name })
    }

    /// `None` for a bucket.
    pub fn directory(&self) -> Option<&Path> {
        self.store.objects.is_none().then_some(&self.name)
    }
}

/// Also true for the `host:/path` and `user@host:path` of scp. A colon alone is not enough: times have one.
fn looks_like_url(text: &str) -> bool {
    if ["/", "./", "../"].iter().any(|start| text.starts_with(start)) {
        return false;
    }
    let text = text.trim().to_ascii_lowercase();
    let first = text.split('/').next().unwrap_or_default();
    let mut after_scheme = SCHEMES.iter().filter_map(|scheme| text.strip_prefix(scheme));
    text.contains("://")
        || first.ends_with(':')
        || first.split_once(':').is_some_and(|(host, _)| host.contains('@'))
        || after_scheme.any(|rest| rest.starts_with([':', ';']) || rest.starts_with("//"))
}

fn is_bucket(url: &Url) -> bool {
    use ObjectStoreScheme::{AmazonS3, GoogleCloudStorage, MicrosoftAzure};
    let Ok((scheme, _)) = ObjectStoreScheme::parse(url) else { return false };
    // Azure has the container where other URLs have a user.
    let has_user = !url.username().is_empty() && scheme != MicrosoftAzure;
    let has_settings = url.port().is_some() || url.password().or(url.query()).or(url.fragment()).is_some();
    [AmazonS3, GoogleCloudStorage, MicrosoftAzure].contains(&scheme) && !has_user && !has_settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_nobody_meant_as_a_url_is_a_directory() {
        for directory in ["backups", "s3", "s3/nightly", "./s3:/b", "/mnt/s3://b", "nightly-10:30", "files/a"]
        {
            assert!(!looks_like_url(directory), "{directory}");
        }
        for bucket in ["s3://b", "S3://b/p/", "gs://b/p", "az://c/p", "abfss://c@a.dfs.core.windows.net/p"] {
            assert!(looks_like_url(bucket) && is_bucket(&bucket.parse().unwrap()), "{bucket}");
        }
        let mistakes = "s3:/b s3:b s3//b s3;//b s3:// s3:///b ://b s4://b gcs://b file:///b http://localhost/b nas:/b \
                        ada@nas:b s3://key:secret@b s3://key@b s3://b:9000/p s3://b/p?region=x";
        for mistake in mistakes.split(' ') {
            assert!(
                matches!(Target::parse(mistake.as_ref(), None), Err(BackupError::InvalidUrl)),
                "{mistake}"
            );
        }
    }
}

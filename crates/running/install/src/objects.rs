//! Buckets of Amazon S3, Google Cloud Storage, and of servers that speak their protocols.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{StreamExt as _, TryStreamExt as _};
use object_store::aws::AmazonS3Builder;
use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{ClientOptions, GetOptions, GetRange, ObjectStore, ObjectStoreExt as _, RetryConfig};
use url::Url;

use crate::credentials::Account;
use crate::download::Reply;
use crate::provider::Cloud;
use crate::{Cause, Error};

/// How long one request is repeated. The download itself is repeated as well.
const RETRY_MAX: Duration = Duration::from_secs(10);

/// How long a store may send nothing. A download as a whole may take any time.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// Adjusts the options of the HTTP client, and keeps those from the environment.
#[derive(Debug)]
struct Connector {
    allows_http: bool,
    is_loopback: bool,
}

pub(crate) struct Bucket<'a> {
    pub(crate) cloud: Cloud,
    pub(crate) name: &'a str,
    pub(crate) region: Option<&'a str>,
}

// === impl Bucket ===

impl Bucket<'_> {
    pub(crate) fn open(
        &self,
        endpoint: Option<&Url>,
        account: &Account,
    ) -> Result<Arc<dyn ObjectStore>, Error> {
        let opened = match self.cloud {
            Cloud::S3 => self.open_s3(endpoint, account),
            Cloud::Gcs => self.open_gcs(endpoint, account),
        };
        opened.map_err(|error| match error.downcast::<Error>() {
            Ok(error) => *error,
            // The message of a parser could quote the credentials.
            Err(_) => Error::unsuitable(
                &format!("the bucket {}", self.name),
                "its settings or credentials are invalid",
            ),
        })
    }

    fn open_s3(&self, endpoint: Option<&Url>, account: &Account) -> Result<Arc<dyn ObjectStore>, Cause> {
        let mut builder = match account {
            Account::Ambient => match shared_credentials() {
                Some(text) => with_profile(AmazonS3Builder::from_env(), &text, self.name)?,
                None => AmazonS3Builder::from_env(),
            },
            Account::Anonymous => AmazonS3Builder::new().with_skip_signature(true),
            Account::Key(secret) => with_profile(AmazonS3Builder::new(), &secret.decoded()?, self.name)?,
        };
        if let Some(region) = self.region {
            builder = builder.with_region(region);
        }
        if let Some(endpoint) = endpoint {
            builder = builder.with_endpoint(endpoint.as_str().trim_end_matches('/'));
        }
        let builder = builder.with_bucket_name(self.name).with_retry(retries());
        Ok(Arc::new(builder.with_http_connector(Connector::to(endpoint)).build()?))
    }

    fn open_gcs(&self, endpoint: Option<&Url>, account: &Account) -> Result<Arc<dyn ObjectStore>, Cause> {
        let mut builder = match account {
            Account::Ambient => GoogleCloudStorageBuilder::from_env(),
            Account::Anonymous => GoogleCloudStorageBuilder::new().with_skip_signature(true),
            Account::Key(secret) => {
                GoogleCloudStorageBuilder::new().with_service_account_key(secret.decoded()?)
            }
        };
        if let Some(endpoint) = endpoint {
            builder = builder.with_base_url(endpoint.as_str().trim_end_matches('/'));
        }
        let builder = builder.with_bucket_name(self.name).with_retry(retries());
        Ok(Arc::new(builder.with_http_connector(Connector::to(endpoint)).build()?))
    }
}

// === impl Connector ===

impl Connector {
    fn to(endpoint: Option<&Url>) -> Self {
        Self {
            allows_http: endpoint.is_some_and(|endpoint| endpoint.scheme() == "http"),
            is_loopback: endpoint.is_some_and(gossamer_egress::is_loopback),
        }
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut options = options.clone().with_timeout_disabled().with_read_timeout(IDLE_MAX);
        if self.is_loopback {
            // object_store ignores the environment's proxies only if it has one of its own. This one is never asked.
            options = options
                .with_proxy_url("http://proxy.invalid")
                .with_proxy_excludes("localhost,127.0.0.0/8,::1,0.0.0.0");
        }
        ReqwestConnector::default().connect(&if self.allows_http {
            options.with_allow_http(true)
        } else {
            options
        })
    }
}

/// The user's `~/.aws/credentials`, unless the environment has credentials, which take precedence.
fn shared_credentials() -> Option<String> {
    let variable = std::env::var_os;
    let home = || Some(std::path::Path::new(&variable("HOME")?).join(".aws/credentials").into());
    let path = variable("AWS_SHARED_CREDENTIALS_FILE").or_else(home)?;
    let has_others =
        ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"].into_iter().any(|name| variable(name).is_some());
    let is_meant =
        |text: &String| variable("AWS_PROFILE").is_some() || profile(text, Some("default")).is_some();
    gossamer_disk::text::read(path).ok().filter(|text| !has_others && is_meant(text))
}

/// Keys for other programs, such as `output`, are skipped.
fn with_profile(builder: AmazonS3Builder, text: &str, bucket: &str) -> Result<AmazonS3Builder, Error> {
    let wanted = std::env::var("AWS_PROFILE").ok().filter(|name| !name.is_empty());
    let settings = profile(text, wanted.as_deref()).unwrap_or_default();
    if !settings.iter().any(|(key, _)| key.ends_with("access_key_id")) {
        let which =
            wanted.map_or("the profile".to_owned(), |name| format!("the profile {name:?} of AWS_PROFILE"));
        return Err(Error::unsuitable(
            &format!("the bucket {bucket}"),
            format!("{which} has no aws_access_key_id"),
        ));
    }
    Ok(settings
        .into_iter()
        .filter_map(|(key, value)| Some((key.parse().ok()?, value)))
        .fold(builder, |builder, (key, value)| builder.with_config(key, value)))
}

/// The settings of a profile in a file such as `~/.aws/credentials`. Without a name: `default`, or else the first.
fn profile(text: &str, name: Option<&str>) -> Option<Vec<(String, String)>> {
    let mut profiles: Vec<(&str, Vec<_>)> = vec![("", Vec::new())];
    for line in text
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', ';']))
    {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            profiles.push((name.trim().trim_start_matches("profile ").trim(), Vec::new()));
        } else if let (Some((key, value)), Some((_, settings))) = (line.split_once('='), profiles.last_mut())
        {
            settings.push((key.trim().to_ascii_lowercase(), value.trim().to_owned()));
        }
    }
    profiles.retain(|(_, settings)| !settings.is_empty());
    let at = profiles
        .iter()
        .position(|(known, _)| *known == name.unwrap_or("default"))
        .or(name.is_none().then_some(0))?;
    profiles.into_iter().nth(at).map(|(_, settings)| settings)
}

fn retries() -> RetryConfig {
    RetryConfig { max_retries: 2, retry_timeout: RETRY_MAX, ..RetryConfig::default() }
}

/// Reads an object from a byte on, if it is still the one with this tag, and else from its beginning.
pub(crate) async fn read(
    store: &dyn ObjectStore,
    path: &str,
    (from, tag): (u64, Option<&str>),
) -> Result<Reply, object_store::Error> {
    let path = Path::from(path);
    let rest = GetOptions {
        range: (from > 0).then_some(GetRange::Offset(from)),
        if_match: tag.map(str::to_owned),
        ..GetOptions::default()
    };
    let found = match store.get_opts(&path, rest).await {
        Err(object_store::Error::Precondition { .. }) => store.get_opts(&path, GetOptions::default()).await?,
        // A range that begins at or after the end is refused.
        Err(_) if from > 0 && store.head(&path).await?.size <= from => store.get(&path).await?,
        found => found?,
    };
    let (offset, total) = (found.range.start, found.meta.size);
    let validator = found.meta.e_tag.clone();
    let body = found.into_stream().map_err(Cause::from).boxed();
    Ok(Reply { offset, total: Some(total), validator, body })
}

pub(crate) fn failure(error: object_store::Error, place: &str) -> Error {
    let is = |status| Error::Refused { place: place.to_owned(), status };
    if matches!(error, object_store::Error::NotFound { .. }) {
        Error::Missing(place.to_owned())
    } else if matches!(error, object_store::Error::Unauthenticated { .. }) {
        is(401)
    } else if matches!(error, object_store::Error::PermissionDenied { .. }) {
        is(403)
    } else {
        Error::download(place)(error)
    }
}

#[cfg(test)]
mod tests {
    use super::profile;

    #[test]
    fn the_profile_is_the_named_one_or_the_default_or_the_first() {
        let text = "\u{feff}; keys\r\n[work]\r\naws_access_key_id = w\r\n\r\n[default] # mine\r\nAWS_ACCESS_KEY_ID=d\r\n[profile ci]\r\naws_access_key_id = c=\r\n";
        let key = |text: &str, name| {
            profile(text, name).map(|settings| format!("{}:{}", settings[0].0, settings[0].1))
        };
        for (name, expected) in
            [(None, Some("d")), (Some("work"), Some("w")), (Some("ci"), Some("c=")), (Some("other"), None)]
        {
            assert_eq!(key(text, name), expected.map(|value| format!("aws_access_key_id:{value}")));
        }
        assert_eq!(key(&text.replace("default", "home"), None).unwrap(), "aws_access_key_id:w");
    }
}

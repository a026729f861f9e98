//! Turns the URL and the options of a bucket into a client.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as S3Key};
use object_store::azure::{AzureConfigKey, MicrosoftAzure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{BackoffConfig, ClientConfigKey, ObjectStore, ObjectStoreScheme, RetryConfig};
use tracing::warn;
use url::Url;

use super::probe::LastWrite;
use super::transport::{Connector, IDLE};
use crate::Cause;

/// The pauses add up to at most 6 seconds. The time limit is generous, or a long request would get no retry.
const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(150),
        max_backoff: Duration::from_secs(1),
        base: 2.0,
    },
    max_retries: 7,
    retry_timeout: Duration::from_secs(3_600),
};

/// Suggested for a misspelt option, as far as the store knows them.
const COMMON_OPTIONS: [&str; 12] = [
    "endpoint",
    "region",
    "access_key_id",
    "secret_access_key",
    "session_token",
    "virtual_hosted_style_request",
    "service_account",
    "account_name",
    "account_key",
    "sas_token",
    "allow_http",
    "timeout",
];

const URL_FORMS: &str = "the URL of objects must be s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or \
    abfss://container@account.dfs.core.windows.net/prefix; the address of an S3-compatible server is the option `endpoint`";

pub(super) type Options = BTreeMap<String, String>;

#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) signer: Option<Arc<dyn Signer>>,
}

pub(super) fn connect(url: &Url, options: Options, last_write: &Arc<LastWrite>) -> Result<Client, Cause> {
    let (scheme, _) = locate(url)?;
    let connector = Connector(Arc::clone(last_write));
    if scheme == ObjectStoreScheme::AmazonS3 {
        s3(url, options, connector).map(client)
    } else if scheme == ObjectStoreScheme::GoogleCloudStorage {
        google(url, options, connector).map(client)
    } else if scheme == ObjectStoreScheme::MicrosoftAzure {
        azure(url, options, connector).map(client)
    } else {
        Err(URL_FORMS.into())
    }
}

/// The kind of store, and the prefix within the bucket.
pub(super) fn locate(url: &Url) -> Result<(ObjectStoreScheme, Path), Cause> {
    if url.password().is_some() {
        return Err("the URL of objects must not hold credentials; put them into options_file".into());
    }
    if url.port().is_some() {
        return Err(URL_FORMS.into());
    }
    let path = Path::from_url_path(url.path())?;
    let (scheme, below_bucket) = ObjectStoreScheme::parse(url).map_err(|_| URL_FORMS)?;
    // Only there can the path begin with the bucket.
    Ok((scheme, if url.scheme() == "https" { below_bucket } else { path }))
}

fn s3(url: &Url, options: Options, connector: Connector) -> Result<AmazonS3, Cause> {
    // Objects are removed one by one anyway, and not every store has DeleteObjects.
    let mut builder = AmazonS3Builder::from_env().with_config(S3Key::DisableBulkDelete, "true");
    for (key, value) in parse(options, "AWS_TIMEOUT", &S3Key::Bucket)? {
        // Otherwise AWS_ENDPOINT_URL_S3 would take precedence over the option.
        builder = builder.with_config(if key == S3Key::Endpoint { S3Key::S3Endpoint } else { key }, value);
    }
    let endpoint = [S3Key::S3Endpoint, S3Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
    check_endpoint(endpoint, builder.get_config_value(&S3Key::Client(ClientConfigKey::AllowHttp)))?;
    Ok(builder.with_url(url.as_str()).with_retry(RETRY).with_http_connector(connector).build()?)
}

fn google(url: &Url, options: Options, connector: Connector) -> Result<GoogleCloudStorage, Cause> {
    let mut builder = GoogleCloudStorageBuilder::from_env();
    for (key, value) in parse(options, "GOOGLE_TIMEOUT", &GoogleConfigKey::Bucket)? {
        builder = builder.with_config(key, value);
    }
    let allow_http = builder.get_config_value(&GoogleConfigKey::Client(ClientConfigKey::AllowHttp));
    check_endpoint(builder.get_config_value(&GoogleConfigKey::BaseUrl), allow_http)?;
    Ok(builder.with_url(url.as_str()).with_retry(RETRY).with_http_connector(connector).build()?)
}

fn azure(url: &Url, options: Options, connector: Connector) -> Result<MicrosoftAzure, Cause> {
    let mut builder = MicrosoftAzureBuilder::from_env();
    for (key, value) in parse(options, "AZURE_TIMEOUT", &AzureConfigKey::ContainerName)? {
        builder = builder.with_config(key, value);
    }
    let allow_http = builder.get_config_value(&AzureConfigKey::Client(ClientConfigKey::AllowHttp));
    check_endpoint(builder.get_config_value(&AzureConfigKey::Endpoint), allow_http)?;
    Ok(builder.with_url(url.as_str()).with_retry(RETRY).with_http_connector(connector).build()?)
}

/// The options with the store's own keys, after the default of `timeout` unless the environment sets one.
fn parse<K: FromStr + PartialEq>(
    options: Options,
    timeout_variable: &str,
    bucket: &K,
) -> Result<Vec<(K, String)>, Cause> {
    let timeout = ("timeout".to_owned(), std::env::var(timeout_variable).unwrap_or_else(|_| IDLE.to_owned()));
    let mut parsed = Vec::new();
    for (name, value) in [timeout].into_iter().chain(options) {
        let Ok(key) = name.to_ascii_lowercase().parse::<K>() else {
            let common: Vec<_> =
                COMMON_OPTIONS.into_iter().filter(|name| name.parse::<K>().is_ok()).collect();
            return Err(
                format!("objects has no option `{name}`; common ones are {}", common.join(", ")).into()
            );
        };
        if key == *bucket {
            warn!(option = name, "This option has no effect: the URL of objects names the bucket");
        }
        parsed.push((key, value));
    }
    Ok(parsed)
}

/// `object_store` accepts any text, and then panics or fails with "builder error" at each request.
fn check_endpoint(endpoint: Option<String>, allow_http: Option<String>) -> Result<(), Cause> {
    let Some(endpoint) = endpoint else { return Ok(()) };
    let url = endpoint.parse::<http::Uri>().ok().and_then(|_| Url::parse(&endpoint).ok());
    match url.as_ref().map(Url::scheme) {
        Some("http") if allow_http.as_deref() == Some("false") => {
            Err("the endpoint of objects has no TLS; use https://, or set the option allow_http = \"true\""
                .into())
        }
        Some("http" | "https") => Ok(()),
        _ => Err("the endpoint of objects must be a URL such as https://s3.example.org:9000".into()),
    }
}

fn client<T: ObjectStore + Signer>(store: T) -> Client {
    let store = Arc::new(store);
    Client { store: Arc::clone(&store) as _, signer: Some(store) }
}

#[cfg(test)]
mod tests;

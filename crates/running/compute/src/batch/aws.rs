//! Signed requests to AWS, with the credentials that its own command would use.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_lc_rs::{digest, hmac};
use bytes::Bytes;
use gossamer_egress::{Client, SendError, read};
use reqsign_aws_v4::{Credential, DefaultCredentialProvider, RequestSigner, SharedConfig};
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{CommandExecute, CommandOutput, Context, FileRead, HttpSend, OsEnv, Signer};
use reqwest::Response;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

use super::failure;
use crate::Error;
use crate::http::{self as web, ANSWER_BYTES_MAX, variable};
use crate::manifest::sha256;

const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

const PAGES_MAX: usize = 1000;

type Signed<T> = reqsign_core::Result<T>;

pub(super) struct Aws {
    machine: Machine,
    context: Context,
    region: String,
    endpoint: Option<String>,
}

/// One service in the user's region.
pub(super) struct Service {
    machine: Machine,
    signer: Signer<Credential>,
    base: Url,
    has_signed: AtomicBool,
}

/// What the signer needs from this machine.
#[derive(Clone, Debug)]
struct Machine(Client);

impl Aws {
    pub(super) async fn from_env() -> Result<Self, Error> {
        let machine = Machine(web::client(web::settings()?)?);
        let context = Context::new()
            .with_env(OsEnv)
            .with_crypto(machine.clone())
            .with_file_read(machine.clone())
            .with_command_execute(machine.clone())
            .with_http_send(machine.clone());
        let profile = SharedConfig::new().load(&context).await.map_err(Error::settings)?;
        let region = profile
            .region()
            .ok_or_else(|| Error::Settings("set AWS_REGION, or a profile's region".to_owned()))?;
        Ok(Self {
            machine,
            context,
            region: region.to_owned(),
            endpoint: profile.endpoint_url().map(str::to_owned),
        })
    }

    /// `id` is the service's name in `AWS_ENDPOINT_URL_…`.
    pub(super) fn service(&self, name: &str, id: &str) -> Result<Service, Error> {
        let Self { machine, context, region, endpoint } = self;
        let china = if region.starts_with("cn-") { ".cn" } else { "" };
        let base = variable(&format!("AWS_ENDPOINT_URL_{id}")).or_else(|| endpoint.clone());
        let base = base.unwrap_or_else(|| format!("https://{name}.{region}.amazonaws.com{china}"));
        let base = Url::parse(&format!("{}/", base.trim_end_matches('/')))
            .map_err(|error| Error::Settings(format!("the endpoint of {name} is not a URL: {error}")))?;
        let signer =
            Signer::new(context.clone(), DefaultCredentialProvider::new(), RequestSigner::new(name, region));
        Ok(Service { machine: machine.clone(), signer, base, has_signed: AtomicBool::new(false) })
    }
}

impl Service {
    /// For operations that do no harm if they happen twice.
    pub(super) async fn call<T: DeserializeOwned>(&self, operation: &str, body: &Value) -> Result<T, Error> {
        web::retrying(|| async { self.call_once(operation, body).await.map_err(|failed| failed.error) }).await
    }

    /// The items in `field` of all pages.
    pub(super) async fn list<T: DeserializeOwned>(
        &self,
        operation: &str,
        mut query: Value,
        field: &str,
    ) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        for _ in 0..PAGES_MAX {
            let mut page: serde_json::Map<String, Value> = self.call(operation, &query).await?;
            let listed = page.remove(field).unwrap_or_default();
            items.extend(serde_json::from_value::<Vec<T>>(listed).map_err(Error::unreadable)?);
            let token = page
                .remove("nextToken")
                .filter(|token| !token.is_null() && query.get("nextToken") != Some(token));
            let Some((token, members)) = token.zip(query.as_object_mut()) else { return Ok(items) };
            members.insert("nextToken".to_owned(), token);
        }
        Err(Error::unreadable(format!("{operation} has more than {PAGES_MAX} pages")))
    }

    /// An operation is a path, such as `v1/submitjob`, or a target, such as `secretsmanager.DescribeSecret`.
    pub(super) async fn call_once<T: DeserializeOwned>(
        &self,
        operation: &str,
        body: &Value,
    ) -> Result<T, failure::Failed> {
        let body = Bytes::from(body.to_string());
        let request = if operation.contains('/') {
            http::Request::post(format!("{}{operation}", self.base))
                .header("content-type", "application/json")
        } else {
            http::Request::post(self.base.as_str())
                .header("content-type", "application/x-amz-json-1.1")
                .header("x-amz-target", operation)
        };
        let request = request.header("x-amz-content-sha256", sha256(&body)).body(());
        let (mut head, ()) = request.map_err(Error::settings)?.into_parts();
        self.sign(&mut head).await?;
        let answer = self.machine.send(http::Request::from_parts(head, body)).await?;
        let status = answer.status();
        if status.is_success() {
            return Ok(web::json(answer).await?);
        }
        let headers = answer.headers().clone();
        let header = |name: &str| headers.get(name)?.to_str().ok();
        let said = read(answer, ANSWER_BYTES_MAX).await.unwrap_or_default();
        let failed = failure::of(operation, status.as_u16(), header("x-amzn-errortype"), &said);
        let seconds = header("retry-after").and_then(|seconds| seconds.parse().ok());
        if let (Error::Unavailable(_) | Error::Busy(_), Some(seconds)) = (&failed.error, seconds) {
            tokio::time::sleep(Duration::from_secs(seconds).min(RETRY_AFTER_MAX)).await;
        }
        Err(failed)
    }

    async fn sign(&self, head: &mut http::request::Parts) -> Result<(), Error> {
        let signed = self.signer.sign(head, None).await.map_err(|error| gossamer_failure::chain(&error));
        // If there were credentials before, their source is probably away only for a moment.
        if self.has_signed.fetch_or(signed.is_ok(), Ordering::Relaxed) {
            return signed
                .map_err(|reason| Error::Unavailable(format!("cannot renew the credentials: {reason}")));
        }
        signed.map_err(|reason| Error::Denied(format!("{reason}; set AWS_PROFILE or AWS_ACCESS_KEY_ID")))
    }
}

impl Machine {
    async fn send(&self, request: http::Request<Bytes>) -> Result<Response, Error> {
        let (head, body) = request.into_parts();
        let url = Url::parse(&head.uri.to_string()).map_err(Error::settings)?;
        let request = self.0.request(head.method, &url).map_err(SendError::from)?;
        Ok(self.0.send(request.headers(head.headers).body(body)).await?)
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> reqsign_core::Error {
    reqsign_core::Error::unexpected(error.to_string()).with_source(error)
}

impl HttpSend for Machine {
    async fn http_send(&self, request: http::Request<Bytes>) -> Signed<http::Response<Bytes>> {
        let answer = self.send(request).await.map_err(failed)?;
        let status = answer.status();
        let headers = answer.headers().clone();
        let mut whole = http::Response::new(read(answer, ANSWER_BYTES_MAX).await.map_err(failed)?);
        (*whole.status_mut(), *whole.headers_mut()) = (status, headers);
        Ok(whole)
    }
}

impl FileRead for Machine {
    async fn file_read(&self, path: &str) -> Signed<Vec<u8>> {
        let text = tokio::fs::read(path).await.and_then(|bytes| gossamer_disk::text::decode(&bytes));
        text.map(String::into_bytes).map_err(failed)
    }
}

impl CommandExecute for Machine {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> Signed<CommandOutput> {
        let output = tokio::process::Command::new(program).args(arguments).kill_on_drop(true).output().await;
        let std::process::Output { status, stdout, stderr } = output.map_err(failed)?;
        Ok(CommandOutput { status: status.code().unwrap_or(-1), stdout, stderr })
    }
}

impl CryptoProvider for Machine {
    fn sha1(&self, input: &[u8]) -> Signed<[u8; 20]> {
        digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input).as_ref().try_into().map_err(failed)
    }

    fn sha256(&self, input: &[u8]) -> Signed<[u8; 32]> {
        digest::digest(&digest::SHA256, input).as_ref().try_into().map_err(failed)
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Signed<[u8; 20]> {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input)
            .as_ref()
            .try_into()
            .map_err(failed)
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Signed<[u8; 32]> {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input).as_ref().try_into().map_err(failed)
    }
}

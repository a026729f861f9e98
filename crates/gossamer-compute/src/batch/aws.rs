//! Signed requests to AWS, with the credentials that its own command would use.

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

use crate::Error;
use crate::http::{self as web, ANSWER_BYTES_MAX, variable};
use crate::manifest::sha256;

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
        Ok(Service { machine: machine.clone(), signer, base })
    }
}

impl Service {
    /// An operation is a path, such as `v1/submitjob`, or a target, such as `secretsmanager.DescribeSecret`.
    pub(super) async fn call<T: DeserializeOwned>(&self, operation: &str, body: &Value) -> Result<T, Error> {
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
        self.signer.sign(&mut head, None).await.map_err(|error| {
            Error::Denied(format!(
                "{}; set AWS_PROFILE or AWS_ACCESS_KEY_ID",
                gossamer_failure::chain(&error)
            ))
        })?;
        // These services answer both with 400.
        match web::json(self.machine.send(http::Request::from_parts(head, body)).await?).await {
            Err(Error::Rejected(said)) if said.contains("ResourceNotFoundException") => {
                Err(Error::NotFound(said))
            }
            Err(Error::Rejected(said)) if said.contains("ThrottlingException") => {
                Err(Error::Unavailable(said))
            }
            other => other,
        }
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

//! Requests to the providers that are plain JSON over HTTP.

use gossamer_egress::{Client, Fetch, Guard, Settings, read};
use reqwest::Response;
use serde::de::DeserializeOwned;

use crate::Error;

/// Above the largest page of any provider.
pub(crate) const ANSWER_BYTES_MAX: usize = 32 << 20;

const MESSAGE_CHARACTERS_MAX: usize = 1000;

pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

pub(crate) fn settings() -> Result<Settings, Error> {
    Ok(Settings::from_env().map_err(Error::settings)?.loopback_direct())
}

/// Unguarded, since the operator has named the address.
pub(crate) fn client(settings: Settings) -> Result<Client, Error> {
    Client::with(Guard::open(), settings).map_err(Error::settings)
}

/// Repeats a call while the provider is unavailable: for seconds, or for minutes if it says that it is busy. A call
/// whose answer was lost may have had its effect, so it must be idempotent.
pub(crate) async fn retrying<T, F>(mut call: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut retries = Fetch::PATIENT.retries();
    loop {
        let error = match call().await {
            Err(error) if error.may_pass() => error,
            answer => return answer,
        };
        let is_busy = matches!(error, Error::Busy(_));
        let goes_on = if is_busy { retries.wait_while_busy().await } else { retries.wait().await };
        if !goes_on {
            return Err(error);
        }
    }
}

pub(crate) async fn accepted(answer: Response) -> Result<Response, Error> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let host = answer.url().host_str().unwrap_or_default().to_owned();
    let said = read(answer, ANSWER_BYTES_MAX).await.unwrap_or_default();
    let said: String = String::from_utf8_lossy(&said).chars().take(MESSAGE_CHARACTERS_MAX).collect();
    Err(Error::of_status(status.as_u16(), format!("{host} answered {status}: {}", said.trim())))
}

pub(crate) async fn json<T: DeserializeOwned>(answer: Response) -> Result<T, Error> {
    let content = read(accepted(answer).await?, ANSWER_BYTES_MAX).await?;
    serde_json::from_slice(&content).map_err(Error::unreadable)
}

//! Requests to the API server.

use std::time::Duration;

use tokio::time::timeout;

use crate::Error;
use crate::http::retrying;

/// The client itself would wait for ever. Within this time it repeats a request after 429, 503 and 504, and obeys
/// `Retry-After`.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// The request must be idempotent.
pub(super) async fn retried<T, F>(mut request: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = kube::Result<T>>,
{
    retrying(|| answer(request())).await
}

pub(super) async fn answer<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    match timeout(ANSWER_MAX, request).await {
        Ok(Ok(answer)) => Ok(answer),
        // Requests that count against one quota at the same moment conflict.
        Ok(Err(kube::Error::Api(status))) if status.is_conflict() => Err(Error::Unavailable(status.message)),
        Ok(Err(kube::Error::Api(status))) => Err(Error::of_status(status.code, status.message)),
        Ok(Err(error @ kube::Error::Auth(_))) => Err(Error::Denied(gossamer_failure::chain(&error))),
        Ok(Err(error)) => Err(Error::Unavailable(format!(
            "Kubernetes cannot be reached: {}",
            gossamer_failure::chain(&error)
        ))),
        Err(_) => Err(Error::Unavailable(format!(
            "Kubernetes was busy or did not answer for {} s",
            ANSWER_MAX.as_secs()
        ))),
    }
}

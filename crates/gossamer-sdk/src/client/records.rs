//! Reads and changes the records that the catalog has of the plugin's repositories.

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use axum::extract::FromRequestParts;
use gossamer_oci::RepositoryName;
use gossamer_settings::calls::{GROUPS_PATH, RECORD_PATH, RECORDS_HEADER, Record, STEP_HEADER, Step};
use gossamer_settings::{Encoded, Place, Setting};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use serde::de::DeserializeOwned;

use super::image::EncodedManifest;
use super::{ClientError, Precondition, RegistryClient, Tagged, expect, read};
use crate::beskar::ApiError;

/// Several times the largest record, or the names of all groups.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A process is in one mesh, so all its clients share this.
static SEEN: Mutex<Seen> = Mutex::new(Seen { records: None, epoch: 0 });

struct Seen {
    /// What the latest forwarded request has said of its core's records.
    records: Option<HeaderValue>,
    epoch: u64,
}

/// What a core asks for while it changes a record itself. None in the request of a user.
#[derive(Clone, Copy, Debug)]
pub struct CoreStep(pub Option<Step>);

/// Rises whenever a record may have changed. What was read in an earlier epoch must be read again, so that no request
/// meets older settings than its core has.
pub fn records_epoch() -> u64 {
    seen().epoch
}

/// Call this before a forwarded request is answered.
pub(crate) fn note_records(request: &mut HeaderMap) {
    let Some(records) = request.remove(RECORDS_HEADER) else { return };
    let mut seen = seen();
    if seen.records.as_ref() != Some(&records) {
        *seen = Seen { records: Some(records), epoch: seen.epoch + 1 };
    }
}

fn seen() -> MutexGuard<'static, Seen> {
    SEEN.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RegistryClient {
    /// With every change that any core has acknowledged. `repository` is a long name.
    #[doc(hidden)]
    pub async fn record(&self, repository: &str) -> Result<Record, ClientError> {
        self.of_records(&format!("{RECORD_PATH}{repository}")).await
    }

    /// The plugin's repositories that include others.
    #[doc(hidden)]
    pub async fn groups(&self) -> Result<Vec<RepositoryName>, ClientError> {
        self.of_records(GROUPS_PATH).await
    }

    /// Replaces a section of a record. None unless it has the `present` revision. The result has the new one as its manifest.
    #[doc(hidden)]
    pub async fn put_setting(
        &self,
        place: &Place,
        setting: &Setting,
        present: Precondition,
    ) -> Result<Option<Tagged>, ClientError> {
        let reference = place.tag.clone().into();
        let document = EncodedManifest {
            media_type: Encoded::MEDIA_TYPE,
            content: place.document(setting).content.into(),
        };
        let pushed = self.put_manifest(&place.part, &reference, document, present).await;
        seen().epoch += 1;
        let manifest = place.stub(setting).digest;
        match pushed {
            Err(ClientError::Conflict { .. }) => {
                // It may be our own change whose answer was lost.
                let found = self.manifest(&place.part, &reference).await?;
                Ok(found
                    .is_some_and(|(digest, _)| digest == manifest)
                    .then_some(Tagged { manifest, event: None }))
            }
            pushed => Ok(Some(Tagged { manifest, event: pushed?.event })),
        }
    }

    async fn of_records<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        let ask = || Request::get(path).body(Body::empty());
        let answer = expect(self.as_plugin().ask(&ask).await?, StatusCode::OK).await?;
        let json = read(answer, ANSWER_BYTES_MAX).await?;
        serde_json::from_slice(&json)
            .map_err(|_| ClientError::Nonsense("not a record that this release can read"))
    }
}

impl CoreStep {
    /// For the calls that only cores make.
    pub fn require_settle(self) -> Result<(), ApiError> {
        if self.0 == Some(Step::Settle) {
            return Ok(());
        }
        Err(ApiError::InvalidArgument("change settings with PUT".to_owned()))
    }
}

impl<S: Sync> FromRequestParts<S> for CoreStep {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.headers.get(STEP_HEADER).and_then(|word| Step::from_word(word.as_bytes()))))
    }
}

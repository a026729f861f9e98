//! The date that an import states for an upload.

use axum::response::Response;
use http::{HeaderMap, HeaderValue};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::calls::{PUBLISHED, PUBLISHED_HEADER};
use crate::Image;
use crate::beskar::ApiError;

#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Dated(Option<String>);

impl Dated {
    pub fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        let Some(stated) = headers.get(PUBLISHED_HEADER) else { return Ok(Self(None)) };
        let time = stated.to_str().ok().filter(|text| OffsetDateTime::parse(text, &Rfc3339).is_ok());
        let invalid = || format!("{PUBLISHED_HEADER} must be a time such as 2024-05-01T12:00:00Z");
        Ok(Self(Some(time.ok_or_else(|| ApiError::InvalidArgument(invalid()))?.to_owned())))
    }

    pub fn annotate(&self, image: &mut Image) {
        for layer in &mut image.layers {
            layer.annotations.extend(self.0.clone().map(|time| (PUBLISHED.to_owned(), time)));
        }
    }

    /// Tells the client that its date counts.
    pub fn confirmed(self, mut answer: Response) -> Response {
        if let Some(time) = self.0.and_then(|time| HeaderValue::try_from(time).ok()) {
            answer.headers_mut().insert(PUBLISHED_HEADER, time);
        }
        answer
    }
}

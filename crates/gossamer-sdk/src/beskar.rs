//! Management APIs in Beskar's style: one JSON object each way, paged lists, errors with a code.

mod error;
mod list;
pub mod logs;
mod parameters;

use axum::Json;
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::StaticFormatDescription;
use time::macros::format_description;

pub use error::ApiError;
pub use list::list;
pub use parameters::{Page, Parameters, required};

const JSON_TYPE: HeaderValue = HeaderValue::from_static("application/json; charset=utf-8");

const TIME: StaticFormatDescription =
    format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");

/// A JSON object with the content type that Beskar's clients expect.
#[derive(Debug)]
pub struct Answer(pub Value);

// === impl Answer ===

impl Answer {
    /// A named list, with the token of the next page if there is one.
    pub fn list(field: &str, list: Value, next: Option<String>) -> Self {
        let mut answer = json!({ field: list });
        if let (Some(token), Some(object)) = (next, answer.as_object_mut()) {
            object.insert("next_page_token".to_owned(), token.into());
        }
        Self(answer)
    }
}

impl IntoResponse for Answer {
    fn into_response(self) -> Response {
        let mut response = Json(self.0).into_response();
        response.headers_mut().insert(header::CONTENT_TYPE, JSON_TYPE);
        response
    }
}

/// The route that serves an OpenAPI document.
pub fn swagger<S: Clone + Send + Sync + 'static>(document: &'static str) -> axum::routing::MethodRouter<S> {
    axum::routing::get(async move || ([(header::CONTENT_TYPE, "application/yaml")], document))
}

/// Formats a time as Beskar's clients expect it.
pub fn written(time: OffsetDateTime) -> String {
    time.to_offset(time::UtcOffset::UTC).format(TIME).unwrap_or_default()
}

#[cfg(test)]
mod tests;

//! Reads the query or body of a call as its type in the API, and then into the types that the core works with.

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::http::problem::Problem;

pub(super) type QueryOf<T> = Result<Query<T>, QueryRejection>;
pub(super) type BodyOf<T> = Result<Json<T>, JsonRejection>;

pub(super) fn bad(detail: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, detail.to_string())
}

pub(super) fn query<T>(query: QueryOf<T>) -> Result<T, Problem> {
    query.map(|Query(query)| query).map_err(|error| bad(error.body_text()))
}

pub(super) fn body<T>(body: BodyOf<T>) -> Result<T, Problem> {
    body.map(|Json(body)| body).map_err(|error| bad(error.body_text()))
}

/// Parses one field, such as a name or a time, with the parser that its type has for JSON.
pub(super) fn field<T: DeserializeOwned>(name: &str, value: &impl Serialize) -> Result<T, Problem> {
    serde_json::to_value(value)
        .and_then(serde_json::from_value)
        .map_err(|error| bad(format!("{name}: {error}")))
}

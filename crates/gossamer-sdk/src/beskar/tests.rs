//! Which parameters are accepted, and how long lists are paged.

use axum::body::{Body, to_bytes};
use axum::extract::FromRequest as _;
use axum::http::{Request, StatusCode};
use axum::response::IntoResponse as _;
use serde::Deserialize;
use serde_json::Value;
use time::OffsetDateTime;

use super::{ApiError, Parameters, logs};
use crate::{ClientError, Database};

#[derive(Debug, Deserialize)]
struct Fields {
    repository: Option<String>,
    flag: Option<bool>,
}

async fn said(query: &str, body: &str) -> Result<Parameters<Fields>, ApiError> {
    let request = Request::get(format!("/api?{query}")).body(Body::from(body.to_owned())).unwrap();
    Parameters::from_request(request, &()).await
}

#[tokio::test]
async fn parameters_are_an_object_or_a_query() {
    for (query, body) in [
        ("repository=a&flag=true&page_size=2&page_token=7", ""),
        ("repository=b", r#" {"repository": "a", "flag": true, "page": {"Size": 2, "Token": "7"}} "#),
    ] {
        let Parameters(Fields { repository, flag }, page) = said(query, body).await.unwrap();
        assert_eq!((repository.as_deref(), flag), (Some("a"), Some(true)));
        assert_eq!((page.limit(), page.after().unwrap()), (2, Some(7)));
        assert!(page.after::<std::net::IpAddr>().is_err());
    }
    let Parameters(Fields { repository, .. }, page) = said("", "null").await.unwrap();
    assert_eq!((repository, page.after::<i64>().unwrap()), (None, None));
}

#[tokio::test]
async fn what_a_policy_could_read_otherwise_is_refused() {
    for (query, body) in [
        ("", r#"["a", true]"#),
        ("repository=b", r#"["a", true]"#),
        ("", r#"{"repository": "a", "repository": "b"}"#),
        ("repository=a&repository=b", ""),
        ("", r#""a""#),
        ("", "a"),
    ] {
        let refused = said(query, body).await.unwrap_err();
        assert_eq!(refused.into_response().status(), StatusCode::BAD_REQUEST, "{query} {body}");
    }
}

#[tokio::test]
async fn a_log_is_bounded_and_comes_by_pages() {
    let directory = tempfile::tempdir().unwrap();
    let database = Database::open(&directory.path().join("db")).unwrap();
    let fill = |c: &_| {
        logs::create(c)?;
        (0..1100)
            .try_for_each(|number: u32| logs::add(c, "a", OffsetDateTime::UNIX_EPOCH, &number.to_string()))
    };
    database.write(fill).await.unwrap();
    let Parameters(_, mut page) = said("page_size=300", "").await.unwrap();
    let mut messages = Vec::new();
    loop {
        let answer = logs::answer(&database, "a", &page).await.unwrap().0;
        let entries = answer["logs"].as_array().unwrap();
        messages.extend(entries.iter().map(|entry| entry["message"].as_str().unwrap().to_owned()));
        let Some(token) = answer["next_page_token"].as_str() else { break };
        let Parameters(_, next) = said(&format!("page_size=300&page_token={token}"), "").await.unwrap();
        page = next;
    }
    assert_eq!(messages, (100..1100).map(|number| number.to_string()).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_registry_that_deletes_nothing_forbids_it() {
    let refused = ClientError::Refused { status: StatusCode::METHOD_NOT_ALLOWED, message: "off".to_owned() };
    let answer = ApiError::from(refused).into_response();
    assert_eq!(answer.status(), StatusCode::FORBIDDEN);
    let body: Value = serde_json::from_slice(&to_bytes(answer.into_body(), 1024).await.unwrap()).unwrap();
    assert_eq!(body["error"]["code"], "PermissionDenied");
}

#[test]
fn a_change_of_owners_is_temporary_and_has_its_own_code() {
    let error = ApiError::not_owner("yum/base");
    assert!(error.is_temporary());
    assert_eq!(error.into_response().headers()["gossamer-code"], "not_owner");
}

//! A released router goes by the released principal.

use std::sync::Arc;

use axum::body::Body;
use gossamer_server_access::access::{self, Config, Restrictions, compat};
use http::{Request, StatusCode};
use tower::ServiceExt as _;

use crate::http::v2::{Settings, V2};

#[tokio::test]
async fn a_released_router_allows_what_the_released_principal_may_do() {
    let directory = tempfile::tempdir().unwrap();
    let router = super::v2_router(V2 {
        registry: gossamer_registry::Config::new(directory.path()).open().await.unwrap(),
        access: Arc::new(crate::testing::access(&Config::default()).await),
        settings: Settings::default(),
    });
    let entries = ["id:1", "right:push", "in:team/**"].map(str::to_owned);
    let token = access::Principal::Admin.restricted_to(Restrictions::from_entries(&entries)).unwrap();
    let token = compat::Principal::from(&token);
    for (principal, repository, expected) in [
        (Some(compat::Principal::Admin), "other", StatusCode::ACCEPTED),
        (Some(token.clone()), "team/app", StatusCode::ACCEPTED),
        (Some(token), "other", StatusCode::FORBIDDEN),
        (Some(compat::Principal::Anonymous), "other", StatusCode::UNAUTHORIZED),
        (None, "other", StatusCode::UNAUTHORIZED),
    ] {
        let mut request =
            Request::post(format!("/v2/{repository}/blobs/uploads/")).body(Body::empty()).unwrap();
        // A listener has identified the client, and the program has then replaced or removed the principal.
        request.extensions_mut().insert(access::Principal::Admin);
        if let Some(principal) = principal.clone() {
            request.extensions_mut().insert(principal);
        }
        let response = router.clone().oneshot(request).await.unwrap();
        assert_eq!(response.status(), expected, "{principal:?} {repository}");
    }
}

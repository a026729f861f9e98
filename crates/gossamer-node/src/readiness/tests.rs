//! What a plugin reports about its certificate.

use std::time::Duration;

use gossamer_identity::{Authority, NodeKey};

use super::*;
use crate::joining::test_issuer::yum;

fn identity(lifetime: Duration, issued_ago: Duration) -> Identity {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::open_or_create(directory.path(), &"dev".parse().unwrap()).unwrap();
    let issued = OffsetDateTime::now_utc() - issued_ago;
    authority.enrol(NodeKey::generate().unwrap(), &yum(), lifetime, issued).unwrap()
}

async fn said(identity: &Identity, path: &'static str) -> (StatusCode, String) {
    let answer = answer(&certificates(identity), &Uri::from_static(path));
    let status = answer.status();
    let body = axum::body::to_bytes(answer.into_body(), 4096).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test]
async fn a_fresh_certificate_is_ready_and_says_so_in_full_if_asked() {
    let fresh = identity(Duration::from_secs(3600), Duration::ZERO);
    assert_eq!(said(&fresh, "/readyz").await, (StatusCode::OK, "ok\n".to_owned()));
    let (status, text) = said(&fresh, "/readyz?verbose").await;
    assert_eq!(status, StatusCode::OK);
    for name in ["[+] certificate: expires in", "[+] renewal: in time", "[+] root: expires in"] {
        assert!(text.contains(name), "{text}");
    }
}

#[tokio::test]
async fn one_that_was_not_renewed_in_time_is_not_ready_and_an_ended_one_even_less() {
    let overdue = identity(Duration::from_secs(3600), Duration::from_secs(3200));
    let (status, text) = said(&overdue, "/readyz").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(text.contains("[+] certificate") && text.contains("[-] renewal: overdue for"), "{text}");
    let ended = identity(Duration::from_secs(3600), Duration::from_secs(7200));
    let (_, text) = said(&ended, "/readyz").await;
    assert!(text.contains("[-] certificate: expired"), "{text}");
    let early = certificate(ended.validity(), OffsetDateTime::now_utc() - Duration::from_secs(9000));
    assert!(!early.ok && early.detail.starts_with("not valid for"), "{early:?}");
}

#[tokio::test]
async fn one_that_does_not_serve_yet_is_not_ready() {
    let answer = crate::Health::open(None).await.unwrap().answer(&Uri::from_static("/readyz"));
    assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
}

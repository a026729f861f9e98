//! How answers are interpreted, and which addresses a webhook refuses to reach.

use super::*;
use crate::testing::event;

fn config(url: &str, directory: &tempfile::TempDir, rest: &str) -> WebhookConfig {
    let secret = directory.path().join("secret");
    std::fs::write(&secret, "s".repeat(32)).unwrap();
    let text = format!("name = \"ci\"\nurl = {url:?}\nsecret_file = {secret:?}\n{rest}");
    toml::from_str(&text).unwrap()
}

#[test]
fn only_four_statuses_say_that_the_event_is_wrong() {
    assert_eq!(check_answer(StatusCode::NO_CONTENT, b""), Ok(()));
    for status in [400, 413, 415, 422] {
        let answer = check_answer(StatusCode::from_u16(status).unwrap(), b"no\nthanks");
        assert!(matches!(answer, Err(DeliveryError::Refused { .. })), "{status}");
    }
    for status in [301, 307, 401, 403, 404, 408, 409, 410, 425, 429, 500, 502, 503, 599] {
        let answer = check_answer(StatusCode::from_u16(status).unwrap(), b"");
        assert!(matches!(answer, Err(DeliveryError::Later { .. })), "{status}");
    }
    let Err(DeliveryError::Refused { reason }) = check_answer(StatusCode::BAD_REQUEST, b"no\nthanks") else {
        panic!()
    };
    assert_eq!(reason, "400 Bad Request: no thanks");
}

#[test]
fn an_address_spelt_out_is_judged_before_anything_starts() {
    let directory = tempfile::tempdir().unwrap();
    for url in [
        "http://127.0.0.1/",
        "http://2130706433/",
        "http://0x7f.1/",
        "http://[::1]/",
        "https://169.254.169.254/latest",
    ] {
        let opened = config(url, &directory, "").open("m");
        assert!(matches!(opened, Err(OpenError::Address { .. })), "{url}");
    }
    assert!(config("http://127.0.0.1/", &directory, "allow = [\"127.0.0.0/8\"]").open("m").is_ok());
    assert!(config("https://1.1.1.1/hook", &directory, "").open("m").is_ok());
}

#[tokio::test]
async fn a_name_that_leads_to_this_machine_is_not_reached() {
    let directory = tempfile::tempdir().unwrap();
    let webhook = config("http://localhost:9/", &directory, "").open("m").unwrap();
    let failed = webhook.deliver(LogId::UNNAMED, &event()).await.unwrap_err();
    let DeliveryError::Unreachable { reason } = failed else { panic!("{failed:?}") };
    assert!(reason.contains("loopback") && reason.contains("allow"), "{reason}");
}

#[tokio::test]
async fn a_secret_that_vanished_holds_the_event() {
    let directory = tempfile::tempdir().unwrap();
    let webhook = config("https://1.1.1.1/", &directory, "").open("m").unwrap();
    std::fs::remove_file(directory.path().join("secret")).unwrap();
    let failed = webhook.deliver(LogId::UNNAMED, &event()).await.unwrap_err();
    let DeliveryError::Unreachable { reason } = failed else { panic!("{failed:?}") };
    assert!(reason.starts_with("secret_file"), "{reason}");
}

#[test]
fn a_mistaken_key_is_named() {
    let parse = |text: &str| toml::from_str::<WebhookConfig>(text).unwrap_err().to_string();
    let base = "name = \"ci\"\nsecret_file = \"s\"\n";
    for (rest, word) in [
        ("url = \"ftp://x/\"", "url"),
        ("url = \"https://u:p@x/\"", "credentials"),
        ("url = \"https://x/\"\nsecret = \"s\"", "secret"),
        ("url = \"https://x/\"\nallow = [\"10.0.0.1/8\"]", "allow"),
        ("url = \"https://x/\"\nrepositories = [\"A\"]", "repositories"),
        ("url = \"https://x/\"\nmode = \"batch\"", "mode"),
        ("url = \"https://x/\"\n[retry]\nattempts = 3", "attempts"),
    ] {
        let error = parse(&format!("{base}{rest}"));
        assert!(error.contains(word), "{error}");
    }
    assert!(parse("name = \"ci\"\nurl = \"https://x/\"").contains("secret_file"));
}

#[test]
fn a_url_is_shown_without_its_query() {
    let directory = tempfile::tempdir().unwrap();
    let config = config("https://example.org/hook?token=hush", &directory, "");
    assert!(!format!("{config:?}").contains("hush"));
}

#[test]
fn a_reason_does_not_quote_the_secrets_of_the_url() {
    let url = "https://example.org/hooks/0123456789abcdef?key=fedcba9876543210".parse().unwrap();
    let body = b"Cannot POST /hooks/0123456789abcdef?key=fedcba9876543210";
    assert_eq!(super::hide_url(body, &url), "Cannot POST /hooks/…?key=…");
}

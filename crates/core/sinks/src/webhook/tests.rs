//! How answers are interpreted, and which addresses a webhook refuses to reach.

use super::*;
use crate::testing::event;

fn webhook(url: &str, rest: &str) -> StoredWebhook {
    StoredWebhook {
        config: toml::from_str(&format!("name = \"ci\"\nurl = {url:?}\n{rest}")).unwrap(),
        secret: Some("s".repeat(32)),
        authority: None,
        takes_derived: true,
        team: None,
        created: OffsetDateTime::UNIX_EPOCH,
        begins_after: gossamer_events::Sequence::ZERO,
        obstacle: None,
    }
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
    for url in [
        "http://127.0.0.1/",
        "http://2130706433/",
        "http://0x7f.1/",
        "http://[::1]/",
        "https://169.254.169.254/latest",
    ] {
        assert!(webhook(url, "").check().unwrap_err().contains("`allow`"), "{url}");
    }
    assert!(webhook("http://127.0.0.1/", "allow = [\"127.0.0.0/8\"]").check().is_ok());
    assert!(webhook("https://1.1.1.1/hook", "").check().is_ok());
}

#[tokio::test]
async fn a_name_that_leads_to_this_machine_is_not_reached() {
    let webhook = webhook("http://localhost:9/", "").open("m").unwrap();
    let failed = webhook.deliver(LogId::UNNAMED, &event()).await.unwrap_err();
    let DeliveryError::Unreachable { reason } = failed else { panic!("{failed:?}") };
    assert!(reason.contains("loopback") && reason.contains("allow"), "{reason}");
}

#[test]
fn a_mistaken_key_is_named() {
    let parse = |text: &str| toml::from_str::<WebhookConfig>(text).unwrap_err().to_string();
    let base = "name = \"ci\"\n";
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
}

#[test]
fn a_url_is_shown_without_its_query() {
    let config = webhook("https://example.org/hook?token=hush", "").config;
    assert!(!format!("{config:?}").contains("hush"));
}

#[test]
fn a_reason_does_not_quote_the_secrets_of_the_url() {
    let url = "https://example.org/hooks/0123456789abcdef?key=fedcba9876543210".parse().unwrap();
    let body = b"Cannot POST /hooks/0123456789abcdef?key=fedcba9876543210";
    assert_eq!(super::hide_url(body, &url), "Cannot POST /hooks/…?key=…");
}

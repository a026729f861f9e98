//! What can be tested of a NATS sink without a server. `tests/it/sinks.rs` tests the rest with a real one.

use super::login::Login;
use super::*;
use crate::testing::event;

fn parse(rest: &str) -> Result<NatsConfig, String> {
    toml::from_str(&format!("name = \"bus\"\n{rest}")).map_err(|error| error.to_string())
}

#[test]
fn a_mistaken_key_is_named() {
    for (rest, word) in [
        ("", "url"),
        ("url = \"http://x\"", "nats://"),
        ("url = \"nats://u:p@x,nats://u:q@y\"", "the same credentials"),
        ("url = \"nats://x\"\nsubject = \"a.>\"", "subject"),
        ("url = \"nats://x\"\npassword = \"p\"", "password"),
    ] {
        let error = parse(rest).unwrap_err();
        assert!(error.contains(word), "{error}");
    }
    let several = parse("url = \"nats://a:4222, tls://b:4222\"").unwrap();
    assert_eq!(format!("{:?}", several.url), "\"nats://a:4222,tls://b:4222\"");
}

#[test]
fn a_file_that_is_not_there_is_named_with_its_key() {
    let config = parse("url = \"nats://x\"\ncredentials_file = \"/nowhere/user.creds\"").unwrap();
    let error = config.open("m").unwrap_err().to_string();
    assert_eq!(error, "bus: cannot read credentials_file /nowhere/user.creds");
}

#[test]
fn a_certificate_without_its_key_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for key in ["certificate_file", "key_file"] {
        let config = parse(&format!("url = \"nats://x\"\n{key} = {:?}", file.path())).unwrap();
        let error = config.open("m").unwrap_err().to_string();
        assert_eq!(error, "bus: certificate_file and key_file must be set together");
    }
}

#[tokio::test]
async fn without_a_server_the_event_waits() {
    let nats = parse("url = \"nats://127.0.0.1:9\"").unwrap().open("m").unwrap();
    let failed = nats.deliver(LogId::UNNAMED, &event()).await.unwrap_err();
    assert!(matches!(failed, DeliveryError::Unreachable { .. }), "{failed:?}");
}

#[test]
fn pauses_grow_to_a_bound() {
    assert_eq!(pause(0), RECONNECT_PAUSE_MIN);
    assert_eq!(pause(1), 2 * RECONNECT_PAUSE_MIN);
    assert_eq!(pause(usize::MAX), RECONNECT_PAUSE_MAX);
}

#[test]
fn a_url_and_a_file_give_the_same_login_and_do_not_show_it() {
    for (credentials, file) in [
        ("ann:hush%40%3D", "\u{feff}# the core\r\nuser = ann\r\npassword = \"hush@=\"\r\n"),
        ("hush", "token=hush"),
    ] {
        let config = parse(&format!("url = \"nats://{credentials}@[::1]:1,nats://b\"")).unwrap();
        assert!(config.url.login() == Some(&Login::parse(file).unwrap()), "{file}");
        assert!(!format!("{config:?} {:?}", config.url.servers()).contains("hush"));
    }
}

#[test]
fn malformed_credentials_are_refused_at_start_without_being_quoted() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in ["hush", "password = hush", "user = a\npassword = hush\ntoken = hush"] {
        std::fs::write(&file, text).unwrap();
        let config = parse(&format!("url = \"nats://x\"\ncredentials_file = {:?}", file.path())).unwrap();
        let error = chain(&config.open("m").unwrap_err());
        assert!(error.contains("`user = …`") && !error.contains("hush"), "{error}");
    }
}

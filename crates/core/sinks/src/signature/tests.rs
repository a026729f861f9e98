//! Only signed requests can be verified.

use super::*;

const NOW: i64 = 1_614_265_330;

fn secrets(text: &str) -> Secrets {
    Secrets::parse(text).unwrap()
}

/// The example of the Standard Webhooks specification's reference libraries.
#[test]
fn the_published_example_is_signed_as_published() {
    let secrets = secrets("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let signature = secrets.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", NOW, br#"{"test": 2432232314}"#);
    assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

#[test]
fn a_signature_verifies_for_five_minutes() {
    let secrets = secrets(&"s".repeat(32));
    let signature = secrets.sign("id", NOW, b"body");
    let at = |now| verify(&secrets, ("id", &NOW.to_string(), &signature), b"body", now);
    assert_eq!(at(NOW), Ok(()));
    assert_eq!(at(NOW + 300), Ok(()));
    assert_eq!(at(NOW + 301), Err(InvalidSignature::Stale), "a replay");
    assert_eq!(at(NOW - 301), Err(InvalidSignature::Stale));
}

#[test]
fn every_part_is_signed() {
    let secrets = secrets(&"s".repeat(32));
    let signature = secrets.sign("id", NOW, b"body");
    let check = |id, timestamp: i64, body: &[u8]| {
        verify(&secrets, (id, &timestamp.to_string(), &signature), body, NOW)
    };
    assert_eq!(check("id", NOW, b"body"), Ok(()));
    assert_eq!(check("other", NOW, b"body"), Err(InvalidSignature::Forged));
    assert_eq!(check("id", NOW + 1, b"body"), Err(InvalidSignature::Forged));
    assert_eq!(check("id", NOW, b"body "), Err(InvalidSignature::Forged));
    let malformed = verify(&secrets, ("id", "soon", &signature), b"body", NOW);
    assert_eq!(malformed, Err(InvalidSignature::Malformed));
}

#[test]
fn while_secrets_are_exchanged_both_sign() {
    let both = secrets(&format!("{}\n\n{}\n", "o".repeat(32), "n".repeat(32)));
    let signature = both.sign("id", NOW, b"body");
    for one in ["o", "n"] {
        let known = secrets(&one.repeat(32));
        assert_eq!(verify(&known, ("id", &NOW.to_string(), &signature), b"body", NOW), Ok(()));
    }
    let stranger = secrets(&"x".repeat(32));
    let refused = verify(&stranger, ("id", &NOW.to_string(), &signature), b"body", NOW);
    assert_eq!(refused, Err(InvalidSignature::Forged));
}

#[test]
fn a_weak_or_mistaken_secret_is_refused_without_being_quoted() {
    for (text, expected) in [
        ("", InvalidSecret::Empty),
        ("\n \n", InvalidSecret::Empty),
        ("short", InvalidSecret::Length),
        ("whsec_!!!!", InvalidSecret::Base64),
        ("whsec_c2hvcnQ=", InvalidSecret::Length),
    ] {
        assert_eq!(Secrets::parse(text).unwrap_err(), expected, "{text:?}");
    }
    let five = format!("{}\n", "s".repeat(32)).repeat(5);
    assert_eq!(Secrets::parse(&five).unwrap_err(), InvalidSecret::TooMany);
    assert!(!format!("{:?}", secrets(&"s".repeat(32))).contains("ss"));
}

//! Tests of the tokens that cores issue: what is pinned, and what is never trusted.

use jsonwebtoken::EncodingKey;
use rcgen::{KeyPair, PublicKeyData as _};

use super::*;
use crate::scope::{self, Kind, Verb};

const NOW: u64 = 1_800_000_000;

struct Fixture {
    pair: KeyPair,
    chain: Vec<Vec<u8>>,
}

impl Fixture {
    fn new() -> Self {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        Self { pair, chain: vec![b"leaf".to_vec(), b"root".to_vec()] }
    }

    fn sign(&self, message: &str) -> String {
        let key = EncodingKey::from_ec_der(&self.pair.serialize_der());
        let text = jsonwebtoken::crypto::sign(message.as_bytes(), &key, Algorithm::ES256).unwrap();
        let signature: [u8; 64] = URL_SAFE_NO_PAD.decode(text).unwrap().try_into().unwrap();
        signed(message, &signature)
    }

    fn token(&self, usage: Use, claims: &Claims) -> String {
        self.sign(&message(usage, &self.chain, claims))
    }

    fn verify(&self, usage: Use, token: &str, now: u64) -> Result<Claims, Refused> {
        let token = Unverified::parse(token)?;
        chain(&token)?;
        verify(token, (usage, self.pair.der_bytes()), "gossamer:test", "registry", now)
    }
}

fn claims() -> Claims {
    let scopes = scope::parse(["repository:a/b:pull,push"]).unwrap();
    Claims {
        iss: "gossamer:test".into(),
        aud: "registry".into(),
        sub: "user/alice".into(),
        iat: NOW,
        nbf: NOW,
        exp: NOW + 300,
        jti: "1".into(),
        kind: "password".into(),
        groups: vec![],
        stamp: Some("s".into()),
        access: scopes,
    }
}

#[test]
fn a_token_says_what_it_was_given_for() {
    let fixture = Fixture::new();
    let token = fixture.token(Use::Access, &claims());
    assert!(is_ours(&Unverified::parse(&token).unwrap()));
    let read = fixture.verify(Use::Access, &token, NOW).unwrap();
    assert_eq!(read, claims());
    assert_eq!(
        (read.access[0].kind, read.access[0].actions.clone()),
        (Kind::Repository, vec![Verb::Pull, Verb::Push])
    );
}

#[test]
fn one_use_is_never_the_other() {
    let fixture = Fixture::new();
    let (access, refresh) = (fixture.token(Use::Access, &claims()), fixture.token(Use::Refresh, &claims()));
    assert_eq!(fixture.verify(Use::Refresh, &access, NOW), Err(Refused::Header("typ")));
    assert_eq!(fixture.verify(Use::Access, &refresh, NOW), Err(Refused::Header("typ")));
}

#[test]
fn times_issuer_and_audience_are_pinned() {
    let fixture = Fixture::new();
    let token = fixture.token(Use::Access, &claims());
    assert_eq!(fixture.verify(Use::Access, &token, NOW + 330), Err(Refused::Expired));
    assert_eq!(fixture.verify(Use::Access, &token, NOW - 31), Err(Refused::Early));
    let other = Claims { iss: "gossamer:other".into(), ..claims() };
    assert_eq!(fixture.verify(Use::Access, &fixture.token(Use::Access, &other), NOW), Err(Refused::Issuer));
    let other = Claims { aud: "other".into(), ..claims() };
    assert_eq!(fixture.verify(Use::Access, &fixture.token(Use::Access, &other), NOW), Err(Refused::Audience));
}

#[test]
fn the_chain_is_the_one_that_was_signed() {
    let fixture = Fixture::new();
    let whole = message(Use::Access, &fixture.chain, &claims());
    let (header, payload) = whole.split_once('.').unwrap();
    let header: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).unwrap()).unwrap();
    let with = |name: &str, value: Value| {
        let mut header = header.clone();
        header[name] = value;
        fixture.sign(&format!("{}.{payload}", URL_SAFE_NO_PAD.encode(header.to_string())))
    };
    assert_eq!(fixture.verify(Use::Access, &with("kid", json!("other")), NOW), Err(Refused::Key));
    assert_eq!(fixture.verify(Use::Access, &with("x5c", json!([])), NOW), Err(Refused::Key));
    assert_eq!(fixture.verify(Use::Access, &with("x5c", json!(vec!["AAAA"; 20])), NOW), Err(Refused::Key));
    assert_eq!(fixture.verify(Use::Access, &with("x5c", json!("AAAA")), NOW), Err(Refused::Header("x5c")));
    assert_eq!(fixture.verify(Use::Access, &with("alg", json!("ES384")), NOW), Err(Refused::Algorithm));
    assert_eq!(fixture.verify(Use::Access, &with("alg", json!("none")), NOW), Err(Refused::Algorithm));
    assert_eq!(fixture.verify(Use::Access, &with("jwk", json!({})), NOW), Err(Refused::Header("jwk")));
}

#[test]
fn another_key_signs_nothing() {
    let (fixture, stranger) = (Fixture::new(), Fixture::new());
    let token = stranger.token(Use::Access, &claims());
    assert_eq!(fixture.verify(Use::Access, &token, NOW), Err(Refused::Signature));
}

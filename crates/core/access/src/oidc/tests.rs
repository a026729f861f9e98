//! Attacks with tokens of other issuers, and valid tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::EncodingKey;
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::json;

use super::*;

const NOW: u64 = 1_800_000_000;
const ISSUER: &str = "https://issuer.test";

/// An issuer with a P-256 key `one` and an Ed25519 key `two`.
struct Fixture {
    one: KeyPair,
    two: KeyPair,
    issuer: Issuer,
    keys: Keys,
}

fn b64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn p256(pair: &KeyPair, kid: &str) -> Value {
    let point = pair.der_bytes();
    json!({ "kty": "EC", "crv": "P-256", "use": "sig", "kid": kid, "x": b64(&point[1..33]), "y": b64(&point[33..]) })
}

impl Fixture {
    fn new() -> Self {
        let one = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let two = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        let set = json!({ "keys": [
            p256(&one, "one"),
            { "kty": "OKP", "crv": "Ed25519", "kid": "two", "x": b64(two.der_bytes()) },
            { "kty": "oct", "kid": "secret", "k": b64("secret") },
            { "kty": "unheard-of", "kid": "new" },
        ]});
        let keys = Keys::parse(set.to_string().as_bytes()).unwrap();
        let issuer = serde_json::from_value(json!({
            "name": "test", "issuer": ISSUER, "audience": ["registry"], "jwks": "https://issuer.test/keys",
            "algorithms": ["ES256", "EdDSA"], "groups_claim": "realm.roles",
        }));
        Self { one, two, issuer: issuer.unwrap(), keys }
    }

    /// A token signed by the key `one`.
    fn token(&self, header: &Value, claims: &Value) -> String {
        self.token_of(&header.to_string(), &claims.to_string())
    }

    fn token_of(&self, header: &str, claims: &str) -> String {
        let message = format!("{}.{}", b64(header), b64(claims));
        let key = EncodingKey::from_ec_der(&self.one.serialize_der());
        let signature =
            jsonwebtoken::crypto::sign(message.as_bytes(), &key, jsonwebtoken::Algorithm::ES256).unwrap();
        format!("{message}.{signature}")
    }

    fn verify(&self, token: &str) -> Result<Holder, Refused> {
        verify(&Unverified::parse(token)?, &self.issuer, &self.keys, NOW)
    }
}

fn header() -> Value {
    json!({ "alg": "ES256", "typ": "JWT", "kid": "one" })
}

fn claims() -> Value {
    json!({
        "iss": ISSUER, "aud": ["other", "registry"], "sub": "repo:example/app", "exp": NOW + 60, "nbf": NOW - 60,
        "iat": NOW - 60, "realm": { "roles": ["ci", "dev"] },
    })
}

fn with(base: Value, changes: &Value) -> Value {
    let mut object = base;
    for (name, value) in changes.as_object().unwrap() {
        if value.is_null() {
            object.as_object_mut().unwrap().remove(name);
        } else {
            object[name] = value.clone();
        }
    }
    object
}

#[test]
fn a_right_token_names_its_holder() {
    let fixture = Fixture::new();
    let holder = fixture.verify(&fixture.token(&header(), &claims())).unwrap();
    assert_eq!((holder.issuer.as_str(), holder.subject.as_str()), ("test", "repo:example/app"));
    assert_eq!(holder.groups, ["ci", "dev"]);
    assert_eq!(holder.expires, NOW + 60);
    let nameless = with(header(), &json!({ "kid": null }));
    assert!(fixture.verify(&fixture.token(&nameless, &claims())).is_ok());
}

#[test]
fn a_second_kind_of_key_verifies_only_what_it_is_for() {
    let fixture = Fixture::new();
    let message =
        format!("{}.{}", b64(json!({ "alg": "EdDSA", "kid": "two" }).to_string()), b64(claims().to_string()));
    let key = EncodingKey::from_ed_der(&fixture.two.serialize_der());
    let signature =
        jsonwebtoken::crypto::sign(message.as_bytes(), &key, jsonwebtoken::Algorithm::EdDSA).unwrap();
    assert!(fixture.verify(&format!("{message}.{signature}")).is_ok());
    // The same token with the other key's name.
    let message = message.replacen(
        &b64(json!({ "alg": "EdDSA", "kid": "two" }).to_string()),
        &b64(json!({ "alg": "EdDSA", "kid": "one" }).to_string()),
        1,
    );
    assert_eq!(fixture.verify(&format!("{message}.{signature}")), Err(Refused::Key));
}

#[test]
fn a_signature_is_needed_and_must_be_the_keys() {
    let fixture = Fixture::new();
    let token = fixture.token(&header(), &claims());
    let (message, signature) = token.rsplit_once('.').unwrap();
    for none in ["none", "None", "NONE", "nOnE"] {
        let message = format!(
            "{}.{}",
            b64(with(header(), &json!({ "alg": none })).to_string()),
            b64(claims().to_string())
        );
        assert_eq!(fixture.verify(&format!("{message}.")), Err(Refused::Malformed));
        assert_eq!(fixture.verify(&format!("{message}.{signature}")), Err(Refused::Algorithm));
    }
    assert_eq!(fixture.verify(message), Err(Refused::Malformed));
    assert_eq!(fixture.verify(&format!("{message}.")), Err(Refused::Malformed));
    assert_eq!(fixture.verify(&format!("{message}.{}", b64([0; 64]))), Err(Refused::Signature));
    assert_eq!(fixture.verify(&format!("{message}.{}", b64([]))), Err(Refused::Malformed));
    let other = fixture.token(&header(), &with(claims(), &json!({ "sub": "admin" })));
    let (_, others_signature) = other.rsplit_once('.').unwrap();
    assert_eq!(fixture.verify(&format!("{message}.{others_signature}")), Err(Refused::Signature));
    // Signed by another issuer's key of the same name.
    let stranger = Fixture::new();
    assert_eq!(fixture.verify(&stranger.token(&header(), &claims())), Err(Refused::Signature));
}

#[test]
fn a_public_key_is_no_secret_to_sign_by() {
    let fixture = Fixture::new();
    let point = fixture.one.der_bytes().to_vec();
    let document = p256(&fixture.one, "one").to_string().into_bytes();
    for secret in [point, document, fixture.one.public_key_pem().into_bytes(), b"secret".to_vec(), Vec::new()]
    {
        for (kid, alg) in [("one", "HS256"), ("secret", "HS256"), ("secret", "ES256")] {
            let header = json!({ "alg": alg, "kid": kid });
            let message = format!("{}.{}", b64(header.to_string()), b64(claims().to_string()));
            // jsonwebtoken would not sign with an empty key.
            let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &secret);
            let signature = b64(aws_lc_rs::hmac::sign(&key, message.as_bytes()));
            let refused = fixture.verify(&format!("{message}.{signature}")).unwrap_err();
            assert!(matches!(refused, Refused::Algorithm | Refused::Key), "{kid} {alg}: {refused}");
        }
    }
}

#[test]
fn a_token_brings_no_key_and_changes_no_rule() {
    let fixture = Fixture::new();
    let stranger = Fixture::new();
    let jwk = p256(&stranger.one, "one");
    for (name, value) in [
        ("jwk", jwk),
        ("jku", json!("https://mallory.test/keys")),
        ("x5u", json!("https://mallory.test/chain")),
        ("crit", json!(["exp"])),
        ("b64", json!(false)),
        ("zip", json!("DEF")),
        ("enc", json!("A128GCM")),
    ] {
        for signer in [&fixture, &stranger] {
            let token = signer.token(&with(header(), &json!({ name: value })), &claims());
            assert_eq!(fixture.verify(&token), Err(Refused::Header(name)));
        }
    }
    let chain = with(header(), &json!({ "x5c": ["AAAA"] }));
    assert_eq!(fixture.verify(&stranger.token(&chain, &claims())), Err(Refused::Signature));
}

#[test]
fn the_name_of_a_key_is_only_compared() {
    let fixture = Fixture::new();
    for kid in ["../../dev/null", "one' OR '1'='1", "one\0", "", "ONE", "https://mallory.test", "; id"] {
        let token = fixture.token(&with(header(), &json!({ "kid": kid })), &claims());
        assert_eq!(fixture.verify(&token), Err(Refused::Key), "{kid:?}");
    }
    for kid in [json!(1), json!(["one"]), json!({ "kid": "one" }), json!(true)] {
        let token = fixture.token(&with(header(), &json!({ "kid": kid })), &claims());
        assert_eq!(fixture.verify(&token), Err(Refused::Header("kid")), "{kid}");
    }
}

#[test]
fn claims_must_be_there_once_and_right() {
    let fixture = Fixture::new();
    let rows = [
        (json!({ "exp": NOW - 61 }), Refused::Expired),
        (json!({ "exp": 0 }), Refused::Expired),
        (json!({ "exp": null }), Refused::Claim("exp")),
        (json!({ "exp": "9999999999" }), Refused::Claim("exp")),
        (json!({ "exp": -1 }), Refused::Claim("exp")),
        (json!({ "exp": 1e300 }), Refused::Claim("exp")),
        (json!({ "nbf": NOW + 61 }), Refused::Early),
        (json!({ "nbf": "now" }), Refused::Claim("nbf")),
        (json!({ "iat": NOW + 61 }), Refused::Early),
        (json!({ "iss": "https://issuer.test/" }), Refused::Issuer),
        (json!({ "iss": ["https://issuer.test"] }), Refused::Issuer),
        (json!({ "iss": null }), Refused::Issuer),
        (json!({ "aud": "other" }), Refused::Audience),
        (json!({ "aud": [] }), Refused::Audience),
        (json!({ "aud": ["registryx", "REGISTRY"] }), Refused::Audience),
        (json!({ "aud": { "registry": true } }), Refused::Audience),
        (json!({ "aud": null }), Refused::Claim("aud")),
        (json!({ "sub": null }), Refused::Claim("subject")),
        (json!({ "sub": "" }), Refused::Claim("subject")),
        (json!({ "sub": "a\nb" }), Refused::Claim("subject")),
        (json!({ "sub": 7 }), Refused::Claim("subject")),
        (json!({ "realm": { "roles": [1] } }), Refused::Claim("groups")),
        (json!({ "realm": { "roles": vec!["x"; GROUPS_MAX + 1] } }), Refused::Claim("groups")),
    ];
    for (change, refused) in rows {
        let token = fixture.token(&header(), &with(claims(), &change));
        assert_eq!(fixture.verify(&token), Err(refused), "{change}");
    }
    // Clocks that differ a little.
    for change in [json!({ "exp": NOW - 59 }), json!({ "nbf": NOW + 59 }), json!({ "realm": null })] {
        assert!(fixture.verify(&fixture.token(&header(), &with(claims(), &change))).is_ok(), "{change}");
    }
}

#[test]
fn nothing_stands_twice() {
    let fixture = Fixture::new();
    let (header, claims) = (header().to_string(), claims().to_string());
    for twice in [
        claims.replacen('{', r#"{"sub":"admin","#, 1),
        claims.replacen('{', &format!(r#"{{"exp":{},"#, NOW + 99), 1),
        claims.replacen('{', r#"{"\u0061ud":"registry","#, 1),
    ] {
        assert_eq!(fixture.verify(&fixture.token_of(&header, &twice)), Err(Refused::Malformed), "{twice}");
    }
    let twice = header.replacen('{', r#"{"alg":"none","#, 1);
    assert_eq!(fixture.verify(&fixture.token_of(&twice, &claims)), Err(Refused::Malformed));
}

#[test]
fn what_is_no_token_is_refused() {
    let fixture = Fixture::new();
    let token = fixture.token(&header(), &claims());
    let large = format!("{token}{}", "x".repeat(jws::TOKEN_BYTES_MAX));
    let padded = token.replacen('.', "=.", 1);
    let spaced = token.replacen('.', " .", 1);
    for text in ["", ".", "..", "...", "a.b.c", &format!("{token}.x"), &large, &padded, &spaced] {
        assert!(fixture.verify(text).is_err(), "{text:.40}");
    }
}

#[test]
fn an_algorithm_must_be_configured() {
    let mut fixture = Fixture::new();
    fixture.issuer.algorithms = vec![Algorithm::RS256];
    assert_eq!(fixture.verify(&fixture.token(&header(), &claims())), Err(Refused::Algorithm));
}

#[test]
fn a_key_for_something_else_verifies_nothing() {
    let mut fixture = Fixture::new();
    for change in [
        json!({ "use": "enc" }),
        json!({ "alg": "ES384" }),
        json!({ "alg": "HS256" }),
        json!({ "crv": "P-384" }),
    ] {
        let set = json!({ "keys": [with(p256(&fixture.one, "one"), &change)] });
        fixture.keys = Keys::parse(set.to_string().as_bytes()).unwrap();
        assert_eq!(fixture.verify(&fixture.token(&header(), &claims())), Err(Refused::Key), "{change}");
    }
}

#[test]
fn required_claims_must_have_their_text() {
    let mut fixture = Fixture::new();
    fixture.issuer.require.insert("repository_owner".to_owned(), "example".to_owned());
    assert_eq!(fixture.verify(&fixture.token(&header(), &claims())), Err(Refused::Claim("require")));
    let theirs = with(claims(), &json!({ "repository_owner": "mallory" }));
    assert_eq!(fixture.verify(&fixture.token(&header(), &theirs)), Err(Refused::Claim("require")));
    let ours = with(claims(), &json!({ "repository_owner": "example" }));
    assert!(fixture.verify(&fixture.token(&header(), &ours)).is_ok());
}

#[test]
fn keys_come_over_https_or_from_a_local_file() {
    let issuer = |change: Value| {
        let base = json!({ "name": "x", "issuer": "https://issuer.test", "audience": ["a"] });
        Issuers::new(vec![serde_json::from_value(with(base, &change)).unwrap()])
    };
    assert!(issuer(json!({})).is_ok());
    for url in
        ["http://issuer.test/keys", "http://127.0.0.1/keys", "file://host/keys", "https://u:p@issuer.test/"]
    {
        assert!(matches!(issuer(json!({ "jwks": url })), Err(InvalidIssuer::NotHttps { .. })), "{url}");
    }
    let no_keys = issuer(json!({ "jwks": "file:///dev/null" }));
    assert!(matches!(no_keys, Err(InvalidIssuer::Authorities { .. })));
    assert!(matches!(issuer(json!({ "issuer": "issuer" })), Err(InvalidIssuer::NotHttps { .. })));
    assert!(matches!(issuer(json!({ "audience": [] })), Err(InvalidIssuer::Empty(_))));
    assert!(matches!(issuer(json!({ "name": "a/b" })), Err(InvalidIssuer::Name(_))));
    let symmetric =
        json!({ "name": "x", "issuer": "https://i.test", "audience": ["a"], "algorithms": ["HS256"] });
    assert!(serde_json::from_value::<Issuer>(symmetric).is_err());
}

fn requiring(require: &Value) -> Result<Issuer, serde_json::Error> {
    serde_json::from_value(
        json!({ "name": "t", "issuer": ISSUER, "audience": ["registry"], "require": require }),
    )
}

#[test]
fn required_claims_may_be_nested_boolean_or_numbers() {
    let mut fixture = Fixture::new();
    let more = json!({
        "kubernetes.io": { "namespace": "ci", "serviceaccount": { "name": "builder" } },
        "email_verified": true, "protected": "true", "project": 42, "teams": ["a"],
    });
    let token = fixture.token(&header(), &with(claims(), &more));
    for (require, holds) in [
        (json!({ "kubernetes.io": { "serviceaccount": { "name": "builder" }, "namespace": "ci" } }), true),
        (json!({ "kubernetes.io.namespace": "ci" }), true),
        (json!({ "kubernetes": { "io": { "namespace": "ci" } } }), true),
        (json!({ "email_verified": true, "protected": true, "project": 42 }), true),
        (json!({ "email_verified": "true", "project": "42" }), true),
        (json!({ "kubernetes.io": { "serviceaccount": { "name": "builder" }, "namespace": "prod" } }), false),
        (json!({ "email_verified": false }), false),
        (json!({ "absent": false }), false),
        (json!({ "project": 4 }), false),
        (json!({ "teams": "a" }), false),
    ] {
        fixture.issuer = requiring(&require).unwrap();
        let expected = if holds { Ok(()) } else { Err(Refused::Claim("require")) };
        assert_eq!(fixture.verify(&token).map(drop), expected, "{require}");
    }
    for require in [json!({ "a": ["x"] }), json!({ "a": {} }), json!({ "a.b": 1, "a": { "b": 2 } })] {
        assert!(requiring(&require).unwrap_err().to_string().contains("the required claim a"), "{require}");
    }
}

#[test]
fn the_numbers_of_a_key_may_be_padded() {
    use base64::engine::general_purpose::{STANDARD, URL_SAFE};
    let mut fixture = Fixture::new();
    let (token, point) = (fixture.token(&header(), &claims()), fixture.one.der_bytes().to_vec());
    let forms: [fn(&[u8]) -> String; 3] =
        [|bytes| URL_SAFE.encode(bytes), |bytes| STANDARD.encode(bytes), |bytes| b64([&[0], bytes].concat())];
    for form in forms {
        let key =
            with(p256(&fixture.one, "one"), &json!({ "x": form(&point[1..33]), "y": form(&point[33..]) }));
        fixture.keys = Keys::parse(format!("\u{feff}{}", json!({ "keys": [key] })).as_bytes()).unwrap();
        assert!(fixture.verify(&token).is_ok(), "{key}");
    }
}

#[test]
fn a_link_in_place_of_the_groups_is_not_taken_for_no_groups() {
    let issuer = Issuer { groups_claim: Some("groups".to_owned()), ..Fixture::new().issuer };
    let user = |elsewhere: &str| {
        let claims = json!({ "sub": "ann", "_claim_names": { elsewhere: "src1" } });
        code_flow::granted_user(claims.as_object().unwrap(), &issuer, NOW)
    };
    assert!(matches!(user("groups"), Err(code_flow::FlowError::TooManyGroups)));
    assert!(user("address").unwrap().holder.groups.is_empty());
}

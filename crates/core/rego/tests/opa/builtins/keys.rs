//! Tokens and certificates, with the keys in `tests/fixtures/keys`. OPA signs the tokens.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::arguments::word;
use crate::answer::Answer;
use crate::case::Case;
use crate::compare::compare;
use crate::oracle::Oracle;
use crate::random::{Random, generated};

/// Each algorithm with the name of its key.
const SIGNERS: [(&str, &str); 13] = [
    ("HS256", "secret"),
    ("HS384", "secret"),
    ("HS512", "secret"),
    ("RS256", "rsa"),
    ("RS384", "rsa"),
    ("RS512", "rsa"),
    ("PS256", "rsa"),
    ("PS384", "rsa"),
    ("PS512", "rsa"),
    ("ES256", "p256"),
    ("ES384", "p384"),
    ("ES512", "p521"),
    ("EdDSA", "ed25519"),
];

const KEYS: &str = "rsa p256 p384 p521 ed25519";

fn fixture(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/keys").join(name)).unwrap()
}

/// Moves the long strings of a term into `data`, as a policy would have them.
fn case(origin: impl Into<String>, mut term: &str) -> Case {
    let (mut short, mut texts) = (String::new(), Vec::new());
    while let Some(start) = term.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&term[start..]).into_iter::<String>();
        let (text, end) = (strings.next().unwrap().unwrap(), start + strings.byte_offset());
        if text.len() < 100 {
            short += &term[..end];
        } else {
            short += &format!("{}data.texts[{}]", &term[..start], texts.len());
            texts.push(text);
        }
        term = &term[end..];
    }
    Case { data: json!({"texts": texts}), ..Case::term(origin, &(short + term)) }
}

fn ask(oracle: &mut Oracle, term: &str) -> String {
    let Answer::Value(Value::String(text)) = oracle.ask(&case("", term), false).answer else {
        panic!("{term}")
    };
    text
}

fn private_jwk(oracle: &mut Oracle, key: &str) -> Value {
    if key == "secret" {
        return json!({"kty": "oct", "k": "c2VjcmV0"});
    }
    let term =
        format!("json.marshal(crypto.x509.parse_rsa_private_key({}))", json!(fixture(&format!("{key}.key"))));
    serde_json::from_str(&ask(oracle, &term)).unwrap()
}

/// The key in one of the forms that verification takes, or nearly so.
fn verifier(oracle: &mut Oracle, random: &mut Random, key: &str, algorithm: &str) -> String {
    let mut jwk = private_jwk(oracle, key);
    if !random.one_in(8) {
        jwk.as_object_mut()
            .unwrap()
            .retain(|name, _| !["d", "p", "q", "dp", "dq", "qi"].contains(&name.as_str()));
    }
    match (key, random.below(6)) {
        ("secret", 0..=3) => word(random, "secret secret secret other "),
        (_, 0) => fixture(&format!("{key}.crt")),
        (_, 1) => word(random, "   text\n") + &fixture(&format!("{key}.pub")) + &word(random, "    \n"),
        (_, 2) => jwk.to_string(),
        _ => {
            let (name, value) = (
                word(random, "kid kid alg alg use kty crv e x"),
                word(random, &format!("one two {algorithm} {algorithm} RS384 RSA-OAEP enc AQAB")),
            );
            jwk[name] = json!(value);
            json!({"keys": [{"kty": "oct", "k": "YQ", "kid": word(random, "one three three")}, jwk]})
                .to_string()
        }
    }
}

fn token_case(oracle: &mut Oracle, origin: String, random: &mut Random) -> Case {
    let (algorithm, key) = random.pick(&SIGNERS);
    let field = word(
        random,
        r#""typ":"JWT" "typ":"JWT" "kid":"one" "kid":"two" "kid":1 "crit":["x"],"x":1 "crit":["x"] "crit":[] "enc":"a" "cty":"JWT""#,
    );
    let claims = word(
        random,
        r#"{} {"iss":"a"} {"iss":"a","aud":"b"} {"aud":["c","b"]} {"exp":1000} {"exp":1000.5} {"nbf":1000} {"exp":"x"} {"sub":"ä<"} []"#,
    );
    let (header, jwk) = (format!(r#"{{"alg":"{algorithm}",{field}}}"#), private_jwk(oracle, key).to_string());
    let signing = format!("io.jwt.encode_sign_raw({}, {}, {})", json!(header), json!(claims), json!(jwk));
    let mut token = ask(oracle, &signing);
    match random.below(14) {
        0 => token = token.replacen('.', ".e30", 1),
        1 => token.truncate(token.len() - 1 - random.below(4)),
        2 => token += &word(random, ". = AAAA"),
        3 => token = format!("eyJhbGciOiJub25lIn0.{}.", token.split('.').nth(1).unwrap()),
        _ => {}
    }
    let (used, key) = if random.one_in(6) { random.pick(&SIGNERS) } else { (algorithm, key) };
    let (token, verifier) = (json!(token), json!(verifier(oracle, random, key, used)));
    let term = match random.below(10) {
        0 => format!("io.jwt.decode({token})"),
        1 if !algorithm.starts_with(['P', 'E']) || algorithm == "EdDSA" => {
            format!("[{signing}, io.jwt.encode_sign({header}, {{\"a\": \"<\"}}, {jwk})]")
        }
        1..=4 => format!("io.jwt.verify_{}({token}, {verifier})", used.to_lowercase()),
        _ => {
            let source = if verifier.as_str().unwrap().len() < 10 { "secret" } else { "cert" };
            let other = word(
                random,
                &format!(
                    r#""iss":"" "iss":"" "iss":"a" "aud":"b" "aud":"b" "alg":"{used}" "alg":"RS256" "other":1"#
                ),
            );
            let time = word(random, "0 999999999999 1000000000000 1000400000000 2000000000000 -1");
            format!(r#"io.jwt.decode_verify({token}, {{"{source}": {verifier}, {other}, "time": {time}}})"#)
        }
    };
    case(origin, &term)
}

#[test]
fn generated_tokens_are_answered_as_in_opa() {
    let Some(mut oracle) = Oracle::start() else { return };
    let mut cases = generated(250, |origin, random| token_case(&mut oracle, origin, random));
    let salted = format!(
        "io.jwt.verify_ps256({}, {})",
        json!(fixture("long-salt.jwt").trim()),
        json!(fixture("rsa.pub"))
    );
    cases.push(case("a salt that is longer than the hash", &salted));
    compare("builtins, generated, tokens", &cases, 0);
}

fn der(pem: &str) -> Vec<u8> {
    STANDARD.decode(pem.lines().filter(|line| !line.starts_with("-----")).collect::<String>()).unwrap()
}

/// A file as it is, with other line ends, in base64, and as DER in base64.
fn forms(name: &str) -> [Value; 4] {
    let pem = fixture(name);
    [
        json!(pem),
        json!(pem.replace('\n', "\r\n")),
        json!(STANDARD.encode(&pem)),
        json!(STANDARD.encode(der(&pem))),
    ]
}

#[test]
fn certificates_and_keys_are_read_as_in_opa() {
    let mut cases = Vec::new();
    let mut add = |name: &str, calls: &[&str], more: &str| {
        for (form, call) in forms(name).iter().flat_map(|form| calls.iter().map(move |call| (form, call))) {
            cases.push(case(name, &format!("crypto.{call}({form}{more})")));
        }
    };
    for name in KEYS.split(' ').chain(["extended"]) {
        add(&format!("{name}.crt"), &["x509.parse_certificates"], "");
    }
    for name in [
        "rsa.key",
        "rsa-pkcs1.key",
        "p256.key",
        "p256-sec1.key",
        "p384.key",
        "p521.key",
        "ed25519.key",
        "rsa.crt",
    ] {
        add(name, &["parse_private_keys", "x509.parse_rsa_private_key"], "");
        add(
            &format!("{}.crt", name.split(['.', '-']).next().unwrap()),
            &["x509.parse_keypair"],
            &format!(", {}", json!(fixture(name))),
        );
    }
    add("p256.crt", &["x509.parse_keypair"], &format!(", {}", json!(fixture("p384.key"))));
    for name in ["plain.csr", "extended.csr", "rsa.crt"] {
        add(name, &["x509.parse_certificate_request", "x509.parse_certificates"], "");
    }
    cases.push(case(
        "a chain",
        &format!("crypto.x509.parse_certificates({})", json!(fixture("rsa.crt") + &fixture("p256.crt"))),
    ));
    compare("builtins, certificates", &cases, 0);
}

#[test]
fn damaged_certificates_and_keys_are_read_as_in_opa() {
    let cases = generated(200, |origin, random| {
        let name = word(random, "extended.crt extended.crt ed25519.crt rsa.crt extended.csr p256.key");
        let mut bytes = der(&fixture(&name));
        let index = random.below(bytes.len());
        bytes[index] ^= 1 << random.below(8);
        let text = STANDARD.encode(bytes);
        let term = match name.split_once('.').unwrap().1 {
            "crt" => format!("crypto.x509.parse_certificates({text:?})"),
            "csr" => format!("crypto.x509.parse_certificate_request({text:?})"),
            _ => format!(
                r#"crypto.parse_private_keys("-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----")"#
            ),
        };
        case(format!("{origin}, byte {index} of {name}"), &term)
    });
    compare("builtins, generated, certificates", &cases, cases.len() / 5);
}

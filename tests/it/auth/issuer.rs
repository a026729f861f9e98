//! Tokens of an OpenID issuer: a small one in this process, over TLS, with its own keys.

use std::process::Command;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gossamer_tests::oci::digest;
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::{tool, wait};
use jsonwebtoken::{Algorithm, EncodingKey};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, PublicKeyData as _};
use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use super::stage::{Stage, bearer, close};
use crate::resources::rules;

/// A signing key with a name.
pub(crate) struct Key {
    name: &'static str,
    pair: KeyPair,
}

impl Key {
    pub(crate) fn generate(name: &'static str) -> Self {
        Self { name, pair: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap() }
    }

    pub(crate) fn jwk(&self) -> Value {
        let point = self.pair.der_bytes();
        let number = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        json!({
            "kty": "EC", "crv": "P-256", "use": "sig", "alg": "ES256", "kid": self.name,
            "x": number(&point[1..33]), "y": number(&point[33..]),
        })
    }

    fn der(&self) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["mallory.test".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2100, 1, 1);
        params.self_signed(&self.pair).unwrap().der().to_vec()
    }

    /// A self-signed certificate, encoded as in `x5c`.
    pub(super) fn certificate(&self) -> String {
        STANDARD.encode(self.der())
    }

    pub(super) fn certificate_digest(&self) -> String {
        digest(&STANDARD.decode(self.certificate()).unwrap())
    }

    pub(crate) fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", close(header), close(claims));
        let key = EncodingKey::from_ec_der(&self.pair.serialize_der());
        let signature = jsonwebtoken::crypto::sign(message.as_bytes(), &key, Algorithm::ES256).unwrap();
        format!("{message}.{signature}")
    }

    /// Signed with HMAC, with a public key as the secret.
    pub(super) fn hmac(&self, header: &Value, claims: &Value, public: &Value) -> String {
        let message = format!("{}.{}", close(header), close(claims));
        let key = EncodingKey::from_secret(public.as_str().unwrap().as_bytes()).unwrap();
        let signature = jsonwebtoken::crypto::sign(message.as_bytes(), &key, Algorithm::HS256).unwrap();
        format!("{message}.{signature}")
    }
}

/// Publishes keys over HTTPS.
struct Publisher {
    url: String,
    keys: Arc<Mutex<Value>>,
    asked: Arc<Mutex<usize>>,
    /// A line that requests must contain to be answered.
    demands: Arc<Mutex<String>>,
    /// Keys are sent only while nobody else holds this.
    gate: Arc<tokio::sync::Mutex<()>>,
}

impl Publisher {
    /// Writes its authority's certificate to `ca.pem`.
    async fn start(stage: &Stage) -> Self {
        let authority_key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = params.self_signed(&authority_key).unwrap();
        std::fs::write(stage.path("ca.pem"), authority.pem()).unwrap();
        let (key, issuer) = (KeyPair::generate().unwrap(), Issuer::new(params, authority_key));
        let leaf =
            CertificateParams::new(vec!["localhost".to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
        let provider = Arc::new(tokio_rustls::rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![leaf.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into())
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        let (keys, asked) = (Arc::new(Mutex::new(json!({ "keys": [] }))), Arc::new(Mutex::new(0)));
        let (demands, gate) = (Arc::default(), Arc::default());
        let this = Self { url, keys: Arc::clone(&keys), asked: Arc::clone(&asked), demands, gate };
        let (demands, gate) = (Arc::clone(&this.demands), Arc::clone(&this.gate));
        let discovery = json!({ "issuer": this.url, "jwks_uri": format!("{}/keys", this.url) });
        let acceptor = TlsAcceptor::from(Arc::new(config));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(mut stream) = acceptor.accept(stream).await else { continue };
                let mut request = vec![0; 4096];
                let read = stream.read(&mut request).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..read]).into_owned();
                let body = if !request.contains(&*demands.lock().unwrap()) {
                    continue;
                } else if request.starts_with("GET /keys ") {
                    *asked.lock().unwrap() += 1;
                    drop(gate.lock().await);
                    keys.lock().unwrap().to_string()
                } else if request.starts_with("GET /.well-known/openid-configuration ") {
                    discovery.to_string()
                } else {
                    continue;
                };
                let head =
                    format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
                drop(stream.write_all(format!("{head}{body}").as_bytes()).await);
                drop(stream.shutdown().await);
            }
        });
        this
    }

    fn publish(&self, keys: &[&Key]) {
        *self.keys.lock().unwrap() = json!({ "keys": keys.iter().map(|key| key.jwk()).collect::<Vec<_>>() });
    }

    fn asked(&self) -> usize {
        *self.asked.lock().unwrap()
    }
}

fn now() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs()
}

const RULES: &str = r#"
  { principals = ["oidc/ci/repo:example/*"], repositories = ["team/**"], actions = ["pull", "push"] },
  { principals = ["group/ci/admins"], repositories = ["**"], actions = ["*"] },
"#;

fn issuer_ci(stage: &Stage, publisher: &Publisher) -> String {
    format!(
        "[[access.issuers]]\nname = \"ci\"\nissuer = {:?}\naudience = [\"registry\"]\nca = {:?}\n\
         groups_claim = \"realm.roles\"\nrefresh_seconds_min = 1\nleeway_seconds = 5\n",
        publisher.url,
        stage.path("ca.pem")
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_of_an_issuer_are_accepted_as_configured() {
    let stage = Stage::new();
    let publisher = Publisher::start(&stage).await;
    let (one, two, mallory) = (Key::generate("one"), Key::generate("two"), Key::generate("one"));
    publisher.publish(&[&one]);
    let settings = issuer_ci(&stage, &publisher);
    let core = stage.start_with_tokens("", &settings).with(&json!({ "rules": rules(RULES) }));
    let header = json!({ "alg": "ES256", "kid": "one" });
    let claims = json!({
        "iss": publisher.url, "aud": "registry", "sub": "repo:example/app", "exp": now() + 60, "iat": now(),
    });
    let with = |base: &Value, name: &str, value: Value| {
        let mut changed = base.clone();
        changed[name] = value;
        changed
    };
    let status = async |token: &str| core.get_as("/v2/team/app/tags/list", &bearer(token)).await.status();

    let token = one.sign(&header, &claims);
    assert_eq!(status(&token).await, StatusCode::NOT_FOUND, "allowed, but the repository does not exist yet");
    assert_eq!(core.get_as("/v2/other/tags/list", &bearer(&token)).await.status(), StatusCode::FORBIDDEN);
    let stranger = one.sign(&header, &with(&claims, "sub", json!("repo:mallory/app")));
    assert_eq!(status(&stranger).await, StatusCode::FORBIDDEN);
    let admin = one.sign(&header, &with(&claims, "realm", json!({ "roles": ["admins"] })));
    assert_eq!(core.get_as("/v2/other/tags/list", &bearer(&admin)).await.status(), StatusCode::NOT_FOUND);

    let attacks = [
        ("no algorithm", format!("{}.{}.", close(&json!({ "alg": "none" })), close(&claims))),
        ("a public key as secret", one.hmac(&with(&header, "alg", json!("HS256")), &claims, &one.jwk()["x"])),
        ("the right name of another key", mallory.sign(&header, &claims)),
        ("a key of its own", mallory.sign(&with(&header, "jwk", mallory.jwk()), &claims)),
        ("a key elsewhere", mallory.sign(&with(&header, "jku", json!("https://localhost:1")), &claims)),
        ("a chain elsewhere", mallory.sign(&with(&header, "x5u", json!("https://localhost:1")), &claims)),
        ("a chain of its own", mallory.sign(&with(&header, "x5c", json!([mallory.certificate()])), &claims)),
        ("a path as key", one.sign(&with(&header, "kid", json!("../../../dev/null")), &claims)),
        ("an unknown extension", one.sign(&with(&header, "crit", json!(["x"])), &claims)),
        ("another audience", one.sign(&header, &with(&claims, "aud", json!("other")))),
        ("another issuer", one.sign(&header, &with(&claims, "iss", json!("https://localhost:1")))),
        ("yesterday's", one.sign(&header, &with(&claims, "exp", json!(now() - 60)))),
        ("tomorrow's", one.sign(&header, &with(&claims, "nbf", json!(now() + 600)))),
        ("no end", one.sign(&header, &with(&claims, "exp", Value::Null))),
        ("no signature", token.rsplit_once('.').unwrap().0.to_owned() + "."),
        ("our own type", mallory.sign(&with(&header, "typ", json!("gossamer-access+jwt")), &claims)),
    ];
    for (what, token) in &attacks {
        assert_eq!(status(token).await, StatusCode::UNAUTHORIZED, "{what}");
    }

    // With the token flow, as the password. The new token does not outlive the issuer's.
    let answer = core.ask_token("repository:team/app:pull,push", Some(("jwt", &token))).await;
    assert_eq!(answer["scope"], "repository:team/app:pull,push", "{answer}");
    assert!(answer["expires_in"].as_u64().unwrap() <= 60, "{answer}");
    core.push("team/app", "1", ("jwt", &token)).await;

    // The issuer changes its key. The new key is found, and the old one becomes invalid with the next fetch.
    publisher.publish(&[&two]);
    let next = two.sign(&with(&header, "kid", json!("two")), &claims);
    wait::until("the new key is known", async || status(&next).await == StatusCode::OK).await;
    assert_eq!(status(&token).await, StatusCode::UNAUTHORIZED);

    // Unknown key ids must not make the core fetch the keys over and over.
    let before = publisher.asked();
    let begin = now();
    for number in 0..50 {
        let unknown = two.sign(&with(&header, "kid", json!(format!("unknown {number}"))), &claims);
        assert_eq!(status(&unknown).await, StatusCode::UNAUTHORIZED);
    }
    let asked = (publisher.asked() - before) as u64;
    assert!(asked <= now() - begin + 2, "asked {asked} times in {} seconds", now() - begin);
    assert!(core.metric("gossamer_access_refused_total") >= 16.0);
    core.said_nothing_of(&["eyJ"]);

    // The same with a real client.
    let Some(skopeo) = tool::find("skopeo") else { return };
    let remote = format!("docker://{}/team/app", core.address());
    let mut command = Command::new(skopeo);
    command.args(["list-tags", "--tls-verify=false", "--creds", &format!("jwt:{next}"), &remote]);
    assert!(tool::run(&mut command).contains("\"1\""));
}

/// The settings of the issuer `ci`.
fn issuer(url: &str, more: &str) -> String {
    format!("[[access.issuers]]\nname = \"ci\"\nissuer = {url:?}\naudience = [\"registry\"]\n{more}\n")
}

/// The `Authorization` of a service account of Kubernetes.
fn service_account(key: &Key, url: &str, namespace: &str) -> String {
    let claims = json!({
        "iss": url, "aud": ["registry"], "sub": format!("system:serviceaccount:{namespace}:builder"),
        "exp": now() + 600, "kubernetes.io": { "namespace": namespace }, "bound": true,
    });
    bearer(&key.sign(&json!({ "alg": "ES256", "kid": key.name }), &claims))
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_a_file_and_required_claims_may_be_nested() {
    let (stage, url) = (Stage::new(), "kubernetes/serviceaccount");
    let (one, two) = (Key::generate("one"), Key::generate("two"));
    let write = |key: &Key| std::fs::write(stage.path("keys"), json!({ "keys": [key.jwk()] }).to_string());
    write(&one).unwrap();
    let more = format!(
        "jwks = \"file://{}\"\nrefresh_seconds_min = 1\n\
         require = {{ \"kubernetes.io\" = {{ namespace = \"ci\" }}, bound = true }}",
        stage.path("keys").display()
    );
    let core = stage.start_with("", &issuer(url, &more));
    let status =
        async |key, namespace| core.get_as("/v2/", &service_account(key, url, namespace)).await.status();

    assert_eq!(status(&one, "ci").await, StatusCode::OK);
    assert_eq!(status(&one, "other").await, StatusCode::UNAUTHORIZED);
    write(&two).unwrap();
    wait::until("the file is read again", async || status(&two, "ci").await == StatusCode::OK).await;
    assert_eq!(status(&one, "ci").await, StatusCode::UNAUTHORIZED);
}

#[test]
fn a_core_does_not_start_with_files_of_an_issuer_that_it_cannot_use() {
    let mut core = StandaloneCore::new(crate::PROGRAMS.gossamer, "");
    std::fs::write(core.path("keys"), "{\"keys\": []}").unwrap();
    for (more, cause) in [
        (format!("jwks = \"file://{}\"", core.path("keys").display()), "not a JWK set"),
        ("token_file = \"absent\"".to_owned(), "cannot use absent"),
        ("token_fiel = \"keys\"".to_owned(), "token_fiel"),
    ] {
        let issuer = format!("name = \"ci\", issuer = \"https://localhost:1\", audience = [\"a\"], {more}");
        core.configure(&format!("access.issuers = [{{ {issuer} }}]\n"));
        core.refuses(cause);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_fetched_with_a_token_and_although_the_first_client_hangs_up() {
    let stage = Stage::new();
    let (publisher, key) = (Publisher::start(&stage).await, Key::generate("one"));
    publisher.publish(&[&key]);
    *publisher.demands.lock().unwrap() = "authorization: Bearer the-second-token\r\n".to_owned();
    std::fs::write(stage.path("token"), "the-first-token\n").unwrap();
    let more = format!(
        "ca = {:?}\ntoken_file = {:?}\nrefresh_seconds_min = 3600",
        stage.path("ca.pem"),
        stage.path("token")
    );
    let core = stage.start_with("", &issuer(&publisher.url, &more));
    std::fs::write(stage.path("token"), "the-second-token\r\n").unwrap();
    let authorization = service_account(&key, &publisher.url, "ci");

    let closed = publisher.gate.lock().await;
    let mut impatient = tokio::net::TcpStream::connect(core.address()).await.unwrap();
    let request = format!("GET /v2/ HTTP/1.1\r\nhost: core\r\nauthorization: {authorization}\r\n\r\n");
    impatient.write_all(request.as_bytes()).await.unwrap();
    wait::until("the keys are being fetched", async || publisher.asked() == 1).await;
    impatient.shutdown().await.unwrap();
    assert_eq!(impatient.read(&mut [0]).await.unwrap_or(0), 0, "the core has dropped the request");
    drop(closed);

    assert_eq!(core.get_as("/v2/", &authorization).await.status(), StatusCode::OK);
    assert_eq!(publisher.asked(), 1);
    core.said_nothing_of(&["the-first-token", "the-second-token"]);
}

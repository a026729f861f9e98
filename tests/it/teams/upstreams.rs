//! Upstreams with their logins, set and changed by `gossamer repo set` while clients fetch from them.

use std::sync::Arc;

use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::mesh::TestMesh;
use reqwest::{Method, StatusCode};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig, crypto, pki_types};

use super::Person;

/// `ada:one`.
const BASIC: &str = "Basic YWRhOm9uZQ==";
const WITH_PASSWORD: &str = "--upstream-user ada --upstream-password-file one";

/// Returns the warnings.
#[track_caller]
fn set(person: &Person<'_>, arguments: &str) -> String {
    let output = person.output(&format!("repo set {arguments}"));
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Has the images `app:a` to `app:c`, which `Person::push` can push too, and the npm packages `a` to `c`.
fn upstream() -> Upstream {
    let upstream = Upstream::start();
    upstream.put("v2/", "{}");
    for name in ["a", "b", "c"] {
        let kind = "application/vnd.oci.image.index.v1+json";
        let image = json!({ "schemaVersion": 2, "mediaType": kind, "manifests": [], "annotations": { "note": name } });
        upstream.put(&format!("v2/app/manifests/{name}"), image.to_string());
        let version =
            json!({ "name": name, "version": "1.0.0", "dist": { "tarball": upstream.url("a.tgz") } });
        upstream.put(name, json!({ "name": name, "versions": { "1.0.0": version } }).to_string());
    }
    upstream
}

fn require(upstream: &Upstream, login: &'static str) {
    upstream.handle(
        move |asked, reply| {
            if asked.header("authorization") == Some(login) { reply } else { Reply::status(401) }
        },
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_is_changed_while_the_registry_runs_and_stays_with_its_host() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    for secret in ["one", "two"] {
        std::fs::write(mesh.path(secret), format!("{secret}\n")).unwrap();
    }
    admin.run("team create shop");
    let first = upstream();
    let second = upstream();
    admin.is_refused(&format!("repo set npm/shop --upstream {}", first.url("")), "--upstream-allow");

    for (name, path) in [("hub", "/v2/hub/app/manifests"), ("npm/shop", "/artifacts/npm/shop")] {
        let pull = async |what: &str| admin.status(Method::GET, &format!("{path}/{what}")).await;
        let at = |upstream: &Upstream| {
            format!("{name} --upstream {} --upstream-allow 127.0.0.1", upstream.url(""))
        };
        require(&first, BASIC);
        assert!(set(&admin, &at(&first)).contains("401 Unauthorized"), "{name}");
        assert_ne!(pull("a").await, 200, "{name}");
        assert!(!set(&admin, &format!("{name} {WITH_PASSWORD}")).contains("Unauthorized"), "{name}");
        assert_eq!(pull("a").await, 200, "{name}");

        require(&first, "Bearer two");
        set(&admin, &format!("{name} --upstream-token-file two"));
        assert_eq!(pull("b").await, 200, "{name}");

        set(&admin, &at(&second));
        assert_eq!(pull("c").await, 200, "{name}");
        let requests = second.take_requests();
        assert!(!requests.is_empty() && requests.iter().all(|asked| asked.header("authorization").is_none()));
    }
    assert_eq!(admin.status(Method::GET, "/gossamer/v1/upstreams/artifacts/npm/shop").await, 404);
    let trial = async |person: &Person<'_>, name: &str| {
        let request =
            person.request(Method::POST, "/api/v1/try-upstream").json(&json!({ "repository": name }));
        request.send().await.unwrap().status()
    };
    assert_eq!(trial(&admin.add_user("bob"), "hub").await, StatusCode::FORBIDDEN);
    for without in ["shop/web", "artifacts/npm/other"] {
        assert_eq!(trial(&admin, without).await, StatusCode::NOT_FOUND);
    }

    // The image `a` was the cache's, until somebody pushed it.
    assert_ne!(admin.push("hub/app", "mine", "a").await, 201);
    set(&admin, "hub --no-upstream");
    assert_eq!(admin.push("hub/app", "mine", "a").await, 201);
    second.remove("v2/app/manifests/b");
    second.put("v2/app/tags/list", r#"{"tags": []}"#);
    set(&admin, &format!("hub --upstream {} --option tag_seconds=0", second.url("")));
    assert_eq!(admin.status(Method::GET, "/v2/hub/app/manifests/mine").await, 200);
    assert_eq!(admin.status(Method::GET, "/v2/hub/app/manifests/b").await, 404);
}

/// Puts TLS that requires `client.crt` before an upstream, and returns its URL.
async fn behind_tls(mesh: &TestMesh, upstream: &Upstream) -> String {
    let [server, client] = ["server", "client"].map(|name| {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(mesh.path(format!("{name}.crt")), made.cert.pem()).unwrap();
        std::fs::write(mesh.path(format!("{name}.key")), made.signing_key.serialize_pem()).unwrap();
        made
    });
    let provider = Arc::new(crypto::aws_lc_rs::default_provider());
    let mut clients = RootCertStore::empty();
    clients.add(client.cert.der().clone()).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(clients.into(), Arc::clone(&provider));
    let key = pki_types::PrivateKeyDer::Pkcs8(server.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = config.with_client_cert_verifier(verifier.build().unwrap());
    let acceptor =
        TlsAcceptor::from(Arc::new(config.with_single_cert(vec![server.cert.der().clone()], key).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let behind = upstream.address();
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            let accepting = acceptor.accept(connection);
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut accepting.await?, &mut TcpStream::connect(behind).await?)
                    .await
            });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_and_a_client_certificate_hold_for_their_repository_alone() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "", "").await.plugin("pypi").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop");
    let upstream = upstream();
    let url = behind_tls(&mesh, &upstream).await;
    for name in ["pypi/other", "pypi/shop", "hub"] {
        let warnings = set(&admin, &format!("{name} --upstream {url} --upstream-allow 127.0.0.1"));
        assert!(warnings.contains("--upstream-authority"), "{name}: {warnings}");
        let warnings = set(&admin, &format!("{name} --upstream-authority server.crt"));
        assert!(
            warnings.contains("cannot be reached") && upstream.requests().is_empty(),
            "{name}: {warnings}"
        );

        let certified = format!("{name} --upstream-certificate client.crt --upstream-key");
        admin.is_refused(&format!("repo set {certified} server.key"), "the key of client_certificate");
        let warnings = set(&admin, &format!("{certified} client.key"));
        assert_eq!(upstream.take_requests().len(), 1, "{name}: {warnings}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_restores_a_cached_index_whose_platforms_nobody_has_pulled() {
    let mesh = TestMesh::start_private(crate::PROGRAMS, "registry.collection.grace_seconds = 0\n", "").await;
    let admin = Person::admin(&mesh);
    let upstream = upstream();
    let digest = gossamer_oci::Digest::sha256(b"absent");
    let platform =
        json!({ "mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": digest, "size": 6 });
    let index = json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [platform] });
    upstream.put("v2/app/manifests/a", index.to_string());
    set(&admin, &format!("hub --upstream {}", upstream.url("")));
    for tag in ["a", "b"] {
        assert_eq!(admin.status(Method::GET, &format!("/v2/hub/app/manifests/{tag}")).await, 200);
    }
    assert!(!admin.run("repo keep hub 1 --yes").contains("Deleted"), "the upstream lacks its digest");
    let whole = gossamer_oci::Digest::sha256(index.to_string().as_bytes());
    upstream.put(&format!("v2/app/manifests/{whole}"), index.to_string());
    assert!(admin.run("repo keep hub 1 --yes").contains("Deleted hub/app:a"));
    assert!(admin.run("gc --undo hub").contains("tag a: restored"));

    admin.run("repo keep h*/** 1 --yes");
    admin.is_refused("repo set hub --no-upstream", "hub/app");

    let of_absent_plugin =
        format!("repo set npm/shop --upstream {} --upstream-allow 127.0.0.1", upstream.url(""));
    admin.is_refused(&of_absent_plugin, "has not joined");
}

//! Webhooks that are added, changed and deleted while cores run.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use gossamer_sinks::signature::{self, Secrets};
use gossamer_tests::receiver::{Received, Receiver};
use http::StatusCode;

use super::*;

const OLD: &str = "the first secret of the test";
const NEW: &str = "the second secret of the test";

/// Adds the team `shop`, and returns its owner.
fn add_shop<'a>(admin: &Person<'a>) -> Person<'a> {
    std::fs::write(admin.mesh.path("secret"), OLD).unwrap();
    let olga = admin.add_user("olga");
    admin.run("team create shop");
    admin.run("team add shop user/olga --role owner");
    olga
}

async fn push(person: &Person<'_>, repository: &str, tag: &str) {
    assert_eq!(person.push(repository, tag, tag).await, 201);
}

/// Waits until the receiver has accepted the events of exactly these tags.
async fn until_taken(mesh: &TestMesh, receiver: &Receiver, tags: &[&str]) {
    let tag = |one: &Received| one.json()["data"]["tag"].as_str().unwrap().to_owned();
    let taken = || receiver.taken().iter().map(tag).collect::<BTreeSet<_>>();
    mesh.until("the events arrived", async || taken().len() >= tags.len()).await;
    assert_eq!(Vec::from_iter(taken()), tags);
}

fn is_signed(one: &Received, secret: &str) -> bool {
    let headers = [signature::ID, signature::TIMESTAMP, signature::SIGNATURE].map(|name| one.header(name));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().try_into().unwrap();
    signature::verify(&Secrets::parse(secret).unwrap(), headers.into(), &one.body, now).is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_teams_webhook_gets_its_events_through_changes_and_a_restart() {
    let [first, second] = [Receiver::start().await, Receiver::start().await];
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let olga = add_shop(&admin);
    push(&admin, "shop/web", "earlier").await;
    let create =
        format!("webhook set shop/ci --url {}/t0ken --secret-file secret --repositories **", first.url());
    olga.is_refused(&create, "loopback");
    olga.is_refused(&format!("{create} --allow 127.0.0.1"), "administer");
    admin.run(&format!("{create} --allow 127.0.0.1"));
    push(&admin, "other/web", "foreign").await;
    push(&admin, "shop/web", "v1").await;
    until_taken(&mesh, &first, &["v1"]).await;
    admin.add_user("bob").is_refused("webhook show shop/ci", "there is no webhook");

    first.answer(|_| (StatusCode::BAD_REQUEST, None));
    push(&admin, "shop/web", "v2").await;
    mesh.until("it is given up", async || olga.run("webhook show shop/ci").contains("dead letters: 1")).await;
    first.answer(|_| (StatusCode::BAD_GATEWAY, None));
    push(&admin, "shop/web", "v3").await;
    mesh.until("the owner sees why", async || olga.run("webhook show shop/ci").contains("failing: 502"))
        .await;

    mesh.core().kill();
    mesh.start_core();
    let admin = Person::admin(&mesh);
    let olga = Person::with(&mesh, "olga:olga-password");
    first.answer(|_| (StatusCode::OK, None));
    until_taken(&mesh, &first, &["v1", "v3"]).await;
    assert!(first.taken().iter().all(|one| is_signed(one, OLD)));
    mesh.until("nothing waits", async || admin.json("events lanes")["subscribers"][0]["lag"] == 0).await;

    admin.is_refused(&format!("webhook set shop/ci --url {}", second.url()), "loopback");
    admin.run(&format!("webhook set shop/ci --url {} --allow 127.0.0.1", second.url()));
    push(&admin, "shop/web", "v4").await;
    mesh.until("the event waits", async || admin.run("events lanes").contains("has no secret")).await;
    assert!(second.received().is_empty());
    std::fs::write(mesh.path("both"), format!("{OLD}\n{NEW}\n")).unwrap();
    olga.run("webhook set shop/ci --secret-file both");
    admin.run("events dead redrive --all");
    until_taken(&mesh, &second, &["v2", "v4"]).await;
    assert!(second.taken().iter().all(|one| is_signed(one, OLD) && is_signed(one, NEW)));
    let history = olga.json("activity shop").to_string();
    assert!(
        history.contains("webhook/shop/ci") && !history.contains("t0ken") && !history.contains(OLD),
        "{history}"
    );

    olga.run("webhook delete shop/ci");
    push(&admin, "shop/web", "between").await;
    mesh.until("the log forgets it", async || !admin.run("events lanes").contains("sink:")).await;
    admin.run(&format!("{create} --allow 127.0.0.1"));
    push(&admin, "shop/web", "v5").await;
    until_taken(&mesh, &first, &["v1", "v3", "v5"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_set_the_limits_and_the_attempts_of_a_webhook() {
    let receiver = Receiver::start().await;
    receiver.answer(|_| (StatusCode::INTERNAL_SERVER_ERROR, None));
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run(&format!(
        "webhook set ci --url {} --unsigned --allow 127.0.0.1 --timeout 20s --manifest-bytes-max 10 --attempts-max 2 \
         --backoff-min 1s --backoff-max 2s --then hold",
        receiver.url()
    ));
    assert_eq!(mesh.api("/api/v1/webhooks/ci").await["retry"]["then"], "hold");
    admin.is_refused("webhook set ci --then drop", "park");

    // What a command does not name stays.
    admin.run("webhook set ci --then park");
    let stored = mesh.api("/api/v1/webhooks/ci").await;
    assert_eq!([&stored["timeout_ms"], &stored["manifest_bytes_max"]], [20_000, 10]);
    let retry =
        json!({ "attempts_max": 2, "backoff_min_ms": 1_000, "backoff_max_ms": 2_000, "then": "park" });
    assert_eq!(stored["retry"], retry);

    push(&admin, "shop/web", "v1").await;
    mesh.until("it is given up", async || {
        mesh.api("/api/v1/events/lanes").await["subscribers"][0]["dead"] == 1
    })
    .await;
    let received = receiver.received();
    assert_eq!(received.len(), 2);
    assert!(received[0].json()["data"]["manifest"].is_null());

    admin.run("webhook set ci --unset attempts-max");
    let retry = &mesh.api("/api/v1/webhooks/ci").await["retry"];
    assert!(retry["attempts_max"].is_null() && retry["backoff_max_ms"] == 2_000, "{retry}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_core_knows_why_a_webhook_fails_and_can_deliver_to_it() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let receiver = Receiver::start().await;
    receiver.answer(|_| (StatusCode::BAD_GATEWAY, None));
    let mut mesh =
        TestMesh::start_private(PROGRAMS, &crate::stores::shared(&postgres.database(), &s3), "").await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let admin = Person::admin(&mesh);
    add_shop(&admin);
    push(&admin, "other/web", "foreign").await;
    push(&admin, "shop/web", "v1").await;
    admin.run(&format!(
        "webhook set shop/ci --url {} --secret-file secret --allow 127.0.0.1 --backfill",
        receiver.url()
    ));
    push(&admin.at(&second), "shop/web", "v2").await;
    for admin in [admin.at(&second), admin] {
        mesh.until("it is shown", async || admin.run("webhook show shop/ci").contains("failing: 502")).await;
        assert!(String::from_utf8(admin.output("doctor").stdout).unwrap().contains("502 Bad Gateway"));
    }

    mesh.core().kill();
    receiver.answer(|_| (StatusCode::OK, None));
    until_taken(&mesh, &receiver, &["v1", "v2"]).await;
    assert!(receiver.taken().iter().all(|one| is_signed(one, OLD)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_url_is_neither_shown_nor_exported_nor_stored_in_clear_and_apply_keeps_it() {
    let receiver = Receiver::start().await;
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    std::fs::write(mesh.path("url"), format!("{}?key=tangerine", receiver.url())).unwrap();
    admin.run("webhook set chat --url-file url --unsigned --allow 127.0.0.0/8");
    let exported = admin.run("export");
    for shown in [&exported, &admin.run("webhook show chat"), &admin.run("activity --output json")] {
        assert!(!shown.contains("tangerine"), "{shown}");
    }
    for file in ["catalog.db", "catalog.db-wal"] {
        let stored = std::fs::read(mesh.path("core/registry").join(file)).unwrap();
        assert!(!String::from_utf8_lossy(&stored).contains("tangerine"));
    }
    std::fs::write(mesh.path("registry.toml"), exported).unwrap();
    assert_eq!(admin.json("apply -f registry.toml")["changes"], json!([]));
    admin.run("webhook set chat --repositories shop/**");
    push(&admin, "shop/web", "1").await;
    until_taken(&mesh, &receiver, &["1"]).await;

    std::fs::write(mesh.path("signed"), format!("{}?key=quince", receiver.url())).unwrap();
    std::fs::write(mesh.path("secret"), OLD).unwrap();
    admin.run("webhook set signed --url-file signed --secret-file secret --allow 127.0.0.0/8");
    let exported = admin.run("export");
    let older = exported.replace("secret_url = true\n", "");
    assert_ne!(older, exported);
    let origin = admin.json("webhook show signed").to_string();
    assert!(!origin.contains("quince"), "{origin}");
    let whole: Vec<_> = older
        .lines()
        .map(|line| match line.starts_with("url = ") {
            true => format!("url = \"{}?key=quince\"", receiver.url()),
            false => line.to_owned(),
        })
        .collect();
    std::fs::write(mesh.path("older.toml"), whole.join("\n")).unwrap();
    admin.run("apply -f older.toml --yes");
    assert!(!admin.run("export").contains("quince"));
    admin.run("webhook delete signed");

    admin.run("webhook delete chat");
    assert!(admin.json("apply -f registry.toml --yes")["notes"].to_string().contains("--url-file"));
}

//! The pages on upstreams, on webhooks and on settings in git.

use super::World;
use crate::manual::{blocks, lines, sample};

/// The upstream demands a login, and the receiver logs each event with its signature.
const SERVERS: &str = "
location = /-/ping { return 200 '{}'; }
location /pad { auth_basic upstream; auth_basic_user_file logins; default_type application/json; }
location = /hooks { access_log hooks.log hook; proxy_pass https://10.1.0.1/-/ping; }
";

#[test]
fn the_pages_on_upstreams_webhooks_and_settings_in_git_work() {
    let Some(world) = World::of_operator(&["nginx"]) else { return };
    let names = ["npm.example.org", "npm.corp.example.org", "ci.example.org"];
    let world = world.with_servers(&names, SERVERS).with_depot(&["npm"], "");
    upstreams(&world);
    webhooks(&world);
    settings_in_git(&world);
}

fn upstreams(world: &World) {
    let [login, private] = blocks("operating/outgoing-requests");
    world.write("logins", "ada:{PLAIN}a-long-password\n");
    world.write("www/pad", r#"{"name": "pad", "versions": {}}"#);
    let fetch = "ask artifacts/npm/shop/pad";

    // Unlike the reader's upstream, the mock has neither a public address nor a public authority.
    world.prints(&login, &["10.1.0.1"]);
    world.sh("gossamer repo set npm/shop --upstream-allow 10.1.0.1 --upstream-authority ca.crt");
    world.eventually(&format!("{fetch} || true; grep '^ada GET /pad .* 200' servers.log"));

    world.prints(&private, &[]);
    world.sh("gossamer repo set npm/shop --upstream-authority ca.crt");
    world.eventually(
        "ask artifacts/npm/shop/other || true; grep '^- GET /other .*npm.corp.example.org' servers.log",
    );
    world.sh("gossamer repo set npm/shop --no-upstream");
}

fn webhooks(world: &World) {
    let [block] = blocks("operating/webhooks");
    let [secret, create, narrow, show, list, delete] = lines(&block);
    world.prints(&[secret, create, narrow].join("\n"), &[]);
    world.sh("image shop/other:1; image shop/web:1");
    world.publish("shop", "ui", "1.0.0");
    world.eventually(&format!("({show}\n) | grep 10.1.0.1"));

    world.sh("gossamer webhook set shop/ci --allow 10.1.0.0/16");
    world.eventually("grep shop/web hooks.log && grep npm/shop hooks.log");
    let received = world.read("hooks.log");
    assert!(!received.contains("shop/other"), "{received}");
    let (signature, signed) = received.lines().next().unwrap().split_once(' ').unwrap();
    world.write("signed", signed);
    assert_eq!(
        world.sh("echo v1,$(openssl dgst -sha256 -hmac $(cat ci.secret) -binary signed | base64)"),
        signature
    );

    world.prints(list, &["shop/ci"]);
    world.prints(delete, &[]);
    assert!(!world.sh(list).contains("shop/ci"));
}

fn settings_in_git(world: &World) {
    let [block] = blocks("operating/export-and-apply");
    let [export, plan, apply] = lines(&block);
    world.sh(export);
    let exported = world.read("registry.toml");
    assert!(exported.contains("name = \"shop\""), "{exported}");
    let stamp = exported.lines().find(|line| line.starts_with("stamp = ")).unwrap();
    world.write("registry.toml", format!("{stamp}\n{}", sample("operating/export-and-apply", "toml")));

    world.prints(plan, &["bob", "shop", "npm/public"]);
    assert!(!world.sh("gossamer user list").contains("bob"));
    world.prints(apply, &[]);
    world.prints(
        "gossamer team show shop; gossamer repo show npm/public",
        &["user/bob", "mirror.example.org", "@shop/*"],
    );

    world.sh("gossamer team add shop robot/ci --role developer");
    world.refuses(apply, "This would undo changes that were made by other means");
}

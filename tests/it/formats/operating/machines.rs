//! The pages on setting a registry up, watching it, backing it up and moving it.

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use rustix::process::Signal;

use super::{HOST, URL, World};
use crate::deploying::shared_stores::SharedStores;
use crate::manual::{blocks, lines, sample};

const WITH_CHILDREN: &str = "unshare --pid --fork --mount-proc --kill-child";

/// Ctrl-C.
fn interrupt(mut process: Process) {
    process.signal(Signal::INT);
    assert!(process.wait().success(), "{}", process.logged());
}

#[test]
fn the_pages_on_deploying_certificates_and_monitoring_work() {
    let Some(world) = World::of_operator(&["nginx"]) else { return };
    // `units` sets a registry up under systemd.
    let [at_once, in_steps, _systemd, formats, check, join, join_often, secrets] =
        blocks("operating/deploying");
    let [init, serve, login, plugins] = lines(&in_steps);
    world.sh(&format!("{init} <password"));
    world.sh("cat depot/tls.pem >>trusted.crt");
    let serving = world.serve(serve);
    world.sh(&format!("{login} <password"));
    world.prints(plugins, &["static", "npm", "pypi"]);

    let [add, remove] = lines(&formats);
    world.sh(&format!("{add}\nask artifacts/maven/api/v1/doc/format\n{remove}"));
    assert!(!world.sh(plugins).contains("maven"));
    world.prints(&check, &["core.toml", "agent.toml"]);

    let [token, run] = lines(&join);
    world.sh(token);
    let mut joined = world.start(HOST, "static.log", &format!("exec {}", run.replace("/var/lib/", "")));
    world.until_instances(HOST, "static", 2);
    assert!(joined.stop().success());
    world.prints(&format!("{join_often}gossamer token list"), &["notes", "unlimited"]);

    // `units` also runs `journalctl`.
    let [audit, traces] = blocks("operating/monitoring");
    let [from_file, _from_journal] = lines(&audit);
    world.sh("gossamer push static --repo shop password; ln -s serve.log core.log");
    world.prints(from_file, &["user/ada", "static/shop"]);

    let [renew] = blocks("operating/certificates");
    world.prints(&format!("cp depot/tls.pem old.pem\n{renew}"), &[]);
    world.eventually(&format!("curl -fsS --cacert depot/tls.pem {URL}/livez"));
    world.refuses(&format!("curl -fsS --cacert old.pem {URL}/livez"), "certificate");
    interrupt(serving);

    world.sh("rm -r depot .config/gossamer");
    let serving = world.serve(&at_once);
    assert!(world.read("serve.log").contains("temporary password"));
    world.sh(&format!("curl -fsS --cacert depot/tls.pem {URL}/readyz"));
    interrupt(serving);

    a_core_without_init(&world, &secrets);
    a_collector_gets_traces(&world, &traces);
}

/// It has the secrets that several cores share.
fn a_core_without_init(world: &World, secrets: &str) {
    world.sh(&format!("mkdir secrets; cd secrets\n{secrets}"));
    world.name(&[("cores.example.org", "127.0.0.1".to_owned())]);
    let keys = sample("operating/deploying", "toml").replace("/run/", "");
    world.write("shared.toml", format!("mesh = 'shared'\ndata = 'shared'\n{keys}"));
    let core = world.listen("shared", 5000, "gossamer core --config shared.toml");
    world.eventually("gossamer login --token-file secrets/admin.token");
    world.refuses("gossamer ca rotate", "root");
    interrupt(core);
}

fn a_collector_gets_traces(world: &World, dev: &str) {
    let _collector =
        world.nginx(HOST, "server { listen 127.0.0.1:4318; access_log traces.log; return 200; }");
    let _dev = world.listen("dev", 5000, &format!("{WITH_CHILDREN} env {dev}"));
    world.eventually("curl -fsS -T password 127.0.0.1:5000/artifacts/static/shop/file/a");
    world.eventually("grep 'POST /v1/traces' traces.log");
}

/// The blocks of a page, with the backups in the host's directory.
fn with_backups<const N: usize>(name: &str) -> [String; N] {
    blocks(name).map(|block| block.replace(" /backup/", " $HOME/backup/"))
}

const PULL: &str = "crane pull registry.example.org:5000/shop/app:1 pulled.tar";

#[test]
fn the_pages_on_backups_repairs_and_storage_work() {
    let (Some(postgres), Some(world)) = (Postgres::shared(), World::of_operator(&[])) else {
        return;
    };
    let mut world = world.with_depot(&["npm"], "");
    let stores = SharedStores::reach(&world, postgres);
    let [plain, encrypted, in_bucket, dry_run] = with_backups("operating/backup");
    let [back_up, verify, restore, restore_one] = lines(&plain);
    world.sh("image shop/app:1");
    world.publish("shop", "ui", "1.0.0");
    world.prints(&format!("cd depot\n{back_up}\n{verify}"), &[]);

    world.sh("gossamer repo delete shop/app --yes; gossamer repo delete npm/shop --yes");
    world.prints(&format!("{restore_one}\n{PULL}"), &[]);
    world.prints(&dry_run.replace("--snapshot 12", "--snapshot 1"), &["npm/shop"]);
    world.refuses("ask artifacts/npm/shop/ui", "404");
    repair(&world);

    let in_bucket = in_bucket
        .replace("https://s3.example.org", &format!("{} AWS_ALLOW_HTTP=true", stores.endpoint()))
        .replace("ID=…", &format!("ID={}", S3::ACCESS_KEY))
        .replace("KEY=…", &format!("KEY={}", S3::SECRET_KEY))
        .replace("//backups/", &format!("//{}/", S3::BUCKET));
    world.prints(&format!("cd depot\n{in_bucket}gossamer verify s3://{}/depot", S3::BUCKET), &[]);

    interrupt(world.processes.pop().unwrap());
    world.prints(&format!("cd depot; rm -r data/core/registry\n{restore}"), &[]);
    let serving = world.serve("gossamer serve depot");
    world.sh("ask artifacts/npm/shop/ui");

    let [copy_key, verify, restore, serve] = lines(&encrypted);
    world.prints(&format!("{copy_key}\n{verify}"), &[]);
    interrupt(serving);
    world.prints(&format!("rm -r depot\n{restore}"), &[]);
    let serving = world.serve(serve);
    world.sh(&format!("ask artifacts/npm/shop/ui; {PULL}"));

    let [migrate] = blocks("operating/storage");
    world.write("depot/shared.toml", format!("{}{}", stores.settings, world.read("depot/core.toml")));
    world.prints(&format!("cd depot\n{migrate}"), &[]);
    world.sh(PULL);
    world.refuses("ask v2/shop/app/manifests/1 -X DELETE", "503");
    interrupt(serving);
    world.sh("mv depot/shared.toml depot/core.toml; rm -r depot/data/core/registry");
    let serving = world.serve("gossamer serve depot");
    world.sh(&format!("{PULL}; image shop/app:2"));
    interrupt(serving);
}

fn repair(world: &World) {
    let [block] = with_backups("operating/repair");
    let [dry_run, from_backup] = lines(&block);
    world.sh("layer=$(ask v2/shop/app/manifests/1 | jq -r '.layers[0].digest[7:]'); find depot/data/core -name \"*$layer*\" -delete");
    world.refuses_with_all(dry_run, &["lost: sha256:", "shop/app:1"]);
    world.prints(&format!("{from_backup}\n{PULL}"), &["repaired: sha256:", "Blobs repaired: 1."]);
}

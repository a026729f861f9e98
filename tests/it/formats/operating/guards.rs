//! The page on guards, with mocks of OSV's files and of an upstream for npm.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_test_stores::packages::npm_tarball;
use serde_json::{Map, json};
use sha2::{Digest as _, Sha512};

use super::World;
use crate::manual::{blocks, lines};

const OSV: &str = "osv-vulnerabilities.storage.googleapis.com";
const CRITICAL: &str = "GHSA-2222-3333-4444";
const HIGH: &str = "GHSA-5555-6666-7777";

/// `left-pad` 1.2.0 has the critical vulnerability, 1.3.0 the high one, and 1.4.0 none.
fn write_upstreams(world: &World) {
    let time = "2026-01-01T00:00:00Z";
    for (id, severity, from, fixed) in
        [(CRITICAL, "CRITICAL", "0", "1.3.0"), (HIGH, "HIGH", "1.3.0", "1.4.0")]
    {
        let range = json!({ "type": "SEMVER", "events": [{ "introduced": from }, { "fixed": fixed }] });
        let affected = json!({ "package": { "ecosystem": "npm", "name": "left-pad" }, "ranges": [range] });
        let record = json!({ "id": id, "modified": time, "affected": [affected], "database_specific": { "severity": severity } });
        world.write(format!("www/npm/{id}.json"), record.to_string());
    }
    world.write("www/npm/modified_id.csv", format!("{time},{CRITICAL}\n{time},{HIGH}\n"));

    let mut versions = Map::new();
    for version in ["1.2.0", "1.3.0", "1.4.0"] {
        let (file, tarball) = (format!("left-pad-{version}.tgz"), npm_tarball("left-pad", version, ""));
        let integrity = format!("sha512-{}", BASE64_STANDARD.encode(Sha512::digest(&tarball)));
        let dist = json!({ "tarball": format!("https://mirror.example.org/{file}"), "integrity": integrity });
        versions.insert(version.to_owned(), json!({ "name": "left-pad", "version": version, "dist": dist }));
        world.write(format!("www/{file}"), tarball);
    }
    let packument = json!({ "name": "left-pad", "dist-tags": { "latest": "1.4.0" }, "versions": versions });
    world.write("www/left-pad", packument.to_string());
}

fn download(version: &str) -> String {
    format!("ask artifacts/npm/shop/left-pad/-/left-pad-{version}.tgz -o got || {{ cat got; false; }}")
}

#[test]
fn the_page_on_guards_works() {
    let Some(world) = World::of_operator(&["cosign", "nginx"]) else { return };
    let world = world.with_servers(&[OSV, "mirror.example.org"], "").with_depot(&["npm", "pypi"], "");
    let [refuse, hide, activity, trial, block, waive, signatures, scans] = blocks("operating/guards");
    write_upstreams(&world);
    world.sh("gossamer plugin add advisories --variable SSL_CERT_FILE=$HOME/ca.crt
        gossamer repo set npm/shop --upstream https://mirror.example.org --upstream-allow 10.1.0.1 --upstream-authority ca.crt");

    // Unlike OSV, its mock has no public address.
    world.prints(&refuse.replace(&format!("{OSV}/"), &format!("{OSV}/ --allow 10.1.0.1")), &[]);
    let reason =
        format!("refused by the guard of npm/shop: left-pad@1.2.0 has {CRITICAL} (critical, fixed in 1.3.0)");
    world.refuses(&download("1.2.0"), &reason);
    world.sh(&download("1.3.0"));

    let listed = "ask artifacts/npm/shop/left-pad | jq -r '.versions | keys[]' | xargs";
    assert_eq!(world.sh(listed), "1.2.0 1.3.0 1.4.0");
    world.prints(&hide, &[]);
    assert_eq!(world.sh(listed), "1.3.0 1.4.0");
    world.eventually(&format!("{} | grep 'user/ada.*{CRITICAL}'", activity.trim()));

    let [report, affected, enforce] = lines(&trial);
    world.prints(&format!("{report}\n{}\n{affected}", download("1.3.0")), &[HIGH]);
    world.prints(enforce, &[]);
    world.refuses(&download("1.3.0"), HIGH);

    let [add, add_for_team, list, remove] = lines(&block);
    world.prints(&[add, add_for_team, list].join("\n"), &["see ticket 12", "breaks our proxy"]);
    world.prints(&waive, &[]);
    world.refuses(&download("1.2.0"), "see ticket 12");
    world.prints(remove, &[]);
    world.sh(&download("1.2.0"));

    images(&world, &signatures, &scans);
}

/// `formats::scans` runs the job with Trivy.
fn images(world: &World, signatures: &str, scans: &str) {
    let pull = "ask v2/shop/app/manifests/1";
    world.sh("cosign generate-key-pair --output-key-prefix release; image shop/app:1 >digest");
    world.prints(signatures, &[]);
    world.refuses(pull, "not signed");
    world.sh(&format!(
        "cosign sign --yes --key release.key --use-signing-config=false --tlog-upload=false registry.example.org:5000/shop/app@$(cat digest)
        {pull}"
    ));

    // The plugin runs already, so the page's command replaces its process.
    world.sh(&format!("cp -r {}/../config/trivy .; gossamer plugin add jobs", env!("CARGO_MANIFEST_DIR")));
    world.write(
        "trivy/scan/assets/main.sh",
        r#"printf '%s\n%s' "$SCANNER_KEY" "$COSIGN_PASSWORD" | tr -d '\n' | sha256sum"#,
    );
    world.prints(&scans.replace("/srv/", "$HOME/"), &["begins a sweep now"]);
    world.refuses(pull, "no signed scan yet");
    let secrets = world.sh(r"cat scanner.key scanner.password | tr -d '\n' | sha256sum");
    world.eventually(&format!("gossamer job logs scan | grep '{secrets}'"));
}

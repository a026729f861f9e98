//! Deleting and undoing with npm, podman and cosign, and what scans and imports mean to a clean-up.

use super::import::SECOND;
use super::scans::world;

/// sam owns the team `shop`. `publish VERSION` publishes 50 kB with npm.
const SHOP: &str = r#"
owner() { GOSSAMER_TOKEN=sam:a-long-password gossamer "$@"; }
npm() { command npm "$@" --registry http://$HERE/artifacts/npm/shop/ --//$HERE/artifacts/npm/shop/:_auth=$(printf sam:a-long-password | base64); }
publish() {
    mkdir -p ui; head -c 50000 /dev/urandom >ui/data; echo "{\"name\":\"ui\",\"version\":\"$1\"}" >ui/package.json
    npm publish ./ui
}
"#;

#[test]
fn an_owner_gets_out_of_the_quota_and_undoes_the_deletion_of_a_package_and_a_signed_image() {
    let Some(world) = world(&["npm"], &["npm"]) else { return };
    world.write("env", world.read("env") + SHOP);
    world.sh("admin team create shop --quota 135KiB; admin team add shop user/sam --role owner
        owner repo set shop/app --require-signature release.pub; build $HERE/shop/app:1; signed sign release $HERE/shop/app:1
        publish 1.0.0; publish 1.1.0");
    world.refuses("publish 1.2.0", "quota");
    // The image and two versions exceed this. Two deleted ones do not, or they would be given up at any moment.
    world.sh("admin team set shop --quota 100KiB
        npm dist-tag add ui@1.0.0 stable; npm deprecate ui@1.0.0 old; owner repo keep npm/shop 5
        owner package delete npm/shop ui; publish 1.2.0");
    world.refuses("owner repo undo npm/shop ui", "quota");
    world.sh("npm unpublish ui@1.2.0 --force; owner repo undo npm/shop ui@1.0.0");
    assert_eq!(world.sh("npm view ui@stable deprecated"), "old");
    world.sh("npm pack ui@1.0.0");

    world.sh("owner repo delete shop/app@sha256:$(inspect shop/app:1 | tee manifest | sha256sum | cut -c-64) --yes");
    world.refuses("pull shop/app:1", "unknown");
    world.sh("owner repo undo shop/app:1; pull shop/app:1");
}

#[test]
fn a_scan_replaces_the_earlier_one_of_its_key() {
    let Some(world) = world(&[], &[]) else { return };
    world.sh("admin repo set '**' --scanner stranger.pub --scanner release.pub; build $HERE/app:1");
    let image = world.sh("inspect app:1 | sha256sum | cut -c-64");
    let scan = |key: &str, day: u8| {
        let metadata = serde_json::json!({ "scanFinishedOn": format!("2026-01-0{day}T00:00:00Z") });
        world.write(
            "scan.json",
            format!(r#"{{"scanner": {{"result": {{"SchemaVersion": 2}}}}, "metadata": {metadata}}}"#),
        );
        world.sh(&format!("signed attest {key} --type vuln --predicate scan.json $HERE/app:1"));
        let referrers: serde_json::Value =
            world.get(&format!("/v2/app/referrers/sha256:{image}")).parse().unwrap();
        referrers["manifests"].as_array().unwrap().iter().map(|it| it["digest"].clone()).collect::<Vec<_>>()
    };
    let first = scan("release", 1);
    assert_eq!(scan("stranger", 2).len(), 2);
    let last = scan("release", 3);
    assert!(last.len() == 2 && !last.contains(&first[0]), "{first:?} {last:?}");
}

#[test]
fn imported_images_keep_their_order_and_a_promoted_one_is_new() {
    let Some(world) = world(&[], &[]) else { return };
    world.write("second.toml", SECOND);
    world.sh("mkdir second");
    let _source = world.listen("second", 6000, "gossamer core --config second.toml");
    // Neither the order of the names nor that of the import is that of the pushes.
    world.sh("for tag in c a; do build 127.0.0.1:6000/app:$tag; done; build $HERE/dev:old; build $HERE/app:b
        gossamer import 127.0.0.1:6000 app");
    let deleted = |count: u8| {
        world.sh(&format!(
            "gossamer repo keep app {count} --dry-run --output json | jq -c '.deleted + .waiting | sort'"
        ))
    };
    assert_eq!([deleted(2), deleted(1)], [r#"["app:c"]"#, r#"["app:a","app:c"]"#]);
    world.sh("gossamer repo promote dev app old");
    assert_eq!(deleted(1), r#"["app:a","app:b","app:c"]"#);
}

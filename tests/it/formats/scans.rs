//! Guards for images, with cosign and podman, and with Trivy in the ready job.

use gossamer_tests::oci::digest;
use gossamer_tests::tool;
use serde_json::{Value, json};

use super::signatures::COMMANDS;
use super::{CORE, World, user};
use crate::registry::image_layout;

const JOB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/trivy");

/// `alpine NAME VERSION` pushes an image that has this version of the package `demo`.
const ALPINE: &str = r#"
export GOSSAMER_DRIVERS=drivers.toml
admin() { GOSSAMER_TOKEN_FILE=admin.token gossamer "$@"; }
alpine() {
    mkdir -p tree/etc tree/lib/apk/db; echo 3.20.0 >tree/etc/alpine-release
    printf 'P:demo\nV:%s\no:demo\n\n' $2 >tree/lib/apk/db/installed; tar cf tree.tar -C tree etc lib
    podman import -q tree.tar $1; podman push -q --tls-verify=false --creds $ADA $1
}
"#;

pub(super) fn world(programs: &[&str], plugins: &[&str]) -> Option<World> {
    let world = World::new(&[&["cosign", "podman", "skopeo"], programs].concat())?;
    let tools = "export GOSSAMER_JOBS_EXPOSE=$PWD/tools:$(dirname $(which cosign)):$(dirname $(which trivy || which cosign))\n";
    world.write("env", world.read("env") + COMMANDS + ALPINE + tools);
    world.write(
        "drivers.toml",
        "secrets.SCANNER_KEY = { file = 'scanner.key', projects = ['*'] }\nsecrets.SCANNER_PASSWORD = { file = 'password', projects = ['*'] }",
    );
    world.sh("for key in release stranger; do cosign generate-key-pair --output-key-prefix $key; done
        COSIGN_PASSWORD=a-long-password cosign generate-key-pair --output-key-prefix scanner");
    Some(world.with_resources("", &user("sam", &[]), plugins))
}

#[test]
fn a_required_signature_holds_for_pulls_promotions_and_snapshots() {
    const UNSIGNED: &str = "refused by the guard of prod/**: the image is not signed";
    let Some(world) = world(&[], &[]) else { return };
    for (key, cause) in [("release.key", "private key"), ("ca.crt", "in place of a PUBLIC KEY")] {
        world.refuses(&format!("admin repo set 'prod/**' --require-signature {key}"), cause);
    }
    world.sh("admin repo set 'prod/**' --require-signature release.pub; gossamer repo set prod/app --require-signature stranger.pub
        build $HERE/prod/app:1; build $HERE/dev/app:2; inspect dev/app:2; signed sign stranger $HERE/prod/app:1
        gossamer repo snapshot prod/app middle/app; gossamer repo snapshot middle/app old/app; gossamer repo delete-snapshot middle/app");
    for refused in ["pull prod/app:1", "inspect old/app:1", "gossamer repo promote dev/app prod/other"] {
        world.refuses(refused, UNSIGNED);
    }
    world.sh("signed sign release $HERE/prod/app:1; pull prod/app:1
        signed sign release --new-bundle-format=false $HERE/dev/app:2; gossamer repo promote dev/app prod/other; inspect prod/other:2");
    assert!(
        world
            .get("/api/v1/content/artifact?stored=prod/app&tag=1")
            .contains(&world.sh("sha256sum release.pub | cut -c-8"))
    );
    world.refuses("admin repo set '**' --refuse high", "cannot judge images without a scanner");
    world.sh("admin repo set '**' --refuse high --report-only");
    assert!(world.sh("admin doctor || true").contains("guard-incomplete"));
}

/// Pushes two images that share their first layer, and returns the manifest of `larger`.
fn push_two_images(world: &World, repository: &str) -> Value {
    for (layers, tag) in [(1, "base"), (2, "larger")] {
        image_layout(&world.path(tag), layers);
        world.sh(&format!("skopeo copy --preserve-digests --dest-tls-verify=false --dest-creds $ADA oci:{tag}:latest docker://$HERE/{repository}:{tag}"));
    }
    world.sh(&format!(
        "printf {{}} | curl -fsS --data-binary @- '{CORE}/v2/{repository}/blobs/uploads/?digest={}'",
        digest(b"{}")
    ));
    serde_json::from_str(&world.sh(&format!("inspect {repository}:larger"))).unwrap()
}

/// A manifest that no runtime starts, with a blob of an image as its layer.
fn artifact(blob: &Value, layer_type: &str) -> Value {
    json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "artifactType": "application/vnd.example",
        "config": { "mediaType": "application/vnd.oci.empty.v1+json", "digest": digest(b"{}"), "size": 2 },
        "layers": [{ "mediaType": layer_type, "digest": blob["digest"], "size": blob["size"] }],
    })
}

#[test]
fn only_an_image_that_passes_frees_the_blobs_of_a_refused_one() {
    let Some(world) = world(&[], &[]) else { return };
    let image = push_two_images(&world, "signed/app");
    push_two_images(&world, "scanned/app");
    let [config, shared, own] = [&image["config"], &image["layers"][0], &image["layers"][1]];
    let status = |repository: &str, blob: &Value| {
        world.status("", &format!("/v2/{repository}/blobs/{}", blob["digest"].as_str().unwrap()))
    };
    world.sh(
        "admin repo set signed/app --require-signature release.pub; signed sign release $HERE/signed/app:base
        admin repo set scanned/app --refuse critical --scanner scanner.pub",
    );

    // A config is no archive, so this one is an attachment, which needs no signature.
    let cosigns_tag = format!("{}.att", digest(b"any").replace(':', "-"));
    world.put_manifest("signed/app", &cosigns_tag, &artifact(config, "application/vnd.in-toto+json"));
    assert_eq!([config, shared, own].map(|blob| status("signed/app", blob)), ["403", "200", "403"]);
    world.sh("cosign verify --key release.pub --insecure-ignore-tlog --registry-username bob --registry-password a-long-password $HERE/signed/app:base");

    // An artifact needs no scan. The image keeps its verdict also once it has lost its tag.
    world.put_manifest("scanned/app", "larger", &artifact(own, "application/octet-stream"));
    world.sh("gossamer repo snapshot scanned/app old/app");
    assert_eq!(["scanned/app", "old/app"].map(|repository| status(repository, own)), ["403", "403"]);
    world.refuses("gossamer repo promote scanned/app free/app larger", "it shares content with");
    let mount =
        format!("/v2/free/app/blobs/uploads/?mount={}&from=scanned/app", own["digest"].as_str().unwrap());
    assert_eq!(world.status("-X POST", &mount), "202");
    let listed = world.sh("gossamer advisories affected --repo scanned/app 2>&1");
    assert!(listed.contains("images without a scan"), "{listed}");

    world.put_manifest("signed/app", "note", &artifact(shared, "application/octet-stream"));
    world.sh("signed sign release $HERE/signed/app:note; inspect signed/app:note");

    // An old scan stops no pull.
    world.write("old.json", r#"{"scanner": {"result": {"SchemaVersion": 2}}, "metadata": {"scanFinishedOn": "2020-01-01T00:00:00Z"}}"#);
    world.sh("admin repo set aged/app --refuse critical --scanner release.pub; build $HERE/aged/app:1
        signed attest release --type vuln --predicate old.json $HERE/aged/app:1; pull aged/app:1");
    world.eventually("{ admin doctor || true; } | grep 'scan of aged/app:1 is from 2020-01-01'");
}

#[test]
fn an_image_waits_for_its_scan_also_in_a_cache_and_is_then_judged_by_it() {
    let database =
        std::env::var("GOSSAMER_TRIVY_DATABASE").ok().or_else(|| tool::skip("Trivy has no database"));
    let Some((database, world)) = database.zip(world(&["trivy", "docker-registry"], &["jobs"])) else {
        return;
    };
    let _upstream = world.registry("");
    world.sh("alpine $HERE/prod/app:bad 1.0-r0; alpine $THERE/team/app:good 1.1-r0
        admin repo set hub --upstream https://$THERE --upstream-allow 127.0.0.1
        admin repo set '**' --scanner scanner.pub; admin repo set hub --refuse critical; gossamer repo set prod/app --refuse critical");
    world.write("forged.json", r#"{"scanner": {"result": {"SchemaVersion": 2}}, "metadata": {"scanFinishedOn": "2999-01-01T00:00:00Z"}}"#);
    world.sh("signed attest stranger --type vuln --predicate forged.json $HERE/prod/app:bad");
    world.refuses("pull prod/app:bad", "no signed scan yet");
    world.sh("gossamer repo snapshot prod/app old/app; admin repo set 'old/**' --refuse critical
        signed sign release --new-bundle-format=false $HERE/prod/app:bad");

    world.sh(&format!(
        "mkdir tools; cp -r {database} tools/db; cp -r {JOB} trivy
        echo \"  environment: {{ PATH: '$PATH', HOME: '$PWD/tools', TRIVY_CACHE_DIR: '$PWD/tools', TRIVY_SKIP_DB_UPDATE: 'true' }}\" \
            >>trivy/optimus-plugin-script.yaml
        admin rule set scans --principals plugin/jobs --repositories '**' --rights create; admin job deploy trivy"
    ));
    world.refuses("pull hub/team/app:good", "no signed scan yet");
    world.eventually("admin job runs --output json | jq -e 'length > 2 and all(.state == \"success\")' || { admin job runs; sleep 1; false; }");
    world.refuses("pull prod/app:bad", "CVE-2026-0001 (critical, fixed in demo 1.1-r0)");
    world.sh("pull hub/team/app:good");
    world.refuses("build $HERE/hub/team/app:own", "belongs to a cache");
    let listed = world.sh("gossamer advisories affected CVE-2026-0002");
    assert!(listed.contains("refused by prod/app") && listed.contains("allowed"), "{listed}");
    world.sh("admin waiver add image prod/app CVE-2026-0001 --reason unused --until 1d; pull prod/app:bad");
    world.refuses("pull old/app:bad", "the guard of old/**: the image has CVE-2026-0001");
}

#[test]
fn cosign_signs_and_verifies_under_a_guard_and_a_scanner_adds_only_reports() {
    let Some(world) = world(&["docker-registry", "oras"], &[]) else { return };
    let _upstream = world.registry("");
    // The key is saved as on Windows, and the second image has only blobs that the first has too.
    world.sh(r"sed '1s/^/\xef\xbb\xbf/; s/$/\r/' release.pub >windows.pub; admin repo set '**' --scanner scanner.pub
        admin repo set hub --upstream https://$THERE --upstream-allow 127.0.0.1 --require-signature windows.pub
        build $THERE/app:1; signed sign release $THERE/app:1; build $THERE/app:unsigned
        cosign verify --key release.pub --insecure-ignore-tlog --registry-username bob --registry-password a-long-password $HERE/hub/app:1
        admin repo set prod/app --require-signature release.pub; build $HERE/prod/app:1; signed sign release $HERE/prod/app:1
        inspect prod/app:1 | jq . >same.json
        oras manifest push --media-type application/vnd.oci.image.manifest.v1+json --plain-http -u ada -p a-long-password $HERE/prod/app:2 same.json");
    world.refuses("pull hub/app:unsigned", "the guard of hub/**");
    world.refuses("pull prod/app:2", "not signed");
    world.sh("signed sign release $HERE/prod/app:2; pull prod/app:2; gossamer repo snapshot prod/app old/app
        admin repo set hub --remove --require-signature release.pub; pull hub/app:unsigned
        admin user create scan --group scanners --password-file password
        admin rule set scans --principals group/scanners --repositories '**' --rights pull,create");

    world.write("large.json", format!(r#"{{"scanner": {{"result": "{}"}}}}"#, "x".repeat(13 << 20)));
    world.refuses(
        "signed attest release --type vuln --predicate large.json $HERE/prod/app:1",
        "16 MiB at most",
    );
    let attach =
        "oras attach --plain-http -u scan -p a-long-password --artifact-type text/plain $HERE/old/app:1";
    world.eventually(&format!("{attach} note"));
    world.refuses(&format!("{attach} note.tar"), "is a snapshot");
}

//! The example policies for images with cosign, oras, skopeo and podman, directly and through a cache.

use rustix::process::Signal;
use serde_json::json;

use super::World;
use crate::registry::image_layout;

const POLICIES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../policies");
const UNSIGNED: &str = "not signed with the key release";

/// cosign's options for a bundle, and for its tags.
const FORMATS: [&str; 2] = ["", "--new-bundle-format=false"];

/// `build NAME` pushes a new image, `signed VERB KEY …` runs cosign as a signer, and `pull NAME` podman as a reader.
/// `inspect NAME` asks only for the manifest, which gets the same verdict and costs much less.
pub(super) const COMMANDS: &str = r#"
export COSIGN_PASSWORD= HERE=127.0.0.1:5000 THERE=registry.example.org ADA=ada:a-long-password
build() {
    echo "$1" >note; tar cf note.tar note
    podman import -q --change "LABEL ${2:-org.opencontainers.image.source}=x" note.tar "$1"
    podman push -q --tls-verify=false --creds $ADA "$1"
}
signed() {
    verb=$1 key=$2; shift 2
    cosign $verb --yes --key $key.key --use-signing-config=false --tlog-upload=false --registry-username sam --registry-password a-long-password "$@"
}
pull() { podman rmi -af; podman pull -q --tls-verify=false --creds bob:a-long-password $HERE/$1; }
inspect() { skopeo inspect --raw --tls-verify=false --creds bob:a-long-password docker://$HERE/$1; }
"#;

fn world(policy: &str, resources: &str) -> Option<World> {
    let world = World::new(&["cosign", "helm", "podman", "skopeo", "oras", "docker-registry"])?;
    world.write("env", world.read("env") + COMMANDS);
    world.sh(
        "for key in release scanner stranger; do cosign generate-key-pair --output-key-prefix $key; done",
    );
    let keys = "admission.keys = { release = 'release.pub', scanner = 'scanner.pub' }";
    let settings = format!("admission.policy = '{POLICIES}/{policy}.rego'\n{keys}");
    Some(world.with_resources(&settings, &(super::user("sam", &["signers", "scanners"]) + resources), &[]))
}

/// The console tells a reader what a pull would, and hands out as much. An empty signer is one that is not verified.
fn assert_shown(world: &World, tag: usize, verdict: &str, signers: &[&str]) {
    let look = |user: &str, filter: &str| {
        world.sh(&format!("curl -fsS -u {user}:a-long-password \"$HERE/api/v1/content/artifact?stored=prod/app&tag={tag}\" | jq -cj '{filter}'"))
    };
    let keys = r#"[.attachments[] | select(.kind == "signature") | .verified_by | join(",")] | sort"#;
    let is_admitted = verdict == "admitted";
    let shown = look("bob", &format!("[.admission.verdict, .content != null, ({keys})]"));
    assert_eq!(shown, json!([verdict, is_admitted, signers]).to_string());
    let layer =
        format!("/api/v1/content/blob?stored=prod/app&digest={}", look("sam", ".content.layers[0].digest"));
    assert_eq!(world.status("-u bob:a-long-password", &layer), if is_admitted { "200" } else { "403" });
}

/// It lists the signature of image 1 as an attestation of that image, and of image 0.
fn an_index_does_not_look_signed_by_what_it_lists(world: &World) {
    let shown = world.sh(r#"as='--plain-http -u sam -p a-long-password'
        entry() { oras manifest fetch --descriptor $as $HERE/prod/app:$1; }
        { entry 0; entry 1; entry $(oras resolve $as $HERE/prod/app:1 | tr : -).sig; } | jq -s '{
            schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", annotations: {"org.opencontainers.image.source": "x"},
            manifests: [.[0], .[2] + {annotations: {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": .[0, 1].digest}}]
        }' >index.json
        oras manifest push $as $HERE/prod/app:index index.json >&2
        for tag in index 0; do
            curl -fsS -u sam:a-long-password "$HERE/api/v1/content/artifact?stored=prod/app&tag=$tag" |
                jq -cj --slurpfile index index.json '[.attachments[] | select(.manifest == $index[0].manifests[1].digest)] | [length, .[].verified_by[]]'
        done"#);
    assert_eq!(shown, "[6][3]");
}

#[test]
fn only_a_signature_with_the_named_key_admits_an_image() {
    let Some(world) = world("admission", "") else { return };
    world.refuses("build $HERE/prod/app:0 other", "needs the annotation");
    for (tag, format) in FORMATS.iter().enumerate() {
        let image = format!("$HERE/prod/app:{tag}");
        world.sh(&format!(
            "build {image}; signed sign stranger {format} {image}; signed sign scanner {format} {image}
            echo {{}} >empty; signed attest release {format} --type vuln --predicate empty {image}"
        ));
        world.refuses(&format!("pull prod/app:{tag}"), UNSIGNED);
        assert_shown(&world, tag, "refused", &["", "scanner"]);
        world.sh(&format!(
            "signed sign release {format} {image}; pull prod/app:{tag}
            cosign verify {format} --key release.pub --insecure-ignore-tlog --registry-username bob --registry-password a-long-password {image}"
        ));
        assert_shown(&world, tag, "admitted", &["", "release", "scanner"]);
    }

    // The signature of one image under the tag for another.
    world.sh("build $HERE/prod/app:2; as='--plain-http -u sam -p a-long-password'
        sig() { echo $(oras resolve $as $HERE/prod/app:$1 | tr : -).sig; }; oras tag $as $HERE/prod/app:$(sig 1) $(sig 2)");
    world.refuses("pull prod/app:2", UNSIGNED);
    assert_shown(&world, 2, "refused", &["", "", ""]);
    an_index_does_not_look_signed_by_what_it_lists(&world);

    // Attachments need no signature of their own.
    world.sh("echo '{\"spdxVersion\": \"SPDX-2.3\"}' >sbom.json; as='--plain-http -u bob -p a-long-password'
        cosign attach sbom --sbom sbom.json --registry-username sam --registry-password a-long-password $HERE/prod/app:1
        oras pull $as $HERE/prod/app:$(oras resolve $as $HERE/prod/app:1 | tr : -).sbom
        for file in sbom.json sbom.json:application/spdx+json; do
            attached=$(oras attach --plain-http -u ada -p a-long-password --artifact-type text/plain --format json $HERE/prod/app:1 $file)
            oras pull $as --output pulled $(echo \"$attached\" | jq -r .reference)
        done");

    world.sh("cosign generate-key-pair --output-key-prefix next; cp next.pub release.pub");
    world.processes[0].signal(Signal::HUP);
    world.eventually("! pull prod/app:0");
    world.sh("signed sign next $HERE/prod/app:0; pull prod/app:0");
}

#[test]
fn each_kind_of_key_signs_in_both_formats() {
    let Some(world) = world("admission", "") else { return };
    let kinds =
        ["RSA", "EC -pkeyopt ec_paramgen_curve:P-384", "EC -pkeyopt ec_paramgen_curve:P-521", "ED25519"];
    for (key, kind) in kinds.iter().enumerate() {
        world.sh(&format!("openssl genpkey -algorithm {kind} >pem; cosign import-key-pair --key pem --output-key-prefix {key}; cat {key}.pub >>release.pub"));
    }
    world.processes[0].signal(Signal::HUP);
    world.sh("build $HERE/team/app:1; oras login --plain-http -u ada -p a-long-password $HERE");
    for key in 0..kinds.len() {
        for (number, format) in FORMATS.iter().enumerate() {
            // A signature counts only in its own repository.
            let name = format!("prod/{key}-{number}:1");
            world.sh(&format!("oras cp --from-plain-http --to-plain-http $HERE/team/app:1 $HERE/{name}"));
            world.refuses(&format!("inspect {name}"), UNSIGNED);
            world.sh(&format!("signed sign {key} {format} $HERE/{name}"));
            world.eventually(&format!("inspect {name}"));
        }
    }
}

#[test]
fn who_may_not_pull_an_image_still_pushes_tags_attaches_and_deletes() {
    let Some(world) = world("admission", "") else { return };
    let login = "--plain-http -u ada -p a-long-password";
    let copy =
        "skopeo copy --src-tls-verify=false --dest-tls-verify=false --src-creds $ADA --dest-creds $ADA";
    world.sh(&format!(
        "build $HERE/prod/app:1; build $HERE/team/app:2; oras login {login} $HERE
        for again in 1 2; do
            oras cp --from-plain-http --to-plain-http $HERE/team/app:2 $HERE/prod/app:2
            {copy} docker://$HERE/team/app:2 docker://$HERE/prod/app:2
        done
        oras tag {login} $HERE/prod/app:2 two; oras attach {login} --artifact-type text/plain $HERE/prod/app:2 note"
    ));
    world.refuses(&format!("{copy} docker://$HERE/prod/app:1 docker://$HERE/team/app:1"), "reading blob");
    world.refuses("oras cp --from-plain-http --to-plain-http $HERE/prod/app:1 $HERE/team/app:1", UNSIGNED);
    world.refuses("podman pull --tls-verify=false --creds $ADA $HERE/prod/app:1", UNSIGNED);
    world.refuses("inspect prod/app:1", UNSIGNED);
    world.sh(&format!("skopeo delete --tls-verify=false --creds $ADA docker://$HERE/prod/app:1; oras manifest delete -f {login} $HERE/prod/app:2"));
    let helm = "--plain-http --username ada --password a-long-password";
    world.sh(&format!("helm create chart; echo 'sources: [https://example.org]' >>chart/Chart.yaml; helm package chart; helm push {helm} chart-*.tgz oci://$HERE/prod"));
    world.refuses(&format!("helm pull {helm} oci://$HERE/prod/chart"), UNSIGNED);
    assert_eq!(world.get("/v2/prod/app/tags/list"), r#"{"name":"prod/app","tags":[]}"#);
}

#[test]
fn an_upstreams_signatures_count_from_the_first_pull_until_it_withdraws_them() {
    // The first has no API for referrers. The second is this core itself.
    let caches = "[[repositories]]
        name = 'prod/hub'
        upstream = { url = 'https://registry.example.org', allow = ['127.0.0.1'] }
        settings.tag_seconds = 0
        [[repositories]]
        name = 'prod/own'
        upstream = { url = 'http://127.0.0.1:5000', allow = ['127.0.0.1'] }
        settings.tag_seconds = 0";
    let Some(world) = world("admission", caches) else { return };
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer repo set prod/own --upstream-user ada --upstream-password-file password");
    let registry = world.registry("");
    for (tag, format) in FORMATS.iter().enumerate() {
        world.sh(&format!(
            "build $THERE/app:{tag}; signed sign release {format} $THERE/app:{tag}; pull prod/hub/app:{tag}"
        ));
    }
    // The cache's own tests withdraw a signature from each place where an upstream may have it.
    let sign_and_pull = "signed sign release $HERE/app:0; pull prod/own/app:0";
    world.sh(&format!("build $HERE/app:0; {sign_and_pull}"));
    world.sh("as='--plain-http -u ada -p a-long-password'
        oras manifest delete -f $as $HERE/app@$(oras discover $as --format json $HERE/app:0 | jq -r '.manifests[0].digest')");
    world.refuses("pull prod/own/app:0", UNSIGNED);
    world.sh(sign_and_pull);

    image_layout(&world.path("platform"), 2);
    world
        .sh("podman manifest create list oci:platform:latest; podman manifest push --all list $THERE/app:all
        signed sign release $THERE/app:all; pull prod/hub/app:all; build $THERE/app:unsigned");
    let layer = world.sh("skopeo inspect --raw docker://$THERE/app:unsigned | jq -r '.layers[0].digest'");
    assert_eq!(world.status("", &format!("/v2/prod/hub/app/blobs/{layer}")), "403");
    world.refuses("pull prod/hub/app:unsigned", UNSIGNED);

    drop(registry);
    world.sh("for tag in 0 1 all; do pull prod/hub/app:$tag; done");
    world.refuses("pull prod/hub/app:unsigned", "its signatures may be missing");
}

#[test]
fn the_newest_attested_scan_decides_by_its_age_and_its_findings() {
    let caches = "[[repositories]]
        name = 'hub'
        upstream = { url = 'https://registry.example.org', allow = ['127.0.0.1'] }
        settings.tag_seconds = 0";
    let Some(world) = world("scans", caches) else { return };
    let _registry = world.registry("");
    for (image, name, format) in
        [("$HERE/app:1", "app:1", FORMATS[0]), ("$THERE/app:1", "hub/app:1", FORMATS[1])]
    {
        world.sh(&format!("build {image}"));
        for (key, days, severity, refusal) in [
            ("release", 0, "LOW", Some("has not been scanned")),
            ("scanner", 8, "LOW", Some("more than a week old")),
            ("scanner", 6, "CRITICAL", Some("it has CVE-1")),
            ("scanner", 5, "LOW", None),
            ("scanner", -1, "LOW", Some("no time in the past")),
        ] {
            let results =
                json!([{ "Vulnerabilities": [{ "VulnerabilityID": "CVE-1", "Severity": severity }] }]);
            let time = world.sh(&format!("date -ud '{days} days ago' +%FT%TZ"));
            let scan = json!({ "scanner": { "result": { "SchemaVersion": 2, "Results": results } }, "metadata": { "scanFinishedOn": time } });
            world.write("scan.json", scan.to_string());
            world.sh(&format!("signed attest {key} {format} --type vuln --predicate scan.json {image}"));
            match refusal {
                Some(reason) => world.refuses(&format!("inspect {name}"), reason),
                None => drop(world.sh(&format!("pull {name}"))),
            }
        }
    }
}

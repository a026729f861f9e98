//! Jobs for pushes that run over what is already stored.

use gossamer_tests::oci::digest;
use gossamer_tests::site::Site;
use serde_json::json;

use super::{CONFIG, CURL, HOST, LOOPBACK, core, mesh, plugin, project, push, runs_when};

/// Reports a clean scan that is as old as the file `age` says.
const TRIVY: &str = r#"#!/bin/sh
printf '{"scanner": {"result": {"SchemaVersion": 2}}, "metadata": {"scanFinishedOn": "%s"}}' \
    "$(date -u -d "$(cat "$(dirname "$0")/age")" +%FT%TZ)" >scan.json
"#;

/// Different images, with the tags 1 to `count`.
fn store(site: &Site, repository: &str, count: usize) {
    let config = json!({ "mediaType": "application/vnd.oci.image.config.v1+json", "digest": digest(b"{}"), "size": 2 });
    for number in 1..=count {
        let image = json!({ "schemaVersion": 2, "config": config, "layers": [], "annotations": { "number": number.to_string() } });
        site.write(format!("images/{number}"), image.to_string());
    }
    site.sh(&format!(
        "{CURL} -H 'Content-Type: application/octet-stream' -d '{{}}' '127.0.0.1:5000/v2/{repository}/blobs/uploads/?digest={}'
         {CURL} -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' -T 'images/[1-{count}]' 127.0.0.1:5000/v2/{repository}/manifests/",
        digest(b"{}")
    ));
}

/// Each wait is bounded, and a slow machine needs several.
fn until_swept(site: &Site, total: usize, state: &str) {
    let is = |condition: String| {
        site.eventually(&format!("gossamer job status --output json | jq -ne 'input.jobs[0].sweep | debug | {condition}' || ! sleep 1"))
    };
    (10..total).step_by(10).for_each(|count| is(format!(".ended >= {count}")));
    is(format!(".state == \"{state}\" and .ended == {total}"));
}

#[test]
fn a_sweep_finds_each_artifact_once_within_its_limits_although_the_plugin_is_killed() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    store(&site, "team/many", 70);
    store(&site, "hidden/app", 1);
    site.sh(&push(&site, "team/tags", 3));
    site.sh(&format!("{CURL} -X DELETE 127.0.0.1:5000/v2/team/many/manifests/2"));
    let on = json!({ "on": { "repositories": "**", "sweep": { "concurrency": 3 } } });
    let script = "until [ -e $TOP/go -o $GOSSAMER_REPOSITORY = team/fresh ]; do sleep 0.1; done; [ \"$GOSSAMER_TAG\" != 7 ]";
    project(&site, &[("check", on, script)]);
    let mut jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo; gossamer job sweep check");
    site.refuses("gossamer job sweep check", "is sweeping already");
    jobs.kill();
    let _jobs = plugin(&site, "jobs", "one", "");
    runs_when(&site, "length == 71");
    site.sh(&push(&site, "team/fresh", 1));
    runs_when(&site, "any(.state == \"success\") and (map(select(.state == \"running\")) | length == 3)");
    let queued = site.sh(r#"jq -r 'map(select(.state == "waiting").push | select(.repository == "team/many" and .tag != "7"))[0].digest' runs.json"#);
    site.sh(&format!("{CURL} -X DELETE 127.0.0.1:5000/v2/team/many/manifests/{queued}; touch go"));
    until_swept(&site, 71, "failed");
    assert_eq!(site.sh("gossamer job runs --all | grep -c 'skipped.*was deleted'"), "1");
    let status = site.sh("gossamer job status");
    assert!(
        status.contains("71 of 71 runs have ended, 1 without success") && status.contains("may not pull: 1"),
        "{status}"
    );

    site.sh("rm go; gossamer job cancel $(gossamer job sweep check --output json | jq -r .id)");
    assert!(site.sh("gossamer job status").contains(": cancelled, "));
}

#[test]
fn the_example_renews_the_scans_that_the_policy_demands() {
    let total: usize = std::env::var("GOSSAMER_RUNS").map_or(3, |text| text.parse().unwrap());
    let Some((site, mut first)) = mesh(&["cosign"], "") else { return };
    store(&site, "team/app", total);
    site.write("tools/trivy", TRIVY);
    site.write(
        "drivers.toml",
        "secrets.SCANNER_KEY = { file = 'cosign.key', projects = ['*'] }\nsecrets.SCANNER_PASSWORD = { file = 'password', projects = ['*'] }",
    );
    site.sh(&format!(
        "chmod +x tools/trivy; COSIGN_PASSWORD=$(cat password) cosign generate-key-pair; cp -r {CONFIG}/trivy scans
         sed -i 's/^trivy image/& --severity CRITICAL/' scans/scan/assets/main.sh; sed -i s/168h/156h/ scans/scan/job.yaml
         echo \"  environment: {{ PATH: '$PWD/tools:$PATH', HOME: '$PWD/tools' }}\" >>scans/optimus-plugin-script.yaml"
    ));
    assert!(first.stop().success());
    let admission =
        format!("admission = {{ policy = '{CONFIG}/../policies/scans.rego', keys.scanner = 'cosign.pub' }}");
    let _core = core(&site, HOST, &format!("{LOOPBACK}{admission}"));
    let variables = "GOSSAMER_DRIVERS=drivers.toml GOSSAMER_JOBS_EXPOSE=$PWD:$(dirname $(which cosign))";
    let _jobs = plugin(&site, "jobs", "one", variables);
    let pulls = |text: &str| {
        site.sh(&format!("curl -s -u bob:a-long-password '127.0.0.1:5000/v2/team/app/manifests/[1-{total}]' -w '\\n' | grep -c '{text}'"))
    };
    assert_eq!(pulls("it has not been scanned"), total.to_string());

    assert!(
        site.sh("echo 8 days ago >tools/age; gossamer job deploy scans 2>&1").contains("begins a sweep now")
    );
    until_swept(&site, total, "success");
    assert_eq!(pulls("more than a week old"), total.to_string());

    let id = "gossamer job status --output json | jq -r '.jobs[0].sweep.id'";
    let old = site.sh(id);
    site.sh("echo now >tools/age; sed -i 's/156h/1s/' scans/scan/job.yaml; gossamer job deploy scans");
    site.eventually(&format!("{id} | grep -v {old}"));
    site.sh("sed -i '/sweep:/d' scans/scan/job.yaml; gossamer job deploy scans");
    until_swept(&site, total, "success");
    assert_eq!(pulls("schemaVersion"), total.to_string());
}

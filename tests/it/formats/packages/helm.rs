//! helm with a private repository, and with charts on nginx and in an OCI registry as its upstream.

use gossamer_test_stores::packages::chart;

use super::advisories::{Case, assert_guarded, or_request};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{URL, World, blocks};

const OWN_CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/helm");

/// The upstream has `database` 1.0.0.
fn world() -> Option<World> {
    let world = World::new(&["nginx", "helm", "gpg"])?.with_packages("", &["helm"]);
    world.write("www/charts/database-1.0.0.tgz", chart("database", "1.0.0", "old"));
    world.sh("helm repo index www/charts; sed -i 's/created: \"..../created: \"2020/' www/charts/index.yaml");
    Some(world)
}

/// A script that downloads these charts from `$url`.
fn build(names: &str) -> String {
    format!(
        "rm -rf .cache/helm .config/helm; id=$(gossamer setup helm/$(basename $url) --output json | jq -r .id)
        helm repo update $id; for name in {names}; do helm pull $id/$name; done"
    )
}

#[test]
fn helm_verifies_own_charts_and_those_that_an_upstream_has_elsewhere() {
    let Some(world) = world() else { return };
    world.sh("gpg --batch --passphrase '' --quick-generate-key release rsa2048 sign never
        gpg --export >pubring.gpg; gpg --export-secret-keys >secring.gpg; gpgconf --kill gpg-agent");
    let said = world.sh(&blocks("formats/helm", "sh"));
    assert!(
        said.contains("Chart Hash Verified") && world.path("web/charts/database-1.0.0.tgz").exists(),
        "{said}"
    );

    // From here on, helm has the settings by hand.
    world
        .sh(&format!("rm .netrc .config/helm/repositories.yaml\n{}", blocks("reference/formats/helm", "sh")));
    let said = world.sh("helm repo add inline https://token:$TOKEN@registry.example.org/artifacts/helm/shop
        helm install web inline/web --verify --keyring pubring.gpg --dry-run=client");
    assert!(said.contains("helm.sh/chart: web-0.2.0"), "{said}");

    let sign = "helm package --sign --key release --keyring secring.gpg";
    let upload =
        "curl -sS --fail-with-body -u ada:$TOKEN https://registry.example.org/artifacts/helm/shop/ -T";
    world.refuses(&format!("{sign} web; {upload} web-0.1.0.tgz.prov"), "signs another build");

    world.sh(&format!(
        "{sign} {OWN_CHART} --version 1.0.0; {sign} {OWN_CHART} --version 2.0.0+b
        echo $TOKEN | helm registry login registry.example.org --username ada --password-stdin
        helm push gossamer-2.0.0+b.tgz oci://registry.example.org/public
        GOSSAMER_TOKEN_FILE=admin.token gossamer repo set public/gossamer --readers anonymous
        gossamer repo set helm/shop --minimum-age 0 --refresh 0s; mv gossamer-1.0.0.* www"
    ));
    world.write(
        "www/charts/index.yaml",
        "apiVersion: v1\nentries:\n database: [{name: database, version: 2.0.0, urls: [absent]}]\n gossamer:
        - {name: gossamer, version: 1.0.0, urls: [../gossamer-1.0.0.tgz]}
        - {name: gossamer, version: 2.0.0+b, urls: ['oci://registry.example.org/public/gossamer:2.0.0+b']}",
    );
    world.eventually("helm repo update shop; helm search repo shop | grep shop/gossamer");
    let pull = "rm -rf .cache/helm/content; helm repo update shop; helm pull shop/database --version 1.0.0
        for version in 1.0.0 2.0.0+b; do helm pull shop/gossamer --version $version --verify --keyring pubring.gpg; done";
    assert_eq!(world.sh(pull).matches("Chart Hash Verified").count(), 2);
    world.sh(&format!("gossamer repo set helm/shop --offline; gossamer setup helm/shop; {pull}"));
}

#[test]
fn a_version_that_is_listed_for_being_stored_outlasts_a_clean_up_and_goes_with_a_purge() {
    let Some(world) = world() else { return };
    world.write("www/charts/database-2.0.0.tgz", chart("database", "2.0.0", "new"));
    let get = format!("curl -fsS -u ada:$TOKEN {URL}/artifacts/helm/cache");
    let versions =
        || world.sh(&format!("{get}/index.yaml | grep -o 'database-[0-9.]*tgz' | sort -u | xargs"));
    world.sh(&format!(
        "helm repo index www/charts
        gossamer repo set helm/cache --upstream https://mirror.example.org/charts --refresh 0s --minimum-age 0
        for version in 1 2; do {get}/charts/database-$version.0.0.tgz -O; done
        rm www/charts/database-1.0.0.tgz; helm repo index www/charts
        gossamer repo set helm/cache --refresh 1h"
    ));
    assert_eq!(versions(), "database-1.0.0.tgz database-2.0.0.tgz");
    world.sh("gossamer repo keep helm/cache 1 --only fetched --yes");
    assert_eq!(versions(), "database-1.0.0.tgz database-2.0.0.tgz");
    world.sh("gossamer package purge helm/cache database");
    assert_eq!(versions(), "database-2.0.0.tgz");
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    assert_outlasted(&world, "helm", "charts", "", &build("database"));
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let publish = "helm create $name; helm package $name; curl -fsS -u ada:$TOKEN -T $name-0.1.0.tgz $url/";
    assert_builds(&world, "helm", "", publish, &build("own bought free"));
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["1.9.0", "1.10.0"];
    let publish = "helm create bad; helm package bad --version $version; curl -fsS -u ada:$TOKEN -T bad-$version.tgz $url/";
    let install = "helm pull bad --version $version --repo $url --username token --password $TOKEN";
    let install = &or_request("charts/bad-$version.tgz", install);
    assert_guarded(
        &world,
        &Case {
            format: "helm",
            ecosystem: "Charts",
            package: "bad",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}

//! cargo with a private repository, and with a sparse index on nginx as its upstream.

use std::path::Path;

use gossamer_test_stores::packages;
use serde_json::json;

use super::advisories::{Case, assert_guarded, or_request};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{URL, World, blocks};

const TEAM: &str = "/artifacts/cargo/shop";
const MIRROR: &str = "sparse+https://mirror.example.org/index/";
const REGISTRY_AT_URL: &str =
    "export CARGO_REGISTRIES_ONE_INDEX=sparse+$url/index/ CARGO_REGISTRIES_ONE_TOKEN=$TOKEN
    export CARGO_REGISTRIES_ONE_CREDENTIAL_PROVIDER=cargo:token";
const OLD: &str = "2020-01-02T03:04:05Z";

/// The upstream has `other` 1.0.0, and the page's commands have run.
fn world() -> Option<World> {
    let world = World::new(&["nginx"])?.with_packages("", &["cargo"]);
    // rustup's proxies would look for a toolchain in the world's home.
    let toolchain = Path::new(env!("CARGO")).parent().unwrap().display();
    world.sh(&format!(
        "echo 'export PATH={toolchain}:$PATH CARGO_HTTP_CAINFO=$HOME/ca.crt CARGO_NET_RETRY=0 CARGO_REGISTRIES_MIRROR_INDEX={MIRROR}' >>env"
    ));
    let config = json!({"dl": "https://mirror.example.org/files/{crate}-{version}.crate", "api": "https://mirror.example.org"});
    world.write("www/index/config.json", config.to_string());
    mirror(&world, "other", "1.0.0", OLD);
    assert!(world.sh(&blocks("formats/cargo", "sh")).contains(r#"acme-text = "0.1.0""#));
    assert!(world.read("mirror.log").contains("other-1.0.0.crate"));
    Some(world)
}

/// Writes a library into `NAME-VERSION`.
fn source(world: &World, name: &str, version: &str, more: &str) {
    let manifest = format!("[package]\nname = '{name}'\nversion = '{version}'\nedition = '2021'\n{more}");
    world.write(format!("{name}-{version}/Cargo.toml"), manifest);
    world.write(format!("{name}-{version}/src/lib.rs"), "");
}

fn publish(directory: &str) -> String {
    format!("cd {directory}; cargo publish --registry shop --no-verify")
}

fn index(name: &str) -> String {
    format!("index/{}/{}/{name}", &name[..2], &name[2..4]).to_lowercase()
}

fn download(name: &str, version: &str) -> String {
    format!("{TEAM}/api/v1/crates/{name}/{version}/download")
}

/// Adds a version to the upstream.
fn mirror(world: &World, name: &str, version: &str, time: &str) {
    source(world, name, version, "");
    let sum = world.sh(&format!(
        "mkdir -p www/files; tar -cz {name}-{version} | tee www/files/{name}-{version}.crate | sha256sum"
    ));
    let line = json!({
        "name": name, "vers": version, "deps": [], "features": {}, "cksum": &sum[..64], "yanked": false,
        "rust_version": "1.60", "pubtime": time,
    });
    world.sh(&format!("file=www/{}; mkdir -p $(dirname $file); echo '{line}' >>$file", index(name)));
}

/// A script in a project, with nothing in cargo's cache.
fn cold(directory: &str, script: &str) -> String {
    format!("rm -rf .cargo/registry; cd {directory}; {script}")
}

#[test]
fn cargo_gets_public_crates_and_publishes_builds_searches_and_yanks_its_own() {
    let Some(world) = world() else { return };
    world.sh("gossamer repo set cargo/shop --refresh 0s");
    // From here on, cargo has the settings by hand.
    world.sh("rm .cargo/*.toml; sed -i s/shop-registry-example-org/shop/ app/Cargo.toml");
    world.sh(&blocks("reference/formats/cargo", "sh"));
    a_young_version_in_a_lock_file_is_withheld(&world);
    public_crates_are_fetched_also_in_an_outage(&world);
    own_crates_are_published_built_found_and_yanked(&world);
    a_crate_is_dropped_under_the_spelling_of_its_author(&world);
    rights_are_checked(&world);
}

fn a_crate_is_dropped_under_the_spelling_of_its_author(world: &World) {
    source(world, "Acme_Leak", "1.0.0", "");
    world.sh(&publish("Acme_Leak-1.0.0"));
    world.sh("gossamer package delete cargo/shop Acme_Leak@1.0.0 --forever");
    let deleted = world.sh("gossamer repo undo cargo/shop");
    assert!(!deleted.to_lowercase().contains("leak"), "{deleted}");
}

fn own_crates_are_published_built_found_and_yanked(world: &World) {
    mirror(world, "foreign", "1.0.0", OLD);
    let more = "description = 'Parses größere files'
        [dependencies]
        text = { package = 'acme-text', version = '0.1', registry = 'shop', optional = true }
        foreign = { version = '1', registry = 'mirror' }
        other = '1'
        [features]
        words = ['dep:text']";
    source(world, "Acme_Parser", "1.0.0+a", more);
    world.write("Acme_Parser-1.0.0+a/src/lib.rs", "pub use {foreign, other, text::add};");
    world.sh(&publish("Acme_Parser-1.0.0+a"));
    world.write("app/src/main.rs", "fn main() { Acme_Parser::add(1, 2); }");
    world.sh(&cold("app", "cargo add --registry shop Acme_Parser -F words; cargo check"));
    assert!(world.read("app/Cargo.lock").contains(MIRROR));
    let found = world.sh("cargo search --registry shop files parses");
    assert!(
        found.contains(r#"Acme_Parser = "1.0.0+a""#)
            && found.contains("größere")
            && !found.contains("acme-text"),
        "{found}"
    );

    world.sh("cargo yank --registry shop Acme_Parser@1.0.0+a");
    world.sh(&cold("app", "cargo fetch --locked"));
    world.refuses("cd app; cargo generate-lockfile", "yanked");
    world.refuses("cargo yank --registry shop other@1.0.0", "not published in this repository");
    assert_eq!(world.sh("cargo owner --registry shop --list acme-text"), "");
    world.refuses("cargo owner --registry shop --add bob acme-text", "crates have no owners here");

    source(world, "acme-parser", "2.0.0", "");
    world.refuses(&publish("acme-parser-2.0.0"), "another spelling of the crate Acme_Parser");
    // cargo finds these in the index, and does not send them.
    for (version, cause) in [("1.0.0+b", "differs only in its build metadata"), ("1.0.0+a", "error: 409")] {
        let archive = packages::crate_archive("Acme_Parser", version, "other content");
        world.write("body", packages::cargo_publish("Acme_Parser", version, &archive));
        let upload = format!("curl -sS --fail-with-body -u x:$TOKEN -T body {URL}{TEAM}/api/v1/crates/new");
        world.refuses(&upload, cause);
    }
    world.sh("gossamer repo promote cargo/shop cargo/live acme_parser; gossamer repo snapshot cargo/live cargo/frozen");
    let lines =
        |repository: &str| world.get(&format!("/artifacts/cargo/{repository}/{}", index("acme_parser")));
    assert_eq!(lines("frozen"), lines("shop"));

    world.sh("gossamer package delete cargo/shop acme_parser --forget");
    world.sh(&publish("acme-parser-2.0.0"));
    let undo = "gossamer repo undo cargo/shop 'acme*@1.0.0*'";
    world.refuses(undo, "another spelling of the crate acme-parser");
    world.sh(&format!("gossamer package delete cargo/shop acme_parser --forget; {undo}"));
}

fn rights_are_checked(world: &World) {
    for path in [format!("{TEAM}/index/config.json"), download("acme-text", "0.1.0")] {
        let answer = world.sh(&format!("curl -si https://registry.example.org{path}")).to_lowercase();
        assert!(answer.starts_with("http/1.1 401") && answer.contains("www-authenticate: cargo"), "{answer}");
    }
    world.refuses(&cold("app", "CARGO_REGISTRIES_SHOP_TOKEN=wrong cargo fetch"), "credentials are not valid");
    world.sh("gossamer login --user ada --password-file password
        gossamer access-token create reader --repositories '**' --rights pull >reader");
    let reader = "export CARGO_REGISTRIES_SHOP_TOKEN=$(cat ~/reader)";
    world.sh(&cold("app", &format!("{reader}; cargo fetch --locked")));
    world.refuses(&format!("{reader}; cargo yank --registry shop acme-text@0.1.0"), "status 403");
    source(world, "acme-text", "0.2.0", "");
    world.refuses(&format!("{reader}; {}", publish("acme-text-0.2.0")), "status 403");
}

fn a_young_version_in_a_lock_file_is_withheld(world: &World) {
    mirror(world, "other", "1.4.0", &world.sh("date -u +%FT%TZ"));
    world.sh("gossamer repo set cargo/shop --age-exception other@1.4.0; cd app; cargo update");
    assert!(world.read("app/Cargo.lock").contains("1.4.0"));
    world.sh("gossamer repo set cargo/shop --remove --age-exception other@1.4.0");
    world.refuses("cd app; cargo fetch --locked", "minimum age");
    world.sh("cd app; cargo update; cargo fetch");
}

fn public_crates_are_fetched_also_in_an_outage(world: &World) {
    mirror(world, "Mixed", "2.0.0+a", OLD);
    world.sh("cd app; cargo add Mixed; cargo fetch; gossamer repo set cargo/shop --merge mixed");
    let fork = packages::crate_archive("Mixed", "2.0.0+fork", "other content");
    world.write("body", packages::cargo_publish("Mixed", "2.0.0+fork", &fork));
    let upload = format!("curl -sS --fail-with-body -u x:$TOKEN -T body {URL}{TEAM}/api/v1/crates/new");
    world.refuses(&upload, "replaces the upstream's version");
    source(world, "unreserved", "1.0.0", "");
    source(world, "acme_secret", "9.0.0", "");

    world.sh("touch www/down");
    world.sh(&cold("app", "cargo fetch --locked"));
    // cargo asks for a name before it publishes it.
    world.refuses(&publish("unreserved-1.0.0"), "upstream");
    world.sh(&publish("acme_secret-9.0.0"));
    world.sh(&format!("rm www/down; {}", publish("unreserved-1.0.0")));
    assert!(!world.read("mirror.log").contains("acme"));
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    source(&world, "built", "1.0.0", "[dependencies]\nother = { version = '1', registry = 'cache' }");
    let build = "rm -rf .cargo/registry; cd built-1.0.0; rm -rf Cargo.lock target
        export CARGO_REGISTRIES_CACHE_INDEX=sparse+$url/index/ CARGO_REGISTRIES_CACHE_TOKEN=$TOKEN
        CARGO_REGISTRIES_CACHE_CREDENTIAL_PROVIDER=cargo:token cargo build";
    assert_outlasted(&world, "cargo", "index/", "", build);
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let needs = ["own", "bought", "free"].map(|name| {
        source(&world, name, "1.0.0", "");
        format!("{name} = {{ version = '1', registry = 'one' }}\n")
    });
    source(&world, "built", "1.0.0", &format!("[dependencies]\n{}", needs.concat()));
    let publish = format!("{REGISTRY_AT_URL}; cd $name-1.0.0; cargo publish --registry one --no-verify");
    let build = cold("built-1.0.0", &format!("{REGISTRY_AT_URL}; rm -rf Cargo.lock target; cargo build"));
    assert_builds(&world, "cargo", "index/", &publish, &build);
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["1.9.0", "1.10.0"];
    for version in versions {
        source(&world, "Bad_Crate", version, "");
        source(
            &world,
            "built",
            version,
            &format!("[dependencies]\nBad_Crate = {{ version = '={version}', registry = 'one' }}"),
        );
    }
    let publish =
        &format!("{REGISTRY_AT_URL}; cd Bad_Crate-$version; cargo publish --registry one --no-verify");
    let install = &cold("built-$version", &format!("{REGISTRY_AT_URL}; cargo fetch"));
    let install = &or_request("api/v1/crates/Bad_Crate/$version/download", install);
    assert_guarded(
        &world,
        &Case {
            format: "cargo",
            ecosystem: "crates.io",
            package: "Bad_Crate",
            versions,
            index: "index/",
            publish,
            install,
            shows_reason: true,
        },
    );
}

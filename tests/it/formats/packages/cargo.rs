//! cargo with a private repository, and with a sparse index on nginx as its upstream.

use std::path::Path;

use serde_json::{Value, json};

use super::{World, blocks};

const TEAM: &str = "/artifacts/cargo/team";
const MIRROR: &str = "sparse+https://mirror.example.org/index/";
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
    mirror(&world, "other", "1.0.0", Some(OLD));
    assert!(world.sh(&blocks("formats/cargo", "sh")).contains(r#"acme-text = "0.1.0""#));
    Some(world)
}

/// Writes a library into `NAME-VERSION`.
fn source(world: &World, name: &str, version: &str, more: &str) {
    let manifest = format!("[package]\nname = '{name}'\nversion = '{version}'\nedition = '2021'\n{more}");
    world.write(format!("{name}-{version}/Cargo.toml"), manifest);
    world.write(format!("{name}-{version}/src/lib.rs"), "");
}

fn publish(directory: &str) -> String {
    format!("cd {directory}; cargo publish --registry team --no-verify")
}

fn index(name: &str) -> String {
    format!("index/{}/{}/{name}", &name[..2], &name[2..4]).to_lowercase()
}

fn download(name: &str, version: &str) -> String {
    format!("{TEAM}/api/v1/crates/{name}/{version}/download")
}

/// Adds a version to the upstream.
fn mirror(world: &World, name: &str, version: &str, time: Option<&str>) {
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

fn versions(world: &World, name: &str) -> Vec<Value> {
    let lines = world.get(&format!("{TEAM}/{}", index(name)));
    lines.lines().map(|line| line.parse::<Value>().unwrap()["vers"].take()).collect()
}

/// A script in a project, with nothing in cargo's cache.
fn cold(directory: &str, script: &str) -> String {
    format!("rm -rf .cargo/registry; cd {directory}; {script}")
}

#[test]
fn cargo_publishes_builds_searches_and_yanks() {
    let Some(world) = world() else { return };
    mirror(&world, "foreign", "1.0.0", Some(OLD));
    let more = "description = 'Parses größere files'
        [dependencies]
        text = { package = 'acme-text', version = '0.1', registry = 'team', optional = true }
        foreign = { version = '1', registry = 'mirror' }
        other = '1'
        [features]
        words = ['dep:text']";
    source(&world, "Acme_Parser", "1.0.0+a", more);
    world.write("Acme_Parser-1.0.0+a/src/lib.rs", "pub use {foreign, other, text::add};");
    world.sh(&publish("Acme_Parser-1.0.0+a"));
    world.write("app/src/main.rs", "fn main() { Acme_Parser::add(1, 2); }");
    world.sh(&cold("app", "cargo add --registry team Acme_Parser -F words; cargo check"));
    assert!(world.read("app/Cargo.lock").contains(MIRROR));
    let found = world.sh("cargo search --registry team files parses");
    assert!(
        found.contains(r#"Acme_Parser = "1.0.0+a""#)
            && found.contains("größere")
            && !found.contains("acme-text"),
        "{found}"
    );

    world.sh("cargo yank --registry team Acme_Parser@1.0.0+a");
    world.sh(&cold("app", "cargo fetch --locked"));
    world.refuses("cd app; cargo generate-lockfile", "yanked");
    world.refuses("cargo yank --registry team other@1.0.0", "not published in this repository");
    assert_eq!(world.sh("cargo owner --registry team --list acme-text"), "");
    world.refuses("cargo owner --registry team --add bob acme-text", "crates have no owners here");

    for (name, version, cause) in [
        ("acme-parser", "2.0.0", "another spelling of the crate Acme_Parser"),
        ("Acme_Parser", "1.0.0+b", "differs only in its build metadata"),
        ("Acme_Parser", "1.0.0+a", "status 409"),
    ] {
        source(&world, name, version, "");
        world.refuses(&publish(&format!("{name}-{version}")), cause);
    }
    world.sh("gossamer repo promote cargo/team cargo/live acme_parser; gossamer repo snapshot cargo/live cargo/frozen");
    let lines =
        |repository: &str| world.get(&format!("/artifacts/cargo/{repository}/{}", index("acme_parser")));
    assert_eq!(lines("frozen"), lines("team"));
    rights_are_checked(&world);
    bad_archives_leave_nothing(&world);
}

fn rights_are_checked(world: &World) {
    for path in [format!("{TEAM}/index/config.json"), download("acme-text", "0.1.0")] {
        let answer = world.sh(&format!("curl -si https://registry.example.org{path}")).to_lowercase();
        assert!(answer.starts_with("http/1.1 401") && answer.contains("www-authenticate: cargo"), "{answer}");
    }
    world.refuses(&cold("app", "CARGO_REGISTRIES_TEAM_TOKEN=wrong cargo fetch"), "credentials are not valid");
    world.sh("gossamer login --user ada --password-file password
        gossamer access-token create reader --repositories '**' --rights pull >reader");
    let reader = "export CARGO_REGISTRIES_TEAM_TOKEN=$(cat ~/reader)";
    world.sh(&cold("app", &format!("{reader}; cargo fetch --locked")));
    world.refuses(&format!("{reader}; cargo yank --registry team acme-text@0.1.0"), "status 403");
    source(world, "acme-text", "0.2.0", "");
    world.refuses(&format!("{reader}; {}", publish("acme-text-0.2.0")), "status 403");
}

/// cargo packs its archives itself, so curl sends these. The reason is where cargo has shown the others.
fn bad_archives_leave_nothing(world: &World) {
    source(world, "broken", "1.0.0", "");
    for (script, cause) in [
        ("tar -cz broken-1.0.0 | head -c -9", "cut off"),
        ("tar -cz other-1.0.0 --transform s/other/broken/", "Cargo.toml is that of other 1.0.0"),
        (
            "tar -cz broken-1.0.0; head -c 8M /dev/zero | gzip >zeros; for _ in $(seq 25); do cat zeros; done",
            "inflates too much",
        ),
    ] {
        world.sh(&format!("({script}) >archive"));
        let parts = [
            br#"{"name": "broken", "vers": "1.0.0"}"#.to_vec(),
            std::fs::read(world.path("archive")).unwrap(),
        ];
        world.write(
            "body",
            parts.map(|part| [(part.len() as u32).to_le_bytes().to_vec(), part].concat()).concat(),
        );
        let said = world.sh(&format!(
            "curl -sT body -H \"Authorization: $TOKEN\" https://registry.example.org{TEAM}/api/v1/crates/new | jq -r '.errors[0].detail'"
        ));
        assert!(said.contains(cause), "{said}");
    }
    assert_eq!(world.status("", &format!("{TEAM}/{}", index("broken"))), "404");
}

#[test]
fn cargo_gets_public_crates_through_the_repository() {
    let Some(world) = world() else { return };
    world.sh("gossamer repo set cargo/team --refresh 0s");
    let upstream = format!("www/{}", index("other"));
    mirror(&world, "other", "1.1.0", Some(OLD));
    world.sh(&format!("sed -i 1s/false/true/ {upstream}"));
    assert_eq!(world.get(&format!("{TEAM}/{}", index("other"))), world.read(&upstream).trim());
    let log = world.read("mirror.log");
    assert!(log.lines().all(|line| line.contains("\"gossamer") && !line.contains("/api/")), "{log}");

    young_versions_are_withheld(&world);
    an_index_may_be_on_another_host_whose_api_refuses(&world);
    own_names_stay_here(&world);

    mirror(&world, "Changed", "1.0.0+a", Some(OLD));
    world.sh("cp www/files/other-1.0.0.crate www/files/Changed-1.0.0+a.crate");
    assert_eq!(world.status("", &download("Changed", "1.0.0+a")), "502");
    mirror(&world, "Changed", "2.0.0+a", Some(OLD));
    world.sh("cd app; cargo add Changed; cargo fetch");
    assert_eq!(world.status("", &format!("{TEAM}/{}", index("missing"))), "404");

    for failure in [format!("echo '<html>' | tee {upstream} {upstream}s"), "touch www/down".into()] {
        world.sh(&failure);
        world.sh(&cold("app", "cargo fetch --locked"));
        let status = world.status("", &format!("{TEAM}/{}", index("others")));
        assert!(status == "502" || status == "503", "{status}");
    }
    source(&world, "unreserved", "1.0.0", "");
    world.refuses(&publish("unreserved-1.0.0"), "upstream");
    world.sh(&publish("acme_secret-9.0.0"));
}

fn young_versions_are_withheld(world: &World) {
    mirror(world, "other", "1.2.0", None);
    mirror(world, "other", "1.3.0", None);
    mirror(world, "other", "1.4.0", Some(&world.sh("date -u +%FT%TZ")));
    world.write(
        "www/api/v1/crates/other/versions",
        json!({"versions": [{"num": "1.2.0", "created_at": OLD}]}).to_string(),
    );
    assert_eq!(versions(world, "other"), ["1.0.0", "1.1.0", "1.2.0"]);
    assert_eq!(world.status("", &download("other", "1.4.0")), "403");
    world.sh("gossamer repo set cargo/team --age-exception other@1.4.0; cd app; cargo update");
    assert!(world.read("app/Cargo.lock").contains("1.4.0"));
    world.sh("gossamer repo set cargo/team --remove --age-exception other@1.4.0");
    world.refuses("cd app; cargo fetch --locked", "minimum age");
    world.sh("cd app; cargo update; cargo fetch");
}

fn own_names_stay_here(world: &World) {
    source(world, "in-house", "1.0.0", "");
    world.sh(&publish("in-house-1.0.0"));
    assert!(!world.read("mirror.log").contains("acme"));
    // cargo has asked for the name before it published it.
    world.sh(": >mirror.log");
    for name in ["in-house", "In_House", "acme_secret"] {
        mirror(world, name, "9.0.0", Some(OLD));
        assert_eq!(world.status("", &download(name, "9.0.0")), "404");
    }
    assert_eq!(versions(world, "in-house"), ["1.0.0"]);
    for name in ["in_house", "acme_secret"] {
        assert_eq!(world.status("", &format!("{TEAM}/{}", index(name))), "404");
    }
    assert_eq!(world.read("mirror.log"), "");
    world.sh("gossamer repo set cargo/team --merge in_house");
    assert_eq!(versions(world, "in-house"), ["1.0.0", "9.0.0"]);
}

fn an_index_may_be_on_another_host_whose_api_refuses(world: &World) {
    let config = world
        .read("www/index/config.json")
        .replace("https://mirror.example.org\"", "http://127.0.0.1:8000\"");
    let server = format!(
        "server {{ listen 127.0.0.1:8000; root www; location /api {{ return 403; }}
        location /index/config.json {{ return 200 '{config}'; }} }}"
    );
    world.sh("rm nginx.pid");
    let _nginx = world.nginx(super::HOST, &server);
    world.sh("gossamer repo set cargo/split --upstream http://127.0.0.1:8000/index --minimum-age 3d");
    let status = |version| world.status("", &download("other", version).replace("team", "split"));
    assert_eq!(["1.0.0", "1.3.0"].map(status), ["200", "403"]);
}

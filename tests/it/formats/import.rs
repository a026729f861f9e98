//! `gossamer import`, from docker-registry and from another mesh.

mod lists;

use gossamer_tests::rpms::{Packager, Rpm};

use super::{CORE, HOST, UNRELIABLE, World};
use crate::registry::image_layout;

/// An open core beside the first one.
pub(super) const SECOND: &str = "mesh = 'second'\ndata = 'second'\nlisten = '127.0.0.1:6000'\nmesh_listen = '127.0.0.1:6001'\n\
    cluster.listen = '127.0.0.1:6002'\naccess.mode = 'open'\n";

#[test]
fn an_import_continues_where_it_failed_and_replaces_a_tag_only_on_request() {
    let Some(world) = World::new(&["docker-registry", "skopeo", "crane"]) else { return };
    let _registry = world.registry("");
    let world = world.with_core("", &[]);
    (1..=3).for_each(|layers| image_layout(&world.path(format!("image-{layers}")), layers));
    world.sh("for n in 1 2 3; do skopeo copy --preserve-digests oci:image-$n:latest docker://registry.example.org/team/app:$n; done
        crane index append -t registry.example.org/team/both:all -m registry.example.org/team/app:1 -m registry.example.org/team/app:2
        for n in $(seq 110); do crane copy registry.example.org/team/app:1 registry.example.org/many/r$n:1; done 2>/dev/null");
    let import = |options: &str| {
        format!(
            "gossamer import registry.example.org {options} --output json | jq -c '[.copied, .present, .kept]'"
        )
    };
    let last = "registry/docker/registry/v2/blobs/sha256/*/$(crane manifest registry.example.org/team/app:3 | jq -r '.layers[2].digest[7:]')/data";
    world.sh(&format!("ls {last} >last; cp $(cat last) good; printf x | dd of=$(cat last) conv=notrunc"));

    world.refuses("gossamer import registry.example.org team", "team/app:3");
    assert_eq!(world.sh(&format!("cp good $(cat last); {}", import(""))), "[111,3,[]]");
    world.sh("skopeo copy --all --src-tls-verify=false --src-creds bob:a-long-password docker://127.0.0.1:5000/team/both:all oci:pulled:all");

    world.sh("crane tag registry.example.org/team/app:3 1");
    assert_eq!(world.sh(&import("team/app")), r#"[0,2,["team/app:1"]]"#);
    world.refuses("gossamer import registry.example.org team/app", "--overwrite");
    world.refuses("gossamer import registry.example.org team/misspelt", "no such repository");
    assert_eq!(world.sh(&import("team/app --overwrite")), "[1,2,[]]");
    assert_eq!(
        world.get("/v2/team/app/manifests/1"),
        world.sh("crane manifest registry.example.org/team/app:3")
    );
}

#[test]
fn every_kind_of_manifest_arrives_and_so_do_referrers_that_came_later() {
    let Some(world) = World::new(&["oras"]) else { return };
    world.write("second.toml", SECOND);
    world.sh("mkdir second");
    let _source = world.listen("second", 6000, "gossamer core --config second.toml");
    let _upstream = world.unreliable("http://127.0.0.1:6000");
    let world = world.with_core("", &[]);
    world.write("env", world.read("env") + r#"
        app=127.0.0.1:6000/app oci=application/vnd.oci.image
        blob() { echo $1 >blob; oras blob push --plain-http --descriptor --media-type $1 $app blob; }
        put() { echo "{\"schemaVersion\":2,\"mediaType\":\"$oci.$2.v1+json\",$3}" | oras manifest push --plain-http --descriptor $app$1 -; }
        image() { put "$1" manifest "\"config\":$(blob example/$2),\"layers\":[$3]${4:+,\"subject\":$4}"; }
    "#);
    world.sh(r#"oras push --plain-http 127.0.0.1:6000/a:1 env
        put :cache index "\"manifests\":[$(blob $oci.layer.v1.tar | tee -a blobs)]"
        image :foreign foreign "$(blob $oci.layer.nondistributable.v1.tar | tee -a blobs)"
        put :index index "\"manifests\":[$(image '' platform | tee platform)]"
        image :about report '' "$(image '' untagged | tee -a manifests)"
        printf '{"schemaVersion":2,"manifests":[]}' >long; long=sha512:$(sha512sum <long | cut -c-128); echo "{\"digest\":\"$long\"}" >>manifests
        curl -fsS -T long -H "Content-Type: $oci.index.v1+json" "127.0.0.1:6000/v2/app/manifests/$long?tag=long""#);
    let import = format!("gossamer import {UNRELIABLE}");
    world.write("rules", "/a/referrers/ 404");
    world.sh(&format!(r#"{import}; image '' signature '' "$(cat platform)" >>manifests; {import}
        for kind in blobs manifests; do for digest in $(jq -r .digest $kind); do curl -fsS {CORE}/v2/app/$kind/$digest; done; done"#));
    world.write("rules", "/app/referrers/ 403");
    world.refuses(&import, "403 Forbidden for its referrers");
    world.write("rules", "/app/tags/ 404");
    world.refuses(&import, "not that of a registry");
}

#[test]
fn keys_mirrors_snapshots_and_referrers_arrive() {
    let Some(world) = World::new(&["dnf", "createrepo_c", "oras"]) else { return };
    let Some(packager) = Packager::find(&world.path("packager")) else { return };
    let world = world.with_web().with_core("", &["yum", "mirror", "static"]);
    let dev = "unshare --pid --fork --mount-proc --kill-child gossamer dev --listen 127.0.0.1:6000 --instances 1 --plugins yum,mirror,static";
    let source = world.listen("source", 6000, dev);
    let signed = packager.sign(Rpm::new("a", "1.0"));
    world.write(signed.file(), signed.content);
    world.write("key.asc", packager.public_key());
    world.rpm("www/epel", "b", "1.0");
    world.until(HOST, "gossamer --address 127.0.0.1:6000 mesh plugins --output json | jq -ne 'input | [.plugins[].instances[].state] == [\"admitted\", \"admitted\", \"admitted\"]'");
    world.sh("export GOSSAMER_ADDRESS=127.0.0.1:6000; createrepo_c www/epel
        gossamer repo set yum/own --option gpg_key=$(base64 -w0 key.asc); gossamer push yum --repo own a-*.rpm; gossamer repo snapshot yum/own yum/then
        gossamer repo set yum/epel --upstream https://mirror.example.org/epel; gossamer yum sync epel
        gossamer repo set mirror/tree --upstream https://mirror.example.org/; gossamer mirror sync tree
        oras push --plain-http 127.0.0.1:6000/app:1 key.asc; oras attach --plain-http --artifact-type example/report 127.0.0.1:6000/app:1 env");

    // A user who could mark a repository as a snapshot could keep everyone from writing to it.
    world.refuses("gossamer import 127.0.0.1:6000", "only its plugin makes a snapshot");
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer import 127.0.0.1:6000");
    retention_deletes_nothing_in_silence(&world);
    drop(source);
    for (repository, package) in [("own", "a"), ("then", "a"), ("epel", "b")] {
        world.eventually(&format!("ROOT={repository} dnf -y --refresh --nogpgcheck --repofrompath=r,{CORE}/artifacts/yum/{repository}/repo install {package}"));
    }
    assert_eq!(
        world.get("/artifacts/yum/epel/repo/repodata/repomd.xml"),
        world.read("www/epel/repodata/repomd.xml").trim()
    );
    let api = format!("{CORE}/artifacts/yum/api/v1/repository");
    let ask = |call: &str| format!("curl -fsS '{api}/{call}?repository=artifacts/yum/epel'");
    world.eventually(&format!(
        "{} | jq -ne 'input | [.repository_packages[].name] == [\"b\"]'",
        ask("package:list")
    ));
    assert_eq!(world.sh(&format!("{} | jq -c .logs", ask("logs"))), "[]");
    world.refuses("gossamer push yum --repo own www/epel", "not signed");
    world.refuses("gossamer push yum --repo then a-*.rpm", "is a snapshot");
    assert_eq!(world.sh("gossamer yum sync epel >&2; gossamer mirror plan tree"), "");
    assert!(
        world
            .sh("oras discover --plain-http -u bob -p a-long-password 127.0.0.1:5000/app:1")
            .contains("example/report")
    );
}

fn retention_deletes_nothing_in_silence(world: &World) {
    world.sh("touch app-1.1 app-1.2 app-1.3; gossamer push static --repo ours app-1.1; gossamer push static --repo few app-1.3
        gossamer repo keep static/few 1; export GOSSAMER_ADDRESS=127.0.0.1:6000
        for name in ours few same; do gossamer push static --repo $name app-1.2 app-1.3; gossamer repo keep static/$name 2; done");
    let import = "gossamer import 127.0.0.1:6000";
    assert!(
        world
            .sh(&format!("{import} artifacts/static/ours artifacts/static/same 2>&1"))
            .contains("would delete app-1.1")
    );
    for (name, kept) in
        [("ours", r#"{"keep_versions":0}"#), ("same", r#"{"keep_versions":2,"keep":{"versions":2}}"#)]
    {
        let setting = world.get(&format!(
            "/artifacts/static/api/v1/repository/retention?repository=artifacts/static/{name}"
        ));
        assert_eq!(setting.parse::<serde_json::Value>().unwrap(), kept.parse::<serde_json::Value>().unwrap());
    }
    world.refuses(&format!("{import} artifacts/static/few"), "deletes app-1.2 here");
}

//! The pull-through cache, with podman in front of it and docker-registry behind it.

mod mirrors;
mod outages;

use gossamer_tests::oci::digest;
use rustix::process::Signal;

use super::manual::blocks;
use super::{CORE, World};
use crate::registry::image_layout;

const ACCEPT: &str = "-H 'Accept: application/vnd.oci.image.manifest.v1+json'";

fn world() -> Option<World> {
    let world = World::new(&["podman", "skopeo", "oras", "docker-registry"])?;
    (1..=3).for_each(|layers| image_layout(&world.path(format!("image-{layers}")), layers));
    Some(world)
}

fn push(world: &World, layers: u8, name: &str) {
    world.sh(&format!("skopeo copy --preserve-digests --dest-creds bob:a-long-password oci:image-{layers}:latest docker://registry.example.org/{name}"));
}

/// The number of layers that podman gets.
fn pull(world: &World, name: &str) -> String {
    world.sh(&format!("podman rmi -af >&2; podman image inspect $(podman pull -q --tls-verify=false --creds bob:a-long-password 127.0.0.1:5000/{name}) | jq '.[0].RootFS.Layers | length'"))
}

fn asked(world: &World, request: &str) -> usize {
    world.read("registry.log").matches(request).count()
}

#[test]
fn podman_pulls_through_the_cache_sees_tags_move_and_is_served_while_the_upstream_is_down() {
    let Some(world) = world() else { return };
    world.sh("echo bob:a-long-password >hub; echo a-long-password | gossamer user add bob --accounts accounts-there --scheme bcrypt --password-file /dev/stdin; cut -d: -f1,2 accounts-there | grep ^bob >htpasswd");
    let mut registry = world.registry("auth: { htpasswd: { realm: there, path: htpasswd } }");
    let settings = blocks("formats/image-cache", "toml")
        + "allow = ['127.0.0.1']\ntag_seconds = 0\ncredentials_file = 'hub'\n";
    let world = world.with_core(&settings, &[]);
    push(&world, 2, "library/alpine:3");
    world.sh(&format!("export REGISTRY_AUTH_FILE=auth.json; podman login --tls-verify=false -u bob -p a-long-password 127.0.0.1:5000\n{}", blocks("formats/image-cache", "sh")));
    assert_eq!(pull(&world, "hub/alpine:3"), "2");
    assert_eq!(
        [asked(&world, "GET /v2/library/alpine/blobs/"), asked(&world, "GET /v2/library/alpine/manifests/")],
        [3, 1]
    );

    push(&world, 3, "library/alpine:3");
    push(&world, 1, "library/alpine:unseen");
    assert_eq!(pull(&world, "hub/alpine:3"), "3");
    assert_eq!(world.get("/v2/hub/alpine/tags/list"), r#"{"name":"hub/alpine","tags":["3","unseen"]}"#);
    assert_eq!(world.status(ACCEPT, "/v2/hub/alpine/manifests/absent"), "404");
    assert_eq!(world.status("-X POST", "/v2/hub/alpine/blobs/uploads/"), "409");
    assert_eq!(
        world.sh("curl -so /dev/null -w '%{http_code}' 127.0.0.1:5000/v2/hub/secret/manifests/1"),
        "401"
    );
    assert_eq!(asked(&world, "secret"), 0);

    registry.signal(Signal::STOP);
    assert_eq!(pull(&world, "hub/alpine:3"), "3");
    registry.kill();
    assert_eq!(pull(&world, "hub/alpine:3"), "3");
    assert_eq!(world.get("/v2/hub/alpine/tags/list"), r#"{"name":"hub/alpine","tags":["3","unseen"]}"#);
    assert_eq!(world.status(ACCEPT, "/v2/hub/alpine/manifests/unseen"), "502");
}

#[test]
fn many_clients_share_one_fetch_which_they_get_while_it_lasts_and_never_whole_if_it_is_wrong() {
    let Some(world) = World::new(&[]) else { return };
    let content = "layer".repeat(200_000);
    let (good, wrong) = (digest(content.as_bytes()), digest(b"something else"));
    world.write("content", &content);
    // It sends the second half once the test has seen the first.
    world.write("upstream", "read -r request; echo \"$request\" >>asked; sed -n '/^.$/q'; printf 'HTTP/1.1 200 OK\\r\\nConnection: close\\r\\nContent-Length: 1000000\\r\\n\\r\\n'
        head -c 500000 content; until [ -e go ]; do sleep 0.1; done; tail -c 500000 content");
    let _upstream = world.listen("upstream", 8000, "socat tcp-listen:8000,reuseaddr,fork exec:'sh upstream'");
    let world = world.with_core("caches = [{ prefix = 'hub', url = 'http://127.0.0.1:8000' }]", &[]);

    world.sh(&format!(
        "for n in 1 2 3 4 5 6; do curl -fsN -m 90 -o got-$n {CORE}/v2/hub/app/blobs/{good} & done
        timeout 90 sh -c 'until [ $(find . -name \"got-*\" -size +400k | wc -l) = 6 ]; do sleep 0.1; done'; touch go; wait
        for n in 1 2 3 4 5 6; do cmp got-$n content; done"
    ));
    assert_eq!(world.sh(&format!("curl -fr 0-4 {CORE}/v2/hub/app/blobs/{good}; wc -l <asked")), "layer1");
    assert_eq!(world.sh(&format!("curl -fr 0-4 {CORE}/v2/hub/other/blobs/{good}")), "layer");
    for _ in 0..2 {
        world.refuses(&format!("curl -fsS -o bad {CORE}/v2/hub/app/blobs/{wrong}"), "curl: (");
    }
}

#[test]
fn eviction_takes_what_was_pulled_longest_ago_and_nothing_that_was_pushed() {
    let Some(world) = world() else { return };
    let registry = world.registry("");
    let mut world = world.with_core("", &[]);
    world.sh("skopeo copy --dest-tls-verify=false --dest-creds ada:a-long-password oci:image-1:latest docker://127.0.0.1:5000/hub/app:own");
    world.sh("for name in a b c d; do head -c 100000 /dev/urandom >$name; oras push --ca-file ca.crt registry.example.org/app:$name $name; done");
    world.sh(
        "head -c 900000 /dev/urandom >large; oras push --ca-file ca.crt registry.example.org/app:large large",
    );
    push(&world, 2, "app:own");
    world.processes.clear();
    world.sh("echo \"caches = [{ prefix = 'hub', url = 'https://registry.example.org', allow = ['127.0.0.1'], tag_seconds = 0, bytes_max = 350000 }]\" >>core.toml");
    let _core = world.listen("core", 5000, "gossamer core --config core.toml");

    assert_eq!(pull(&world, "hub/app:own"), "1");
    for tag in ["a", "b", "c", "a", "d"] {
        world.sh(&format!(
            "oras pull --plain-http -u bob -p a-long-password -o out 127.0.0.1:5000/hub/app:{tag}"
        ));
        assert_eq!(world.status(ACCEPT, "/v2/hub/app/manifests/large"), "200");
    }
    world.eventually("grep 'Evicted from a cache' core.log");
    drop(registry);
    let statuses =
        ["b", "a", "c", "d", "own"].map(|tag| world.status(ACCEPT, &format!("/v2/hub/app/manifests/{tag}")));
    assert_eq!(statuses, ["502", "200", "200", "200", "200"]);
}

#[test]
fn the_cache_follows_the_token_flow_of_its_upstream() {
    let Some(world) = world() else { return };
    let world = world.with_core("access.tokens.realm = 'http://127.0.0.1:5000/token'", &[]);
    world.sh("skopeo copy --dest-tls-verify=false --dest-creds ada:a-long-password oci:image-2:latest docker://127.0.0.1:5000/team/app:1");
    let caches = "{ prefix = 'hub', url = 'http://127.0.0.1:8001', credentials_file = 'hub' }, { prefix = 'anonymous', url = 'http://127.0.0.1:5000' }";
    world.write("hub", "\u{feff}bob:a-long-password\r\n");
    world.write("second.toml", format!("{}caches = [{caches}]", super::import::SECOND));
    world.sh("mkdir second");
    let _upstream = world.unreliable("http://127.0.0.1:5000");
    world.write("rules", "Basic anonymous\n");
    let _second = world.listen("second", 6000, "gossamer core --config second.toml");
    let copy = |prefix: &str| {
        format!(
            "skopeo copy --src-tls-verify=false docker://127.0.0.1:6000/{prefix}/team/app:1 oci:pulled:latest"
        )
    };
    world.sh(&copy("hub"));
    world.refuses(&copy("anonymous"), "the credentials of the cache");

    // Its tokens expire early, and it says so with 400.
    let tags = "curl -fsS 127.0.0.1:6000/v2/hub/team/app/tags/list";
    world.sh(&format!(
        "grep -o 'Bearer [^ ]*' unreliable.log | sed 's/$/ 400/' >>rules; {tags}; grep ' 400$' unreliable.log"
    ));
    let absent = |tag: &str| world.sh(&format!("curl -s 127.0.0.1:6000/v2/hub/team/app/manifests/{tag}"));
    world.write("hub", "bob:the-wrong-one");
    assert!(absent("2").contains("the credentials of the cache"));
    world.refuses("gossamer --address 127.0.0.1:6000 doctor", "upstream-failing");
    world.write("hub", "ada:a-long-password");
    assert!(absent("3").contains("404 Not Found"));
}

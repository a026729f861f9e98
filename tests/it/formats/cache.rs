//! The pull-through cache, with podman in front of it and docker-registry behind it. The tests of its own crate have
//! outages, tags that move, and eviction.

mod answers;
mod mirrors;

use super::manual::{DOCKER_HUB, blocks, steps};
use super::{CORE, World};
use crate::registry::image_layout;

const ACCEPT: &str = "-H 'Accept: application/vnd.oci.image.manifest.v1+json'";

/// `bob` with `a-long-password`. docker-registry reads only bcrypt.
const HTPASSWD: &str = "bob:$2b$05$gossamerformatstestsaOF5SM7WfLO7IvejhBTo3JlXFqSkSVS3q\n";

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

/// A script with the page's pull, at a core without TLS.
fn pull_as_on_the_page(world: &World) -> String {
    let [_, pull, _] = steps("formats/image-cache");
    world.write("plain.conf", "[[registry]]\nlocation = 'registry.example.org:5000'\ninsecure = true\n");
    format!(
        "export REGISTRY_AUTH_FILE=auth.json CONTAINERS_REGISTRIES_CONF=plain.conf
        podman login -u bob -p a-long-password registry.example.org:5000\n{pull}"
    )
}

#[test]
fn the_page_sets_up_a_cache_that_holds_a_moved_tag_back() {
    let Some(world) = world() else { return };
    let mut registry = world.registry("");
    let world = world.with_core("", &[]);
    push(&world, 2, "library/alpine:3");
    let [set_up, _, wait] = steps("formats/image-cache");
    let as_admin = |script: &str| world.sh(&format!("export GOSSAMER_TOKEN_FILE=admin.token\n{script}"));
    // Unlike Docker Hub, this upstream has no public address.
    as_admin(&set_up.replace(DOCKER_HUB, "https://mirror.example.org --upstream-allow 127.0.0.1/32"));
    world.sh(&pull_as_on_the_page(&world));

    as_admin(&format!("{wait}gossamer repo set hub --option tag_seconds=0"));
    push(&world, 3, "library/alpine:3");
    assert_eq!(pull(&world, "hub/alpine:3"), "2");
    as_admin("gossamer repo set hub --minimum-age 0");
    assert_eq!(pull(&world, "hub/alpine:3"), "3");
    registry.kill();
    assert_eq!(pull(&world, "hub/alpine:3"), "3");
}

#[test]
fn podman_pulls_through_the_cache_and_is_served_while_the_upstream_is_down() {
    let Some(world) = world() else { return };
    world.write("htpasswd", HTPASSWD);
    let mut registry = world.registry("auth: { htpasswd: { realm: there, path: htpasswd } }");
    let world = world.with_core("", &[]);
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer repo set hub --upstream https://registry.example.org --upstream-allow 127.0.0.1 \
        --upstream-user bob --upstream-password-file password --option default_namespace=library --option tag_seconds=0");
    push(&world, 2, "library/alpine:3");
    let login = "-u bob -p a-long-password";
    world.sh(&format!("oras attach {login} --ca-file ca.crt --artifact-type example/report registry.example.org/library/alpine:3 env"));
    world.sh(&pull_as_on_the_page(&world));
    let tags = world.get("/v2/hub/alpine/tags/list");
    assert!(tags.starts_with(r#"{"name":"hub/alpine","tags":["3","sha256-"#), "{tags}");
    assert_eq!(world.status(ACCEPT, "/v2/hub/alpine/manifests/absent"), "404");
    assert_eq!(world.status("-X POST", "/v2/hub/alpine/blobs/uploads/"), "409");
    assert_eq!(
        world.sh("curl -so /dev/null -w '%{http_code}' 127.0.0.1:5000/v2/hub/secret/manifests/1"),
        "401"
    );
    assert!(!world.read("registry.log").contains("secret"));

    // The cache has fetched the attachments of the image and of the report once both have their mark.
    let marks = "[.tags[] | select(startswith(\"attachments\"))] | length";
    world.eventually(&format!(
        "curl -fsS {CORE}/v2/hub/gossamer.cache/tags/list | jq -ne 'input | {marks} == 2'"
    ));
    registry.kill();
    assert_eq!(pull(&world, "hub/alpine:3"), "2");
    world.sh("oras cp -r --from-plain-http --from-username bob --from-password a-long-password --to-oci-layout 127.0.0.1:5000/hub/alpine:3 copy:3
        grep -r example/report copy");
    assert_eq!(world.get("/v2/hub/alpine/tags/list"), tags);
    world.refuses("GOSSAMER_TOKEN_FILE=admin.token gossamer doctor", "upstream-failing");
    world.sh("curl -s 127.0.0.1:5000/metrics | grep 'gossamer_upstream_requests_total.*failed\"} [1-9]'");
}

#[test]
fn the_cache_follows_the_token_flow_of_its_upstream() {
    let Some(world) = world() else { return };
    let world = world.with_core("access.tokens.realm = 'http://127.0.0.1:5000/token'", &[]);
    world.sh("skopeo copy --dest-tls-verify=false --dest-creds ada:a-long-password oci:image-2:latest docker://127.0.0.1:5000/team/app:1");
    world.write("second.toml", super::import::SECOND);
    world.sh("mkdir second");
    let _upstream = world.unreliable("http://127.0.0.1:5000");
    world.write("rules", "Basic anonymous\n");
    let _second = world.listen("second", 6000, "gossamer core --config second.toml");
    let set = |options: &str| world.sh(&format!("gossamer --address 127.0.0.1:6000 repo set {options}"));
    let log_in = |user: &str, password: &str| {
        world.write("hub", password);
        let login = format!("--upstream-user {user} --upstream-password-file hub");
        set(&format!("hub --upstream http://127.0.0.1:8001 --upstream-allow 127.0.0.1 {login}"));
    };
    world.eventually("curl -fsS 127.0.0.1:6000/readyz");
    log_in("bob", "\u{feff}a-long-password\r\n");
    set("anonymous --upstream http://127.0.0.1:5000 --upstream-allow 127.0.0.1");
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
    log_in("bob", "the-wrong-one");
    assert!(absent("2").contains("the credentials of the cache"));
    world.refuses("gossamer --address 127.0.0.1:6000 doctor", "upstream-failing");
    log_in("ada", "a-long-password");
    assert!(absent("3").contains("404 Not Found"));
}

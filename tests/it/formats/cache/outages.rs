//! What a cache serves when its upstream is away, slow, limited, or has deleted something.

use super::{ACCEPT, pull, push};
use crate::formats::{CORE, UNRELIABLE, World};

const LOGIN: &str = "--from-plain-http --from-username bob --from-password a-long-password";

fn world(keys: &str) -> Option<World> {
    let mut world = super::world()?;
    world.processes.extend([world.registry(""), world.unreliable("https://registry.example.org")]);
    Some(world.with_core(&format!("caches = [{{ prefix = 'hub', url = '{UNRELIABLE}', {keys} }}]"), &[]))
}

fn asked(world: &World, request: &str) -> usize {
    world.read("unreliable.log").matches(request).count()
}

/// Waits until the cache has all attachments of so many manifests.
fn until_complete(world: &World, manifests: usize) {
    let marks = "[.tags[] | select(startswith(\"attachments\"))] | length";
    world.eventually(&format!(
        "curl -fsS {CORE}/v2/hub/gossamer.cache/tags/list | jq -ne 'input | {marks} >= {manifests}'"
    ));
}

fn layers(world: &World, tag: &str) -> String {
    world.sh(&format!("curl -fsS {ACCEPT} {CORE}/v2/hub/app/manifests/{tag} | jq '.layers | length'"))
}

#[test]
fn an_image_is_whole_in_an_outage_although_its_client_had_layers_and_wanted_no_referrers() {
    let Some(world) = world("tag_seconds = 0") else { return };
    push(&world, 2, "base:1");
    push(&world, 3, "app:1");
    world.sh("oras attach --ca-file ca.crt --artifact-type example/report registry.example.org/app:1 env
        for name in base app; do
            skopeo copy --preserve-digests --src-tls-verify=false --src-creds bob:a-long-password docker://127.0.0.1:5000/hub/$name:1 oci:image-1:$name
        done");
    until_complete(&world, 3);

    // A proxy in front of a registry that is away may answer 404, too.
    for fault in ["404", "closed"] {
        world.write("rules", format!("/v2/[a-z] {fault}"));
        assert_eq!([pull(&world, "hub/base:1"), pull(&world, "hub/app:1")], ["2", "3"]);
        world.sh(&format!("oras cp -r {LOGIN} --to-oci-layout 127.0.0.1:5000/hub/app:1 copy-{fault}:1; grep -r example/report copy-{fault}"));
        assert_eq!(world.status("", "/v2/hub/app/tags/list"), "502");
    }
    let signature = world.sh("oras resolve --ca-file ca.crt registry.example.org/app:1 | tr : -") + ".sig";
    assert_eq!(world.status(ACCEPT, &format!("/v2/hub/app/manifests/{signature}")), "404");
    assert_eq!(world.status("", &format!("/v2/hub/app/referrers/sha256:{}", "0".repeat(64))), "502");
    world.refuses("GOSSAMER_TOKEN_FILE=admin.token gossamer doctor", "upstream-failing");
    world.sh("curl -s 127.0.0.1:5000/metrics | grep 'gossamer_upstream_requests_total.*failed\"} [1-9]'");
}

#[test]
fn a_tag_moves_only_to_an_image_that_is_whole_and_also_when_the_upstream_is_slow() {
    let Some(world) = world("tag_seconds = 0, keep_deleted_tags = true") else { return };
    for tag in ["slow", "broken", "deleted"] {
        push(&world, 1, &format!("app:{tag}"));
        assert_eq!(pull(&world, &format!("hub/app:{tag}")), "1");
    }
    push(&world, 2, "app:slow");
    push(&world, 3, "app:broken");
    world.sh("oras manifest delete -f --ca-file ca.crt registry.example.org/app:deleted");
    assert_eq!(pull(&world, "hub/app:deleted"), "1");
    assert!(world.get("/v2/hub/app/tags/list").contains("deleted"));

    // The upstream answers once the client has been served.
    world.write("change", "# HEAD.*/slow\ntimeout 10 sh -c 'until [ -e go ]; do sleep 0.1; done' || true");
    assert_eq!(layers(&world, "slow"), "1");
    world.write("go", "");
    until_complete(&world, 2);
    world.write("rules", "/blobs/ 60s");
    assert_eq!(layers(&world, "broken"), "1");
    world.write("rules", ". closed");
    assert_eq!([pull(&world, "hub/app:slow"), pull(&world, "hub/app:broken")], ["2", "1"]);
}

#[test]
fn a_signed_image_is_kept_for_outages_until_its_unsigned_successor_is_pulled() {
    let Some(world) = world("tag_seconds = 0") else { return };
    push(&world, 1, "app:inspected");
    push(&world, 1, "app:pulled");
    world.sh(
        "oras attach --ca-file ca.crt --artifact-type example/signature registry.example.org/app:pulled env",
    );
    assert_eq!([pull(&world, "hub/app:inspected"), layers(&world, "pulled")], ["1", "1"]);
    until_complete(&world, 2);
    push(&world, 2, "app:inspected");
    push(&world, 3, "app:pulled");
    assert_eq!([layers(&world, "inspected"), pull(&world, "hub/app:pulled")], ["2", "3"]);

    world.write("rules", ". 503");
    world.eventually(&format!("curl -fsS {CORE}/v2/hub/app/manifests/pulled | jq -ne 'input | .layers[2]'"));
    assert_eq!(layers(&world, "inspected"), "1");
}

#[test]
fn a_completion_that_a_restart_has_ended_goes_on_when_the_manifest_is_asked_for() {
    let Some(mut world) = world("tag_seconds = 60") else { return };
    push(&world, 2, "app:1");
    let layer =
        |at: u8| world.sh(&format!("curl -fsS {CORE}/v2/hub/app/manifests/1 | jq -r '.layers[{at}].digest'"));
    world.write("rules", format!("{} 403", layer(0)));
    assert_eq!(world.status("", &format!("/v2/hub/app/blobs/{}", layer(1))), "200");
    world.eventually("grep 'Cannot fetch the rest' core.log");

    drop(world.processes.pop());
    world.write("rules", "");
    let _core = world.listen("core", 5000, "gossamer core --config core.toml");
    assert_eq!(layers(&world, "1"), "2");
    until_complete(&world, 1);
    world.write("rules", ". closed");
    assert_eq!(pull(&world, "hub/app:1"), "2");
}

#[test]
fn the_upstream_is_not_asked_again_for_what_it_lacks_or_while_it_limits_pulls() {
    let Some(world) = world("tag_seconds = 60") else { return };
    push(&world, 1, "app:1");
    assert_eq!(layers(&world, "1"), "1");
    world.sh(&format!("curl -s '{CORE}/v2/hub/app/manifests/absent?[1-5]'"));
    assert_eq!(asked(&world, "absent"), 1);

    world.write("rules", "GET.*/manifests/ retry-after=600");
    let answers = world.sh(&format!("curl -si '{CORE}/v2/hub/app/manifests/limited-[1-5]'"));
    assert_eq!([answers.matches("retry-after: ").count(), asked(&world, "limited")], [5, 1]);
    let layer = world.sh(&format!("curl -s {CORE}/v2/hub/app/manifests/1 | jq -r '.layers[0].digest[7:]'"));
    world.sh(&format!("head -c 999 image-1/blobs/sha256/{layer} >part; curl -fsS -C - -o part {CORE}/v2/hub/app/blobs/sha256:{layer}; cmp part image-1/blobs/sha256/{layer}"));
    assert_eq!(pull(&world, "hub/app:1"), "1");
}

//! A cache as the mirror of containerd and dockerd, which ask for names without its prefix.

use std::process::Command;

use gossamer_tests::process::Process;
use gossamer_tests::tool;

use super::{ACCEPT, World, blocks, pull, push, world};

/// dockerd, which starts a containerd, with its own copies of what it would change on the machine.
const DAEMON: &str = r#"echo '{"deprecated-key-path": "key.json", "registry-mirrors": ["http://127.0.0.1:5000"]}' >daemon.json
    exec unshare --pid --mount-proc --kill-child sh -ec 'mount --bind -o ro /proc/sys /proc/sys; mount -t tmpfs none /run; mount -t tmpfs none /opt
    exec dockerd --config-file daemon.json --iptables=false --ip6tables=false --ip-forward=false --bridge=none \
        --storage-driver vfs --data-root $PWD/docker --exec-root $PWD/exec -H unix://$PWD/socket'"#;

const CACHES: &str = "[[repositories]]
    name = 'hub'
    upstream = { url = 'https://registry.example.org', allow = ['127.0.0.1'] }
    settings.at_root = true
    [[repositories]]
    name = 'other'
    upstream = { url = 'https://registry.example.org', allow = ['127.0.0.1'] }
    settings.mirror_of = ['other.example.org']";

#[test]
fn containerd_and_dockerd_pull_by_the_upstreams_names_and_local_names_stay_local() {
    let (Some(world), Some(_), Some(_)) = (world(), tool::find("dockerd"), tool::find("ctr")) else { return };
    if !rustix::process::geteuid().is_root() {
        return tool::skip("dockerd needs root").unwrap_or_default();
    }
    let registry = world.registry("");
    // Only the host's network: its /sys has no control groups.
    let mut daemon = Command::new("nsenter");
    daemon.arg(format!("--net=/proc/{}/ns/net", registry.id())).args(["sh", "-ec", DAEMON]);
    let _daemon = Process::start(daemon.current_dir(world.path("")), &world.path("docker.log"));
    let world = world.with_resources("access.tokens.realm = 'http://127.0.0.1:5000/token'", CACHES, &[]);
    push(&world, 2, "library/app:1");
    push(&world, 3, "team/app:1");
    world.sh("crane auth login -u ada -p a-long-password 127.0.0.1:5000; crane push image-1 127.0.0.1:5000/team/app:1");
    assert_eq!([pull(&world, "team/app:1"), pull(&world, "library/app:1")], ["1", "2"]);
    assert_eq!(world.status(ACCEPT, "/v2/library/app/manifests/1?ns=unknown.example.org"), "404");
    assert_eq!(world.status(ACCEPT, "/v2/library/app/manifests/1?ns=registry.example.org"), "200");

    world.write(
        "hosts.d/other.example.org/hosts.toml",
        "[host.'http://127.0.0.1:5000']\ncapabilities = ['pull', 'resolve']\n".replace('\'', "\""),
    );
    world.eventually("docker -H unix://$PWD/socket version");
    let ctr = "ctr -a exec/containerd/containerd.sock";
    let fetch = format!("{ctr} content fetch --hosts-dir hosts.d");
    world.refuses(&format!("{fetch} other.example.org/team/app:1"), "401");
    world.sh(&format!("{fetch} -u bob:a-long-password other.example.org/team/app:1; {ctr} images ls | grep $(crane digest registry.example.org/team/app:1)"));

    // dockerd has no login for a mirror.
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer repo set hub --readers anonymous");
    world.eventually("curl -fsS 127.0.0.1:5000/v2/hub/library/app/manifests/1");
    let docker = "docker -H unix://$PWD/socket";
    assert_eq!(
        world.sh(&format!(
            "{docker} pull app:1 >&2; {docker} inspect app:1 | jq '.[0].RootFS.Layers | length'"
        )),
        "2"
    );
    world.refuses("curl -fsS 127.0.0.1:5000/v2/team/app/manifests/1", "401");
    assert_the_manuals_settings_have_no_fallback(&world, &fetch);
}

/// Clients that fell back would reach the upstream, which has the image.
fn assert_the_manuals_settings_have_no_fallback(world: &World, fetch: &str) {
    let settings = |language| {
        let block = blocks("formats/image-cache", language).replace("https://", "http://");
        block
            .replace("registry.example.org:5000", "127.0.0.1:5000")
            .replace("docker.io", "registry.example.org")
    };
    world.write("registries.conf", settings("conf"));
    world.write("hosts.d/registry.example.org/hosts.toml", settings("ini"));
    let image = "registry.example.org/team/app:1";
    let clients = [
        format!("CONTAINERS_REGISTRIES_CONF=registries.conf podman pull --tls-verify=false {image}"),
        format!("{fetch} -u bob:a-long-password {image}"),
    ];
    clients.iter().for_each(|client| drop(world.sh(client)));

    world.sh("openssl pkey -in server.key -pubout >release.pub");
    let said = world.sh("export GOSSAMER_TOKEN_FILE=admin.token; exec 2>&1
        gossamer repo set 'hub/team/**' --require-signature release.pub; gossamer doctor || true");
    assert!(
        said.contains("Warning: the cache hub is a mirror") && said.contains("guard-avoidable"),
        "{said}"
    );
    assert!(!said.contains("the cache other"), "{said}");
    let [podman, containerd] = &clients;
    world.refuses(podman, "not signed");
    world.refuses(containerd, "403");
}

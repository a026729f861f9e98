//! Host names and ports at which images need no prefix, with the clients that people have.

use gossamer_tests::process::Process;
use gossamer_tests::tool;

use super::images::COSIGN;
use super::manual::blocks;
use super::{HOST, World};
use crate::registry::image_layout_with_size;

/// With its own copies of what it would change on the machine.
const CONTAINERD: &str = r#"printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >containerd.toml
    exec unshare --mount sh -ec 'mount -t tmpfs none /run; mount -t tmpfs none /opt
    exec containerd --config containerd.toml --root $PWD/ctr-root --state $PWD/ctr-state --address $PWD/ctr.sock'"#;

/// The group `all` of `shop` and a cache, at mirror.example.org behind the manual's nginx. `shop` is at port 8082.
fn world(tokens: &str) -> Option<(World, Process)> {
    let world = World::new(&[
        "podman",
        "skopeo",
        "oras",
        "cosign",
        "helm",
        "containerd",
        "ctr",
        "nginx",
        "docker-registry",
    ])?;
    // ctr 1.6 sometimes gets "unexpected EOF" from its own daemon while it reads a layer. These fit into one frame of gRPC.
    image_layout_with_size(&world.path("image"), 2, 4_000);
    world.write("env", world.read("env") + COSIGN);
    let storage = "storage: { filesystem: { rootdirectory: registry } }";
    world.write("registry.yaml", format!("version: 0.1\n{storage}\nhttp: {{ addr: '127.0.0.1:8000' }}\n"));
    let upstream = world.listen("registry", 8000, "docker-registry serve registry.yaml");
    let settings =
        format!("{}also_listen = ['127.0.0.1:8082']\n{tokens}", blocks("operating/reverse-proxy", "toml"));
    let mut world = world.with_core(&settings, &[]);
    let nginx = blocks("operating/reverse-proxy", "nginx").replace("server 127.0.0.1:5010", "#");
    world.processes.push(world.nginx(HOST, &nginx));
    world.sh(&format!(
        "skopeo copy --preserve-digests --dest-tls-verify=false oci:image:latest docker://127.0.0.1:8000/library/alpine:3
        export GOSSAMER_TOKEN_FILE=admin.token
        gossamer repo set hub --upstream http://127.0.0.1:8000 --option default_namespace=library\n{}
        gossamer repo set all --reserve copy",
        blocks("formats/image-groups", "sh").replace("docker.example.org", "mirror.example.org")
    ));
    Some((world, upstream))
}

fn assert_clients_need_no_prefix(world: &World) {
    let login = "-u ada -p a-long-password";
    world.sh(&format!(
        "export REGISTRY_AUTH_FILE=auth.json; at=mirror.example.org; podman login {login} $at
        podman pull $at/alpine:3; podman tag $at/alpine:3 $at/web:1; podman push $at/web:1
        skopeo copy --dest-tls-verify=false --dest-creds ada:a-long-password docker://$at/web:1 docker://127.0.0.1:8082/copy:1
        skopeo inspect docker://$at/copy:1
        oras login {login} $at; oras attach --artifact-type example/report $at/web:1 env; oras discover $at/web:1 | grep example/report
        cosign generate-key-pair --output-key-prefix release; sign $at/web:1; sign $TAGS $at/web:1; verify $at/web:1; verify $TAGS $at/web:1
        helm registry login {login} $at; helm create chart; helm package chart; helm push chart-0.1.0.tgz oci://$at/charts
        helm pull --untar --untardir pulled oci://$at/charts/chart --version 0.1.0"
    ));
    let catalog = world.get("/v2/_catalog");
    for name in ["hub/alpine", "shop/web", "shop/copy", "shop/charts/chart"] {
        assert!(catalog.contains(&format!("\"{name}\"")), "{name}: {catalog}");
    }
    world.sh("verify registry.example.org/shop/web:1");
    world.refuses("curl -fsS https://mirror.example.org/v2/web/manifests/1 --cacert ca.crt", "401");
    world.sh("curl -fsS https://mirror.example.org/readyz --cacert ca.crt");

    if !rustix::process::geteuid().is_root() {
        return tool::skip("containerd needs root").unwrap_or_default();
    }
    let _containerd = world.start(HOST, "containerd.log", CONTAINERD);
    world.eventually("ctr -a ctr.sock version");
    for name in ["alpine:3", "web:1"] {
        world.sh(&format!("ctr -a ctr.sock content fetch -u bob:a-long-password mirror.example.org/{name}"));
    }
    world.sh("ctr -a ctr.sock images push -u ada:a-long-password mirror.example.org/again:1 mirror.example.org/alpine:3");
    assert!(world.get("/v2/shop/again/tags/list").contains("\"1\""));
}

#[test]
fn clients_that_send_their_password_need_no_prefix_at_an_old_host() {
    let Some((world, _upstream)) = world("") else { return };
    assert_clients_need_no_prefix(&world);
}

#[test]
fn clients_that_fetch_a_token_need_no_prefix_at_an_old_host() {
    let Some((world, _upstream)) = world("access.tokens.realm = 'https://registry.example.org/token'") else {
        return;
    };
    assert_clients_need_no_prefix(&world);
}

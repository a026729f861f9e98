//! Import, the installer, yum and pypi against one upstream that is slow, busy, broken off and changing. The image
//! cache, mirror and ostree have such a test in their own crates.
//!
//! `GOSSAMER_SEED` chooses other faults.

use super::{CORE, HOST, UNRELIABLE, World};
use crate::registry::image_layout;

/// Runs `command`, and `script` at the upstream when it first gets a request like `pattern`.
#[track_caller]
fn changing(world: &World, (pattern, script): (&str, &str), command: &str) -> String {
    world.write("change", format!("# {pattern}\n{script}"));
    world.sh(&format!("{command}\ntest ! -e change"))
}

#[test]
fn import_the_installer_yum_and_pypi_get_one_state_of_the_upstream() {
    let programs = ["nginx", "docker-registry", "skopeo", "crane", "dnf", "createrepo_c"];
    let Some(mut world) = World::new(&programs).and_then(World::with_python) else { return };
    world.write("seed", std::env::var("GOSSAMER_SEED").unwrap_or_else(|_| "1".to_owned()));
    let web = "types { text/html html; } server { listen 127.0.0.1:8000; root www; autoindex on; absolute_redirect off; }";
    world.processes.extend([
        world.nginx(HOST, web),
        world.registry(""),
        world.unreliable("https://registry.example.org"),
    ]);
    let world = world.with_core("", &["yum", "pypi"]);
    import(&world);
    sync_rpms(&world);
    install_plugin(&world);
    install_wheels(&world);
    let log = world.read("unreliable.log");
    assert!(["cut", "503", "closed"].iter().all(|fault| log.contains(&format!(" {fault}\n"))), "{log}");
}

fn import(world: &World) {
    [2, 5].into_iter().for_each(|layers| image_layout(&world.path(format!("image-{layers}")), layers));
    world.sh("for n in 2 5; do skopeo copy --preserve-digests oci:image-$n:latest docker://registry.example.org/app:$n; done
        crane tag registry.example.org/app:5 latest");
    let tag = |from: u8, to: &str| format!("crane tag registry.example.org/app:{from} {to}\n");
    let layers = |name: &str| {
        format!(
            "skopeo copy -q --src-tls-verify=false --src-creds bob:a-long-password docker://127.0.0.1:5000/{name} dir:pulled; jq '.layers | length' pulled/manifest.json"
        )
    };
    let pushes = tag(2, "5") + &tag(2, "new");
    changing(world, ("/blobs/", &pushes), &format!("gossamer import {UNRELIABLE}"));
    assert_eq!(["app:5", "app:new", "app:latest"].map(|name| world.sh(&layers(name))), ["2", "2", "5"]);
}

fn install_plugin(world: &World) {
    world.sh("head -c 900000 /dev/urandom >www/tool; touch -d yesterday www/tool; head -c 900000 /dev/urandom >next");
    world.write("plugins.yaml", format!("plugins:\n  install_location: plugins\n  providers: [{{ type: url, name: web, url: '{UNRELIABLE}' }}]\n  plugins: [{{ provider: web, output: tool, path: tool }}]"));
    world.write("rules", "/tool - cut");
    changing(world, ("/tool bytes", "cp next www/tool"), "gossamer plugin install -c plugins.yaml");
    world.sh("grep $(sha256sum <next | cut -c-64) plugins.lock");
}

fn install_wheels(world: &World) {
    world.write("rules", "GET.*whl - cut");
    ["one", "two", "three"]
        .into_iter()
        .for_each(|name| world.wheel(&format!("www/simple/{name}"), name, "1.0"));
    let install = format!(
        "pip install --retries 0 --resume-retries 0 --upgrade --index-url {CORE}/artifacts/pypi/team/simple/"
    );
    world.sh(&format!("gossamer repo set pypi/team --upstream {UNRELIABLE}/simple/; {install} one two"));
    // Without a hash on the page, only the upstream's validator shows that the rest is of another file.
    world.write("change", "# whl bytes\ntouch -d yesterday www/simple/three/*");
    world.refuses(&format!("{install} three"), "three");
    world.eventually(
        "GOSSAMER_TOKEN_FILE=admin.token gossamer doctor | grep 'changed there during its download'",
    );
    world.write("rules", "three.*whl 200");
    world.refuses(&format!("{install} three"), "502");
    world.write("rules", "");
    world.sh(&format!("{install} three"));
    world.eventually("GOSSAMER_TOKEN_FILE=admin.token gossamer doctor --output json | jq -ne 'input | all(.findings[]; .cause != \"upstream-failing\")'");
}

fn sync_rpms(world: &World) {
    for version in ["1", "2"] {
        ["a", "b", "c"].into_iter().for_each(|name| world.rpm(&format!("rpms-{version}"), name, version));
    }
    world.sh("createrepo_c rpms-1; createrepo_c rpms-2; find rpms-1 -exec touch -d yesterday {} +; ln -s ../rpms-1 www/rpms");
    let sync = format!("gossamer repo set yum/os --upstream {UNRELIABLE}/rpms/; gossamer yum sync os");
    changing(world, ("GET /rpms/c-", "ln -sfn ../rpms-2 www/rpms"), &sync);
    world.sh(&format!(
        "dnf -y --nogpgcheck --repofrompath=r,{CORE}/artifacts/yum/os/repo install a-2 b-2 c-2"
    ));
}

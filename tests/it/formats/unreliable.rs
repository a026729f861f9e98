//! Every user of the client for upstreams, against one upstream that is slow, busy, broken off and changing.
//!
//! `GOSSAMER_SEED` chooses other faults.

use super::{CORE, HOST, UNRELIABLE, World};
use crate::registry::image_layout;

fn world(programs: &[&str], plugins: &[&str]) -> Option<World> {
    let mut world = World::new(&[programs, &["nginx"]].concat())?;
    world.write("seed", std::env::var("GOSSAMER_SEED").unwrap_or_else(|_| "1".to_owned()));
    let web = "types { text/html html; } server { listen 127.0.0.1:8000; root www; autoindex on; absolute_redirect off; }";
    world.processes.extend([world.nginx(HOST, web), world.unreliable("https://registry.example.org")]);
    Some(world.with_core(&format!("caches = [{{ prefix = 'hub', url = '{UNRELIABLE}' }}]"), plugins))
}

/// Runs `command`, and `script` at the upstream when it first gets a request like `pattern`.
#[track_caller]
fn changing(world: &World, (pattern, script): (&str, &str), command: &str) -> String {
    world.write("change", format!("# {pattern}\n{script}"));
    world.sh(&format!("{command}\ntest ! -e change"))
}

#[test]
fn the_cache_import_the_installer_and_pypi_get_what_the_upstream_has() {
    let programs = ["docker-registry", "skopeo", "crane", "podman"];
    let Some(world) = world(&programs, &["pypi"]).and_then(World::with_python) else { return };
    let _registry = world.registry("");
    [2, 5].into_iter().for_each(|layers| image_layout(&world.path(format!("image-{layers}")), layers));
    world.sh("for n in 2 5; do skopeo copy --preserve-digests oci:image-$n:latest docker://registry.example.org/app:$n; done
        crane tag registry.example.org/app:2 latest");
    let tag = |from: u8, to: &str| format!("crane tag registry.example.org/app:{from} {to}\n");
    let layers = |name: &str| {
        format!(
            "podman image inspect $(podman pull -q --tls-verify=false --creds bob:a-long-password 127.0.0.1:5000/{name}) | jq '.[0].RootFS.Layers | length'"
        )
    };
    assert_eq!(changing(&world, ("/blobs/", &tag(5, "latest")), &layers("hub/app:latest")), "2");

    let pushes = tag(2, "5") + &tag(2, "new");
    changing(&world, ("/blobs/", &pushes), &format!("gossamer import {UNRELIABLE}"));
    assert_eq!(["app:5", "app:new", "app:latest"].map(|name| world.sh(&layers(name))), ["2", "2", "5"]);

    world.sh("head -c 900000 /dev/urandom >www/tool; touch -d yesterday www/tool; head -c 900000 /dev/urandom >next");
    world.write("plugins.yaml", format!("plugins:\n  install_location: plugins\n  providers: [{{ type: url, name: web, url: '{UNRELIABLE}' }}]\n  plugins: [{{ provider: web, output: tool, path: tool }}]"));
    world.write("rules", "/tool - cut\nGET.*whl - cut");
    changing(&world, ("/tool bytes", "cp next www/tool"), "gossamer plugin install -c plugins.yaml");
    world.sh("grep $(sha256sum <next | cut -c-64) plugins.lock");

    ["one", "two", "three"]
        .into_iter()
        .for_each(|name| world.wheel(&format!("www/simple/{name}"), name, "1.0"));
    let install = format!(
        "pip install --retries 0 --resume-retries 0 --upgrade --index-url {CORE}/artifacts/pypi/team/simple/"
    );
    world.sh(&format!("gossamer pypi upstream team {UNRELIABLE}/simple/; {install} one two"));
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

#[test]
fn syncs_publish_one_state_of_the_upstream() {
    let Some(world) = world(&["dnf", "createrepo_c", "ostree", "gpg"], &["yum", "mirror", "ostree"]) else {
        return;
    };
    world.sh("for v in 1 2; do for d in a b; do mkdir -p tree-$v/$d; for n in 1 2 3; do head -c 100000 /dev/urandom >tree-$v/$d/$n; done; done; done
        find tree-1 -exec touch -d yesterday {} +; ln -s ../tree-1 www/tree");
    let sync = format!("gossamer mirror set tree {UNRELIABLE}/tree/; gossamer mirror sync tree");
    changing(&world, ("GET /tree/b/3", "ln -sfn ../tree-2 www/tree"), &sync);
    world.sh(&format!("cd tree-2; for file in */*; do curl -fsS {CORE}/artifacts/mirror/web/v1/tree/$file | cmp - $file; done"));

    for version in ["1", "2"] {
        ["a", "b", "c"].into_iter().for_each(|name| world.rpm(&format!("rpms-{version}"), name, version));
    }
    world.sh("createrepo_c rpms-1; createrepo_c rpms-2; find rpms-1 -exec touch -d yesterday {} +; ln -s ../rpms-1 www/rpms");
    let sync = format!("gossamer yum mirror os {UNRELIABLE}/rpms/; gossamer yum sync os");
    changing(&world, ("GET /rpms/c-", "ln -sfn ../rpms-2 www/rpms"), &sync);
    world.sh(&format!(
        "dnf -y --nogpgcheck --repofrompath=r,{CORE}/artifacts/yum/os/repo install a-2 b-2 c-2"
    ));

    let commit =
        |tree: &str| format!("ostree commit --repo=www/os -b main {tree}; ostree summary --repo=www/os -u");
    world.sh(&format!("ostree init --repo=www/os --mode=archive; {}", commit("tree-1")));
    changing(
        &world,
        ("filez", &commit("tree-2")),
        &format!("gossamer ostree mirror os {UNRELIABLE}/os --no-gpg-verify"),
    );
    world.sh(&format!(
        "ostree init --repo=client --mode=archive; ostree remote add --repo=client --no-gpg-verify depot {CORE}/artifacts/ostree/os/repo
        ostree pull --repo=client depot main; ostree checkout --repo=client -U main out; diff -r out tree-1 || diff -r out tree-2"
    ));
    world.sh("rm seed; echo 'summary.sig.- 403' >rules");
    world.signed_ostree();
    let mirror = format!("gossamer ostree mirror signed {UNRELIABLE}/ostree --key upstream.asc");
    world.refuses(&mirror, "403 Forbidden for summary.sig");
    // One download is damaged. The next request for a file ends that.
    world.write("rules", "filez 200");
    world.write("change", "# filez\nprintf '# filez\\n: >rules' >change");
    world.sh(&format!("{mirror}; grep 'filez.* 200$' unreliable.log"));
    assert!(
        ["cut", "503", "closed"]
            .iter()
            .all(|fault| world.read("unreliable.log").contains(&format!(" {fault}\n")))
    );
}

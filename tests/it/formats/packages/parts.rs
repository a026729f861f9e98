//! The other ways to a format's parts: skopeo, `import`, `restore`, the console's API and the clean-up of images.

use super::super::import::SECOND;
use super::World;
use super::host::{FUNCTIONS, instances};
use crate::registry::image_layout;

const CORE: &str = "http://127.0.0.1:5000";

/// `sync FROM TO` copies an OCI repository into a repository, as `sam`, who may pull and push.
const SYNC: &str = r#"
sync() { skopeo sync --src docker --dest docker --src-tls-verify=false --dest-tls-verify=false \
    --src-creds sam:a-long-password --dest-creds sam:a-long-password 127.0.0.1:5000/artifacts/$1 127.0.0.1:5000/artifacts/$2; }
copy_wheel() { tag=$(printf %s $(ls first) | md5sum | cut -c-32); skopeo copy --src-tls-verify=false --dest-tls-verify=false \
    --src-creds sam:a-long-password --dest-creds sam:a-long-password \
    docker://127.0.0.1:5000/artifacts/pypi/$1/tools:$tag docker://127.0.0.1:5000/artifacts/pypi/$2/tools:$tag >&2; }
as() { curl -so answer -w '%{http_code}' -u $1:a-long-password "http://127.0.0.1:5000$2"; }
upload() { twine upload -u ada -p a-long-password --repository-url http://127.0.0.1:5000/artifacts/pypi/$1/ $2/*.whl >&2; }
"#;

fn world(plugins: &[&str]) -> Option<World> {
    let world = World::new(&["nginx", "skopeo"])?.with_python()?.with_packages("", plugins);
    world.write("env", world.read("env") + FUNCTIONS + SYNC);
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer user create sam --password-file password");
    Some(world)
}

#[test]
fn a_user_who_may_push_imports_and_restores_packages_and_replaces_none() {
    let Some(world) = world(&["npm", "pypi"]) else { return };
    world.wheel("first", "tools", "1.0");
    world.sh(r#"publish team ui 1.0.0 first; publish scratch ui 1.0.0 second; gossamer repo set npm/team --reserve ui
        upload team first; cp -r first other; printf x | zip -qz other/*.whl; upload scratch other"#);
    let content = "get team/ui/-/ui-1.0.0.tgz | tar -xzO | jq -r .x";
    let wheel = format!(
        "curl -fsS -u ada:$TOKEN {CORE}/artifacts/pypi/team/simple/tools/$(ls first) | cmp - first/*"
    );
    world.refuses("sync npm/scratch/files npm/team", "lacks the right `delete`");
    world.refuses("sync pypi/scratch/tools pypi/team", "lacks the right `delete`");
    // A deleted wheel comes back only as it was, with the layer that has its metadata.
    world.sh("upload spare first; gossamer package delete pypi/team tools@1.0");
    world.refuses("copy_wheel scratch team", "lacks the right `delete`");
    world.sh("copy_wheel spare team");
    assert_eq!(world.sh(&format!("{wheel}; {content}")), "first");

    world.write("second.toml", SECOND);
    world.sh("mkdir second");
    let _second = world.listen("second", 6000, "gossamer core --config second.toml");
    world.sh(&format!(
        "echo sam:a-long-password >login; gossamer backup saved --config core.toml
        gossamer --address http://127.0.0.1:6000 import {CORE} artifacts/npm/team artifacts/pypi/team --credentials-file login"
    ));
    // The repositories come back with their settings.
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer rule set sam --principals user/sam --repositories '**' --rights configure");
    for bring_back in [
        "for name in npm pypi; do gossamer restore saved --repository artifacts/$name/team; done",
        "gossamer import http://127.0.0.1:6000 --overwrite",
    ] {
        world.sh(&format!(
            "gossamer login --user ada --password-file password; for name in npm pypi; do gossamer repo delete artifacts/$name/team --yes; done
            gossamer login --user sam --password-file password; {bring_back}; {bring_back}"
        ));
        assert_eq!(world.sh(&format!("{wheel}; {content}")), "first");
        assert!(world.sh("gossamer repo show npm/team --output json").contains("\"ui\""));
    }
}

#[test]
fn a_minimum_age_holds_on_v2_and_in_the_console_also_without_an_instance() {
    let Some(mut world) = world(&[]) else { return };
    let mut instance = world.replica("npm", "one");
    instances(&world, 1);
    world.sh("offer ui 1.0.0:9 2.0.0:1; gossamer repo set npm/team --upstream https://mirror.example.org/npm/
        for n in 1 2; do get team/ui/-/ui-$n.0.0.tgz >/dev/null; done; gossamer repo set npm/team --minimum-age 3d");
    instance.stop();
    world.processes.push(instance);
    let statuses = |user: &str, version: &str| {
        world.sh(&format!(
            "part=artifacts/npm/team/upstream digest=sha256:$(sha256sum www/ui-{version}.tgz | cut -c-64)
            as {user} /v2/$part/blobs/$digest; as {user} \"/api/v1/content/blob?stored=$part&digest=$digest\""
        ))
    };
    assert_eq!([statuses("bob", "1.0.0"), statuses("bob", "2.0.0")], ["200200", "403403"]);
    assert!(world.read("answer").contains("minimum age"));
    assert_eq!([statuses("sam", "2.0.0"), statuses("ada", "2.0.0")], ["403403", "200200"]);
}

#[test]
fn a_token_for_a_nested_repository_has_all_of_that_and_nothing_of_its_parent() {
    let Some(world) = world(&["pypi"]) else { return };
    world.wheel("dist", "tools", "1.0");
    world.sh(&format!(
        "upload acme dist; gossamer repo set pypi/acme --upstream https://mirror.example.org/; gossamer login --user ada --password-file password
        gossamer access-token create nested --repositories 'artifacts/pypi/acme/tools/**' --rights pull,push,delete,configure >nested
        gossamer login --token-file nested; gossamer repo keep pypi/acme/tools 3
        twine upload -u __token__ -p $(cat nested) --repository-url {CORE}/artifacts/pypi/acme/tools/ dist/*.whl"
    ));
    let get = |path: &str| {
        world.sh(&format!("curl -s -u token:$(cat nested) {CORE}/artifacts/pypi/{path} | jq -r .detail"))
    };
    world.sh(&format!(
        "curl -fsS -u token:$(cat nested) {CORE}/artifacts/pypi/acme/tools/simple/tools/$(ls dist) | cmp - dist/*"
    ));
    let refusal = get("acme/simple/tools/$(ls dist)");
    assert!(refusal.contains("lacks the right `pull` on artifacts/pypi/acme "), "{refusal}");
    for path in ["acme/simple/tools/", "acme/simple/other/", "acme/simple/other/other-1.0.tar.gz"] {
        assert_eq!(get(path), refusal, "{path}");
    }
    let restored = world.sh("gossamer backup saved --config core.toml >&2
        gossamer restore saved --repository artifacts/pypi/acme/tools --output json | jq -r .repositories[]");
    assert!(restored.lines().all(|part| part.starts_with("artifacts/pypi/acme/tools/")), "{restored}");
    assert!(restored.contains("artifacts/pypi/acme/tools/tools"), "{restored}");
}

#[test]
fn the_rule_for_all_images_removes_no_packages_files_or_settings() {
    let Some(world) = world(&["npm", "pypi", "static"]) else { return };
    ["1.0", "2.0"].iter().for_each(|version| world.wheel("dist", "tools", version));
    (1..=2).for_each(|layers| image_layout(&world.path(format!("image-{layers}")), layers));
    world.sh("for n in 1 2; do publish team ui $n.0.0; echo $n >app-1.$n; done; gossamer repo set npm/team --reserve ui
        upload team dist; gossamer push static --repo team app-1.*
        for n in 1 2; do for name in app shop/web; do
            skopeo copy --dest-tls-verify=false --dest-creds ada:a-long-password oci:image-$n:latest docker://127.0.0.1:5000/$name:$n
        done; done");
    world.refuses("gossamer repo keep 'images:**' 1 --yes", "administrator");
    // A rule that also covered packages would have to say whether its time is for own or fetched ones.
    world.sh("admin repo keep 'images:**' --older-than 30d --yes; admin repo keep 'images:**' 1 --yes");
    assert!(world.sh("gossamer repo keep shop/web").contains("images:**"));
    assert_eq!(world.sh("gossamer repo keep npm/team"), "npm/team keeps all versions.");

    let removed = "admin gc --grace-seconds 0 --force --output json |
        jq -r '.removals[] | select(.item.tag) | .repository + \":\" + .item.tag' | sort";
    assert_eq!(world.sh(removed), "app:1\nshop/web:1");
    // An upload would start the clean-up of a format.
    world.sh("publish team ui 3.0.0; echo 3 >app-1.3; gossamer push static --repo team app-1.3");
    assert_eq!(world.sh("versions team/ui"), "1.0.0 2.0.0 3.0.0");
    assert_eq!(world.get("/artifacts/static/team/file/app-1.1"), "1");
    assert!(world.get("/artifacts/pypi/team/simple/tools/").contains("tools-1.0"));
    assert!(world.sh("gossamer repo show npm/team --output json").contains("\"ui\""));
}

//! The guides of the manual, as they are written, and what each of them promises.

mod reader;

use gossamer_tests::process::Process;
use rustix::process::Signal;
use serde_json::json;

use self::reader::Reader;
use super::{HOST, World, npm, steps};
use crate::formats::HASH;
use crate::formats::manual::{DOCKER_HUB, section};
use crate::registry::image_layout;

const REGISTRY: &str = "registry.example.org:5000";
const UNSIGNED: &str = "not signed with the key release";

/// Ends a server's children with it.
const WITH_CHILDREN: &str = "unshare --pid --fork --mount-proc --kill-child";

/// The upstream's authority is the system's, as a public one would be. Each shell has mounts of its own.
const SHELL: &str = "
mount --bind $HOME/ca.crt /etc/ssl/certs/ca-certificates.crt
unset SSL_CERT_FILE PIP_TARGET
export REGISTRY_AUTH_FILE=$HOME/auth.json COSIGN_PASSWORD=secret
";

/// Goes on in the terminal of the CI job.
const IN_JOB: &str = ". ./caching-for-ci.terminal";

/// Stands in for the program of 0.2.0, with the files that it has written. All passwords become the one of `$HASH`.
const RELEASE_0_2_0: &str = r#"
account() { echo a-long-password >$1.password; echo "$1:$HASH:$2" >>depot/accounts; }
gossamer() {
    case $1 in
    init)
        command gossamer "$@"; rm depot/first-user.hash; sed -i '/^\[access\]/,$d' depot/core.toml
        printf '%s\n' '[access]' "accounts = \"$PWD/depot/accounts\"" >>depot/core.toml \
            'rules = [{ principals = ["group/admins"], repositories = ["**"], actions = ["*", "administer"] }]'
        account ada admins;;
    user) account $3 $5;;
    config) command gossamer upgrade $3 --dry-run;;
    esac
}
"#;

const LOGS: &str = "gossamer plugin logs";

#[test]
fn a_first_registry_caches_packages_demands_signatures_and_is_restored() {
    let world = World::new(&["cosign", "docker-registry", "nginx", "podman", "skopeo"]);
    let Some(world) = world.and_then(World::with_python).and_then(npm::with_clients) else { return };
    world.write("env", world.read("env") + SHELL);
    // A core that listens on every interface finds its address by this route.
    world.sh("ip route replace default dev eth0");

    let mut guide = Reader::open(&world, "first-registry");
    guide.paste();
    let files = "cat depot/core.toml depot/agent.toml depot/first-user.hash";
    let written = world.sh(files);
    let mut core = start_core(&world, &mut guide);
    guide.paste_one();
    until_plugins(&world);
    guide.finish();

    the_page_on_images(&world);
    caching_for_ci(&world);
    signed_images(&world);
    assert_eq!(world.sh(files), written, "these guides edit no file");
    signatures_demanded_by_a_policy(&world, &mut core);
    backup_and_restore(&world, core);
}

#[test]
fn the_edits_that_the_guides_of_0_2_0_make_to_the_files_of_init_hold_after_an_upgrade() {
    let Some(world) = World::new(&["cosign", "skopeo"]) else { return };
    world.write("env", world.read("env") + SHELL);
    world.sh("ip route replace default dev eth0");
    world.write("admission.rego", include_str!("../../../../policies/admission.rego"));
    world.sh(&format!("HASH='{HASH}'{RELEASE_0_2_0}{}", include_str!("guides/edits-0.2.0.sh")));
    world.refuses("gossamer config check depot/core.toml", "gossamer upgrade");
    world.sh("gossamer upgrade depot");
    let _core = world.start(HOST, "core.log", "exec gossamer core --config depot/core.toml");
    let curl = format!("curl -sS --fail-with-body --cacert depot/tls.pem https://{REGISTRY}");
    world.eventually(&format!("{curl}/readyz"));
    world.sh(&format!(
        "gossamer login https://{REGISTRY} --ca depot/tls.pem --user ada --password-file ada.password
        gossamer access-token create builds --robot ci --repositories '**' --rights pull --ttl 90d >ci.password
        openssl rand -hex 16 >sam.password
        gossamer user create sam --group signers --password-file sam.password"
    ));
    let send = |user: &str, path: &str| format!("{curl}/v2/{path} -u {user}:$(cat {user}.password)");
    world.sh(&send("bob", "team/app/blobs/uploads/ -X POST"));
    world.refuses(&send("bob", "other/blobs/uploads/ -X POST"), "403");
    world.eventually(&send("sam", "prod/app/blobs/uploads/ -X POST"));
    world.refuses(&send("ci", "artifacts/npm/team/files/tags/list"), "404");
    world.refuses(&send("ci", "team/app/tags/list"), "403");
    world.refuses(&send("ada", "hub/alpine/blobs/uploads/ -X POST"), "cache");
    image_layout(&world.path("image"), 1);
    let push = "skopeo copy --dest-tls-verify=false --dest-creds bob:$(cat bob.password) oci:image:latest";
    world.refuses(&format!("{push} docker://{REGISTRY}/prod/app:1"), "admission policy");
}

#[test]
fn a_format_is_generated_changed_tested_and_used() {
    let Some(world) = World::new(&["helm"]) else { return };
    let mut guide = Reader::open(&world, "writing-a-format");
    guide.paste();
    let below = "    file = {";
    let changed = world.read("charts/plugin.py").replace(below, &(guide.take("python") + below));
    world.write("charts/plugin.py", changed);
    guide.paste();
    let _dev = guide.start("dev.log", WITH_CHILDREN);
    world.until_instances(HOST, "charts", 1);
    guide.finish();
    world.sh("cmp hello-0.9.0.tgz charts/samples/hello-0.9.0.tgz");
}

#[test]
fn one_push_reaches_three_subscribers_and_one_of_them_attaches_reports() {
    let Some(world) = World::new(&["skopeo"]).and_then(npm::with_clients) else { return };
    let mut guide = Reader::open(&world, "subscribing-to-events");
    guide.paste();
    let _serving = guide.start("serve.log", WITH_CHILDREN);
    world.eventually("curl -fsS http://127.0.0.1:5000/readyz");
    guide.paste_one();
    world.until_instances(HOST, "npm", 1);

    guide.paste();
    let releases = guide.take("python");
    assert!(releases.lines().count() <= 20, "{releases}");
    world.write("releases/plugin.py", releases);
    guide.paste_one();
    guide.paste_one();
    until_logged(&world, "releases", "ui@1.0.0");

    guide.paste();
    world.write("report/plugin.py", guide.take("python"));
    guide.paste_one();
    until_logged(&world, "releases", "ui@1.1.0");
    until_logged(&world, "report", "ui-1.1.0.tgz");
    assert!(!world.sh(&format!("{LOGS} audit")).contains("ui-1.1.0.tgz"), "it is stopped");
    guide.paste_one();
    guide.paste_one();
    world.eventually(&format!("{LOGS} audit | sed -n '/ui-1.1.0.tgz/,$p' | grep '(attached)'"));
    guide.finish();

    only_new_versions_are_told(&world);
    an_image_gets_a_report(&world);
}

/// Events come in order, so the earlier ones are handled once that of 1.2.0 is.
fn only_new_versions_are_told(world: &World) {
    world.sh(". ./subscribing-to-events.terminal; cd ui
        npm deprecate ui@1.0.0 old; npm dist-tag add ui@1.0.0 stable
        npm version 1.2.0 --no-git-tag-version; npm publish");
    until_logged(world, "releases", "ui@1.2.0");
    until_logged(world, "report", "ui-1.2.0.tgz");
    let told = world.sh(&format!("{LOGS} releases"));
    assert_eq!(told.matches("has published").count(), 3, "{told}");
    let handled = world.sh(&format!("{LOGS} report"));
    assert!(!handled.contains("(attached)") && !handled.contains("/tags/"), "{handled}");
}

fn an_image_gets_a_report(world: &World) {
    image_layout(&world.path("image"), 1);
    let login = "ada:$(cat ada.password)";
    let options = format!("--dest-tls-verify=false --dest-creds {login} --digestfile image.digest");
    world.sh(&format!("skopeo copy {options} oci:image:latest docker://127.0.0.1:5000/shop/app:1"));
    let referrers = "http://127.0.0.1:5000/v2/shop/app/referrers/$(cat image.digest)";
    world.eventually(&format!("curl -fsS -u {login} {referrers} | grep vnd.example.report"));
}

fn until_logged(world: &World, process: &str, text: &str) {
    world.eventually(&format!("{LOGS} {process} | grep -F '{text}'"));
}

fn the_page_on_images(world: &World) {
    let [push, immutable, block, promote] = steps("formats/images");
    let app = format!("{REGISTRY}/shop/app");
    world.sh(&format!(
        "{push}podman push {app}:1.4 {app}:1.4.1; podman push {app}:1.4 {app}:v1
        podman build --label older=image --tag {app}:1.3 app; podman push {app}:1.3\n{immutable}{block}"
    ));
    world.refuses(&format!("podman push {app}:1.3 {app}:v1"), "immutable");
    world.refuses(&format!("podman pull {app}:1.3"), "see ticket 12");
    let said = world.sh(&promote);
    assert!(said.contains("Promoted 2 tags") && said.contains("shop/released-2026"), "{said}");
    let listed = world.sh("gossamer ls shop");
    assert!(listed.contains("shop/released") && !listed.contains("released-2026"), "{listed}");
}

fn caching_for_ci(world: &World) {
    let _upstreams = upstreams(world);
    let mut guide = Reader::open(world, "caching-for-ci");
    guide.replace(DOCKER_HUB, "https://mirror.example.org");
    // Unlike the reader's upstreams, these have no public address.
    guide.replace(" --upstream ", " --upstream-allow 127.0.0.1/32 --upstream ");
    guide.finish();
    assert!(world.read("job/node_modules/ms/index.js").contains("ms 1.0.0"), "2.0.0 is too young");

    let curl = format!("{IN_JOB}; curl -fsS --cacert $CA -u token:$TOKEN https://{REGISTRY}/artifacts");
    world.refuses(&format!("{curl}/static/shop/file/new -T package.json"), "403");
    world.refuses(&format!("{curl}/npm/shop/@acme%2fui"), "404");
    world.refuses(&format!("{curl}/pypi/shop/simple/acme-ui/"), "404");
    let asked = world.read("mirror.log");
    assert!(asked.contains("/npm/ms") && !asked.contains("acme"), "{asked}");
}

fn signed_images(world: &World) {
    Reader::open(world, "signed-images").finish();
    let image = format!("{REGISTRY}/shop/app:2");
    world.sh(&format!("podman build --label other=image --tag {image} app; podman push {image}"));
    world.refuses(&format!("podman pull {image}"), "not signed with a required key");
}

fn signatures_demanded_by_a_policy(world: &World, core: &mut Process) {
    world.write("depot/admission.rego", include_str!("../../../../policies/admission.rego"));
    let mut guide =
        Reader::of(world, "admission", &section("operating/admission", "Signatures demanded by a policy"));
    world.sh("cp signed-images.terminal admission.terminal");
    guide.paste();
    interrupt(core);
    *core = start_core(world, &mut guide);
    until_plugins(world);
    guide.finish();

    let image = format!("{REGISTRY}/prod/app:1");
    world.sh(&format!(
        "podman build --label org.opencontainers.image.source=other --tag {image} app; podman push {image}"
    ));
    world.refuses(&format!("podman pull {image}"), UNSIGNED);
}

fn backup_and_restore(world: &World, mut core: Process) {
    let mut guide = Reader::open(world, "backup-and-restore");
    guide.paste_one();
    guide.paste_one();
    let file = format!("https://{REGISTRY}/artifacts/static/shop/file/hello.txt");
    world.refuses(&format!("curl -fsS --cacert depot/tls.pem --netrc-file bob.netrc {file}"), "404");
    guide.paste();
    interrupt(&mut core);
    guide.paste();
    let _core = start_core(world, &mut guide);
    until_plugins(world);
    world.sh("podman rmi -af");
    guide.finish();

    world.sh(&format!("podman pull {REGISTRY}/prod/app@$(cat app.digest)"));
    world.refuses(&format!("podman pull --creds ada:$(cat ada.password) {REGISTRY}/prod/app:1"), UNSIGNED);
    // The upstreams are gone, and so is all that the clients had of them.
    world.sh(&format!(
        "rm -r .npm job/node_modules job/vendor; {IN_JOB}
        npm ci; pip install --target vendor six==1.16.0; podman pull {REGISTRY}/hub/alpine:3"
    ));
    assert!(world.read("job/node_modules/ms/index.js").contains("ms 1.0.0"));
    assert_eq!(world.read("job/vendor/six.py"), "what = 'six 1.16.0'\n");
    a_client_is_set_up(world);
}

/// npm has neither a login nor the certificate, except from `gossamer setup`.
fn a_client_is_set_up(world: &World) {
    let [set_up, token] = steps("formats/clients");
    world.sh(&format!("rm -r .npm; unset NODE_EXTRA_CA_CERTS\n{set_up}"));
    assert!(world.read("web/node_modules/ms/index.js").contains("ms 1.0.0"));
    let file = format!("https://{REGISTRY}/artifacts/static/shop/file/new.txt");
    let curl = format!("curl -fsS --cacert depot/tls.pem -u token:$TOKEN {file}");
    assert!(world.sh(&format!("{token}{curl} -T app/hello.txt; {curl}")).ends_with("hello, team"));
}

/// `ms`, `six` and `alpine` at https://mirror.example.org, which logs to `mirror.log`.
fn upstreams(world: &World) -> [Process; 2] {
    npm::mirror(world, "ms");
    world.wheel("www/wheels", "six", "1.16.0");
    let name = world.sh("ls www/wheels");
    let file = json!({
        "filename": name, "url": format!("/wheels/{name}"), "upload-time": "2021-05-05T00:00:00Z",
        "hashes": {"sha256": world.sh("sha256sum www/wheels/* | cut -c-64")},
    });
    let project = json!({"meta": {"api-version": "1.0"}, "name": "six", "files": [file]});
    world.write("www/simple/six/index", project.to_string());

    let storage = "storage: { filesystem: { rootdirectory: registry } }";
    world.write("registry.yaml", format!("version: 0.1\n{storage}\nhttp: {{ addr: '127.0.0.1:8000' }}"));
    // It would take podman's variable for a setting of its own.
    let serve = "env -u REGISTRY_AUTH_FILE docker-registry serve registry.yaml";
    let registry = world.listen("registry", 8000, serve);
    image_layout(&world.path("image"), 2);
    world.sh("skopeo copy --dest-tls-verify=false oci:image:latest docker://127.0.0.1:8000/library/alpine:3");

    let server = "server { listen 443 ssl; root www; access_log mirror.log;
        ssl_certificate server.crt; ssl_certificate_key server.key;
        location /simple/ { index index; default_type application/vnd.pypi.simple.v1+json; }
        location /v2/ { proxy_pass http://127.0.0.1:8000; } }";
    [registry, world.nginx(HOST, server)]
}

fn start_core(world: &World, guide: &mut Reader<'_>) -> Process {
    let core = guide.start("core.log", "");
    world.eventually(&format!("curl -fsS --cacert depot/tls.pem https://{REGISTRY}/readyz"));
    core
}

/// Ctrl-C.
fn interrupt(core: &mut Process) {
    core.signal(Signal::INT);
    assert!(core.wait().success());
}

fn until_plugins(world: &World) {
    for plugin in ["static", "npm", "pypi"] {
        world.until_instances(HOST, plugin, 1);
    }
}

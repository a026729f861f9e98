//! What the host needs a core or the command line for, by npm's protocol. The rest of it is tested in one process, in
//! `gossamer-plugin-packages`.

use std::os::unix::fs::PermissionsExt as _;

use gossamer_test_stores::Upstream;
use gossamer_test_stores::packages::npm_tarball;
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::{World, blocks, steps};

/// `publish REPOSITORY NAME VERSION [CONTENT [TAG]]`, and `offer NAME VERSION:DAYS…`, which writes an upstream's package.
pub(super) const FUNCTIONS: &str = r#"
get() { at=$1; shift; curl -sSL --fail-with-body -H "Authorization: Bearer $TOKEN" "$@" "http://127.0.0.1:5000/artifacts/npm/$at"; }
versions() { get "$1" >packument; jq -r '.versions | keys_unsorted | join(" ")' packument; }
pack() {
    d=$(mktemp -dp .); mkdir $d/package; echo "{\"name\": \"$1\", \"version\": \"$2\", \"x\": \"$3\"}" >$d/package/package.json
    tar -cz --mtime=@0 -C $d package
}
publish() {
    printf '{"versions": {"%s": {"name": "%s", "version": "%s", "description": "About %s"}}, "dist-tags": {"%s": "%s"},
        "_attachments": {"a": {"data": "%s"}}}' $3 $2 $3 "$4" ${5:-latest} $3 $(pack $2 $3 "$4" | base64 -w0) | get $1/$2 -X PUT -d @-
}
offer() {
    name=$1; shift; mkdir -p www/npm
    for one; do
        version=${one%:*}; pack $name $version public >www/$name-$version.tgz
        printf '{"name": "%s", "version": "%s", "time": "%s", "dist": {"tarball": "%s", "shasum": "%.40s"}}' $name $version \
            $(date -ud "${one#*:} days ago" +%FT%TZ) https://mirror.example.org/$name-$version.tgz "$(sha1sum www/$name-$version.tgz)"
    done | jq -s '{name: .[0].name, versions: INDEX(.version), time: INDEX(.version) | map_values(.time)}' >www/npm/$name
}
admin() { GOSSAMER_TOKEN_FILE=admin.token gossamer "$@"; }
"#;

pub(super) fn instances(world: &World, count: usize) {
    let states = "[.plugins[].instances[].state]";
    let check = format!("input | {states} | length == {count} and all(. == \"admitted\")");
    world.eventually(&format!("admin mesh plugins --output json | jq -ne '{check}'"));
}

#[test]
fn the_page_and_the_commands_work_and_rights_and_quotas_hold() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world =
        world.with_packages("registry.quotas = [{ below = 'artifacts/npm/small', manifests = 2 }]", &["npm"]);
    world.write("env", world.read("env") + FUNCTIONS);
    world.sh("offer left-pad 1.1.0:9 1.2.0:2 1.3.0:1");
    world.sh(&blocks("formats/packages", "sh"));
    assert_eq!(world.sh("versions shop/left-pad"), "1.1.0 1.3.0");
    world.refuses("get shop/@acme/ui", "local or reserved");
    world.sh("offer fork 1.0.0:9; publish shop fork 1.5.0; gossamer repo set npm/shop --merge fork");
    assert_eq!(world.sh("versions shop/fork"), "1.0.0 1.5.0");

    rights_and_quotas_hold(&world);
    a_repository_is_promoted_and_restored(&world);
    // The media types of bundled plugins take no room.
    let agent = |own: u8| format!("admin token create --agent '*' --media-types $(seq -s, -f a/b%g {own})");
    world.sh(&agent(31));
    world.refuses(&agent(32), "at most 32");
    the_page_on_upstreams_works(&world);
}

fn the_page_on_upstreams_works(world: &World) {
    let [offline_and_online, to_a_mirror, freeze, relist, _] = steps("formats/upstreams");
    let download =
        |repository: &str| format!("get {repository}/left-pad/-/left-pad-1.3.0.tgz | cmp - fetched.tgz");
    world.sh(&format!("cp www/left-pad-1.3.0.tgz fetched.tgz; {}; offer later 1.0.0:9", download("shop")));
    let (offline, online) = offline_and_online.split_once('\n').unwrap();
    world.refuses(&format!("{offline}; get shop/later"), "offline");
    world.sh(online);
    assert_eq!(world.sh("versions shop/later"), "1.0.0");

    // The mirror has never had the fetched version.
    world.sh("offer left-pad 1.1.0:9; mv www/npm www/npm-copy; rm www/left-pad-1.3.0.tgz");
    world.sh(&format!("{to_a_mirror}{}\n{freeze}{}", download("shop"), download("shop-2026-q1")));
    world.sh("gossamer repo set npm/shop --refresh 0s");
    assert_eq!(world.sh("versions shop/left-pad"), "1.1.0");
    world.sh(&relist);
    assert_eq!(world.sh("versions shop/left-pad"), "1.1.0 1.3.0");
}

fn rights_and_quotas_hold(world: &World) {
    world.sh("admin access-token create ci --robot ci --repositories 'artifacts/npm/shop/**' --rights pull,create >ci
        TOKEN=$(cat ci); publish shop app 1.0.0; publish shop app 2.0.0");
    assert_eq!(world.sh("get shop/app/latest | jq -r .version"), "2.0.0");
    for change in ["repo set npm/shop --reserve a", "package delete npm/shop app", "package purge npm/shop"] {
        world.refuses(&format!("GOSSAMER_TOKEN_FILE=ci gossamer {change}"), "lacks the right");
    }

    world.sh("publish small app 1.0.0");
    world.refuses("publish small app 2.0.0", "quota");
    assert_eq!(world.sh("versions small/app"), "1.0.0");
    world.sh("gossamer package delete npm/small app --forget");
}

fn a_repository_is_promoted_and_restored(world: &World) {
    world.refuses("gossamer repo promote npm/shop npm/stable app@3.0.0", "not found");
    world.sh("gossamer repo promote npm/shop npm/stable 'app@[12].*'; gossamer package delete npm/stable app@2.0.0");
    world.refuses("gossamer repo promote npm/shop npm/stable", "app@2.0.0 was deleted");
    let said = world.sh("gossamer repo promote npm/shop npm/stable --allow-incomplete 2>&1");
    assert!(said.contains("app@2.0.0 was deleted"), "{said}");

    world.sh("gossamer backup saved --config core.toml; gossamer repo delete artifacts/npm/stable --yes");
    world.refuses("get stable/app", "404");
    world.sh(
        "gossamer restore saved --repository artifacts/npm/stable; get stable/app/-/app-1.0.0.tgz | tar -tz",
    );
    assert_eq!(world.sh("versions stable/app"), "1.0.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_upstream_gets_its_login_and_doctor_reports_its_failures() {
    let mut mesh = crate::core().await;
    let netrc = mesh.path("netrc");
    // No repository takes this one.
    std::fs::write(&netrc, "default login c password d").unwrap();
    std::fs::set_permissions(&netrc, std::fs::Permissions::from_mode(0o600)).unwrap();
    let token = mesh.token("npm", &["*"]).await;
    let mut command = mesh.command();
    command
        .args(["plugin", "run", "npm"])
        .env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1")
        .env("GOSSAMER_NETRC", netrc);
    mesh.spawn_plugin(command, "npm", &token);
    mesh.until_routed("npm", "npm").await;

    let upstream = Upstream::start();
    let elsewhere = Upstream::start();
    std::fs::write(mesh.path("password"), "b").unwrap();
    let mut set = mesh.command();
    set.args(["repo", "set", "npm/shop", "--upstream", &upstream.url(""), "--upstream-user", "a"]);
    tool::run(set.arg("--upstream-password-file").arg(mesh.path("password")));
    for (name, files) in [("here", &upstream), ("there", &elsewhere)] {
        let tarball = npm_tarball(name, "1.0.0", "");
        let version = json!({ "name": name, "version": "1.0.0", "dist": { "tarball": files.url("a.tgz") } });
        upstream.put(name, json!({ "name": name, "versions": { "1.0.0": version } }).to_string());
        files.put("a.tgz", &tarball);
        let request = mesh.request(Method::GET, &format!("/artifacts/npm/shop/{name}/-/{name}-1.0.0.tgz"));
        let part = request.header("range", "bytes=2-11").send().await.unwrap();
        assert_eq!(part.bytes().await.unwrap(), tarball[2..12]);
    }
    let logins = |server: &Upstream| {
        Vec::from_iter(server.requests().iter().map(|asked| asked.header("authorization").map(str::to_owned)))
    };
    // The first request is the trial of `repo set`.
    assert_eq!(logins(&upstream), vec![Some("Basic YTpi".to_owned()); 4]);
    assert_eq!(logins(&elsewhere), [None]);

    upstream.fail_next(1, 401);
    assert_eq!(mesh.get("/artifacts/npm/shop/other").await.status(), StatusCode::BAD_GATEWAY);
    let doctor = tool::output(mesh.command().arg("doctor"));
    let said = String::from_utf8([doctor.stdout, doctor.stderr].concat()).unwrap();
    assert!(!doctor.status.success() && said.contains("upstream-failing"), "{said}");
}

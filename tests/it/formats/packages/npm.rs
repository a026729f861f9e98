//! npm, pnpm and both lines of yarn, with Verdaccio and static files as upstreams.

use std::path::PathBuf;

use gossamer_tests::tool;
use serde_json::{Value, json};

use super::advisories::{Case, assert_guarded};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{World, blocks, steps};

const TEAM: &str = "https://registry.example.org/artifacts/npm/shop";

/// `berry` is yarn 4. It and pnpm have minimum ages of their own.
const SHELL: &str = r#"
export NODE_EXTRA_CA_CERTS=$HOME/ca.crt npm_config_update_notifier=false npm_config_fetch_retries=0
export pnpm_config_update_notifier=false pnpm_config_minimum_release_age=0 YARN_ENABLE_TELEMETRY=0 YARN_NPM_MINIMAL_AGE_GATE=0
package() { mkdir -p $1; echo "{\"name\": \"$2\", \"version\": \"$3\"${4:+, $4}}" >$1/package.json; echo "console.log('$2 $3')" >$1/index.js; }
ask() { path=$1; shift; curl -sS --fail-with-body -H "Authorization: Bearer $TOKEN" "$@" "$TEAM/$path"; }
put() {
    base64 -w0 $3 | jq -R --arg name $1 --arg version $2 "{versions: {(\$version): {\$name, \$version, dist: {}}}, _attachments: {tgz: {data: .}}}" |
        ask $1 -X PUT --data-binary @-
}
"#;

fn world() -> Option<World> {
    Some(with_clients(World::new(&["nginx"])?)?.with_packages("", &["npm"]))
}

pub(super) fn with_clients(world: World) -> Option<World> {
    let tools =
        std::env::var_os("GOSSAMER_NPM_TOOLS").or_else(|| tool::skip("npm's clients are not installed"))?;
    let modules = PathBuf::from(tools).join("node_modules");
    let node = tool::find_node("typescript")?.join("bin/node");
    world.write("env", format!("{}\nTEAM={TEAM} MODULES={modules:?}{SHELL}", world.read("env")));
    world.write(".yarnrc", "disable-self-update-check true\n");
    world.sh(&format!(
        "ln -s {node:?} $MODULES/.bin/npm $MODULES/.bin/pnpm $MODULES/.bin/verdaccio bin
        ln -s $MODULES/yarn/bin/yarn.js bin/yarn; ln -s $MODULES/@yarnpkg/cli-dist/bin/yarn.js bin/berry"
    ));
    Some(world)
}

/// The settings by hand of the reference, and the page's file for yarn.
fn configure(world: &World) {
    let [_, yarn, _] = steps("formats/npm");
    world.sh(&(blocks("reference/formats/npm", "sh") + &yarn));
}

#[track_caller]
fn document(world: &World, path: &str) -> Value {
    world.sh(&format!("ask {path}")).parse().unwrap()
}

/// A package in `www/npm`, whose 1.0.0 is old and whose 2.0.0 is new.
pub(super) fn mirror(world: &World, name: &str) {
    let version = |version: &str| {
        let file = format!("{name}-{version}.tgz");
        let sha512 = world.sh(&format!(
            "package package {name} {version}; tar czf www/{file} package; openssl sha512 -binary www/{file} | base64 -w0"
        ));
        let dist = json!({"tarball": format!("https://mirror.example.org/{file}"), "integrity": format!("sha512-{sha512}")});
        json!({"name": name, "version": version, "dist": dist})
    };
    let packument = json!({
        "name": name, "dist-tags": {"latest": "2.0.0", "next": "2.0.0"},
        "versions": {"1.0.0": version("1.0.0"), "2.0.0": version("2.0.0")},
        "time": {"1.0.0": "2020-01-01T00:00:00.000Z", "2.0.0": world.sh("date -u +%FT%TZ")},
    });
    world.write(format!("www/npm/{name}"), packument.to_string());
}

#[test]
fn the_page_works_and_clients_edit_unpublish_and_show_a_refusal() {
    let Some(world) = world() else { return };
    mirror(&world, "ms");
    world.sh("package ui @acme/ui 1.0.0; head -c 200000 /dev/urandom | base64 >ui/README.md");
    world.sh(&blocks("formats/npm", "sh"));
    let said = world.sh("cd app; npm ci --cache empty >&2; node -r @acme/ui -r ms -e 0");
    assert_eq!(said, "@acme/ui 1.0.0\nms 1.0.0");
    for path in ["@acme/ui/1.0.0", "@acme%2fui/stable", "%40acme%2Fui/latest"] {
        assert_eq!(document(&world, path)["deprecated"], "use 2.0.0");
    }
    assert_eq!(document(&world, "-/ping"), json!({}));
    assert!(world.sh("pnpm search ui").contains("@acme/ui"));

    world.sh(
        "for n in 1 4; do package p$n @acme/ui 2.0.$n; tar czf $n.tgz p$n; put @acme/ui 2.0.$n $n.tgz; done",
    );
    world.sh("pnpm dist-tag rm @acme/ui stable");
    assert_eq!(document(&world, "-/package/@acme%2fui/dist-tags"), json!({"latest": "1.0.0"}));
    world.sh("npm unpublish @acme/ui@1.0.0");
    assert_eq!(document(&world, "@acme/ui")["dist-tags"], json!({"latest": "2.0.4"}));
    world.refuses("ask @acme/ui/-/ui-1.0.0.tgz", "404");
    world.sh("pnpm unpublish --force @acme/ui");
    world.refuses("put @acme/ui 2.0.1 1.tgz", "cannot be used again");
    world.refuses("ask @acme/ui", "404");
    assert!(!world.read("mirror.log").contains("acme"));

    world.refuses(
        r#"package bad bad 1.0.0; package liar good 1.0.0 '"scripts": {"postpack": "cp ../bad/package.json ."}'; npm publish ./liar"#,
        r#"the tarball's package.json names "good@1.0.0", not bad@1.0.0"#,
    );
    world.refuses("ask bad", "404");
    // pnpm applies its own minimum age to the times in the packument.
    world.sh("gossamer repo set npm/shop --age-exception ms@2.0.0");
    assert_eq!(document(&world, "ms/latest")["version"], "2.0.0");
    world.sh("package wary wary 1.0.0; cd wary; pnpm_config_minimum_release_age=1440 pnpm add ms; grep ms@1.0.0 pnpm-lock.yaml");
}

#[test]
fn every_client_publishes_installs_from_verdaccio_and_audits() {
    let Some(world) = world() else { return };
    configure(&world);
    world.write("verdaccio.yaml", "storage: peer\nweb: { enable: false }\nuplinks: {}\npackages: { '**': { access: $all, publish: $all } }");
    let verdaccio =
        world.listen("verdaccio", 4873, "verdaccio --config verdaccio.yaml --listen 127.0.0.1:4873");
    world.sh("echo always-auth=true >>.npmrc; tar czf ms.tgz -C $MODULES ms
        npm publish ms.tgz --registry http://127.0.0.1:4873 --//127.0.0.1:4873/:_authToken=none
        gossamer repo set npm/shop --upstream http://127.0.0.1:4873 --refresh 0s");
    world.sh(r#"base64 -w0 ms.tgz >ms.txt; curl -f 127.0.0.1:4873/ms >peer.json
        jq --rawfile data ms.txt '._attachments = {tgz: {$data}} | del(.versions[].dist)' peer.json | ask ../hosted/ms -T -"#);
    let essence = r#"jq -S '[.name, .readme, ."dist-tags", (.time | keys), (.versions[] | del(.dist.tarball, .readme, ._npmUser))]'"#;
    for path in ["ms", "../hosted/ms"] {
        assert_eq!(world.sh(&format!("ask {path} | {essence}")), world.sh(&format!("{essence} peer.json")));
    }

    world.sh(r#"for client in pnpm yarn berry; do package $client @acme/$client 1.0.0 '"dependencies": {"ms": "2"}'; done
        cd pnpm; pnpm publish --no-git-checks
        cd ../yarn; yarn publish --non-interactive
        cd ../berry; touch yarn.lock; berry install; berry npm publish"#);
    drop(verdaccio);
    for client in ["npm", "pnpm", "yarn", "berry"] {
        let said = world.sh(&format!(
            "package app-{client} app 1.0.0; cd app-{client}
            YARN_NODE_LINKER=node-modules {client} add @acme/pnpm @acme/yarn @acme/berry ms >&2
            node -r @acme/pnpm -r @acme/yarn -r @acme/berry -p 'require(\"ms\")(\"1s\")'"
        ));
        assert_eq!(said, "@acme/pnpm 1.0.0\n@acme/yarn 1.0.0\n@acme/berry 1.0.0\n1000", "{client}");
    }
    world.sh("mkdir offline; cd app-yarn; rm -r node_modules; YARN_YARN_OFFLINE_MIRROR=$HOME/offline yarn --cache-folder empty; test -s ~/offline/@acme-yarn-1.0.0.tgz");
    assert!(!world.read("app-berry/yarn.lock").contains("__archiveUrl"));
    audits(&world);
    logs_in(&world);
}

fn audits(world: &World) {
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/npm-upstream.py");
    let _upstream = world.listen("upstream", 8000, &format!("python3 {fixture}"));
    let advisory = json!({
        "id": 1, "title": "Slow parsing", "severity": "high", "vulnerable_versions": "<9.0.0", "cwe": [],
        "url": "https://mirror.example.org/GHSA-2222-3333-4444",
    });
    world.write("www/advisories", json!({"ms": [advisory]}).to_string());
    world.sh("ask ms >www/ms; gossamer repo set npm/shop --upstream http://127.0.0.1:8000");
    for audit in ["cd app-npm; npm audit", "cd app-pnpm; pnpm audit", "cd app-berry; berry npm audit"] {
        world.refuses(audit, "Slow parsing");
    }
    assert_eq!(world.sh("jq -r 'keys[]' audits | uniq"), "ms");
    world.refuses(
        "rm www/advisories; head -1 audits | ask -/npm/v1/security/advisories/bulk -d @-",
        "does not answer audits",
    );
}

/// As `bob`, who may only pull.
fn logs_in(world: &World) {
    world.sh("sed -i /_authToken/d .npmrc; : >prompts
        answer() { timeout 100 sh -c \"until grep -q $1 prompts; do sleep 0.1; done\"; echo $2; }
        { answer Username bob; answer Password a-long-password; } | npm login >prompts");
    assert_eq!(world.sh("pnpm whoami"), "bob");
    let token = format!("TOKEN={}", world.sh("sed -n 's/.*_authToken=//p' .npmrc"));
    assert_eq!(world.sh(&format!("{token}; ask -/npm/v1/security/advisories/bulk -d {{}}")), "{}");
    world.refuses(&format!("{token}; ask -/package/@acme/yarn/dist-tags/a -X PUT -d '\"1.0.0\"'"), "403");
    world.sh("npm logout");
    world.eventually(&format!("{token}; ask -/whoami 2>&1 | grep 401"));
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    ["one", "two"].into_iter().for_each(|name| mirror(&world, name));
    let build = r#"rm -rf app; package app app 1.0.0 '"dependencies": {"one": "^1", "two": "*"}, "optionalDependencies": {"absent": "1"}'
        cd app; echo "${url#https:}/:_authToken=$TOKEN" >.npmrc; npm install --registry $url/ --cache cache
        node -e 'require("one"); require("two")' | xargs | grep -x 'one 1.0.0 two 2.0.0'"#;
    assert_outlasted(&world, "npm", "npm/", "", build);
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let publish = "package $name $name 1.0.0; cd $name; npm publish --registry $url/ --${url#https:}/:_authToken=$TOKEN";
    let build = r#"rm -rf app; package app app 1.0.0; cd app
        npm install --registry $url/ --${url#https:}/:_authToken=$TOKEN --cache cache own bought free
        node -r own -r bought -r free -e 0 | xargs | grep -x 'own 1.0.0 bought 1.0.0 free 1.0.0'"#;
    assert_builds(&world, "npm", "", publish, build);
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["1.9.0", "1.10.0"];
    let publish = "package bad @acme/bad $version; cd bad; npm publish --registry $url/ --${url#https:}/:_authToken=$TOKEN";
    // The index leaves malware out, so only a URL, as in a lock file, leads to it.
    let install = "rm -rf app; package app app 1.0.0; cd app
        npm install --registry $url/ --${url#https:}/:_authToken=$TOKEN --cache cache $url/@acme/bad/-/bad-$version.tgz";
    assert_guarded(
        &world,
        &Case {
            format: "npm",
            ecosystem: "npm",
            package: "@acme/bad",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}

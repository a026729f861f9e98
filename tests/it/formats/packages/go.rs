//! The go command, with hosted modules, and with nginx as an upstream that has a checksum database.

use super::advisories::{Case, assert_guarded};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{HOST, URL, World, blocks};

const PSEUDO: &str = "v0.0.0-20200101000000-0123456789ab";

const FUNCTIONS: &str = r#"
export GOTOOLCHAIN=local GOFLAGS=-modcacherw
module() { mkdir -p $1/sub; printf 'module %s\n\ngo 1.21\n' $2 >$1/go.mod; echo package a | tee $1/a.go >$1/sub/a.go; }
push() { gossamer push go --repo shop --version "$@"; }
settings() { gossamer repo set go/shop "$@" >/dev/null; }
forget() { rm -rf go app; module app example.org/app; }
get() { path=$1; shift; curl -sSnL --fail-with-body "$@" "$REPO/$path"; }
"#;

/// After the commands of the manual.
fn world() -> Option<World> {
    let world = World::new(&["go", "git", "nginx"])?.with_packages("", &["go"]);
    world.write("env", format!("{}REPO={URL}/artifacts/go/shop{FUNCTIONS}", world.read("env")));
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/goproxy.py");
    world.sh(&format!(
        "go telemetry off; module greet example.org/acme/greet; forget; settings --option sumdb=sum.example.org
        go env -w GOSUMDB=$(python3 {fixture} www/go example.com/Public@v1.9.0 example.com/Public@v1.10.0 \
            example.com/Public/v2@v2.0.0-RC example.com/old@v3.0.0+incompatible example.com/untagged@{PSEUDO} \
            example.com/pinned@v1.0.0 example.org/acme/greet@v1.9.0 \
            example.com/young@v1.0.0 example.com/young@v1.1.0)"
    ));
    let said = world.sh(&blocks("formats/go", "sh"));
    assert!(said.contains("example.org/acme/greet v1.0.0\n"), "{said}");
    assert!(world.read("app/go.sum").contains(said.lines().next().unwrap()));
    assert!(world.read("app/go.mod").contains("example.com/Public v1.10.0"));
    Some(world)
}

#[test]
fn go_installs_and_verifies_what_an_upstream_has_and_what_is_pushed() {
    let Some(world) = world() else { return };
    world.sh("settings --refresh 0s");
    // From here on, go has the settings by hand.
    world.sh(&format!("rm .netrc; go env -u GOPROXY GONOSUMDB\n{}", blocks("reference/formats/go", "sh")));
    a_young_version_is_withheld_and_no_other_proxy_is_tried(&world);
    world.sh("settings --minimum-age 0s");
    an_upstream_may_compress_and_lack_a_database(&world);
    public_modules_resolve_also_in_an_outage(&world);
    assert!(!world.read("mirror.log").contains("acme"));

    world.sh("settings --no-upstream");
    every_kind_of_version_resolves(&world);
    hashes_are_those_that_go_gets_from_git(&world);
    what_go_could_not_install_is_refused(&world);
    world.refuses("forget; NETRC=/dev/null go list -m example.org/acme/greet@latest", "401");
    world.refuses("get sumdb/sum.example.org/supported", "404");
}

fn every_kind_of_version_resolves(world: &World) {
    world.sh(&format!(
        "a=example.org/acme; module big $a/Big/v2; module tip $a/tip; module old -; rm old/go.mod
        for version in v2.10.0 v2.9.0 v2.11.0-RC.1; do push $version big; done
        push {PSEUDO} tip; push $a/old@v3.0.0+incompatible old
        touch -d 2001-01-01 greet/a.go; chmod +x greet/a.go; push v1.0.0 greet
        echo retract v1.1.0 >>greet/go.mod; push v1.1.0 greet
        forget; go -C app get $a/Big/v2/sub $a/tip $a/old@v3.0.0 $a/greet"
    ));
    let list = |what: &str| world.sh(&format!("go -C app list -m {what}")).replace("example.org/acme/", "");
    assert_eq!(
        list("example.org/acme/..."),
        format!("Big/v2 v2.10.0\ngreet v1.0.0\nold v3.0.0+incompatible\ntip {PSEUDO}")
    );
    assert_eq!(list("-versions example.org/acme/Big/v2"), "Big/v2 v2.9.0 v2.10.0 v2.11.0-RC.1");
    assert_eq!(list("example.org/acme/tip@0123456"), format!("tip {PSEUDO}"));
    assert!(list("-f {{.Time}} example.org/acme/Big/v2@v2.11.0-RC.1").starts_with("20"));
    world.sh("gossamer repo keep go/shop 1; gossamer repo promote go/shop go/live; gossamer repo snapshot go/live go/frozen
        forget; GOPROXY=${REPO%shop}frozen go -C app get example.org/acme/greet");
    assert_eq!(list("example.org/acme/greet"), "greet v1.0.0");
    world.refuses("push v1.0.0 greet", "409");
    world.refuses("get example.org/acme/none/@v/list", "404");
}

fn hashes_are_those_that_go_gets_from_git(world: &World) {
    world.sh("git init -q source; cd source; echo terms >LICENSE
        for minor in 23 24; do
            module m$minor example.org/acme/all.git/m$minor; cd m$minor; sed -i s/1.21/1.$minor/ go.mod
            module nested example.org/nested; mkdir -p vendor/x sub/vendor/x; ln -s a.go link
            touch vendor/modules.txt vendor/a.go vendor/x/a.go sub/vendor/a.go sub/vendor/x/a.go sub.go .hidden 'Grüße 1'
            cd ..
        done
        git add .; git -c user.name=Ada -c user.email=ada@example.org commit -qm all; git tag m23/v1.0.0; git tag m24/v1.0.0
        git config --global url.file://$PWD.insteadOf https://example.org/acme/all");
    for name in ["m23", "m24"] {
        let direct = world.sh(&format!(
            "GOPROXY=direct go mod download -json example.org/acme/all.git/{name}@v1.0.0 | jq -r '.Error // .Sum, .GoModSum'"
        ));
        assert_eq!(world.sh(&format!("push v1.0.0 source/{name} | cut -d' ' -f3")), direct);
    }
}

fn what_go_could_not_install_is_refused(world: &World) {
    world.sh("module bad example.org/bad; touch bad/A.go");
    world.refuses("push v2303 bad", "not canonical");
    world.refuses("push v2.0.0 bad", "must end in /v2");
    world.refuses("push v1.0.0 bad", "collides");
    world.refuses("push v1.0.0 old", "has no go.mod");
    world.refuses("push example.org/bad@v1.0.0 greet", "names the module");
    world.refuses("get example.org/bad/@v/list", "404");
}

fn public_modules_resolve_also_in_an_outage(world: &World) {
    let modules = "example.com/Public example.com/Public/v2 example.com/old example.com/untagged";
    world.sh(&format!("forget; go -C app get example.com/Public/sub {modules}"));
    let go_sum = world.read("app/go.sum");
    assert_eq!(go_sum.lines().count(), 8, "{go_sum}");
    for version in ["v1.9.0", "v1.10.0"] {
        world.sh(&format!("cd www/go/example.com/!public/@v; cp {version}.info main.info"));
        assert_eq!(world.sh("go list -m -f {{.Version}} example.com/Public@main"), version);
    }
    let versions = "go list -m -versions example.com/Public example.com/old";
    assert_eq!(world.sh(versions), world.sh(&format!("GOPROXY=https://mirror.example.org/go {versions}")));
    world.sh("for kind in info mod zip; do
        file=example.com/pinned/@v/v1.0.0.$kind; get $file | cmp - www/go/$file; mv www/go/$file gone; get $file | cmp - gone
    done");

    world.sh(&format!("touch www/down; forget; go -C app get {modules}"));
    assert_eq!(world.read("app/go.sum"), go_sum);
    assert_eq!(world.sh("get example.com/pinned/@latest | jq -r .Version"), "v1.0.0");
    world.refuses("get example.com/unknown/@v/list", "error: 50");
}

fn a_young_version_is_withheld_and_no_other_proxy_is_tried(world: &World) {
    world.sh("touch www/go/example.com/young/@v/v1.1.0.info");
    world.refuses("go -C app get example.com/young@v1.1.0", "minimum age");
    let chain = "GOPROXY=$REPO,https://mirror.example.org/go go list -m";
    world.refuses(&format!("{chain} example.com/young@v1.1.0"), "minimum age");
    world.sh(&format!("REPO=${{REPO%shop}}empty; {chain} example.com/young@v1.0.0"));
    world.sh("settings --age-exception example.com/young@v1.1.0; go -C app get example.com/young@v1.1.0");
}

fn an_upstream_may_compress_and_lack_a_database(world: &World) {
    let server = "gzip on; gzip_types *; gzip_min_length 1; server { listen 127.0.0.1:8000; root www; location /go/sumdb { return 404; } }";
    world.sh("rm nginx.pid");
    let _nginx = world.nginx(HOST, server);
    world.sh("gossamer repo set go/plain --upstream http://127.0.0.1:8000/go/
        forget; GOSUMDB=off GOPROXY=${REPO%shop}plain go -C app get example.com/Public
        gossamer repo set go/plain --option sumdb=sum.example.org --option sumdb_url=https://mirror.example.org/go/sumdb/sum.example.org
        forget; GOPROXY=${REPO%shop}plain go -C app get example.com/Public");
    assert!(world.read("app/go.mod").contains("example.com/Public v1.10.0"));
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    // go asks for each prefix of a package's path, and needs 404 for those that are no module.
    let build = format!(
        "forget; cd app; export GOPROXY=$url; go get example.com/Public/sub@v1.9.0 example.com/untagged@{PSEUDO}
        go build example.com/Public/sub"
    );
    assert_outlasted(&world, "go", "go/", "--option sumdb=sum.example.org", &build);
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let publish = "module $name example.net/$name; gossamer push go --repo ${url##*/} --version v1.0.0 $name";
    let build = "forget; cd app; export GOPROXY=$url GOSUMDB=off
        for name in own bought free; do go get example.net/$name/sub; go build example.net/$name/sub; done";
    assert_builds(&world, "go", "", publish, build);
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["v1.9.0", "v1.10.0"];
    let publish = "module bad example.net/Bad; gossamer push go --repo far --version $version bad";
    let install = "forget; cd app; GOPROXY=$url GOSUMDB=off go get example.net/Bad/sub@$version";
    assert_guarded(
        &world,
        &Case {
            format: "go",
            ecosystem: "Go",
            package: "example.net/Bad",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}

//! pypi's reserved names and minimum age, and the commands that it shares with the other formats.

mod commands;

use gossamer_tests::python::Distribution;
use serde_json::json;

use super::advisories::{Case, assert_guarded};
use super::groups::{assert_builds, download};
use super::outages::assert_outlasted;
use super::{URL, World};

const OLD: &str = "other/other-1.0-py3-none-any.whl";
const NEW: &str = "other/other-2.0-py3-none-any.whl";

/// The upstream of `pypi/team` has `other` 1.0 from long ago and 2.0 from an hour ago, and `acme-core` without a time.
fn world() -> Option<World> {
    let world = World::new(&["nginx"])?.with_python()?.with_packages("", &["pypi"]);
    let files = [("1.0", "2020-01-01"), ("2.0", "1 hour ago")].map(|(version, time)| {
        let wheel = Distribution::wheel("other", version, &[]);
        wheel.write_to(&world.path("www/other"));
        let path = format!("www/other/{}", wheel.file);
        world.write(format!("{path}.metadata"), format!("Metadata-Version: 2.1\nName: other\nVersion: {version}\n"));
        let hashes = |end: &str| json!({ "sha256": world.sh(&format!("sha256sum {path}{end} | cut -c-64")) });
        let time = world.sh(&format!("date -ud '{time}' +%FT%T.000000Z"));
        json!({ "url": wheel.file, "hashes": hashes(""), "core-metadata": hashes(".metadata"), "upload-time": time })
    });
    world.write("www/other/index.html", json!({ "files": files }).to_string());
    world.wheel("www/acme-core", "acme_core", "9.0");
    world.write("www/acme-core/index.html", "<a href=acme_core-9.0-py3-none-any.whl>");
    world.sh(
        "echo export PIP_INDEX_URL=https://ada:$TOKEN@registry.example.org/artifacts/pypi/team/simple >>env
        gossamer repo set pypi/team --upstream https://mirror.example.org/",
    );
    Some(world)
}

fn status(world: &World, path: &str) -> String {
    world.status("", &format!("/artifacts/pypi/team/simple/{path}"))
}

fn page(world: &World, project: &str) -> String {
    world.get(&format!("/artifacts/pypi/team/simple/{project}/"))
}

/// The layers of a part of the repository.
fn layers(part: &str) -> String {
    let get = format!("curl -fsS -u ada:$TOKEN {URL}/v2/artifacts/pypi/team/{part}");
    format!("for tag in $({get}/tags/list | jq -r .tags[]); do {get}/manifests/$tag; done | jq -c .layers[]")
}

#[test]
fn a_young_file_is_withheld_from_pip_even_if_it_was_fetched_before() {
    let Some(world) = world() else { return };
    assert_eq!([OLD, NEW].map(|file| status(&world, file)), ["200"; 2]);
    world.eventually(&format!("{} | grep -c file.package...other | grep -x 2", layers("other.upstream")));
    let facts = world.sh(&format!("{} | grep file.version...1.0", layers("other.upstream")));
    assert!(facts.contains(r#"{\"published\":\"2020-01-01T00:00:00Z\"}"#), "{facts}");

    let downloads = format!(
        "curl -fsS -u ada:$TOKEN {URL}/v2/artifacts/pypi/team/other.upstream/tags/list | jq -r .tags[] | while read -r tag; do
            curl -sS -u ada:$TOKEN \"{URL}/api/v1/content/artifact?stored=artifacts/pypi/team/other.upstream&tag=$tag\"
        done | jq -s 'map(select(.file.name | tostring | endswith(\"1.0-py3-none-any.whl\")).downloads) | add'"
    );
    let before: u32 = world.sh(&downloads).parse().unwrap();
    world.sh("gossamer repo set pypi/team --minimum-age 3d; pip install other");
    world.eventually(&format!("test $({downloads}) -gt {before}"));
    assert_eq!(world.read("installed/other.py"), "what = 'other 1.0'\n");
    assert_eq!(world.read("mirror.log").matches(".whl ").count(), 2, "fetched files stay found");
    world.refuses(&format!("pip install $PIP_INDEX_URL/{NEW}"), "other 2.0 is younger than");
    assert_eq!(status(&world, &format!("{NEW}.metadata")), "403");
    assert_eq!(world.status("-I", &format!("/artifacts/pypi/team/simple/{NEW}")), "403");
    assert_eq!(world.status("-r 0-1", &format!("/artifacts/pypi/team/simple/{OLD}")), "206");
    let on_v2 = |file: &str| {
        let hash = world.sh(&format!("sha256sum www/{file} | cut -c-64"));
        world.status(
            "-u bob:a-long-password",
            &format!("/v2/artifacts/pypi/team/other.upstream/blobs/sha256:{hash}"),
        )
    };
    assert_eq!([OLD, NEW].map(on_v2), ["200", "403"]);
    assert!(!page(&world, "acme-core").contains("9.0"), "it was first seen just now");
    let stub = world.get("/v2/artifacts/pypi/team/simple.index/manifests/upstream");
    let is_restricted =
        stub.contains("pypi.upstream.restricted.v1+json") && !stub.contains("pypi.upstream.v1+json");
    assert!(is_restricted, "the policy would serve everything: {stub}");

    world.sh("gossamer repo set pypi/team --no-upstream; gossamer repo set pypi/team --upstream https://mirror.example.org/
        touch www/down");
    assert_eq!([OLD, NEW].map(|file| status(&world, file)), ["200", "403"]);
    assert!(!page(&world, "other").contains("other-2.0"));
    world.sh("gossamer repo set pypi/team --age-exception Other@2");
    assert!(page(&world, "other").contains("other-2.0") && status(&world, NEW) == "200");

    // Neither a refresh nor a purge moves the first sighting.
    world.sh("rm www/down; gossamer repo set pypi/team --minimum-age 1s --refresh 0s");
    world.eventually("curl -fsS $PIP_INDEX_URL/acme-core/ | grep acme_core-9.0");
    assert_eq!(world.sh("gossamer package purge pypi/team --output json | jq .deleted"), "3");
    world.sh("echo '<p>' >>www/acme-core/index.html");
    assert!(page(&world, "acme-core").contains("9.0") && status(&world, OLD) == "200");
    world.eventually("test $(grep -c '.whl ' mirror.log) -ge 3"); // nginx logs after it has answered
    assert_eq!(world.read("mirror.log").matches(".whl ").count(), 3);

    // The page keeps the hash of the stored bytes, and its change does not stop a restore.
    world.eventually(&format!("{} | grep file.package", layers("other.upstream")));
    let hash =
        world.sh(&format!("gossamer backup saved --config core.toml >&2; sha256sum www/{OLD} | cut -c-64"));
    world.sh("sed -Ei 's/[0-9a-f]([0-9a-f]{63})/\\10/g' www/other/index.html; echo >>www/other/index.html");
    assert!(page(&world, "other").contains(&hash));
    world.refuses("GOSSAMER_TOKEN_FILE=admin.token gossamer doctor", "the upstream has changed it");
    world.sh("gossamer restore saved --repository artifacts/pypi/team");
}

#[test]
fn a_reserved_name_never_reaches_the_upstream_and_can_be_published_searched_and_deleted() {
    let Some(world) = world() else { return };
    let public = "acme-core/acme_core-9.0-py3-none-any.whl";
    assert_eq!(status(&world, public), "200");
    world.eventually(&format!("{} | grep file.package", layers("acme-core.upstream")));
    world.sh("gossamer repo set pypi/team --reserve 'Acme_*'; : >mirror.log");
    assert_eq!([public, "acme-core/", "acme-new/"].map(|path| status(&world, path)), ["404"; 3]);
    for (options, cause) in [
        ("--merge other@1", "in merged"),
        ("--option a=b", "does not support the setting options"),
        ("--age-exception other==2.0", "NAME@VERSION"),
    ] {
        world.refuses(&format!("gossamer repo set pypi/team {options}"), cause);
    }

    for version in ["1.10", "1.9"] {
        world.wheel(version, "acme_core", version);
        world.sh(&format!(
            "curl -fsS -u ada:$TOKEN -F :action=file_upload -F protocol_version=1 -F name=acme_core -F version={version} \
             -F content=@$(echo {version}/*) {URL}/artifacts/pypi/team/"
        ));
    }
    let search = "gossamer package search pypi/team Acme_C --output json | jq -c .packages[].versions";
    assert_eq!(world.sh(search), r#"["1.9","1.10"]"#);
    assert_eq!(
        world.sh(&format!("gossamer package delete pypi/team acme.core@1.10 >&2; {search}")),
        r#"["1.9"]"#
    );
    world.refuses("gossamer package delete pypi/team acme-core@3 --forget", "not found");
    world.sh("gossamer repo set pypi/team --remove --reserve 'Acme_*'; gossamer package delete pypi/team acme-core");
    assert_eq!(status(&world, public), "404");
    world.sh("gossamer backup saved --config core.toml; gossamer repo delete artifacts/pypi/team --yes
        gossamer restore saved --repository artifacts/pypi/team");
    assert_eq!(status(&world, public), "404");
    world.sh("gossamer package delete pypi/team acme-core --forget");
    assert_eq!(status(&world, public), "200");
    assert_eq!(world.read("mirror.log"), "");

    assert!(page(&world, "acme-core").contains("9.0"));
    world.sh("gossamer package purge pypi/team acme-core");
    assert_eq!(status(&world, public), "200");
    world.eventually(&format!("grep -F {public} mirror.log"));
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    let build = "rm -rf installed; pip install --no-cache-dir --retries 0 --index-url https://ada:$TOKEN@${url#https://}/simple other acme-core
        grep 2.0 installed/other.py";
    assert_outlasted(&world, "pypi", "", "", build);
}

#[test]
fn the_upstream_never_replaces_a_deleted_version_of_a_merged_project() {
    let Some(world) = world() else { return };
    world.wheel("dist", "other", "1.0");
    world.sh(&format!(
        "gossamer repo set pypi/team --merge other
        curl -fsS -u ada:$TOKEN -F :action=file_upload -F protocol_version=1 -F name=other -F version=1.0 \
            -F content=@$(echo dist/*) {URL}/artifacts/pypi/team/"
    ));
    assert_eq!([OLD, NEW].map(|path| status(&world, path)), ["200", "200"]);
    world.sh("gossamer package delete pypi/team other@1.0");
    assert_eq!([OLD, NEW].map(|path| status(&world, path)), ["404", "200"]);
    assert!(!page(&world, "other").contains("other-1.0"));
    world.sh("gossamer package delete pypi/team other --forget");
    assert_eq!(status(&world, OLD), "200");
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let Some(uv) = gossamer_tests::python::program("uv") else { return };
    ["own", "bought", "free"].into_iter().for_each(|name| world.wheel(name, name, "1.0"));
    let publish = "twine upload -u __token__ -p $TOKEN --repository-url $url/ $name/*";
    let build = format!("rm -rf installed by-uv; index=https://ada:$TOKEN@${{url#https://}}/simple; pip install --index-url $index own bought free
        {:?} pip install --no-cache --no-python-downloads --target by-uv --index-url $index own bought free
        for name in own bought free; do test -s installed/$name.py; test -s by-uv/$name.py; done", uv.get_program());
    assert_builds(&world, "pypi", "simple/", publish, &build);
    assert!(world.get("/artifacts/pypi/all/simple/").contains("own/"));
    for name in ["own", "bought", "free"] {
        let wheel = format!("pypi/all/simple/{name}/{name}-1.0-py3-none-any.whl");
        assert_eq!(download(&world, "-u ada:$TOKEN", &wheel), (200, true), "{name}");
    }
    world.refuses("gossamer repo delete pypi/hosted --yes", "pypi/hosted is in a group");
    world.refuses(
        &format!(
            "gossamer repo set pypi/hosted --merge free; url={URL}/artifacts/pypi/all name=free; {publish} >&2"
        ),
        "replaces",
    );
    world.sh("gossamer package delete pypi/hosted own@1.0");
    assert!(!world.get("/artifacts/pypi/all/simple/").contains("own/"));
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["2.0rc1", "2.0"];
    versions.iter().for_each(|version| world.wheel(version, "bad_one", version));
    let publish = "twine upload -u __token__ -p $TOKEN --repository-url $url/ $version/*";
    let install = "rm -rf installed; pip install --index-url https://ada:$TOKEN@${url#https://}/simple bad-one==$version";
    assert_guarded(
        &world,
        &Case {
            format: "pypi",
            ecosystem: "PyPI",
            package: "Bad.One",
            versions,
            index: "simple/",
            publish,
            install,
            shows_reason: true,
        },
    );
    world.sh("gossamer block add pypi bad-one@2.0.0 --repo pypi/far --reason spelling");
    assert_eq!(world.status("", "/artifacts/pypi/far/simple/bad-one/bad_one-2.0-py3-none-any.whl"), "403");
}

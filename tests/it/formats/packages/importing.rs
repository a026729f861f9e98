//! `gossamer import --from`: mocks of Nexus and Artifactory, the real Verdaccio and devpi, and directories.

mod comparing;

use gossamer_test_stores::packages::{chart, gem, go_zip, nupkg, pom, zip};
use gossamer_tests::python;
use serde_json::{Value, json};

use super::{URL, World, blocks, npm, steps};
use crate::registry::image_layout;

const MANAGERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/managers.py");
const SOURCE: &str = "http://127.0.0.1:8081";
const OLD: &str = "2021-02-03T04:05:06";

/// Writes one package of each format into `old`, which the mock serves.
fn fill(world: &World) {
    let hosted = |name, format| json!({ "name": name, "format": format, "type": "hosted", "apt": { "distribution": "bookworm" } });
    let group = |name, format, members: &[&str]| json!({ "name": name, "format": format, "type": "group", "group": { "memberNames": members } });
    let all = json!([
        group("maven-public", "maven2", &["maven-releases", "maven-snapshots"]), group("npm-all", "npm", &["NPM-Own", "npm-proxy"]),
        hosted("maven-releases", "maven2"), hosted("maven-snapshots", "maven2"), hosted("NPM-Own", "npm"), hosted("python", "pypi"),
        hosted("crates", "cargo"), hosted("modules", "go"), hosted("files", "raw"), hosted("rpms", "yum"), hosted("debs", "apt"),
        hosted("images", "docker"), hosted("conan-hosted", "conan"),
        { "name": "npm-proxy", "format": "npm", "type": "proxy", "proxy": { "remoteUrl": "https://ann:hunter2@mirror.example.org/npm" } },
        { "name": "hub", "format": "docker", "type": "proxy", "proxy": { "remoteUrl": "https://mirror.example.org" }, "dockerProxy": { "indexType": "HUB" } },
        { "name": "docker", "format": "docker", "type": "group", "group": { "memberNames": ["images", "hub"] }, "docker": { "httpPort": 8082 } },
    ]);
    world.write("old/repositories.json", all.to_string());
    for (stem, version) in
        [("releases/g/a/1/a-1", "1"), ("snapshots/g/a/2-SNAPSHOT/a-2-20200101.120000-1", "2-SNAPSHOT")]
    {
        world.write(format!("old/maven-{stem}.pom"), pom("g", "a", version, ""));
        world.write(format!("old/maven-{stem}.jar"), zip(&[("a", b"a")]));
    }
    world.write("old/maven-releases/g/a/maven-metadata.xml", "outdated");
    let packument = json!({
        "versions": { "1.0.0": {}, "2.0.0": { "deprecated": "broken" } }, "dist-tags": { "latest": "1.0.0", "next": "2.0.0" },
        "time": { "1.0.0": "2019-01-01T00:00:00.000Z" },
    });
    world.write("old/NPM-Own/@s/p/.index", packument.to_string());
    world.wheel("old/python/packages/my-lib/1.0", "my_lib", "1.0");
    world.write(
        "old/python/simple/my-lib/.index",
        "<a href=../../packages/my-lib/1.0/my_lib-1.0-py3-none-any.whl data-yanked=bad>",
    );
    let needs = json!([{ "name": "alias", "package": "real", "req": "^1" }]);
    world.write(
        "old/crates/te/xt/text",
        json!({ "name": "text", "vers": "1.0.0", "deps": needs, "features2": { "f": [] }, "yanked": true })
            .to_string(),
    );
    world.write("text-1.0.0/Cargo.toml", "package = { name = 'text', version = '1.0.0' }");
    world.write("old/modules/example.org/m/@v/v1.0.0.zip", go_zip("example.org/m", "v1.0.0", ""));
    world.write("old/files/a b#1.txt", "text");
    world.rpm("old/rpms/9/x86_64", "hello", "1.0");
    world.write(
        "deb/DEBIAN/control",
        "Package: hello\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n",
    );
    world.write("old/images/v2/_catalog", r#"{"repositories": ["app"]}"#);
    world.write("old/images/v2/app/tags/list", r#"{"tags": ["1"]}"#);
    image_layout(&world.path("layout"), 1);
    npm::mirror(world, "free");
    world.write("www/v2/index.html", "{}");
    world.sh(&format!(
        "mkdir -p old/NPM-Own/@s/p/- old/crates/crates/text/1.0.0 old/debs; echo admin:secret >login
        for version in 1.0.0 2.0.0; do package package @s/p $version; tar czf old/NPM-Own/@s/p/-/p-$version.tgz package; done
        tar czf old/crates/crates/text/1.0.0/download text-1.0.0; dpkg-deb -b deb old/debs
        cd old/images/v2/app; mkdir blobs manifests
        for blob in ~/layout/blobs/sha256/*; do cp $blob blobs/sha256:$(basename $blob); done
        cp blobs/$(jq -r .manifests[0].digest ~/layout/index.json) manifests/1
        mkdir -p ~/old/hub/v2; cp -r . ~/old/hub/v2/base
        find ~/old -type f -exec touch -d {OLD}Z {{}} +"
    ));
}

/// A core with the mounts that a dry run writes, and the running mock.
fn world(kind: &str) -> Option<World> {
    let mut world = npm::with_clients(World::new(&["nginx", "dpkg-deb", "podman"])?.with_python()?)?;
    fill(&world);
    world.processes.push(world.listen("managers", 8081, &format!("python3 {MANAGERS} 8081 old")));
    world.refuses(&format!("gossamer import {SOURCE} --from {kind} --dry-run"), "--credentials-file");
    world.refuses(&format!("gossamer import {SOURCE} --from {kind} --credentials-file login --dry-run --mounts-file mounts.toml"), "cannot reach");
    let mounts = format!("also_listen = ['127.0.0.1:8082']\n{}", world.read("mounts.toml"));
    let world =
        world.with_packages(&mounts, &["apt", "cargo", "go", "maven", "npm", "pypi", "static", "yum"]);
    world.sh("echo export GOSSAMER_TOKEN_FILE=$HOME/admin.token >>env");
    Some(world)
}

fn document(world: &World, path: &str) -> Value {
    world.get(path).parse().unwrap()
}

fn assert_all_is_here(world: &World) {
    let metadata = world.get("/artifacts/maven/maven-public/g/a/maven-metadata.xml");
    assert!(
        ["<version>1<", "<version>2-SNAPSHOT<", "20210203040506"].iter().all(|text| metadata.contains(text)),
        "{metadata}"
    );
    let packument = document(world, "/artifacts/npm/npm-all/@s/p");
    assert_eq!(packument["dist-tags"], json!({ "latest": "1.0.0", "next": "2.0.0" }));
    assert_eq!(packument["versions"]["2.0.0"]["deprecated"], "broken");
    assert_eq!(packument["time"]["1.0.0"], "2019-01-01T00:00:00.000Z");
    let page =
        document(world, "/artifacts/pypi/python/simple/my-lib/?format=application/vnd.pypi.simple.v1%2Bjson");
    assert_eq!([&page["files"][0]["yanked"], &page["files"][0]["upload-time"]], ["bad", &format!("{OLD}Z")]);
    let line = document(world, "/artifacts/cargo/crates/index/te/xt/text");
    assert_eq!(
        json!([line["yanked"], line["features"], line["deps"][0]["name"], line["deps"][0]["package"]]),
        json!([true, { "f": [] }, "alias", "real"])
    );
    assert!(world.get("/artifacts/go/modules/example.org/m/@latest").contains(OLD));
    assert!(
        world.get("/artifacts/apt/debs/dists/bookworm/main/binary-amd64/Packages").contains("Package: hello")
    );
    assert_eq!(world.get("/v2/images/app/manifests/1"), world.read("old/images/v2/app/manifests/1").trim());
    for listed in ["images/app", "static/files", "yum/rpms hello"] {
        let entries = world.sh(&format!("gossamer ls {listed} --output json"));
        assert!(entries.contains(OLD) || entries.contains("1612325106"), "{entries}");
    }
    assert!(
        world
            .get("/artifacts/yum/api/v1/repository/package:list?repository=artifacts/yum/rpms")
            .contains("2021-02-03")
    );
}

/// Installs by the URLs that the old server has written into lock files.
fn assert_old_urls_work(world: &World, [registry, tarball, wheel, root]: [&str; 4]) {
    let entry = |path: &str| json!({ "version": "1.0.0", "resolved": format!("{URL}{registry}/{path}") });
    let packages =
        json!({ "node_modules/@s/p": entry(tarball), "node_modules/free": entry("free/-/free-1.0.0.tgz") });
    world.write("app/package-lock.json", json!({ "lockfileVersion": 3, "packages": packages }).to_string());
    let said = world.sh(&format!(
        r#"pip install https://ada:$TOKEN@registry.example.org{wheel}/my_lib-1.0-py3-none-any.whl >&2
        package app app 1.0.0 '"dependencies": {{"@s/p": "1", "free": "1"}}'; cd app
        npm ci --no-audit --registry {URL}{registry}/ --//registry.example.org{registry}/:_authToken=$TOKEN >&2; node -r @s/p -r free -e 0"#
    ));
    assert_eq!(said, "@s/p 1.0.0\nfree 1.0.0");
    assert!(world.get(&format!("{registry}/@s%2fp")).contains(&format!("{registry}/@s/p/-/p-1.0.0.tgz")));
    assert_eq!(world.status("-H Authorization:", &format!("{registry}/@s%2fp")), "401");
    assert_eq!(world.get(&format!("{root}/files/a%20b%231.txt")), "text");
    for path in ["maven-public/g/a/1/a-1.jar.sha1".to_owned(), world.sh("cd old; ls rpms/9/x86_64/*")] {
        assert_eq!(world.status("", &format!("{root}/{path}")), "200", "{path}");
    }
}

#[test]
fn the_guide_moves_a_team_from_nexus() {
    let Some(world) = world("nexus") else { return };
    world.sh("gossamer repo set hub --upstream https://mirror.example.org/ --upstream-allow 127.0.0.1");
    let said =
        world.sh(&blocks("guides/moving-from-nexus", "sh").replace("https://nexus.example.org", SOURCE));
    assert!(said.contains("users, rights") && said.contains("Copied 14 files or tags; 0 were"), "{said}");
    assert!(said.contains("Copied 0 files or tags; 14 were"), "{said}");
    let settings = world.sh("gossamer repo show maven/maven-public");
    assert!(settings.contains("com.acme*") && settings.contains("patched-library"), "{settings}");
    // The upstream no longer has the base image.
    world.write(
        "build/Dockerfile",
        "FROM 127.0.0.1:8082/base:1\nCOPY --from=127.0.0.1:8082/app:1 /file-0 /copied\n",
    );
    world.sh("gossamer repo set hub --refresh 0; podman build --tls-verify=false --creds bob:a-long-password build");
    assert!(!said.contains("hunter2"), "{said}");
    assert_all_is_here(&world);
    assert_old_urls_work(
        &world,
        [
            "/repository/npm-all",
            "@s/p/-/p-1.0.0.tgz",
            "/repository/python/packages/my-lib/1.0",
            "/repository",
        ],
    );
}

#[test]
fn an_import_from_artifactory_fails_until_all_is_here_and_then_continues() {
    let Some(world) = world("artifactory") else { return };
    let import = format!("gossamer import {SOURCE} --from artifactory --credentials-file login");
    world.write("old/NPM-Own/@s/p/-/p-2.0.0.tgz.wrong", "");
    world.write("old/conan-hosted/a.tgz", "");
    let said = world.sh(&format!("gossamer repo keep go/modules 1 --yes; ! {import} --output json"));
    for cause in [
        "does not match the checksum",
        "conan cannot be imported",
        "waits until all of its member NPM-Own",
        "could delete",
    ] {
        assert!(said.contains(cause), "{said}");
    }
    assert_eq!(world.status("", "/artifacts/npm/npm-all/free"), "404");
    let said = world.sh(&format!(
        "rm old/NPM-Own/@s/p/-/*.wrong; gossamer repo keep go/modules 0; {import} npm-all modules"
    ));
    assert!(said.contains("Copied 2 files or tags; 1 were"), "{said}");
    assert_all_is_here(&world);
    assert_old_urls_work(
        &world,
        [
            "/artifactory/api/npm/npm-all",
            "@s/p/-/@s/p-1.0.0.tgz",
            "/artifactory/api/pypi/python/my-lib/1.0",
            "/artifactory",
        ],
    );
    world.write("old/files/a b#1.txt", "changed");
    world.refuses(&format!("{import} files"), "has other content here");
    world.sh(&format!(
        "{import} --exclude 'conan-*' --exclude hub --exclude 'files/*.txt'; {import} files --overwrite"
    ));
    assert_eq!(world.get("/artifactory/files/a%20b%231.txt"), "changed");

    let inner = json!({ "name": "inner", "format": "npm", "type": "proxy", "proxy": { "remoteUrl": "http://192.168.77.1/" } });
    world.write("old/repositories.json", json!([inner]).to_string());
    world.refuses(&format!("{import} --dry-run"), "--upstream-allow");
}

#[test]
fn nuget_packages_gems_and_charts_keep_their_dates_groups_and_urls() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let all = ["nuget", "rubygems", "helm"].map(|format| [
        json!({ "name": format, "format": format, "type": "hosted" }),
        json!({ "name": format!("{format}-all"), "format": format, "type": "group", "group": { "memberNames": [format] } }),
    ]);
    world.write("old/repositories.json", json!(all.concat()).to_string());
    world.write("old/nuget/A.B/1.0.0", nupkg("A.B", "1.0.0", ""));
    world.write("old/nuget/anywhere/A.B.2.0.nupkg", nupkg("A.B", "2.0", ""));
    let registrations =
        json!({ "@id": format!("{SOURCE}/repository/nuget/entries"), "@type": "RegistrationsBaseUrl" });
    world.write("old/nuget/index.json", json!({ "resources": [registrations] }).to_string());
    let leaves = [("1.0.0", false), ("2.0.0", true)].map(|(version, listed)| {
        json!({ "catalogEntry": { "id": "A.B", "version": version, "listed": listed }, "packageContent": version })
    });
    world.write("old/nuget/entries/a.b/index.json", json!({ "items": [{ "items": leaves }] }).to_string());
    world.write("old/rubygems/gems/a-1.0.gem", gem("a", "1.0", ""));
    world.write("old/helm/a/renamed.tgz", chart("a", "1.0.0", ""));
    for index in ["rubygems/specs.4.8.gz", "rubygems/info/a", "helm/index.yaml"] {
        world.write(format!("old/{index}"), "outdated");
    }
    world.sh(&format!("echo admin:secret >login; find old -type f -exec touch -d {OLD}Z {{}} +"));
    let _managers = world.listen("managers", 8081, &format!("python3 {MANAGERS} 8081 old"));
    let import = format!("gossamer import {SOURCE} --credentials-file login --from");
    world.refuses(&format!("{import} nexus --dry-run --mounts-file mounts.toml"), "cannot reach");
    let mounts = world.read("mounts.toml");
    let world = world.with_packages(&mounts, &["nuget", "gems", "helm"]);

    assert!(world.sh(&format!("{import} nexus")).contains("Copied 4 files"));
    assert!(world.sh(&format!("{import} artifactory")).contains("4 were here already"));
    for index in ["nuget-all/v3/registration/a.b/index.json", "rubygems-all/info/a", "helm-all/index.yaml"] {
        assert!(world.get(&format!("/repository/{index}")).contains(OLD), "{index}");
    }
    let entries = world.get("/repository/nuget/v3/registration/a.b/index.json");
    assert_eq!(
        [r#""listed":false"#, r#""listed":true"#].map(|state| entries.contains(state)),
        [true; 2],
        "{entries}"
    );
    assert!(world.get("/repository/nuget-all/index.json").contains("/repository/nuget-all/v3/content/"));
}

#[test]
fn verdaccio_and_its_storage_are_imported_with_dates_tags_and_deprecations() {
    let Some(world) = World::new(&["nginx"]).and_then(npm::with_clients) else { return };
    let world = world.with_packages("", &["npm"]);
    npm::mirror(&world, "free");
    // Its default settings, with an upstream of ours and a scope that needs a login.
    world.sh(r"sed -e 's|url: https://.*|url: https://mirror.example.org/npm/|' -e '0,/^ *access: \$all/s//    access: $authenticated/' \
        $MODULES/@verdaccio/config/build/conf/default.yaml >verdaccio.yaml");
    let _verdaccio =
        world.listen("verdaccio", 4873, "verdaccio --config verdaccio.yaml --listen 127.0.0.1:4873");
    world.sh(r#"echo ann:secret >login; peer=127.0.0.1:4873; curl -fsS $peer/free $peer/free/-/free-1.0.0.tgz >/dev/null
        token=$(curl -fsS -X PUT --json '{"name": "ann", "password": "secret"}' $peer/-/user/org.couchdb.user:ann | jq -r .token)
        printf '%s\n' registry=http://$peer/ "//$peer/:_authToken=\"$token\"" >.npmrc
        package p @s/p 1.0.0 '"bin": "index.js"'; npm publish ./p; package p @s/p 2.0.0; npm publish ./p --tag next
        gossamer import http://$peer --from npm --into npm/shop --credentials-file login
        npm deprecate @s/p@2 broken; npm dist-tag add @s/p@1.0.0 old
        gossamer import http://$peer --from npm --into npm/shop --credentials-file login
        gossamer import storage @s --from npm --into npm/stored"#);
    let essence =
        r#"jq -S '[."dist-tags", .time."1.0.0", (.versions[] | .bin, .deprecated, .dist.integrity)]'"#;
    for repository in ["shop", "stored"] {
        assert_eq!(
            world.sh(&format!("ask ../{repository}/@s/p | {essence}")),
            world.sh(&format!("{essence} storage/@s/p/package.json"))
        );
    }
    npm::mirror(&world, "ours");
    world.sh("mv www/npm/ours later; package p ours 0.1.0; npm publish ./p; mv later www/npm/ours");
    world.eventually("curl -fsS 127.0.0.1:4873/ours | grep 2.0.0");
    let [_, import, _] = steps("operating/importing");
    let import = &import.trim_end().replace("https://verdaccio.example.org", "http://127.0.0.1:4873");
    world.refuses(import, "ours: an uplink also has this name");
    assert_eq!(world.status("", "/artifacts/npm/shop/ours"), "404");
    let said = world.sh(&format!("{import} ours --exclude '*ours-[12]*' 2>&1"));
    assert!(said.contains("an uplink also has ours"), "{said}");
    assert_eq!(
        world.sh("ask ../shop/ours | jq -c '[(.versions | keys), .\"dist-tags\".latest]'"),
        r#"[["0.1.0"],"0.1.0"]"#
    );
    world.write("www/bare/-/all", r#"{"_updated": 99999, "free": {}}"#);
    world.refuses(
        "gossamer import https://mirror.example.org/bare --from npm --into npm/shop",
        "without its web interface",
    );
    world.refuses("gossamer import storage --from npm --into npm/shop", "from an upstream of Verdaccio");
    assert_eq!(world.status("", "/artifacts/npm/shop/free"), "404");
}

#[test]
fn devpi_web_servers_and_directories_are_imported() {
    let Some(world) = World::new(&["nginx"]).and_then(World::with_python) else { return };
    let [Some(init), Some(server)] = ["devpi-init", "devpi-server"].map(python::program) else { return };
    let world = world.with_packages("", &["maven", "pypi"]);
    world.sh(&format!("{:?} --no-root-pypi --root-passwd secret", init.get_program()));
    let _devpi = world.listen(
        "devpi",
        3141,
        // faketime forks, and would leave the server behind.
        &format!("faketime '{OLD}Z' setpriv --pdeathsig KILL {:?} --host 127.0.0.1", server.get_program()),
    );
    let _web = world.listen("web", 8000, "python3 -m http.server -b 127.0.0.1 -d tree 8000");
    for (index, bases) in [("base", "[]"), ("team", r#"["root/base"]"#)] {
        world.wheel(&format!("tree/simple/{index}"), index, "1.0");
        world.sh(&format!(
            r#"curl -fsS -u root:secret -X PUT --json '{{"bases": {bases}}}' 127.0.0.1:3141/root/{index}
            twine upload -u root -p secret --repository-url http://127.0.0.1:3141/root/{index}/ tree/simple/{index}/*"#
        ));
    }
    world.write("tree/maven/g/a/1/a-1.pom", pom("g", "a", "1", ""));
    world.sh(&format!(
        "cd tree/maven/g/a/1; sha1sum a-1.pom >a-1.pom.sha1; find ~/tree -type f -exec touch -d {OLD}Z {{}} +"
    ));
    for (number, (source, count)) in [
        ("http://127.0.0.1:3141/root/team/+simple/", 1),
        ("http://127.0.0.1:8000/simple", 2),
        ("tree/simple", 2),
    ]
    .iter()
    .enumerate()
    {
        assert!(
            world
                .sh(&format!("gossamer import {source} --from pypi --into pypi/r{number}"))
                .contains(&format!("Copied {count} "))
        );
        let page = world.get(&format!(
            "/artifacts/pypi/r{number}/simple/team/?format=application/vnd.pypi.simple.v1%2Bjson"
        ));
        assert!(page.contains(&OLD[..13]), "{source}: {page}");
    }
    for (number, source) in ["http://127.0.0.1:8000/maven", "tree/maven"].iter().enumerate() {
        world.sh(&format!("gossamer import {source} --from maven --into maven/r{number}"));
        assert!(
            world
                .get(&format!("/artifacts/maven/r{number}/g/a/maven-metadata.xml"))
                .contains("20210203040506")
        );
    }
    let [_, _, page] = steps("operating/importing");
    let page = page.replace("https://devpi.example.org/acme/prod", "http://127.0.0.1:3141/root/team");
    let said = world.sh(&page.replace("/srv/", "tree/"));
    assert_eq!(said.matches("Copied 1 ").count(), 2, "{said}");
    world.refuses(
        "echo >>tree/maven/g/a/1/a-1.pom; gossamer import tree/maven --from maven --into maven/bad",
        "does not match the checksum",
    );
    world.refuses("gossamer import tree --from maven --into maven/bad", "name the repository's root");
    world.refuses("mkdir none; gossamer import none --from maven --into maven/bad", "lists no package");
}

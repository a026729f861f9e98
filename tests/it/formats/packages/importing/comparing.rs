//! How an import ends: what would differ for builds is named with its mend, and what proxies have stored comes along.

use gossamer_test_stores::packages::{pom, zip};
use serde_json::{Value, json};

use super::super::{URL, World, npm};
use super::{MANAGERS, SOURCE};

fn hosted(name: &str, format: &str) -> Value {
    json!({ "name": name, "format": format, "type": "hosted", "storage": { "writePolicy": "ALLOW" } })
}

fn proxy(name: &str, format: &str, url: &str) -> Value {
    json!({ "name": name, "format": format, "type": "proxy", "proxy": { "remoteUrl": url } })
}

fn group(name: &str, format: &str, members: &[&str]) -> Value {
    json!({ "name": name, "format": format, "type": "group", "group": { "memberNames": members } })
}

/// `import` then runs the command against the mock.
fn with_nexus(mut world: World, repositories: &[Value], plugins: &[&str]) -> World {
    world.write("old/repositories.json", json!(repositories).to_string());
    world.write("login", "admin:secret");
    let import = format!(
        "import() {{ gossamer import {SOURCE} --from nexus --credentials-file ${{LOGIN:-login}} \"$@\" 2>&1; }}\n"
    );
    world.write("env", world.read("env") + &import);
    world.processes.push(world.listen("managers", 8081, &format!("python3 {MANAGERS} 8081 old")));
    world.with_packages("", plugins)
}

fn artifact(world: &World, root: &str, name: &str, versions: &[&str]) {
    for version in versions {
        let stem = format!("{root}/org/example/{name}/{version}/{name}-{version}");
        world.write(format!("{stem}.pom"), pom("org.example", name, version, ""));
        world.write(format!("{stem}.jar"), zip(&[("a", b"a")]));
    }
    let versions: String = versions.iter().map(|version| format!("<version>{version}</version>")).collect();
    let metadata = format!("<metadata><versioning><versions>{versions}</versions></versioning></metadata>");
    world.write(format!("{root}/org/example/{name}/maven-metadata.xml"), metadata);
}

#[test]
fn an_import_fails_until_builds_would_get_what_they_have_got() {
    let Some(world) = World::new(&["nginx"]) else { return };
    artifact(&world, "www/maven", "textkit", &["1.0", "2.0"]);
    artifact(&world, "www/maven", "plain", &["1.0"]);
    artifact(&world, "old/thirdparty", "textkit", &["1.0-acme1"]);
    artifact(&world, "old/central", "textkit", &["2.0"]);
    artifact(&world, "old/central", "plain", &["1.0"]);
    artifact(&world, "old/central", "withdrawn", &["1.0"]);
    let plugin = "org/example/sbt-tool_2.12_1.0/1.0/sbt-tool-1.0";
    world.write(format!("old/thirdparty/{plugin}.pom"), pom("org.example", "sbt-tool", "1.0", ""));
    world.write(format!("old/thirdparty/{plugin}.jar"), zip(&[("a", b"a")]));
    world.write("www/maven/index.html", "");
    let repositories = [
        hosted("thirdparty", "maven2"),
        proxy("closed", "maven2", "http://127.0.0.1:1/"),
        proxy("unwanted", "maven2", "http://127.0.0.1:1/"),
        proxy("central", "maven2", "https://mirror.example.org/maven/"),
        group("public", "maven2", &["thirdparty", "closed", "unwanted", "central"]),
    ];
    let world = with_nexus(world, &repositories, &["maven"]);
    let says = |command: &str, expected: &[&str]| {
        let said = world.sh(&command.replace("import", "import --exclude unwanted"));
        expected.iter().for_each(|text| assert!(said.contains(text), "{command}: {text}: {said}"));
    };
    let (dead, hidden) =
        ("repo set maven/closed --offline", "repo set maven/public --merge org.example:textkit");
    let public = "maven/thirdparty has packages that an upstream has too: org.example:textkit.";

    says("import --dry-run", &[dead, hidden, public, "a version can be deployed again"]);
    says("! import", &[dead]);
    world.sh(&format!("gossamer {dead}"));
    says("! import", &[hidden, "does not list org.example:withdrawn 1.0", "--with-caches", "failures: 2"]);
    assert!(!world.read("mirror.log").contains(".jar"));
    world.sh(&format!("gossamer {hidden}"));
    says("import --with-caches", &["Copied 6 files", public]);
    says("import", &["Copied 0 files"]);
    for path in ["org/example/textkit/1.0/textkit-1.0", "org/example/withdrawn/1.0/withdrawn-1.0", plugin] {
        assert_eq!(world.status("", &format!("/artifacts/maven/public/{path}.jar")), "200", "{path}");
    }
    says(
        "echo builder:secret >weak; ! LOGIN=weak import thirdparty",
        &["may not see all repositories and files"],
    );
}

#[test]
fn clients_install_what_only_the_old_proxies_still_had() {
    let Some(world) = World::new(&["nginx"]).and_then(World::with_python).and_then(npm::with_clients) else {
        return;
    };
    npm::mirror(&world, "gone");
    world.sh(&format!(
        "mkdir -p old/npm/gone/- www/simple; mv www/gone-1.0.0.tgz old/npm/gone/-; touch www/npm/index.html www/simple/index.html
        sed 's|https://mirror.example.org/|{SOURCE}/repository/npm/gone/-/|g' www/npm/gone >old/npm/gone/.index; rm www/npm/gone"
    ));
    world.wheel("old/python/packages/my-lib/1.0", "my_lib", "1.0");
    world.write(
        "old/python/simple/my-lib/.index",
        "<a href=../../packages/my-lib/1.0/my_lib-1.0-py3-none-any.whl>x</a>",
    );
    world.write("old/files/tool.bin", "tool");
    let mut blocked = proxy("files", "raw", "http://127.0.0.1:1/");
    blocked["httpClient"] = json!({ "blocked": true });
    let repositories = [
        proxy("npm", "npm", "https://mirror.example.org/npm/"),
        group("all", "npm", &["npm"]),
        proxy("python", "pypi", "https://mirror.example.org/"),
        blocked,
    ];
    let world = with_nexus(world, &repositories, &["npm", "pypi", "static"]);
    world.refuses("import", "does not list gone 1.0.0");
    assert!(world.sh("import --with-caches").contains("Copied 3 files"));
    assert!(world.sh("import --with-caches").contains("Copied 0 files or tags; 3 were"));

    let install = format!(
        "rm -rf app installed cache; pip install -i https://ada:$TOKEN@registry.example.org/artifacts/pypi/python/simple/ my-lib==1.0 >&2
        package app app 1.0.0; cd app
        npm install gone@1.0.0 --cache ../cache --no-audit --registry {URL}/artifacts/npm/all/ --//registry.example.org/:_authToken=$TOKEN >&2; node -r gone -e 0"
    );
    assert_eq!(world.sh(&install), "gone 1.0.0");
    world.sh("gossamer repo set npm/npm --offline; gossamer repo set pypi/python --offline");
    assert_eq!(world.sh(&install), "gone 1.0.0");
    assert_eq!(world.get("/artifacts/static/files/file/tool.bin"), "tool");
    world.sh("gossamer block add npm gone@1.0.0 --repo npm/npm --reason bad");
    assert_eq!(world.status("", "/artifacts/npm/all/gone/-/gone-1.0.0.tgz"), "403");
}

#[test]
fn other_content_a_parked_domain_and_a_member_that_was_left_out_are_named_with_their_mends() {
    let Some(world) = World::new(&["nginx"]) else { return };
    artifact(&world, "www/maven", "plain", &["1.0"]);
    artifact(&world, "old/central", "plain", &["1.0"]);
    world.write("old/central/org/example/plain/1.0/plain-1.0.jar", zip(&[("a", b"earlier")]));
    artifact(&world, "www/vendor", "sdk", &["1.0"]);
    artifact(&world, "old/vendor", "sdk", &["1.0"]);
    world.write("www/parked/org/example/gossamer-absent/maven-metadata.xml", "<html>For sale</html>");
    world.sh("touch www/maven/index.html www/vendor/index.html www/parked/index.html; mkdir old/parked");
    let mirror =
        |name: &str, path: &str| proxy(name, "maven2", &format!("https://mirror.example.org/{path}/"));
    let repositories = [
        mirror("central", "maven"),
        mirror("vendor", "vendor"),
        mirror("parked", "parked"),
        group("public", "maven2", &["central", "vendor"]),
    ];
    let world = with_nexus(world, &repositories, &["maven"]);
    world.refuses("import parked", "repo set maven/parked --offline");

    world.sh("import public --exclude vendor");
    let include = "gossamer repo set maven/public --include maven/vendor";
    world.refuses("import public", include);
    world.sh(&format!("{include}; import public"));

    let path = "org/example/plain/1.0/plain-1.0.jar";
    let download = format!("curl -fsS -u ada:$TOKEN {URL}/artifacts/maven/public/{path}");
    world.sh(&format!("{download} | cmp - www/maven/{path}"));
    let purge = "gossamer package purge maven/central org.example:plain";
    world.refuses("import public --with-caches", purge);
    world.sh(&format!("{purge}; import public --with-caches; {download} | cmp - old/central/{path}"));
}

#[test]
fn a_proxy_in_no_group_is_compared_and_a_version_that_only_a_url_finds_is_named() {
    let Some(world) = World::new(&["nginx"]).and_then(npm::with_clients) else { return };
    npm::mirror(&world, "pad");
    world.sh(&format!(
        "mkdir -p old/npm/pad/-; mv www/pad-1.0.0.tgz old/npm/pad/-; touch www/npm/index.html
        sed 's|https://mirror.example.org/|{SOURCE}/repository/npm/pad/-/|g' www/npm/pad >old/npm/pad/.index
        jq 'del(.versions[\"1.0.0\"])' www/npm/pad >shorter; mv shorter www/npm/pad"
    ));
    let world = with_nexus(world, &[proxy("npm", "npm", "https://mirror.example.org/npm/")], &["npm"]);
    world.refuses("import", "npm/npm does not list pad 1.0.0");
    let relist = "gossamer repo set npm/npm --relist pad@1.0.0";
    let said = world.sh("import --with-caches");
    assert!(said.contains(relist), "{said}");
    assert!(!world.sh(&format!("{relist}; import")).contains("--relist"));
    assert!(world.get("/artifacts/npm/npm/pad").contains("pad-1.0.0.tgz"));
}

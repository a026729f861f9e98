//! Guards for packages: what each format's tests share, and with npm all the ways to a file.

use gossamer_oci::files::Naming;
use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_tests::process::Process;
use serde_json::{Value, json};

use super::{URL, World, blocks, npm};
use crate::formats::CORE;

const ADMIN: &str = "export GOSSAMER_TOKEN_FILE=$HOME/admin.token";

const OPEN: &str = "is still served at the URLs of npm/public:";

/// One package with a malicious version and its fix.
pub(super) struct Case<'a> {
    pub(super) format: &'a str,
    pub(super) ecosystem: &'a str,
    pub(super) package: &'a str,
    /// Their order as texts should be the wrong one.
    pub(super) versions: [&'a str; 2],
    /// Where an upstream's index is below its repository.
    pub(super) index: &'a str,
    /// Uploads `$version` to `$url`.
    pub(super) publish: &'a str,
    /// Gets `$version` from `$url`, with an empty cache.
    pub(super) install: &'a str,
    /// False for a client that shows nothing of a refusal but its status.
    pub(super) shows_reason: bool,
}

/// Adds a record to `www/osv`, or replaces it.
fn advise(world: &World, id: &str, (ecosystem, package): (&str, &str), fixed: &str, mut record: Value) {
    let range = json!({ "type": "ECOSYSTEM", "events": [{ "introduced": "0" }, { "fixed": fixed }] });
    let time = world.sh("date -u +%FT%T.%6NZ");
    record["id"] = json!(id);
    record["modified"] = json!(time);
    record["affected"] =
        json!([{ "package": { "ecosystem": ecosystem, "name": package }, "ranges": [range] }]);
    let directory = format!("www/osv/{}", ecosystem.split(':').next().unwrap());
    world.write(format!("{directory}/{id}.json"), record.to_string());
    world.sh(&format!("echo {time},{id} >>{directory}/modified_id.csv"));
}

fn start_plugin(world: &World) -> Process {
    let plugin = world.replica("advisories", "advisories");
    world.until_admitted("advisories", 1);
    plugin
}

/// Leaves `FORMAT/public` with the waiver.
pub(super) fn assert_guarded(world: &World, case: &Case<'_>) {
    let Case { format, ecosystem, package, versions: [bad, fixed], index, publish, install, .. } = *case;
    let with = |repository: &str, version: &str, script: &str| {
        format!("exec >&2; export url={URL}/artifacts/{format}/{repository} version={version}\n{script}")
    };
    let _plugin = start_plugin(world);
    world.sh(&with("far", bad, publish));
    world.sh(&with("far", fixed, publish));
    advise(world, "MAL-2026-1", (ecosystem, package), fixed.trim_start_matches('v'), json!({}));
    let named = if ["apt", "helm", "yum"].contains(&format) {
        format!("--ecosystem {ecosystem}")
    } else {
        String::new()
    };
    let far = format!("http://127.0.0.1:5000/artifacts/{format}/far/{index}");
    world.sh(&format!("{ADMIN}; gossamer advisories add osv www/osv {named}; gossamer repo set {format}/far --readers anonymous"));
    world.sh(&format!("gossamer repo set {format}/public --refuse malware {named}"));
    world.sh(&match format {
        "yum" => format!("gossamer repo set yum/public --upstream {far}; gossamer yum sync public"),
        _ => format!("gossamer repo set {format}/public --upstream {far}"),
    });

    let reason = format!("MAL-2026-1 (malware, fixed in {fixed})");
    world.refuses(&with("public", bad, install), if case.shows_reason { &reason } else { "403" });
    world.sh(&with("public", fixed, install));
    world.eventually(&format!("{ADMIN}; gossamer activity --action refuse | grep -F MAL-2026-1"));
    // A file that an index names is refused before it is fetched.
    let is_stored = ["apt", "go", "maven", "yum"].contains(&format);
    let listed = world.sh("gossamer advisories affected MAL-2026-1");
    assert_eq!(listed.contains(&reason) && listed.contains("never"), is_stored, "{listed}");
    let waiver = format!("{format} {package} MAL-2026-1 --repo {format}/public");
    let waive = format!("gossamer waiver add {waiver} --reason test --until 1d");
    world.sh(&waive);
    world.sh(&with("public", bad, install));

    world.sh(&format!("gossamer waiver remove {waiver}"));
    let listed = world.sh("gossamer advisories affected MAL-2026-1");
    assert!(listed.contains(&reason) && listed.lines().count() == 2, "{listed}");
    assert_no_manifest_frees_it(world, format);
    world.sh(&waive);
}

/// An index leaves malware out, so its client fails without a download. A request for the file then tells the reason.
pub(super) fn or_request(file: &str, install: &str) -> String {
    format!("trap '[ $? = 0 ] || curl -sL -u token:$TOKEN $url/{file}' EXIT\n{install}")
}

/// Names the refused file of `FORMAT/public` in a manifest without a tag, which says nothing of its package.
fn assert_no_manifest_frees_it(world: &World, format: &str) {
    let found = world.sh(&format!(
        r#"for part in $(curl -fsS {CORE}/v2/_catalog | jq -r '.repositories[] | select(startswith("artifacts/{format}/public/"))'); do
            for tag in $(curl -fsS {CORE}/v2/$part/tags/list | jq -r '.tags[]'); do
                if [ $(curl -so /dev/null -w '%{{http_code}}' {CORE}/v2/$part/manifests/$tag) = 403 ]; then
                    echo $part; curl -fsS -A oras/1 {CORE}/v2/$part/manifests/$tag; exit
                fi
            done
        done"#
    ));
    let (part, refused) = found.split_once('\n').unwrap();
    let mut own: Value = serde_json::from_str(refused).unwrap();
    let (digest, size) = (own["layers"][0]["digest"].clone(), own["layers"][0]["size"].clone());
    own["layers"] = json!([{ "mediaType": "application/octet-stream", "digest": digest, "size": size }]);
    world.put_manifest(part, &gossamer_tests::oci::digest(own.to_string().as_bytes()), &own);
    assert_eq!(world.status("", &format!("/v2/{part}/blobs/{}", digest.as_str().unwrap())), "403");
}

#[test]
fn dnf_is_refused_malware_from_a_mirror() {
    let Some(world) = World::new(&["nginx", "dnf"]) else { return };
    let world = world.with_packages("", &["yum"]);
    let versions = ["5.9", "5.10"];
    versions.iter().for_each(|version| world.rpm(version, "xz", version));
    let publish = "gossamer push yum --repo far $version/*.rpm";
    let install = "rm -rf root; dnf -y --nogpgcheck --repofrompath=r,$url/repo --setopt=sslcacert=ca.crt \
        --setopt=r.username=x --setopt=r.password=$TOKEN install xz-$version";
    assert_guarded(
        &world,
        &Case {
            format: "yum",
            ecosystem: "AlmaLinux:9",
            package: "xz",
            versions,
            index: "repo/",
            publish,
            install,
            shows_reason: false,
        },
    );
    world.sh("gossamer repo snapshot yum/far yum/frozen; gossamer block add yum xz@5.9 --repo yum/far --reason backdoor");
    world.refuses("gossamer repo promote yum/far yum/stable", "backdoor");
    let file = world.sh("ls 5.9");
    world.sh("gossamer repo snapshot yum/far yum/middle; gossamer repo snapshot yum/middle yum/last; gossamer repo delete-snapshot yum/middle");
    assert_eq!(world.status("", &format!("/artifacts/yum/last/repo/{file}")), "403");
    as_admin(&world, "gossamer repo set '**' --refuse high --only-packages");
    world.refuses("gossamer repo set yum/public --no-guard", "on which other guards may depend");
    let mirror = "gossamer repo set yum/second --upstream http://127.0.0.1:5000/artifacts/yum/far/repo/";
    world.refuses(mirror, "cannot judge yum/second without its ecosystem");
    world.sh("gossamer repo promote yum/public yum/promoted '*5.10*'");
    world.refuses(&format!("{ADMIN}; gossamer doctor >&2"), "cannot judge yum/promoted");
    world.refuses(&format!("{ADMIN}; gossamer repo set yum/public --no-guard"), "cannot judge yum/public");
    assert_eq!(world.status("", &format!("/artifacts/yum/frozen/repo/{file}")), "403");
}

#[test]
fn an_advisory_for_a_source_rpm_refuses_its_sub_packages() {
    let Some(world) = World::new(&["nginx", "rpmbuild"]) else { return };
    let world = world.with_packages("", &["yum"]);
    let _plugin = start_plugin(&world);
    // As in perl, the sub-package has a version and an epoch of its own.
    let spec = "Name: xz\nEpoch: 4\nVersion: 5.%{minor}\nRelease: 1\nSummary: s\nLicense: MIT\nBuildArch: noarch\n\
        %description\n%package -n lzma\nEpoch: 0\nVersion: 7.%{minor}\nSummary: s\n%description -n lzma\n%files -n lzma\n\
        %package libs\nSummary: s\n%description libs\n%files libs\n";
    world.write("xz.spec", spec);
    world.sh(r#"for minor in 9 10; do rpmbuild -bb -D "_topdir $PWD/top" -D "minor $minor" xz.spec >&2; done
        gossamer push yum --repo os top/RPMS/noarch/lzma*.rpm"#);
    advise(&world, "MAL-2026-1", ("AlmaLinux:9", "xz"), "4:5.10-1", json!({}));
    as_admin(&world, "gossamer advisories add osv www/osv --ecosystem AlmaLinux:9");
    world.sh("gossamer repo set yum/os --refuse malware --ecosystem AlmaLinux:9");
    let status = |version| world.status("", &format!("/artifacts/yum/os/repo/lzma-{version}-1.noarch.rpm"));
    assert_eq!(["7.9", "7.10"].map(status), ["403", "200"]);
    let listed = world.sh("gossamer advisories affected MAL-2026-1");
    assert!(listed.contains("lzma") && listed.lines().count() == 2, "{listed}");
    world.sh("gossamer waiver add yum xz MAL-2026-1 --repo yum/os --reason test --until 1d");
    assert_eq!(status("7.9"), "200");

    // Another advisory for the sub-package, which the guard lets pass, leaves that waiver in force.
    advise(&world, "ALSA-2026-2", ("AlmaLinux:9", "lzma"), "7.10-1", json!({}));
    as_admin(&world, "gossamer advisories sync");
    assert_eq!(status("7.9"), "200");

    // Neither the source nor its waiver frees a package that an advisory names itself.
    advise(&world, "MAL-2026-1", ("AlmaLinux:9", "lzma"), "7.10-1", json!({}));
    as_admin(&world, "gossamer advisories sync");
    assert_eq!(["7.9", "7.10"].map(status), ["403", "200"]);

    // xz-libs has the epoch 4 of its source, so it is newer than any version of the epoch 3.
    world.sh("gossamer push yum --repo os top/RPMS/noarch/xz-libs-5.10-1.noarch.rpm");
    for (id, fixed, expected) in [("MAL-2026-3", "3:2019-1", "200"), ("MAL-2026-4", "5:1-1", "403")] {
        advise(&world, id, ("AlmaLinux:9", "xz"), fixed, json!({}));
        as_admin(&world, "gossamer advisories sync");
        assert_eq!(world.status("", "/artifacts/yum/os/repo/xz-libs-5.10-1.noarch.rpm"), expected);
    }
}

#[test]
fn advisories_apply_to_what_any_format_states_to_be_mirrored() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("", &[]);
    let _plugin = start_plugin(&world);
    world.sh("gossamer plugin new apk --format --language python --path apk");
    let _format = world.sidecar("apk", "apk");
    world.until_admitted("apk", 1);
    // An advisory for all versions does not depend on the template's order of versions.
    advise(&world, "MAL-2026-1", ("Alpine:v3", "xz"), "1", json!({}));
    world.sh("cd www/osv/Alpine; jq 'del(.affected[0].ranges[0].events[1])' MAL-2026-1.json >new; mv new MAL-2026-1.json");
    as_admin(&world, "gossamer advisories add osv www/osv --ecosystem Alpine:v3");
    let part = "artifacts/apk/os/files";
    let blob = |content: &str| {
        let digest = gossamer_tests::oci::digest(content.as_bytes());
        let options = format!("-H 'Content-Type: application/octet-stream' -d '{content}'");
        assert_eq!(world.status(&options, &format!("/v2/{part}/blobs/uploads/?digest={digest}")), "201");
        json!({ "mediaType": "application/vnd.example.apk", "digest": digest, "size": content.len() })
    };
    for origin in ["own", "mirrored"] {
        let facts =
            json!({ "dev.gossamer.origin": origin, "dev.gossamer.source": { "name": "xz", "version": "5" } });
        let mut layer = blob(origin);
        layer["annotations"] = json!({
            "org.opencontainers.image.title": origin,
            "dev.gossamer.file.package": "lzma",
            "dev.gossamer.file.version": "7",
            "dev.gossamer.file.facts": facts.to_string(),
        });
        let media_type = gossamer_oci::media_type::IMAGE_MANIFEST;
        let manifest =
            json!({ "schemaVersion": 2, "mediaType": media_type, "config": blob("{}"), "layers": [layer] });
        world.put_manifest(part, origin, &manifest);
    }
    as_admin(&world, "gossamer repo set 'artifacts/apk/**' --refuse malware --ecosystem Alpine:v3");
    let status = |tag| world.status("", &format!("/v2/{part}/manifests/{tag}"));
    assert_eq!(["own", "mirrored"].map(status), ["200", "403"]);
}

fn publish(world: &World, repository: &str, version: &str) {
    let document = npm_publish("left-pad", version, &npm_tarball("left-pad", version, repository));
    world.write("body.json", document.to_string());
    assert_eq!(
        world.status("-X PUT --json @body.json", &format!("/artifacts/npm/{repository}/left-pad")),
        "201"
    );
}

/// `npm/public` has the upstream `npm/far`, which has `left-pad` in the versions 1.2.0 and 1.10.0.
fn world(settings: &str) -> Option<(World, Process)> {
    let world = npm::with_clients(World::new(&["nginx"])?)?;
    world.write("admission.rego", blocks("reference/guards", "rego"));
    let world = world.with_packages(settings, &["npm"]);
    let plugin = start_plugin(&world);
    ["1.2.0", "1.10.0"].into_iter().for_each(|version| publish(&world, "far", version));
    world.sh(&format!(
        "{ADMIN}; gossamer repo set npm/far --readers anonymous
        gossamer repo set npm/public --upstream http://127.0.0.1:5000/artifacts/npm/far/"
    ));
    Some((world, plugin))
}

fn critical(world: &World, id: &str, fixed: &str) {
    let severity = json!([{ "type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H" }]);
    advise(
        world,
        id,
        ("npm", "left-pad"),
        fixed,
        json!({ "severity": severity, "aliases": ["CVE-2026-1"], "summary": "It pads too much" }),
    );
}

/// Of both versions, for a reader. Each is asked for twice, since a core may answer the second time without the plugin.
fn statuses(world: &World, repository: &str) -> String {
    let status = |version| {
        world.status(
            "-u bob:a-long-password",
            &format!("/artifacts/npm/{repository}/left-pad/-/left-pad-{version}.tgz"),
        )
    };
    let [first, second] = [(); 2].map(|()| ["1.2.0", "1.10.0"].map(status).join(" "));
    assert_eq!(first, second, "{repository}");
    first
}

fn as_admin(world: &World, script: &str) -> String {
    world.sh(&format!("{ADMIN}; exec 2>&1; {script}"))
}

#[test]
fn an_advisory_reaches_every_way_to_a_stored_file_but_no_own_package() {
    let Some((world, _plugin)) = world("") else { return };
    world.sh(
        "gossamer repo set npm/inner --include npm/public; gossamer repo set npm/outer --include npm/inner",
    );
    assert_eq!(statuses(&world, "outer"), "200 200");
    let listed = world.sh("gossamer advisories affected --repo npm/far 2>&1");
    assert!(
        listed.contains("no advisories were not checked")
            && listed.contains("Nothing that you may pull was checked"),
        "{listed}"
    );
    let said = world.sh("gossamer repo set npm/inner --refuse critical 2>&1");
    assert!(said.contains("has no advisories for npm") && said.contains(OPEN), "{said}");
    assert_eq!(["public", "outer"].map(|name| statuses(&world, name)), ["200 200", "503 503"]);
    world.refuses_with_all(
        &format!("{ADMIN}; gossamer doctor >&2"),
        &["guard-cannot-judge", "guard-avoidable"],
    );
    world.refuses("gossamer advisories affected", "the list is incomplete");

    critical(&world, "GHSA-1", "1.3.0");
    let said = as_admin(&world, "gossamer advisories add osv www/osv --supplement");
    assert!(said.contains("has no advisories for npm"), "{said}");
    world.sh("gossamer repo set npm/second --upstream http://127.0.0.1:5000/artifacts/npm/far/ --refuse low");
    let first = world.sh(&format!("curl -si --cacert ca.crt -u bob:a-long-password {URL}/artifacts/npm/second/left-pad/-/left-pad-1.10.0.tgz"));
    assert!(
        first.contains(" 503") && first.contains("held back by") && !first.contains("no core"),
        "{first}"
    );
    as_admin(&world, "gossamer advisories add osv https://mirror.example.org/osv/");
    assert_eq!(
        ["public", "inner", "outer"].map(|name| statuses(&world, name)),
        ["200 200", "403 200", "403 200"]
    );

    world.sh(
        "gossamer repo set npm/inner --no-guard; gossamer repo set npm/public --refuse high --report-only",
    );
    assert_eq!(statuses(&world, "outer"), "200 200");
    let listed = world.sh("gossamer advisories affected cve-2026-1");
    assert!(listed.contains("would be refused by npm/public") && !listed.contains("never"), "{listed}");

    world.sh("gossamer repo set npm/public --enforce; gossamer repo snapshot npm/public npm/frozen --fetched
        gossamer repo set npm/far --refuse low; gossamer repo set npm/own --refuse low");
    // npm/far has the very bytes that the cache has fetched, and npm/own only their names.
    ["1.2.0", "1.10.0"].into_iter().for_each(|version| publish(&world, "own", version));
    assert_eq!(
        ["outer", "frozen", "far", "own"].map(|name| statuses(&world, name)),
        ["403 200", "403 200", "403 200", "200 200"]
    );
    let audit = |name: &str| {
        let bulk = format!("{CORE}/artifacts/npm/{name}/-/npm/v1/security/advisories/bulk");
        world.sh(&format!(r#"curl -fsS --json '{{"left-pad": ["1.2.0"]}}' {bulk}"#)).contains("GHSA")
    };
    assert_eq!(["far", "own"].map(audit), [true, false]);
    // Trying a further severity leaves the others in force.
    world.sh("gossamer repo set npm/own --also-published; gossamer repo set npm/own --refuse low,unrated --report-only");
    assert_eq!(statuses(&world, "own"), "403 200");
    assert!(
        world
            .sh("gossamer advisories affected GHSA-9 2>&1")
            .contains("no source has an advisory about GHSA-9")
    );
    let blob = format!(
        "/v2/artifacts/npm/public/upstream/blobs/{}",
        gossamer_tests::oci::digest(&npm_tarball("left-pad", "1.2.0", "far"))
    );
    assert_eq!(["", "-I -u bob:a-long-password"].map(|options| world.status(options, &blob)), ["403", "403"]);
    let explained =
        as_admin(&world, "gossamer explain GET /artifacts/npm/public/left-pad/-/left-pad-1.2.0.tgz");
    assert!(explained.contains("refused by the guard of npm/public"), "{explained}");

    advise(&world, "GHSA-1", ("npm", "left-pad"), "1.3.0", json!({ "withdrawn": "2026-01-01T00:00:00Z" }));
    as_admin(&world, "gossamer advisories sync");
    assert_eq!(statuses(&world, "frozen"), "200 200");
    assert!(!world.read("mirror.log").contains("left-pad"));
}

/// Pushes the upstream's 1.2.0 into a part of `npm/public`, as if `package` had been published with its bytes.
fn push_twin(world: &World, part: &str, package: &str) {
    let tag = |package: &str| Naming::Sha256.tag(&format!("{package}/-/{package}-1.2.0.tgz"));
    let original = world.get(&format!("/v2/artifacts/npm/far/files/manifests/{}", tag("left-pad")));
    let twin: Value = serde_json::from_str(&original.replace("left-pad", package)).unwrap();
    let part = format!("artifacts/npm/public/{part}");
    for blob in [&twin["config"], &twin["layers"][0]] {
        let query = format!("mount={}&from=artifacts/npm/far/files", blob["digest"].as_str().unwrap());
        assert_eq!(world.status("-X POST", &format!("/v2/{part}/blobs/uploads/?{query}")), "201");
    }
    world.put_manifest(&part, tag(package).as_str(), &twin);
}

#[test]
fn a_verdict_follows_the_bytes_under_every_name_in_the_repository() {
    let Some((world, _plugin)) = world("") else { return };
    let content = gossamer_tests::oci::digest(&npm_tarball("left-pad", "1.2.0", "far"));
    let twin =
        |repository: &str| world.status("", &format!("/artifacts/npm/{repository}/twin/-/twin-1.2.0.tgz"));
    let blob = |part: &str| world.status("", &format!("/v2/artifacts/npm/public/{part}/blobs/{content}"));
    let mount = |to: &str| {
        let query = format!("mount={content}&from=artifacts/npm/public/files");
        world.status("-X POST", &format!("/v2/{to}/blobs/uploads/?{query}"))
    };
    assert_eq!(statuses(&world, "public"), "200 200");
    push_twin(&world, "files", "twin");
    push_twin(&world, "upstream", "other");
    assert_eq!([twin("public"), mount("artifacts/npm/public/unnamed")], ["200", "201"]);

    critical(&world, "GHSA-1", "1.3.0");
    as_admin(&world, "gossamer advisories add osv www/osv; gossamer repo set npm/all --refuse critical");
    let said = world.sh("gossamer repo set npm/all --include npm/public 2>&1");
    assert!(said.contains(OPEN), "{said}");
    assert_eq!(["public", "all"].map(twin), ["200", "403"]);
    let said = world
        .sh("gossamer repo set npm/public --refuse high 2>&1; gossamer repo snapshot npm/public npm/frozen");
    assert!(!said.contains("still served"), "{said}");
    assert_eq!(["public", "frozen"].map(twin), ["403", "403"]);
    assert_eq!(["files", "upstream", "unnamed"].map(blob), ["403", "403", "403"]);
    assert_eq!(mount("free"), "202");
    world.refuses("gossamer repo promote npm/public npm/free twin", "left-pad@1.2.0 has GHSA-1");
    assert_eq!([statuses(&world, "public"), statuses(&world, "far")], ["403 200", "200 200"]);

    world.sh("gossamer waiver add npm left-pad@1.2.0 GHSA-1 --repo npm/public --reason unused --until 1d");
    assert_eq!([twin("public"), blob("files")], ["200", "200"]);

    // This repository has the bytes only under their other name.
    world.sh("gossamer repo promote npm/public npm/free twin");
    assert_eq!(twin("free"), "200");
    as_admin(&world, "gossamer block add npm left-pad@1.2.0 --reason backdoor");
    assert_eq!(twin("free"), "403");
}

#[test]
fn guards_and_audits_hold_without_the_feed_the_plugins_and_over_a_restart() {
    let Some((mut world, mut plugin)) = world("") else { return };
    critical(&world, "GHSA-1", "1.3.0");
    let npm = format!(
        "cd app; npm --registry {URL}/artifacts/npm/public/ --//registry.example.org/:_authToken=$TOKEN"
    );
    world.sh(&format!("package app app 1.0.0; {npm} install left-pad@1.2.0"));
    as_admin(
        &world,
        "gossamer advisories add osv https://mirror.example.org/osv/; gossamer repo set '**' --refuse high --only-packages",
    );
    assert_eq!(statuses(&world, "public"), "403 200");

    world.sh("touch www/down; gossamer repo set npm/public --offline");
    world.refuses(&format!("{ADMIN}; gossamer advisories sync"), "503");
    assert!(as_admin(&world, "gossamer doctor || true").contains("seconds old: its last sync has failed"));
    world.refuses_with_all(&format!("{npm} audit >&2"), &["fix available", "It pads too much", "1 critical"]);

    // Nobody downloads this one before the format is gone.
    as_admin(&world, "gossamer block add npm 'left-pad@>1.10.0' --reason later");
    publish(&world, "own", "1.2.0");
    assert!(
        plugin.stop().success() && world.processes[1].stop().success() && world.processes[0].stop().success()
    );
    world.processes[0] = world.listen("core", 5000, "gossamer core --config core.toml");
    world.eventually("curl -f 127.0.0.1:5000/readyz");
    assert_eq!(statuses(&world, "public"), "403 200");
    assert_eq!(world.status("", "/artifacts/npm/own/left-pad/-/left-pad-1.2.0.tgz"), "200");
    assert!(as_admin(&world, "gossamer doctor || true").contains("the plugin advisories is not running"));
    world.refuses(&format!("{ADMIN}; gossamer block add npm 'left-pad@<2' --reason x"), "it is not running");

    let _plugin = start_plugin(&world);
    critical(&world, "GHSA-2", "1.5.0");
    as_admin(&world, "rm www/down; gossamer advisories sync");
    assert_eq!(statuses(&world, "public"), "403 503");
    let _npm = world.replica("npm", "second");
    world.until_admitted("npm", 1);
    assert_eq!(statuses(&world, "public"), "403 200");
}

#[test]
fn a_team_adds_to_what_the_registry_demands_and_lifts_none_of_it() {
    let Some((world, _plugin)) = world("admission.policy = 'admission.rego'") else { return };
    assert_eq!(statuses(&world, "public"), "200 200");
    critical(&world, "GHSA-1", "1.3.0");
    as_admin(&world, "gossamer advisories add osv www/osv; gossamer repo set 'npm/**' --refuse critical
        gossamer team create shop; gossamer team add shop user/ada --role owner; gossamer repo set npm/shop --include npm/public");
    world.sh("echo 'owner() { GOSSAMER_TOKEN=ada:a-long-password gossamer \"$@\"; }' >>env");
    assert_eq!(statuses(&world, "shop"), "403 200");
    let waiver = "waiver add npm left-pad@1.2.0 CVE-2026-1 --reason unused --until 1d";
    for refused in [waiver, "repo set 'npm/**' --no-guard", "advisories remove osv", "advisories add osv /"] {
        world.refuses(&format!("owner {refused}"), "403");
    }
    assert_eq!(
        world.status("-X DELETE", "/v2/artifacts/advisories/sources/gossamer.osv/manifests/osv"),
        "403"
    );
    let said =
        world.sh(&format!("owner team set shop --refuse low --report-only; owner {waiver} --team shop"));
    assert!(said.contains("refused by npm/**"), "{said}");
    world.refuses(
        "owner export | sed 's/overrides = false/overrides = true/' | owner apply -f -",
        "waive what other guards demand",
    );
    world.sh("owner block add npm 'left-pad@>=1.9' --team shop --reason 'see ticket 12'");
    assert_eq!(["shop", "public"].map(|name| statuses(&world, name)), ["403 403", "403 200"]);
    world.refuses(
        "gossamer repo set npm/shop --merge left-pad --hiding-uploads warn; gossamer repo promote npm/far npm/shop left-pad@1.10.0",
        "see ticket 12",
    );

    as_admin(&world, &format!("gossamer {waiver} --repo npm/shop; gossamer export >all.toml"));
    assert_eq!(["shop", "public"].map(|name| statuses(&world, name)), ["200 403", "403 200"]);
    assert!(as_admin(&world, "gossamer apply -f all.toml --prune").contains("Nothing to change"));
    for (typed, cause) in
        [("npm a@1.x", "cannot understand"), ("npm a@1.2.3.4", "no version"), ("nmp a", "no format")]
    {
        world.refuses(&format!("{ADMIN}; gossamer block add {typed} --reason x"), cause);
    }

    // The manual's policy says more than the guards do.
    advise(
        &world,
        "GHSA-3",
        ("npm", "left-pad"),
        "2.0.0",
        json!({ "database_specific": { "severity": "HIGH" } }),
    );
    as_admin(&world, "gossamer advisories sync");
    assert_eq!(statuses(&world, "public"), "403 403");
}

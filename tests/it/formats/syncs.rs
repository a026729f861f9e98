//! Syncs from rsync daemons and RPM repositories that change or refuse files, and clients that follow the links of a
//! mirror. The mirror plugin's own tests have the faults of web servers.

use super::{CORE, World};

const WEB: &str = "/artifacts/mirror/web/v1";
const UPSTREAM: &str = "http://127.0.0.1:8000";
const DAEMON: &str = "rsync://mirror.example.org/pub";
const SYNC: &str = "gossamer mirror sync os";

/// A Debian archive with links to a suite, to a list by its hash and to a package.
const ARCHIVE: &str = r#"mkdir -p deb/DEBIAN www/pool www/dists/ochre/main/binary-all/by-hash/SHA256
    printf 'Package: sample\nVersion: 1+a~b\nArchitecture: all\nMaintainer: A <a@example.org>\nDescription: a\n' >deb/DEBIAN/control
    chmod 755 deb/DEBIAN; dpkg-deb -b deb www/real.deb; cd www; ln -s ../real.deb pool/sample_1+a~b_all.deb; ln -s ochre dists/stable
    sum() { sha256sum <$1 | cut -c-64; }
    { dpkg-deb -f real.deb; printf '%s\n' "Filename: $(ls pool/*)" "Size: $(stat -c %s real.deb)" "SHA256: $(sum real.deb)"; } >list
    ln -s ../../../../../../list dists/ochre/main/binary-all/by-hash/SHA256/$(sum list)
    printf '%s\n' 'Suite: stable' "Date: $(date -Ru)" 'Acquire-By-Hash: yes' 'Components: main' 'Architectures: all' SHA256: \
        " $(sum list) $(stat -c %s list) main/binary-all/Packages" >dists/ochre/Release"#;

/// Gets the package from `$url`, with a state of its own.
const APT: &str = r#"cd $(mktemp -d -p .); mkdir -p lists/partial archives/partial; : >status; export APT_CONFIG=$PWD/own.conf
    echo "deb [trusted=yes arch=all] $url stable main" >sources.list
    printf "Dir::%s \"$PWD\";\n" Etc State Cache Log >own.conf; echo "Dir::State::status \"$PWD/status\"; APT::Sandbox::User \"root\";" >>own.conf
    apt-get update --error-on=any; apt-get download sample; cmp sample*.deb ../www/real.deb"#;

const ADMISSION: &str = r#"package admission
output := {"action": "deny"} if {
    contains(input.access.principal.name, "bob")
    endswith(input.access.artifact.layers[0].annotations["org.opencontainers.image.title"], ".rpm")
} else := {"action": "deny"} if {
    contains(json.marshal([input.access.artifact.layers, input.access.artifact.annotations]), "banned")
} else := {"action": "forward"}"#;

/// The mirror plugin, and an rsync daemon.
fn mirror_world(programs: &[&str], settings: &str) -> Option<World> {
    let world = World::new(&[programs, &["rsync"]].concat())?;
    world.write("admission.rego", ADMISSION);
    Some(world.with_rsync().with_core(settings, &["mirror"]))
}

/// The yum plugin, and a web server at `UPSTREAM`. Its script says how to steer it.
fn yum_world() -> Option<World> {
    let mut world = World::new(&["createrepo_c"])?.with_core("", &["yum"]);
    world.write("upstream.py", include_str!("syncs/upstream.py"));
    world.sh("mkdir faults");
    world.processes.push(world.listen("web", 8000, "python3 upstream.py"));
    Some(world)
}

/// The contents of these files of the mirror `os`, and `-` for each that it lacks.
fn contents(world: &World, paths: &str) -> String {
    world.sh(&format!("for path in {paths}; do curl -fs {CORE}{WEB}/os/$path || echo -; done | xargs"))
}

fn doctor_says(world: &World, words: &str) {
    world.eventually(&format!(
        "{{ GOSSAMER_TOKEN=$(cat admin.token) gossamer doctor 2>&1 || true; }} | grep '{words}'"
    ));
}

#[test]
fn clients_get_files_through_links_with_a_login_behind_a_mount_and_in_a_snapshot() {
    let mount =
        "gateway.mounts = [{ prefix = '/pub', plugin = 'mirror' }]\nadmission.policy = 'admission.rego'";
    let Some(world) = mirror_world(&["apt-get", "dpkg-deb", "dnf", "createrepo_c"], mount) else { return };
    world.sh(ARCHIVE);
    world.rpm("www/9.4", "a", "1.0");
    world.sh(&format!("createrepo_c www/9.4; ln -s 9.4 www/9; gossamer repo set mirror/os --upstream {DAEMON}; {SYNC}; gossamer repo snapshot mirror/os mirror/then"));
    for path in [format!("{WEB}/os"), "/pub/web/v1/then".to_owned()] {
        world.sh(&format!("url={}{path}; {APT}", CORE.replace("ada", "bob")));
    }
    world.sh(&format!("dnf -qy --repofrompath=r,{CORE}{WEB}/os/9 --nogpgcheck install a"));
    assert_eq!(world.status("-u bob:a-long-password", &format!("{WEB}/os/9/a-1.0-1.noarch.rpm")), "403");
    let release = format!("{WEB}/os/dists/stable/Release");
    assert_eq!(world.sh(&format!("curl -fr 7-12 --etag-save etag {CORE}{release}")), "stable");
    assert_eq!(
        ["--etag-compare etag", "-I", "-H Authorization:"].map(|options| world.status(options, &release)),
        ["304", "200", "401"]
    );
    world.refuses(&format!("touch www/banned; {SYNC}"), "banned");
    world.sh(&format!("rm www/banned; {SYNC}"));
}

#[test]
fn a_yum_mirror_takes_each_file_from_a_server_that_has_it() {
    let Some(world) = yum_world() else { return };
    world.rpm("www/a", "a", "1.0");
    world.write("www/a/.treeinfo", "[stage2]\nmainimage = install.img\n");
    world.sh(
        "cd www; echo 1 | tee a/install.img a/GPG-KEY; createrepo_c a; cp -a a b; echo more | tee -a a/*.rpm",
    );
    world.sh(&format!("gossamer repo set yum/os --upstream {UPSTREAM}/a --option more_upstreams={UPSTREAM}/b; gossamer yum sync os"));
    world.sh("rm www/a/.treeinfo www/a/install.img www/b/GPG-KEY; gossamer yum sync os");
    world.sh(&format!(
        "for f in .treeinfo install.img GPG-KEY; do curl -f {CORE}/artifacts/yum/os/repo/$f; done"
    ));
}

#[test]
fn a_sync_from_a_busy_daemon_skips_and_deletes_only_what_it_is_told_to() {
    let Some(world) = mirror_world(&[], "") else { return };
    // Its first connection is refused, and its third breaks off among the files.
    world.write(
        "front",
        "echo >>calls; case $(wc -l <calls) in
        1) printf '@RSYNCD: 31.0\\n@ERROR: max connections (1) reached -- try again later\\n'; sleep 1;;
        3) socat -t0 - tcp:127.0.0.1:873,readbytes=4000;; *) socat - tcp:127.0.0.1:873;; esac",
    );
    let _front = world.listen("front", 874, "socat tcp-listen:874,bind=127.0.0.1,fork 'exec:sh front'");
    world.sh("mkdir -p www/os/d www/os/many; cd www/os; echo 1 | tee a z d/a; for n in $(seq 120); do echo $n >many/$n; done");
    world
        .sh(&format!("gossamer repo set mirror/os --upstream rsync://mirror.example.org:874/pub/os; {SYNC}"));
    world.sh(r"cd www/os; echo 2 | tee a b.iso z d/a $(printf 'bad\377 bad\001'); chmod 0 d z; rm -r many");
    world.refuses(SYNC, "d: Permission denied (13); z: Permission denied");
    // A command that changes only a safeguard keeps the exclusions.
    world.sh(&format!(
        "for option in exclusions=b.iso skip_unreadable=true; do gossamer repo set mirror/os --upstream {DAEMON}/os --option $option; done"
    ));
    world.refuses(SYNC, "would delete 120 of 123 files");
    assert_eq!(contents(&world, "a z d/a many/120"), "1 1 1 120");
    assert_eq!(world.sh(&format!("{SYNC} --allow-deletions --output json | jq .skipped_count")), "4");
    assert_eq!(contents(&world, "a b.iso z d/a many/120"), "2 - 1 1 -");
    for command in [SYNC, "gossamer mirror status os"] {
        let said = world.sh(command);
        assert!(said.contains("Skipped 4 ") && said.contains("\n  d: "), "{said}");
    }
    doctor_says(&world, "sync-skipped-files");
    let said = world.sh(&format!("(cd www/os; rm bad*; chmod 755 d z); {SYNC}"));
    assert!(!said.contains("Skipped"), "{said}");
}

#[test]
fn a_quota_refuses_all_of_a_sync_that_takes_several_commits_and_one_that_succeeds_leaves_nothing_staged() {
    let quota = "registry.quotas = [{ below = 'artifacts/mirror/os/files', tags = 1020 }]";
    let Some(world) = mirror_world(&[], quota) else { return };
    // A commit has at most a thousand entries, of which directories cost the least.
    world.sh(&format!("cd www; mkdir $(seq -f d%g 931); for n in $(seq 99); do echo $n >$n; done; gossamer repo set mirror/os --upstream {DAEMON}"));
    world.refuses(SYNC, "quota");
    assert_eq!(contents(&world, "1 99"), "- -");
    world.sh(&format!("rm www/[23]?; echo new | tee www/9?; {SYNC}"));
    assert_eq!(contents(&world, "1 20 99"), "1 - new");
    let count = world.get("/artifacts/mirror/api/v1/repository/file:count?repository=artifacts/mirror/os");
    assert_eq!(count, r#"{"count":1010}"#);
    assert_eq!(world.status("", "/v2/artifacts/mirror/os/files.staged/tags/list"), "404");
}

#[test]
fn a_yum_mirror_follows_a_change_during_its_sync_and_asks_before_it_loses_packages() {
    let Some(world) = yum_world() else { return };
    let sync = "gossamer yum sync os";
    let status = |file: &str| world.status("", &format!("/artifacts/yum/os/repo/{file}"));
    world.rpm("www", "a", "1.0");
    ["b", "c"].iter().for_each(|package| world.rpm("later", package, "1.0"));
    world.write("www/.treeinfo", "[stage2]\nmainimage = install.img\n");
    world.write("faults/a-1.0-1.noarch.rpm", "rm $0 www/a-*; mv later/b-* www; createrepo_c www");
    world.write("faults/install.img", "[ -e www/b-* ] && rm $0 && echo signed >www/repodata/repomd.xml.asc");
    world.sh(&format!("echo 1 | tee www/install.img www/GPG-KEY; createrepo_c www; gossamer repo set yum/os --upstream {UPSTREAM}; {sync}"));
    world.sh(&format!("for f in repodata/repomd.xml repodata/repomd.xml.asc; do curl -f {CORE}/artifacts/yum/os/repo/$f | cmp - www/$f; done"));

    world.sh("mv later/c-* www; createrepo_c www; rm www/c-*; echo hello >www/index.html; echo 403 >faults/.treeinfo.answer");
    world.refuses(sync, "c-1.0-1.noarch.rpm");
    assert!(world.sh(&format!("{sync} --skip-unreadable")).contains(".treeinfo: the upstream answered 403"));
    assert_eq!([".treeinfo", "install.img", "GPG-KEY"].map(status), ["200"; 3]);

    world.refuses(
        &format!("rm faults/.treeinfo.answer www/b-*; createrepo_c www; {sync}"),
        "--allow-deletions",
    );
    assert_eq!(status("b-1.0-1.noarch.rpm"), "200");
    doctor_says(&world, "sync-failed");
    world.sh(&format!("gossamer repo set yum/os --option max_delete_percent=100; {sync}"));
    assert_eq!(status("b-1.0-1.noarch.rpm"), "404");
}

#[test]
fn a_sync_brings_back_what_the_store_has_lost() {
    let Some(world) = World::new(&["createrepo_c", "ostree", "gpg"]) else { return };
    world.signed_ostree();
    world.rpm("www/rpms", "a", "1.0");
    world.sh(
        "createrepo_c www/rpms; mkdir www/files; echo mirrored >www/files/a; touch -d yesterday www/files/a",
    );
    let world = world.with_web().with_core("", &["mirror", "yum", "ostree"]);
    world.sh(&format!(
        "gossamer repo set mirror/os --upstream {UPSTREAM}/files/; gossamer repo set yum/os --upstream {UPSTREAM}/rpms
        gossamer repo set ostree/os --upstream {UPSTREAM}/ostree --option gpg_key=$(base64 -w0 upstream.asc)"
    ));
    let sync = "for plugin in mirror yum ostree; do gossamer $plugin sync os; done";
    let repair = "GOSSAMER_TOKEN_FILE=admin.token gossamer repair --config core.toml";
    world.sh(sync);
    world.sh("for hash in $(find www -type f -size +0 -exec sha256sum {} + | cut -c-64); do rm -f core/registry/blobs/*/*/$hash; done");
    world.refuses_with_all(repair, &["mirror/os a", "yum/os a-1.0-1.noarch.rpm", "ostree/os objects/"]);
    world.sh(sync);
    world.sh(repair);
}

#[test]
fn only_force_mirrors_over_content_replaces_unreadable_settings_and_moves_a_mirror_to_a_root() {
    let Some(world) = World::new(&["createrepo_c", "ostree"]) else { return };
    world.rpm("www/yum", "a", "1.0");
    world.sh("createrepo_c www/yum; mkdir www/mirror; echo mirrored >www/mirror/a
        ostree init --repo=www/ostree --mode=archive; ostree commit --repo=www/ostree -b stable www/mirror; ostree summary --repo=www/ostree -u");
    let world = world.with_web().with_core("", &["mirror", "yum", "ostree"]);
    for (plugin, part, options, file) in [
        ("mirror", "settings", "", "web/v1/os/a"),
        ("yum", "repodata", "--option gpg_key=", "os/repo/a-1.0-1.noarch.rpm"),
        ("ostree", "settings", "--option no_gpg_verify=true", "os/repo/refs/heads/stable"),
    ] {
        let set = format!("gossamer repo set {plugin}/os --upstream {UPSTREAM}/{plugin}/");
        let sync = format!("gossamer {plugin} sync os; curl -fsSLo got {CORE}/artifacts/{plugin}/{file}");
        world.sh(&format!("{set} {options}; {sync}; gossamer repo set {plugin}/os --no-upstream"));
        world.refuses(&format!("{set} {options}"), "--force");
        world.sh(&format!("{set} {options} --force; {sync}"));

        damage_settings(&world, plugin, part);
        world.refuses(&format!("{set} {options}"), "its settings cannot be read");
        if plugin == "yum" {
            // The settings may have had keys, which must not go unnoticed.
            world.refuses(&format!("{set} --force"), "gpg_key");
        }
        world.sh(&format!("{set} {options} --force; {sync}"));
    }

    let to_root = format!("gossamer repo set mirror/os --upstream {UPSTREAM}/");
    world.refuses(&to_root, "--force");
    world.sh(&format!("rm -r www/yum www/ostree; {to_root} --force; {SYNC} --allow-deletions"));
    assert_eq!(contents(&world, "a mirror/a"), "- mirrored");
}

fn damage_settings(world: &World, plugin: &str, part: &str) {
    world.sh(&format!(
        r#"url=127.0.0.1:5000/v2/artifacts/{plugin}/os/{part}/manifests/properties; login=admin:$(cat admin.token)
        curl -fsS -u $login -H Gossamer-Document:1 $url | jq '.annotations["dev.gossamer.{plugin}.properties"] = "{{"' >damaged.json
        curl -sS --fail-with-body -u $login -H "Content-Type: $(jq -r .mediaType damaged.json)" -T damaged.json $url"#
    ));
}

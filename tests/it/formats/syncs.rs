//! Syncs from upstreams that change, hide or refuse files, and clients that follow the links of a mirror.

use super::{CORE, HOST, World};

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

fn world(programs: &[&str], settings: &str, plugin: &str) -> Option<World> {
    let world = World::new(programs)?;
    world.write("admission.rego", ADMISSION);
    let mut world = world.with_core(settings, &[plugin]);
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
    let Some(world) = world(&["rsync", "apt-get", "dpkg-deb", "dnf", "createrepo_c"], mount, "mirror") else {
        return;
    };
    let world = world.with_rsync();
    world.sh(ARCHIVE);
    world.rpm("www/9.4", "a", "1.0");
    world.sh(&format!("createrepo_c www/9.4; ln -s 9.4 www/9; gossamer mirror set os {DAEMON}; {SYNC}; gossamer repo snapshot mirror/os mirror/then"));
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
fn a_sync_begins_again_when_its_upstream_changes_and_gives_up_if_that_goes_on() {
    let Some(mut world) = world(&["rsync"], "", "mirror").map(World::with_rsync) else { return };
    // While it is listed, and then while it is downloaded.
    world.write("faults/b_", "rm $0; mv www/gone www/new");
    world.write("faults/b_index", "rm $0; sleep 0.2; echo 2 | tee www/a >www/b/index");
    world.sh(&format!("mkdir www/b; echo 1 | tee www/a www/gone www/still >www/b/index; gossamer mirror set os {UPSTREAM}; {SYNC}"));
    assert_eq!(contents(&world, "a b/index gone new"), "2 2 - 1");
    assert_eq!(world.sh("grep -c 'GET /still' web.log"), "1");

    world.write("faults/b_", "echo more >>www/b/index");
    world.refuses(&format!("echo 3 >www/a; {SYNC}"), "\"b/index\" changed");
    assert_eq!(contents(&world, "a b/index"), "2 2");
    world.processes[1].stop();
    world.processes[1] =
        world.start(HOST, "again.log", ". ./env\nexec gossamer plugin run mirror --data mirror-data");
    doctor_says(&world, "artifacts/mirror/os: the upstream keeps changing");

    // The web server is behind the daemon.
    world.sh("mkdir www/now www/behind; echo 4 | tee www/now/a >www/now/c; echo 3 >www/behind/a; touch -d yesterday www/behind/a");
    world.sh(&format!("gossamer mirror set os {DAEMON}/now --http-url {UPSTREAM}/behind; {SYNC}"));
    assert_eq!(contents(&world, "a c"), "4 4");
}

#[test]
fn an_error_message_replaces_no_file_and_an_index_is_not_skipped_beside_a_new_release() {
    let Some(world) = world(&[], "", "mirror") else { return };
    world.sh(&format!("mkdir www/dists; cd www; echo 1 | tee a b.iso dists/Release >dists/Packages; gossamer mirror set os {UPSTREAM} --exclude '*.iso'; {SYNC}"));
    world.write("faults/a.answer", "200\n{}");
    world.refuses(SYNC, "such as an error message");
    world.sh(&format!("gossamer mirror set os {UPSTREAM} --skip-unreadable; {SYNC}"));
    world.write("faults/dists_Packages.answer", "403");
    world.refuses(&format!("echo 22 >www/dists/Release; {SYNC}"), "must agree with the new dists/Release");
    assert_eq!(contents(&world, "a b.iso dists/Release"), "1 - 1");
}

#[test]
fn what_cannot_be_listed_or_read_is_named_and_stays() {
    let Some(world) = world(&[], "", "mirror") else { return };
    let directories = "page login moved denied cut blank dropped file dangling";
    world.sh("cd www; touch $(seq 8)"); // so that most of it is readable
    world.sh(&format!("for d in {directories} paged; do mkdir www/$d; echo 1 | tee www/$d/a >www/$d/b; done; gossamer mirror set os {UPSTREAM}; {SYNC}"));
    for (path, answer) in [
        ("page_", "200\n<h1>Welcome</h1>"),
        ("login_", "200\n<input type=password>"),
        ("moved_", "302 /"),
        ("denied_", "403"),
        ("cut_", "200\n<pre><a href=a>a</a>"),
        ("dropped_", "200\n<a href=a>a</a>"),
        ("file_b", "302 /login/"),
        ("dangling_b", "404"),
        // A bucket's way to say that a file is gone.
        ("paged_b", "403"),
        ("paged_b.absent", "403"),
        ("paged_", "200\n<a href=a>a</a><a href=?2>Next</a>"),
        ("paged_?2", "200\n<a href=c>c</a>"),
    ] {
        world.write(format!("faults/{path}.answer"), answer);
    }
    world.refuses(
        &format!(": >www/blank/index.html; mv www/paged/b www/paged/c; {SYNC} --allow-deletions"),
        "cannot read 7 ",
    );
    assert_eq!(world.sh("gossamer mirror plan os | grep -v '^!'"), "+ paged/c\n- paged/b");
    let said = world.sh(&format!("{SYNC} --skip-unreadable"));
    for directory in directories.split(' ') {
        assert!(said.contains(&format!("\n  {directory}")), "{directory}: {said}");
        assert_eq!(contents(&world, &format!("{directory}/b")), "1");
    }
    assert_eq!(contents(&world, "paged/b paged/c"), "- 1");
    doctor_says(&world, "sync-skipped-files");

    // Dangling links, and a file that a cache still has, need no option.
    let said = world
        .sh(&format!("rm www/blank/index.html faults/[!d]* faults/denied*; ln -s nowhere www/link; {SYNC}"));
    assert!(said.contains("Skipped 3 "), "{said}");
    assert_eq!(contents(&world, "dropped/b dangling/b"), "1 1");
    world.sh(&format!("{SYNC} --allow-deletions"));
    assert_eq!(contents(&world, "dropped/b dangling/b"), "- -");
    assert!(!world.sh(&format!("rm faults/* www/link; {SYNC}")).contains("Skipped"));
}

#[test]
fn a_skipped_directory_counts_with_its_files_and_a_registry_without_deletes_never_asks() {
    let Some(world) = world(&[], "registry.deletes = false", "mirror") else { return };
    world.sh("mkdir -p www/a/d www/a/pool www/b; cd www; echo a | tee a/d/x $(seq -f a/pool/%g 12); echo b >b/x; ln -s nowhere a/link");
    world.sh(&format!(
        "gossamer mirror set os {UPSTREAM}/a; gossamer mirror set os {UPSTREAM}/b --destination d; {SYNC}"
    ));
    world.refuses(&format!("echo 403 >faults/a_pool_.answer; {SYNC} --skip-unreadable"), "too much");
    world.sh(&format!(
        "mv faults/a_pool_.answer faults/a_d_.answer; rm www/a/pool/*; {SYNC} --skip-unreadable"
    ));
    assert_eq!(contents(&world, "d/x pool/1"), "a a");
}

#[test]
fn a_yum_mirror_takes_each_file_from_a_server_that_has_it() {
    let Some(world) = world(&["createrepo_c"], "", "yum") else { return };
    world.rpm("www/a", "a", "1.0");
    world.write("www/a/.treeinfo", "[stage2]\nmainimage = install.img\n");
    world.sh(
        "cd www; echo 1 | tee a/install.img a/GPG-KEY; createrepo_c a; cp -a a b; echo more | tee -a a/*.rpm",
    );
    world.sh(&format!("gossamer yum mirror os {UPSTREAM}/a {UPSTREAM}/b; gossamer yum sync os"));
    world.sh("rm www/a/.treeinfo www/a/install.img www/b/GPG-KEY; gossamer yum sync os");
    world.sh(&format!(
        "for f in .treeinfo install.img GPG-KEY; do curl -f {CORE}/artifacts/yum/os/repo/$f; done"
    ));
}

#[test]
fn a_sync_from_a_busy_daemon_skips_and_deletes_only_what_it_is_told_to() {
    let Some(world) = world(&["rsync"], "", "mirror").map(World::with_rsync) else { return };
    // Its first connection is refused, and its third breaks off among the files.
    world.write(
        "front",
        "echo >>calls; case $(wc -l <calls) in
        1) printf '@RSYNCD: 31.0\\n@ERROR: max connections (1) reached -- try again later\\n'; sleep 1;;
        3) socat -t0 - tcp:127.0.0.1:873,readbytes=4000;; *) socat - tcp:127.0.0.1:873;; esac",
    );
    let _front = world.listen("front", 874, "socat tcp-listen:874,bind=127.0.0.1,fork 'exec:sh front'");
    world.sh("mkdir -p www/os/d www/os/many; cd www/os; echo 1 | tee a z d/a; for n in $(seq 120); do echo $n >many/$n; done");
    world.sh(&format!("gossamer mirror set os rsync://mirror.example.org:874/pub/os; {SYNC}"));
    world.sh(r"cd www/os; echo 2 | tee a z d/a $(printf 'bad\377 bad\001'); chmod 0 d z; rm -r many");
    world.refuses(SYNC, "d: Permission denied (13); z: Permission denied");
    world.sh(&format!("gossamer mirror set os {DAEMON}/os --skip-unreadable"));
    world.refuses(SYNC, "would delete 120 of 123 files");
    assert_eq!(contents(&world, "a z d/a many/120"), "1 1 1 120");
    assert_eq!(world.sh(&format!("{SYNC} --allow-deletions --output json | jq .skipped_count")), "4");
    assert_eq!(contents(&world, "a z d/a many/120"), "2 1 1 -");
}

#[test]
fn a_quota_refuses_all_of_a_sync_that_takes_several_commits() {
    let quota = "registry.quotas = [{ below = 'artifacts/mirror/os/files', tags = 1050 }]";
    let Some(world) = world(&["rsync"], quota, "mirror").map(World::with_rsync) else { return };
    world.sh(&format!("cd www; for n in $(seq 1100); do echo $n >$n; done; gossamer mirror set os {DAEMON}"));
    world.refuses(SYNC, "quota");
    assert_eq!(contents(&world, "1 999"), "- -");
    world.sh(&format!("rm www/2??; echo new | tee www/9??; {SYNC}"));
    assert_eq!(contents(&world, "1 200 999"), "1 - new");
}

#[test]
fn a_yum_mirror_follows_a_change_during_its_sync_and_asks_before_it_loses_packages() {
    let Some(world) = world(&["createrepo_c"], "", "yum") else { return };
    let sync = "gossamer yum sync os";
    let status = |file: &str| world.status("", &format!("/artifacts/yum/os/repo/{file}"));
    world.rpm("www", "a", "1.0");
    ["b", "c"].iter().for_each(|package| world.rpm("later", package, "1.0"));
    world.write("www/.treeinfo", "[stage2]\nmainimage = install.img\n");
    world.write("faults/a-1.0-1.noarch.rpm", "rm $0 www/a-*; mv later/b-* www; createrepo_c www");
    world.write("faults/install.img", "[ -e www/b-* ] && rm $0 && echo signed >www/repodata/repomd.xml.asc");
    world.sh(&format!("echo 1 | tee www/install.img www/GPG-KEY; createrepo_c www; gossamer yum mirror os {UPSTREAM}; {sync}"));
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
    world.sh(&format!("gossamer yum settings os --max-delete-percent 100; {sync}"));
    assert_eq!(status("b-1.0-1.noarch.rpm"), "404");
}

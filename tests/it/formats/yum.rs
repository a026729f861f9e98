//! Generated upstreams: dnf must get from the mirror what it gets from them.

use super::{CORE, World};

/// Changes the uncompressed primary list with sed, and puts it back into `repomd.xml`.
const EDIT: &str = r#"edit() { zcat repodata/*primary.xml.gz | sed "$1" >../primary.xml; modifyrepo_c --remove primary repodata; modifyrepo_c --mdtype primary ../primary.xml repodata; }"#;

/// Scripts that make a repository of a directory with the packages `a` and `b`.
const UPSTREAMS: &[(&str, &str)] = &[
    ("xz", "createrepo_c --general-compress-type xz --checksum sha512 ."),
    ("bz2", "createrepo_c --general-compress-type bz2 --checksum sha384 --simple-md-filenames ."),
    ("zchunk", "createrepo_c --zck ."),
    (
        "plain",
        "createrepo_c --no-database .; zcat repodata/*primary.xml.gz >../primary.xml; modifyrepo_c --remove primary repodata; modifyrepo_c --no-compress ../primary.xml repodata",
    ),
    (
        "zstd",
        r#"createrepo_c --no-database .; cd repodata; f=$(ls *primary.xml.gz); zcat $f | zstd >primary.xml.zst; sed -i "s|>${f%%-*}<|>$(sha256sum <primary.xml.zst | cut -c-64)<|; s|$f|primary.xml.zst|; /<size>/d" repomd.xml"#,
    ),
    (
        "sha1",
        r#"createrepo_c --no-database .; for f in *.rpm; do edit "s|type=\"sha256\"\( pkgid=\"YES\">\)$(sha256sum <$f | cut -c-64)|type=\"sha1\"\1$(sha1sum <$f | cut -c-40)|"; done"#,
    ),
    (
        "md5",
        r#"createrepo_c --no-database .; for f in *.rpm; do edit "s|type=\"sha256\"\( pkgid=\"YES\">\)$(sha256sum <$f | cut -c-64)|type=\"md5\"\1$(md5sum <$f | cut -c-32)|"; done"#,
    ),
    ("dot", "createrepo_c --no-database .; edit 's|href=\"|&./|'"),
    ("up", "createrepo_c --no-database --location-prefix ../pool .; mkdir ../pool; mv *.rpm ../pool"),
    (
        "base",
        "createrepo_c --baseurl http://127.0.0.1:8000/elsewhere .; mkdir ../elsewhere; mv *.rpm ../elsewhere",
    ),
    ("escaped", "mkdir 'x y+ü'; mv a-*.rpm 'x y+ü/a 1^2+%41#.rpm'; createrepo_c ."),
    ("twice", "mkdir one two; mv a-*.rpm one/same.rpm; mv b-*.rpm two/same.rpm; createrepo_c ."),
    ("nested", "mkdir -p repo/x/repo; mv a-*.rpm repo; mv b-*.rpm repo/x/repo; createrepo_c ."),
];

fn world() -> Option<World> {
    Some(World::new(&["dnf", "createrepo_c", "zstd"])?.with_web().with_core("", &["yum"]))
}

/// Installs `a` and `b` from a repository of the core, in these transactions. Returns what their files say.
fn installed(world: &World, repository: &str, transactions: &[&str]) -> String {
    let root = format!("through-{repository}");
    for packages in transactions {
        world.sh(&format!(
            "ROOT={root} dnf -qy --repofrompath=r,{CORE}/artifacts/yum/{repository}/repo --nogpgcheck install {packages}"
        ));
    }
    world.sh(&format!("cat {root}/opt/a {root}/opt/b"))
}

/// What dnf knows of the packages of every kind of upstream. It runs once for all, since it is slow to start.
fn known(world: &World, root: &str, url: fn(&str) -> String) -> String {
    let repositories = UPSTREAMS.iter().map(|(name, _)| format!("--repofrompath={name},{}", url(name)));
    let repositories = Vec::from_iter(repositories).join(" ");
    let fields = "package %{repoid} %{name} %{evr} %{size} %{provides}";
    let known = world.sh(&format!("ROOT={root} dnf -qy {repositories} repoquery --qf '{fields}'"));
    assert_eq!(known.matches("package ").count(), 2 * UPSTREAMS.len(), "{known}");
    known
}

#[test]
fn dnf_gets_the_same_from_a_mirror_as_from_every_kind_of_upstream() {
    let Some(world) = world() else { return };
    for (name, script) in UPSTREAMS {
        ["a", "b"].iter().for_each(|package| world.rpm(&format!("www/{name}"), package, "1.0"));
        world.sh(&format!("{EDIT}; cd www/{name}; {script}"));
        world.sh(&format!(
            "gossamer repo set yum/{name} --upstream https://mirror.example.org/{name}; gossamer yum sync {name}"
        ));
    }
    let expected = known(&world, "direct", |name| format!("http://127.0.0.1:8000/{name}"));
    // No location may lead back to the upstream.
    world.sh("mv www gone");
    assert_eq!(known(&world, "mirrored", |name| format!("{CORE}/artifacts/yum/{name}/repo")), expected);
    for (name, _) in UPSTREAMS {
        // In one transaction, dnf would download two files of one name to one place.
        let transactions: &[&str] = if *name == "twice" { &["a", "b"] } else { &["a b"] };
        assert_eq!(installed(&world, name, transactions), "a 1.0\nb 1.0", "{name}");
    }
}

#[test]
fn a_kickstart_tree_and_its_keys_come_along_and_a_failed_sync_changes_nothing() {
    let Some(world) = world() else { return };
    ["a", "b"].iter().for_each(|package| world.rpm("www/9/x86_64", package, "1.0"));
    world.write("www/list", "\u{feff}# the mirrors\r\n\r\nhttps://mirror.example.org/absent/\r\nhttps://mirror.example.org/$releasever/$basearch/\r\n");
    let treeinfo = r#"printf '[checksums]\nimages/install.img = sha256:%s\n[images-x86_64]\nkernel = images/pxeboot/vmlinuz\n' $(sha256sum <images/install.img | cut -c-64) >.treeinfo"#;
    world.sh(&format!("cd www/9/x86_64; mkdir -p images/pxeboot; for f in images/install.img images/pxeboot/vmlinuz RPM-GPG-KEY-os EULA; do echo $f >$f; done; {treeinfo}; createrepo_c ."));
    world.sh(
        r#"gossamer repo set yum/os --upstream https://mirror.example.org/list --option extra_files=EULA \
        --option 'variables={"releasever":"9","basearch":"x86_64"}'; gossamer yum sync os"#,
    );
    let check = || {
        for file in ["images/install.img", "images/pxeboot/vmlinuz", "RPM-GPG-KEY-os", "EULA"] {
            assert_eq!(world.get(&format!("/artifacts/yum/os/repo/{file}")), file);
        }
        [".treeinfo", "repodata/repomd.xml"].map(|file| world.get(&format!("/artifacts/yum/os/repo/{file}")))
    };
    let good = check();

    world.rpm("www/9/x86_64", "c", "1.0");
    world.sh(&format!("cd www/9/x86_64; rm a-*; echo new >images/install.img; {treeinfo}; createrepo_c .; echo damage >>c-1.0-1.noarch.rpm"));
    world.refuses("gossamer yum sync os", "c-1.0-1.noarch.rpm");
    assert_eq!(check(), good);
    assert_eq!(installed(&world, "os", &["a b"]), "a 1.0\nb 1.0");
}

#[test]
fn hosted_metadata_says_what_that_of_createrepo_says_and_a_truncated_package_is_refused() {
    let Some(world) = world().filter(|_| gossamer_tests::tool::find("rpmbuild").is_some()) else { return };
    let spec = b"Name: a\nVersion: 1\nRelease: 1\nEpoch: 2\nSummary: Gr\xfc\xdfe & <more>\nLicense: MIT\nBuildArch: noarch\n\
        Provides: own = 2\nProvides: plain\nRequires: own >= 1\nRequires: own = 2\nRequires: plain\nRequires(pre): early\nRequires: early\n\
        Requires(post): late > 1:2-3\nRequires(preun): leaving\nRequires: /usr/bin/a\nRequires: (x or y)\nRecommends: nice\nConflicts: bad < 3\nObsoletes: old\n\
        %description\nK\xf6ln\n%install\nmkdir -p %{buildroot}/usr/bin %{buildroot}/etc/a; touch %{buildroot}/usr/bin/a\n%files\n/usr/bin/a\n%dir /etc/a\n%ghost /etc/a/ghost\n\
        %changelog\n* Tue Jan 02 2024 J\xfcrgen - 1-1\n- second\n* Tue Jan 02 2024 J\xfcrgen - 0-1\n- first\n";
    world.write("a.spec", spec);
    world.sh("rpmbuild -bb --define '_invalid_encoding_terminates_build 0' --define \"_rpmdir $HOME/built\" a.spec; createrepo_c built/noarch; gossamer push yum --repo own built");
    let repomd = world.get("/artifacts/yum/own/repo/repodata/repomd.xml");
    for list in ["primary", "filelists", "other"] {
        let ours = repomd.split('"').find(|text| text.ends_with(&format!("-{list}.xml.gz"))).unwrap();
        let canonical = "zcat | python3 -c 'import sys, xml.etree.ElementTree as E; print(E.canonicalize(sys.stdin.read(), strip_text=True).replace(\"><\", \">\\n<\"))' | grep -v -e '<location' -e '<time'";
        let theirs = world.sh(&format!("cat built/noarch/repodata/*-{list}.xml.gz | {canonical}"));
        assert_eq!(world.sh(&format!("curl -fs {CORE}/artifacts/yum/own/repo/{ours} | {canonical}")), theirs);
    }
    world.refuses("head -c -20 built/noarch/a-1-1.noarch.rpm >cut-1-1.noarch.rpm; gossamer push yum --repo own cut-*.rpm", "400");

    world.write("updateinfo.xml", "<updates><update type='security'><id>A-1</id></update></updates>");
    world.write("modules.yaml", "---\ndocument: modulemd-defaults\nversion: 1\ndata:\n  module: a\n...\n");
    world.sh("xz updateinfo.xml; gossamer push yum --repo own updateinfo.xml.xz modules.yaml");
    world.refuses("gossamer push yum --repo own a.spec", "--type");
    let repomd = world.get("/artifacts/yum/own/repo/repodata/repomd.xml");
    assert!(repomd.contains("type=\"updateinfo\"") && repomd.contains("type=\"modules\""), "{repomd}");
    world.sh(&format!("dnf --repofrompath=r,{CORE}/artifacts/yum/own/repo makecache"));
}

//! apt with own suites, and with archives of reprepro, apt-ftparchive and dpkg-scanpackages as upstreams.

use super::advisories::{Case, assert_guarded};
use super::outages::assert_outlasted;
use super::{World, blocks};

const INDEX: &str = "dists/stable/main/binary-amd64";

/// With the page's key, and one for upstreams. Also returns the page's other commands.
fn world() -> Option<(World, String)> {
    let programs =
        ["nginx", "apt-get", "apt-ftparchive", "dpkg-scanpackages", "reprepro", "gpg", "xz", "zstd"];
    let (world, page) = (World::new(&programs)?, blocks("formats/apt", "sh"));
    let (key, rest) = page.split_at(page.find("gossamer push").unwrap());
    world.write("env", world.read("env") + include_str!("apt/functions.sh"));
    world.sh(&format!(
        "prepare; {key}gpg --batch --passphrase '' --quick-generate-key upstream@example.org ed25519 sign never
        gpg --armor --export upstream@example.org >etc/keyrings/upstream.asc; gpgconf --kill gpg-agent"
    ));
    Some((world.with_packages("", &["apt"]), rest.to_owned()))
}

#[test]
fn the_page_works_and_own_suites_stay_consistent() {
    let Some((world, page)) = world() else { return };
    world.write(
        "www/debian/conf/distributions",
        "Codename: trixie\nArchitectures: amd64\nComponents: main\nSignWith: upstream@example.org\n",
    );
    world.sh(
        "deb demo 1.0; deb demo 1.1; reprepro -b www/debian includedeb trixie $(deb other 2.0) $(deb demo 9)
        gpgconf --kill gpg-agent; find www -name '*.deb' -exec touch -d '4 days ago' {} +",
    );
    let by_hand = blocks("reference/formats/apt", "sh");
    for script in [
        format!("cp etc/keyrings/upstream.asc .\n{page}"),
        format!(
            "apt-get purge -y demo other; rm etc/auth.conf.d/* etc/preferences.d/* etc/sources.list.d/* state/lists/*_*
            {by_hand}apt-get update; apt-get install -y demo other"
        ),
    ] {
        world.sh(&format!("mount --bind etc /etc/apt\n{script}"));
        assert_eq!(world.sh("cat root/demo root/other"), "1.0\n2.0");
    }

    world.sh("get dists/nightly/main/binary-amd64/Packages | grep -x 'Version: 1.1'");

    let fields = "sed -n '/^Package: other/,/^$/p' | grep -vE '^(Filename|MD5sum|SHA1|SHA512):' | sort";
    world.sh("gossamer repo set apt/shop --hiding-uploads warn");
    assert_eq!(
        world.sh(&format!("push other_2.0_all.deb; get {INDEX}/Packages | {fields}")),
        world.sh(&format!("<www/debian/dists/trixie/main/binary-amd64/Packages {fields}"))
    );
    world.sh("cp etc/keyrings/shop.asc etc/trusted.gpg.d");
    uploads_switch_all_documents_together(&world);
    bad_uploads_leave_nothing(&world);
    a_restored_suite_is_newer_than_the_lost_one(&world);

    world.sh("gossamer repo promote apt/shop apt/live demo@1.0; gossamer package delete apt/shop demo");
    world.refuses("push --suite new $(deb demo 1.0)", "other content");
    let sources = r#"client "deb $url testing contrib" "deb ${url%shop}live stable main"; versions demo"#;
    assert_eq!(world.sh(sources), "1.0");
}

fn uploads_switch_all_documents_together(world: &World) {
    world.sh(&format!(
        r#"client "deb $url stable main"; get {INDEX}/Packages.gz -o before; get dists/stable/InRelease --etag-save etag"#
    ));
    assert_eq!(world.sh("status dists/stable/InRelease --etag-compare etag"), "304");
    world.sh("for package in '1.0~rc1 amd64 none' '1.0+b amd64 xz' '1:1.0+b amd64 zstd' '3 s390x'; do
            cp $(deb g++ $package) same.deb; push same.deb
        done
        push --suite stable/updates same.deb $(deb g++ 4); apt-get update");
    assert_eq!(world.sh("versions g++"), "1:1.0+b 1.0+b 1.0~rc1");
    world.sh(&format!(
        "get {INDEX}/by-hash/SHA256/$(sha256sum before | cut -c-64) | cmp - before
        for name in InRelease Release Release.gpg; do get dists/stable/$name -O; done
        gpg --no-autostart --verify Release.gpg Release; gpg --no-autostart --decrypt InRelease | diff -B - Release
        mkdir got; cd got; apt-get download g++=1.0+b g++=1.0~rc1 g++=1:1.0+b"
    ));
    assert_eq!(world.sh("get pool/stable/-/main/g++/g%2b%2b_1.0+b_amd64.deb -r 2-5"), "arch");
    let nested = r#"client "deb [arch=s390x,riscv64] $url stable/updates main"; grep -h ^Version state/lists/*s390x_Packages"#;
    assert_eq!(world.sh(nested), "Version: 3\nVersion: 4");
    assert_eq!(
        world.sh("status dists/stable/InRelease -H Authorization:; status dists/none/InRelease"),
        "401 404"
    );
}

fn a_restored_suite_is_newer_than_the_lost_one(world: &World) {
    let said = world.sh(r#"url=${url%shop}lost; gossamer push apt --repo lost demo_1.0_all.deb >&2; client "deb $url stable main"
        gossamer backup saved --config core.toml >&2
        gossamer push apt --repo lost demo_1.1_all.deb >&2 & apt-get update >&2; wait $!; apt-get update >&2; versions demo
        gossamer repo delete artifacts/apt/lost --yes >&2; gossamer restore saved --repository artifacts/apt/lost >&2
        apt-get update >&2; versions demo"#);
    assert_eq!(said, "1.1 1.0\n1.0");
}

fn bad_uploads_leave_nothing(world: &World) {
    let before = world.sh("get dists/stable/InRelease");
    world.refuses("push $(deb demo 1.1)", "other content");
    world.refuses("push --suite 'a b' $(deb bad 1)", "\"a b\"");
    assert_eq!(world.sh("status upload -T bad_1_all.deb -u bob:a-long-password"), "403");
    assert_eq!(world.sh("push demo_1.0_all.deb; get dists/stable/InRelease"), before);
}

#[test]
fn an_upstream_passes_with_its_signature_and_its_packages_are_checked() {
    let Some((world, _)) = world() else { return };
    let client = r#"client "deb $url trixie main" "deb-src $url trixie main""#;
    world.sh(r"cp etc/keyrings/upstream.asc etc/trusted.gpg.d; push $(deb own 1); mkdir -p www/debian/pool; cd www/debian/pool
        for name in other own acme-tool changed unfetched; do deb $name 2+b~1; done; echo code >other_2.tar.gz
        printf 'Format: 1.0\nSource: other\nBinary: other\nVersion: 2\nFiles:\n %s 5 other_2.tar.gz\n' $(md5sum *.gz | cut -c-32) >other_2.dsc
        touch -d '4 days ago' *; deb young 1; cd; archive
        gossamer repo set apt/shop --upstream https://mirror.example.org/debian --reserve 'acme-*' --minimum-age 3d --refresh 0s");
    world.sh(&format!(
        "{client}; apt-get download other; apt-get source -d --only-source other
        grep translated state/lists/*Translation-en; grep binary-amd64/by-hash mirror.log"
    ));
    assert_eq!(world.sh("for name in own acme-tool; do status pool/${name}_2+b~1_all.deb; done"), "404 404");
    world.refuses("apt-get download young", "403");
    world.refuses("get pool/young_1_all.deb", "minimum age");
    world.sh("gossamer repo set apt/shop --age-exception young; apt-get download young");
    world.sh(
        "cd www/debian/pool; sed -i s/debian-binary/DEBIAN-BINARY/ changed*; touch -d '4 days ago' changed*",
    );
    world.refuses("apt-get download changed", "502");

    world.sh(
        "(cd www/debian/pool; rm changed*; deb young 2); archive; apt-get update; apt-get download young=2",
    );
    world.sh("for name in Contents-all dep11/Components-all.yml; do get dists/trixie/main/$name | grep listed; done");
    world.refuses("sed -i s/listed/LISTED/ www/debian/dists/trixie/main/Contents-amd64; get dists/trixie/main/Contents-amd64", "does not match");
    let hidden = "status dists/stable/main/i18n/Translation-en; status dists/trixie/main/binary-amd64/Packages.diff/Index";
    assert_eq!(world.sh(hidden), "404 404");
    let asked = world.read("mirror.log");
    assert!(["own_", "acme", "stable", ".diff"].iter().all(|name| !asked.contains(name)), "{asked}");

    for outage in [
        "echo '<html>Sign in</html>' >www/debian/dists/trixie/InRelease",
        "rm www/debian/dists/trixie/InRelease",
        "touch www/down",
    ] {
        world.sh(&format!("{outage}; rm other*.deb; {client}; apt-get download other"));
    }
    world.refuses(
        &format!("echo 'Acquire::Max-ValidTime 1;' >etc/apt.conf.d/short; sleep 2; {client}"),
        "is expired",
    );
    world.sh("rm etc/apt.conf.d/short");
    assert_eq!(world.sh("status pool/unfetched_2+b~1_all.deb; status dists/sid/InRelease"), "502 502");
    flat_repositories_pass(&world);
}

fn flat_repositories_pass(world: &World) {
    let flat = |script: &str| world.sh(&format!("url=${{url%shop}}flat; {script}"));
    let publish = |version: u8| {
        flat(&format!(
            "cd www/flat; deb flat {version}; dpkg-scanpackages -m . >Packages; rm -f Release*; apt-ftparchive release . >Release
            gpg -u upstream@example.org -abo Release.gpg Release; gpgconf --kill gpg-agent; touch -d '1 hour ago {version} min' *"
        ))
    };
    flat(
        "rm www/down; mkdir -p www/flat/bare; gossamer repo set apt/flat --upstream https://mirror.example.org/flat --refresh 1h",
    );
    publish(1);
    flat(r#"client "deb $url ./"; apt-get download flat=1"#);
    publish(2);
    assert_eq!(flat(r#"client "deb $url /"; versions flat"#), "1", "the index stays with its Release");
    assert_eq!(flat("gossamer repo set apt/flat --refresh 0s >&2; apt-get update >&2; versions flat"), "2 1");
    flat(r#"touch www/down; rm flat_*.deb; client "deb $url ./"; apt-get download flat=1; rm www/down"#);
    flat(
        r#"(cd www/flat/bare; deb bare 1; dpkg-scanpackages . | gzip >Packages.gz)
        url=${url%flat}bare; gossamer repo set apt/bare --upstream https://mirror.example.org/flat
        client "deb [trusted=yes] $url/bare ./"; apt-get download bare"#,
    );
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some((world, _)) = world() else { return };
    world.sh("cp etc/keyrings/upstream.asc etc/trusted.gpg.d; mkdir -p www/debian/pool; (cd www/debian/pool; deb other 1); archive");
    let build = r#"rm -f state/archives/*.deb root/other; client "deb $url trixie main"
        apt-get install --yes --reinstall other; test -s root/other"#;
    assert_outlasted(&world, "apt", "debian/", "", build);
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some((world, _)) = world() else { return };
    let versions = ["1.0~rc1", "1.0"];
    // Advisories name the source package, which may have another version.
    world.sh(r#"sed -i 's/"Package: $1"/& "Source: its-source (${2#1:})"/' env"#);
    let publish = "gossamer push apt --repo far $(deb bad 1:$version); get key.asc >far.asc";
    let install = r#"client "deb [signed-by=$HOME/far.asc] $url stable main"; apt-get -y --allow-downgrades install bad=1:$version"#;
    assert_guarded(
        &world,
        &Case {
            format: "apt",
            ecosystem: "Debian:13",
            package: "its-source",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}

//! A full disk, a damaged catalog and a forgotten backup: what still works, and that all views of health agree.

use gossamer_tests::site::Site;

use super::{LOOPBACK, core, site};

const HOST: &str = "host";

const SHELL: &str = r#"
core=127.0.0.1:5000
causes() { gossamer doctor --output json | jq -r '.findings[].cause, .warnings[]?.cause'; }
metric() { curl -sf $core/metrics | grep -Fx "gossamer_$*"; }
"#;

/// `doctor` and the metrics have this finding, or neither has it any longer.
#[track_caller]
fn assert_found(site: &Site, cause: &str, is_found: bool) {
    site.eventually(&format!("metric 'health_finding{{cause=\"{cause}\"}}' {}", u8::from(is_found)));
    assert_eq!(site.sh("causes").lines().any(|found| found == cause), is_found);
}

#[test]
fn a_full_disk_stops_only_writes_and_room_can_be_made_after_a_reboot() {
    let Some(site) = site(&[HOST], &["nsenter"]) else { return };
    let mount = "mkdir small; mount -t tmpfs -o size=40m tmpfs small; echo $$ >mounted; exec sleep infinity";
    let _disk = site.start(HOST, "disk.log", mount);
    site.until(HOST, "test -s mounted");
    let inside = format!("nsenter -m -w -t {}", site.read("mounted").trim());
    site.write("env", format!("{SHELL}export GOSSAMER_TOKEN=ada:$(cat admin.token)\n"));
    site.sh(&format!(
        "{inside} gossamer init small/depot --user ada --password-file admin.token --plugins static,maven"
    ));
    let start = |node: &str| {
        site.start(
            HOST,
            &format!("{node}.log"),
            &format!("exec {inside} gossamer {node} --config small/depot/{node}.toml"),
        )
    };
    let fill = || site.refuses(&format!("{inside} sh -c 'cat /dev/zero >>small/other'"), "No space left");
    let mut nodes = ["agent", "core"].map(start);
    let files = ["static/large/file/a", "maven/large/org/a/1/a-1.txt"];
    let url = |file: &str| format!("-u $GOSSAMER_TOKEN $core/artifacts/{file}");
    site.sh("head -c 10000000 /dev/urandom >large");
    files.iter().for_each(|file| site.eventually(&format!("curl -f -T large {}", url(file))));
    site.eventually(r#"metric 'health_ready{requests="all"}' 1; curl -s $core/metrics | grep '^gossamer_registry_stored_bytes 100.....$'"#);

    fill();
    assert_found(&site, "disk-unwritable", true);
    site.sh(r#"metric 'health_ready{requests="all"}' 0; metric 'health_ready{requests="reads"}' 1"#);
    assert_eq!(["", "?reads"].map(|query| site.curl(&format!("$core/readyz{query}")).0), [503, 200]);
    for file in files {
        site.sh(&format!("curl -f {} | cmp - large", url(file)));
        assert_eq!(site.curl(&format!("-T ca.crt {}", url(&file.replace("large", "new")))).0, 507, "{file}");
    }

    nodes.iter_mut().for_each(|node| assert!(node.stop().success()));
    fill();
    let _core = start("core");
    site.eventually("curl -f $core/readyz?reads");
    fill();
    let mut agent = start("agent");
    site.eventually("gossamer repo delete static/large --yes");
    site.eventually("gossamer repo delete maven/large --yes");
    site.sh("for run in 1 2 3; do gossamer gc --grace-seconds 0; done");
    site.eventually("curl -f $core/readyz");
    assert!(!site.sh("causes").contains("disk-unwritable"));
    assert!(agent.stop().success());
}

#[test]
fn doctor_and_the_metrics_name_a_missing_backup_a_stopped_collection_and_a_damaged_catalog() {
    let Some(site) = site(&[HOST], &["python3"]) else { return };
    site.write("env", SHELL);
    let settings = format!("{LOOPBACK}backup_overdue_seconds = 3600");
    let mut first = core(&site, HOST, &settings);
    assert_found(&site, "backup-overdue", true);
    site.sh("gossamer backup saved --config host.toml");
    assert_found(&site, "backup-overdue", false);

    site.sh(
        "blobs=host-data/registry/blobs/sha256/00; mkdir -p $blobs; echo orphan >$blobs/$(printf %064d 0)",
    );
    site.refuses("for run in 1 2; do gossamer gc --grace-seconds 0 --orphan-days 0; done", "--force");
    assert_found(&site, "collection-stopped", true);
    first.stop();
    let mut restarted = core(&site, HOST, &settings);
    assert_found(&site, "collection-stopped", true);
    site.sh("gossamer gc --grace-seconds 0 --orphan-days 0 --force");
    assert_found(&site, "collection-stopped", false);

    restarted.stop();
    let find = "import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute(sys.argv[2]).fetchone())";
    let page = "SELECT (rootpage - 1) * page_size FROM sqlite_master, pragma_page_size WHERE name = 'leases'";
    site.sh(&format!(
        "catalog=host-data/registry/catalog.db; offset=$(python3 -c '{find}' $catalog \"{page}\")
        dd if=/dev/zero of=$catalog bs=1 count=64 seek=$offset conv=notrunc"
    ));
    let _second = core(&site, HOST, &settings);
    site.refuses("gossamer gc", "failed");
    assert_found(&site, "catalog-damaged", true);
}

#[test]
fn a_named_host_needs_no_default_route_and_its_bundled_plugins_do_not_conflict() {
    let Some(site) = site(&[HOST], &[]) else { return };
    site.write("env", format!("{SHELL}core='--cacert depot/tls.pem https://localhost:5000'\n"));
    assert_eq!(site.sh("ip route show default"), "");
    site.sh("gossamer init depot --host localhost --user ada --password-file admin.token --plugins static,mirror,ostree");
    let [_core, mut agent] = ["core", "agent"].map(|node| {
        site.start(HOST, &format!("{node}.log"), &format!("exec gossamer {node} --config depot/{node}.toml"))
    });
    site.eventually(
        "gossamer login https://localhost:5000 --ca depot/tls.pem --user ada --password-file admin.token",
    );
    site.eventually("gossamer policy list | grep -c ': active 0' | grep -x 3");
    site.eventually("metric policy_overlaps 0");
    // static and mirror have the same layout of URLs.
    site.sh("gossamer policy list --output json | jq -e '.overlaps == []'");
    assert!(agent.stop().success());

    site.sh("jq '.memroy = 1' depot/static.json >changed; mv changed depot/static.json");
    assert!(site.sh("gossamer config check depot/agent.toml").contains("memroy"));
}

#[test]
fn a_confined_plugin_follows_its_key_after_a_reboot_and_when_the_file_is_renamed() {
    let Some(site) = site(&[HOST], &["gpg", "ostree"]) else { return };
    site.write("env", "export GOSSAMER_TOKEN=ada:$(cat admin.token) GNUPGHOME=$PWD/gpg\n");
    site.sh(r#"gossamer init depot --user ada --password-file admin.token --plugins ostree
        mkdir -m 700 gpg tree
        for key in first second third; do
            gpg --batch --passphrase '' --quick-generate-key $key@example.org ed25519 sign
            gpg --armor --export-secret-keys $key@ >$key.asc
        done
        gpgconf --kill all; mv first.asc depot/key.asc
        jq '.environment = [{name: "GOSSAMER_OSTREE_SIGNING_KEY", value: "key.asc"}]' depot/ostree.json >changed
        mv changed depot/ostree.json
        ostree init --repo=os --mode=archive; ostree commit --repo=os -b main tree"#);
    let start = |node: &str| {
        site.start(HOST, &format!("{node}.log"), &format!("exec gossamer {node} --config depot/{node}.toml"))
    };
    let until_signed_by = |key: &str| {
        site.eventually(&format!(
            "curl -sf -u $GOSSAMER_TOKEN 127.0.0.1:5000/artifacts/ostree/team/repo/summary.sig | od -vAn -tx1 |
                tr -d ' \\n' | grep -i $(gpg --with-colons -k {key}@ | grep ^fpr | cut -d: -f10)"
        ));
    };
    let [_core, mut agent] = ["core", "agent"].map(start);
    site.eventually("gossamer push ostree --repo team os");
    until_signed_by("first");
    assert!(agent.stop().success());
    site.sh("cat second.asc >depot/key.asc");
    let mut agent = start("agent");
    until_signed_by("second");
    site.sh("mv third.asc depot/key.asc");
    until_signed_by("third");
    assert!(agent.stop().success());
}

//! The plugins mirror and ostree, against an rsync daemon, a web server and ostree.

use super::{CORE, World};

const WEB: &str = "/artifacts/mirror/web/v1";

const TREE: &str = "cd www; mkdir -p 9.4/BaseOS 9.4-beta 'a b' empty debug; ln -s 9.4 9; ln -s /etc/hostname outside
    for f in 9.4/BaseOS/Tool 9.4/BaseOS/tool 9.4-beta/x 9.4.txt 'a b/ü+%41#.txt' debug/symbols old; do echo \"$f\" >\"$f\"; done
    : >nothing; head -c 3000000 /dev/urandom >large; for n in $(seq 300); do echo $n >9.4/$n; done";

#[test]
fn a_mirror_follows_an_rsync_daemon_and_keeps_the_last_good_state() {
    let Some(world) = World::new(&["rsync"]) else { return };
    let world = world.with_rsync().with_core("", &["mirror"]);
    world.sh(TREE);
    world.sh(
        "gossamer mirror set os rsync://mirror.example.org/pub --exclude /debug/; gossamer mirror sync os",
    );
    for (path, content) in [
        ("9/BaseOS/Tool", "9.4/BaseOS/Tool"),
        ("9.4/BaseOS/tool", "9.4/BaseOS/tool"),
        ("a%20b/ü+%2541%23.txt", "a b/ü+%41#.txt"),
        ("nothing", ""),
        ("9.4/300", "300"),
    ] {
        assert_eq!(world.get(&format!("{WEB}/os/{path}")), content);
    }
    world.sh(&format!("curl -f {CORE}{WEB}/os/large | cmp - www/large"));
    assert_eq!(world.get("/artifacts/mirror/os/9.4-beta/file/x"), "9.4-beta/x");
    assert!(world.get(&format!("{WEB}/os/9")).contains("BaseOS/"));
    assert_eq!(
        ["outside", "debug/symbols", "empty/"].map(|path| world.status("-L", &format!("{WEB}/os/{path}"))),
        ["404", "404", "200"]
    );
    assert_eq!(world.sh("gossamer mirror plan os"), "");

    world.sh("cd www; rm old; echo changed >9.4.txt; echo new >unreadable; chmod 0 unreadable");
    assert_eq!(world.sh("gossamer mirror plan os | sort"), "+ 9.4.txt\n+ unreadable\n- old");
    world.refuses("gossamer mirror sync os", "unreadable");
    assert_eq!(["old", "9.4.txt"].map(|path| world.get(&format!("{WEB}/os/{path}"))), ["old", "9.4.txt"]);
    world.sh("chmod 644 www/unreadable; gossamer mirror sync os");
    assert_eq!(
        [world.status("", &format!("{WEB}/os/old")), world.get(&format!("{WEB}/os/9.4.txt"))],
        ["404", "changed"]
    );

    world.refuses(
        "gossamer mirror set os rsync://mirror.example.org/pub/empty; gossamer mirror sync os",
        "lists no file",
    );
    world.refuses(
        "gossamer mirror set os rsync://mirror.example.org/absent; gossamer mirror sync os",
        "Unknown module",
    );
    world.refuses("GOSSAMER_TOKEN=bob:a-long-password gossamer mirror sync os", "403");
    assert_eq!(world.get(&format!("{WEB}/os/9.4.txt")), "changed");
}

#[test]
fn a_sync_of_more_than_a_thousand_entries_leaves_nothing_staged() {
    let Some(world) = World::new(&["rsync"]) else { return };
    let world = world.with_rsync().with_core("", &["mirror"]);
    world.sh("cd www; echo 1 >file; mkdir $(seq 1099)");
    world.sh("gossamer mirror set os rsync://mirror.example.org/pub; gossamer mirror sync os");
    assert_eq!(
        world.get("/artifacts/mirror/api/v1/repository/file:count?repository=artifacts/mirror/os"),
        r#"{"count":1100}"#
    );
    assert_eq!(world.status("", "/v2/artifacts/mirror/os/files.staged/tags/list"), "404");
}

#[test]
fn a_mirror_follows_index_pages_another_mirror_and_rsync_with_downloads_over_http() {
    let Some(world) = World::new(&["rsync"]) else { return };
    world.sh("echo 'machine 127.0.0.1 login ada password a-long-password' >netrc; echo 'export GOSSAMER_NETRC=$HOME/netrc' >>env");
    let world = world.with_rsync().with_web().with_core("", &["mirror"]);
    world.sh(&format!("{TREE}; rm outside 9.4/[0-9]*"));
    for (name, upstream) in [
        ("pages", "https://mirror.example.org/"),
        ("second", &format!("http://127.0.0.1:5000{WEB}/pages")),
        ("both", "rsync://mirror.example.org/pub --http-url https://mirror.example.org"),
    ] {
        world.sh(&format!("gossamer mirror set {name} {upstream}; gossamer mirror sync {name}; curl -f {CORE}{WEB}/{name}/large | cmp - www/large"));
        assert_eq!(world.get(&format!("{WEB}/{name}/a%20b/ü+%2541%23.txt")), "a b/ü+%41#.txt");
        assert_eq!(world.get(&format!("{WEB}/{name}/9/BaseOS/Tool")), "9.4/BaseOS/Tool");
        assert_eq!(world.sh(&format!("gossamer mirror plan {name}")), "");
    }
    world.sh("gossamer repo snapshot mirror/both mirror/then; gossamer mirror set both rsync://mirror.example.org/pub/9.4/BaseOS --destination extra; gossamer mirror sync both");
    assert_eq!(
        ["both/extra/Tool", "both/old", "then/9/BaseOS/Tool"].map(|path| world.get(&format!("{WEB}/{path}"))),
        ["9.4/BaseOS/Tool", "old", "9.4/BaseOS/Tool"]
    );
}

#[test]
fn ostree_verifies_what_was_mirrored_and_a_damaged_or_unsigned_commit_moves_no_ref() {
    let Some(world) = World::new(&["ostree", "gpg"]) else { return };
    let world = world.with_web().with_core("", &["ostree"]);
    world.signed_ostree();
    world.refuses("gossamer ostree mirror os https://mirror.example.org/ostree", "--no-gpg-verify");
    world.sh("gossamer ostree mirror os https://mirror.example.org/ostree --key upstream.asc --depth -1");
    let pull = |repository: &str| {
        world.sh(&format!(
            "rm -rf client; ostree init --repo=client --mode=archive; ostree remote add --repo=client --gpg-import=upstream.asc depot {CORE}/artifacts/ostree/{repository}/repo >&2
            ostree pull --repo=client --mirror --depth=-1 depot >&2; ostree fsck --repo=client >&2; ostree cat --repo=client linux/stable^ /version; ostree cat --repo=client linux/stable /version"
        ))
    };
    assert_eq!(pull("os"), "1\n2");
    world.sh("gossamer repo promote ostree/os ostree/stable; gossamer repo snapshot ostree/os ostree/then");

    world.sh("echo 3 >os/version; ostree commit --repo=www/ostree -b linux/stable os; ostree summary --repo=www/ostree -u");
    world.refuses("gossamer ostree sync os", "is refused");
    world.sh("ostree gpg-sign --repo=www/ostree linux/stable os@example.org; gpgconf --kill gpg-agent");
    let object = "www/ostree/objects/$(ostree ls -C --repo=www/ostree linux/stable /version | awk '{ print substr($5, 1, 2) \"/\" substr($5, 3) }').filez";
    world.sh(&format!("file={object}; echo $file >object; cp $file good; truncate -s -2 $file"));
    world.refuses("gossamer ostree sync os", "does not match its checksum");
    assert_eq!(pull("os"), "1\n2");
    world.sh("cp good $(cat object); gossamer ostree sync os");
    assert_eq!(["os", "stable", "then"].map(pull), ["2\n3", "1\n2", "1\n2"]);

    world.sh("ostree static-delta generate --repo=www/ostree linux/stable; ostree summary --repo=www/ostree -u; gossamer push ostree --repo pushed www/ostree");
    assert_eq!(pull("pushed"), "2\n3");

    // Neither the command nor the plugin takes the signature from a summary.
    let push = "gossamer push ostree --repo pushed www/ostree";
    world.sh(&format!("ostree summary --repo=www/ostree -u --gpg-sign=os@example.org; cp www/ostree/summary.sig signed; {push}"));
    world.refuses(
        &format!("ostree commit --repo=www/ostree -b unlisted os; cp signed www/ostree/summary.sig; {push}"),
        "no key to sign",
    );
    world.refuses(&format!("rm www/ostree/summary.sig; {push}"), "has a signed summary");
    world.sh(&format!("curl -fL {CORE}/artifacts/ostree/pushed/repo/summary.sig | cmp - signed"));
    world.sh(&format!(
        "curl -fT www/ostree/refs/heads/unlisted {CORE}/artifacts/ostree/pushed/repo/refs/heads/"
    ));
    world.refuses(push, "no key to sign");
    world.sh("gossamer login --token-file admin.token");
    assert!(world.sh("gossamer doctor || true").contains("signed-summary-outdated"));
    world.refuses(
        "ostree init --repo=bare --mode=bare-user-only; gossamer push ostree --repo pushed bare",
        "archive mode",
    );
}

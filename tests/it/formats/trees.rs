//! The plugin mirror, against an rsync daemon, a web server and another mirror.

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
fn a_mirror_follows_index_pages_another_mirror_and_rsync_with_downloads_over_http() {
    let Some(world) = World::new(&["rsync"]) else { return };
    world.sh("echo 'machine 127.0.0.1 login ada password a-long-password repositories **' >netrc; echo 'export GOSSAMER_NETRC=$HOME/netrc' >>env");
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

    // The web server is behind the daemon.
    world.sh("mkdir www/now www/behind; echo 4 | tee www/now/a >www/now/c; echo 3 >www/behind/a; touch -d yesterday www/behind/a
        gossamer mirror set ahead rsync://mirror.example.org/pub/now --http-url https://mirror.example.org/behind; gossamer mirror sync ahead");
    assert_eq!(["a", "c"].map(|path| world.get(&format!("{WEB}/ahead/{path}"))), ["4", "4"]);
}

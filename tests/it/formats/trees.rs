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
        "gossamer repo set mirror/os --upstream rsync://mirror.example.org/pub --option exclusions=/debug/; gossamer mirror sync os",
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
        "gossamer repo set mirror/os --upstream rsync://mirror.example.org/pub/empty; gossamer mirror sync os",
        "lists no file",
    );
    world.refuses(
        "gossamer repo set mirror/os --upstream rsync://mirror.example.org/absent; gossamer mirror sync os",
        "Unknown module",
    );
    world.refuses("GOSSAMER_TOKEN=bob:a-long-password gossamer mirror sync os", "403");
    assert_eq!(world.get(&format!("{WEB}/os/9.4.txt")), "changed");
}

#[test]
fn a_mirror_follows_index_pages_another_mirror_and_rsync_with_downloads_over_http() {
    let Some(world) = World::new(&["rsync"]) else { return };
    let world = world.with_rsync().with_web().with_core("", &["mirror"]);
    world.sh(&format!("{TREE}; rm outside 9.4/[0-9]*"));
    for (name, upstream) in [
        ("pages", "https://mirror.example.org/"),
        (
            "second",
            &format!(
                "http://127.0.0.1:5000{WEB}/pages --upstream-user ada --upstream-password-file password"
            ),
        ),
        ("both", "rsync://mirror.example.org/pub --option http_url=https://mirror.example.org"),
    ] {
        world.sh(&format!("gossamer repo set mirror/{name} --upstream {upstream}; gossamer mirror sync {name}; curl -f {CORE}{WEB}/{name}/large | cmp - www/large"));
        assert_eq!(world.get(&format!("{WEB}/{name}/a%20b/ü+%2541%23.txt")), "a b/ü+%41#.txt");
        assert_eq!(world.get(&format!("{WEB}/{name}/9/BaseOS/Tool")), "9.4/BaseOS/Tool");
        assert_eq!(world.sh(&format!("gossamer mirror plan {name}")), "");
    }
    world.sh("gossamer repo snapshot mirror/both mirror/then; gossamer repo set mirror/both --upstream rsync://mirror.example.org/pub/9.4/BaseOS --destination extra; gossamer mirror sync both");
    assert_eq!(
        ["both/extra/Tool", "both/old", "then/9/BaseOS/Tool"].map(|path| world.get(&format!("{WEB}/{path}"))),
        ["9.4/BaseOS/Tool", "old", "9.4/BaseOS/Tool"]
    );

    // The web server is behind the daemon.
    world.sh("mkdir www/now www/behind; echo 4 | tee www/now/a >www/now/c; echo 3 >www/behind/a; touch -d yesterday www/behind/a
        gossamer repo set mirror/ahead --upstream rsync://mirror.example.org/pub/now --option http_url=https://mirror.example.org/behind; gossamer mirror sync ahead");
    assert_eq!(["a", "c"].map(|path| world.get(&format!("{WEB}/ahead/{path}"))), ["4", "4"]);
}

#[test]
fn each_destination_has_its_own_upstream_and_options() {
    let Some(world) = World::new(&["rsync"]) else { return };
    let world = world.with_rsync().with_web().with_core("", &["mirror"]);
    world.sh("cd www; for d in base one two next; do mkdir $d; echo $d | tee $d/a >$d/b; done");
    let set = |options: &str| {
        world.sh(&format!(
            "from=rsync://mirror.example.org/pub; gossamer repo set mirror/os {options} >&2
            gossamer mirror sync os --allow-deletions >&2
            for path in a b x/a x/b y/a y/b; do curl -fs {CORE}{WEB}/os/$path || echo -; done | xargs"
        ))
    };
    assert_eq!(set("--upstream $from/base --option exclusions=a"), "- base - - - -");
    assert_eq!(set("--upstream $from/one --destination x --option exclusions=b"), "- base one - - -");
    let over_http = "--option http_url=https://mirror.example.org/two";
    assert_eq!(set(&format!("--upstream $from/two --destination y {over_http}")), "- base one - two two");
    let downloads = world.read("web.log");
    assert!(downloads.contains("GET /two/a") && !downloads.contains("GET /base"), "{downloads}");

    let replaced = set("--upstream $from/next --destination x --option exclusions=a");
    assert_eq!(replaced, "- base - next two two");
    assert_eq!(set("--no-upstream --destination x"), "- base - - two two");

    let with_login = |user: &str, destination: &str| {
        format!(
            "echo secret | gossamer repo set mirror/os --upstream rsync://mirror.example.org/pub/one --destination {destination} \
             --upstream-user {user} --upstream-password-file -"
        )
    };
    world.sh(&with_login("ann", "x"));
    world.refuses(&with_login("bob", "z"), "another login for that server");
}

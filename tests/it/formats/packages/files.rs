//! Plain files from an upstream, for curl and dnf.

use super::outages::assert_outlasted;
use super::{World, steps};

#[test]
fn dnf_outlasts_its_upstream() {
    let Some(world) = World::new(&["nginx", "nft", "dnf", "createrepo_c"]) else { return };
    world.rpm("www/rpms", "hello", "1.0");
    world.sh("createrepo_c www/rpms");
    let world = world.with_packages("", &["static"]);
    let build = "rm -rf root; dnf -y --nogpgcheck --repofrompath=r,$url/file --setopt=sslcacert=$HOME/ca.crt \
        --setopt=r.username=token --setopt=r.password=$TOKEN install hello; test -s root/opt/hello";
    assert_outlasted(&world, "static", "rpms/", "", build);
}

#[test]
fn a_file_is_fetched_once_unless_it_changes_and_the_core_serves_it_alone() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let mut world = world.with_packages("", &[]);
    world.processes.push(world.replica("static", "static"));
    world.eventually("gossamer repo show static/shop-releases");
    let names = ["v1.2/tool.tar.gz", "v1.2/latest.json", "x/APKINDEX.tar.gz", "late", "own"];
    let publish = |content: &str| names.map(|name| world.write(format!("www/releases/{name}"), content));
    let path = |name: &str| format!("/artifacts/static/shop-releases/file/{name}");
    let contents = || names.map(|name| world.get(&path(name)));
    publish("old");
    let [_, _, _, _, cache] = steps("formats/upstreams");
    world.sh(&cache);
    assert_eq!(contents(), ["old"; 5]);
    publish("newer");
    world.sh("printf mine >own; gossamer push static --repo shop-releases own
        gossamer repo set static/shop-releases --refresh 0s --changing late --reserve 'secret/*'");
    assert_eq!(contents(), ["old", "newer", "newer", "newer", "mine"]);
    publish("");
    assert_eq!(contents(), ["old", "newer", "newer", "newer", "mine"]);
    assert_eq!(["absent", "secret/a", "/secret/a"].map(|name| world.status("", &path(name))), ["404"; 3]);
    assert!(!world.read("mirror.log").contains("secret"));
    world.refuses(
        "gossamer repo set static/shop-releases --minimum-age 3d",
        "kind static, which has no minimum age",
    );
    let preview = "gossamer repo keep static/shop-releases --older-than 1s --only both --dry-run";
    publish("old");
    world.eventually(&format!("{preview} | grep 'tool.tar.gz (fetched)'"));
    assert!(!world.sh(preview).contains("latest"));
    // With other content at the upstream, the stored file is the last copy.
    publish("");
    assert!(!world.sh(preview).contains("tool.tar.gz"));

    let entries = world
        .get("/api/v1/content/entries?repository=artifacts/static/shop-releases&view=files&directory=v1.2");
    assert!(entries.contains(r#""v1.2/tool.tar.gz""#), "{entries}");
    for typed in ["x/", "'*.json'"] {
        assert!(
            world.sh(&format!("gossamer package purge static/shop-releases {typed}")).contains("Deleted 1 ")
        );
    }

    world.processes.pop();
    assert_eq!(world.get(&path("v1.2/tool.tar.gz")), "old");
    assert_eq!(world.status("-H Authorization:", &path("v1.2/tool.tar.gz")), "401");
}

#[test]
fn a_cache_that_has_filled_its_quota_can_go_offline() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("[[registry.quotas]]\nmanifests = 2", &["static"]);
    world.sh("gossamer repo set static/full --upstream https://mirror.example.org/");
    let status = |name| world.status("", &format!("/artifacts/static/full/file/{name}"));
    for name in ["stored", "passed"] {
        world.write(format!("www/{name}"), name);
        assert_eq!(status(name), "200");
    }
    world.sh("gossamer repo set static/full --offline");
    assert_eq!(["stored", "passed"].map(status), ["200", "503"]);
}

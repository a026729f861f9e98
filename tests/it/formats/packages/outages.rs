//! A build that has worked once goes on working, whatever becomes of its upstream.

use super::{URL, World};

/// What becomes of packets for the upstream: it refuses connections, answers 503, or accepts and never answers.
const OUTAGES: [&str; 3] = ["reject with tcp reset", "accept", "tcp flags psh drop"];

/// `build` begins with an empty client cache, and gets all from the repository at `$url`. The upstream is `www/{path}`.
pub(super) fn assert_outlasted(world: &World, format: &str, path: &str, options: &str, build: &str) {
    let _front =
        world.listen("front", 8443, "socat tcp-listen:8443,reuseaddr,fork,backlog=64 tcp:127.0.0.1:443");
    let build = |repository: &str| world.sh(&format!("url={URL}/artifacts/{format}/{repository}\n{build}"));
    // It also makes the plugin forget the last outage.
    let set = |options: &str| world.sh(&format!("gossamer repo set {format}/cache --refresh 0s {options}"));
    set(&format!("--upstream https://mirror.example.org:8443/{path} {options}"));
    build("cache");

    world.sh("touch www/down; nft 'add table inet outage; add chain inet outage in { type filter hook input priority 0; }'");
    for outage in OUTAGES {
        world.sh(&format!(
            "nft 'flush chain inet outage in; add rule inet outage in tcp dport 8443 {outage}'"
        ));
        set("");
        build("cache");
    }

    set(&format!("--upstream https://mirror.example.org/moved/{path} --keep-cache --offline"));
    world.sh(&format!(
        "gossamer repo snapshot {format}/cache {format}/frozen; gossamer package purge {format}/cache"
    ));
    world.refuses(&format!("gossamer package purge {format}/frozen"), "snapshot");
    build("frozen");
    assert!(!world.read("mirror.log").contains("/moved/"));
}

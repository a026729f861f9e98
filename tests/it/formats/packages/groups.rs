//! Groups with real clients, and with the rights and guards that only a core has.

use super::{URL, World, npm, steps};

/// `publish` makes the package `$name` and uploads it to `$url`. `build` begins with an empty client cache, and needs
/// the packages `own`, `bought` and `free` from `$url`. An upstream's index is at `index` below its repository.
pub(super) fn assert_builds(world: &World, format: &str, index: &str, publish: &str, build: &str) {
    let front = |port| format!("socat tcp-listen:{port},reuseaddr,fork,backlog=64 tcp:127.0.0.1:5000");
    let _fronts = [8001, 8002].map(|port| world.listen(&format!("front-{port}"), port, &front(port)));
    let run = |repository: &str, name: &str, script: &str| {
        world.sh(&format!("export url={URL}/artifacts/{format}/{repository} name={name}\n{script}"))
    };
    for (name, port) in [("bought", 8001), ("free", 8002)] {
        run(&format!("far-{name}"), name, publish);
        world.sh(&format!(
            "GOSSAMER_TOKEN_FILE=admin.token gossamer repo set {format}/far-{name} --readers anonymous
            gossamer repo set {format}/{name} --refresh 0s --upstream http://127.0.0.1:{port}/artifacts/{format}/far-{name}/{index}"
        ));
    }
    world.sh(&format!(
        "gossamer repo set {format}/outside --include {format}/bought --include {format}/free
        gossamer repo set {format}/all --include {format}/outside --include {format}/hosted --upload-to {format}/hosted"
    ));
    run("all", "own", publish);
    for repository in ["hosted", "all"] {
        assert!(world.sh(&format!("gossamer package search {format}/{repository}")).contains("own"));
    }
    run("all", "", build);
    world.sh("nft 'add table inet outage; add chain inet outage in { type filter hook input priority 0; }
        add rule inet outage in tcp dport 8001 reject with tcp reset'");
    run("all", "", build);
}

/// After the commands of the manual. `shop` has `ours`, and so has the upstream of `public`, besides `free`.
pub(super) fn world(settings: &str, prepare: impl FnOnce(&World)) -> Option<World> {
    let world = npm::with_clients(World::new(&["nginx"])?)?;
    prepare(&world);
    let world = world.with_packages(settings, &["npm"]);
    ["ours", "free"].into_iter().for_each(|name| npm::mirror(&world, name));
    let [set_up, _, _] = steps("formats/groups");
    world.sh(&set_up);
    world.sh(&publish("all", "ours", "3.0.0"));
    Some(world)
}

pub(super) fn publish(repository: &str, name: &str, version: &str) -> String {
    format!(
        "TEAM={URL}/artifacts/npm/{repository}; package package {name} {version}; tar czf p.tgz package; put {name} {version} p.tgz"
    )
}

/// The head and the body of an answer.
fn answer(world: &World, options: &str, path: &str) -> String {
    world.sh(&format!("curl -sSi --http1.1 {options} '{URL}{path}' | tr -cd '[:print:]\\n'"))
}

#[test]
fn who_may_not_read_a_member_learns_only_that_a_name_is_hidden() {
    let Some(world) = world("", |_| ()) else { return };
    world.sh("for name in all public; do GOSSAMER_TOKEN_FILE=admin.token gossamer repo set npm/$name --readers anonymous; done
        GOSSAMER_TOKEN=ada:a-long-password gossamer access-token create part --rights pull,push,configure \
            --repositories 'artifacts/npm/all/**' --repositories 'artifacts/npm/public/**' --repositories 'artifacts/npm/new/**' >part
        GOSSAMER_TOKEN=ada:a-long-password gossamer access-token create writer --rights push --repositories '**' >writer");
    assert!(world.get("/artifacts/npm/all/ours").contains("3.0.0"));
    let settings = format!(
        "/v2/artifacts/npm/all/settings/manifests/{}",
        world.sh("printf settings | sha256sum | cut -c-64")
    );
    for (caller, refusal) in [("", 401), ("-u token:$(cat part)", 403), ("-u token:$(cat writer)", 403)] {
        for (path, status) in [
            ("/artifacts/npm/all/ours", refusal),
            ("/artifacts/npm/all/ours/-/ours-3.0.0.tgz", refusal),
            ("/artifacts/npm/all/ours/-/ours-1.0.0.tgz", refusal),
            ("/artifacts/npm/all/free/-/free-1.0.0.tgz", 200),
            ("/artifacts/npm/all/-/v1/search?text=ours", 200),
            ("/artifacts/npm/api/v1/repository/settings?repository=artifacts/npm/all", 200),
            (&settings, 200),
        ] {
            // Through the group, a token for it pulls what its owner may.
            if caller.contains("part") && path.starts_with("/artifacts/npm/all/") {
                let status = if path.ends_with("ours-1.0.0.tgz") { 404 } else { 200 };
                assert!(answer(&world, caller, path).starts_with(&format!("HTTP/1.1 {status}")), "{path}");
                continue;
            }
            let said = answer(&world, caller, path);
            assert!(said.starts_with(&format!("HTTP/1.1 {status}")), "{caller} {path}: {said}");
            assert!(!said.contains("shop") && !said.contains("3.0.0"), "{caller} {path}: {said}");
        }
        let document = answer(&world, &format!("{caller} -H Gossamer-Document:1"), &settings);
        assert!(
            document.starts_with(&format!("HTTP/1.1 {refusal}")) && !document.contains("shop"),
            "{caller}: {document}"
        );
    }
    assert!(!world.read("mirror.log").contains("ours"));

    let part = "export GOSSAMER_TOKEN_FILE=part TOKEN=$(cat part)";
    world.refuses(
        &format!("{part}; {} >&2", publish("all", "ours", "4.0.0")),
        "a member to which you may not push",
    );
    for member in ["shop", "all"] {
        world.refuses(
            &format!("{part}; gossamer repo set npm/new --include npm/{member}"),
            "you need the right pull",
        );
    }
    world.sh(&format!("{part}; gossamer repo set npm/all --include npm/new"));
    let members = world
        .sh("gossamer repo show npm/all --output json | jq -r '.settings | .includes[], .upload_to' | xargs");
    assert_eq!(members, "npm/shop npm/vendor=@vendor/* npm/public npm/new npm/shop");

    npm::mirror(&world, "left-pad");
    let [_, explain, _] = steps("formats/groups");
    let said = world.sh(&format!("export GOSSAMER_TOKEN_FILE=admin.token\n{explain}"));
    for line in [
        "npm/shop has not published",
        "npm/vendor is not included for this name",
        "npm/public answers from its upstream",
    ] {
        assert!(said.contains(line), "{said}");
    }
}

#[test]
fn a_members_admission_rule_holds_and_a_groups_own_file_does_not_stand_in_for_a_members() {
    let policy = r#"package admission
        import rego.v1
        output := {"action": "deny", "reason": "it is blocked"} if {
            input.access.action == "pull"
            input.access.artifact.package.version in {"1.0.0", "3.0.0"}
            not contains(input.access.repository, "/all/")
        } else := {"action": "forward"}"#;
    let Some(world) =
        world("admission.policy = 'admission.rego'", |world| world.write("admission.rego", policy))
    else {
        return;
    };
    let status = |path: &str| world.status("", &format!("/artifacts/npm/{path}.tgz"));
    assert_eq!(
        ["all/free/-/free-1.0.0", "all/ours/-/ours-3.0.0", "all/free/-/free-2.0.0"].map(status),
        ["403", "403", "200"]
    );
    let explained = world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer explain GET /artifacts/npm/all/free/-/free-1.0.0.tgz || true");
    assert!(explained.contains("it is blocked"), "{explained}");

    world.sh(&publish("late", "ours", "5.0.0"));
    assert_eq!(status("late/ours/-/ours-5.0.0"), "200");
    world.sh("gossamer repo set npm/late --include npm/shop");
    assert_eq!(status("late/ours/-/ours-5.0.0"), "404");
    world.eventually(
        "{ GOSSAMER_TOKEN_FILE=admin.token gossamer doctor || true; } | grep 'ours stays with npm/shop'",
    );
    world.sh("gossamer repo set npm/late --assign npm/late=ours");
    assert_eq!(status("late/ours/-/ours-5.0.0"), "200");
}

#[test]
fn an_import_of_a_group_names_the_members_that_it_leaves_out() {
    let Some(world) = world("", |_| {}) else { return };
    let said = world.sh(&format!("gossamer import {URL} npm/all npm/public --credentials-file token 2>&1"));
    assert!(said.contains("npm/all includes npm/shop") && !said.contains("includes npm/public"), "{said}");
}

/// The status, and whether the core has answered without the plugin.
pub(super) fn download(world: &World, options: &str, path: &str) -> (u16, bool) {
    let said = answer(world, options, &format!("/artifacts/{path}")).to_lowercase();
    assert!(!said.contains("gossamer-supplied"), "{said}");
    (said.split(' ').nth(1).unwrap().parse().unwrap(), !said.contains("gossamer-members"))
}

#[test]
fn a_core_repeats_a_choice_only_until_something_changes_that_it_depended_on() {
    let Some(world) = world("", |_| {}) else { return };
    let get = |file: &str| download(&world, "-u ada:$TOKEN", &format!("npm/outer/{file}.tgz"));
    let set =
        |flags: &str| world.sh(&format!("GOSSAMER_TOKEN_FILE=admin.token gossamer repo set {flags} 2>&1"));
    let assert_repeated = |file| assert_eq!([get(file), get(file)], [(200, false), (200, true)], "{file}");
    let ours = "ours/-/ours-3.0.0";
    let free = "free/-/free-2.0.0";
    set("npm/outer --include npm/all --readers anonymous");
    set("npm/all --include 'npm/vendor=*'");
    [ours, free].into_iter().for_each(assert_repeated);
    world.sh(&publish("shop", "unrelated", "1.0.0"));
    assert_eq!([ours, free].map(get), [(200, true); 2]);

    set("npm/shop --readers anonymous");
    assert_eq!(download(&world, "", &format!("npm/outer/{ours}.tgz")).0, 401, "the inner group is private");
    world.sh("gossamer package delete npm/shop ours@3.0.0");
    assert_eq!(get(ours).0, 404);

    for (change, status, undo) in [
        ("npm/public --minimum-age 1d", 403, "npm/public --minimum-age 0"),
        ("npm/all --minimum-age 1d", 403, "npm/all --minimum-age 0"),
        ("npm/shop --reserve free", 404, "npm/shop --remove --reserve free"),
        ("npm/all --remove --include npm/public", 403, "npm/all --include npm/public"),
    ] {
        set(change);
        assert_eq!(get(free).0, status, "{change}");
        set(undo);
        assert_eq!((get(free).0, get(free)), (200, (200, true)), "{undo}");
    }

    world.sh(&publish("patched", "free", "9.0.0"));
    let said = set("npm/second --include npm/public --include npm/patched --include npm/typo");
    assert!(said.contains("free of npm/patched hides") && said.contains("npm/typo has neither"), "{said}");
    set("npm/shop --hiding-uploads warn");
    assert_repeated(free);
    world.sh(&publish("shop", "free", "8.0.0"));
    assert_eq!(get(free).0, 404);
    set("npm/second --include npm/shop --assign npm/shop=free --assign npm/patched=free");
    let found = world.sh("gossamer package search npm/second --output json");
    assert!(found.contains("8.0.0") && found.contains("9.0.0"), "{found}");
}

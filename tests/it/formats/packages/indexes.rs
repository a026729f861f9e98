//! Indexes that the core serves without their format.

use gossamer_test_stores::packages::pom;

use super::groups::{publish, world};
use super::{URL, World};

const ADA: &str = "-u ada:$TOKEN";
const AS_ADMIN: &str = "GOSSAMER_TOKEN_FILE=admin.token gossamer";

/// The status and the versions of an index of npm, and whether the core has answered alone.
fn index(world: &World, options: &str, path: &str) -> (String, bool) {
    let said = world.sh(&format!(
        "rm -f body; touch body; curl -sS --http1.1 -D head -o body -w '%{{http_code}} ' {options} '{URL}/artifacts/npm/{path}'
        {{ jq -j '.versions | keys | join(\" \")' body 2>/dev/null || true; }}; echo
        {AS_ADMIN} explain $(sed -n 's/^gossamer-decision: //Ip' head | tr -d '\\r') || true; cat head"
    ));
    assert!(!said.to_lowercase().contains("gossamer-reusable"), "{said}");
    (said.lines().next().unwrap().trim().to_owned(), said.contains("answer to an earlier request"))
}

/// Asks until the core has it, and returns it. Each answer on the way is the same.
fn kept(world: &World, options: &str, path: &str) -> String {
    let answers: Vec<_> = (0..3).map(|_| index(world, options, path)).collect();
    assert!(answers[2].1 && answers.iter().all(|it| it.0 == answers[0].0), "{path}: {answers:?}");
    answers[0].0.clone()
}

#[test]
fn a_core_serves_an_index_alone_until_something_changes_that_it_depends_on() {
    let Some(world) = world("", |_| {}) else { return };
    let set = |flags: &str| world.sh(&format!("{AS_ADMIN} repo set {flags} 2>&1"));
    for repository in ["shop", "all"] {
        assert_eq!(kept(&world, ADA, &format!("{repository}/ours")), "200 3.0.0");
    }
    world.sh(&publish("shop", "unrelated", "1.0.0"));
    assert_eq!(index(&world, ADA, "all/ours"), ("200 3.0.0".to_owned(), true));
    let etag = world.sh("sed -n 's/^etag: //Ip' head | tr -d '\\r'");
    let conditional = format!("{ADA} -H 'If-None-Match: {etag}'");
    assert_eq!(index(&world, &conditional, "all/ours"), ("304".to_owned(), true));

    world.sh(&publish("shop", "ours", "4.0.0"));
    assert_eq!(kept(&world, &conditional, "all/ours"), "200 3.0.0 4.0.0");
    world.sh("gossamer package delete npm/shop ours@3.0.0");
    assert_eq!(kept(&world, ADA, "shop/ours"), "200 4.0.0");

    set("npm/all --readers anonymous");
    assert_eq!(kept(&world, ADA, "all/ours"), "200 4.0.0");
    assert_eq!(index(&world, "", "all/ours").0, "401");
    set("npm/shop --readers anonymous");
    assert_eq!(kept(&world, "", "all/ours"), "200 4.0.0");
    set("npm/shop --remove --readers anonymous");
    assert_eq!(index(&world, "", "all/ours").0, "401");

    assert_eq!(kept(&world, ADA, "all/free"), "200 1.0.0 2.0.0");
    for (change, answer, undo) in [
        ("npm/public --minimum-age 1d", "200 1.0.0", "npm/public --minimum-age 0"),
        ("npm/shop --reserve free", "404", "npm/shop --remove --reserve free"),
    ] {
        set(change);
        assert_eq!(index(&world, ADA, "all/free").0, answer, "{change}");
        set(undo);
        assert_eq!(kept(&world, ADA, "all/free"), "200 1.0.0 2.0.0", "{undo}");
    }
    set("npm/public --hide-refused");
    kept(&world, ADA, "all/free");
    world.sh(&format!("{AS_ADMIN} block add npm free@2.0.0 --reason test"));
    assert_eq!(kept(&world, ADA, "all/free"), "200 1.0.0");

    // It deletes nothing of this package, but has the upstream asked again.
    world.sh("gossamer package purge npm/public another");
    assert!(!index(&world, ADA, "all/free").1);
    set("npm/public --refresh 0s");
    assert!((0..3).all(|_| !index(&world, ADA, "all/free").1));
}

#[test]
fn the_index_of_an_offline_cache_and_an_own_one_outlast_their_plugin() {
    let Some(mut world) = world("", |_| {}) else { return };
    assert_eq!(kept(&world, ADA, "public/free"), "200 1.0.0 2.0.0");
    world.sh(&format!("{AS_ADMIN} repo set npm/public --offline"));
    let paths = ["shop/ours", "all/ours", "public/free"];
    let before = paths.map(|path| kept(&world, ADA, path));
    assert!(world.processes[1].stop().success());
    assert_eq!(index(&world, ADA, "shop/other").0, "503");
    assert_eq!(paths.map(|path| index(&world, ADA, path).0), before);
}

#[test]
fn the_checksum_of_an_index_changes_with_it_and_outlasts_the_plugin() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let mut world = world.with_packages("", &["maven"]);
    let curl = format!("curl -fsS {ADA} {URL}/artifacts/maven/shop/g/a");
    let agree = format!(
        "for _ in 1 2 3; do
            test $({curl}/maven-metadata.xml | tee index | sha1sum | cut -c-40) = $({curl}/maven-metadata.xml.sha1)
        done"
    );
    for version in ["1", "2"] {
        world.write("pom", pom("g", "a", version, ""));
        world.sh(&format!(
            "{curl}/{version}/a-{version}.pom -T pom; {agree}; grep '<version>{version}<' index"
        ));
    }
    assert!(world.processes[1].stop().success());
    world.sh(&format!("{agree}; grep '<version>2<' index"));
}

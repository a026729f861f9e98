//! `repo set`, `package`, `repo delete` and `restore`, for a user whose rights cover only the repository.

use super::World;

#[test]
fn the_commands_need_rights_only_on_the_repository_and_lose_no_concurrent_change() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("", &["pypi", "go"]);
    world.sh(
        "GOSSAMER_TOKEN=ada:a-long-password gossamer access-token create narrow --rights pull,push,delete,configure \
            --repositories 'artifacts/go/team/**,artifacts/pypi/team/**' >narrow
        echo export GOSSAMER_TOKEN_FILE=narrow >>env",
    );
    let reserved = |format: &str| {
        world
            .sh(&format!("gossamer repo show {format}/team --output json | jq '.settings.reserved | length'"))
    };
    for format in ["pypi", "go"] {
        let set = format!("gossamer repo set {format}/team");
        world.sh(&format!("seq 8 | xargs -P8 -n1 {set} --reserve"));
        assert_eq!(reserved(format), "8");
        let shown = world.sh(&format!(
            "{set} --upstream https://mirror.example.org --minimum-age 72h --refresh 0 | xargs"
        ));
        assert!(shown.contains("minimum_age 3d") && shown.contains("refresh 0s"), "{shown}");
        world.refuses(&format!("{set} --remove --reserve 1 --reserve 9"), "\"9\" is not in reserved");
        world.refuses(&format!("{set}s --reserve a"), "403");
        world.sh(&format!("gossamer package purge {format}/team; gossamer package search {format}/team"));
    }
    world.refuses("gossamer repo set go/team", "name a setting");
    world.refuses("gossamer package delete go/team example.org/a@", "neither NAME nor NAME@VERSION");
    world.refuses("gossamer package purge go/team ''", "neither NAME nor NAME@VERSION");

    let push = "gossamer push go --repo team module --version";
    world.write("module/go.mod", "module example.org/a\n");
    world.sh(&format!(
        "{push} v1.0.0; {push} v1.1.0; gossamer package delete go/team example.org/a@v1.1.0
        gossamer backup backups --config core.toml"
    ));
    for format in ["pypi", "go"] {
        world.sh(&format!("gossamer repo delete --yes artifacts/{format}/team"));
        assert_eq!(reserved(format), "0");
        world.sh(&format!("gossamer restore backups --repository artifacts/{format}/team"));
        assert_eq!(reserved(format), "8");
    }
    assert_eq!(world.sh("gossamer package search go/team | tail -n+2 | xargs"), "example.org/a v1.0.0 1");
    world.refuses(&format!("echo package a >module/a.go; {push} v1.1.0"), "409");
}

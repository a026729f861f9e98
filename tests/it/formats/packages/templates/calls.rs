//! All functions over HTTP, with the manual's example under an agent, and a program that misbehaves.

use serde_json::{Value, json};

use super::{CURL, HOST, World, blocks};

const NOTES: &str = "https://registry.example.org/artifacts/notes/team";

#[test]
fn a_program_has_every_function_and_its_failures_store_nothing() {
    let Some(world) = World::new(&["nginx", "zip"]) else { return };
    let world = world.with_packages("", &[]);
    let mut manifest: Value = serde_json::from_str(&blocks("extending/writing-formats", "json")).unwrap();
    // Only with this does the sidecar trust the upstream.
    manifest["environment"] = json!([{ "name": "SSL_CERT_FILE", "value": world.path("ca.crt") }]);
    world.write("notes/plugin.json", manifest.to_string());
    world.write("notes/notes.py", blocks("extending/writing-formats", "python"));
    world.write("agent.toml", "data = 'agent'\njoin_file = 'agent.token'\nsurvive_seconds = 1\n[[process]]\nname = 'notes'\nmanifest = 'notes/plugin.json'");
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer token create --agent notes --media-types 'application/vnd.gossamer.notes.*' >agent.token");
    let mut agent = world.start(HOST, "agent.log", ". ./env\nexec gossamer agent --config agent.toml");
    world.until_admitted("notes", 1);
    the_example_is_a_proxy(&world);
    assert!(agent.stop().success());

    manifest["command"][1] = json!("unruly_notes.py");
    manifest["mesh"]["format"]["answer_seconds"] = json!(5);
    manifest["mesh"]["format"]["options"] = json!({ "colour": "red" });
    manifest["mesh"]["format"]["unpack"] =
        json!([{ "paths": ["zip/*"], "archive": "zip", "members": ["*.bin"] }]);
    world.write("notes/plugin.json", manifest.to_string());
    world.write("notes/unruly_notes.py", include_str!("unruly_notes.py"));
    let _sidecar = world.sidecar("notes", "notes");
    world.until_admitted("notes", 1);
    the_other_functions_are_called(&world);
    failures_name_the_function(&world);
}

fn versions(world: &World, package: &str) -> String {
    world.sh(&format!("{CURL} {NOTES}/{package}/index | jq -r 'map(.[0]) | join(\" \")'"))
}

fn the_example_is_a_proxy(world: &World) {
    world.sh(r#"cd www; mkdir public page; echo '<html>' >page/index; cd public; echo 1 | tee 1.json >3.json; echo 2 >2.json
        jq -n --arg sum $(sha256sum <1.json | cut -c-64) '[["1", $sum, (0 | todate)], ["2", $sum, (0 | todate)], ["3", $sum, (now | todate)]]' >index
        gossamer repo set notes/team --upstream https://mirror.example.org/ --minimum-age 1d --refresh 0s"#);
    assert_eq!(versions(world, "public"), "1 2");
    assert_eq!(world.sh(&format!("{CURL} {NOTES}/public/1.json")), "1");
    for (path, cause) in [
        ("public/2.json", "502"),
        ("public/3.json", "minimum age"),
        ("gone/index", "404"),
        ("page/index", "no list of notes"),
    ] {
        world.refuses(&format!("{CURL} {NOTES}/{path}"), cause);
    }
    world.sh(&format!("jq -n '[range(100000)]' >large; for version in 10 9; do {CURL} -T large {NOTES}/own/$version.json; done
        {CURL} {NOTES}/own/9.json | cmp large; touch www/down"));
    world.refuses(&format!("head -c -2 large | {CURL} -T - {NOTES}/own/11.json"), "a note is JSON");
    assert_eq!([versions(world, "own"), versions(world, "public")], ["9 10", "1 2"]);
    assert!(!world.sh("rm www/down; cat mirror.log").contains("/own/"));
}

fn the_other_functions_are_called(world: &World) {
    let ask = |request: &str| world.sh(&format!("{CURL} {NOTES}/{request}"));
    ask("own/11.json -T large");
    ask("own/9.json -X DELETE");
    assert_eq!(versions(world, "own"), "11 10");
    assert_eq!(ask("audit -d 'own public'"), "public");
    world.refuses("gossamer repo set notes/team --option colour=loud", "loud is no colour");

    world.sh("mkdir www/pool; cd www/pool; echo listing >1; echo forged >2; echo other >other; touch -d 2020-01-01 *; echo new >3");
    assert_eq!([ask("direct/1.json"), ask("listed/one")], ["listing", "other"]);
    world.refuses(&format!("{CURL} {NOTES}/direct/2.json"), "this is forged");
    world.refuses(&format!("{CURL} {NOTES}/direct/3.json"), "minimum age");

    world.sh(r"printf '\377' >a.bin; zip a.zip a.bin large");
    assert_eq!(ask("zip/1.json -T a.zip"), "{'a.bin': {'content': {'base64': '/w=='}, 'yaml': None}}");
    world.refuses(
        &format!("curl -sS --fail-with-body {}", ask("url/1.json -T large")),
        "until its call is answered",
    );
}

fn failures_name_the_function(world: &World) {
    world.sh(&format!("{CURL} -T large {NOTES}/own/13.json"));
    world.refuses(&format!("{CURL} {NOTES}/own/index"), "other versions");
    world.refuses("gossamer repo keep notes/team 1 --dry-run", "other versions");
    let tags = || world.get("/v2/artifacts/notes/team/files/tags/list");
    let before = tags();
    for (package, status, cause) in [
        ("refused", "404", "no such parent"),
        ("bare", "502", "function check answered 404"),
        ("empty", "502", "function inspect returned neither"),
        ("misspelt", "502", "unknown field `flies`"),
        ("hang", "504", "function inspect did not answer within 5 s"),
        // The sidecar leaves the mesh at once, so the answer may be the core's.
        ("crash", "50", ""),
    ] {
        let said = world.fails(HOST, &format!(". ./env\n{CURL} -X PUT -d 1 {NOTES}/{package}/1.json"));
        assert!(said.contains(&format!("error: {status}")) && said.contains(cause), "{package}: {said}");
    }
    world.eventually(&format!("{CURL} {NOTES}/public/index"));
    assert_eq!(tags(), before);
}

//! The versions of the contract, tokens outside `Authorization`, and `plugin test` with an upstream.

use gossamer_test_stores::packages::gem;
use serde_json::{Value, json};

use super::super::URL;
use super::{CURL, World, blocks};
use crate::formats::manual::page;

const TEAM: &str = "/artifacts/notes/team";

fn write_manifest(world: &World, directory: &str, contract: u32) {
    let inner = json!([{ "paths": ["metadata.gz"], "archive": "yaml" }, { "paths": ["data.*"], "archive": "tgz", "members": ["*.md"] }]);
    let format = json!({
        "contract": contract, "token_header": "X-Api-Key", "token_after_segment": "t",
        "unpack": [{ "paths": ["**"], "archive": "tar", "inner": inner }],
    });
    let mesh = json!({ "version": "1.0.0", "format": format });
    world.write(
        format!("{directory}/plugin.json"),
        json!({ "name": "notes", "command": ["python3", "forms.py"], "mesh": mesh }).to_string(),
    );
    world.write(format!("{directory}/notes.py"), blocks("extending/writing-formats", "python"));
    world.write(format!("{directory}/forms.py"), include_str!("forms.py"));
}

#[test]
fn a_program_gets_only_what_its_version_has_and_never_a_token() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("", &[]);
    let ask = |request: &str| world.sh(&format!("{CURL} {URL}{TEAM}/{request}"));
    world.write("a.gem", gem("a", "1", "note"));
    write_manifest(&world, "first", 1);
    let mut first = world.sidecar("notes", "first");
    world.until_admitted("notes", 1);
    assert_eq!(ask("a/1.json -T a.gem | jq -c keys"), r#"["members","size","url"]"#);
    world.refuses("gossamer package reinspect notes/team", "contract");
    tokens_are_taken_from_their_places(&world);
    assert!(ask("echo?location=there -i").contains(" 302 "));
    world.refuses(&format!("{CURL} {URL}{TEAM}/echo?set-cookie=a"), "is not allowed");
    first.stop();
    world.until_admitted("notes", 0);

    write_manifest(&world, "second", 2);
    let _second = world.sidecar("notes", "second");
    world.until_admitted("notes", 1);
    let body: Value = ask("odd/1.json -X PUT -F label=red -F gem=@a.gem").parse().unwrap();
    assert_eq!(
        [&body["parts"][0]["content"], &body["members"]["data.tar.gz/README.md"]["content"]],
        ["red", "note"]
    );
    ask("odd/1.json | cmp a.gem");
    assert!(world.sh("gossamer package reinspect notes/team a --dry-run").contains("Would update a/1.json"));
    assert_eq!(ask("facts"), "None None");
    world.refuses_with_all(
        "gossamer package reinspect notes/team",
        &["Updated 1 of 2", "odd/1.json: it is odd"],
    );
    assert_eq!(ask("facts"), "note None");

    write_manifest(&world, "third", 3);
    world.refuses("gossamer plugin test third", "knows 1 and 2");
}

fn tokens_are_taken_from_their_places(world: &World) {
    let token = world.read("token");
    let requests = |token: &str| {
        [
            format!("-H 'x-api-key: {token}' {URL}{TEAM}"),
            format!("-e {URL}/t/{token}/ {URL}/t/{token}{TEAM}"),
            format!("{URL}{TEAM}/t/{token}"),
        ]
    };
    for request in requests(token.trim()) {
        let (_, seen) = world.curl(&format!("{request}/echo"));
        assert!(seen.contains("user/ada") && !seen.contains("gsat_"), "{seen}");
        assert_eq!(world.curl(&format!("{request}/a/1.json -T a.gem")).0, 200);
    }
    for request in requests("gsat_wrong") {
        assert_eq!(world.curl(&format!("{request}/echo -X PUT")).0, 401);
    }
    assert_eq!(world.curl(&format!("-X PUT {URL}/t/$TOKEN/artifacts/mistyped/a")).0 / 100, 4);
    let said = world.sh(&format!(
        "export GOSSAMER_TOKEN_FILE=admin.token
        gossamer explain GET /t/$TOKEN/artifacts/mistyped/a --output json
        gossamer explain GET /t/$TOKEN{TEAM}/echo --output json"
    ));
    assert!(said.contains("forward") && !said.contains("gsat_"), "{said}");
    let decisions = world.sh(&format!("curl -fsS -u admin:$(cat admin.token) {URL}/api/v1/decisions"));
    assert!(decisions.contains("/echo") && !decisions.contains("gsat_"), "{decisions}");
    world.sh("! grep gsat_ core*.log first.log");
}

#[test]
fn plugin_test_plays_an_upstream_and_finds_a_faulty_proxy() {
    let Some(world) = World::new(&[]) else { return };
    let reference = page("reference/plugin-api");
    let samples = reference.split("### Samples of an upstream").nth(1).unwrap().split("```").nth(1).unwrap();
    let upload = json!({ "file": "own", "path": "own/7.json", "download": "own/7.json", "index": "own/index", "shows": "\"7\"" });
    world.write("notes/plugin.json", blocks("extending/writing-formats", "json"));
    world.write("notes/samples/upstream.json", samples.trim_start_matches("json"));
    world.write("notes/samples/uploads.json", json!([upload]).to_string());
    world.sh(r#"cd notes/samples; mkdir -p upstream/public; echo [] | tee own >upstream/public/1.json
        echo "[[\"1\", \"$(sha256sum <own | cut -c-64)\", null]]" >upstream/public/index"#);
    let verdicts = |program: &str| {
        world.write("notes/notes.py", program);
        world.sh("unset GOSSAMER_EGRESS_ALLOW; gossamer plugin test notes 2>&1 | tr -s ' '")
    };

    let program = blocks("extending/writing-formats", "python");
    let said = verdicts(&program);
    for check in ["proxy", "own names", "outages", "minimum age", "group", "large index"] {
        assert!(said.contains(&format!("passed {check} ")), "{said}");
    }
    let careless = program.replace(r#""package": package, "upstream""#, r#""upstream""#).replace(
        r#"502, {"reason": "the upstream's index is no list of notes"}"#,
        r#"200, [note(index, "0") | {"checksums": {"sha256": ""}}]"#,
    );
    let said = verdicts(&careless);
    assert!(said.contains("failed own names") && said.contains("failed outages"), "{said}");
}

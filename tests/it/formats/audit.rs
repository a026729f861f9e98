//! The audit log has every committed change, and no decision shows a secret.

use std::collections::BTreeSet;

use serde_json::json;

use super::{CORE, World};

/// Deletes files through the plugin and through `/v2`, and leaves ever later, mostly before the answer.
const IMPATIENT: &str = r#"
import base64, hashlib, socket, time
login = base64.b64encode(b"ada:a-long-password").decode()
for number in range(1, 41):
    tag = hashlib.md5(str(number).encode()).hexdigest()
    path = f"/artifacts/static/docs/file/{number}" if number % 2 else f"/v2/artifacts/static/docs/files/manifests/{tag}"
    with socket.create_connection(("127.0.0.1", 5000), source_address=("127.0.0.77", 0)) as client:
        client.sendall(f"DELETE {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Basic {login}\r\n\r\n".encode())
        client.recv(1) if number > 38 else time.sleep(0.0005 * 1.15**number)
"#;

#[test]
fn each_deleted_file_is_audited_with_its_user_although_the_client_has_left() {
    let Some(world) = World::new(&[]) else { return };
    let mut world = world.with_core("", &["static"]);
    world.write("impatient.py", IMPATIENT);
    world.sh("mkdir docs; for name in $(seq 40); do echo $name >docs/$name; done; gossamer push static --repo docs docs; python3 impatient.py");
    world.processes.iter_mut().rev().for_each(|process| assert!(process.stop().success()));
    let commits = world.logged("Committed");
    let files = |ending: &str, client: &str| -> BTreeSet<_> {
        let lines = commits.iter().filter(|line| line["action"].as_str().unwrap().ends_with(ending));
        let file = |line: &serde_json::Value| {
            assert_eq!(
                json!([line["user"], line["repository"]]),
                json!(["user/ada", "artifacts/static/docs/files"])
            );
            assert!(line["client"].as_str().unwrap().starts_with(client), "{line}");
            line["file"].as_str().unwrap().to_owned()
        };
        lines.filter(|line| line["tag"].is_string()).map(file).collect()
    };
    assert_eq!(files("put", "127.0.0.1:").len(), 40);
    let left: usize =
        world.sh("gossamer verify --config core.toml --output json | jq .files").parse().unwrap();
    let deleted = files("delete", "127.0.0.77:");
    assert!(deleted.len() == 40 - left && deleted.contains("39") && deleted.contains("40"), "{deleted:?}");
}

#[test]
fn secrets_in_queries_and_headers_are_masked_wherever_a_decision_is_shown() {
    let Some(world) = World::new(&[]) else { return };
    let mut world =
        world.with_core("decisions.log = { file = 'decisions.log', mask_query = ['pin'] }", &["static"]);
    assert!(world.processes.pop().unwrap().stop().success());
    let shown = world.sh(&format!(
        "for path in {CORE}/artifacts/static/docs/ {CORE}/artifacts/static/docs/file/a {CORE}/none 127.0.0.1:5000/v2/a/tags/list; do
            id=$(curl -so /dev/null -w '%header{{gossamer-decision}}' -H 'Private-Token: sesame' -e 'http://a/?token=sesame' \"$path?pin=sesame&API_KEY=sesame&page=7\")
            GOSSAMER_TOKEN_FILE=admin.token gossamer explain $id --output json
        done
        curl -fu admin:$(cat admin.token) 127.0.0.1:5000/api/v1/decisions"
    ));
    assert_eq!(shown.matches("?pin=***&API_KEY=***&page=7").count(), 8, "{shown}");
    assert!(world.processes.pop().unwrap().stop().success());
    for text in [shown, world.read("core.log"), world.read("decisions.log")] {
        assert!(!text.contains("sesame"), "{text}");
    }
}

//! Failed and late runs reach webhooks, `job status`, `doctor` and the metrics.

use serde_json::{Value, json};

use super::{HOST, mesh, plugin, project, runs_when};

/// Refuses all until the file `open` exists, with an answer that repeats the secret path.
const RECEIVER: &str = "
import http.server, json, os
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers['Content-Length'])))
        is_open = os.path.exists('open')
        with open('heard' if is_open else 'refused', 'a') as file:
            print(json.dumps(dict(body, path=self.path, key=self.headers['key'])), file=file)
        self.send_response(200 if is_open else 503); self.end_headers(); self.wfile.write(self.path.encode())
http.server.HTTPServer(('127.0.0.1', 8000), Hook).serve_forever()";

const DRIVERS: &str = "container.socket = '/nonexistent'\n[secrets]
'slack://*' = { env = 'HOOK', projects = ['demo'] }
KEY = { env = 'KEY', projects = ['demo'] }
FOREIGN = { env = 'HOOK', projects = ['other'] }";

const VARIABLES: &str = "GOSSAMER_DRIVERS=drivers.toml GOSSAMER_HEALTH=127.0.0.1:9000 \
    HOOK=http://127.0.0.1:8000/swordfish KEY=swordfish";

const DOCTOR: &str = "GOSSAMER_TOKEN=$(cat admin.token) gossamer doctor";

fn once(behavior: &Value) -> Value {
    let mut job = super::three_days();
    job["schedule"]["end_date"] = json!("2021-05-25");
    job["behavior"].as_object_mut().unwrap().extend(behavior.as_object().unwrap().clone());
    job
}

#[test]
fn failures_are_heard_after_an_outage_a_replay_and_a_crash() {
    let Some((site, _core)) = mesh(&["python3"], "") else { return };
    let endpoint = json!({ "url": "http://127.0.0.1:8000/done", "headers": { "key": "{{.secret.KEY}}" } });
    let broken = json!({ "notify": [{ "on": "failure", "channels": ["slack://#data"] }], "webhook": [{ "on": "success", "endpoints": [endpoint] }] });
    let slow = json!({ "notify": [
        { "on": "sla_miss", "config": { "duration": "1s" }, "channels": ["slack://#late"] },
        { "on": "failure", "channels": ["pagerduty://#data", "{{ .secret.FOREIGN }}"] },
    ] });
    project(
        &site,
        &[("broken", once(&broken), "echo said; [ -e $TOP/mended ]"), ("slow", once(&slow), "sleep 600")],
    );
    site.write("drivers.toml", DRIVERS);
    site.write("receiver.py", RECEIVER);
    let _receiver = site.start(HOST, "receiver.log", "exec python3 receiver.py");
    let guarded = plugin(&site, "jobs", "one", VARIABLES);
    let warnings = site.sh("gossamer job deploy demo 2>&1");
    for cause in ["needs the secret \"pagerduty://#data\"", "the project demo may not use it"] {
        assert!(warnings.contains(cause), "{warnings}");
    }
    site.eventually(
        "gossamer job status | grep 'slack://#data of failure (1 waiting): its host is loopback'",
    );
    site.eventually(
        "gossamer job status --output json | jq -ne 'input | [.jobs[] | .failed, .overdue] == [1, 0, 0, 1]'",
    );
    site.eventually(&format!(
        "{DOCTOR} | tee doctor | grep -cE 'runs-failed|runs-overdue|notifications-failing' | grep -x 3"
    ));
    site.eventually(
        "curl -s 127.0.0.1:9000/metrics | grep -cE '_(failed|overdue)_runs.project=.demo.. 1' | grep -x 2",
    );
    site.eventually("gossamer job status | grep 'slack://#late of sla_miss'");
    site.sh("[ ! -e refused ]; touch mended; gossamer job replay broken.20210525T000000Z");
    site.sh("gossamer job cancel slow.20210525T000000Z");
    runs_when(&site, "map(.state) == [\"success\", \"cancelled\"]");
    drop(guarded);

    let _jobs = plugin(&site, "jobs", "one", &format!("{VARIABLES} GOSSAMER_EGRESS_ALLOW=127.0.0.1"));
    site.eventually("gossamer job status | grep -c 'it answered 503' | grep -x 3");
    let shown = site.sh("gossamer job status --output json; cat doctor one.log runs.json");
    assert!(!shown.contains("swordfish"), "{shown}");
    site.sh("touch open");
    runs_when(&site, "all(.unsent == null)");
    let heard = site.json(HOST, "jq -s 'map([.event, .job, .state, .reason, .path, .key]) | unique' heard");
    let expected = json!([
        ["failure", "broken", "failed", "task shell: exited with 1", "/swordfish", null],
        ["sla_miss", "slow", "running", null, "/swordfish", null],
        ["success", "broken", "success", null, "/done", "swordfish"],
    ]);
    assert_eq!(heard, expected);
    assert_eq!(site.sh("jq -s 'unique_by(.id) | length' heard refused"), "3");
    assert_eq!(site.sh("gossamer job logs broken"), "said");
    site.eventually(
        "gossamer job status --output json | jq -ne 'input | all(.jobs[]; .failed + .overdue == 0 and .undelivered == [])'",
    );
}

//! Deployed jobs on Kubernetes and AWS Batch, with the servers that the tests of manifests have started.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::super::{LOOPBACK, core};
use super::{end_pod, printed_json};

const JOB: &str = "version: 1
name: is_last_day_on_earth
owner: team
schedule: { start_date: '2021-05-25', end_date: '2021-05-25', interval: '0 2 * * *' }
behavior: { catch_up: true }
task: { name: neo, config: { RANGE_START: '{{.DSTART}}' } }
metadata:
  resource: { request: { cpu: 250m, memory: 128Mi }, limit: { cpu: 400m, memory: 1Gi } }
  kubernetes: { service_account: astronomer }
";

/// Before moto. Of the calls that submit a job, it throttles every other one, and loses the answers to the rest. It
/// denies logs.
const PROXY: &str = r#"
import http.client, http.server, itertools
throttles = itertools.cycle([True, False])
class Proxy(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        submits = self.path == "/v1/submitjob"
        if submits and next(throttles):
            return self.answer(400, b'{"__type": "ThrottlingException"}')
        if "Logs" in self.headers.get("X-Amz-Target", ""):
            return self.answer(400, b'{"__type": "AccessDeniedException"}')
        moto = http.client.HTTPConnection("127.0.0.1", 5100)
        moto.request("POST", self.path, body, dict(self.headers))
        got = moto.getresponse()
        if not submits:
            self.answer(got.status, got.read())
    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
http.server.ThreadingHTTPServer(("127.0.0.1", 5101), Proxy).serve_forever()
"#;

/// Starts a core and the jobs plugin, and writes the project `sky`.
fn mesh(site: &Site, settings: &str, plugin_keys: &str) -> [Process; 2] {
    let host = site.first_host();
    site.write("sky/optimus.yaml", "project: { name: sky }");
    site.write(
        "sky/optimus-plugin-neo.yaml",
        format!("name: neo\nplugintype: task\nimage: neo:1\n{plugin_keys}"),
    );
    site.write("sky/job/job.yaml", JOB);
    site.write(
        "drivers.toml",
        format!("container.socket = {:?}\nsecrets.optimus-task-neo.projects = ['sky']", site.path("none")),
    );
    let core = core(site, host, LOOPBACK);
    site.sh("gossamer token create --plugin jobs >jobs.token");
    let command = format!(
        ". ./env; {settings} GOSSAMER_DRIVERS=$PWD/drivers.toml GOSSAMER_JOBS_ADDRESS=127.0.0.1 \
         exec gossamer plugin run jobs --data jobs --join-file jobs.token"
    );
    [site.start(host, "jobs.log", &command), core]
}

pub(super) fn on_kubernetes(site: &Site) {
    let settings = "GOSSAMER_JOBS_PROVIDER=kubernetes GOSSAMER_JOBS_SERVICE_ACCOUNTS=sky/astronomer \
                    GOSSAMER_KUBERNETES_PULL_SECRETS=images";
    let _mesh = mesh(site, settings, "secretpath: /tmp/key.json");
    site.sh("kubectl delete job other; kubectl create serviceaccount astronomer
         kubectl label --overwrite namespace shop pod-security.kubernetes.io/enforce=baseline");
    site.refuses("gossamer job deploy sky --project other", "\"astronomer\" is not allowed");
    site.sh("gossamer job deploy sky");
    site.eventually("gossamer job runs --project sky --output json | grep 'not scheduled yet'");
    end_pod(site, 0);
    let pod = &printed_json(site, "cat pod.json")["spec"];
    let container = &pod["containers"][0];
    assert_eq!(container.get("command"), None);
    assert!(!container.to_string().contains("secretKeyRef"), "{container}");
    assert_eq!(pod["volumes"][0]["secret"]["secretName"], "optimus-task-neo");
    let mount = &container["volumeMounts"][0];
    assert_eq!([&mount["mountPath"], &mount["subPath"]], ["/tmp/key.json", "key.json"]);
    assert_eq!(container["resources"]["requests"], json!({ "cpu": "250m", "memory": "128Mi" }));
    assert_eq!(container["resources"]["limits"], json!({ "cpu": "400m", "memory": "1Gi" }));
    assert_eq!([&pod["serviceAccountName"], &pod["imagePullSecrets"][0]["name"]], ["astronomer", "images"]);
    assert_eq!(log_after_success(site), "output");
}

pub(super) fn on_fargate(site: &Site) {
    site.write("proxy.py", PROXY);
    let _proxy = site.start(site.first_host(), "proxy.log", "exec python3 proxy.py");
    site.eventually("curl -s 127.0.0.1:5101");
    let unreliable = "AWS_ENDPOINT_URL=http://127.0.0.1:5101";
    let _mesh = mesh(
        site,
        &format!("{unreliable} GOSSAMER_JOBS_PROVIDER=aws-batch GOSSAMER_BATCH_PLATFORM=fargate"),
        "",
    );
    let ids =
        || printed_json(site, r#"batch listjobs '{"jobQueue": "queue"}' | jq '[.jobSummaryList[].jobId]'"#);
    let earlier = ids()[0].clone();
    let run = site.sh(&format!("{unreliable} m run manifest.json --parameter day=2 --detach"));
    assert_eq!(ids(), json!([earlier, run]));

    site.sh("sed -i 's/catch_up: true/&, retry: { count: 1, delay: 10m }/' sky/*/job.yaml");
    let said = site.sh("gossamer job deploy sky 2>&1");
    assert!(said.contains("behavior.retry.delay has no effect"), "{said}");
    let log = log_after_success(site);
    assert!(log.contains("missing") && log.contains("AccessDeniedException"), "{log}");
    assert_eq!(ids().as_array().unwrap().len(), 3);
    let described = printed_json(site, r#"batch describejobdefinitions '{"jobDefinitionName": "neo"}'"#);
    let stored = &described["jobDefinitions"][0];
    assert_eq!(stored["platformCapabilities"], json!(["FARGATE"]));
    let size = json!([{ "type": "VCPU", "value": "0.5" }, { "type": "MEMORY", "value": "1024" }]);
    assert_eq!(stored["containerProperties"]["resourceRequirements"], size);
}

fn log_after_success(site: &Site) -> String {
    site.eventually("gossamer job runs --project sky --output json | jq -ne 'input[0].state == \"success\"'");
    site.sh("gossamer job logs is_last_day_on_earth --project sky")
}

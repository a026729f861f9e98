//! Manifests at compute providers: a real Nomad, a real Kubernetes control plane, and moto for AWS Batch.

mod deployed;

use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::{kubernetes, nomad, site};
use crate::manual::blocks;

/// A text that each scheduler would like to interpret.
const AWKWARD: &str = "${HOME} $${NOMAD_TASK_NAME} %{if} $(PLAIN) $$ {{ x }} \"q\" \\ é #";

const UNTIL_STOPPED: &str = "trap 'echo last words; exit 0' TERM; echo begun; while :; do sleep 0.2; done";

/// Gives scripts the variables of a provider, and the function `m` for `gossamer manifest`.
fn choose_provider(site: &Site, provider: &str, variables: &str) {
    site.write("env", format!("{variables}\nm() {{ gossamer manifest \"$@\" --provider {provider}; }}\n"));
}

#[track_caller]
fn printed_json(site: &Site, script: &str) -> Value {
    serde_json::from_str(&site.sh(script)).unwrap()
}

/// Writes `manifest.json`, and registers it.
#[track_caller]
fn revision(site: &Site, manifest: &Value) -> Value {
    site.write("manifest.json", manifest.to_string());
    printed_json(site, "m register manifest.json --output json")["revision"].clone()
}

/// The same manifest keeps its revision, and another gets the next.
fn counts_revisions(site: &Site, manifest: &Value) {
    let mut older = manifest.clone();
    older["retry_attempts"] = json!(7);
    assert_eq!([&older, &older, manifest].map(|manifest| revision(site, manifest)), [1, 1, 2]);
}

#[test]
fn nomad_runs_retries_and_cancels_a_manifest_and_reads_its_secrets_itself() {
    let Some(site) = site(&[nomad::HOST], &["nomad", "unshare"]) else { return };
    let agent = nomad::start(&site);
    choose_provider(&site, "nomad", &format!("export {}", nomad::TOKEN));
    let script = "printf '%s\\n' \"$1\" \"$2\" \"$PLAIN\" \"$KEY\"; echo attempt >&2; exit $3";
    let manifest = json!({
        "name": "Report_1", "driver": "raw_exec", "command": ["/bin/sh", "-c", script, "sh", AWKWARD, "Ref::day", "Ref::code"],
        "parameters": { "code": "0" }, "environment": { "PLAIN": AWKWARD }, "retry_attempts": 1,
        "credentials": [{ "name": "KEY", "value": "secretsmanager:API_KEY::" }], "compute_environment": { "memory": 64 },
    });
    counts_revisions(&site, &manifest);
    site.refuses("NOMAD_TOKEN= m register manifest.json", "access is denied");
    site.refuses("m run manifest.json", "no value for the parameter \"day\"");
    let run = "m run manifest.json --parameter 'day=the \"$first\"'";
    site.refuses(run, "credentials.KEY: the variable nomad/jobs/Report_1 has no API_KEY");
    let secret = format!("swordfish\n{AWKWARD}");
    site.write("secret", &secret);
    site.eventually("nomad var put -force nomad/jobs/Report_1 API_KEY=@secret");
    let printed = format!("{AWKWARD}\nthe \"$first\"\n{AWKWARD}\n{secret}");
    assert_eq!(site.sh(run), printed);
    assert!(!site.sh("nomad job inspect Report_1").contains("swordfish"));

    let failed = printed_json(&site, &format!("{run} --parameter code=3 --output json || test $? = 3"));
    assert_eq!(
        [&failed["state"], &failed["attempts"], &failed["exit_code"]],
        [&json!("failed"), &json!(2), &json!(3)]
    );
    assert_eq!(site.sh(&format!("m logs {} 2>errors", failed["run"])), format!("{printed}\n{printed}"));
    assert_eq!(site.read("errors"), "attempt\nattempt\n");
    assert_eq!(printed_json(&site, &format!("m cancel {} --output json", failed["run"])), failed);

    let long = json!({ "name": "long", "driver": "raw_exec", "command": ["/bin/sh", "-c", UNTIL_STOPPED] });
    site.write("long.json", long.to_string());
    let detached = site.sh("m run long.json --detach");
    site.eventually(&format!("m logs {detached} | grep begun"));
    assert_eq!(site.sh(&format!("m cancel {detached}")), format!("{detached}: cancelled"));
    let command = ". ./env; exec gossamer manifest run long.json --provider nomad";
    let mut attached = site.start(nomad::HOST, "attached.log", command);
    site.eventually(&format!("grep begun attached.log; kill -INT {}", attached.id()));
    assert!(!attached.wait().success() && attached.logged().contains(": cancelled"), "{}", attached.logged());
    assert!(attached.logged().contains("last words"), "{}", attached.logged());

    revision(&site, &json!({ "name": "image", "image_and_tag": "a:1", "privileged": true }));
    let unplaced = site.sh("m run manifest.json --detach");
    site.eventually(&format!("m status {unplaced} | grep 'pending: no node fits: missing drivers'"));
    site.refuses("m cancel long", "knows no run");
    site.sh("nomad job inspect long | jq '.Job.Meta = {}' | nomad job run -json -");
    site.refuses("m register long.json", "name: a job has this name");
    nomad_keeps_versions_apart_and_limits_time(&site);
    the_commands_of_the_manual_work(&site);

    nomad::fill_disk(&site, &agent);
    let collected = printed_json(&site, "m run 1.json --output json")["run"].clone();
    site.eventually(&format!("m logs {collected} --follow 2>&1 | grep 'log is missing: .* has collected'"));
    assert_eq!(printed_json(&site, &format!("m status {collected} --output json"))["state"], "succeeded");
}

fn the_commands_of_the_manual_work(site: &Site) {
    let report = json!({ "name": "report", "driver": "raw_exec", "command": ["/bin/echo", "Ref::day"] });
    site.write("report.json", report.to_string());
    let [at_nomad] = blocks("jobs/compute-providers");
    let said = site.sh(&at_nomad);
    assert_eq!(said.matches("monday\n").count(), 2, "{said}");

    let [here] = blocks("jobs/drivers");
    let said = site.sh(&here);
    assert!(said.contains("hello\n") && said.contains("build-steps"), "{said}");
}

fn nomad_keeps_versions_apart_and_limits_time(site: &Site) {
    let detach = |name: &str, attribute: &str, value: Value| {
        let command = ["/bin/sh", "-c", UNTIL_STOPPED];
        revision(site, &json!({ "name": name, "driver": "raw_exec", "command": command, attribute: value }));
        site.sh("m run manifest.json --detach")
    };
    site.write("step.json", json!({ "name": "a", "command": ["a"], "config": { "step": {} } }).to_string());
    site.refuses("m register step.json || m run step.json --detach", "config: it is for a driver");
    let limited = detach("limited", "execution_timeout", json!(1));
    let blocked =
        detach("blocked", "credentials", json!([{ "name": "KEY", "value": "nomad/jobs/Report_1:API_KEY" }]));
    for version in ["1", "2", "3", "4"] {
        let manifest = json!({ "name": "migrate", "driver": "raw_exec", "command": ["/bin/echo", version] });
        site.write(format!("{version}.json"), manifest.to_string());
    }
    let together =
        "for n in 1 2 3 4; do (m run $n.json && echo ok) >$n.out & done; wait; cat [1-4].out | xargs";
    assert_eq!(site.sh(together), "1 ok 2 ok 3 ok 4 ok");
    site.eventually(&format!(
        "m status {blocked} | grep 'Missing: .* policy must let the job blocked read it'"
    ));
    // No command of ours looks at this run before it has ended.
    site.eventually(&format!(
        "nomad job allocs -json {limited} | jq -ne 'input | .[0].TaskStates.main.State == \"dead\"'"
    ));
    let status = printed_json(site, &format!("m status {limited} --output json"));
    assert_eq!([&status["state"], &status["timed_out"]], [&json!("failed"), &json!(true)]);
}

/// Stands in for a kubelet: it answers every request for a log with one line.
const KUBELET: &str = r"printf 'HTTP/1.1 200 OK\r\nContent-Length: 7\r\nConnection: close\r\n\r\noutput\n' >answer
    exec socat OPENSSL-LISTEN:10250,fork,reuseaddr,cert=ca.crt,key=ca.key,verify=0 SYSTEM:'sed -u /^.$/q >/dev/null; cat answer'";

/// Reports for the next pod that it ran and exited.
fn end_pod(site: &Site, code: u8) {
    let phase = if code == 0 { "Succeeded" } else { "Failed" };
    let state = json!({ "terminated": { "exitCode": code } });
    let container = json!({ "name": "main", "image": "a:1", "imageID": "", "ready": false, "restartCount": 0, "state": state });
    let status = json!({ "status": { "phase": phase, "containerStatuses": [container] } });
    site.eventually(
        "kubectl get pods --field-selector status.phase=Pending -o json | jq -ne 'input | .items[0]' >pod.json",
    );
    site.sh(&format!(
        "name=$(jq -r .metadata.name pod.json)
         jq '{{apiVersion: \"v1\", kind: \"Binding\", metadata: {{name: .metadata.name}}, target: {{name: \"node\"}}}}' pod.json |
           kubectl create -f -
         kubectl patch pod $name --subresource status --type merge -p '{status}'"
    ));
}

#[test]
fn kubernetes_admits_retries_and_cancels_the_job_of_a_manifest() {
    let programs = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "socat"];
    let Some(site) = site(&[kubernetes::API], &programs) else { return };
    let _plane = kubernetes::control_plane(&site);
    let _kubelet = site.start(kubernetes::API, "kubelet.log", KUBELET);
    choose_provider(&site, "kubernetes", "");
    let address = json!({ "type": "InternalIP", "address": site.net.address(kubernetes::API).to_string() });
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "node" }, "status": { "addresses": [address] } });
    site.sh(&format!("echo '{node}' | kubectl create -f -"));
    site.eventually("kubectl get serviceaccount default");
    let mut manifest = json!({
        "name": "Report_1", "image_and_tag": "a:1", "command": ["report", "$(PLAIN)", "Ref::day"], "user": "1000",
        "environment": { "PLAIN": "$$" }, "credentials": [{ "name": "KEY", "value": "secretsmanager:db:password::" }],
        "compute_environment": { "vcpu": "0.5", "memory": 64, "extraHosts": ["db:10.0.0.1"] },
        "retry_attempts": 1, "execution_timeout": 600,
    });
    counts_revisions(&site, &manifest);
    let command = "gossamer manifest run manifest.json --provider kubernetes --parameter day=1 --output json";
    let mut attached = site.start(kubernetes::API, "attached.log", &format!("exec {command} >result.json"));
    end_pod(&site, 3);
    let pod = &printed_json(&site, "cat pod.json")["spec"];
    let container = &pod["containers"][0];
    assert_eq!(container["command"], json!(["report", "$$(PLAIN)", "1"]));
    let secret =
        json!({ "name": "KEY", "valueFrom": { "secretKeyRef": { "name": "db", "key": "password" } } });
    assert_eq!(container["env"], json!([{ "name": "PLAIN", "value": "$$$$" }, secret]));
    assert_eq!(container["resources"]["limits"], json!({ "cpu": "500m", "memory": "64Mi" }));
    assert_eq!(pod["hostAliases"], json!([{ "ip": "10.0.0.1", "hostnames": ["db"] }]));
    assert_eq!(pod["activeDeadlineSeconds"], 600);
    end_pod(&site, 0);
    assert!(attached.wait().success(), "{}", attached.logged());
    assert_eq!(attached.logged().matches("output\n").count(), 2, "{}", attached.logged());
    let result = printed_json(&site, "cat result.json");
    assert_eq!([&result["state"], &result["attempts"]], [&json!("succeeded"), &json!(2)]);
    assert_eq!(site.sh(&format!("m logs {}", result["run"])), "output\noutput");

    manifest["privileged"] = json!(true);
    manifest["linux_parameters"] =
        json!({ "devices": [{ "host_path": "/dev/fuse", "container_path": "/dev/fuse" }] });
    assert_eq!(revision(&site, &manifest), 3);
    let forbidden = site.sh("m run manifest.json --parameter day=2 --detach");
    site.eventually(&format!("m status {forbidden} | grep 'pending: .*violates PodSecurity'"));
    assert_eq!(site.sh(&format!("m cancel {forbidden}")), format!("{forbidden}: cancelled"));
    site.sh(
        "kubectl create job other --image a:1; kubectl create cronjob other --image a:1 --schedule @yearly",
    );
    site.refuses("m cancel other", "knows no run");
    site.write("other.json", json!({ "name": "other", "image_and_tag": "a:1" }).to_string());
    site.refuses("m register other.json", "name: a CronJob has this name");
    kubernetes_takes_no_stopped_pod_for_a_success(&site, result["run"].as_str().unwrap());
    deployed::on_kubernetes(&site);
}

/// As after a drain, the pod is gone, and only the kubelet's event tells that it was stopped.
fn kubernetes_takes_no_stopped_pod_for_a_success(site: &Site, run: &str) {
    let pod = site.sh("jq -r .metadata.name pod.json");
    site.sh(&format!("kubectl delete pod {pod}; m status {run} | grep succeeded"));
    let container =
        json!({ "kind": "Pod", "namespace": "shop", "name": pod, "fieldPath": "spec.containers{main}" });
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": { "name": "kill" }, "reason": "Killing", "involvedObject": container,
    });
    site.sh(&format!("echo '{event}' | kubectl create -f -"));
    site.eventually(&format!("m status {run} | grep 'failed.*before its end'"));
    site.sh(&format!("kubectl delete event kill; m status {run} | grep 'failed.*before its end'"));
}

const AWS: &str = r#"export AWS_ENDPOINT_URL=http://127.0.0.1:5100 AWS_EC2_METADATA_DISABLED=true AWS_PROFILE=work
    export GOSSAMER_BATCH_QUEUE=queue GOSSAMER_BATCH_EXECUTION_ROLE=arn:aws:iam::123456789012:role/batch
    aws() { service=$1 path=$2; shift 2; curl -sS --fail-with-body --aws-sigv4 aws:amz:eu-west-1:$service -u a:b $AWS_ENDPOINT_URL/$path "$@"; }
    batch() { aws batch v1/$1 --json "$2"; }
    target() { aws $1 '' -H "X-Amz-Target: $2" -H 'Content-Type: application/x-amz-json-1.1' -d "$3"; }"#;

/// Jobs succeed at once, without a container.
const ACCOUNT: &str = r#"curl -sSf $AWS_ENDPOINT_URL/moto-api/config --json '{"batch": {"use_docker": false}}'
    aws iam '' -d 'Action=CreateRole&RoleName=batch&AssumeRolePolicyDocument={}'
    batch createcomputeenvironment '{"computeEnvironmentName": "own", "type": "UNMANAGED", "state": "ENABLED",
      "serviceRole": "arn:aws:iam::123456789012:role/batch"}' >environment.json
    batch createjobqueue "$(jq '{jobQueueName: "queue", state: "ENABLED", priority: 1,
      computeEnvironmentOrder: [{order: 1, computeEnvironment: .computeEnvironmentArn}]}' environment.json)""#;

#[test]
fn batch_gets_revisions_and_the_arns_of_secrets_and_gives_status_and_logs() {
    let Some(site) = site(&["aws"], &["moto_server", "python3"]) else { return };
    let moto =
        "AWS_EC2_METADATA_DISABLED=true DOCKER_HOST=unix://$PWD/none exec moto_server -H 127.0.0.1 -p 5100";
    let _moto = site.start("aws", "moto.log", moto);
    choose_provider(&site, "aws-batch", AWS);
    site.eventually("mkdir -p .aws; curl -sf $AWS_ENDPOINT_URL/moto-api/data.json");
    site.sh(ACCOUNT);
    site.write(".aws/config", "[profile work]\nregion = eu-west-1\n");
    site.write(
        ".aws/credentials",
        "\u{feff}[work]\r\naws_access_key_id = a\r\naws_secret_access_key = b\r\n",
    );
    let manifest = json!({
        "name": "Report_1", "image_and_tag": "a:1", "command": ["report", "Ref::day"], "retry_attempts": 2,
        "compute_environment": { "vcpu": "2", "memory": "2000" }, "execution_timeout": 600,
        "credentials": [{ "name": "KEY", "value": "secretsmanager:db:password::" }],
    });
    site.write("manifest.json", manifest.to_string());
    site.refuses("m register manifest.json", "credentials.KEY: Secrets Manager has no secret db");
    let secret = printed_json(
        &site,
        r#"target secretsmanager secretsmanager.CreateSecret '{"Name": "db", "SecretString": "swordfish"}'"#,
    );
    counts_revisions(&site, &manifest);
    let stored =
        printed_json(&site, "batch describejobdefinitions '{}' | jq '.jobDefinitions | max_by(.revision)'");
    let arn = format!("{}:password::", secret["ARN"].as_str().unwrap());
    assert_eq!(stored["containerProperties"]["secrets"], json!([{ "name": "KEY", "valueFrom": arn }]));
    assert_eq!(
        [&stored["retryStrategy"]["attempts"], &stored["timeout"]["attemptDurationSeconds"]],
        [3, 600]
    );

    let result = printed_json(&site, "m run manifest.json --parameter day=1 --output json");
    let (run, state) = (&result["run"], &result["state"]);
    assert_eq!(state, "succeeded");
    let job = &printed_json(&site, &format!("batch describejobs '{{\"jobs\": [{run}]}}'"))["jobs"][0];
    assert_eq!(
        [&job["jobDefinition"], &job["parameters"]],
        [&stored["jobDefinitionArn"], &json!({ "day": "1" })]
    );
    let stream =
        json!({ "logGroupName": "/aws/batch/job", "logStreamName": job["container"]["logStreamName"] });
    site.write("stream.json", stream.to_string());
    site.sh(
        "target logs Logs_20140328.CreateLogGroup @stream.json; target logs Logs_20140328.CreateLogStream @stream.json
         for first in 0 6000; do
           jq \".logEvents = [range($first; $first + 6000) | {timestamp: (now * 1000 | floor), message: tostring}]\" stream.json >lines.json
           target logs Logs_20140328.PutLogEvents @lines.json
         done",
    );
    assert_eq!(site.sh(&format!("m logs {run}")), site.sh("seq 0 11999"));
    assert_eq!(printed_json(&site, &format!("m cancel {run} --output json")), result);
    site.refuses("m status unknown", "knows no run");
    site.refuses("GOSSAMER_BATCH_QUEUE=other m run manifest.json --parameter day=1", "other does not exist");
    deployed::on_fargate(&site);
    site.refuses("rm .aws/credentials; m status unknown", "set AWS_PROFILE or AWS_ACCESS_KEY_ID");
}

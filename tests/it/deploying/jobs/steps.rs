//! What a run on the plugin's machine keeps when it is interrupted or stopped.

use serde_json::{Value, json};

use super::{HOST, Mesh};

const WAIT: &str =
    "trap 'echo last words; exit 0' TERM; echo waiting; echo $EXECUTION_TIME >>$TOP/$JOB_NAME.times
    until [ -e $TOP/go ]; do sleep 0.1; done 2>/dev/null";

/// One slot, with a hook that runs `script` before the task.
fn after_hook(script: &str) -> Value {
    let script = format!("echo hook; echo $EXECUTION_TIME >>$TOP/$JOB_NAME.times; {script}");
    json!({
        "schedule": { "start_date": "2021-05-25", "end_date": "2021-05-25", "interval": "@daily" },
        "behavior": { "catch_up": true },
        "hooks": [{ "name": "first", "config": { "SCRIPT": script } }],
    })
}

#[test]
fn an_interrupted_run_keeps_its_finished_steps_its_log_and_its_project() {
    let Some(mesh) = Mesh::new(&[], "") else { return };
    let mut sharing = after_hook("echo got $KEY >$GOSSAMER_ALLOC_DIR/file");
    sharing["hooks"][0]["config"]["KEY"] = "{{ .secret.KEY }}".into();
    let reading = format!("cat $GOSSAMER_ALLOC_DIR/file; {WAIT}");
    mesh.project(&[("plain", after_hook("true"), WAIT), ("sharing", sharing, &reading)]);
    mesh.sh(r#"sed 's/"shell"/"first"/; s/"task"/"hook","hooktype":"pre"/' demo/optimus-plugin-shell.yaml >demo/optimus-plugin-first.yaml"#);
    mesh.site.write("key", "swordfish");
    mesh.site.write("drivers.toml", "secrets.KEY.file = 'key'");
    let start = || mesh.plugin("jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    let have_begun = |steps| mesh.site.until(HOST, &format!("[ $(cat *.times | wc -l) = {steps} ]"));
    let mut jobs = start();
    mesh.sh("gossamer job deploy demo");
    have_begun(4);
    mesh.sh("sed -i s/waiting/changed/ demo/*/job.yaml; gossamer job deploy demo");
    assert!(jobs.stop().success());
    jobs = start();
    have_begun(6);
    let stopped = "waiting\nlast words\ngossamer: the run was interrupted; its unfinished step begins again";
    mesh.site.until(HOST, "[ $(gossamer job logs sharing | grep -c waiting) = 2 ]");
    assert_eq!(mesh.sh("gossamer job logs sharing"), format!("hook\ngot ***\n{stopped}\ngot ***\nwaiting"));

    jobs.kill();
    mesh.site.until(HOST, "find one -path '*/projects/demo/runs' -prune -exec rm -r {} +");
    mesh.sh("touch go");
    let _jobs = start();
    let runs = mesh.runs_when("all(.ended_at)");
    let lost = "gossamer: attempt 2 was interrupted, and the rest of its output is missing";
    assert_eq!(mesh.sh("gossamer job logs plain --follow"), format!("hook\n{stopped}\n{lost}\nwaiting"));
    assert_eq!(mesh.sh("uniq -c plain.times | awk '{ print $1 }'"), "4");
    assert_eq!(runs[0]["steps"][0]["outcome"], "succeeded");
    mesh.refuses("gossamer job logs sharing --follow", &["failed", "GOSSAMER_ALLOC_DIR"]);
}

#[test]
fn a_run_that_exceeds_its_timeout_fails_although_its_step_exits_with_zero() {
    let Some(mesh) = Mesh::new(&[], "") else { return };
    let job = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@yearly" }, "behavior": { "timeout": "1s" } });
    mesh.project(&[("slow", job, WAIT)]);
    let _jobs = mesh.plugin("jobs", "one", "");
    mesh.sh("gossamer job deploy demo");
    mesh.refuses("cd demo; gossamer job run slow", &["timeout of 1s", "has failed"]);
    mesh.runs_when("any(.state == \"failed\" and (.reason | contains(\"timeout of 1s\")))");
}

//! What a run on the plugin's machine keeps when it is interrupted or stopped.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{mesh, plugin, project, runs_when};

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
    let Some((site, _core)) = mesh(&[], "") else { return };
    let mut sharing = after_hook("echo got $KEY >$GOSSAMER_ALLOC_DIR/file");
    sharing["hooks"][0]["config"]["KEY"] = "{{ .secret.KEY }}".into();
    let reading = format!("cat $GOSSAMER_ALLOC_DIR/file; {WAIT}");
    project(&site, &[("plain", after_hook("true"), WAIT), ("sharing", sharing, &reading)]);
    site.sh(r#"sed 's/"shell"/"first"/; s/"task"/"hook","hooktype":"pre"/' demo/optimus-plugin-shell.yaml >demo/optimus-plugin-first.yaml"#);
    site.write("key", "swordfish");
    site.write("drivers.toml", "secrets.KEY = { file = 'key', projects = ['*'] }");
    let start = || plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    let have_begun = |steps| site.eventually(&format!("[ $(cat *.times | wc -l) = {steps} ]"));
    let mut jobs = start();
    site.sh("gossamer job deploy demo");
    have_begun(4);
    site.sh("sed -i s/waiting/changed/ demo/*/job.yaml; gossamer job deploy demo");
    assert!(jobs.stop().success());
    jobs = start();
    have_begun(6);
    let stopped = "waiting\nlast words\ngossamer: the run was interrupted; its unfinished step begins again";
    site.eventually("[ $(gossamer job logs sharing | grep -c waiting) = 2 ]");
    assert_eq!(site.sh("gossamer job logs sharing"), format!("hook\ngot ***\n{stopped}\ngot ***\nwaiting"));

    jobs.kill();
    site.eventually("find one -path '*/projects/demo/runs' -prune -exec rm -r {} +");
    site.sh("touch go");
    let _jobs = start();
    let runs = runs_when(&site, "all(.ended_at)");
    let lost = "gossamer: attempt 2 was interrupted, and the rest of its output is missing";
    assert_eq!(site.sh("gossamer job logs plain --follow"), format!("hook\n{stopped}\n{lost}\nwaiting"));
    assert_eq!(site.sh("uniq -c plain.times | awk '{ print $1 }'"), "4");
    assert_eq!(runs[0]["steps"][0]["outcome"], "succeeded");
    site.refuses_with_all("gossamer job logs sharing --follow", &["failed", "GOSSAMER_ALLOC_DIR"]);
}

#[test]
fn a_run_that_exceeds_its_timeout_fails_although_its_step_exits_with_zero() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let job = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@yearly" }, "behavior": { "timeout": "1s" } });
    project(&site, &[("slow", job, WAIT)]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    site.refuses_with_all("cd demo; gossamer job run slow", &["timeout of 1s", "has failed"]);
    runs_when(&site, "any(.state == \"failed\" and (.reason | contains(\"timeout of 1s\")))");
}

#[test]
fn a_step_is_killed_once_another_instance_repeats_it_but_has_its_time_in_a_handover() {
    gossamer_tests::running::alone();
    let Some((site, _core)) = mesh(&[], "") else { return };
    let job = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@yearly" } });
    // Each attempt holds a lock while it lives. The first takes longer to stop than handlers of events may.
    let script = "echo >>$TOP/attempts; n=$(wc -l <$TOP/attempts); exec 9>$TOP/lock$n; flock 9
        trap 'sleep 7.5; echo flushed; touch $TOP/flushed$n; exit' TERM
        touch $TOP/began$n; until [ -e $TOP/go ]; do sleep 0.1; done";
    project(&site, &[("slow", job, script)]);
    let mut instances = ["one", "two", "three"].map(|name| (name, plugin(&site, "jobs", name, "")));
    site.eventually("grep -q Ready one.log && grep -q Ready two.log && grep -q Ready three.log");
    site.sh("gossamer job deploy demo");
    let has_run = |name: &str| !site.sh(&format!("find {name} -path '*/demo/runs/*' -prune")).is_empty();
    site.eventually("[ -e began1 ]");
    instances.sort_by_cached_key(|(name, _)| !has_run(name));
    let [(_, first), others @ ..] = &mut instances;
    assert!(first.stop().success());
    site.eventually("[ -e began2 ]");
    let log = site.sh("gossamer job logs slow");
    assert!(log.contains("its unfinished step begins again") && !log.contains("missing"), "{log}");

    let (_, second) = others.iter().find(|(name, _)| has_run(name)).unwrap();
    second.freeze();
    site.eventually("[ -e began3 ]");
    second.signal(Signal::CONT);
    site.eventually("flock -n lock2 true");
    site.sh("[ ! -e flushed2 ] && touch go");
}

//! What hooks get and when they run, on this machine and on Nomad.

use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::{HOST, mesh, nomad, plugin, project, runs_when};

fn job(script: &str, hooks: &[&str], behavior: &Value) -> Value {
    let config =
        json!({ "SCRIPT": script, "DB": "{{ .secret.DB }}", "FAR": "{{ index .secret \"db:password\" }}" });
    let hooks: Vec<_> = hooks.iter().map(|name| json!({ "name": name })).collect();
    json!({
        "schedule": { "start_date": "2021-05-25", "interval": "@yearly" }, "behavior": behavior, "hooks": hooks,
        "task": { "name": "shell", "config": config },
    })
}

fn deploy(site: &Site, driver: &str) {
    let late = json!({ "timeout": "2s", "fail_hooks_timeout": "2m" });
    let jobs = [
        ("given", job("echo task", &["known", "stranger"], &json!({})), ""),
        ("withheld", job("echo task", &["known"], &json!({ "hooks_get_task_secrets": false })), ""),
        ("late", job("exec sleep 600", &["known", "alert"], &late), ""),
        ("hung", job("exit 23", &["hang"], &json!({ "fail_hooks_timeout": "2s" })), ""),
    ];
    project(site, &jobs);
    for (name, phase, script) in [
        ("known", "post", "echo known ${#TASK__DB}"),
        ("stranger", "post", "echo stranger ${#TASK__DB} ${#TASK__FAR}"),
        ("alert", "fail", "echo $GOSSAMER_FAILED_KIND $GOSSAMER_FAILED_STEP: $GOSSAMER_FAILED_REASON"),
        ("hang", "fail", "exec sleep 600"),
    ] {
        let hook = json!({ "name": name, "plugintype": "hook", "hooktype": phase, "manifest": { "command": ["sh", "-c", script] } });
        site.write(format!("demo/optimus-plugin-{name}.yaml"), hook.to_string());
    }
    site.sh(&format!(
        r#"sed -i 's/"command"/"driver":"{driver}",&/' demo/optimus-plugin-*; gossamer job deploy demo"#
    ));
    for count in 1..=jobs.len() {
        runs_when(site, &format!("map(select(.ended_at)) | length >= {count}"));
    }
}

fn assert_withheld_and_limited(site: &Site) {
    assert_eq!(site.sh("gossamer job logs withheld"), "task\nknown 0");
    let late = site.sh("gossamer job logs late");
    assert!(
        late.contains("task shell: the run has exceeded its timeout") && !late.contains("known 9"),
        "{late}"
    );
    assert!(site.sh("gossamer job runs hung").contains("task shell: "));
    site.refuses_with_all("gossamer job logs hung --follow", &["with 23", "behavior.fail_hooks_timeout"]);
}

#[test]
fn secrets_can_be_withheld_from_hooks_and_fail_hooks_have_their_own_time() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    site.write("key", "swordfish");
    site.write("drivers.toml", "secrets.DB = { file = 'key', projects = ['*'] }\nsecrets.'db:password' = { file = 'key', projects = ['*'] }");
    let _jobs = plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    deploy(&site, "exec");
    assert_eq!(site.sh("gossamer job logs given"), "task\nknown 9\nstranger 9 9");
    assert_withheld_and_limited(&site);

    let script = "test -d \"$HOME\" && printf home; [ -e $TOP/tried ] || { touch $TOP/tried; exit 23; }";
    project(&site, &[("twice", job(script, &[], &json!({ "retry": { "count": 1 } })), "")]);
    site.sh("gossamer job deploy demo");
    let expected =
        "begins, attempt 1 of 2\nhome\nexited with 23\nbegins, attempt 2 of 2\nhome\nexited with 0";
    assert_eq!(
        site.sh("gossamer job logs twice -f 2>&1 | sed -e '$d' -e 's/^--- 20.*Z task shell //'"),
        expected
    );
    assert_eq!(site.sh("gossamer job logs twice"), "homehome");
}

#[test]
fn on_nomad_a_hook_runs_without_the_secrets_of_its_task_that_it_cannot_read() {
    let Some((site, _core)) = mesh(&["nomad", "unshare"], "") else { return };
    let _nomad = nomad::start(&site);
    site.eventually("nomad var put -force db password=swordfish");
    site.sh(r#"for name in shell known; do nomad var put nomad/jobs/$name DB=swordfish; done
        echo 'namespace "default" { variables { path "db" { capabilities = ["read"] } } }' | nomad acl policy apply -namespace default -job shell db -
        echo 'namespace "default" { variables { path "db" { capabilities = ["read"] } } }' | nomad acl policy apply -namespace default -job stranger far -"#);
    site.write("drivers.toml", "secrets.'*'.projects = ['demo']");
    let settings = format!(
        "{} GOSSAMER_DRIVERS=drivers.toml GOSSAMER_JOBS_PROVIDER=nomad GOSSAMER_JOBS_ADDRESS={}",
        nomad::TOKEN,
        site.net.address(HOST)
    );
    let _jobs = plugin(&site, "jobs", "one", &settings);
    deploy(&site, "raw_exec");
    assert_eq!(site.sh("gossamer job logs given"), "task\nknown 9\nstranger 0 9");
    assert_withheld_and_limited(&site);
}

#[test]
fn only_what_the_administrator_deploys_gets_an_unlisted_secret_of_a_provider() {
    let Some((site, _core)) = mesh(&["nomad", "unshare"], "") else { return };
    let _nomad = nomad::start(&site);
    site.eventually("nomad var put -force nomad/jobs/shell DB=swordfish");
    let settings = format!(
        "{} GOSSAMER_JOBS_PROVIDER=nomad GOSSAMER_JOBS_ADDRESS={}",
        nomad::TOKEN,
        site.net.address(HOST)
    );
    let _jobs = plugin(&site, "jobs", "one", &settings);
    let mut load = job("echo ${#DB}", &[], &json!({}));
    load["task"]["config"].as_object_mut().unwrap().remove("FAR");
    project(&site, &[("load", load, "")]);
    site.sh(r#"sed -i 's/"command"/"driver":"raw_exec",&/' demo/optimus-plugin-*"#);
    site.refuses_with_all("gossamer job deploy demo", &["\"DB\"", "must be listed"]);

    site.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer job deploy demo");
    runs_when(&site, "any(.ended_at)");
    assert_eq!(site.sh("gossamer job logs load"), "9");
}

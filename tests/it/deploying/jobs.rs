//! Deployed jobs on a private core: schedules, rights, pushes, crashes, and Nomad.

mod hooks;
mod limits;
mod notifying;
mod repairs;
mod scheduling;
mod steps;
mod sweeps;

use std::collections::BTreeSet;
use std::time::Duration;

use gossamer_tests::process::Process;
use gossamer_tests::python::{self, Distribution};
use gossamer_tests::site::Site;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::nomad::HOST;
use super::{CONFIG, CURL, LOOPBACK, apply, core, nomad, site};

const RULES: &str = "rules = [
    { name = 'deploy', principals = ['user/ada'], repositories = ['artifacts/jobs/**'], actions = ['deploy'] },
    { name = 'read', principals = ['user/ada'], repositories = ['artifacts/pypi/**', 'team/*', 'closed/**'], actions = ['pull'] },
    { name = 'bob', principals = ['user/bob'], repositories = ['**'], actions = ['*'] },
    { name = 'results', principals = ['plugin/jobs'], repositories = ['artifacts/pypi/**', 'team/*'], actions = ['create'] },
]";

/// Before a command, makes it that of a user with every right but `deploy`.
const BOB: &str = "GOSSAMER_TOKEN=bob:a-long-password";

/// A site and its core, at which `ada` is logged in.
fn mesh(programs: &[&str], settings: &str) -> Option<(Site, Process)> {
    let site = site(&[HOST], programs)?;
    let core = core(&site, HOST, &format!("{LOOPBACK}{settings}"));
    apply(&site, &["ada", "bob"], RULES);
    site.sh("echo a-long-password >password; gossamer login --user ada --password-file password");
    Some((site, core))
}

/// Starts an instance, or starts it again. Steps may use the test's directory.
pub(super) fn plugin(site: &Site, plugin: &str, instance: &str, variables: &str) -> Process {
    site.sh(&format!("[ -e {instance}.token ] || GOSSAMER_TOKEN_FILE=admin.token gossamer token create --plugin {plugin} >{instance}.token"));
    let command = format!(
        "GOSSAMER_JOBS_EXPOSE=$PWD {variables} exec gossamer plugin run {plugin} --data {instance} --join-file {instance}.token"
    );
    site.start(HOST, &format!("{instance}.log"), &command)
}

/// Waits until jq finds this true of all runs, and returns them, the oldest first.
#[track_caller]
fn runs_when(site: &Site, condition: &str) -> Vec<Value> {
    site.eventually(&format!("gossamer job runs --all --output json >runs.json; jq -e 'reverse | {condition}' runs.json || {{ gossamer job runs; false; }}"));
    serde_json::from_str(&site.sh("jq reverse runs.json")).unwrap()
}

/// Pushes to each, and returns the repositories of all runs once that for the last has ended.
#[track_caller]
pub(super) fn shown_after(site: &Site, repositories: &[&str]) -> Vec<Value> {
    repositories.iter().for_each(|repository| drop(site.sh(&push(site, repository, 1))));
    let last = repositories.last().unwrap();
    let runs = runs_when(site, &format!("any(.push.repository == \"{last}\" and .ended_at)"));
    runs.iter().map(|run| run["push"]["repository"].clone()).collect()
}

/// Writes the project `demo`. Its task runs the variable SCRIPT, with the test's directory in TOP.
pub(super) fn project(site: &Site, jobs: &[(&str, Value, &str)]) {
    site.write("demo/optimus.yaml", "project: { name: demo }\n");
    let manifest =
        json!({ "command": ["sh", "-c", "eval \"$SCRIPT\""], "environment": { "TOP": site.path("") } });
    site.write(
        "demo/optimus-plugin-shell.yaml",
        json!({ "name": "shell", "plugintype": "task", "manifest": manifest }).to_string(),
    );
    for (name, more, script) in jobs {
        let mut job = json!({ "version": 1, "name": name, "owner": "team", "task": { "name": "shell", "config": { "SCRIPT": script } } });
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        site.write(format!("demo/{name}/job.yaml"), format!("{job:#}"));
    }
}

/// Tags one manifest so many times, which are as many pushes. Each is repeated until the core has answered.
pub(super) fn push(site: &Site, repository: &str, count: usize) -> String {
    let empty = gossamer_tests::oci::digest(b"");
    let config = json!({ "mediaType": "application/vnd.example.v1", "digest": empty, "size": 0 });
    site.write("manifest.json", json!({ "schemaVersion": 2, "config": config, "layers": [] }).to_string());
    format!(
        "{CURL} -X POST '127.0.0.1:5000/v2/{repository}/blobs/uploads/?digest={empty}'
         {CURL} --rate 25/s -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' -d @manifest.json '127.0.0.1:5000/v2/{repository}/manifests/t[1-{count}]'"
    )
}

fn three_days() -> Value {
    json!({ "schedule": { "start_date": "2021-05-25", "end_date": "2021-05-27", "interval": "@daily" }, "behavior": { "catch_up": true } })
}

#[test]
fn jobs_catch_up_wait_for_upstream_and_are_replayed_by_those_who_may_deploy() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let mut after = three_days();
    after["dependencies"] = json!([{ "job": "raw" }]);
    let raw = "echo raw $SCHEDULED_AT | tee -a $TOP/order; [ -e $TOP/mended -o $SCHEDULED_AT != 2021-05-26T00:00:00Z ]";
    project(
        &site,
        &[("raw", three_days(), raw), ("aggregate", after, "echo aggregate $SCHEDULED_AT >>$TOP/order")],
    );
    site.write("demo/key.json", "swordfish");
    let _jobs = plugin(&site, "jobs", "one", "");
    site.refuses(
        &format!("{BOB} gossamer job deploy demo"),
        "user/bob lacks the right `deploy` on artifacts/jobs/demo",
    );
    // The commands below name no project, and must not be asked to choose.
    site.refuses(&format!("{BOB} gossamer job deploy demo --project other"), "lacks the right `deploy`");
    assert!(site.sh("gossamer job deploy demo/raw").contains("deployed demo as sha256:"));
    let runs = runs_when(&site, "length == 6 and all(.ended_at)");
    let states: Vec<_> = runs.iter().map(|run| run["state"].as_str().unwrap()).collect();
    assert_eq!(states, ["success", "success", "upstream_failed", "failed", "success", "success"]);
    assert_eq!(runs[3]["reason"], "task shell: exited with 1");
    let order = site.read("order");
    assert!(
        order.find("raw 2021-05-27") < order.find("aggregate 2021-05-27")
            && !order.contains("aggregate 2021-05-26"),
        "{order}"
    );
    assert_eq!(site.sh("gossamer job logs raw.20210526T000000Z"), "raw 2021-05-26T00:00:00Z");
    site.refuses("gossamer job runs rwa", "the job rwa not found");
    site.sh("! grep -r swordfish one");

    site.refuses(&format!("{BOB} gossamer job replay raw.20210526T000000Z"), "lacks the right `deploy`");
    site.sh("touch mended; gossamer job replay raw --from 2021-05-26 --to 2021-05-26");
    runs_when(&site, "length == 6 and all(.state == \"success\")");
    assert_eq!(
        site.read("order"),
        format!("{order}raw 2021-05-26T00:00:00Z\naggregate 2021-05-26T00:00:00Z\n")
    );

    // Without the annotation the core does not ask for the right, and the plugin does not obey.
    let url = "127.0.0.1:5000/v2/artifacts/jobs/demo/project/manifests/latest -H 'Content-Type: application/vnd.oci.image.manifest.v1+json'";
    let deployed = site.sh("gossamer job status --output json | jq .deployed");
    site.sh(&format!(
        "{CURL} {url} | jq 'del(.annotations)' | curl -fsS -u bob:a-long-password -X PUT -d @- {url}"
    ));
    site.eventually("gossamer job status | grep 'refused: it was stored without a check of the right'");
    assert_eq!(site.sh("gossamer job status --output json | jq .deployed"), deployed);
}

#[test]
fn an_invalid_project_is_refused_whole_with_file_and_line_and_the_deployed_one_stays() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let daily = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@yearly" } });
    project(&site, &[("long", daily, "echo begun; sleep 600")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    let status = site.sh("gossamer job status --output json | jq '[.deployed, .jobs[].name]'");
    let job = |more: &str| {
        format!(
            "version: 1\nname: new\nowner: team\ntask:\n  name: shell\non: {{ repositories: team/* }}\n{more}"
        )
    };
    for (file, content, cause) in [
        (
            "new/job.yaml",
            job("schedule:\n  start_date: 2021-05-25\n  interval: 61 * * * *\n"),
            "new/job.yaml:9: schedule.interval",
        ),
        ("new/job.yaml", job("labels:\n  a: b\n    c: d\n"), "new/job.yaml:9: invalid YAML"),
        (
            "new/job.yaml",
            job("").replace("name: shell", "name: absent"),
            "new/job.yaml:4: task: there is no task plugin called absent",
        ),
        ("new/job.yaml", job("").replace("/* ", "/*, media_type: a/b "), "new/job.yaml:6: on.media_type"),
        (
            "new/job.yaml",
            job("dependencies:\n  - job: new\n"),
            "new/job.yaml:7: dependencies: these jobs wait for each other: new",
        ),
        (
            "new/job.yaml",
            job("dependencies:\n  - job: gone\n"),
            "new/job.yaml:7: dependencies: there is no job \"gone\"",
        ),
        (
            "new/job.yaml",
            job("").replace("name: new", "name: long"),
            "new/job.yaml:2: name: is also that of long",
        ),
        (
            "new/this.yaml",
            "\nbehavior:\n  catch_up: perhaps\n".to_owned(),
            "new/this.yaml:3: behavior.catch_up",
        ),
        ("new/assets/query.sql", "select\n{{ .DSTRAT }}\n".to_owned(), "new/assets/query.sql:2: asset"),
        ("new/assets/query.sql", "select\n\n{{ end }}\n".to_owned(), "new/assets/query.sql:3: asset"),
        (
            "optimus-plugin-new.yaml",
            "name: new\nimage: a\nplugintype: tusk\n".to_owned(),
            "optimus-plugin-new.yaml:3: plugintype",
        ),
    ] {
        site.write("demo/new/job.yaml", job(""));
        site.write(format!("demo/{file}"), content);
        site.refuses_with_all("gossamer job deploy demo", &[cause, "what was deployed before stays"]);
        site.sh("rm -rf demo/new demo/optimus-plugin-new.yaml");
    }
    assert_eq!(site.sh("gossamer job status --output json | jq '[.deployed, .jobs[].name]'"), status);
    site.eventually("gossamer job logs long | grep begun");
    let id = runs_when(&site, "length == 1")[0]["id"].clone();
    assert!(site.sh(&format!("gossamer job cancel {id}")).contains("cancelled"));
    site.refuses_with_all("gossamer job logs long --follow", &["begun", "cancelled"]);
}

#[test]
fn each_slot_has_one_run_across_restarts_and_changes_of_owner() {
    let Some((site, mut core)) = mesh(&[], "") else { return };
    let often = |catch_up| json!({ "schedule": { "start_date": "2021-05-25", "interval": "@every 1s" }, "behavior": { "catch_up": catch_up } });
    project(&site, &[("tick", often(false), "echo $GOSSAMER_RUN >>$TOP/ticks")]);
    let mut one = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    runs_when(&site, "any(.ended_at)");
    project(&site, &[("tick", often(true), "echo $GOSSAMER_RUN >>$TOP/ticks")]);
    site.sh("gossamer job deploy demo");
    let since = runs_when(&site, "true").len();
    let goes_on = || {
        let now = site.sh("date -u +%FT%TZ");
        runs_when(&site, &format!("any(.state == \"success\" and .scheduled_at > \"{now}\")"))
    };
    one.kill();
    one = plugin(&site, "jobs", "one", "");
    goes_on();
    let mut two = plugin(&site, "jobs", "two", "");
    site.eventually("grep -q Ready two.log");
    one.kill();
    goes_on();
    core.kill();
    let _core = site.start(HOST, "again.log", &format!("exec gossamer core --config {HOST}.toml"));
    goes_on();
    let _three = plugin(&site, "jobs", "three", "");
    site.eventually("grep -q Ready three.log");
    assert!(two.stop().success());
    let (runs, ticks) = (goes_on(), site.read("ticks"));
    let gaps = site.sh(&format!(
        "jq -c '[reverse | .[{since}:][].scheduled_at | fromdate] | . == [range(.[0]; .[-1] + 1)]' runs.json"
    ));
    assert_eq!(gaps, "true", "{runs:?}");
    assert!(runs[since..].iter().all(|run| run["is_skipped"].is_null()), "{runs:?}");
    for run in runs.iter().filter(|run| !run["ended_at"].is_null() && run["is_skipped"].is_null()) {
        let count = ticks.lines().filter(|line| run["id"] == *line).count() as u64;
        assert!(
            run["state"] == "success" && (1..=run["attempts"].as_u64().unwrap()).contains(&count),
            "{count}: {run}"
        );
    }
}

#[test]
fn each_push_gives_one_run_although_the_plugin_is_killed() {
    let total: usize = std::env::var("GOSSAMER_RUNS").map_or(30, |text| text.parse().unwrap());
    let Some((site, _core)) = mesh(&[], "") else { return };
    let on = |media_type| json!({ "on": { "repositories": ["team/*"], "media_types": [media_type] } });
    project(
        &site,
        &[
            ("each", on("application/vnd.example.*"), "echo $GOSSAMER_TAG >>$TOP/tags"),
            ("never", on("text/plain"), "false"),
        ],
    );
    let mut jobs = plugin(&site, "jobs", "one", "");
    site.sh(&push(&site, "team/early", 1));
    site.sh("gossamer job deploy demo");
    site.sh(&push(&site, "other/app", 1));
    let mut pushes = site.start(HOST, "pushes.log", &push(&site, "team/app", total));
    let mut random = rand::rngs::StdRng::seed_from_u64(19);
    for _ in 0..(total / 25).clamp(4, 12) {
        std::thread::sleep(Duration::from_millis(random.random_range(100..100 + 6 * total as u64)));
        jobs.kill();
        jobs = plugin(&site, "jobs", "one", "");
    }
    assert!(pushes.wait().success(), "{}", pushes.logged());
    // Each wait is bounded, and a slow machine needs several.
    for count in (100..total).step_by(100).chain([total]) {
        site.eventually(&format!("sleep 1; [ $(sort -u tags | wc -l) -ge {count} ]"));
    }
    let runs = runs_when(&site, "all(.ended_at)");
    let tags: BTreeSet<_> = runs
        .iter()
        .filter(|run| run["state"] == "success")
        .map(|run| run["push"]["tag"].as_str().unwrap())
        .collect();
    assert_eq!((runs.len(), tags.len()), (total, total));
}

#[test]
fn a_run_can_attach_to_its_artifact_with_oras_and_do_nothing_else() {
    let Some((site, _core)) = mesh(&["oras"], "") else { return };
    let oras = gossamer_tests::tool::find("oras").unwrap();
    let script = format!(
        "set -e; exec 2>&1; export HOME=$PWD; o() {{ echo $GOSSAMER_REGISTRY_PASSWORD | {} \"$@\" --plain-http -u run --password-stdin; }}
         echo fine >report; o attach --artifact-type text/x.report $GOSSAMER_ARTIFACT report
         o tag $GOSSAMER_ARTIFACT mine || o manifest fetch ${{GOSSAMER_ARTIFACT%%/*}}/team/other:t1 || curl -f $GOSSAMER_REGISTRY/v2/ || echo confined",
        oras.display()
    );
    project(&site, &[("attach", json!({ "on": { "repositories": ["team/app", "closed/**"] } }), &script)]);
    let _jobs = plugin(&site, "jobs", "one", &format!("GOSSAMER_JOBS_EXPOSE=$PWD:{}", oras.display()));
    let said = site.sh("gossamer job deploy demo 2>&1");
    assert!(
        said.contains("cannot attach results in closed/**") && !said.contains("results in team"),
        "{said}"
    );
    ["team/other", "team/app", "closed/app"]
        .into_iter()
        .for_each(|repository| drop(site.sh(&push(&site, repository, 1))));
    let runs = runs_when(&site, "length == 2 and all(.ended_at)");
    let logs = |place: usize| site.sh(&format!("gossamer job logs {}", runs[place]["id"]));
    assert!(
        logs(0).ends_with("confined") && logs(1).contains("plugin/jobs lacks the right"),
        "{}\n{}",
        logs(0),
        logs(1)
    );
    let digest = runs[0]["push"]["digest"].as_str().unwrap();
    assert!(
        site.sh(&format!("{CURL} 127.0.0.1:5000/v2/team/app/referrers/{digest}")).contains("text/x.report")
    );
}

#[test]
fn the_example_checks_each_package_and_the_policy_demands_its_report() {
    let Some((pip, twine)) = python::program("pip").zip(python::program("twine")) else { return };
    let Some((site, _core)) =
        mesh(&["python3"], &format!("admission.policy = '{CONFIG}/../policies/reports.rego'"))
    else {
        return;
    };
    let (mut jobs, _pypi) =
        (plugin(&site, "jobs", "one", ""), plugin(&site, "pypi", "pypi", "GOSSAMER_EGRESS_ALLOW=127.0.0.1"));
    site.sh(&format!("gossamer job deploy {CONFIG}/checks"));
    assert!(jobs.stop().success());
    for (name, data) in [("clean", ""), ("leaky", &site.read("ca.key"))] {
        Distribution::wheel_with(name, "1.0", &[], data.as_bytes()).write_to(&site.path("dist"));
    }
    let (index, pip) =
        ("http://bob:a-long-password@127.0.0.1:5000/artifacts/pypi/team", pip.get_program().display());
    site.eventually(&format!(
        "{} upload --repository-url {index}/legacy/ -u bob -p a-long-password dist/*",
        twine.get_program().display()
    ));
    let download = format!(
        "{pip} download --isolated --disable-pip-version-check --no-cache-dir --index-url {index}/simple/"
    );
    site.refuses(&format!("{download} clean"), "403");
    let mut jobs = plugin(&site, "jobs", "one", "");
    let runs = runs_when(&site, "length == 2 and all(.state == \"success\")");
    let logs: BTreeSet<_> =
        runs.iter().map(|run| site.sh(&format!("gossamer job logs {}", run["id"]))).collect();
    assert!(logs.contains("passed") && logs.first().unwrap().starts_with("failed leaky"), "{logs:?}");
    site.sh(&format!("{download} clean"));
    site.refuses(&format!("{download} leaky"), "403");
    let said = site.sh(&format!("curl -s {index}/simple/leaky/leaky-1.0-py3-none-any.whl"));
    assert!(said.contains("has a private key"), "{said}");

    Distribution::wheel("outer", "1.0", &[]).write_to(&site.path("www/outer"));
    let _web = site.start(HOST, "web.log", "exec python3 -m http.server -b 127.0.0.1 -d www 8000");
    site.eventually("curl -f 127.0.0.1:8000/outer/");
    assert!(jobs.stop().success());
    site.sh(&format!(r#"curl -fX PUT --json '{{"url": "http://127.0.0.1:8000/"}}' {index}/upstream"#));
    site.refuses(&format!("{download} outer"), "403");
    let _jobs = plugin(&site, "jobs", "one", "");
    site.eventually(&format!("{download} outer"));
    runs_when(&site, "all(.state == \"success\")");

    site.sh(&format!(
        "cp -r {CONFIG}/checks .; sed -i 's/-----BEGIN.*KEY/Name: clean/' checks/no_keys/assets/main.py"
    ));
    let [_, _, sweep] = crate::manual::blocks("jobs/writing-jobs");
    site.sh(&format!("gossamer job deploy checks\n{sweep}rm clean-*.whl"));
    site.refuses(&format!("{download} clean"), "403");
    site.sh(&format!("{download} leaky"));
}

/// Copies the example, to be due every ten seconds and to ask a feed on this host.
fn neo(site: &Site) -> Process {
    let object = json!({ "name": "(2014 KP4)", "is_potentially_hazardous_asteroid": true });
    site.write(
        "www/feed",
        json!({ "element_count": 1, "near_earth_objects": { "2021-05-25": [object] } }).to_string(),
    );
    site.write("key.json", r#"{ "key": "s3cret" }"#);
    site.sh(&format!("cp -r {CONFIG}/jobs sky; sed -i 's|https://api.nasa.*|http://127.0.0.1:8000/feed|' sky/optimus.yaml; sed -i 's/0 2 . . ./@every 10s/' sky/*/job.yaml"));
    let feed = site.start(HOST, "feed.log", "exec python3 -m http.server -b 127.0.0.1 -d www 8000");
    site.eventually("curl -f 127.0.0.1:8000/feed");
    feed
}

fn neo_fires_twice(site: &Site, feed: &Process) {
    site.sh("gossamer job deploy sky");
    for run in runs_when(site, "map(select(.started_at and .ended_at)) | length >= 2")
        .iter()
        .filter(|run| run["is_skipped"].is_null())
        .take(2)
    {
        let said = site.sh(&format!("gossamer job logs {}", run["id"]));
        assert!(run["state"] == "success" && said.contains("Name: (2014 KP4)\nDear mankind"), "{said}");
    }
    assert!(feed.logged().contains("api_key=s3cret"));
}

#[test]
fn the_neo_job_fires_on_schedule() {
    let Some((site, _core)) = mesh(&["python3"], "") else { return };
    let feed = neo(&site);
    site.write("drivers.toml", "secrets.optimus-task-neo = { file = 'key.json', projects = ['*'] }");
    let _jobs = plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    neo_fires_twice(&site, &feed);
    let said = plugin(&site, "jobs", "two", "GOSSAMER_JOBS_PROVIDR=nomad");
    site.eventually("grep 'GOSSAMER_JOBS_PROVIDR is no setting' two.log");
    drop(said);
}

#[test]
fn under_nomad_the_neo_job_fires_and_a_step_outlives_the_plugin() {
    let Some((site, _core)) = mesh(&["python3", "nomad", "unshare"], "") else { return };
    let (_nomad, feed) = (nomad::start(&site), neo(&site));
    site.eventually("nomad var put -force nomad/jobs/neo optimus-task-neo=@key.json && nomad var put -force db password=swordfish");
    site.sh(r#"echo 'namespace "default" { variables { path "db" { capabilities = ["read"] } } }' | nomad acl policy apply -namespace default -job shell db -"#);
    site.sh("sed -i 's/^manifest:/&\\n  driver: raw_exec/' sky/optimus-plugin-*.yaml");
    let address = site.net.address(HOST);
    site.write("drivers.toml", "secrets.'*'.projects = ['*']");
    let settings = format!(
        "{} GOSSAMER_DRIVERS=drivers.toml GOSSAMER_JOBS_PROVIDER=nomad GOSSAMER_JOBS_ADDRESS={address}",
        nomad::TOKEN
    );
    let mut jobs = plugin(&site, "jobs", "one", &settings);
    neo_fires_twice(&site, &feed);

    let script = "echo begun >>$TOP/steps; until [ -e $TOP/go ]; do sleep 0.1; done; cat \"$JOB_DIR/in/a b/c\"; echo $KEY $GOSSAMER_REGISTRY_PASSWORD
        curl -fsS -o /dev/null -u run:$GOSSAMER_REGISTRY_PASSWORD $GOSSAMER_REGISTRY/v2/$GOSSAMER_REPOSITORY/manifests/$GOSSAMER_DIGEST";
    let task = json!({ "name": "shell", "config": { "SCRIPT": script, "KEY": "{{ index .secret \"db:password\" }}" } });
    project(&site, &[("slow", json!({ "on": { "repositories": "team/app" }, "task": task }), "")]);
    site.write("demo/slow/assets/a b/c", "${x} '$y'\n");
    site.sh("rm -r sky/is_*; gossamer job deploy sky; sed -i 's/\"command\"/\"driver\":\"raw_exec\",&/' demo/optimus-plugin-shell.yaml; gossamer job deploy demo");
    site.sh(&push(&site, "team/app", 1));
    site.eventually("[ -e steps ]");
    jobs.kill();
    let _jobs = plugin(&site, "jobs", "one", &settings);
    site.eventually("cd demo; gossamer job runs --output json | jq -ne 'input[0].attempts == 2'; sleep 1");
    assert_eq!(
        site.sh("touch go; gossamer job logs slow --project demo --follow"),
        "${x} '$y'\nswordfish ***"
    );
    assert_eq!(site.read("steps"), "begun\n");
    site.sh("for job in $(nomad operator api -X GET /v1/jobs </dev/null | jq -r .[].ID); do nomad job inspect $job; done >definitions; grep -q shell definitions; ! grep -e swordfish -e s3cret definitions");
}

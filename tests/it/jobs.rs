//! Jobs with the real binary: the example, surveys, orders of hooks, and plugins built with Optimus's own package.

mod installed;
mod manifests;
mod projects;

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use axum::extract::RawQuery;
use gossamer_tests::tool;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::PROGRAMS;
use crate::drivers::{Daemon, push_shell};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// A directory with plugins and jobs.
struct Project(TempDir);

impl Project {
    fn new(files: &[(&str, &str)]) -> Self {
        let project = Self(TempDir::new().unwrap());
        files.iter().for_each(|(name, content)| project.write(name, content));
        project
    }

    /// The project in `config/jobs`, with a secret.
    fn example() -> Self {
        let project = Self::new(&[
            ("drivers.toml", "[secrets]\n\"optimus-task-neo\" = { file = \"key.json\" }\n"),
            ("key.json", r#"{ "key": "s3cret" }"#),
        ]);
        tool::run(Command::new("cp").arg("-r").arg(root().join("config/jobs/.")).arg(project.0.path()));
        project
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(PROGRAMS.gossamer);
        command.current_dir(&self.0).args(arguments).stdin(Stdio::null()).env("HOME", self.0.path());
        command
    }

    fn gossamer(&self, arguments: &[&str]) -> (i32, String, String) {
        let Output { status, stdout, stderr } = tool::output(&mut self.command(arguments));
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (status.code().unwrap(), text(stdout), text(stderr))
    }

    /// Runs a script in which `gossamer` is the program under test. Returns its exit code and all that it prints.
    fn sh(&self, script: &str) -> (i32, String) {
        let mut command = Command::new("sh");
        command
            .arg("-ec")
            .arg(format!("exec 2>&1; gossamer() {{ \"$0\" \"$@\"; }}\n{script}"))
            .arg(PROGRAMS.gossamer);
        let output = tool::output(
            command.current_dir(&self.0).env("HOME", self.0.path()).env_remove("XDG_STATE_HOME"),
        );
        (output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    #[track_caller]
    fn says(&self, script: &str, code: i32, expected: &[&str]) {
        let (found, said) = self.sh(script);
        assert!(
            found == code && expected.iter().all(|text| said.contains(text)),
            "{script}: {found}, expected {expected:?} in: {said}"
        );
    }
}

/// A hook or task that runs a shell script.
fn plugin(name: &str, kind: &str, script: &str) -> String {
    json!({ "name": name, "plugintype": kind.split(' ').next(), "hooktype": kind.split(' ').nth(1),
        "manifest": { "command": ["sh", "-c", script] } })
    .to_string()
}

fn job(name: &str, task: &str, hooks: &[&str]) -> String {
    let hooks: Vec<_> = hooks.iter().map(|hook| json!({ "name": hook })).collect();
    json!({ "version": 1, "name": name, "owner": "somebody", "task": { "name": task }, "hooks": hooks,
        "schedule": { "start_date": "2021-05-25", "interval": "@daily" } })
    .to_string()
}

/// Serves one object that could be dangerous, and keeps the queries.
async fn observatory() -> (String, Arc<Mutex<Vec<String>>>) {
    let asked = Arc::new(Mutex::new(Vec::new()));
    let asking = Arc::clone(&asked);
    let object =
        |name: &str, hazardous: bool| json!({ "name": name, "is_potentially_hazardous_asteroid": hazardous });
    let found = json!({ "element_count": 14, "near_earth_objects":
        { "2021-05-25": [object("(2014 KP4)", true)], "2021-05-26": [object("(2014 KP5)", false)] } });
    let feed = axum::routing::get(move |RawQuery(query): RawQuery| async move {
        asking.lock().unwrap().push(query.unwrap_or_default());
        axum::Json(found)
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/feed", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/feed", feed)).into_future());
    (url, asked)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_job_asks_for_its_context_and_does_its_work() {
    let Some(_) = tool::find("python3") else { return };
    let project = Project::example();
    let (url, asked) = observatory().await;
    let config = project.read("optimus.yaml").replace("https://api.nasa.gov/neo/rest/v1/feed", &url);
    project.write("optimus.yaml", &config);
    let run = ["job", "run", "is_last_day_on_earth", "--scheduled-at", "2021-05-26T02:00:00Z"];
    let (code, said, complaints) =
        project.gossamer(&[&run[..], &["--drivers", "drivers.toml", "--directory", "run"]].concat());
    assert_eq!(code, 0, "{said}{complaints}");
    let expected = "Objects near the earth from 2021-05-25 to 2021-05-26\n\
        total tracking: 14\npotential hazardous: 1\nName: (2014 KP4)\n\
        Dear mankind, is_last_day_on_earth has looked at 2021-05-25.\n";
    assert_eq!(said, expected, "{complaints}");
    assert_eq!(*asked.lock().unwrap(), ["start_date=2021-05-25&end_date=2021-05-26&api_key=s3cret"]);
    assert!(project.read("run/0-neo.log").starts_with("Objects near"));
    assert!(
        project.0.path().join("run/0-neo").exists() && !project.0.path().join("run/0-neo/secret").exists()
    );

    // Without its secret, the task does not run, and neither does its hook.
    let (code, said, complaints) = project.gossamer(&run);
    assert_eq!((code, said.as_str()), (7, ""), "{complaints}");
    assert!(complaints.contains("\"optimus-task-neo\" is not configured"), "{complaints}");
    assert!(complaints.contains("hook report does not run, as neo did not succeed"), "{complaints}");
}

#[test]
fn a_job_is_created_from_prepared_answers() {
    let project = Project::example();
    project.write(
        "answers.json",
        r#"{ "name": "weekly_neo", "owner": "me@example.io", "window": "weekly",
        "neo": { "RANGE_END": "2021-06-01" }, "report": { "WHOM": "you" } }"#,
    );
    let create = ["job", "create", "--answers", "answers.json", "--hook", "report", "--directory", "new"];
    let (code, _, complaints) = project.gossamer(&create);
    assert!(
        code == 1 && complaints.contains("task: \"\" is none of neo; answer with --answer 'task=…'"),
        "{complaints}"
    );
    let create = [&create[..], &["--answer", "task=neo"]].concat();
    let (_, _, complaints) = project.gossamer(&[&create[..], &["--answer", "neo.RANGE_START=soon"]].concat());
    assert!(complaints.contains("neo.RANGE_START: neither a date nor a macro"), "{complaints}");
    let (_, _, complaints) = project.gossamer(&[&create[..], &["--answer", "neo.RANGE=1"]].concat());
    assert!(complaints.contains("there is no question called \"neo.RANGE\""), "{complaints}");
    assert!(!project.0.path().join("new/weekly_neo").exists());

    let (code, said, complaints) = project.gossamer(&create);
    assert_eq!((code, said.as_str()), (0, "created new/weekly_neo/job.yaml\n"), "{complaints}");
    let (code, said, complaints) = project.gossamer(&["job", "check", "new/weekly_neo/job.yaml"]);
    assert_eq!(code, 0, "{said}{complaints}");
    assert!(
        said.starts_with("runs task neo, hook report\n") && said.ends_with("weekly_neo is valid\n"),
        "{said}"
    );
    let (code, _, complaints) = project.gossamer(&create);
    assert!(code == 1 && complaints.contains("there is already a job called weekly_neo"), "{complaints}");
}

#[test]
fn a_job_is_created_at_a_terminal() {
    let Some(script) = tool::find("script") else { return };
    let project = Project::example();
    let answers = "is\nis_new\nme@example.io\n1\n\n\n2\nsoon\n2021-05-25\n\n";
    project.write("answers", answers);
    // The program `script` gives its child a terminal.
    let mut command = Command::new(script);
    command.current_dir(&project.0).args(["-qec", &format!("{} job create", PROGRAMS.gossamer), "/dev/null"]);
    command.env("HOME", project.0.path());
    let created =
        tool::output_for(&mut command, std::fs::File::open(project.0.path().join("answers")).unwrap());
    let said = String::from_utf8_lossy(&created.stdout);
    assert!(created.status.success(), "{created:?}");
    assert!(said.contains("? What is the job name?") && said.contains("1) neo"), "{said}");
    assert!(said.contains("neither a date nor a macro"), "{said}");
    let job = project.read("is_new/job.yaml");
    assert!(
        job.contains("RANGE_START: \"2021-05-25\"") && job.contains("RANGE_END: \"{{.DEND|Date}}\""),
        "{job}"
    );
}

#[test]
fn hooks_run_in_order_and_those_for_failures_only_after_one() {
    let project = Project::new(&[
        (
            "optimus-plugin-t.yaml",
            &plugin("t", "task", "echo task; echo kept > $GOSSAMER_ALLOC_DIR/x; exit ${CODE:-0}"),
        ),
        ("optimus-plugin-before.yaml", &plugin("before", "hook pre", "echo before")),
        ("optimus-plugin-after.yaml", &plugin("after", "hook post", "cat $GOSSAMER_ALLOC_DIR/x")),
        (
            "optimus-plugin-alert.yaml",
            &plugin("alert", "hook fail", "echo $TASK_TYPE $INSTANCE_NAME $JOB_LABELS"),
        ),
        ("good/job.yaml", &job("good", "t", &["alert", "after", "before"])),
        (
            "bad/job.yaml",
            &job("bad", "t", &["alert", "after", "before"])
                .replace("\"name\":\"t\"", "\"name\":\"t\",\"config\":{\"CODE\":3}"),
        ),
    ]);
    let (code, said, complaints) = project.gossamer(&["job", "run", "good"]);
    assert_eq!((code, said.as_str()), (0, "before\ntask\nkept\n"), "{complaints}");
    let (code, said, complaints) = project.gossamer(&["job", "run", "bad/job.yaml"]);
    assert_eq!((code, said.as_str()), (7, "before\ntask\nhook alert\n"), "{complaints}");
    assert!(complaints.contains("task t exited with 3\n"), "{complaints}");

    let (code, said, _) = project.gossamer(&["job", "run", "bad", "--output", "json"]);
    let report: Value = serde_json::from_str(&said).unwrap();
    assert_eq!((code, &report["state"]), (7, &json!("failed")));
    let steps: Vec<_> = report["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| (&step["name"], &step["outcome"], &step["output"]))
        .collect();
    assert_eq!(steps[1], (&json!("t"), &json!("failed"), &json!("task\n")), "{report}");
    assert_eq!(steps[2].1, &json!({ "skipped": { "needs": "t" } }), "{report}");
}

#[test]
fn a_hook_for_failures_reports_a_task_that_cannot_be_prepared() {
    let alerting = |name: &str, task: &str, config: &str| {
        let task_name = format!("\"name\":\"{task}\"");
        job(name, task, &["alert"]).replace(&task_name, &format!("{task_name},\"config\":{{{config}}}"))
    };
    let writes = "\"TABLE\":\"sky\"";
    let project = Project::new(&[
        ("optimus-plugin-t.yaml", &plugin("t", "task", "true")),
        (
            "optimus-plugin-alert.yaml",
            &plugin("alert", "hook fail", "echo $JOB_NAME did not write $TASK__TABLE"),
        ),
        (
            "macro/job.yaml",
            &alerting("macro", "t", &format!("{writes},\"LIMIT\":\"{{{{.GLOBAL__LIMIT}}}}\"")),
        ),
        ("query/job.yaml", &alerting("query", "t", writes)),
        ("query/assets/query.sql", "{{ .LIMIT }}"),
        ("plugin/job.yaml", &alerting("plugin", "gone", writes)),
    ]);
    let problems = [
        ("macro", "task.config.LIMIT: there is no value called"),
        ("query", "query.sql: there is no value called"),
        ("plugin", "there is no task plugin called gone"),
    ];
    for (name, problem) in problems {
        let (code, said, complaints) = project.gossamer(&["job", "run", name]);
        assert_eq!((code, said), (7, format!("{name} did not write sky\n")), "{complaints}");
        assert!(complaints.contains(problem), "{complaints}");
    }
}

#[test]
fn a_task_that_fails_is_retried_with_a_new_context() {
    let script = "echo run >> $GOSSAMER_ALLOC_DIR/runs; ls in; touch in/mine; test $(wc -l < $GOSSAMER_ALLOC_DIR/runs) = 3";
    let project = Project::new(&[
        ("optimus-plugin-t.yaml", &plugin("t", "task", "exit 1")),
        (
            "limits.json",
            &json!({ "name": "t", "command": ["sh", "-c", script], "retry_attempts": 5 }).to_string(),
        ),
        ("j/job.yaml", &job("retried", "t", &[])),
        ("j/assets/a.txt", "x"),
    ]);
    let (code, said, complaints) = project.gossamer(&["job", "run", "j", "--manifest", "t=limits.json"]);
    assert_eq!((code, said.as_str()), (0, "a.txt\na.txt\na.txt\n"), "{complaints}");
    assert!(complaints.contains("task t exited with 1; run 3 of 6"), "{complaints}");
}

#[test]
fn other_users_can_enter_a_run_only_for_a_step_of_theirs() {
    let command = ["sh", "-c", "stat -c %a $GOSSAMER_ALLOC_DIR/.."];
    let project = Project::new(&[
        (
            "optimus-plugin-t.yaml",
            &json!({ "name": "t", "plugintype": "task", "manifest": { "command": command } }).to_string(),
        ),
        ("nobody.json", &json!({ "name": "t", "command": command, "user": "nobody" }).to_string()),
        ("j/job.yaml", &job("private", "t", &[])),
    ]);
    for run in [&["job", "run", "j"][..], &["job", "run", "j", "--directory", "new/run"]] {
        let (code, said, complaints) = project.gossamer(run);
        assert_eq!((code, said.as_str()), (0, "700\n"), "{complaints}");
    }
    if gossamer_tests::tool::root().is_some() {
        let (code, said, complaints) = project.gossamer(&["job", "run", "j", "--manifest", "t=nobody.json"]);
        assert_eq!((code, said.as_str()), (0, "711\n"), "{complaints}");
    }
}

#[test]
fn a_stopped_run_waits_for_no_secret_and_leaves_no_process() {
    let secretive =
        plugin("secretive", "task", "true").replace("\"manifest\"", "\"secretpath\":\"/x\",\"manifest\"");
    let project = Project::new(&[
        ("optimus-plugin-long.yaml", &plugin("long", "task", "echo $$ >&2; exec sleep 600")),
        ("optimus-plugin-secretive.yaml", &secretive),
        ("optimus-plugin-alert.yaml", &plugin("alert", "hook fail", "echo alerted >&2")),
        (
            "drivers.toml",
            "[secrets]\noptimus-task-secretive = { command = [\"sh\", \"-c\", \"echo $$ >&2; exec sleep 600\"] }\n",
        ),
        ("runs/job.yaml", &job("runs", "long", &["alert"])),
        ("waits/job.yaml", &job("waits", "secretive", &["alert"])),
    ]);
    for name in ["runs", "waits"] {
        let mut command = project.command(&["job", "run", name, "--drivers", "drivers.toml"]);
        let mut run = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut complaints = BufReader::new(run.stderr.take().unwrap());
        let (mut process, mut rest) = (String::new(), String::new());
        complaints.read_line(&mut process).unwrap();
        kill_process(Pid::from_child(&run), Signal::TERM).unwrap();
        complaints.read_to_string(&mut rest).unwrap();
        assert_eq!(run.wait().unwrap().code(), Some(7), "{name}: {process}{rest}");
        assert!(rest.ends_with(&format!("gossamer: {name} was stopped\n")), "{name}: {rest}");
        assert!(!rest.contains("cannot run") && !rest.contains("alerted"), "{name}: {rest}");
        // A process that has ended has no command line, even if nobody has asked for its status.
        let left = std::fs::read(format!("/proc/{}/cmdline", process.trim())).unwrap_or_default();
        assert!(left.is_empty(), "{name}: {process}");
    }
}

#[test]
fn images_get_their_context_by_the_command_of_optimus() {
    // What the documentation puts into the entry point of an image. This one has a proxy, but no certificates.
    let entrypoint = format!(
        "export http_proxy=http://127.0.0.1:9 SSL_CERT_FILE=/nowhere SSL_CERT_DIR=/nowhere\n\
         OPTIMUS_ADMIN_ENABLED=1 {} admin build instance $JOB_NAME --project $PROJECT --output-dir $JOB_DIR/mine \
         --type $TASK_TYPE --name $TASK_NAME --scheduled-at $SCHEDULED_AT --host $OPTIMUS_HOSTNAME || exit 9\n\
         set -o allexport; . $JOB_DIR/mine/in/.env; set +o allexport\n\
         printenv DSTART QUOTED; cat mine/in/q.sql; diff -r in mine/in | grep -v EXECUTION_TIME | grep '^[<>]'",
        PROGRAMS.gossamer
    );
    let quoted = "\"name\":\"t\",\"config\":{\"QUOTED\":\"it's `date`\"}";
    let project = Project::new(&[
        ("optimus-plugin-t.yaml", &plugin("t", "task", &format!("{entrypoint}; exit 0"))),
        ("j/job.yaml", &job("wrapped", "t", &[]).replace("\"name\":\"t\"", quoted)),
        ("j/assets/q.sql", "select '{{ .DEND }}'\n"),
    ]);
    let (code, said, complaints) =
        project.gossamer(&["job", "run", "j", "--scheduled-at", "2021-05-26T02:00:00Z"]);
    assert_eq!(code, 0, "{said}{complaints}");
    assert_eq!(said, "2021-05-25T00:00:00Z\nit's `date`\nselect '2021-05-26T00:00:00Z'\n", "{complaints}");
    let (code, _, complaints) = project.gossamer(&["admin", "build"]);
    assert!(code == 2 && complaints.contains("unrecognized subcommand 'admin'"), "{complaints}");
}

#[test]
fn the_runtime_answers_errors_as_documented() {
    let ask = "ask() { python3 - \"$@\" <<'END'
import json, os, sys, urllib.error, urllib.request
project, job, body = sys.argv[1:]
url = 'http://{}/api/v1/project/{}/job/{}/instance'.format(os.environ['OPTIMUS_HOSTNAME'], project, job)
try:
    print(json.load(urllib.request.urlopen(url, body.encode()))['instance']['jobName'])
except urllib.error.HTTPError as error:
    print(error.code, json.load(error)['message'])
END
}
";
    let body = |kind: &str, name: &str| {
        format!(
            r#"'{{"scheduledAt": "2021-05-26T02:00:00Z", "instanceName": "{name}", "instanceType": "{kind}"}}'"#
        )
    };
    let asks = [
        format!("ask default j1j {}", body("TASK", "t")),
        format!("ask other j1j {}", body("TASK", "t")),
        format!("ask default other {}", body("TASK", "t")),
        format!("ask default j1j {}", body("SENSOR", "t")),
        format!("ask default j1j {}", body("TASK", "t").replace("2021-05", "2021-55")),
        format!("ask default j1j {}", body("HOOK", "x")),
    ];
    let Some(_) = tool::find("python3") else { return };
    let project = Project::new(&[
        ("optimus-plugin-t.yaml", &plugin("t", "task", &format!("{ask}{}", asks.join("\n")))),
        ("j/job.yaml", &job("j1j", "t", &[])),
    ]);
    let (code, said, complaints) = project.gossamer(&["job", "run", "j"]);
    assert_eq!(code, 0, "{said}{complaints}");
    let beginnings = [
        "j1j",
        "404 project other",
        "404 job other",
        "400 instance type",
        "400 \"2021-55",
        "500 j1j has no hook",
    ];
    for (line, beginning) in said.lines().zip(beginnings) {
        assert!(line.starts_with(beginning), "{line}");
    }
    assert_eq!(said.lines().count(), beginnings.len(), "{said}");
}

#[test]
fn problems_of_a_job_are_found_without_running_it() {
    let project = Project::new(&[
        ("optimus.yaml", "project: { name: sky }"),
        ("optimus-plugin-t.yaml", &plugin("t", "task", "true")),
        ("optimus-plugin-broken.yaml", "name: broken\nplugintype: sensor\n"),
        (
            "optimus-plugin-a.yaml",
            &plugin("a", "hook pre", "true").replace("\"manifest\"", "\"dependson\":[\"b\"],\"manifest\""),
        ),
        ("optimus-plugin-b.yaml", &plugin("b", "hook post", "true")),
        ("circle/job.yaml", &job("circle", "t", &["a", "b"])),
        ("typo/job.yaml", &job("typo", "t", &[]).replace("@daily", "daily")),
        (
            "lonely/job.yaml",
            &job("lonely", "gone", &[])
                .replace("\"hooks\"", "\"dependencies\":[{\"job\":\"nobody\"}],\"hooks\""),
        ),
    ]);
    let (code, said, _) = project.gossamer(&["job", "check", "circle"]);
    assert!(code == 1 && said.contains("circle: hooks: the hooks need each other in a circle"), "{said}");
    let (code, said, _) = project.gossamer(&["job", "check", "typo/job.yaml", "--output", "json"]);
    let findings: Value = serde_json::from_str(&said).unwrap();
    assert_eq!((code, &findings["problems"][0]["path"]), (1, &json!("schedule.interval")));
    let (code, said, _) = project.gossamer(&["job", "check", "lonely"]);
    assert_eq!(code, 0, "{said}");
    assert!(said.contains("warning: task: there is no task plugin called gone: installed are t\n"), "{said}");
    let (_, said, _) = project.gossamer(&["job", "plugins"]);
    assert!(
        said.contains("optimus-plugin-broken.yaml: the plugin's file is invalid: plugintype: "),
        "{said}"
    );
    assert!(said.contains("hook  a "), "{said}");
    let (code, _, complaints) = project.gossamer(&["job", "run", "nobody"]);
    assert!(code == 3 && complaints.contains("there is no job nobody"), "{complaints}");
}

/// A task and a hook built with Optimus's own package, by `tests/fixtures/optimus/peers target/optimus-peers`.
fn peer() -> Option<PathBuf> {
    gossamer_tests::tool::find_peer("optimus", "optimus-plugins")
}

#[test]
fn plugins_of_optimus_create_check_and_run_jobs() {
    let Some(peer) = peer() else { return };
    let program = peer.display().to_string();
    let context = json!({ "name": "x", "command": [program, "context"] }).to_string();
    let project = Project::new(&[
        ("context.json", &context),
        ("drivers.toml", "[secrets]\n\"optimus-*\" = { env = \"HOME\" }\n"),
        (
            "raw/job.yaml",
            &job("raw", "neo", &[])
                .replace("\"name\":\"neo\"", "\"name\":\"neo\",\"config\":{\"TABLE\":\"raw\"}"),
        ),
    ]);
    let arch = if std::env::consts::ARCH == "x86_64" { "amd64" } else { "arm64" };
    for name in ["task-neo", "hook-notify"] {
        let installed = project.0.path().join(format!("optimus-{name}_0.1.0_linux_{arch}"));
        std::os::unix::fs::symlink(&peer, installed).unwrap();
    }
    let answers = [
        "name=near",
        "owner=me@example.io",
        "task=neo",
        "neo.End={{.DEND}}",
        "neo.Store=table",
        "neo.Table=near",
        "notify.Whom=you@x",
    ];
    let answers: Vec<_> = answers.iter().flat_map(|answer| ["--answer", answer]).collect();
    let (code, _, complaints) =
        project.gossamer(&[&["job", "create", "--hook", "notify"], &answers[..]].concat());
    assert_eq!(code, 0, "{complaints}");
    let yaml = project.read("near/job.yaml");
    for expected in ["RANGE_START: \"{{.DSTART}}\"", "TABLE: near", "WHOM: you@x", "SINCE: \"{{.DSTART}}\""] {
        assert!(yaml.contains(expected), "{expected}: {yaml}");
    }
    project.write("near/assets/query.txt", "select all from neo.raw\n");
    let (code, said, complaints) = project.gossamer(&["job", "check", "near"]);
    assert_eq!(code, 0, "{said}{complaints}");
    project.write("optimus.yaml", "project: { name: sky }");
    let (_, said, _) = project.gossamer(&["job", "check", "near"]);
    assert!(said.contains("writes neo.near\nneeds raw (intra), which writes neo.raw\n"), "{said}");

    // Both ask for their context over gRPC, with Optimus's client.
    let run = ["job", "run", "near", "--drivers", "drivers.toml", "--scheduled-at", "2021-05-26T02:00:00Z"];
    let run = [&run[..], &["--manifest", "neo=context.json", "--manifest", "notify=context.json"]].concat();
    let (code, said, complaints) = project.gossamer(&run);
    assert_eq!(code, 0, "{said}{complaints}");
    for expected in [
        "job near of me@example.io, window 24h\n",
        "RANGE_END=2021-05-26T02:00:00Z\n",
        "neo-filter.txt: hazardous since 2021-05-25\n",
        "neo-told.txt: 24h0m0s 0s h 2021-05-26T02:00 env:EXECUTION_TIME env:DSTART env:DEND env:JOB_DESTINATION\n",
        "JOB_DESTINATION=neo.near\n",
        "TASK__RANGE_START=2021-05-25T02:00:00Z\n",
        "WHOM=you@x\n",
    ] {
        assert!(said.contains(expected), "{expected}{said}{complaints}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_finds_its_context_its_secret_and_its_host() {
    let Some(docker) = Daemon::docker().await else { return };
    let mesh = crate::core().await;
    let Some(()) = push_shell(&mesh) else { return };
    let script = "cat /tmp/key.json $JOB_DIR/in/q.sql /data/in/q.sql\n\
        busybox wget -q -O - --post-data '{\"scheduled_at\": \"2021-05-26T02:00:00Z\", \"instance_type\": \"TASK\"}' \
        http://$OPTIMUS_HOSTNAME/api/v1/project/$PROJECT/job/$JOB_NAME/instance | grep -o jobName\n\
        echo x > /tmp/key.json || echo protected";
    let plugin = json!({ "name": "t", "plugintype": "task", "image": "tools/sh:1", "secretpath": "/tmp/key.json",
        "entrypoint": { "script": script } });
    let socket = docker.socket();
    let project = Project::new(&[
        ("optimus-plugin-t.yaml", &plugin.to_string()),
        ("key.json", "s3cret\n"),
        ("j/job.yaml", &job("contained", "t", &[])),
        ("j/assets/q.sql", "select 1\n"),
        (
            "drivers.toml",
            &format!(
                "[container]\nsocket = {socket:?}\nregistry = {:?}\n[secrets]\n\"optimus-task-t\" = {{ file = \"key.json\" }}\n",
                mesh.registry()
            ),
        ),
    ]);
    let (code, said, complaints) = project.gossamer(&["job", "run", "j", "--drivers", "drivers.toml"]);
    assert_eq!((code, said.as_str()), (0, "s3cretselect 1\nselect 1\njobName\nprotected\n"), "{complaints}");
}

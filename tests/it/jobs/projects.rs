//! Projects as the users of Optimus keep them today.

use serde_json::json;

use super::{Project, job, plugin};

const AT: &str = "--scheduled-at 2024-05-01T02:00:00Z";

/// `job.yaml` with more keys, which replace those that it has.
fn job_with(name: &str, more: serde_json::Value) -> String {
    let mut job: serde_json::Value = serde_json::from_str(&job(name, "show", &[])).unwrap();
    job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    job.to_string()
}

#[test]
fn a_job_inherits_from_its_directories_and_its_namespace() {
    let project = Project::new(&[
        (
            "optimus.yaml",
            "project: {name: team, config: {zone: eu, python: 3.10}, preset_path: presets.yaml}",
        ),
        (
            "presets.yaml",
            "presets: {Yesterday: {description: x, window: {size: 1d, location: Asia/Jakarta}}}",
        ),
        ("sales/.optimus.yaml", "namespace: {name: sales, config: {zone: us}, job: {path: jobs}}"),
        (
            "this.yaml",
            "version: 2\nowner: somebody\nschedule: {start_date: 2020-01-01, interval: 0/15 2 * * *}\nhooks: [{name: after, config: {A: far, B: far}}]",
        ),
        (
            "sales/this.yaml",
            "\u{feff}task:\r\n  name: show\r\n  config: {PROJECT: warehouse, V: 1.10}\r\n  window: {size: 1M, truncate_to: M}\r\n",
        ),
        (
            "sales/jobs/load/job.yaml",
            "name: load\ntask: {config: {WHERE: '{{.proj.ZONE}} {{.GLOBAL__PYTHON}}'}, window: {sise: 1h}}\nhooks: [{name: after, config: {A: '{{.task.V}}'}}]",
        ),
        ("sales/jobs/load/assets/sql/q.sql", "{{ .inst.DSTART | Date }}\n"),
        ("daily/job.yaml", "name: daily\nversion: 3\ntask: {name: dates, window: {preset: yesterday}}"),
        (
            "optimus-plugin-show.yaml",
            &plugin("show", "task", "echo $PROJECT $V $WHERE $DEND; cat $JOB_DIR/in/sql/q.sql"),
        ),
        ("optimus-plugin-dates.yaml", &plugin("dates", "task", "echo $START_DATE $DEND")),
        ("optimus-plugin-after.yaml", &plugin("after", "hook post", "echo $A $B $PROJECT")),
    ]);
    std::fs::write(project.0.path().join("sales/jobs/load/assets/.DS_Store"), b"\0\0\xff\xfe").unwrap();
    let output = "warehouse 1.10 us 3.10 2024-05-01T00:00:00Z\n2024-04-01\n1.10 far team\n";
    for job in ["load", "sales/jobs/load"] {
        project.says(
            &format!("gossamer job run {job} {AT}"),
            0,
            &[output, "task.window.sise: is not known", ".DS_Store: is left out"],
        );
    }
    project.says(&format!("gossamer job run daily {AT}"), 0, &["2024-04-30 2024-05-01T00:00:00+07:00\n"]);
}

#[test]
fn secrets_reach_the_step_and_neither_the_runtime_nor_what_is_kept() {
    let ask = r#"echo "$KEY $(cat $JOB_DIR/in/login)"; cat $JOB_DIR/in/.secret; grep -c KEY $JOB_DIR/in/.env
        OPTIMUS_ADMIN_ENABLED=1 $PROGRAM admin build instance $JOB_NAME --project $PROJECT --output-dir $GOSSAMER_ALLOC_DIR --type task --name show --scheduled-at $SCHEDULED_AT --host $OPTIMUS_HOST"#;
    let config = json!({ "KEY": "{{ .secret.API_KEY | upper }}", "PROGRAM": crate::PROGRAMS.gossamer, "PROJECT": "other" });
    let project = Project::new(&[
        ("optimus-plugin-show.yaml", &plugin("show", "task", ask)),
        ("j/job.yaml", &job_with("hidden", json!({ "task": { "name": "show", "config": config } }))),
        ("j/assets/login", r#"{{ index .secret "db-password" }}+{{ .task.KEY }}"#),
        ("drivers.toml", "[secrets]\nAPI_KEY = { file = 'key' }\ndb-password = { file = 'key' }"),
        ("key", "s3cret\n"),
    ]);
    project.says("gossamer job check j", 0, &["is valid"]);
    project.says("gossamer job run j", 7, &["\"API_KEY\" is not configured"]);
    project.says(
        "gossamer job run j --drivers drivers.toml --directory run",
        0,
        &["S3CRET s3cret+S3CRET\nKEY='S3CRET'\n0\n"],
    );
    assert!(project.read("run/alloc/in/.env").contains("DSTART"));
    assert_eq!(project.sh("grep -ril s3cret run"), (1, String::new()));
    assert!(project.read("run/0-show.log").starts_with("*** ***+***\nKEY='***'\n"));
}

#[test]
fn a_job_keeps_to_its_dates_and_its_retries() {
    let dates = |start: &str, end: &str| json!({ "schedule": { "start_date": start, "end_date": end, "interval": "@midnight" } });
    let retry =
        json!({ "behavior": { "retry": { "count": 2, "delay": "10ms", "exponential_backoff": true } } });
    let project = Project::new(&[
        ("optimus-plugin-show.yaml", &plugin("show", "task", "echo RAN; exit 3")),
        ("ended/job.yaml", &job_with("ended", dates("2020-01-01", "2020-02-01"))),
        ("early/job.yaml", &job_with("early", dates("2990-01-01", ""))),
        ("again/job.yaml", &job_with("again", retry)),
    ]);
    project.says(
        "gossamer job run ended; gossamer job run early --output json",
        0,
        &["ended is not due", "\"not_due\""],
    );
    project.says(&format!("gossamer job run ended {AT}"), 7, &["not at 2024-05-01", "RAN"]);
    let (code, said) = project.sh("gossamer job run again");
    assert_eq!((code, said.matches("RAN").count()), (7, 3), "{said}");
}

#[test]
fn a_check_finds_broken_templates_unknown_versions_and_names_that_are_taken() {
    let versioned = "version: 2\nname: show\ndestination_urn_template: 'bq://<TABLE>'\nplugin_versions:\n  default: {image: x, tag: 1.10, entrypoint: {script: run}}\n  3.10: {tag: old}";
    let task =
        |version: &str, config| json!({ "task": { "name": "show", "version": version, "config": config } });
    let project = Project::new(&[
        ("optimus.yaml", "project: {name: team}"),
        ("optimus-plugin-show.yaml", versioned),
        ("good/job.yaml", &job_with("good", task("3.10", json!({ "TABLE": "t" })))),
        ("bad/job.yaml", &job_with("twice", task("3.1", json!({ "FROM": "{{.DSTART" })))),
        ("same/job.yaml", &job_with("twice", json!({}))),
        ("same/assets/q.sql", "{{ .GLOBAL__ABSENT }}"),
    ]);
    project.says(
        "gossamer job check good; gossamer job plugins --output json",
        0,
        &["writes bq://t", "x:1.10"],
    );
    project.says(
        "gossamer job check bad",
        1,
        &["task.config.FROM", "no version \"3.1\"", "name: is also that of"],
    );
    project.says("gossamer job check same", 1, &["q.sql: there is no value called \"GLOBAL__ABSENT\""]);
    project.says("gossamer job run twice", 1, &["are both called twice"]);
}

//! Contexts of tasks and hooks.

use time::UtcDateTime;
use time::macros::utc_datetime;

use super::{Context, ContextError, Instance, Instances};
use crate::job::Job;
use crate::plugin::Kind;
use crate::project::ProjectFile;

const JOB: &str = r#"
version: 1
name: foo
owner: mee@mee
schedule: { start_date: "2000-11-11", interval: "@daily" }
task:
  name: bq
  config:
    BQ_VAL: "22"
    EXECT: "{{.EXECUTION_TIME}}"
    BUCKET: "{{.GLOBAL__bucket}}"
    DEND: overridden
  window: { size: 1h, truncate_to: d }
asset:
  query.sql: "select * from table WHERE event_timestamp > '{{.EXECUTION_TIME}}'\n"
hooks:
  - name: transporter
    config:
      INHERITED: "{{.TASK__BQ_VAL}}"
      FILTER: "event_timestamp >= '{{.DSTART}}' AND event_timestamp < '{{.DEND}}'"
  - name: broken
    config: { A: "{{ .TASK__NOTHING }}" }
"#;

const SCHEDULED: UtcDateTime = utc_datetime!(2020-11-11 00:00);
const NOW: UtcDateTime = utc_datetime!(2020-11-11 00:10:07.5);

fn context(kind: Kind, name: &str) -> Result<Context, ContextError> {
    let job = Job::from_yaml(JOB, []).unwrap().value;
    let project = ProjectFile::from_yaml("project: { name: p, config: { bucket: 'gs://b' } }").unwrap();
    let project = project.of_job("jobs".as_ref());
    let instance = Instance::new(&job, "table".to_owned(), SCHEDULED, NOW).unwrap();
    Context::new((&project, &job), (kind, &name.parse().unwrap()), &instance, &job.assets)
}

#[test]
fn a_task_gets_its_configuration_and_its_period() {
    let Context { envs, files } = context(Kind::Task, "bq").unwrap();
    let envs: Vec<_> = envs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(
        envs,
        [
            "BQ_VAL=22",
            "BUCKET=gs://b",
            "DEND=2020-11-11T00:00:00Z",
            "DSTART=2020-11-10T23:00:00Z",
            "EXECT=2020-11-11T00:10:07Z",
            "EXECUTION_TIME=2020-11-11T00:10:07Z",
            "JOB_DESTINATION=table",
        ]
    );
    assert_eq!(files["query.sql"], "select * from table WHERE event_timestamp > '2020-11-11T00:10:07Z'\n");
}

#[test]
fn a_hook_also_gets_the_configuration_of_its_task() {
    let envs = context(Kind::Hook, "transporter").unwrap().envs;
    assert_eq!((envs["INHERITED"].as_str(), envs["TASK__BQ_VAL"].as_str()), ("22", "22"));
    assert_eq!(
        envs["FILTER"],
        "event_timestamp >= '2020-11-10T23:00:00Z' AND event_timestamp < '2020-11-11T00:00:00Z'"
    );
    assert!(!envs.contains_key("BQ_VAL"));
}

#[test]
fn errors_name_the_hook_or_the_value() {
    assert_eq!(context(Kind::Hook, "x").unwrap_err().to_string(), "foo has no hook called x");
    assert_eq!(
        context(Kind::Hook, "broken").unwrap_err().to_string(),
        "hooks.broken.config.A: there is no value called \"TASK__NOTHING\""
    );
}

#[test]
fn hooks_see_the_instance_of_their_task() {
    let job = Job::from_yaml(JOB, []).unwrap().value;
    let at = |now| Instance::new(&job, String::new(), SCHEDULED, now).unwrap();
    let (first, second, third) =
        (at(NOW), at(utc_datetime!(2020-11-11 01:00)), at(utc_datetime!(2020-11-11 02:00)));
    let mut instances = Instances::default();
    assert_eq!(instances.register(Kind::Hook, first.clone()), first);
    assert_eq!(instances.register(Kind::Hook, second.clone()), first);
    assert_eq!(instances.register(Kind::Task, second.clone()), second);
    assert_eq!(instances.register(Kind::Hook, third), second);
}

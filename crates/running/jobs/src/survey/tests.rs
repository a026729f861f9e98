//! Surveys with prepared answers.

use std::collections::BTreeSet;

use time::macros::date;

use super::{NoAnswer, Respondent, SurveyError, Topic, ask};
use crate::job::Job;
use crate::plugin::{Plugins, Question};

/// Answers in turn, and keeps what it was asked.
struct Prepared {
    answers: Vec<&'static str>,
    asked: Vec<String>,
}

impl Respondent for Prepared {
    fn answer(
        &mut self,
        topic: Topic<'_>,
        question: &Question,
        complaint: Option<&str>,
    ) -> Result<String, NoAnswer> {
        let topic = if topic == Topic::Job { "" } else { "plugin " };
        self.asked
            .push(format!("{topic}{} {}", question.name, complaint.unwrap_or_default()).trim().to_owned());
        if self.answers.is_empty() {
            return Err(NoAnswer("gone home".to_owned()));
        }
        Ok(self.answers.remove(0).to_owned())
    }
}

const TASK: &str = "
name: neo
plugintype: task
image: x
questions:
  - { name: Start, prompt: Date range start, required: true }
  - name: Store
    multiselect: [log, table]
    default: log
    subquestions: [{ ifvalue: table, questions: [{ name: Table }, { name: Mode }] }]
  - { name: End }
defaultassets: [{ name: query.sql, value: select 1 }]
";

const HOOK: &str = "
name: notify
plugintype: hook
hooktype: post
image: x
questions: [{ name: Whom }]
";

async fn survey(answers: &[&'static str]) -> (Result<Job, SurveyError>, Vec<String>) {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [("neo", TASK), ("notify", HOOK)] {
        std::fs::write(directory.path().join(format!("optimus-plugin-{name}.yaml")), text).unwrap();
    }
    let plugins = Plugins::find(&[directory.path().to_owned()], []);
    let mut respondent = Prepared { answers: answers.to_vec(), asked: Vec::new() };
    let taken = BTreeSet::from(["taken".to_owned()]);
    let hooks = ["notify".parse().unwrap()];
    let job = ask(&plugins, &hooks, &taken, date!(2021 - 05 - 25), &mut respondent).await;
    (job, respondent.asked)
}

#[tokio::test]
async fn a_survey_asks_until_all_answers_are_valid() {
    let answers = [
        "taken",
        "is_last_day_on_earth",
        "me@example.io",
        "neo",
        "",
        "never",
        "",
        "monthly", // the job
        "",
        "{{.DSTART}}",
        "table",
        "t",
        "append",
        "{{.DEND}}", // its task
        "you",       // and its hook
    ];
    let (job, asked) = survey(&answers).await;
    let job = job.unwrap();
    assert_eq!(asked[1], "name there is already a job called taken");
    assert!(asked[6].starts_with("interval \"never\" is not an interval"), "{asked:?}");
    assert_eq!(
        asked[8..],
        [
            "plugin Start",
            "plugin Start an answer is required",
            "plugin Store",
            "plugin Table",
            "plugin Mode",
            "plugin End",
            "plugin Whom",
        ]
    );
    let yaml = job.to_yaml();
    let expected = r#"version: 1
name: is_last_day_on_earth
owner: me@example.io
schedule:
  start_date: "2021-05-25"
  interval: "0 2 * * *"
behavior:
  depends_on_past: false
  catch_up: false
task:
  name: neo
  config:
    Start: "{{.DSTART}}"
    Store: table
    Table: t
    Mode: append
    End: "{{.DEND}}"
  window:
    size: "720h"
    offset: "0"
    truncate_to: M
labels:
  orchestrator: optimus
hooks:
  - name: notify
    config:
      Whom: you
"#;
    assert_eq!(yaml, expected);
    assert_eq!(job.assets.iter().collect::<Vec<_>>(), [("query.sql", "select 1")]);
}

#[tokio::test]
async fn a_survey_ends_when_nobody_answers() {
    let (job, _) = survey(&["some_job"]).await;
    assert_eq!(job.unwrap_err().to_string(), "gone home");
}

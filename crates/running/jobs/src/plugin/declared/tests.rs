//! Plugin files as their authors write them.

use super::Declared;
use crate::plugin::{Answer, Phase, Role};

const PREDATOR: &str = r#"
name: predator
description: Profiles and audits the data
plugintype: hook
hooktype: post
dependson: [transporter]
pluginversion: 0.1.0
apiversion: [v1beta1]
image: example.io/predator:latest
entrypoint:
  script: |
    set -e
    if true; then
      predator
    fi
secretpath: /tmp/auth.json
questions:
  - name: AUDIT
    prompt: Audit?
    multiselect: ["yes", "no"]
    subquestions:
      - ifvalue: "yes"
        questions:
          - { name: TIME, prompt: When?, regexp: "^[0-9]+$", validationerror: a number, minlength: 1 }
defaultconfig:
  - { name: SUB_COMMAND, value: profile }
  - { name: AUDIT, value: overridden }
manifest:
  retry_attempts: 3
"#;

#[test]
fn a_plugin_file_is_read_completely() {
    let plugin = Declared::from_yaml(PREDATOR).unwrap();
    let schema = plugin.schema();
    assert_eq!(schema.role, Role::Hook { phase: Phase::Post, depends_on: vec!["transporter".to_owned()] });
    let command = schema.command.as_ref().unwrap();
    assert_eq!(command[..2], ["/bin/sh", "-c"]);
    assert!(command[2].contains("then\n"), "lines of a script stay lines");
    assert_eq!(schema.manifest.as_ref().unwrap().retry_attempts, 3);
    let question = &plugin.questions()[0];
    assert_eq!(question.sub_questions[0].questions[0].rules.complaint("soon").unwrap(), "a number");
    let config = plugin.default_config(&[Answer { question: question.clone(), value: "no".to_owned() }]);
    let config: Vec<_> = config.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(config, ["AUDIT=no", "SUB_COMMAND=profile"]);
}

#[test]
fn problems_of_a_plugin_file_name_their_paths() {
    let table = [
        ("description:", "descripton:", "descripton: is not known"),
        ("plugintype: hook", "plugintype: sensor", "plugintype: \"sensor\" is neither"),
        ("hooktype: post\n", "", "hooktype: is missing"),
        ("image: example.io/predator:latest\n", "", "image: is missing"),
        ("regexp: \"^[0-9]+$\"", "regexp: \"[\"", "questions[0].subquestions[0].questions[0].regexp"),
        ("retry_attempts: 3", "retry_attempts: -3", "manifest.retry_attempts"),
        ("retry_attempts: 3", "retries: 3", "manifest.retries: is not known"),
    ];
    for (old, new, expected) in table {
        let problems = Declared::from_yaml(&PREDATOR.replacen(old, new, 1)).unwrap_err().to_string();
        assert!(problems.contains(expected), "{new}: {problems}");
    }
}

#[test]
fn a_plugin_may_run_a_command_of_this_machine() {
    let yaml = "name: neo\nplugintype: task\nmanifest: { command: [python3, main.py] }\n";
    assert!(Declared::from_yaml(yaml).unwrap().schema().manifest.is_some());
}

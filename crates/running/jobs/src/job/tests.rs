//! Specifications that are read, refused and written.

use super::{Amounts, DependencyKind, Job, Spec};
use crate::project::{self, Project};

const NEO: &str = r#"
version: 1
name: is_last_day_on_earth
owner: kush.sharma@example.io
schedule:
  start_date: "2021-05-25"
  interval: 0 2 * * *
behavior:
  depends_on_past: false
  catch_up: true
task:
  name: neo
  config:
    RANGE_START: "{{.DSTART}}"
    RANGE_END: "{{.DEND}}"
    LIMIT: 10
    ANYTHING: true
  window:
    size: 24h
    offset: "0"
    truncate_to: h
labels:
  orchestrator: optimus
dependencies:
  - job: telescope
  - job: other/weather
    type: inter
hooks:
  - name: notify
    config:
      WHOM: "it's \"them\"\nall"
"#;

fn read(yaml: &str) -> Result<Job, String> {
    Job::from_yaml(yaml, []).map(|checked| checked.value).map_err(|invalid| invalid.to_string())
}

#[test]
fn a_job_is_read_with_its_order_and_defaults() {
    let job = read(NEO).unwrap();
    let config: Vec<_> = job.task.config.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(config, ["RANGE_START={{.DSTART}}", "RANGE_END={{.DEND}}", "LIMIT=10", "ANYTHING=true"]);
    assert_eq!(job.dependencies[0].kind, DependencyKind::Intra);
    let short = NEO.replace("  window:\n    size: 24h\n    offset: \"0\"\n    truncate_to: h\n", "");
    let window = read(&short).unwrap().window;
    assert_eq!(
        [window.size.to_string(), window.offset.to_string(), window.truncate_to.to_string()],
        ["24h", "0", "d"]
    );
}

#[test]
fn a_written_job_is_read_as_the_same() {
    let mut job = read(NEO).unwrap();
    let nasty =
        ["", "null", "No", "1.10", "007", "a: b", "- x", "#", "{{ .X }}", "tab\t", "ä\u{1F980}\u{7}", " "];
    job.task.config = nasty.iter().map(|text| (format!("K{text}"), (*text).to_owned())).collect();
    job.description = "two\nlines".to_owned();
    assert_eq!(read(&job.to_yaml()), Ok(job.clone()), "{}", job.to_yaml());
    job.dependencies.clear();
    job.hooks.clear();
    job.labels.clear();
    job.task.config.clear();
    assert_eq!(read(&job.to_yaml()), Ok(job.clone()), "{}", job.to_yaml());
}

#[test]
fn problems_name_their_paths() {
    let table = [
        ("version: 1", "version: 2", "version: version 2 is not known"),
        ("name: is_last_day_on_earth", "name: a/b", "name: \"a/b\" is not the name of a job"),
        ("0 2 * * *", "sometimes", "schedule.interval: \"sometimes\" is not an interval"),
        ("2021-05-25", "25.5.2021", "schedule.start_date: \"25.5.2021\" is not a date"),
        ("LIMIT: 10", "LIMIT: [10]", "task.config.LIMIT: must be a string, not a list"),
        ("size: 24h", "size: 1d", "task.window.size: \"1d\" is not a length of time"),
        ("truncate_to: h", "truncate_to: y", "task.window.truncate_to: \"y\" is none of"),
        ("type: inter", "type: outer", "dependencies[1].type: \"outer\" is none of"),
        ("  - name: notify", "  - nom: notify", "hooks[0].name: is missing"),
        ("catch_up: true", "catch_up: 1", "behavior.catch_up: must be true or false"),
        ("task:", "tusk:", "task: is missing"),
    ];
    for (old, new, expected) in table {
        let changed = NEO.replacen(old, new, 1);
        assert_ne!(changed, NEO, "{old}");
        let problems = read(&changed).unwrap_err();
        assert!(problems.contains(expected), "{new}: {problems}");
    }
    assert!(read("- 1").unwrap_err().contains("must be an object"));
    assert!(read("a: [").unwrap_err().contains("invalid YAML"));
}

#[test]
fn unknown_keys_are_warnings() {
    let checked = Job::from_yaml(&NEO.replace("task:\n", "task:\n  nmae: x\n"), []).unwrap();
    assert_eq!(checked.warnings[0].path, "task.nmae");
}

#[test]
fn assets_are_in_the_specification_or_beside_it_but_not_in_both() {
    let yaml = format!("{NEO}asset:\n  query.sql: select 1\n");
    let beside = |name: &str| [(name.to_owned(), "select 2".to_owned())];
    let job = Job::from_yaml(&yaml, beside("other.sql")).unwrap().value;
    assert_eq!(job.assets.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["other.sql", "query.sql"]);
    let twice = Job::from_yaml(&yaml, beside("query.sql")).unwrap_err().to_string();
    assert_eq!(twice, "asset: there are two assets called \"query.sql\"");
}

/// A job with these keys below a `this.yaml` with those, and the paths of its warnings.
fn inheriting(own: &str, defaults: &str) -> (Spec, Vec<String>) {
    let base = "{version: 3, owner: somebody, task: {name: t}, schedule: {start_date: 2020-01-01, interval: '@daily'}}";
    let presets = project::presets("presets: {Week: {window: {size: 1w, offset: ''}}}").unwrap();
    let texts = [&format!("{{name: job, {own}}}"), &format!("{{{defaults}}}"), base];
    let spec = Spec::with_presets(&texts, [], (&Project::unnamed(), &presets)).unwrap();
    (spec.value, spec.warnings.into_iter().map(|warning| warning.path).collect())
}

#[test]
fn limits_and_metadata_are_inherited_key_by_key() {
    let (spec, warnings) = inheriting(
        "behavior: {concurrency: 2, timeout: ''}, metadata: {resource: {request: {cpu: 0.25}}}",
        "behavior: {concurrency: 9, timeout: 1h30m}, schedule: {timezone: Asia/Tokyo}, metadata: \
         {resource: {request: {cpu: 1, memory: 1Gi}}, kubernetes: {service_account: loader}}",
    );
    assert_eq!(warnings, [""; 0]);
    assert_eq!((spec.concurrency.unwrap().get(), spec.timeout.unwrap().as_secs()), (2, 5400));
    assert_eq!(spec.resources.request, Amounts { cpu_millis: Some(250), memory_bytes: Some(1 << 30) });
    assert_eq!(spec.service_account.unwrap(), "loader");
    assert_eq!(spec.job.schedule.interval.to_string(), "CRON_TZ=Asia/Tokyo @daily");
}

#[test]
fn a_bad_value_of_a_key_that_was_ignored_is_a_warning() {
    for (own, path) in [
        ("behavior: {concurrency: 0}", "behavior.concurrency"),
        ("behavior: {timeout: 0}", "behavior.timeout"),
        ("behavior: {timeout: 30M}", "behavior.timeout"),
        ("schedule: {timezone: Berlin}", "schedule.timezone"),
        ("metadata: [1]", "metadata"),
        ("metadata: {resource: {limit: {memory: 512m}}}", "metadata.resource.limit.memory"),
        ("metadata: {kubernetes: {service_account: a/b}}", "metadata.kubernetes.service_account"),
        ("task: {window: {truncate_to: x}}", "task.window.truncate_to"),
    ] {
        assert_eq!(inheriting(own, ""), (inheriting("", "").0, vec![path.to_owned()]));
    }
}

#[test]
fn a_preset_overrules_the_other_keys_of_a_window() {
    for (own, defaults, days, warned) in [
        ("size: 2d", "preset: week", 7, 2),
        ("preset: '@WEEK'", "size: 2d", 7, 0),
        ("size: ''", "preset: week", 7, 1),
    ] {
        let [own, defaults] = [own, defaults].map(|window| format!("task: {{window: {{{window}}}}}"));
        let (spec, warnings) = inheriting(&own, &defaults);
        let period = spec.period(spec.job.schedule.start()).unwrap();
        assert_eq!(((period.end - period.start).whole_days(), warnings.len()), (days, warned), "{own}");
    }
}

#[test]
fn a_missing_truncation_is_a_warning_where_it_matters() {
    for (interval, expected) in [("@hourly", "task.window.truncate_to"), ("@weekly", "")] {
        let schedule = format!("schedule: {{interval: '{interval}'}}");
        assert_eq!(inheriting("version: 1, task: {window: {size: 1h}}", &schedule).1.concat(), expected);
    }
}

#[test]
fn a_dependency_may_be_given_twice() {
    assert_eq!(read(&NEO.replace("other/weather", "telescope")).unwrap().dependencies.len(), 2);
}

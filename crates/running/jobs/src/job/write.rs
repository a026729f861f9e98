//! Writes `job.yaml` as people would.

use std::fmt::Write as _;

use super::{Behavior, Dependency, Job, Schedule, Unit, VERSION, format_date};
use crate::window::Window;

pub(super) fn job(job: &Job) -> String {
    let Behavior { depends_on_past, catch_up } = job.behavior;
    with_behavior(job, &[("depends_on_past", depends_on_past), ("catch_up", catch_up)])
}

/// For a job that has never run, and so cannot rely on its hooks getting the task's secrets.
pub(crate) fn new_job(job: &Job) -> String {
    let Behavior { depends_on_past, catch_up } = job.behavior;
    let mut behavior = vec![("depends_on_past", depends_on_past), ("hooks_get_task_secrets", false)];
    behavior.extend(catch_up.then_some(("catch_up", true)));
    with_behavior(job, &behavior)
}

fn with_behavior(job: &Job, behavior: &[(&str, bool)]) -> String {
    let Job {
        name,
        owner,
        description,
        schedule,
        behavior: _,
        task,
        window,
        assets: _,
        labels,
        dependencies,
        hooks,
    } = job;
    let Schedule { start_date, end_date, interval } = schedule;
    let Window { size, offset, truncate_to } = window;
    let mut yaml = Yaml(String::new());
    yaml.line(0, "version", VERSION);
    yaml.text(0, "name", name);
    yaml.text(0, "owner", owner);
    if !description.is_empty() {
        yaml.text(0, "description", description);
    }
    yaml.begin(0, "schedule");
    yaml.text(1, "start_date", format_date(*start_date));
    if let Some(end_date) = end_date {
        yaml.text(1, "end_date", format_date(*end_date));
    }
    yaml.text(1, "interval", interval);
    yaml.begin(0, "behavior");
    behavior.iter().for_each(|(key, value)| yaml.line(1, key, value));
    yaml.begin(0, "task");
    yaml.text(1, "name", &task.name);
    yaml.pairs(1, "config", &task.config);
    yaml.begin(1, "window");
    yaml.text(2, "size", size);
    yaml.text(2, "offset", offset);
    yaml.text(2, "truncate_to", truncate_to);
    yaml.pairs(0, "labels", labels);
    yaml.list(0, "dependencies", dependencies, |yaml, Dependency { job, kind }| {
        yaml.text(2, "job", job);
        yaml.text(2, "type", kind);
    });
    yaml.list(0, "hooks", hooks, |yaml, Unit { name, config }| {
        yaml.text(2, "name", name);
        yaml.pairs(2, "config", config);
    });
    yaml.0
}

struct Yaml(String);

impl Yaml {
    fn line(&mut self, depth: usize, key: &str, value: impl std::fmt::Display) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "{}{}: {value}", "  ".repeat(depth), scalar(key));
    }

    fn begin(&mut self, depth: usize, key: &str) {
        let _ = writeln!(self.0, "{}{}:", "  ".repeat(depth), scalar(key));
    }

    fn text(&mut self, depth: usize, key: &str, value: impl ToString) {
        self.line(depth, key, scalar(&value.to_string()));
    }

    fn pairs(&mut self, depth: usize, key: &str, pairs: &[(String, String)]) {
        if !pairs.is_empty() {
            self.begin(depth, key);
            pairs.iter().for_each(|(name, value)| self.text(depth + 1, name, value));
        }
    }

    /// Writes a list of objects, whose first key gets the dash.
    fn list<T>(&mut self, depth: usize, key: &str, items: &[T], write: impl Fn(&mut Self, &T)) {
        if items.is_empty() {
            return;
        }
        self.begin(depth, key);
        for item in items {
            let mut object = Self(String::new());
            write(&mut object, item);
            let indent = "  ".repeat(depth + 2);
            let object = object.0.strip_prefix(&indent).unwrap_or(&object.0);
            let _ = write!(self.0, "{}- {object}", "  ".repeat(depth + 1));
        }
    }
}

/// Returns `text` as it is if every reader of YAML takes it for this string, or else in quotes, with the escapes of
/// JSON, which are valid in YAML.
fn scalar(text: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./@".contains(letter);
    let is_word = text.starts_with(|letter: char| letter.is_ascii_alphabetic()) && text.chars().all(plain);
    let means_more = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"]
        .iter()
        .any(|word| text.eq_ignore_ascii_case(word));
    if is_word && !means_more { text.to_owned() } else { serde_json::Value::from(text).to_string() }
}

//! Reads `job.yaml`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossamer_drivers::manifest::document::{Fields, Node, Place};
use time::{Date, UtcDateTime};

use super::{Behavior, Dependency, Job, Retry, Schedule, Spec, Trigger, Unit, check_owner, parse_date};
use crate::assets::Assets;
use crate::document::{boolean, list, pairs, text, warn, word, word_unless_empty};
use crate::plugin::Kind;
use crate::project::Project;
use crate::window::{Calendar, Span, Window};

/// As for manifests.
const RETRIES_MAX: u32 = 1000;

/// A task or hook, and the version of its plugin.
type Versioned = (Unit, Option<String>);

/// The window of version 1, and what replaces it.
type Windows = (Window, Option<Calendar>);

pub(super) fn spec(
    place: Place<'_>,
    node: Node,
    files: impl IntoIterator<Item = (String, String)>,
    (project, presets): (&Project, &BTreeMap<String, Calendar>),
) -> Option<Spec> {
    let mut fields = place.fields(node)?;
    // Each key is read even if another was wrong, so that all problems are reported at once.
    let version = fields.required("version", version);
    let name = fields.required("name", word);
    let owner = fields.required("owner", owner);
    let description = fields.optional("description", text).unwrap_or_default();
    let (on, schedule, has_schedule) = starts(&mut fields);
    let (behavior, retry) = fields.optional("behavior", behavior).unwrap_or_default();
    let task = fields.required("task", |place, node| task(place, node, version.unwrap_or(1), presets));
    let inline = fields.optional("asset", pairs).unwrap_or_default();
    let assets = fields.place("asset").hear(Assets::collect(inline.into_iter().chain(files)));
    let labels = fields.optional("labels", pairs).unwrap_or_default();
    let dependencies =
        fields.optional("dependencies", |place, node| list(place, node, dependency)).unwrap_or_default();
    if let Some(job) = repeated(dependencies.iter().map(|dependency| dependency.job.as_str())) {
        fields.place("dependencies").wrong(format!("{job} is given twice"));
    }
    let hooks = fields.optional("hooks", |place, node| list(place, node, hook)).unwrap_or_default();
    if let Some(hook) = repeated(hooks.iter().map(|(hook, _)| hook.name.as_str())) {
        fields.place("hooks").wrong(format!("{hook} is given twice, but runs once in a job"));
    }
    fields.end();
    let (task, (window, calendar)) = task?;
    let units = hooks.iter().map(|hook| (Kind::Hook, hook)).chain([(Kind::Task, &task)]);
    let plugin_versions = units
        .filter_map(|(kind, (unit, version))| Some(((kind, unit.name.clone()), version.clone()?)))
        .collect();
    let job = Job {
        name: name?,
        owner: owner?,
        description,
        schedule: schedule?,
        behavior,
        task: task.0,
        window,
        assets: assets?,
        labels,
        dependencies,
        hooks: hooks.into_iter().map(|(hook, _)| hook).collect(),
    };
    Some(Spec {
        job,
        project: project.clone(),
        version: version?,
        retry,
        plugin_versions,
        on,
        has_schedule,
        window: calendar,
    })
}

/// `on`, `schedule`, and whether that was written.
fn starts(fields: &mut Fields<'_>) -> (Option<Trigger>, Option<Schedule>, bool) {
    let Some(on) = fields.optional("on", |place, node| Some(Trigger::read(place, node))) else {
        return (None, fields.required("schedule", schedule), true);
    };
    let daily = || {
        Some(Schedule {
            start_date: UtcDateTime::UNIX_EPOCH.date(),
            end_date: None,
            interval: "@daily".parse().ok()?,
        })
    };
    let written = fields.optional("schedule", schedule);
    let has_schedule = written.is_some();
    (on, written.or_else(daily), has_schedule)
}

fn version(mut place: Place<'_>, node: Node) -> Option<u8> {
    let version = place.hear(node.scalar())?;
    let known = version.parse().ok().filter(|version| (1..=3).contains(version));
    place.hear(known.ok_or(format!("version {version} is not known; there are 1, 2 and 3")))
}

fn owner(mut place: Place<'_>, node: Node) -> Option<String> {
    let owner = place.hear(node.scalar())?;
    place.hear(check_owner(&owner))?;
    Some(owner)
}

fn schedule(place: Place<'_>, node: Node) -> Option<Schedule> {
    let mut fields = place.fields(node)?;
    let start_date = fields.required("start_date", date);
    let end_date = fields.optional("end_date", date_unless_empty).flatten();
    let interval = fields.required("interval", word);
    if let (Some(start), Some(end)) = (start_date, end_date)
        && end < start
    {
        fields.place("end_date").wrong("is before the start date");
    }
    fields.end();
    Some(Schedule { start_date: start_date?, end_date, interval: interval? })
}

fn date(mut place: Place<'_>, node: Node) -> Option<Date> {
    let text = place.hear(node.scalar())?;
    place.hear(parse_date(&text))
}

fn date_unless_empty(place: Place<'_>, node: Node) -> Option<Option<Date>> {
    if node == Node::Text(String::new()) { Some(None) } else { date(place, node).map(Some) }
}

fn behavior(place: Place<'_>, node: Node) -> Option<(Behavior, Retry)> {
    let mut fields = place.fields(node)?;
    let behavior = Behavior {
        depends_on_past: fields.optional("depends_on_past", boolean).unwrap_or_default(),
        catch_up: fields.optional("catch_up", boolean).unwrap_or_default(),
    };
    let retry = fields.optional("retry", retry).unwrap_or_default();
    fields.end();
    Some((behavior, retry))
}

fn retry(place: Place<'_>, node: Node) -> Option<Retry> {
    let mut fields = place.fields(node)?;
    let retry = Retry {
        count: fields.optional("count", word).unwrap_or_default(),
        delay: fields.optional("delay", delay).unwrap_or_default(),
        exponential_backoff: fields.optional("exponential_backoff", boolean).unwrap_or_default(),
    };
    if retry.count > RETRIES_MAX {
        fields.place("count").wrong(format!("exceeds the maximum of {RETRIES_MAX}"));
    }
    fields.end();
    Some(retry)
}

fn delay(mut place: Place<'_>, node: Node) -> Option<Duration> {
    let text = place.hear(node.scalar()).filter(|text| !text.is_empty())?;
    let span: Span = place.hear(text.parse())?;
    place.hear(span.duration().try_into().map_err(|_| "cannot be negative"))
}

fn task(
    place: Place<'_>,
    node: Node,
    version: u8,
    presets: &BTreeMap<String, Calendar>,
) -> Option<(Versioned, Windows)> {
    let mut fields = place.fields(node)?;
    let unit = unit(&mut fields);
    let written = fields.optional("window", |_, node| Some(node)).unwrap_or(Node::Object(Vec::new()));
    let windows = window(fields.place("window"), written, version, presets);
    fields.end();
    unit.zip(windows)
}

fn window(
    place: Place<'_>,
    node: Node,
    version: u8,
    presets: &BTreeMap<String, Calendar>,
) -> Option<Windows> {
    let (mut fields, mut window) = (place.fields(node)?, Window::default());
    let calendar = match (fields.optional("preset", word_unless_empty::<String>), version) {
        (Some(name), _) => {
            let unknown = || format!("the project's preset_path has no {name:?}");
            Some(
                fields
                    .place("preset")
                    .hear(presets.get(&name.to_lowercase()).cloned().ok_or_else(unknown))?,
            )
        }
        (None, 1) => {
            window.size = fields.optional("size", word_unless_empty).unwrap_or(window.size);
            window.offset = fields.optional("offset", word_unless_empty).unwrap_or(window.offset);
            window.truncate_to =
                fields.optional("truncate_to", word_unless_empty).unwrap_or(window.truncate_to);
            None
        }
        (None, 2) => Some(Calendar::second_version(&mut fields)),
        (None, _) => Some(Calendar::third_version(&mut fields)),
    };
    fields.end();
    Some((window, calendar))
}

fn dependency(mut place: Place<'_>, node: Node) -> Option<Dependency> {
    if matches!(&node, Node::Object(entries) if entries.iter().any(|(key, node)| key == "http" && *node != Node::Null))
    {
        warn(&mut place, "has no effect: no run waits for a URL");
        return None;
    }
    let mut fields = place.fields(node)?;
    let job = fields.required("job", text);
    let kind = fields.optional("type", word_unless_empty).unwrap_or_default();
    fields.optional("http", |_, _| None::<()>);
    fields.end();
    Some(Dependency { job: job?, kind })
}

fn hook(place: Place<'_>, node: Node) -> Option<Versioned> {
    let mut fields = place.fields(node)?;
    let unit = unit(&mut fields);
    fields.end();
    unit
}

fn unit(fields: &mut Fields<'_>) -> Option<Versioned> {
    let name = fields.required("name", word);
    let config = fields.optional("config", pairs).unwrap_or_default();
    let version = fields.optional("version", word_unless_empty);
    Some((Unit { name: name?, config }, version))
}

fn repeated<'a>(names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut seen = BTreeSet::new();
    names.into_iter().find(|name| !seen.insert(*name))
}

//! Reads `job.yaml`.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;
use std::time::Duration;

use gossamer_drivers::manifest::document::{Fields, Node, Place};
use time::{Date, UtcDateTime};

use super::notify::Notify;
use super::{
    Behavior, Dependency, Job, Retry, Schedule, Spec, Trigger, Unit, check_owner, metadata, parse_date,
};
use crate::assets::Assets;
use crate::clock::Clock;
use crate::document::{
    boolean, concurrency, lenient, list, pairs, text, warn, without_empty, word, word_unless_empty,
};
use crate::interval::Interval;
use crate::plugin::Kind;
use crate::project::Project;
use crate::window::{Calendar, Span, Window, parse_duration};

/// As for manifests.
const RETRIES_MAX: u32 = 1000;

/// A task or hook, and the version of its plugin.
type Versioned = (Unit, Option<String>);

struct Windows {
    /// That of version 1.
    window: Window,
    is_untruncated: bool,
    /// Whether it has a size or an offset, but not even an empty `truncate_to`.
    omits_truncation: bool,
    /// What replaces it.
    calendar: Option<Calendar>,
}

#[derive(Default)]
struct Limits {
    concurrency: Option<NonZeroU16>,
    timeout: Option<Duration>,
    fail_hooks_timeout: Option<Duration>,
    hooks_get_task_secrets: Option<bool>,
}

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
    let (behavior, limits, retry, notify) = fields.optional("behavior", behavior).unwrap_or_default();
    let task = fields.required("task", |place, node| task(place, node, version.unwrap_or(1), presets));
    let inline = fields.optional("asset", pairs).unwrap_or_default();
    let assets = fields.place("asset").hear(Assets::collect(inline.into_iter().chain(files)));
    let labels = fields.optional("labels", pairs).unwrap_or_default();
    let dependencies =
        fields.optional("dependencies", |place, node| list(place, node, dependency)).unwrap_or_default();
    let hooks = fields.optional("hooks", |place, node| list(place, node, hook)).unwrap_or_default();
    if let Some(hook) = repeated(hooks.iter().map(|(hook, _)| hook.name.as_str())) {
        fields.place("hooks").wrong(format!("{hook} is given twice, but runs once in a job"));
    }
    let metadata = fields.optional("metadata", lenient(metadata::read)).unwrap_or_default();
    if let (Some(schedule), Some((_, windows))) = (&schedule, &task) {
        compare_zones(fields.place("task.window"), &schedule.interval, windows);
        compare_truncations(fields.place("task.window.truncate_to"), schedule, windows);
    }
    fields.end();
    let (task, Windows { window, is_untruncated, calendar, .. }) = task?;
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
        concurrency: limits.concurrency,
        project_concurrency: None,
        timeout: limits.timeout,
        fail_hooks_timeout: limits.fail_hooks_timeout,
        hooks_get_task_secrets: limits.hooks_get_task_secrets.unwrap_or(true),
        resources: metadata.resources,
        service_account: metadata.service_account,
        notify,
        window: calendar,
        is_untruncated,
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
    let interval = interval(&mut fields);
    if let (Some(start), Some(end)) = (start_date, end_date)
        && end < start
    {
        fields.place("end_date").wrong("is before the start date");
    }
    fields.end();
    Some(Schedule { start_date: start_date?, end_date, interval: interval? })
}

/// `interval` in `timezone`.
fn interval(fields: &mut Fields<'_>) -> Option<Interval> {
    let clock: Option<Clock> = fields.optional("timezone", lenient(word_unless_empty));
    let interval: Interval = fields.required("interval", word)?;
    let Some(clock) = clock else { return Some(interval) };
    let named = &interval.clock().name;
    if named.is_empty() {
        return Some(interval.with_clock(clock));
    }
    if *named != clock.name {
        warn(&mut fields.place("timezone"), &format!("has no effect: the interval is in {named}"));
    }
    Some(interval)
}

/// The default of version 1 is `d` here and in early Optimus, and none in later. That matters unless slots are at midnight.
fn compare_truncations(mut place: Place<'_>, schedule: &Schedule, windows: &Windows) {
    let interval = &schedule.interval;
    let mut slots =
        std::iter::successors(interval.next(schedule.start()), |slot| interval.next(*slot)).take(2);
    let is_midnight =
        |slot| interval.local_times(slot).is_some_and(|(local, _)| local == local.truncate_to_day());
    if windows.omits_truncation && windows.calendar.is_none() && !slots.all(is_midnight) {
        warn(&mut place, "is missing, so it is d, but later Optimus truncates nothing; write d or \"\"");
    }
}

fn compare_zones(mut place: Place<'_>, interval: &Interval, windows: &Windows) {
    if let Some(clock) = interval.window_clock()
        && let Some(location) = windows.calendar.as_ref().and_then(Calendar::location)
        && !clock.changes_with(location)
    {
        let reason = format!(
            "is in {} and the schedule in {}, so a window can be repeated or left out when clocks change; use one zone",
            location.name, clock.name
        );
        warn(&mut place, &reason);
    }
}

fn date(mut place: Place<'_>, node: Node) -> Option<Date> {
    let text = place.hear(node.scalar())?;
    place.hear(parse_date(&text))
}

fn date_unless_empty(place: Place<'_>, node: Node) -> Option<Option<Date>> {
    if node == Node::Text(String::new()) { Some(None) } else { date(place, node).map(Some) }
}

fn behavior(place: Place<'_>, node: Node) -> Option<(Behavior, Limits, Retry, Notify)> {
    let mut fields = place.fields(node)?;
    let behavior = Behavior {
        depends_on_past: fields.optional("depends_on_past", boolean).unwrap_or_default(),
        catch_up: fields.optional("catch_up", boolean).unwrap_or_default(),
    };
    let limits = Limits {
        concurrency: fields.optional("concurrency", lenient(concurrency)),
        timeout: fields.optional("timeout", lenient(timeout)),
        fail_hooks_timeout: fields.optional("fail_hooks_timeout", timeout),
        hooks_get_task_secrets: fields.optional("hooks_get_task_secrets", boolean),
    };
    let retry = fields.optional("retry", retry).unwrap_or_default();
    let notify = Notify::read(&mut fields);
    fields.end();
    Some((behavior, limits, retry, notify))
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

fn timeout(mut place: Place<'_>, node: Node) -> Option<Duration> {
    let text = place.hear(node.scalar()).filter(|text| !text.is_empty())?;
    let length = parse_duration(&text).filter(|length| length.whole_seconds() > 0);
    let invalid = || format!("{text:?} is not a second or more in the units h, m and s, such as 1h30m");
    place.hear(length.map(time::Duration::unsigned_abs).ok_or_else(invalid))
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
    let has = |key| matches!(&node, Node::Object(entries) if entries.iter().any(|(known, _)| known == key));
    let has_truncation = has("truncate_to");
    let omits_truncation = !has_truncation && (has("size") || has("offset"));
    let mut fields = place.fields(without_empty(node))?;
    let mut window = Window::default();
    let mut is_untruncated = false;
    let calendar = match (fields.optional("preset", word_unless_empty::<String>), version) {
        (Some(name), _) => {
            let key = name.to_lowercase();
            let preset = presets.get(&key).or_else(|| presets.get(key.strip_prefix('@')?));
            let unknown = || format!("the project's preset_path has no {name:?}");
            Some(fields.place("preset").hear(preset.cloned().ok_or_else(unknown))?)
        }
        (None, 1) => {
            window.size = fields.optional("size", word_unless_empty).unwrap_or(window.size);
            window.offset = fields.optional("offset", word_unless_empty).unwrap_or(window.offset);
            let truncation = fields.optional("truncate_to", |place, node| {
                if node == Node::Text("None".to_owned()) { None } else { word(place, node) }
            });
            is_untruncated = has_truncation && truncation.is_none();
            window.truncate_to = truncation.unwrap_or(window.truncate_to);
            None
        }
        (None, 2) => Some(Calendar::second_version(&mut fields)),
        (None, _) => Some(Calendar::third_version(&mut fields)),
    };
    fields.end();
    Some(Windows { window, is_untruncated, omits_truncation, calendar })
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

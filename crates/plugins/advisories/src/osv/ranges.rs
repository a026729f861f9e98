//! Reads the ranges of one entry of a record, also those that break the schema. Pure.

use gossamer_guards::Event;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{List, Specific};

#[derive(Deserialize)]
pub(super) struct Range {
    r#type: Option<String>,
    events: List<Map<String, Value>>,
}

#[derive(Default)]
pub(super) struct Ranges {
    pub(super) all: Vec<Vec<Event>>,
    /// Why they are not as they were written.
    pub(super) defect: Option<String>,
}

impl Ranges {
    pub(super) fn of(stated: Vec<Range>, of_database: &Specific, of_ecosystem: &Specific) -> Self {
        let mut ranges = Self::read(stated);
        let custom = Self::read(Vec::deserialize(&of_ecosystem.custom_ranges).unwrap_or_default());
        let is_everything = |range: &Vec<Event>| *range == [Event::Introduced("0".to_owned())];
        if !custom.all.is_empty() && ranges.all.iter().all(is_everything) {
            ranges = custom;
        }
        let end =
            match of_database.last_known_affected_version_range.as_str().and_then(|it| it.split_once(' ')) {
                Some(("<", version)) => Some(Event::Fixed(version.to_owned())),
                Some(("<=", version)) => Some(Event::LastAffected(version.to_owned())),
                Some(_) | None => None,
            };
        for open in ranges.all.iter_mut().filter(|range| range.len() == 1) {
            open.extend(end.clone());
        }
        ranges
    }

    fn read(stated: Vec<Range>) -> Self {
        let mut ranges = Self::default();
        // Registries know no commits.
        for range in stated.into_iter().filter(|range| range.r#type.as_deref() != Some("GIT")) {
            ranges.add(range);
        }
        ranges
    }

    fn add(&mut self, Range { r#type, events: stated }: Range) {
        let mut events = Vec::new();
        for (key, bound) in stated.into_iter().flatten().flatten() {
            let Some((event, bound)) = event(&key).zip(bound.as_str().filter(|bound| !bound.is_empty()))
            else {
                self.defect =
                    Some(format!("its event `{:.20}` cannot be read", key.escape_debug().to_string()));
                continue;
            };
            if r#type.as_deref() == Some("SEMVER") && !is_semantic(bound) {
                let bound = bound.escape_debug().to_string();
                let has_numbers = bound.trim_start_matches('v').starts_with(char::is_numeric);
                let effect =
                    if has_numbers { "only its leading numbers count" } else { "the range stays open" };
                self.defect = Some(format!("{bound:.40} is no semantic version, so {effect}"));
            }
            events.push(event(bound.to_owned()));
        }
        if events.is_empty() {
            self.defect.get_or_insert_with(|| "a range has no events".to_owned());
            return;
        }
        if !events.iter().any(|event| matches!(event, Event::Introduced(_))) {
            self.defect = Some("a range lacks `introduced`, so it begins with the first version".to_owned());
            events.insert(0, Event::Introduced("0".to_owned()));
        }
        self.all.push(events);
    }
}

fn event(key: &str) -> Option<fn(String) -> Event> {
    match key {
        "introduced" => Some(Event::Introduced),
        "fixed" => Some(Event::Fixed),
        "last_affected" => Some(Event::LastAffected),
        "limit" => Some(Event::Limit),
        _ => None,
    }
}

/// As formats read it: with up to three numbers.
fn is_semantic(bound: &str) -> bool {
    let numbers = bound.trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
    bound == "*" || numbers.splitn(3, '.').all(|number| number.parse::<u64>().is_ok())
}

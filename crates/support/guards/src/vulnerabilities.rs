//! Takes the records that are aliases of each other for one vulnerability.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Advisory, Event, Flaw, Severity};

/// What counts of the records that all sources have about one package.
///
/// Each record counts in its newest edition. A severity holds only for the versions of the record that states it. So
/// beside a rated alias, a record without a severity adds its versions as unrated, and only those that have an end.
pub fn in_force<'a>(records: impl IntoIterator<Item = &'a Advisory>) -> Vec<Advisory> {
    let records = Vec::from_iter(records);
    let mut newest = BTreeMap::<&str, i64>::new();
    for Advisory { id, modified, .. } in &records {
        newest.entry(id).and_modify(|known| *known = (*known).max(*modified)).or_insert(*modified);
    }
    let current = records.iter().filter(|it| newest.get(it.id.as_str()) == Some(&it.modified));
    let (rated, unrated): (Vec<&Advisory>, Vec<_>) =
        current.partition(|it| it.stated_severity != Severity::Unrated);
    let rated_names: BTreeSet<_> = rated.iter().flat_map(|it| names(it)).collect();
    let mut all: Vec<_> = rated.iter().copied().cloned().collect();
    for mut advisory in unrated.into_iter().cloned() {
        if names(&advisory).any(|name| rated_names.contains(name)) {
            advisory.severity = Severity::Unrated;
            advisory.versions.ranges.retain(|range| has_end(range));
        }
        all.push(advisory);
    }
    all.sort_by(|one, other| (&one.id, one.severity).cmp(&(&other.id, other.severity)));
    all.dedup_by(|one, other| {
        (&one.id, one.severity, &one.versions) == (&other.id, other.severity, &other.versions)
    });
    all
}

/// One flaw for each vulnerability: the gravest, with the ids of the others among its aliases, and a fix if any has one.
pub fn distinct(mut flaws: Vec<Flaw>) -> Vec<Flaw> {
    flaws.sort_by_key(|flaw| std::cmp::Reverse((flaw.severity, flaw.fixed.is_some())));
    let mut distinct = Vec::<Flaw>::new();
    for flaw in flaws {
        let is_alias =
            |known: &&mut Flaw| flaw.aliases.iter().chain([&flaw.id]).any(|name| known.is_called(name));
        let Some(known) = distinct.iter_mut().find(is_alias) else {
            distinct.push(flaw);
            continue;
        };
        known.fixed = known.fixed.take().or(flaw.fixed);
        if !known.is_called(&flaw.id) {
            known.aliases.push(flaw.id);
        }
    }
    distinct
}

fn names(advisory: &Advisory) -> impl Iterator<Item = &String> {
    advisory.aliases.iter().chain([&advisory.id])
}

fn has_end(range: &[Event]) -> bool {
    range.iter().any(|event| !matches!(event, Event::Introduced(_) | Event::After(_)))
}

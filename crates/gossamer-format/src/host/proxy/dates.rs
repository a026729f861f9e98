//! From when a file counts as published if the upstream's index does not say so. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::{File, Kind};

/// By file. None is ever removed, or a file that is missing from one answer would be young again.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Dates(pub(super) BTreeMap<String, Date>);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Date {
    #[serde(with = "time::serde::rfc3339")]
    time: OffsetDateTime,
    #[serde(with = "time::serde::rfc3339")]
    seen: OffsetDateTime,
    /// Whether the index was read before, without this file.
    is_late: bool,
    /// Whether the upstream may still tell an earlier time.
    is_open: bool,
}

impl Date {
    /// The date of a file that counts as published when it was first seen.
    pub(super) fn of_sighting(seen: OffsetDateTime) -> Self {
        Self { time: seen, seen, is_late: false, is_open: false }
    }
}

impl Dates {
    /// Notes the files that are new and have no time that can be trusted.
    pub(super) fn see(&mut self, files: &[File], now: OffsetDateTime, is_late: bool, authors_choose: bool) {
        for file in files.iter().filter(|file| !file.version.is_empty() && file.kind != Kind::Pointer) {
            let time = match file.published {
                _ if authors_choose && is_late => Some(now),
                Some(stated) if !authors_choose && stated <= now => {
                    self.settle(file, Some(stated));
                    continue;
                }
                stated => stated.map(|stated| stated.min(now)),
            };
            let date = Date { time: time.unwrap_or(now), seen: now, is_late, is_open: time.is_none() };
            self.0.entry(key(file)).or_insert(date);
        }
    }

    /// Forgets what the upstream has stated, and keeps the sightings.
    pub(super) fn reopen(&mut self, authors_choose: bool) {
        for date in self.0.values_mut() {
            date.time = date.seen;
            date.is_open = !(authors_choose && date.is_late);
        }
    }

    pub(super) fn is_open(&self, file: &File) -> bool {
        self.0.get(&key(file)).is_some_and(|date| date.is_open)
    }

    pub(super) fn is_late(&self, file: &File) -> bool {
        self.0.get(&key(file)).is_some_and(|date| date.is_late)
    }

    pub(super) fn settle(&mut self, file: &File, stated: Option<OffsetDateTime>) {
        if let Some(date) = self.0.get_mut(&key(file)) {
            date.time = stated.map_or(date.time, |stated| stated.min(date.time));
            date.is_open = false;
        }
    }

    pub(super) fn time(&self, file: &File) -> Option<OffsetDateTime> {
        self.0.get(&key(file)).map(|date| date.time)
    }
}

/// Other content under the same name is another file.
pub(super) fn key(file: &File) -> String {
    let checksum = file.checksums.values().next().map_or("", String::as_str);
    format!("{} {} {checksum:.32}", file.version, file.name)
}

pub(super) fn version_key(file: &File) -> String {
    format!("{} {}", file.package, file.version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_a_time_dates_from_the_first_sighting_of_its_content() {
        let day = |number| OffsetDateTime::UNIX_EPOCH + time::Duration::days(number);
        let file = |name, hash: &str| File {
            checksums: [("md5".into(), hash.into())].into(),
            ..File::new(name, "p", "1")
        };
        let mut dates = Dates::default();
        dates.see(&[file("same", "a"), file("changed", "b")], day(1), false, false);
        dates.see(&[], day(2), true, false);
        let files = [file("same", "a"), file("changed", "c"), file("added", "d")];
        dates.see(&files, day(3), true, false);
        assert_eq!(files.map(|file| dates.time(&file)), [1, 3, 3].map(|number| Some(day(number))));
    }

    #[test]
    fn a_version_is_no_younger_than_its_first_sighting_and_no_author_makes_a_late_one_older() {
        let day = |number| OffsetDateTime::UNIX_EPOCH + time::Duration::days(number);
        for (is_late, authors_choose, stated, expected) in [
            (false, false, Some(1), 1),
            (true, false, Some(1), 1),
            (false, true, Some(1), 1),
            (true, true, Some(1), 5),
            (false, false, Some(99), 5),
            (false, false, None, 5),
        ] {
            for is_in_index in [true, false] {
                let files =
                    [File { published: stated.filter(|_| is_in_index).map(day), ..File::new("a", "p", "1") }];
                let mut dates = Dates::default();
                dates.see(&files, day(5), is_late, authors_choose);
                if dates.is_open(&files[0]) {
                    dates.settle(&files[0], stated.map(day));
                }
                dates.see(&files, day(7), true, authors_choose);
                assert_eq!(dates.time(&files[0]).or(files[0].published), Some(day(expected)));
            }
        }
    }
}

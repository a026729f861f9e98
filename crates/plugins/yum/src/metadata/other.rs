//! The element of a package in the list of changelogs.

use rpm::ChangelogEntry;

use super::xml::Xml;
use super::{Stored, filelists};
use crate::rpm_file::RpmFile;

/// Changelog entries per package; clients show the newest ones.
const CHANGES_MAX: usize = 10;

pub(super) fn element(file: &RpmFile, stored: Stored<'_>) -> Result<String, rpm::Error> {
    let mut xml = Xml::default();
    filelists::open_package(&mut xml, file, stored);
    let newest: Vec<ChangelogEntry> = file.metadata.iter_changelog_entries()?.take(CHANGES_MAX).collect();
    // Entries of one time get distinct seconds: some clients sort by it, and packagers write several on one day.
    let (mut dates, mut last) = (Vec::<u64>::new(), 0);
    for change in &newest {
        let newer =
            dates.iter_mut().rev().zip(change.timestamp..).take_while(|(date, taken)| **date == *taken);
        newer.filter(|_| change.timestamp == last).for_each(|(date, _)| *date += 1);
        dates.push(change.timestamp);
        last = change.timestamp;
    }
    for (change, date) in newest.into_iter().zip(dates).rev() {
        let attributes = [("author", change.name.trim_end_matches(' ')), ("date", &date.to_string())];
        xml.text("changelog", &attributes, &change.description);
    }
    Ok(xml.finish())
}

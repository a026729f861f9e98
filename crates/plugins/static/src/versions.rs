//! Which files are versions of each other: those whose names differ only in a version number.

use std::collections::HashSet;

use gossamer_format::embedded::{Proxy, in_api};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::{File, Files};
use gossamer_sdk::layout::Layout as _;
use gossamer_sdk::lifecycle::{Entry, Hosted, Item, Newest, Origin, Role, numeric_order};
use gossamer_sdk::{RepositoryName, TagEntry};

use crate::format::{Format, Repository};

/// The endings of signatures and checksums, which stay as long as their file.
const COMPANIONS: [&str; 8] =
    [".asc", ".sig", ".minisig", ".sigstore.json", ".md5", ".sha1", ".sha256", ".sha512"];

#[derive(Debug)]
pub(crate) struct Versions {
    pub(crate) files: Files<Format>,
    pub(crate) proxy: Proxy,
}

impl Hosted for Versions {
    type Layout = Format;
    type Version = Vec<u64>;

    fn role(part: &str, _: &TagEntry) -> Role {
        if part == Format::CONTENT { Role::Content } else { Role::Private }
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.files.recheck(repository).await
    }

    async fn has_upstream(&self, repository: &Repository) -> Result<bool, ApiError> {
        self.proxy.has_upstream(repository.as_str()).await.map_err(in_api)
    }

    async fn freeze_upstream(&self, source: &Repository, copy: &Repository) -> Result<(), ApiError> {
        self.proxy.freeze(source.as_str(), copy.as_str()).await.map_err(in_api)
    }

    fn refused_keys(&self) -> &'static [&'static str] {
        &["pre_releases"]
    }

    async fn without_last_copies(
        &self,
        repository: &Repository,
        surplus: Vec<Item>,
    ) -> Result<Vec<Item>, ApiError> {
        self.proxy.without_last_copies(repository.as_str(), surplus).await.map_err(in_api)
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<Vec<u64>>) -> Result<(), ApiError> {
        self.add_fetched(repository, newest).await?;
        if !newest.rule().covers(Origin::Own) {
            return Ok(());
        }
        // `1.2.26` is a version only if a file of its group has a number that cannot be a date.
        let mut versioned = HashSet::new();
        let look = |file: File| {
            versioned.extend(
                version(&file.name).filter(|(_, version)| !may_be_date(version)).map(|(group, _)| group),
            );
        };
        self.files.each(repository, "", look).await?;
        let add = |file: File| {
            let found = version(&file.name).filter(|(group, _)| versioned.contains(group));
            if file.is_known_by_name::<Format>() && (found.is_some() || newest.rule().has_time()) {
                let mut entry = entry(&file.name, found.as_ref());
                entry.is_protected = is_protected(newest, &entry, &file.name);
                let item =
                    Item { name: file.name, part: repository.content().clone(), manifest: file.manifest };
                newest.add_entry(entry, found.map(|(_, numbers)| numbers).unwrap_or_default(), item);
            }
        };
        self.files.each(repository, "", add).await
    }
}

impl Versions {
    async fn add_fetched(
        &self,
        repository: &Repository,
        newest: &mut Newest<Vec<u64>>,
    ) -> Result<(), ApiError> {
        if !newest.rule().covers(Origin::Fetched) {
            return Ok(());
        }
        for item in self.proxy.fetched_items(repository.as_str()).await.map_err(in_api)? {
            let found = version(&item.name);
            let mut entry = entry(&item.name, found.as_ref());
            entry.is_protected = is_protected(newest, &entry, &item.name);
            // A package of its own, so that it neither keeps an own file of that version, nor is kept by one.
            entry.package.push_str(" (fetched)");
            let item = Item::fetched(&item.name, item.part, item.manifest);
            newest.add_entry(entry, found.map(|(_, numbers)| numbers).unwrap_or_default(), item);
        }
        Ok(())
    }
}

fn is_protected(newest: &Newest<Vec<u64>>, entry: &Entry, name: &str) -> bool {
    let base = name.rsplit('/').next().unwrap_or_default();
    let rule = newest.rule();
    let is_in_range =
        !entry.version.is_empty() && rule.protects_by_range(&entry.package, &entry.version, &numeric_order);
    is_in_range || rule.protects(&entry.package, &[&entry.version, name, base])
}

/// A file without a version is the only version of itself. Files whose names agree up to the version are one package.
fn entry(name: &str, versioned: Option<&(String, Vec<u64>)>) -> Entry {
    let Some((group, numbers)) = versioned else {
        let subject = COMPANIONS.iter().fold(name, |name, ending| name.strip_suffix(ending).unwrap_or(name));
        return Entry { package: subject.to_owned(), ..Entry::default() };
    };
    Entry {
        package: group
            .split('\0')
            .next()
            .unwrap_or_default()
            .trim_end_matches(['/', '-', '_', ' '])
            .to_owned(),
        version: numbers.iter().map(u64::to_string).collect::<Vec<_>>().join("."),
        group: group.clone(),
        ..Entry::default()
    }
}

/// The name without its version, and the version: numbers joined by dots, at the beginning of a word. A name with two
/// different ones has none, since nobody can tell which of them counts. Nor has one whose number may be a date.
fn version(name: &str) -> Option<(String, Vec<u64>)> {
    let (mut group, mut found) = (String::new(), None);
    for word in name.split_inclusive(['/', '-', '_', ' ']) {
        let digits = word.strip_prefix('v').unwrap_or(word);
        let number = digits
            .split(|letter: char| !letter.is_ascii_digit() && letter != '.')
            .next()?
            .trim_end_matches('.');
        let parsed: Option<Vec<u64>> = number.split('.').map(|part| part.parse().ok()).collect();
        match parsed.filter(|parts| parts.len() > 1) {
            Some(_) if is_date(number) || ends_date(&group, number) => return None,
            Some(parts) if *found.get_or_insert_with(|| parts.clone()) != parts => return None,
            Some(_) => group.push_str(&word.replacen(number, "\0", 1)),
            None => group.push_str(word),
        }
    }
    Some((group, found?))
}

/// Day, month and a year of two digits in any usual order.
fn may_be_date(version: &[u64]) -> bool {
    matches!(version, [1..=31, 1..=12, 20..=39] | [1..=12, 1..=31, 20..=39] | [20..=39, 1..=12, 1..=31])
}

/// Whether numbers that are joined by dots are written like a date, in any usual order, or a time.
fn is_date(number: &str) -> bool {
    let parts: Vec<_> = number.split('.').collect();
    let is_up_to =
        |part: &str, max| part.len() <= 2 && part.parse().is_ok_and(|part: u8| (1..=max).contains(&part));
    let is_day =
        |one, other| (is_up_to(one, 31) && is_up_to(other, 12)) || (is_up_to(one, 12) && is_up_to(other, 31));
    let is_padded = |part: &str| part.len() == 2 && part.starts_with('0');
    match parts[..] {
        // From six digits on, it is a whole date or a time stamp.
        [first, ..] if is_year(first) || first.len() >= 6 || is_padded(first) => true,
        [month, year, ..] if is_up_to(month, 12) && is_year(year) => true,
        [one, other, year, ..] if is_day(one, other) && is_year(year) => true,
        [one, other, year] if is_day(one, other) && is_padded(other) && year.len() == 2 => true,
        [one, two, three, ..] => [one, two, three].iter().all(|part| part.len() == 2) && two < "60",
        [one, other] => one.len() == 2 && other.len() == 2 && is_day(one, other),
        _ => false,
    }
}

/// Whether a number has the day of a date with dashes, as in `2026-01-15.1`, or is the time after a date.
fn ends_date(before: &str, number: &str) -> bool {
    let numbers =
        before.split(|letter: char| !letter.is_ascii_digit()).filter(|digits| !digits.is_empty()).rev();
    let numbers: Vec<_> = numbers.take(3).collect();
    let has_date = (numbers.len() > 1 && numbers.iter().any(|digits| is_year(digits)))
        || numbers.first().is_some_and(|digits| digits.len() == 8);
    has_date && number.split('.').take(2).any(|part| part.len() == 2)
}

fn is_year(digits: &str) -> bool {
    digits.len() == 4 && ("1900".."2100").contains(&digits)
}

#[cfg(test)]
mod tests {
    use super::{may_be_date, version};

    #[test]
    fn a_date_or_a_time_is_no_version() {
        let dates = "2026.01.15 2026.1.5 15.01.2026 1.15.2026 2026.01 1.2026 26.01.15 15.12.26 5.01.26 01.15 31.01 20260115.1200 \
            260115.2 1767225600.5 2026.01.15.1200 2026-01-15.1 2026/01/15.1 15-01-2026.1 2026-01-15_9.30.05 20260115-12.30 23.59.59";
        for date in dates.split(' ') {
            assert_eq!(version(&format!("report-{date}.pdf")), None, "{date}");
            assert_eq!(version(&format!("{date}/app-1.2.zip")), None, "{date}");
        }
        for number in
            "1.2 1.10 22.4 1.2.26 1.12.10 20.10.5 1.0.2000 1.0.20260115 120.0.6099.71 2019-1.10".split(' ')
        {
            assert!(version(&format!("app-{number}.zip")).is_some(), "{number}");
        }
        assert!([[31, 1, 26], [1, 2, 26], [26, 1, 15]].iter().all(|date| may_be_date(date)));
        assert!(!may_be_date(&[1, 3, 0]) && !may_be_date(&[1, 2, 10]));
    }

    #[test]
    fn a_version_is_the_only_dotted_number_of_a_name() {
        for (name, expected) in [
            ("app-1.10.2.tar.gz", Some(("app-\0.tar.gz", vec![1, 10, 2]))),
            ("v2.0/app_2.0-x86_64.zip", Some(("v\0/app_\0-x86_64.zip", vec![2, 0]))),
            ("python3.11-tool-1.2rc1.whl", Some(("python3.11-tool-\0rc1.whl", vec![1, 2]))),
            ("ubuntu-22.04/app-1.0.deb", None),
            ("part-1.bin", None),
            ("README", None),
        ] {
            assert_eq!(version(name), expected.map(|(group, version)| (group.to_owned(), version)), "{name}");
        }
    }
}

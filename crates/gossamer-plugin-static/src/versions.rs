//! Which files are versions of each other: those whose names differ only in a version number.

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::{File, Files};
use gossamer_sdk::layout::Layout as _;
use gossamer_sdk::lifecycle::{Hosted, Item, Newest, Role};
use gossamer_sdk::{RepositoryName, TagEntry};

use crate::plugin::{Format, Repository};

#[derive(Debug)]
pub(crate) struct Versions(pub(crate) Files<Format>);

impl Hosted for Versions {
    type Layout = Format;
    type Version = Vec<u64>;

    fn role(part: &str, _: &TagEntry) -> Role {
        if part == Format::CONTENT { Role::Content } else { Role::Private }
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.0.recheck(repository).await
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<Vec<u64>>) -> Result<(), ApiError> {
        let add = |file: File| {
            if let Some((group, version)) = version(&file.name).filter(|_| file.is_known_by_name::<Format>())
            {
                newest.add(
                    group,
                    version,
                    Item { name: file.name, part: repository.content().clone(), manifest: file.manifest },
                );
            }
        };
        self.0.each(repository, "", add).await
    }
}

/// The name without its version, and the version: numbers joined by dots, at the beginning of a word. A name with two
/// different ones has none, since nobody can tell which of them counts.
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
            Some(parts) if *found.get_or_insert_with(|| parts.clone()) != parts => return None,
            Some(_) => group.push_str(&word.replacen(number, "\0", 1)),
            None => group.push_str(word),
        }
    }
    Some((group, found?))
}

#[cfg(test)]
mod tests {
    use super::version;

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

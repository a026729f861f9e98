//! The processes that ran before 0.5.0. They keep the files that they had, for as long as a file names them.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use gossamer_disk::Readers;
use tracing::warn;

/// In the agent's data directory.
pub(super) const FILE: &str = "exempt";

/// Keeps an operator who deletes [`FILE`] from exempting every process that has run since.
const DECIDED: &str = "mesh/exempt-decided";

const HEAD: &str = "# These processes ran before Gossamer 0.5.0, and still see all files but the private ones of Gossamer.\n\
    # To confine one, delete its line and run `gossamer agent upgrade`.\n";

/// A file that cannot be read exempts nothing. Blocks.
pub(super) fn read(data: &Path) -> BTreeSet<String> {
    match gossamer_disk::text::read(data.join(FILE)) {
        Ok(text) => text.lines().map(str::trim).filter(|line| is_name(line)).map(str::to_owned).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => of_earlier_release(data),
        Err(_) => BTreeSet::new(),
    }
}

/// Keeps only those that are `configured` or added: the homes of removed processes stay on the disk. Blocks.
pub(super) fn record(data: &Path, configured: &BTreeSet<&String>) -> io::Result<()> {
    let named = read(data);
    let is_added = |name: &String| data.join(crate::catalog::DIRECTORY).join(name).is_dir();
    let left: BTreeSet<_> =
        named.iter().filter(|name| configured.contains(name) || is_added(name)).cloned().collect();
    let is_first = !data.join(DECIDED).exists();
    if left != named || (is_first && !left.is_empty()) {
        write(data, &left)?;
    }
    if is_first { std::fs::write(data.join(DECIDED), "") } else { Ok(()) }
}

/// A later process of the same name is another one. Blocks.
pub(super) fn end(data: &Path, removed: &BTreeSet<&String>) {
    if removed.is_empty() {
        return;
    }
    let (ended, left): (BTreeSet<_>, _) = read(data).into_iter().partition(|name| removed.contains(name));
    if !ended.is_empty()
        && let Err(error) = write(data, &left)
    {
        warn!(%error, ?ended, "Cannot end the exemption of removed processes from confinement");
    }
}

fn is_name(line: &str) -> bool {
    !line.is_empty() && !line.starts_with('#')
}

fn of_earlier_release(data: &Path) -> BTreeSet<String> {
    if data.join(DECIDED).exists() {
        return BTreeSet::new();
    }
    let seats = data.join("processes").read_dir().into_iter().flatten().flatten();
    seats.filter_map(|seat| Some(seat.file_name().to_str()?.split_once('.')?.0.to_owned())).collect()
}

fn write(data: &Path, names: &BTreeSet<String>) -> io::Result<()> {
    let text = names.iter().fold(HEAD.to_owned(), |text, name| text + name + "\n");
    gossamer_disk::replace(&data.join(FILE), text.as_bytes(), Readers::Owner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_ran_before_is_exempt_and_only_until_it_or_the_file_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path();
        let names = ["notes", "scan", "later"].map(str::to_owned);
        let configured = names.iter().collect();
        let ran = |seat: &str| std::fs::create_dir_all(data.join("processes").join(seat)).unwrap();
        ["notes.1", "notes.2", "scan.1", "removed.1"].into_iter().for_each(ran);
        std::fs::create_dir(data.join("mesh")).unwrap();
        record(data, &configured).unwrap();
        ran("later.1");
        record(data, &configured).unwrap();
        assert_eq!(Vec::from_iter(read(data)), ["notes", "scan"]);
        end(data, &BTreeSet::from([&"scan".to_owned()]));
        assert_eq!(Vec::from_iter(read(data)), ["notes"]);
        std::fs::remove_file(data.join(FILE)).unwrap();
        record(data, &configured).unwrap();
        assert!(read(data).is_empty());
    }
}

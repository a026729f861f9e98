//! What a process has stored in its home, so that its successor does not begin a second copy in another one.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Component, Path, PathBuf};

use gossamer_sdk::rusqlite::{self, Connection, OpenFlags};
use tracing::warn;

use crate::places;

/// Where a process keeps files: the task directories of a program, those of one behind a sidecar, and the directory that
/// the SDK gives a plugin.
const DIRECTORIES: [&str; 5] = [OF_TASK, "run/alloc", OF_PROGRAM, "mesh/program/alloc", "mesh/plugin"];
pub(crate) const OF_TASK: &str = "run/task/local";
pub(crate) const OF_PROGRAM: &str = "mesh/program/task/local";

/// The other directories of a home that the agent or a driver uses.
const ON_THE_WAY: [&str; 5] = ["mesh", "mesh/identity", "mesh/program", "mesh/program/task", "run/task"];

/// Where the SDK keeps the inbox, and a plugin its tables.
const DATABASE: &str = "mesh/plugin.db";

/// Directories nested deeper than this count as state, even if they are empty.
const DEPTH_MAX: u8 = 4;

/// The places with state that a run in another home would lack. What cannot be read counts as state.
pub(crate) fn state(home: &Path) -> Vec<PathBuf> {
    let directories =
        DIRECTORIES.map(|name| home.join(name)).into_iter().filter(|path| has_files(path, DEPTH_MAX));
    let database =
        Some(home.join(DATABASE)).filter(|path| path.exists() && has_own_tables(path).unwrap_or(true));
    directories.chain(database).map(|path| path.canonicalize().unwrap_or(path)).collect()
}

/// Links the empty directories of `home` to those of the run that serves, which may yet write its first file.
pub(crate) fn share(serving: &Path, home: &Path) -> io::Result<()> {
    let seat = serving.join("..").canonicalize()?;
    for name in DIRECTORIES {
        let (Ok(target), link) = (serving.join(name).canonicalize(), home.join(name)) else { continue };
        if link.canonicalize().is_ok_and(|own| own == target) || has_files(&link, DEPTH_MAX) {
            continue;
        }
        match fs::remove_dir_all(&link) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed?,
        }
        places::passable(link.parent().unwrap_or(home))?;
        // Relative, so that the agent's directory can be moved.
        let up: PathBuf = Path::new(name).components().map(|_| Component::ParentDir).collect();
        symlink(up.join(target.strip_prefix(&seat).unwrap_or(&target)), link)?;
    }
    Ok(())
}

/// Returns the directories that a run in `home` uses, with those that it shares with other homes, without links.
///
/// # Errors
///
/// A link leads anywhere else. The process could have made it, to be given the files of another node, or to have the
/// agent change them.
pub(crate) fn own_directories(home: &Path) -> io::Result<Vec<PathBuf>> {
    let Ok(home) = home.canonicalize() else { return Ok(Vec::new()) };
    // A node that has run without confinement has recorded its data directory as hidden.
    let mut directories = vec![home.clone(), home.join("mesh")];
    for name in DIRECTORIES.into_iter().chain(ON_THE_WAY) {
        let Ok(real) = home.join(name).canonicalize() else { continue };
        let its_home =
            real.ancestors().nth(Path::new(name).components().count()).filter(|_| real.ends_with(name));
        let is_shared = DIRECTORIES.contains(&name);
        if !its_home.is_some_and(|its| its == home || (is_shared && its.parent() == home.parent())) {
            let link = home.join(name);
            return Err(io::Error::other(format!("{} leads out of the process's home", link.display())));
        }
        directories.extend(is_shared.then_some(real));
    }
    Ok(directories)
}

/// Names the state that earlier versions have left in the other homes of the seat. Only its author could merge it.
pub(crate) fn warn_of_others(home: &Path) {
    let homes = home.parent().and_then(|seat| fs::read_dir(seat).ok()).into_iter().flatten().flatten();
    let others = homes.map(|other| other.path()).filter(|other| other != home);
    for unused in others.flat_map(|other| state(&other)).filter(|place| !state(home).contains(place)) {
        warn!(
            home = %home.display(), unused = %unused.display(),
            "A process has state outside its home, which is kept but not used; merge it or use `gossamer events \
             replay`, then move it away"
        );
    }
}

/// Moves the homes of a seat away, or removes them if they have no state. The cores know what an inbox has left.
pub(crate) fn set_aside(seat: &Path, to: &Path) -> io::Result<()> {
    let Ok(mut homes) = fs::read_dir(seat) else { return Ok(()) };
    if homes.all(|home| home.is_ok_and(|home| state(&home.path()).is_empty())) {
        fs::remove_dir_all(seat)
    } else {
        fs::rename(seat, to)
    }
}

/// Sockets and pipes hold nothing.
fn has_files(directory: &Path, depth: u8) -> bool {
    let is_state = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => depth == 0 || has_files(&entry.path(), depth - 1),
        Ok(kind) => kind.is_file() || kind.is_symlink(),
        Err(_) => true,
    };
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.any(|entry| entry.map_or(true, is_state)),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Whether there are tables besides the SDK's. Those of a plugin that uses `Reconciler`, whose table is `compared`, do not
/// count: it corrects them from the registry.
fn has_own_tables(database: &Path) -> rusqlite::Result<bool> {
    let sql = "SELECT count(*) > 0 AND sum(name = 'compared') = 0 FROM sqlite_schema WHERE type = 'table'
        AND name NOT GLOB 'inbox_*' AND name NOT GLOB 'gossamer_*' AND name NOT GLOB 'sqlite_*'";
    Connection::open_with_flags(database, OpenFlags::SQLITE_OPEN_READ_ONLY)?
        .query_row(sql, [], |row| row.get(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn homes_share_empty_directories_and_never_lose_a_file() {
        let seat = tempfile::tempdir().unwrap();
        let [first, second] = ["0", "1"].map(|home| seat.path().canonicalize().unwrap().join(home));
        for directory in
            [first.join("run/task/local"), first.join("run/alloc/logs"), second.join("run/alloc")]
        {
            fs::create_dir_all(directory).unwrap();
        }
        fs::write(second.join("run/alloc/left"), "behind").unwrap();
        assert!(state(&first).is_empty());
        share(&first, &second).unwrap();
        share(&second, &first).unwrap();
        fs::write(second.join("run/task/local/seen"), "v1").unwrap();
        for home in [&first, &second] {
            assert_eq!(state(home), [first.join("run/task/local"), second.join("run/alloc")]);
        }
    }

    #[test]
    fn a_home_has_the_directories_that_it_shares_and_no_others() {
        let top = tempfile::tempdir().unwrap();
        let seat = top.path().canonicalize().unwrap().join("seat");
        let [first, second] = ["0", "1"].map(|home| seat.join(home));
        fs::create_dir_all(first.join("mesh/plugin")).unwrap();
        share(&first, &second).unwrap();
        assert_eq!(
            own_directories(&second).unwrap(),
            [second.clone(), second.join("mesh"), first.join("mesh/plugin")]
        );
        fs::create_dir_all(top.path().join("other/0/mesh/identity")).unwrap();
        symlink(top.path().join("other/0/mesh/identity"), second.join("mesh/identity")).unwrap();
        assert!(own_directories(&second).unwrap_err().to_string().contains("mesh/identity leads out"));
    }

    #[test]
    fn tables_are_state_unless_they_are_the_inbox_or_follow_the_registry() {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("mesh")).unwrap();
        let database = Connection::open(home.path().join(DATABASE)).unwrap();
        for (table, places) in [("inbox_events", 0), ("pushes", 1), ("compared", 0)] {
            database.execute_batch(&format!("CREATE TABLE {table} (n)")).unwrap();
            assert_eq!(state(home.path()).len(), places, "{table}");
        }
    }
}

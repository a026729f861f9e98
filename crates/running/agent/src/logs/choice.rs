//! Chooses the logs that are shown for a name. The log of an instance outlasts it, so that a rollback hides no cause.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::agent::Target;
use crate::supervision::SeatName;
use crate::upgrades::FURTHER_FROM;

/// For how long after its last line the log of another instance is shown with that of its process.
const RECENT_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// The logs for a name.
#[derive(Debug)]
pub(crate) struct Choice {
    pub(crate) seat: SeatName,
    pub(crate) log: PathBuf,
    /// The trial instances and the former instances of the process that have written recently.
    pub(crate) others: Vec<SeatName>,
}

/// Chooses the first of the `current` seats that `target` names, or else the first such seat that has left a log.
pub(crate) fn choose(directory: &Path, target: &Target, current: &[SeatName]) -> io::Result<Option<Choice>> {
    let mut logged = logged(directory, target)?;
    let Some(seat) = current.iter().chain(&logged).find(|seat| target.names(seat)).cloned() else {
        return Ok(None);
    };
    logged.retain(|other| {
        let is_regular = current.contains(other) && other.instance <= FURTHER_FROM;
        *other != seat && !is_regular && is_recent(&path(directory, other))
    });
    Ok(Some(Choice { log: path(directory, &seat), seat, others: logged }))
}

/// The seats that `target` names and that have a log, in order.
pub(super) fn logged(directory: &Path, target: &Target) -> io::Result<Vec<SeatName>> {
    let mut logged = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name();
        logged.extend(name.to_str().and_then(seat_of).filter(|seat| target.names(seat)));
    }
    logged.sort();
    Ok(logged)
}

pub(crate) fn path(directory: &Path, seat: &SeatName) -> PathBuf {
    directory.join(format!("{seat}.log"))
}

fn seat_of(file_name: &str) -> Option<SeatName> {
    let Target { process, instance } = Target::of(file_name.strip_suffix(".log")?);
    Some(SeatName { process, instance: instance? })
}

pub(super) fn is_recent(log: &Path) -> bool {
    let modified = std::fs::metadata(log).and_then(|about| about.modified());
    // A time in the future is recent, too.
    modified.is_ok_and(|time| time.elapsed().unwrap_or_default() < RECENT_FOR)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_process_is_shown_with_its_trial_and_former_instances_and_each_can_be_named() {
        let directory = tempfile::tempdir().unwrap();
        let create =
            |name: &str| std::fs::File::create(directory.path().join(format!("{name}.log"))).unwrap();
        for name in ["notes.1", "notes.2", "notes.3", "notes.1001", "notes.1002", "other.1001"] {
            create(name);
        }
        create("notes.4").set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let current = [1, 2, 1001].map(|instance| SeatName { process: "notes".to_owned(), instance });
        let shown = |name: &str| -> Vec<String> {
            let choice = choose(directory.path(), &Target::of(name), &current).unwrap();
            let seats =
                choice.into_iter().flat_map(|choice| std::iter::once(choice.seat).chain(choice.others));
            seats.map(|seat| seat.to_string()).collect()
        };
        assert_eq!(shown("notes"), ["notes.1", "notes.3", "notes.1001", "notes.1002"]);
        assert_eq!(shown("notes.1002"), ["notes.1002"]);
        assert_eq!(shown("notes.4"), ["notes.4"]);
        assert_eq!(shown("other"), ["other.1001"]);
        assert!(shown("notes.5").is_empty());
    }
}

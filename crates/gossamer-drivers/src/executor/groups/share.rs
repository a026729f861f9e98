//! The share of a busy machine that the tasks of one agent get: each process counts, up to a few.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;

use super::home::{count_processes, is_home};
use super::{Group, SHARED};

/// However many tasks there are, they leave a ninth of the processors to an agent or a core beside them.
const PROCESSES_MAX: usize = 8;

/// The file with a group's weight, and the weight of one process, in versions 1 and 2.
const WEIGHTS: [(&str, usize); 2] = [("cpu.shares", 1_024), ("cpu.weight", 100)];

impl Group {
    /// Sets the weights of the groups around a task anew, after it has entered or left. The kernel does the counting, so
    /// all who start tasks there agree without knowing of each other.
    pub(crate) fn weigh(&self) {
        for group in self.path.ancestors().filter(|group| group.ends_with(SHARED) || is_home(group)) {
            weigh(group);
        }
    }

    /// Moves those of `processes` here that are in `earlier`. Others have limits, and stay in the groups for those.
    pub(crate) fn take_over(&self, earlier: &Self, processes: &[i32]) {
        let listed = fs::read_to_string(earlier.path.join("cgroup.procs")).unwrap_or_default();
        let listed: BTreeSet<i32> = listed.lines().filter_map(|pid| pid.parse().ok()).collect();
        for pid in processes.iter().filter(|pid| listed.contains(pid)) {
            // A process that has ended cannot be moved, and one that stays behind still runs.
            drop(self.door().and_then(|mut door| door.write_all(pid.to_string().as_bytes())));
        }
        earlier.weigh();
    }
}

fn weigh(group: &Path) {
    let processes = count_processes(group, PROCESSES_MAX).max(1);
    for (file, of_one) in WEIGHTS {
        // A group has at most one of the files. Only limits are promised, so a task runs without its weight, too.
        let opened = fs::File::options().write(true).open(group.join(file));
        drop(opened.and_then(|mut file| file.write_all((processes * of_one).to_string().as_bytes())));
    }
}

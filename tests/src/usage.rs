//! Processor time and memory of processes, from `/proc`.

use std::fs;
use std::time::Duration;

/// Clock ticks per second on every supported Linux.
const TICKS_PER_SECOND: u64 = 100;

/// Processor time and memory of one process so far.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// With that of the children that it has waited for.
    cpu: Duration,
    pub resident_mib: f64,
    pub peak_mib: f64,
}

/// Memory of one process.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    /// All of it, with the pages of programs that other processes share.
    pub resident_kib: u64,
    /// What only this process uses: what one more process of its kind costs.
    pub private_kib: u64,
}

/// Processor time of all children that this process has waited for.
pub fn of_children() -> Duration {
    ticks(&fs::read_to_string("/proc/self/stat").unwrap(), 13..15)
}

/// Processor time of the calling thread.
pub(crate) fn of_thread() -> Duration {
    ticks(&fs::read_to_string("/proc/thread-self/stat").unwrap(), 11..13)
}

/// Processor time of a process and all below it, whether they run or have been waited for.
pub(crate) fn of_family(process: u32) -> Duration {
    let Ok(stat) = fs::read_to_string(format!("/proc/{process}/stat")) else { return Duration::ZERO };
    let mut total = ticks(&stat, 11..15);
    for thread in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        total += children.split_whitespace().map(|child| of_family(child.parse().unwrap())).sum::<Duration>();
    }
    total
}

/// Sum of some fields of a `stat` file, counted from after the name, as a duration.
fn ticks(stat: &str, fields: std::ops::Range<usize>) -> Duration {
    // The name is in parentheses and may contain spaces.
    let known: Vec<_> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
    let ticks: u64 = known[fields].iter().map(|field| field.parse::<u64>().unwrap()).sum();
    Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
}

// === impl Usage ===

impl Usage {
    pub fn of(process: u32) -> Self {
        let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let mib = |key: &str| {
            let line = status.lines().find(|line| line.starts_with(key)).unwrap();
            line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
        };
        Self { cpu: ticks(&stat, 11..15), resident_mib: mib("VmRSS:"), peak_mib: mib("VmHWM:") }
    }

    /// Sum over several processes.
    pub fn of_all(processes: &[u32]) -> Self {
        let none = Self { cpu: Duration::ZERO, resident_mib: 0.0, peak_mib: 0.0 };
        processes.iter().map(|process| Self::of(*process)).fold(none, |all, one| Self {
            cpu: all.cpu + one.cpu,
            resident_mib: all.resident_mib + one.resident_mib,
            peak_mib: all.peak_mib + one.peak_mib,
        })
    }

    /// Resets the peak memory, so that it covers only what follows.
    pub fn forget_peak(process: u32) {
        fs::write(format!("/proc/{process}/clear_refs"), "5").unwrap();
    }

    pub fn cpu_since(&self, before: &Self) -> Duration {
        self.cpu - before.cpu
    }
}

// === impl Memory ===

impl Memory {
    pub fn of(process: u32) -> Self {
        let rollup = fs::read_to_string(format!("/proc/{process}/smaps_rollup")).unwrap();
        let kib = |key: &str| {
            let line = rollup.lines().find_map(|line| line.strip_prefix(key)).unwrap();
            line.split_whitespace().next().unwrap().parse::<u64>().unwrap()
        };
        Self { resident_kib: kib("Rss:"), private_kib: kib("Private_Clean:") + kib("Private_Dirty:") }
    }
}

impl std::iter::Sum for Memory {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            resident_kib: sum.resident_kib + one.resident_kib,
            private_kib: sum.private_kib + one.private_kib,
        })
    }
}

//! Measures what a task and everything that it started use. (proc_pid_stat(5))

use std::fs;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use time::OffsetDateTime;

use super::Running;
use crate::driver::{Usage, UsageStream};

/// One measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sample {
    /// The processor time since the task was started.
    pub(crate) processor: Duration,
    /// Resident memory. Shared pages count for each process.
    pub(crate) memory_bytes: u64,
}

/// The unit of times in `/proc`, which is part of its format.
const TICK: Duration = Duration::from_millis(10);

/// The most processes to measure: a fork bomb must not stall the process that watches it.
const PROCESSES_MAX: usize = 10_000;

/// Converts measurements of a task into usage reports, until the task or the measurements end.
pub(crate) fn follow(task: Arc<Running>, looks: impl Stream<Item = Sample> + Send + 'static) -> UsageStream {
    let usage = looks.scan(None, |last, Sample { processor, memory_bytes }| {
        let at = OffsetDateTime::now_utc();
        let cpu_percent = last.replace((at, processor)).map_or(0.0, |(then, before): (_, Duration)| {
            let passed: time::Duration = at - then;
            let used = processor.saturating_sub(before);
            used.as_secs_f64() / passed.as_seconds_f64().max(f64::EPSILON) * 100.0
        });
        ready(Some(Usage { at, cpu_percent, memory_bytes }))
    });
    Box::pin(usage.take_until(Box::pin(async move { task.ended().await })))
}

/// Measures everything below the process `executor`, including exited children that it waited for.
pub(crate) fn sample(executor: i32) -> Sample {
    let mut sample = Sample { processor: ticks(executor, 15..=16), memory_bytes: 0 };
    for pid in descendants(executor) {
        sample.processor += ticks(pid, 13..=16);
        sample.memory_bytes += resident(pid);
    }
    sample
}

/// The processes below `executor`, parents first.
pub fn descendants(executor: i32) -> impl Iterator<Item = i32> {
    let mut below = children(executor);
    let next = move || {
        let pid = below.pop()?;
        below.extend(children(pid));
        Some(pid)
    };
    std::iter::from_fn(next).take(PROCESSES_MAX)
}

/// Returns the sum of some fields of `stat`, counted from 0.
fn ticks(pid: i32, fields: std::ops::RangeInclusive<usize>) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The second field, a name in parentheses, may contain anything.
    let after = stat.rsplit_once(')').map(|(_, after)| after).unwrap_or_default();
    let counts = after.split_ascii_whitespace().skip(fields.start() - 2).take(fields.clone().count());
    TICK * counts.filter_map(|count| count.parse::<u32>().ok()).sum::<u32>()
}

fn resident(pid: i32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kibibytes =
        line.and_then(|line| line.split_ascii_whitespace().next()).and_then(|count| count.parse().ok());
    kibibytes.unwrap_or(0) * 1024
}

/// The kernel lists a child under the thread that started it.
fn children(pid: i32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let lists = threads.map(|thread| fs::read_to_string(thread.path().join("children")).unwrap_or_default());
    lists
        .flat_map(|list| list.split_ascii_whitespace().filter_map(|pid| pid.parse().ok()).collect::<Vec<_>>())
        .collect()
}

//! The agent's report on its processes, for its operator and for the cores.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use gossamer_drivers::Fingerprint;
use gossamer_sdk::NodeId;
use gossamer_wire::{Process, Processes};
use serde::Serialize;

use crate::supervision::{SeatName, State};

/// The processes of an agent, and its drivers.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub processes: Vec<Entry>,
    pub drivers: BTreeMap<String, Fingerprint>,
}

/// One seat.
#[derive(Clone, Debug, Serialize)]
pub struct Entry {
    #[serde(flatten)]
    pub seat: SeatName,
    pub state: State,
    /// Why the seat is not in its desired state, or recently was not.
    pub reason: Option<String>,
    /// The status that the process reports.
    pub status: Option<String>,
    /// Consecutive failures.
    pub failures: u32,
    /// The running revision and the desired one. They differ while a new revision is starting.
    pub revision: Option<String>,
    pub wanted: Option<String>,
    pub driver: String,
    pub plugin: Option<String>,
    /// The node as which it is in the mesh.
    pub node: Option<NodeId>,
    pub pid: Option<i32>,
    pub running_seconds: u64,
    pub memory_bytes: u64,
    pub cpu_percent: f64,
    pub log: PathBuf,
}

// === impl Report ===

impl Report {
    /// The form in which cores receive the report.
    pub fn processes(&self) -> Processes {
        Processes { processes: self.processes.iter().map(Into::into).collect() }
    }

    /// The metrics in Prometheus' text format. Generated for each request, so that they include no process that is
    /// gone.
    pub fn metrics(&self) -> String {
        type Value = fn(&Entry) -> f64;
        let metrics: [(&str, Value); 5] = [
            ("gossamer_process_up", |entry| {
                f64::from(u8::from(matches!(
                    entry.state,
                    State::Running | State::Replacing | State::Outdated
                )))
            }),
            ("gossamer_process_failures", |entry| f64::from(entry.failures)),
            ("gossamer_process_running_seconds", |entry| {
                Duration::from_secs(entry.running_seconds).as_secs_f64()
            }),
            ("gossamer_process_memory_bytes", |entry| whole(entry.memory_bytes)),
            ("gossamer_process_cpu_percent", |entry| entry.cpu_percent),
        ];
        let mut text = String::new();
        for (name, value) in metrics {
            text += &gossamer_node::metric::header(name);
            for entry in &self.processes {
                let SeatName { process, instance } = &entry.seat;
                let labels = format!("process=\"{process}\",instance=\"{instance}\"");
                // Writing to a `String` cannot fail.
                let _ = writeln!(text, "{name}{{{labels}}} {}", value(entry));
            }
        }
        text
    }
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float, and bytes of memory fit in 53 bits")]
fn whole(number: u64) -> f64 {
    number as f64
}

impl From<&Entry> for Process {
    fn from(entry: &Entry) -> Self {
        let Entry {
            seat: SeatName { process, instance },
            state,
            reason,
            status,
            failures,
            revision: _,
            wanted: _,
            driver,
            plugin,
            node,
            pid,
            running_seconds,
            memory_bytes,
            cpu_percent,
            log: _,
        } = entry.clone();
        Self {
            name: process,
            instance,
            state: state.as_str().to_owned(),
            reason: reason.or(status),
            failures,
            driver,
            plugin: plugin.and_then(|plugin| plugin.parse().ok()),
            node,
            pid: pid.and_then(|pid| u32::try_from(pid).ok()),
            running: Duration::from_secs(running_seconds),
            memory_bytes,
            cpu_percent,
        }
    }
}

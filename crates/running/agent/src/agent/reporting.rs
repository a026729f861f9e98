//! What the agent says of its processes: to its operator, and to `gossamer doctor`.

use gossamer_oci::refusal::words;
use gossamer_wire::Finding;

use super::Owner;
use crate::report::{Entry, Report};
use crate::restarts::now;
use crate::supervision::{SeatName, State};
use crate::variables;

impl Owner {
    pub(super) fn report(&self) -> Report {
        let now = now();
        let entry = |(seat, condition): (&SeatName, crate::supervision::Condition)| {
            let latest = condition.serving.map(|(run, _)| run).or(condition.coming);
            let live = latest.and_then(|run| self.runs.get(&run));
            let facts = live.map(|live| live.handle.facts.borrow().clone()).unwrap_or_default();
            let workload = self.loaded.desired.workloads.get(&seat.process);
            let since = condition.serving.map(|(_, since)| now.saturating_duration_since(since));
            let coming =
                condition.coming.and_then(|run| self.runs.get(&run)?.handle.facts.borrow().status.clone());
            let refusal = coming.filter(|status| words::is_refused_status(status));
            // The supervision knows only that the sidecar runs.
            let is_down = facts.is_program_down && condition.state == State::Running;
            let why_down = facts.status.clone().filter(|_| facts.is_program_down);
            Entry {
                seat: seat.clone(),
                state: if is_down { State::Starting } else { condition.state },
                reason: refusal.or(why_down).or(condition.reason),
                status: facts.status.or_else(|| self.last_words.get(seat).cloned().flatten()),
                failures: condition.failures,
                revision: condition
                    .serving
                    .and_then(|(run, _)| Some(self.runs.get(&run)?.record.revision.clone())),
                wanted: condition.wanted,
                driver: workload.map(|workload| workload.driver.clone()).unwrap_or_default(),
                plugin: workload.and_then(|workload| Some(workload.claim.as_ref()?.plugin.to_string())),
                node: live.and_then(|live| live.node),
                pid: facts.pid,
                running_seconds: since.unwrap_or_default().as_secs(),
                memory_bytes: facts.memory_bytes,
                cpu_percent: facts.cpu_percent,
                log: self.log(seat),
            }
        };
        let drivers = self.drivers.all();
        let drivers = drivers.map(|driver| (driver.name().to_owned(), driver.fingerprint().borrow().clone()));
        Report {
            processes: self.supervisor.conditions().map(entry).map(|entry| self.explained(entry)).collect(),
            drivers: drivers.collect(),
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let processes = self.report().processes.into_iter();
        let stalled = processes
            .filter(|entry| [State::Waiting, State::GivenUp, State::Outdated].contains(&entry.state));
        let evidence: Vec<_> = stalled
            .filter_map(|entry| Some(format!("{} ({}): {}", entry.seat, entry.state.as_str(), entry.reason?)))
            .collect();
        let advice = "See `gossamer agent status` and `gossamer agent logs NAME` on its machine.";
        // Warning `process-stalled`: A process of an agent is waiting to start, was given up, or is not the version
        // that its files name.
        let stalled = (!evidence.is_empty()).then(|| Finding::new("process-stalled", evidence, advice));
        stalled.into_iter().chain(variables::ignored(&self.loaded)).collect()
    }
}

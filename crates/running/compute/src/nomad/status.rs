//! Nomad's jobs, allocations and evaluations as the status of a run.

use serde_json::Value;

use super::auxiliary::{TIME_IS_UP, TIMER};
use super::definition::{SECOND, TASK};
use super::objects::{Allocation, Evaluation, Event, Job, Run, Task};
use crate::{State, Status};

/// How long a run waits for a node that has stopped answering.
pub(super) const LOST_AFTER: u64 = 120 * SECOND;

/// The events that say why a program was not started.
const START_FAILURES: [&str; 4] =
    ["Driver Failure", "Setup Failure", "Failed Validation", "Task hook failed"];

pub(super) fn of(run: &Run) -> Status {
    let Run { job, allocations, evaluations, now: _ } = run;
    let Some(allocation) = decisive(allocations) else {
        let (state, reason) = if job.stop {
            (State::Cancelled, None)
        } else if job.status == "dead" {
            (State::Failed, Some("it has ended, and Nomad no longer knows how".to_owned()))
        } else {
            (State::Pending, unplaced(evaluations))
        };
        return Status { state, reason, ..Status::default() };
    };
    let task = allocation.main();
    let has_ended = allocation.has_ended() || (allocation.is_unreachable() && job.stop);
    let exceeded = exceeded_timeout(job, allocation).filter(|_| has_ended && !task.has_succeeded());
    let (state, reason) = match exceeded {
        Some(seconds) => {
            (State::Failed, Some(format!("it timed out after its execution_timeout of {seconds} s")))
        }
        None if has_ended => result(job, allocation),
        None => progress(job, allocation),
    };
    // What a program answers to being stopped is not why it has failed.
    let exit = if state == State::Failed { task.own_exit() } else { task.last("Terminated") };
    let begun =
        allocations.iter().filter(|other| other.main().has_started() || std::ptr::eq(*other, allocation));
    Status {
        state,
        attempts: begun.filter_map(|allocation| allocation.task(TASK)).map(Task::attempts).sum(),
        exit_code: exit.map(|event| event.exit_code),
        reason,
        timed_out: exceeded.is_some(),
    }
}

/// Whether the job has to be stopped: Nomad might repeat a run that has ended, or would let it go on for too long.
pub(super) fn must_stop(run: &Run) -> bool {
    let Some(allocation) = decisive(&run.allocations).filter(|_| !run.job.stop) else { return false };
    let is_replaced = run.allocations.last().is_some_and(|last| !std::ptr::eq(last, allocation));
    if is_replaced {
        true
    } else if allocation.has_ended() {
        // Until its auxiliary tasks have ended too, a drain would replace it.
        let is_replaceable = allocation.main().has_succeeded() && allocation.client_status != "complete";
        is_replaceable || allocation.disruption().is_some()
    } else if allocation.is_unreachable() {
        run.now.saturating_sub(allocation.modify_time) >= LOST_AFTER
    } else {
        // The second is for a node whose clock is a little behind the server's.
        allocation.main().state == "running"
            && is_overdue(&run.job, allocation, run.now.saturating_sub(SECOND))
    }
}

/// A success stands, whatever Nomad places after it, and so does the disruption of a program that had started.
fn decisive(allocations: &[Allocation]) -> Option<&Allocation> {
    let succeeded = allocations.iter().find(|allocation| allocation.main().has_succeeded());
    let disrupted = allocations
        .iter()
        .find(|allocation| allocation.main().has_started() && allocation.disruption().is_some());
    succeeded.or(disrupted).or(allocations.last())
}

/// Whether an attempt that has no timer is past its limit at this time.
fn is_overdue(job: &Job, allocation: &Allocation, time: u64) -> bool {
    let limit = job.timeout_seconds().filter(|_| allocation.task(TIMER).is_none());
    let start = allocation.main().last("Started");
    limit.zip(start).is_some_and(|(seconds, start)| time.saturating_sub(start.time) / SECOND >= seconds)
}

/// The seconds of the limit, if the task was stopped because of it.
fn exceeded_timeout(job: &Job, allocation: &Allocation) -> Option<u64> {
    let task = allocation.main();
    let kill = task.last_attempt().iter().find(|event| event.kind == "Killing").filter(|_| !task.failed)?;
    let alarm = allocation.task(TIMER).and_then(Task::own_exit);
    let is_by_timer = alarm.is_some_and(|exit| exit.exit_code == TIME_IS_UP && exit.time <= kill.time);
    job.timeout_seconds().filter(|_| is_by_timer || is_overdue(job, allocation, kill.time))
}

fn progress(job: &Job, allocation: &Allocation) -> (State, Option<String>) {
    let task = allocation.main();
    if allocation.is_unreachable() {
        return (State::Running, Some(format!("its node {} does not answer", allocation.node_name)));
    }
    if task.state == "running" {
        return (State::Running, None);
    }
    let latest =
        |kinds: &[&str]| task.last_attempt().iter().rfind(|event| kinds.contains(&event.kind.as_str()));
    let obstacle = latest(&START_FAILURES).or_else(|| latest(&["Template", "Driver"]));
    (State::Pending, obstacle.map(|event| explained(job, event)))
}

fn result(job: &Job, allocation: &Allocation) -> (State, Option<String>) {
    let task = allocation.main();
    if task.has_succeeded() {
        return (State::Succeeded, None);
    }
    let reason = if task.failed {
        failure(job, task)
    } else if let Some(disruption) = allocation.disruption() {
        Some(disruption)
    } else if job.stop {
        return (State::Cancelled, None);
    } else if let Some(timer) = allocation.task(TIMER).filter(|timer| timer.failed) {
        let cause = failure(job, timer).unwrap_or_else(|| "it needs /bin/sh, sleep and rm".to_owned());
        Some(format!("the task that keeps its execution_timeout has failed: {cause}"))
    } else if task.has_started() {
        Some("Nomad stopped it before its end".to_owned())
    } else {
        Some(format!("Nomad did not start it: {}", allocation.client_description))
    };
    (State::Failed, reason)
}

/// None if the exit code says all.
fn failure(job: &Job, task: &Task) -> Option<String> {
    let is_cause = |event: &&Event| {
        START_FAILURES.contains(&event.kind.as_str()) || (event.kind == "Killing" && event.fails_task)
    };
    let cause = task.last_attempt().iter().rfind(is_cause).map(|event| explained(job, event));
    cause.or_else(|| Some(task.own_exit()?.message.clone()).filter(|message| !message.is_empty()))
}

/// Nomad calls a variable missing also if the task may not read it.
fn explained(job: &Job, event: &Event) -> String {
    let said = event.display_message.trim();
    if !said.contains("nomad.var.") {
        return said.to_owned();
    }
    format!("{said}; the variable must exist, and an ACL policy must let the job {} read it", job.identity())
}

fn unplaced(evaluations: &[Evaluation]) -> Option<String> {
    let failures = evaluations.iter().filter_map(|evaluation| {
        Some((evaluation.modify_index, evaluation.failures.as_ref()?.values().next()?))
    });
    let (_, metrics) = failures.max_by_key(|(index, _)| *index)?;
    let causes =
        |key: &str| metrics.get(key).and_then(Value::as_object).into_iter().flat_map(|causes| causes.keys());
    let exhausted = causes("DimensionExhausted").map(|resource| format!("not enough {resource}"));
    let quotas = metrics.get("QuotaExhausted").and_then(Value::as_array).into_iter().flatten();
    let quotas = quotas.filter_map(Value::as_str).map(|quota| format!("quota: {quota}"));
    let causes: Vec<_> = causes("ConstraintFiltered").cloned().chain(exhausted).chain(quotas).collect();
    Some(if causes.is_empty() {
        "no node is available".to_owned()
    } else {
        format!("no node fits: {}", causes.join(", "))
    })
}

//! The limits that a job sets: the time of a run, and the resources of a step on this machine.

use std::time::Duration;

use gossamer_drivers::manifest::{Memory, Vcpu};
use gossamer_drivers::{Driver, Error, Handle, Task};
use gossamer_failure::chain;

use super::Run;
use crate::plan::Plan;

/// What Docker, Podman and their runtimes say about a limit that they cannot set, in lower case.
const UNSUPPORTED_LIMITS: [&str; 9] = [
    "range of cpus",
    "nanocpus",
    "minimum memory limit",
    "controller `cpu`",
    "controller `memory`",
    "cpu.max",
    "cpu.cfs_",
    "memory.max",
    "memory.swap.max",
];

impl Run<'_> {
    /// The job's own, or else the default. That grows by what the manifests allow their steps, so it overrules none.
    pub(super) async fn timeout(&self, plan: &Plan, default: Option<Duration>) -> Option<Duration> {
        let spec = self.runtime.spec();
        let (None, Some(mut limit)) = (spec.timeout, default) else { return spec.timeout };
        for step in plan.steps() {
            if let Ok((_, manifest)) = self.manifest(step).await {
                let runs = self.retries(&manifest).saturating_add(1);
                limit =
                    limit.saturating_add(manifest.execution_timeout.unwrap_or_default().saturating_mul(runs));
            }
        }
        Some(limit)
    }

    /// Starts a task with the job's limits in place of its manifest's. Jobs state them for a cluster, so a limit that
    /// this machine cannot set is no reason not to run: then the second value says why it has no effect.
    pub(super) async fn start_limited(
        &self,
        driver: &dyn Driver,
        task: Task,
    ) -> Result<(Handle, Option<String>), Error> {
        let limit = self.runtime.spec().resources.limit;
        // What cannot be parsed is more than any machine has.
        let vcpu: Option<Vcpu> = limit.cpu_millis.and_then(|millis| format!("{millis}e-3").parse().ok());
        let memory: Option<Memory> =
            limit.memory_bytes.and_then(|bytes| bytes.div_ceil(1 << 20).to_string().parse().ok());
        let mut without_cpu = task.clone();
        without_cpu.resources.memory = memory.or(task.resources.memory);
        let mut limited = without_cpu.clone();
        limited.resources.vcpu = vcpu.or(task.resources.vcpu);
        let mut warning = None;
        let choices = [vcpu.map(|_| ("limit.cpu", limited)), memory.map(|_| ("limit", without_cpu))];
        for (key, choice) in choices.into_iter().flatten() {
            match driver.start(choice).await {
                Ok(handle) => return Ok((handle, warning)),
                Err(error) if !is_unsupported_limit(&error) => return Err(error),
                Err(error) => {
                    warning = Some(format!("runs without metadata.resource.{key}: {}", chain(&error)))
                }
            }
        }
        Ok((driver.start(task).await?, warning))
    }
}

fn is_unsupported_limit(error: &Error) -> bool {
    let said = chain(error).to_lowercase();
    matches!(error, Error::Refused { attribute, .. } if attribute.starts_with("compute_environment"))
        || UNSUPPORTED_LIMITS.iter().any(|phrase| said.contains(phrase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_about_a_limit_lifts_it() {
        for (error, expected) in [
            (Error::refused("compute_environment.vcpu", "no control group"), true),
            (Error::failed("create a container")("Range of CPUs is from 0.01 to 2.00"), true),
            (Error::failed("pull an image")("team/cpu-memory: connection reset"), false),
            (Error::refused("user", "unknown"), false),
        ] {
            assert_eq!(is_unsupported_limit(&error), expected, "{error}");
        }
    }
}

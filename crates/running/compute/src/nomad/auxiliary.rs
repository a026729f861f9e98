//! The small tasks beside a manifest's own: one limits its time, and one keeps its log for a moment after its end.

use std::time::Duration;

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::Argument;
use serde_json::{Value, json};

use crate::step;

/// In MHz. runc does not start a task with fewer than 2.
pub(super) const SHARES_MIN: u64 = 10;

/// The sidecar that fails when an attempt has taken too long, whereupon Nomad stops the main task.
pub(super) const TIMER: &str = "timeout";

/// The timer's exit code then.
pub(super) const TIME_IS_UP: i64 = 124;

const SHELL: &str = "/bin/sh";

/// Tells the timer that an attempt begins, and becomes the command.
const BEGIN: &str = r#": >"$NOMAD_ALLOC_DIR/tmp/attempt"; exec "$@""#;

/// A node that is short of disk deletes an allocation's logs as soon as its last task has ended.
const KEEP_LOG: &str = "sleep 5; exit 0";

/// What goes before the command. In an image it also makes sure of the timer's shell before the command begins.
pub(super) fn prefix(manifest: &Manifest) -> &'static [&'static str] {
    let is_needed = manifest.retry_attempts > 0 || manifest.image_and_tag.is_some();
    if timer_limit(manifest).is_some() && is_needed { &[SHELL, "-c", BEGIN, "sh"] } else { &[] }
}

/// None for an image that may have no shell.
pub(super) fn tasks(manifest: &Manifest, driver: &str) -> Vec<Value> {
    let Some(program) = manifest.command.as_ref().and_then(|command| command.first()) else {
        return Vec::new();
    };
    let task = |name: &str, lifecycle: Value, script: &str| {
        let config = match &manifest.image_and_tag {
            Some(image) => json!({ "image": image.as_str(), "entrypoint": [SHELL, "-c", script] }),
            None => json!({ "command": SHELL, "args": ["-c", script] }),
        };
        json!({
            "Name": name, "Lifecycle": lifecycle, "Driver": driver, "Config": config, "User": manifest.user,
            "KillSignal": "SIGKILL", "RestartPolicy": { "Attempts": 0, "Mode": "fail" },
            "Resources": { "CPU": SHARES_MIN, "MemoryMB": 32 }, "LogConfig": { "Disabled": true },
        })
    };
    let timer = timer_limit(manifest).map(|timeout| {
        task(TIMER, json!({ "Hook": "poststart", "Sidecar": true }), &countdown(timeout.as_secs()))
    });
    let is_shell = matches!(program, Argument::Text(text) if [SHELL, "sh", "/bin/bash", "bash"].contains(&text.as_str()));
    let has_shell = manifest.image_and_tag.is_none() || is_shell || timer.is_some();
    let keeper = has_shell.then(|| task("keep-log", json!({ "Hook": "poststop" }), KEEP_LOG));
    timer.into_iter().chain(keeper).collect()
}

/// A timer that cannot run in an image would end a healthy task. A step does without, as it is always followed.
fn timer_limit(manifest: &Manifest) -> Option<Duration> {
    let is_image_step = manifest.image_and_tag.is_some() && manifest.config.contains_key(step::KEY);
    manifest.execution_timeout.filter(|_| !is_image_step)
}

/// Begins anew with each attempt. It counts, so a change of the node's clock does not matter.
fn countdown(seconds: u64) -> String {
    format!(
        r#"mark=$NOMAD_ALLOC_DIR/tmp/attempt; left={seconds}
while [ $left -gt 0 ]; do
  sleep 1 || exit; left=$((left - 1))
  if [ -e "$mark" ]; then rm -f "$mark" || exit; left={seconds}; fi
done
exit {TIME_IS_UP}"#
    )
}

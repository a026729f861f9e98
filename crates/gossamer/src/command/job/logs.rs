//! `gossamer job logs`. Standard output has only what the steps have printed, since programs read it.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use gossamer_jobs::run::Mark;
use gossamer_plugin_jobs::types::{Run, State, Status, Wanted};
use reqwest::Method;
use serde_json::json;
use time::OffsetDateTime;
use tokio::time::Instant;

use super::deployed::{get, path_of, reason, runs, state, written};
use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print;

/// How long a log is followed while no instance of the plugin answers.
const OWNER_CHANGE_MAX: Duration = Duration::from_secs(60);

/// How long the first run of a job that is due is awaited.
const RECORDED_WITHIN: Duration = Duration::from_secs(30);

/// Prints a log with its marks in their places.
#[derive(Default)]
struct Printer {
    shown: Vec<Mark>,
    is_within_line: bool,
}

/// The path of a run, or of the newest run of a job.
pub(super) async fn find(api: &Api, base: &str, name: &str) -> anyhow::Result<String> {
    let path = path_of(base, name);
    match api.find(api.request(Method::GET, &path)).await? {
        Some(_) => Ok(path),
        None => Ok(path_of(base, &newest_run(api, base, name).await?.id)),
    }
}

pub(super) async fn show(
    api: &Api,
    path: &str,
    earlier: Option<usize>,
    output: Output,
) -> anyhow::Result<()> {
    let (run, mut log) = run_and_log(api, path, None, 0).await?;
    let number = earlier.unwrap_or(usize::from(run.standing().is_some()));
    let Some(result) = [&run].into_iter().chain(&run.earlier).nth(number) else {
        let count = run.earlier.len();
        return Err(Failure::new(
            Class::NotFound,
            format!("{} has no earlier result {number}: it has {count}", run.id),
        )
        .into());
    };
    if number > 0 {
        log = api
            .send(api.request(Method::GET, &format!("{path}/log?earlier={number}")))
            .await?
            .bytes()
            .await?
            .into();
    }
    if output == Output::Text && Printer::default().print(&log, 0, &result.marks).is_err() {
        return Ok(());
    }
    conclude(if earlier.is_some() { result } else { &run }, &log, output)
}

pub(super) async fn follow(api: &Api, path: &str, output: Output) -> anyhow::Result<ExitCode> {
    let mut seen = Vec::new();
    let mut attempt = None;
    let mut printer = Printer::default();
    let mut answered_at = Instant::now();
    let run = loop {
        let (run, more) = match run_and_log(api, path, attempt, seen.len()).await {
            Err(error) if is_owner_changing(&error, answered_at) => {
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
            answer => answer?,
        };
        answered_at = Instant::now();
        // The log of the next attempt begins with what was recorded, which may be less than was shown.
        let mut shown = Vec::new();
        match attempt.replace((run.replays, run.attempts)) {
            Some((replays, _)) if replays > run.replays => {
                return Err(Failure::new(
                    Class::StepFailed,
                    format!(
                        "{} keeps its earlier result: {}",
                        run.id,
                        run.reason.as_deref().unwrap_or("its replay was cancelled")
                    ),
                )
                .into());
            }
            Some((replays, _)) if replays < run.replays => seen.clear(),
            Some((_, attempts)) if attempts != run.attempts => shown = std::mem::take(&mut seen),
            Some(_) | None => {}
        }
        seen.extend_from_slice(&more);
        let from = seen.len() - after_common_lines(&shown, &more).len();
        if output == Output::Text && printer.print(&seen, from, &run.marks).is_err() {
            return Ok(ExitCode::SUCCESS);
        }
        if run.state.has_ended() {
            break run;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    };
    conclude(&run, &seen, output)?;
    Ok(ExitCode::from(if run.state == State::Success { 0 } else { Class::StepFailed.code() }))
}

pub(super) fn is_owner_changing(error: &anyhow::Error, answered_at: Instant) -> bool {
    Failure::status_of(error).is_some_and(|status| status.is_server_error())
        && answered_at.elapsed() < OWNER_CHANGE_MAX
}

fn conclude(run: &Run, log: &[u8], output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print::json(&json!({ "run": run, "output": String::from_utf8_lossy(log) }));
    }
    for (number, earlier) in (1..).zip(&run.earlier) {
        eprintln!("gossamer: --earlier {number} shows the result of {}", written(earlier.ended_at));
    }
    let parts = [run.id.clone(), state(run), reason(run)];
    eprintln!("gossamer: {}", parts.join(": ").trim_end_matches(": "));
    Ok(())
}

impl Printer {
    /// Prints what the log has after `from`, and the marks up to its end that are new.
    fn print(&mut self, log: &[u8], mut from: usize, marks: &[Mark]) -> io::Result<()> {
        for mark in marks.iter().filter(|mark| mark.offset <= log.len()) {
            if self.shown.iter().any(|shown| shown.at == mark.at && shown.text == mark.text) {
                continue;
            }
            self.write(log.get(from..mark.offset).unwrap_or_default())?;
            from = from.max(mark.offset);
            let line_break = if std::mem::take(&mut self.is_within_line) { "\n" } else { "" };
            writeln!(io::stderr(), "{line_break}--- {} {}", written(Some(mark.at)), mark.text)?;
            self.shown.push(mark.clone());
        }
        self.write(log.get(from..).unwrap_or_default())
    }

    fn write(&mut self, output: &[u8]) -> io::Result<()> {
        self.is_within_line = output.last().map_or(self.is_within_line, |last| *last != b'\n');
        io::stdout().write_all(output)?;
        io::stdout().flush()
    }
}

fn after_common_lines<'a>(shown: &[u8], log: &'a [u8]) -> &'a [u8] {
    let mut rest = log;
    for line in shown.split_inclusive(|byte| *byte == b'\n') {
        let Some(after) = rest.strip_prefix(line) else { break };
        rest = after;
    }
    rest
}

/// The log is that after `seen` bytes if the run still has these replays and attempts, and else all of it.
async fn run_and_log(
    api: &Api,
    path: &str,
    attempt: Option<(u32, u32)>,
    seen: usize,
) -> anyhow::Result<(Run, Vec<u8>)> {
    // In this order, the output of a run that has ended is complete.
    let mut run: Run = get(api, path).await?;
    let from = if attempt == Some((run.replays, run.attempts)) { seen } else { 0 };
    let log = api.send(api.request(Method::GET, &format!("{path}/log?from={from}"))).await?.bytes().await?;
    // The request may have waited for the next owner, in whose log the offset means something else.
    if !log.is_empty() && !run.state.has_ended() {
        let Run { attempts, marks, .. } = get(api, path).await?;
        if from > 0 && attempts != run.attempts {
            return Ok((run, Vec::new()));
        }
        run.marks = marks;
    }
    Ok((run, log.into()))
}

/// Waits for the first run of a job that is due, which is recorded a moment after its deployment.
async fn newest_run(api: &Api, base: &str, name: &str) -> anyhow::Result<Run> {
    let deadline = Instant::now() + RECORDED_WITHIN;
    loop {
        // In this order, because a slot ceases to be the next when its run is recorded.
        let status: Status = get(api, base).await?;
        let mut wanted = Wanted::default();
        wanted.job = Some(name.to_owned());
        if let Some(run) = runs(api, base, wanted, 1).await?.pop() {
            return Ok(run);
        }
        let next = status.jobs.iter().find(|job| job.name == name && !job.paused).and_then(|job| job.next);
        if next.is_none_or(|slot| slot > OffsetDateTime::now_utc()) || Instant::now() >= deadline {
            return Err(Failure::new(Class::NotFound, format!("{name} has no run yet")).into());
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

//! `gossamer plugin test`: checks what cores expect of a plugin, with a real process in a throw-away mesh.

mod checks;
mod format;
mod proxy;
mod repository;
mod rig;
mod samples;
mod subscription;
mod upstream;

use std::future::ready;
use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::json;
use tokio::time::Instant;

use crate::cli::{Output, PluginTest};
use crate::{logging, print};

use rig::Rig;
pub(crate) use samples::SAMPLES;
use samples::Samples;

/// The result of one check.
enum Verdict {
    Passed(String),
    /// The check does not apply, with the reason.
    Skipped(String),
    Failed(String),
}

struct Outcome {
    check: &'static str,
    verdict: Verdict,
    seconds: f64,
}

/// Prints each outcome at once as text, or all of them at the end as JSON.
struct Report {
    output: Output,
    outcomes: Vec<Outcome>,
}

pub(crate) async fn run(options: PluginTest, output: Output) -> anyhow::Result<ExitCode> {
    logging::start("error");
    let given = options.samples.as_deref().map(Samples::read).transpose()?;
    let beside = options.program.as_deref().and_then(Samples::find);
    let mut rig = Rig::start(options).await?;
    let mut report = Report { output, outcomes: Vec::new() };
    let checked = tokio::select! {
        () = all(&mut rig, &mut report, given, beside) => Ok(()),
        interrupted = tokio::signal::ctrl_c() => interrupted,
    };
    let log = rig.stop().await;
    checked?;
    if report.failed() > 0 && !log.is_empty() {
        eprintln!("\nEnd of the plugin's log:\n{log}");
    }
    report.finish()
}

/// Runs all checks, ordered so that each can rely on the previous ones.
async fn all(rig: &mut Rig, report: &mut Report, given: Option<Samples>, beside: Option<PathBuf>) {
    if !report.check("announcement", rig.announced()).await {
        return; // nothing can reach it
    }
    report.check("policy", checks::policy(rig)).await;
    report.check("health", checks::health(rig)).await;
    report.check("strangers", checks::strangers(rig)).await;
    report.check("odd requests", checks::odd_requests(rig)).await;
    Box::pin(of_format(rig, report, given, beside)).await;
    if let Some(artifact) = subscription::artifact(rig).await.transpose() {
        report.check("subscription", subscription::check(rig, artifact)).await;
    }
    report.check("events", checks::events(rig)).await;
    report.check("redelivery", checks::redelivery(rig)).await;
    report.check("bad events", checks::bad_events(rig)).await;
    report.check("crash", checks::crash(rig)).await;
    report.check("drain", checks::drain(rig)).await;
}

/// Runs the checks of a package format, with the samples that are `given`, or else with the list `beside` it.
async fn of_format(rig: &mut Rig, report: &mut Report, given: Option<Samples>, beside: Option<PathBuf>) {
    let Some(format::Description { label, commands, proxy }) = format::describe(rig).await else {
        if given.is_some() {
            let reason = "--samples is for a package format, and the plugin does not describe one";
            report.check("format", ready(Ok(Verdict::Failed(reason.to_owned())))).await;
        }
        return;
    };
    let mut samples = Samples::default();
    let described = async {
        samples =
            given.map(Ok).or_else(|| beside.as_deref().map(Samples::read)).transpose()?.unwrap_or_default();
        let count = samples.valid.len() + samples.invalid.len();
        anyhow::Ok(Verdict::Passed(format!("{label}; client commands: {}, samples: {count}", commands.len())))
    };
    report.check("format", described).await;
    report.check("odd paths", format::odd_paths(rig, &samples)).await;
    let obstacle = if samples.valid.is_empty() {
        let advice = format!("there are no samples: list some in {SAMPLES}, or give --samples");
        report.check("upload", ready(format::skipped(&advice))).await;
        Some("there are no samples")
    } else {
        (!report.check("upload", format::upload(rig, &samples.valid)).await)
            .then_some("the upload has failed")
    };
    for (name, check) in format::WITH_SAMPLES {
        match obstacle {
            Some(reason) => report.check(name, ready(format::skipped(reason))).await,
            None => report.check(name, check.run(rig, &samples)).await,
        };
    }
    match (&samples.upstream, proxy) {
        (Some(upstream), true) => proxy::check_all(rig, report, upstream, &samples.valid).await,
        (Some(_), false) => {
            let reason = "there are samples of an upstream, but the description lacks `proxy`";
            report.check("proxy", ready(Ok(Verdict::Failed(reason.to_owned())))).await;
        }
        (None, true) => {
            let advice =
                "the test has no upstream: describe one in upstream.json, beside the list of uploads";
            report.check("proxy", ready(format::skipped(advice))).await;
        }
        (None, false) => {}
    }
}

// === impl Report ===

impl Report {
    /// Runs one check. Returns false if it failed.
    async fn check(
        &mut self,
        check: &'static str,
        checked: impl Future<Output = anyhow::Result<Verdict>>,
    ) -> bool {
        let began = Instant::now();
        let verdict = checked.await.unwrap_or_else(|error| Verdict::Failed(format!("{error:#}")));
        let has_failed = matches!(verdict, Verdict::Failed(_));
        if self.output == Output::Text {
            let (word, detail) = verdict.words();
            println!("{word:<7}  {check:<12}  {detail}");
        }
        self.outcomes.push(Outcome { check, verdict, seconds: began.elapsed().as_secs_f64() });
        !has_failed
    }

    fn failed(&self) -> usize {
        self.outcomes.iter().filter(|outcome| matches!(outcome.verdict, Verdict::Failed(_))).count()
    }

    fn finish(self) -> anyhow::Result<ExitCode> {
        let failed = self.failed();
        let skipped =
            self.outcomes.iter().filter(|outcome| matches!(outcome.verdict, Verdict::Skipped(_))).count();
        match self.output {
            Output::Text if skipped > 0 => {
                println!("{} checks, {failed} failed, {skipped} skipped", self.outcomes.len())
            }
            Output::Text => println!("{} checks, {failed} failed", self.outcomes.len()),
            Output::Json => {
                let checks = self.outcomes.iter().map(|Outcome { check, verdict, seconds }| {
                    let (verdict, detail) = verdict.words();
                    json!({ "check": check, "verdict": verdict, "detail": detail, "seconds": seconds })
                });
                print::json(&json!({ "checks": checks.collect::<Vec<_>>(), "failed": failed }))?;
            }
        }
        Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

// === impl Verdict ===

impl Verdict {
    fn words(&self) -> (&'static str, &str) {
        match self {
            Self::Passed(detail) => ("passed", detail),
            Self::Skipped(reason) => ("skipped", reason),
            Self::Failed(reason) => ("failed", reason),
        }
    }
}

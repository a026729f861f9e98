//! `gossamer policy test`: runs a policy's tests, or evaluates one request, without a core.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use gossamer_policy::suite::{DryRun, Fixtures, Suite, SuiteError, TestOutcome, Verdict};
use gossamer_policy::{Input, Observed};
use percent_encoding::percent_decode_str;
use serde_json::json;

use crate::cli::{Output, PolicyTest};
use crate::command::explain::observed_lines;
use crate::print;

/// The suffix of files that contain tests.
const TESTS: &str = "_test.rego";

/// A dry run, with the time and the blobs that it has read.
#[derive(serde::Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    run: DryRun,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed: Option<&'a Observed>,
}

/// Runs the tests, or evaluates one request. Fails if a test does not pass.
pub(in crate::command) fn run(options: PolicyTest, output: Output) -> anyhow::Result<ExitCode> {
    let PolicyTest { paths, data, fixtures, request } = options;
    let suite = read(&paths, data, fixtures)?;
    // The run below reports why a policy is refused.
    for warning in warnings(&suite).unwrap_or_default() {
        eprintln!("warning: {warning}");
    }
    match request {
        Some(request) => {
            let (run, observed) = suite.observed_dry_run(input(&request)?)?;
            let run = Shown { run, observed: observed.as_deref() };
            for unknown in suite.unknown_keys()? {
                eprintln!("{}", line(&unknown));
            }
            match output {
                Output::Json => print::json(&run)?,
                Output::Text => print!("{}", decided(&run)),
            }
            Ok(ExitCode::SUCCESS)
        }
        None => {
            let outcomes = suite.run()?;
            let first = suite.modules.first().map_or("", |(name, _)| name.as_str());
            ensure!(!outcomes.is_empty(), "found no test_… rule in a …{TESTS} file next to {first}");
            report(&outcomes, output)
        }
    }
}

/// Fails if a core would refuse this policy of a plugin. Returns a warning for each part of it that has no effect.
pub(in crate::command) fn check_router(suite: &Suite) -> Result<Vec<String>, SuiteError> {
    let unknown = suite.unknown_keys()?;
    // A dry run prepares the policy as a core does. What it decides for this request does not matter.
    match suite.dry_run(Input::new("GET", "/")) {
        Ok(_) | Err(SuiteError::Undecided(_)) => {
            Ok(unknown.iter().map(line).chain(warnings(suite)?).collect())
        }
        Err(error) => Err(error),
    }
}

/// What a core would warn of when it admits the policy.
fn warnings(suite: &Suite) -> Result<Vec<String>, SuiteError> {
    let mut warnings = Vec::from_iter(suite.warning()?);
    for route in suite.dead_routes()? {
        warnings.push(format!("{route}. Move, correct or remove it"));
    }
    Ok(warnings)
}

fn report(outcomes: &[TestOutcome], output: Output) -> anyhow::Result<ExitCode> {
    let bad = outcomes.iter().filter(|outcome| outcome.verdict != Verdict::Passed).count();
    match output {
        Output::Json => print::json(&json!({ "tests": outcomes, "failed": bad }))?,
        Output::Text => {
            for outcome in outcomes {
                println!("{}", line(outcome));
            }
            println!("{} passed, {bad} failed", outcomes.len() - bad);
        }
    }
    Ok(if bad == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn line(outcome: &TestOutcome) -> String {
    let TestOutcome { test, file, line, verdict, error, prints } = outcome;
    let verdict = match verdict {
        Verdict::Passed => return format!("PASS {test}"),
        Verdict::Failed => "FAIL",
        Verdict::Broken => "ERROR",
    };
    let error = error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
    let prints: String = prints.iter().map(|print| format!("\n     {print}")).collect();
    format!("{verdict} {test} ({file}:{line}){error}{prints}")
}

fn decided(Shown { run, observed }: &Shown<'_>) -> String {
    let mut page = format!("{}\n", json!(run.decision));
    for rule in run.explanation.rules.iter().filter(|rule| rule.value.is_some()) {
        page.push_str(&format!("  line {}: {} = {}\n", rule.line, rule.name, json!(rule.value)));
    }
    for (lookup, answer) in &run.lookups {
        page.push_str(&format!("  {} → {}\n", json!(lookup), json!(answer)));
    }
    page.extend(observed_lines(&json!(observed)).map(|line| format!("  {line}\n")));
    page
}

/// Parses `GET /artifacts/static/docs/file/a?x=1` into the input that a core would pass to the policy.
fn input(request: &str) -> anyhow::Result<Input> {
    let (method, target) =
        request.split_once(' ').context("a request must be a method and a path: GET /artifacts/…")?;
    let (path, query) = target.trim().split_once('?').unwrap_or((target.trim(), ""));
    ensure!(path.starts_with('/'), "{path:?} is not a path");
    let decoded = |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let mut input =
        Input::new(method.to_ascii_uppercase(), percent_decode_str(path).decode_utf8_lossy().into_owned());
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        input.query.entry(decoded(name)).or_default().push(decoded(value));
    }
    Ok(input)
}

/// Reads the policy and its tests; the policy comes first.
pub(in crate::command) fn read(
    paths: &[PathBuf],
    data: Option<PathBuf>,
    fixtures: Option<PathBuf>,
) -> anyhow::Result<Suite> {
    let (tests, policies): (Vec<PathBuf>, Vec<PathBuf>) =
        files(paths)?.into_iter().partition(|path| path.to_string_lossy().ends_with(TESTS));
    ensure!(!policies.is_empty(), "found no .rego file that is not a test: give the path of the policy");
    let beside =
        |name: &str| policies.iter().map(|policy| policy.with_file_name(name)).find(|path| path.exists());
    let data = data
        .or_else(|| policies.iter().map(|policy| policy.with_extension("json")).find(|path| path.exists()));
    let data = match data.or_else(|| beside("data.json")) {
        Some(path) => {
            serde_json::from_str(&text(&path)?).with_context(|| format!("{} is not JSON", path.display()))?
        }
        None => json!({}),
    };
    let fixtures = match fixtures.or_else(|| beside("fixtures.json")) {
        Some(path) => Fixtures::parse(&text(&path)?).with_context(|| format!("in {}", path.display()))?,
        None => Fixtures::default(),
    };
    let files = policies.iter().chain(&tests);
    let modules = files.map(|path| Ok((path.display().to_string(), text(path)?)));
    Ok(Suite { modules: modules.collect::<anyhow::Result<_>>()?, data, fixtures })
}

/// The files of each directory, and each other file with the tests of its name. Each is listed once.
fn files(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if path.is_dir() {
            files.extend(gossamer_policy::rego_files(path)?);
        } else {
            let tests = PathBuf::from(format!("{}{TESTS}", path.with_extension("").display()));
            files.push(path.clone());
            files.extend(tests.exists().then_some(tests));
        }
    }
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())));
    Ok(files)
}

fn text(path: &Path) -> anyhow::Result<String> {
    gossamer_disk::text::read(path).with_context(|| format!("cannot read {}", path.display()))
}
